//! Written by hand. If this does not compile, a released item has changed: see `src/compat/mod.rs`.
#![allow(dead_code)]
use elysiactl as e;

fn a_graph_is_split(store: &e::sandbox::Store, name: &str, ids: &[uuid::Uuid]) {
    store.split_graph(name, name, ids, ids)
}
