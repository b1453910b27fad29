//! A restore or a copy continues in a collection that it recognises, although others have changed its schema.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use elysiactl::sandbox::{Activity, Settings};
use serde_json::{Value, json};
use support::program::{Ended, Exit, Moment, World};
use uuid::Uuid;

const WRITE: (&str, &str) = ("POST", "/v1/batch/objects");
const RESTORE: &str = "col restore --from out --latest Doc --name Copy";
const COPY: &str = "col copy Doc Copy";
const SMALL_BATCHES: &str = "--workers 1 --batch-size 3 --transport rest";
const SKIP: &str = "--merge --on-conflict skip";
const OBJECTS: u128 = 12;
/// An object of the last batch.
const LATE: u128 = 11;
const NEW_PROPERTY: &str =
    "the schema was changed during the job: it has the further property `lang`";

/// `Doc` with [`OBJECTS`] objects and a backup. The jobs write to `Copy`.
struct Scene {
    world: World,
    /// Empty without tenants.
    tenant: &'static str,
}

fn schema(name: &str, tenant: &str) -> Value {
    json!({
        "class": name,
        "vectorizer": "none",
        "properties": [{"name": "title", "dataType": ["text"]}],
        "multiTenancyConfig": {"enabled": !tenant.is_empty()},
    })
}

/// The object [`LATE`] as an application writes it, with a property that the source lacks.
fn object_with_new_property(tenant: &str) -> Value {
    let properties = json!({"title": "application", "lang": "de"});
    json!({"class": "Copy", "tenant": tenant, "id": Uuid::from_u128(LATE), "properties": properties, "vector": [2, 1]})
}

fn write(address: std::net::SocketAddr, object: &Value) {
    let body = json!({"objects": [object]}).to_string();
    let reply = support::post(address, WRITE.1, &body);
    assert!(reply.contains("SUCCESS"), "{reply}");
}

impl Scene {
    fn new(tenant: &'static str) -> Self {
        Scene::with_schema(tenant, |_| ())
    }

    fn with_schema(tenant: &'static str, edit: impl FnOnce(&mut Value)) -> Self {
        let world = World::new(Settings::default());
        let scene = Scene { world, tenant };
        let mut definition = schema("Doc", tenant);
        edit(&mut definition);
        scene.create(&definition);
        for id in 1..=OBJECTS {
            let object = json!({"class": "Doc", "tenant": tenant, "id": Uuid::from_u128(id), "properties": {"title": "source"}, "vector": [1, id as u32]});
            scene.write(&object);
        }
        scene.world.run("col backup Doc -o out").succeeds();
        scene
    }

    fn create(&self, definition: &Value) {
        let store = self.world.store();
        store.create(definition).unwrap();
        if !self.tenant.is_empty() {
            let name = definition["class"].as_str().unwrap();
            store.add_tenant(name, self.tenant, Activity::Hot);
        }
    }

    fn write(&self, object: &Value) {
        write(self.world.sandbox.addr(), object);
    }

    fn add_property_by_writing(&self) {
        self.write(&object_with_new_property(self.tenant));
    }

    fn edit_schema(&self, edit: impl FnOnce(&mut Value)) {
        let mut definition = self.world.store().definition("Copy").unwrap();
        edit(&mut definition);
        let address = self.world.sandbox.addr();
        let reply = support::send(address, "PUT", "/v1/schema/Copy", &definition.to_string());
        assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
    }

    fn tune_index(&self) {
        self.edit_schema(|it| it["vectorIndexConfig"]["ef"] = 77.into());
    }

    /// Adds the vector `extra` to the schema, and writes [`LATE`] with it.
    fn add_vector(&self) {
        let vector = json!({"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"});
        self.edit_schema(|it| it["vectorConfig"] = json!({"extra": vector}));
        self.write(&json!({"class": "Copy", "tenant": self.tenant, "id": Uuid::from_u128(LATE), "properties": {"title": "application"}, "vector": [2, 1], "vectors": {"extra": [3, 4]}}));
    }

    /// Kills `command` at its write request with this number, and returns the command that resumes it.
    fn kill_at_write(&self, command: &str, number: u64) -> String {
        let command = format!("{command} {SMALL_BATCHES} --resume");
        let killed = (self.world).run_killed(&command, number, WRITE, Moment::Before);
        assert_eq!(killed.signal, Some(9), "{killed:#?}");
        command
    }

    /// Runs `command`, and does `meanwhile` during its second write request.
    fn run_beside(&self, command: &str, meanwhile: impl FnOnce()) -> Ended {
        let command = format!("{command} {SMALL_BATCHES} --resume");
        let running = self.world.start_held(&command, 2, WRITE);
        meanwhile();
        self.world.sandbox.faults().release();
        running.wait()
    }

    /// Has an application write [`LATE`] with a new property at the first request after the creation of `Copy`.
    fn write_right_after_creation(&self) {
        let store = self.world.store().clone();
        let address = self.world.sandbox.addr();
        let is_done = AtomicBool::new(false);
        self.world.sandbox.on_request(move |request| {
            let is_ready = request.status.is_none() && store.definition("Copy").is_some();
            if is_ready && !is_done.swap(true, Relaxed) {
                tokio::task::block_in_place(|| write(address, &object_with_new_property("")));
            }
        });
    }

    /// Follows the hint of a job that has `ended` with a refusal: cancels it, and repeats `command` as a `skip` merge.
    #[track_caller]
    fn follow_hint(&self, ended: &Ended, command: &str) {
        let job = self.world.unfinished().unwrap();
        ended.assert_has_words(&format!(
            "hint: to keep what the collection holds and add the missing objects, run `elysiactl jobs cancel {job}"
        ));
        ended.assert_has_words(&format!("with {SKIP}"));
        let is_forced = ended.words().contains("skip --force-schema");
        let force = if is_forced { "--force-schema" } else { "" };
        (self.world.run(&format!("jobs cancel {job} --force"))).succeeds();
        (self.world.run(&format!("{command} {SKIP} {force} --force"))).succeeds();
    }

    /// Requires that every object is there, and that [`LATE`] is that of the application, with this `trace`.
    #[track_caller]
    fn assert_complete_with(&self, trace: &str) {
        let store = self.world.store();
        assert_eq!(store.count("Copy"), OBJECTS as usize);
        let path = format!(
            "/v1/objects/Copy/{}?include=vector&tenant={}",
            Uuid::from_u128(LATE),
            self.tenant
        );
        let path = path.trim_end_matches("&tenant=");
        let late = support::send(self.world.sandbox.addr(), "GET", path, "");
        assert!(
            late.contains("application") && late.contains(trace),
            "{late}"
        );
        assert_eq!(store.unfindable("Copy"), []);
    }
}

#[test]
fn a_running_restore_outlives_the_new_property_of_an_application() {
    let scene = Scene::new("");
    let command = format!("{RESTORE} --verify");
    let ended = scene.run_beside(&command, || scene.add_property_by_writing());
    ended.succeeds().assert_has_words(NEW_PROPERTY);
    scene.assert_complete_with("lang");
    let again = scene.world.run(&format!("{command} --resume")).succeeds();
    again.assert_has_words("nothing to do");
}

/// What an application does to the target of a job.
type Change = fn(&Scene);

#[test]
#[ignore = "thorough"]
fn running_and_resumed_jobs_continue_after_a_change_that_a_skip_merge_accepts() {
    let changes: [(Change, &str); 3] = [
        (Scene::add_property_by_writing, "further property `lang`"),
        (Scene::add_vector, "further vector `extra`"),
        (Scene::tune_index, "ef: expected -1, found 77"),
    ];
    for (command, tenant) in [(RESTORE, ""), (RESTORE, "acme"), (COPY, ""), (COPY, "acme")] {
        for (change, note) in changes {
            for is_resumed in [false, true] {
                let scene = Scene::new(tenant);
                let command = format!("{command} --verify");
                let ended = if is_resumed {
                    let resume = scene.kill_at_write(&command, 3);
                    change(&scene);
                    scene.world.run(&resume)
                } else {
                    scene.run_beside(&command, || change(&scene))
                };
                ended.succeeds().assert_has_words(note);
                match note.split('`').nth(1) {
                    Some(name) => scene.assert_complete_with(name),
                    None => assert_eq!(scene.world.store().count("Copy"), OBJECTS as usize),
                }
            }
        }
    }
}

#[test]
fn a_restart_does_not_delete_a_collection_whose_changed_schema_the_job_has_accepted() {
    let scene = Scene::new("");
    scene.kill_at_write(RESTORE, 2);
    scene.add_property_by_writing();
    scene.kill_at_write(RESTORE, 3);
    let job = scene.world.unfinished().unwrap();
    let status = scene.world.run("status");
    assert!(!status.has("cannot continue"), "{status:#?}");
    for deletion in [
        format!("{RESTORE} --restart --force"),
        format!("jobs cancel {job} --remove-target --force"),
    ] {
        let refused = scene.world.run(&deletion).exits(Exit::Mismatch);
        refused.assert_has_words("it has the further property `lang`");
    }
    let ended = scene.world.run("col restore --resume").succeeds();
    ended.assert_has_words(NEW_PROPERTY);
    scene.assert_complete_with("lang");
}

#[test]
#[ignore = "thorough"]
fn a_job_that_overwrites_stops_for_what_it_would_erase_and_not_for_tuning() {
    let overwrite = "--merge --force";
    let cases: [(&str, &str, Change, &str); 6] = [
        (RESTORE, overwrite, Scene::add_vector, "extra"),
        (RESTORE, overwrite, Scene::add_property_by_writing, "lang"),
        (
            RESTORE,
            "--merge --force --on-conflict newer",
            Scene::add_vector,
            "extra",
        ),
        (RESTORE, "--replace --force", Scene::add_vector, "extra"),
        (COPY, overwrite, Scene::add_vector, "extra"),
        (COPY, "--catch-up", Scene::add_property_by_writing, "lang"),
    ];
    for (command, flags, change, trace) in cases {
        let scene = Scene::new("");
        if flags != "--catch-up" {
            scene.create(&schema("Copy", ""));
        }
        let job = format!("{command} {flags}");
        scene.kill_at_write(&job, 2);
        scene.tune_index();
        let resume = scene.kill_at_write(&job, 1);
        change(&scene);
        let refused = scene.world.run(&resume).exits(Exit::Mismatch);
        refused.assert_has_words(&format!("`{trace}`"));
        scene.follow_hint(&refused, command);
        scene.assert_complete_with(trace);
    }
}

#[test]
fn without_a_proof_a_changed_schema_stops_the_job_and_its_hint_completes_the_collection() {
    let scene = Scene::new("acme");
    let resume = scene.kill_at_write(RESTORE, 1);
    scene.add_property_by_writing();
    let refused = scene.world.run(&resume).exits(Exit::Mismatch);
    refused.assert_has_words("nothing proves that it is the same collection");
    assert_eq!(scene.world.store().count("Copy"), 1);
    scene.follow_hint(&refused, RESTORE);
    scene.assert_complete_with("lang");
}

#[test]
#[ignore = "thorough"]
fn a_recreated_collection_is_not_filled_and_its_hint_names_the_flags_of_the_merge() {
    for (tenant, is_equal) in [("", true), ("", false), ("acme", false)] {
        let scene = Scene::new(tenant);
        let resume = scene.kill_at_write(RESTORE, 3);
        support::send(scene.world.sandbox.addr(), "DELETE", "/v1/schema/Copy", "");
        let mut definition = schema("Copy", tenant);
        if !is_equal {
            definition["properties"][0]["tokenization"] = "field".into();
        }
        scene.create(&definition);
        scene.add_property_by_writing();
        let refused = scene.world.run(&resume).exits(Exit::Mismatch);
        assert_eq!(scene.world.store().count("Copy"), 1);
        assert_eq!(refused.has("--force-schema"), !is_equal, "{refused:#?}");
        scene.follow_hint(&refused, RESTORE);
        scene.assert_complete_with("lang");
    }
}

#[test]
fn the_first_objects_of_a_job_do_not_vouch_for_a_recreated_collection() {
    let scene = Scene::new("acme");
    let command = format!("{RESTORE} {SMALL_BATCHES} --resume");
    let running = scene.world.start_held(&command, 1, WRITE);
    support::send(scene.world.sandbox.addr(), "DELETE", "/v1/schema/Copy", "");
    scene.create(&schema("Copy", "acme"));
    scene.add_property_by_writing();
    scene.world.sandbox.faults().release();
    let refused = running.wait().exits(Exit::TargetRefused);
    refused.assert_has_words("nothing proves that it is the same collection");
    scene.world.run(&command).exits(Exit::Mismatch);
    // The object of the application, and the batch that was on its way.
    assert!(scene.world.store().count("Copy") <= 4);
}

#[test]
#[ignore = "thorough"]
fn an_upgrade_of_the_server_is_no_change_even_without_a_proof() {
    let scene = Scene::new("acme");
    let resume = scene.kill_at_write(RESTORE, 1);
    let job = scene.world.state_dir().join("jobs");
    let marks = job
        .join(scene.world.unfinished().unwrap())
        .join("identity.json");
    // The job has then recorded a schema without a setting that the server shows now.
    let mut recorded: Value = serde_json::from_slice(&std::fs::read(&marks).unwrap()).unwrap();
    let index = recorded["definition"]["vectorIndexConfig"].as_object_mut();
    index.unwrap().remove("sq").unwrap();
    std::fs::write(&marks, recorded.to_string()).unwrap();
    let ended = scene.world.run(&resume).succeeds();
    assert!(!ended.has("schema was changed"), "{ended:#?}");
    scene.world.assert_equal("Doc", "Copy");
}

#[test]
fn a_write_right_after_the_creation_is_kept() {
    let refers_to_itself = |schema: &mut Value| {
        let parent = json!({"name": "parent", "dataType": ["Doc"]});
        schema["properties"].as_array_mut().unwrap().push(parent);
    };
    for scene in [Scene::new(""), Scene::with_schema("", refers_to_itself)] {
        scene.write_right_after_creation();
        let ended = scene.world.run(RESTORE).succeeds();
        ended.assert_has_words("was changed during the job: it has the further property `lang`");
        scene.assert_complete_with("lang");
    }
}

#[test]
fn a_refused_creation_does_not_delete_the_object_of_an_application() {
    let scene = Scene::new("");
    scene.write_right_after_creation();
    let command = format!("{COPY} --catch-up");
    scene.world.run(&command).exits(Exit::Incompatible);
    assert_eq!(scene.world.store().count("Copy"), 1);
}

#[test]
fn a_tenant_that_is_deactivated_before_the_first_receipt_does_not_end_the_job() {
    let scene = Scene::new("acme");
    let resume = scene.kill_at_write(RESTORE, 1);
    let store = scene.world.store();
    store.set_activity("Copy", "acme", Activity::Cold);
    scene.world.run(&resume).succeeds();
    assert_eq!(store.count("Copy"), OBJECTS as usize);
    assert_eq!(store.tenants("Copy")["acme"], Activity::Cold);
}

#[test]
#[ignore = "thorough"]
fn an_inactive_tenant_does_not_hide_the_objects_of_others_from_a_job_without_a_proof() {
    let scene = Scene::new("acme");
    let resume = scene.kill_at_write(RESTORE, 1);
    let mut object = object_with_new_property("acme");
    object["properties"] = json!({"title": "application"});
    scene.write(&object);
    let store = scene.world.store();
    store.set_activity("Copy", "acme", Activity::Cold);
    let refused = scene.world.run(&resume).exits(Exit::Mismatch);
    refused.assert_has_words("holds objects that do not belong to the job");
    assert_eq!(store.tenants("Copy")["acme"], Activity::Cold);
    scene.follow_hint(&refused, RESTORE);
    store.set_activity("Copy", "acme", Activity::Hot);
    scene.assert_complete_with("application");
}
