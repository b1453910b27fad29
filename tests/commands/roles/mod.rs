//! Roles and users keep their meaning between versions of the server.

mod built_in;
mod expiry;
mod omitted;
mod permissions;

use elysiactl::sandbox::{Settings, Store};
use serde_json::{Value, json};
use support::program::{Exit, World};

const OLD: &str = "1.38.11";
const NEW: &str = "1.41.3";
const BACKUP: &str = "col backup --all -o n --with-access --verify --cluster-label prod";

/// The restores of the backup in `n`: of everything, of a run, and of only the roles and users.
const RESTORES: [&str; 3] = [
    "col restore --from n --all --with-access --resume",
    "col restore --from n --run latest --with-access --resume",
    "col restore --from n --run latest --exclude * --with-access",
];

/// An empty server of this version with RBAC.
fn server(version: &str) -> World {
    let settings = Settings {
        version: version.to_owned(),
        ..Settings::default()
    };
    let world = World::over(settings, Store::new());
    world.store().enable_roles();
    world
}

/// A server of this version with RBAC and the collection `Doc`.
fn source(version: &str) -> World {
    let world = server(version);
    world.store().fill("Doc", 3, 4, 1);
    world
}

/// An empty server of this version that sees the archives of `source`.
fn target(version: &str, source: &World) -> World {
    let world = server(version);
    std::os::unix::fs::symlink(source.at("n"), world.at("n")).unwrap();
    world
}

#[track_caller]
fn post(world: &World, path: &str, body: &Value) {
    let reply = support::post(
        world.sandbox.addr(),
        &format!("/v1/{path}"),
        &body.to_string(),
    );
    assert!(reply.starts_with("HTTP/1.1 20"), "{reply}");
}

/// The body of the reply, or `null` if it has none.
fn get(world: &World, path: &str) -> Value {
    let reply = support::send(world.sandbox.addr(), "GET", &format!("/v1/{path}"), "");
    let (_, body) = reply.split_once("\r\n\r\n").unwrap();
    serde_json::from_str(body).unwrap_or_default()
}

/// Creates a role that may read the data of each scope.
fn add_reader(world: &World, name: &str, scopes: &[Value]) {
    let permission = |scope| json!({"action": "read_data", "data": scope});
    let permissions: Value = scopes.iter().map(permission).collect();
    post(
        world,
        "authz/roles",
        &json!({"name": name, "permissions": permissions}),
    );
}

/// The files of the runs in `n` whose names end with `suffix`, each with its content.
fn run_files(world: &World, suffix: &str) -> Vec<(String, Value)> {
    let mut found = Vec::new();
    for file in std::fs::read_dir(world.at("n/.runs")).unwrap() {
        let path = file.unwrap().path().to_str().unwrap().to_owned();
        if path.ends_with(suffix) {
            let content = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
            found.push((path, content));
        }
    }
    found.sort_by(|(one, _), (other, _)| one.cmp(other));
    found
}

/// Changes the summary in the record of each run in `n`, and its file of roles unless that is encrypted.
fn edit_runs(world: &World, edit_summary: impl Fn(&mut Value), edit_file: impl Fn(&mut Value)) {
    for (path, mut record) in run_files(world, "end.json") {
        edit_summary(&mut record["access"]);
        if let Some(attached) = record["attachments"].get_mut("access.json") {
            let name = attached["file"].as_str().unwrap();
            let (file, mut document) = run_files(world, name).remove(0);
            edit_file(&mut document);
            let text = document.to_string();
            attached["blake3"] = blake3::hash(text.as_bytes()).to_hex().as_str().into();
            std::fs::write(file, text).unwrap();
        }
        std::fs::write(path, record.to_string()).unwrap();
    }
}

/// The flags that name `target` as the second server of a command.
fn target_flags(target: &World) -> String {
    let url = target.sandbox.url();
    let grpc = target.sandbox.grpc_url();
    format!("--target-url {url} --target-grpc-url {grpc} --with-access")
}

/// Compares `Doc` and the roles of two servers, and of the last backup and the target.
#[track_caller]
fn assert_diffs_exit(source: &World, target: &World, exit: Exit) {
    source
        .run(&format!("col diff Doc Doc {}", target_flags(target)))
        .exits(exit);
    target
        .run("col diff --from n latest Doc --with-access")
        .exits(exit);
}
