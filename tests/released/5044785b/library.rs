//! Written by hand. If this does not compile, a released item has changed: see `src/compat/mod.rs`.
#![allow(dead_code)]
use elysiactl as e;

fn is_serde<T: serde::Serialize + serde::de::DeserializeOwned>() {}

fn differences_are_serialised() {
    is_serde::<e::commands::Change>();
    is_serde::<e::commands::Difference>();
    is_serde::<e::format::Part>();
}

fn gathered_objects_are_noticed(objects: u64) -> e::event::Notice<'static> {
    e::event::Notice::Gathered(objects)
}
