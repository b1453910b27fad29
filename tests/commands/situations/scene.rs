//! `Doc` refers to `User`, and both have the tenants `a` and `b`. An archive and the collection `Kept` hold what `Doc` held.

use elysiactl::sandbox::{Activity, Dumped, Settings, Store};
use serde_json::{Value, json};
use support::program::{Ended, Moment, World};
use uuid::Uuid;

pub const WRITE: (&str, &str) = ("POST", "/v1/batch/objects");

/// A command that writes into a collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    Restore,
    Merge,
    Replace,
    Copy,
    MergingCopy,
}

pub struct Scene {
    pub world: World,
    pub verb: Verb,
    /// The collection that the command writes.
    pub target: &'static str,
    /// The objects of the source.
    pub expected: Vec<Dumped>,
    command: String,
}

pub fn id(number: u128) -> Uuid {
    Uuid::from_u128(number)
}

/// The properties of a document that refers to the only user.
pub fn document(title: &str) -> Value {
    json!({"title": title, "by": [{"beacon": format!("weaviate://localhost/User/{}", id(100))}]})
}

impl Scene {
    pub fn new(verb: Verb) -> Scene {
        let mut scene = Scene {
            world: World::new(Settings::default()),
            target: if matches!(verb, Verb::Restore | Verb::Copy) {
                "Next"
            } else {
                "Doc"
            },
            expected: Vec::new(),
            command: String::new(),
            verb,
        };

        for name in ["User", "Doc", "Kept"] {
            let mut properties = vec![json!({"name": "title", "dataType": ["text"]})];
            properties
                .extend((name != "User").then(|| json!({"name": "by", "dataType": ["User"]})));
            let tenancy = json!({"enabled": true});
            scene.store().create(&json!({"class": name, "vectorizer": "none", "multiTenancyConfig": tenancy, "properties": properties})).unwrap();
            for tenant in ["a", "b"] {
                scene.store().add_tenant(name, tenant, Activity::Hot);
                if name == "User" {
                    scene.put(name, tenant, 100, &json!({"title": "user"}));
                } else {
                    (1..=3).for_each(|at| scene.put(name, tenant, at, &document("first")));
                }
            }
        }

        let restore = || {
            let archive = scene
                .world
                .run("col backup Doc -o out --workers 1")
                .succeeds()
                .path();
            format!("col restore {}", archive.display())
        };
        scene.command = match verb {
            Verb::Restore => restore() + " --name Next",
            Verb::Merge => restore() + " --merge",
            Verb::Replace => restore() + " --replace",
            Verb::Copy => "col copy Kept Next".to_owned(),
            Verb::MergingCopy => "col copy Kept Doc --merge".to_owned(),
        };

        scene.expected = scene.store().dump("Doc");
        scene
    }

    pub fn store(&self) -> &Store {
        self.world.store()
    }

    /// Writes an object, as an application does.
    pub fn put(&self, name: &str, tenant: &str, number: u128, properties: &Value) {
        let object = json!({"class": name, "tenant": tenant, "id": id(number), "properties": properties, "vector": [1, number as u32]});
        let reply = support::post(
            self.world.sandbox.addr(),
            WRITE.1,
            &json!({"objects": [object]}).to_string(),
        );
        assert!(reply.contains("SUCCESS"), "{reply}");
    }

    /// Changes one object of `Doc` in each tenant, and deletes another one.
    pub fn spoil(&self) {
        for tenant in ["a", "b"] {
            self.put("Doc", tenant, 2, &document("spoilt"));
            self.store().put("Doc", tenant, id(3), None);
        }
    }

    /// Sets the state of `b` in `Doc` and in `User`.
    pub fn set_b(&self, activity: Activity) {
        for name in ["Doc", "User"] {
            self.store().set_activity(name, "b", activity);
        }
    }

    pub fn states_of_b(&self) -> [Activity; 2] {
        ["Doc", "User"].map(|name| self.store().tenants(name)["b"])
    }

    pub fn properties(&self, tenant: &str, number: u128) -> String {
        self.store()
            .object(self.target, tenant, id(number))
            .unwrap()
            .properties
            .to_string()
    }

    pub fn line(&self, flags: &str) -> String {
        format!("{} --force --workers 1 {flags}", self.command)
    }

    #[track_caller]
    pub fn run(&self, flags: &str) -> Ended {
        self.world.run(&self.line(flags))
    }

    /// Kills the command after the server has processed this request, and returns the id of its job.
    #[track_caller]
    pub fn kill(&self, flags: &str, number: u64, request: (&str, &str)) -> String {
        let ended = self
            .world
            .run_killed(&self.line(flags), number, request, Moment::After);
        assert_eq!(ended.signal, Some(9), "{ended:#?}");
        self.world.unfinished().unwrap()
    }

    #[track_caller]
    pub fn assert_complete(&self) {
        assert_eq!(self.store().dump(self.target), self.expected);
        support::assert_findable(self.store(), self.target, "the job");
    }
}
