//! Two servers, and applications that change them.

use std::time::Duration;

use elysiactl::sandbox::{Activity, Dumped, Object, Settings, Store, sample_definition};
use serde_json::{Value, json};
use support::post;
use support::program::{Ended, Exit, World};

/// The milliseconds of [`Sites::pass_time`].
pub const PASSED: i64 = 120_000;

/// The program runs in the folder of `standby`, so that its requests to that server can be counted and interrupted.
pub struct Sites {
    pub source: World,
    pub standby: World,
}

impl Sites {
    pub fn empty() -> Self {
        Sites {
            source: World::new(Settings::default()),
            standby: World::new(Settings::default()),
        }
    }

    /// The source has `Article` with these objects, in these tenants if there are any.
    pub fn with(objects: usize, tenants: &[&str]) -> Self {
        let sites = Sites::empty();
        create(sites.source.store(), objects, tenants);
        sites
    }

    /// Like [`Sites::with`], after the first sync.
    pub fn synced(objects: usize, tenants: &[&str]) -> Self {
        let sites = Sites::with(objects, tenants);
        sites.pass_time();
        sites.sync("").succeeds();
        sites.pass_time();
        sites
    }

    pub fn pass_time(&self) {
        for world in [&self.source, &self.standby] {
            world
                .store()
                .advance_clock(Duration::from_millis(PASSED as u64));
        }
    }

    /// The words of a sync of these collections.
    pub fn words(&self, collections: &str, flags: &str) -> String {
        let source = &self.source.sandbox;
        let standby = &self.standby.sandbox;
        format!(
            "col copy {collections} --sync --url {} --grpc-url {} --to {} --target-grpc-url {} {flags}",
            source.url(),
            source.grpc_url(),
            standby.url(),
            standby.grpc_url()
        )
    }

    #[track_caller]
    pub fn sync(&self, flags: &str) -> Ended {
        self.standby.run(&self.words("Article", flags))
    }

    /// Requires that a sync ends with this code and these words, and sends no write to the standby.
    #[track_caller]
    pub fn sync_without_writes(&self, flags: &str, code: Exit, words: &str) {
        let before = self.standby.writes();
        let ended = self.sync(flags).exits(code);
        ended.assert_has(words);
        assert_eq!(self.standby.writes(), before, "{ended:#?}");
    }

    /// Requires equal objects, properties, tenants and states.
    #[track_caller]
    pub fn assert_equal(&self, name: &str, moment: &str) {
        let source = self.source.store();
        let standby = self.standby.store();
        assert_eq!(source.tenants(name), standby.tenants(name), "{moment}");
        let properties = |store: &Store| store.definition(name).unwrap()["properties"].clone();
        assert_eq!(properties(source), properties(standby), "{moment}");
        let ours = source.dump(name);
        let theirs = standby.dump(name);
        let counts = (ours.len(), theirs.len());
        assert!(ours == theirs, "{moment}: the objects differ: {counts:?}");
        support::assert_findable(standby, name, moment);
    }
}

pub fn create(store: &Store, objects: usize, tenants: &[&str]) {
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = json!({"enabled": !tenants.is_empty()});
    store.create(&definition).unwrap();
    for tenant in tenants {
        store.add_tenant("Article", tenant, Activity::Hot);
    }
    store.fill("Article", objects, 4, 1);
}

/// Deletes a collection. Its shards have other names when it is created again.
pub fn drop_collection(world: &World, name: &str) {
    world.run(&format!("col rm {name} --force")).succeeds();
}

/// Gives an object of `Article` these properties, and moves its update time by `later` milliseconds.
pub fn update(store: &Store, object: &Dumped, properties: &Value, later: i64) {
    let mut stored = Object::clone(&store.object("Article", &object.tenant, object.id).unwrap());
    stored.properties = properties.to_string().into();
    stored.updated += later;
    store.put("Article", &object.tenant, object.id, Some(stored));
}

pub fn delete(store: &Store, object: &Dumped) {
    store.put("Article", &object.tenant, object.id, None);
}

pub fn add_property(world: &World, name: &str) {
    let property = json!({"name": name, "dataType": ["int"]}).to_string();
    let reply = post(
        world.sandbox.addr(),
        "/v1/schema/Article/properties",
        &property,
    );
    assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
}
