//! Commands that write to a collection while an application updates, deletes and links its objects, and signs up tenants.
//!
//! The [`relay`] records what the program reads and writes, and the [`ledger`] judges by that record alone.

mod ledger;
mod relay;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use elysiactl::sandbox::{Settings, Store, sample_id};
use fastrand::Rng;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use support::program::{Ended, World, start};

use crate::model::Key;
use ledger::{Event, Object};
use relay::{Access, Relay, Request, Serve};

const LIVE: &str = "Article";
const NEXT: &str = "ArticleNext";
const ALIAS: &str = "Live";
/// The number of objects in each tenant. Others refer to the first ones, which the application never changes.
const OBJECTS: usize = 36;
const ANCHORS: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Command {
    Replace,
    Newer,
    Skip,
    Switch,
    Repair,
    CopyNewer,
    CopySkip,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Cuts,
    Kills,
    Cancel,
    /// Each of three nodes is down for some requests.
    RollingRestart,
}

const COMMANDS: [Command; 7] = [
    Command::Replace,
    Command::Newer,
    Command::Skip,
    Command::Switch,
    Command::Repair,
    Command::CopyNewer,
    Command::CopySkip,
];
const FAULTS: [Fault; 4] = [
    Fault::Cuts,
    Fault::Kills,
    Fault::Cancel,
    Fault::RollingRestart,
];

/// This number of seeds covers each command with each fault.
pub const CASES: u64 = (COMMANDS.len() * FAULTS.len()) as u64;

fn key(tenant: &str, at: usize) -> Key {
    (tenant.to_owned(), sample_id(tenant, 1, at))
}

/// The collection before the job. It is older than the archive, lacks some of its objects, and has others.
fn before(at: usize) -> Option<Object> {
    (!at.is_multiple_of(5)).then_some(Object {
        version: 100,
        next: Some(2),
    })
}

/// Object 0 is deleted where a server takes references to missing objects.
fn archived(at: usize) -> Option<Object> {
    let next = Some(usize::from(!at.is_multiple_of(4)));
    (!at.is_multiple_of(7)).then_some(Object { version: 200, next })
}

/// The application and the faults, which act before each request of the program.
struct Scene {
    server: World,
    command: Command,
    fault: Fault,
    random: Rng,
    /// The objects that the application writes, with their numbers.
    numbers: BTreeMap<Key, usize>,
    /// For the old collection, and for the new one once the alias has moved.
    histories: Vec<BTreeMap<Key, Vec<Event>>>,
    /// The objects of the last request that has concerned any.
    hot: Vec<Key>,
    has_written: bool,
    version: u64,
    pid: Option<Pid>,
    writes_until_fault: u32,
    strikes: u32,
    requests_since_restart: Option<usize>,
    refusals: Vec<String>,
}

impl Scene {
    fn store(&self) -> &Store {
        self.server.store()
    }

    fn send(&self, method: &str, path: &str, body: &Value) -> String {
        // Two writes never have the same time.
        self.store().advance_clock(Duration::from_millis(2));
        support::send(self.server.sandbox.addr(), method, path, &body.to_string())
    }

    fn beacons(name: &str, tenant: &str, next: usize) -> Value {
        json!([{"beacon": format!("weaviate://localhost/{name}/{}", key(tenant, next).1)}])
    }

    fn put(&self, name: &str, objects: &[(Key, Object)]) -> String {
        let real = self
            .store()
            .aliases()
            .remove(name)
            .unwrap_or(name.to_owned());
        let whole = |((tenant, id), object): &(Key, Object)| {
            let mut properties = json!({"title": object.version.to_string()});
            if let Some(next) = object.next {
                properties["next"] = Scene::beacons(&real, tenant, next);
            }
            let vector = json!([object.version, 1 + id.as_u128() % 1_000, 7]);
            json!({"class": name, "tenant": tenant, "id": id, "properties": properties, "vector": vector})
        };
        self.send(
            "POST",
            "/v1/batch/objects",
            &json!({"objects": Vec::from_iter(objects.iter().map(whole))}),
        )
    }

    fn create(&self, name: &str, tenants: &[&str], content: fn(usize) -> Option<Object>) {
        let has_tenants = tenants != [""];
        let factor = if self.fault == Fault::RollingRestart {
            3
        } else {
            1
        };
        let definition = json!({
            "class": name, "vectorizer": "none",
            "properties": [{"name": "title", "dataType": ["text"]}, {"name": "next", "dataType": [name]}],
            "multiTenancyConfig": {"enabled": has_tenants, "autoTenantCreation": has_tenants},
            "replicationConfig": {"factor": factor, "deletionStrategy": "TimeBasedResolution"},
        });
        self.store().create(&definition).unwrap();
        for tenant in tenants {
            let anchors = (0..ANCHORS).map(|at| {
                (
                    key(tenant, at),
                    Object {
                        version: 1,
                        next: None,
                    },
                )
            });
            let others = (ANCHORS..OBJECTS).filter_map(|at| Some((key(tenant, at), content(at)?)));
            for objects in [Vec::from_iter(anchors), Vec::from_iter(others)] {
                assert!(!self.put(name, &objects).contains("FAILED"));
            }
        }
        self.store().put(name, "", key("", 0).1, None);
        self.store().advance_clock(Duration::from_secs(5));
    }

    fn write(&mut self) {
        let all = Vec::from_iter(self.numbers.keys().cloned());
        let is_hot = !self.hot.is_empty() && self.random.bool();
        let mut key = self
            .random
            .choice(if is_hot { self.hot.clone() } else { all })
            .unwrap();
        self.version += 1;
        let version = self.version;
        let next = self.random.usize(3..ANCHORS);

        let event = match self.random.u8(..9) {
            0 if !key.0.is_empty() => {
                key = self::key(&format!("new{version}"), 0);
                Event::Put(Object {
                    version,
                    next: None,
                })
            }
            1 | 2 => Event::Delete,
            3 | 4 => Event::Link(next),
            _ => Event::Put(Object {
                version,
                next: Some(next),
            }),
        };

        let (tenant, id) = &key;
        let name = self.store().aliases().remove(ALIAS).unwrap();
        let path = |rest: &str| format!("/v1/objects/{name}/{id}{rest}?tenant={tenant}");
        let reply = match event {
            Event::Put(object) => self.put(ALIAS, &[(key.clone(), object)]),
            Event::Link(next) => self.send(
                "PUT",
                &path("/references/next"),
                &Scene::beacons(&name, tenant, next),
            ),
            _ => self.send("DELETE", &path(""), &Value::Null),
        };

        if reply.starts_with("HTTP/1.1 20") && !reply.contains("FAILED") {
            self.record(key, event);
        } else if !reply.starts_with("HTTP/1.1 404") {
            self.refusals.push(reply);
        }
    }

    fn record(&mut self, key: Key, event: Event) {
        self.histories
            .last_mut()
            .unwrap()
            .entry(key)
            .or_default()
            .push(event);
    }

    /// True if a fault strikes at this write of the program.
    fn is_struck(&mut self) -> bool {
        self.writes_until_fault -= 1;
        if self.writes_until_fault > 0 {
            return false;
        }
        self.strikes += 1;
        let has_more = self.strikes < 3 && matches!(self.fault, Fault::Cuts | Fault::Kills);
        self.writes_until_fault = if has_more {
            self.random.u32(1..8)
        } else {
            u32::MAX
        };
        match self.fault {
            Fault::Cuts => {}
            Fault::Kills | Fault::Cancel => {
                kill_process(self.pid.take().unwrap(), Signal::KILL).unwrap()
            }
            Fault::RollingRestart => self.requests_since_restart = Some(0),
        }
        true
    }

    fn found(&self, name: &str, (tenant, id): &Key) -> Option<Object> {
        let object = self.store().object(name, tenant, *id)?;
        let properties: Value = serde_json::from_str(&object.properties).unwrap();
        let refers_to = |at: &usize| object.properties.contains(&key(tenant, *at).1.to_string());
        let version: u64 = properties["title"].as_str().unwrap().parse().unwrap();
        let mut dumped = self
            .store()
            .dump(name)
            .into_iter()
            .filter(|it| it.id == *id);
        let has_vector = dumped.all(|it| f32::from_bits(it.vector[0]).round() == version as f32);
        Some(Object {
            version: if has_vector { version } else { 0 },
            next: (0..ANCHORS).find(refers_to),
        })
    }

    /// The writes that are lost, and the objects that only the job has written and that are wrong.
    fn findings(&self) -> Vec<String> {
        let mut findings = self.refusals.clone();
        for (name, histories) in [LIVE, NEXT].into_iter().zip(&self.histories) {
            for (key, history) in histories {
                let found = self.found(name, key);
                let mut judged = history.clone();
                if matches!(self.command, Command::Switch | Command::Repair) {
                    // They have no reason to bring an object back, whatever they have read.
                    judged.insert(
                        0,
                        Event::Listed {
                            after: u128::MAX,
                            is_found: true,
                        },
                    );
                }
                if self.command == Command::Switch {
                    judged.retain(|it| !matches!(it, Event::Job(_)));
                }
                if !ledger::is_kept(&judged, found, self.command == Command::Replace) {
                    findings.push(format!(
                        "a write to {key:?} is lost: {found:?} after {history:?}"
                    ));
                }
            }
            for (key, &at) in &self.numbers {
                let wanted = match self.command {
                    Command::Replace => archived(at),
                    Command::Newer | Command::CopyNewer => archived(at).or(before(at)),
                    Command::Skip | Command::CopySkip => before(at).or(archived(at)),
                    _ if name == NEXT => archived(at),
                    _ => before(at),
                };
                let found = self.found(name, key);
                let history = histories.get(key);
                let is_unfinished = found == before(at)
                    || before(at).is_none()
                        && found == wanted.map(|it| Object { next: None, ..it });
                let is_right = found == wanted || self.fault == Fault::Cancel && is_unfinished;
                if !is_right && !history.into_iter().flatten().any(|it| it.is_write()) {
                    findings.push(format!(
                        "{key:?} is {found:?}, not {wanted:?}, after {history:?}"
                    ));
                }
            }
        }
        findings
    }
}

impl Serve for Scene {
    fn serve(&mut self, request: &Request) -> String {
        if self.pid.is_none() {
            return String::new();
        }

        if let Some(requests) = self.requests_since_restart {
            (1..=3).for_each(|node| self.store().set_down(node, requests / 3 == 2 * node - 2));
            self.requests_since_restart = Some(requests + 1);
        }
        if self.command == Command::Repair {
            // A repair waits for objects that were written in the last half minute.
            self.store().advance_clock(Duration::from_mins(1));
        }
        if self.random.u8(..8) == 0 {
            self.write();
        }

        let is_struck = !request.written().is_empty() && self.is_struck();
        let mut reply = String::new();
        if !is_struck || self.random.bool() {
            self.store().advance_clock(Duration::from_millis(2));
            reply = support::send(
                self.server.sandbox.addr(),
                &request.method,
                &request.path,
                &request.body,
            );
            // The source of a copy has the same ids.
            let keys = self.numbers.keys();
            let accesses =
                request.accesses(&reply, keys.filter(|_| !request.path.contains("Source")));
            if !accesses.is_empty() {
                self.hot = Vec::from_iter(accesses.iter().map(|(key, _)| key.clone()));
            }
            self.has_written |= !request.written().is_empty();
            // The comparison of a replace comes before its first write.
            let start = match request.listing_start() {
                Some(_) if self.command == Command::Replace && self.has_written => None,
                start => start,
            };
            for (key, access) in accesses {
                let is_found = access == Access::Found;
                if let Some(after) = start {
                    self.record(key.clone(), Event::Listed { after, is_found });
                }
                self.record(key, Event::Job(access));
            }
        }

        if self.histories.len() == 1 && self.store().aliases()[ALIAS] == NEXT {
            self.histories.push(BTreeMap::new());
        }
        if is_struck {
            (0..4).for_each(|_| self.write());
            reply.clear();
        }
        reply
    }
}

fn run_through(relay: &Relay, scene: &Mutex<Scene>, operator: &World, words: &str) -> Ended {
    let mut command = operator.command(words);
    command.env("WEAVIATE_URL", format!("http://{}", relay.address));
    command
        .env("ELYSIACTL_TRANSPORT", "rest")
        .env_remove("WEAVIATE_GRPC_URL");
    // Requests wait for this lock until the process id is known.
    let mut locked = scene.lock().unwrap();
    let running = start(command);
    locked.pid = Pid::from_raw(running.pid());
    drop(locked);
    let ended = running.wait();
    relay.wait_until_idle();
    ended
}

/// Runs the case of this seed. The error has its findings and the output of the program.
pub fn run(seed: u64) -> Result<(), String> {
    let command = COMMANDS[seed as usize % COMMANDS.len()];
    let fault = FAULTS[seed as usize / COMMANDS.len() % FAULTS.len()];
    let has_tenants = (seed + seed / CASES) % 2 == 1;
    let tenants: &[&str] = if has_tenants { &["a", "b"] } else { &[""] };

    let store = Store::cluster(if fault == Fault::RollingRestart { 3 } else { 1 });
    let operator = World::over(Settings::default(), store.clone());
    let numbers = tenants
        .iter()
        .flat_map(|it| (ANCHORS..OBJECTS).map(|at| (key(it, at), at)));
    let mut random = Rng::with_seed(seed);
    let scene = Scene {
        server: World::over(Settings::default(), store.balancer()),
        command,
        fault,
        numbers: numbers.collect(),
        histories: vec![BTreeMap::new()],
        has_written: false,
        hot: Vec::new(),
        version: 1_000,
        pid: None,
        writes_until_fault: random.u32(1..if command == Command::Replace { 16 } else { 6 }),
        strikes: 0,
        requests_since_restart: None,
        refusals: Vec::new(),
        random,
    };

    scene.create(LIVE, tenants, before);
    scene.create("Source", tenants, archived);
    store.add_alias(ALIAS, LIVE);
    let archive = operator.run("col backup Source -o b").succeeds().path();

    let restore = format!(
        "col restore {} --force --batch-size 12 --name",
        archive.display()
    );
    let copy = format!("col copy Source {LIVE} --force --batch-size 12 --merge --on-conflict");
    let words = match command {
        Command::CopyNewer => format!("{copy} newer"),
        Command::CopySkip => format!("{copy} skip"),
        Command::Replace => format!("{restore} {LIVE} --replace"),
        Command::Newer => format!("{restore} {LIVE} --merge --on-conflict newer"),
        Command::Skip => format!("{restore} {LIVE} --merge --on-conflict skip"),
        Command::Switch => format!("{restore} {NEXT} --switch-alias {ALIAS}"),
        Command::Repair => {
            for (tenant, id) in scene.numbers.keys().step_by(2) {
                store.unindex(LIVE, tenant, &[*id], None);
            }
            format!("col check {LIVE} --repair --force")
        }
    };

    let scene = Arc::new(Mutex::new(scene));
    let mut words = words + " --resume";
    let mut trace = format!("seed {seed}: {command:?} with {fault:?}\n");
    let relay = Relay::start(scene.clone());
    let code = loop {
        let ended = run_through(&relay, &scene, &operator, &words);
        writeln!(trace, "$ elysiactl {words}\n{}", ended.stderr).unwrap();
        match (ended.code, fault) {
            (Some(code), _) => break code,
            (None, Fault::Cancel) => {
                words = format!("jobs cancel {} --force", operator.unfinished().unwrap())
            }
            (None, _) => {}
        }
    };

    let mut scene = scene.lock().unwrap();
    (1..=3).for_each(|node| store.set_down(node, false));
    (0..4).for_each(|_| scene.write());
    store.repair_replicas();

    let mut findings = scene.findings();
    findings.extend((!matches!(code, 0 | 3)).then(|| format!("exit code {code}")));
    findings.extend((scene.strikes == 0).then(|| "no fault has struck".to_owned()));
    if findings.is_empty() {
        return Ok(());
    }
    Err(trace + &findings.join("\n"))
}
