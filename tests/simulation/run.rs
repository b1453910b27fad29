//! One run of the program. Its requests are the clock: at each one applications may write, and a fault may strike.

use std::process::Command;
use std::sync::{Arc, Mutex, Weak};
use std::thread::JoinHandle;
use std::time::Duration;

use elysiactl::sandbox::{self, Faults, ObjectFault, Rule, When};
use fastrand::Rng;
use rustix::process::{Pid, Resource, Rlimit, Signal, getrlimit, kill_process, prlimit};
use support::object_store::StoreFault;
use support::program::{Ended, start};
use support::status;

use crate::application::SHORT_LIVED;
use crate::faults::{Counted, Fault, Strike};
use crate::sites::{Request, Site, Sites};

/// A run with more requests does not end by itself.
const MOST_REQUESTS: u32 = 20_000;
/// Nor does one that takes longer. A wait for the repair of replicas takes 75 seconds.
const TIME_LIMIT: Duration = Duration::from_mins(5);

const BUCKET_FULL: StoreFault = StoreFault::Answer(
    507,
    "<Error><Code>XMinioStorageFull</Code><Message>full</Message></Error>",
);

pub struct Run<'a> {
    pub site: Site,
    pub line: &'a str,
    /// The command that a second process runs.
    pub second_line: &'a str,
    pub subject: usize,
    pub strikes: &'a [Strike],
    /// Applications write at about one in this number of requests.
    pub writes_every: Option<u8>,
    /// True if the cluster repairs its replicas in the background.
    pub repairs: bool,
    pub seed: u64,
}

pub struct Report {
    pub ended: Ended,
    /// How the second process has ended, if there was one.
    pub second: Option<Ended>,
    /// Each fault that has struck, with its request.
    pub struck: Vec<(Fault, String)>,
    /// True if it was killed at one of the limits.
    pub is_endless: bool,
    /// True if some request was to change a server.
    pub has_effects: bool,
}

impl Run<'_> {
    pub fn carry_out(&self, sites: &Arc<Sites>) -> Report {
        let mut strikes = self.strikes.to_vec();
        strikes.retain(|it| !it.fault.is_between_runs());
        let mut command = sites.command(self.site, self.line);
        if strikes.iter().any(|it| it.fault == Fault::LateReply) {
            command.args(["--timeout", "400ms"]);
        }
        let state = Arc::new_cyclic(|this| {
            Mutex::new(Disturber {
                this: this.clone(),
                sites: sites.clone(),
                pid: None,
                subject: self.subject,
                is_backup: self.line.starts_with("col backup"),
                writes_every: self.writes_every,
                repairs: self.repairs,
                random: Rng::with_seed(self.seed),
                strikes,
                struck: Vec::new(),
                requests: 0,
                has_effects: false,
                node_down: None,
                bucket_fault: None,
                second_command: Some(sites.command(self.site, self.second_line)),
                second: None,
                is_suspended: false,
            })
        });
        let weak = Arc::downgrade(&state);
        sites.listen(Some(Arc::new(move |request| {
            weak.upgrade()?.lock().unwrap().on_request(request)
        })));
        // Requests wait for this lock until the process id is known.
        let mut disturber = state.lock().unwrap();
        let running = start(command);
        disturber.pid = Pid::from_raw(running.pid());
        drop(disturber);

        let is_late = !running.ends_within(TIME_LIMIT);
        if is_late {
            running.signal(Signal::KILL);
        }
        running.wait_for_output();
        let mut disturber = state.lock().unwrap();
        disturber.pid = None;
        let second = disturber.second.take();
        let struck = disturber.struck.clone();
        let requests = disturber.requests;
        let has_effects = disturber.has_effects;
        drop(disturber);
        let second = second.map(|it| it.join().unwrap());
        let ended = running.wait();
        sites.listen(None);
        // Other threads must not be the last to hold the sites, whose servers they run on.
        while Arc::strong_count(&state) > 1 {
            std::thread::yield_now();
        }
        heal(sites);
        Report {
            ended,
            second,
            struck,
            is_endless: is_late || requests > MOST_REQUESTS,
            has_effects,
        }
    }
}

/// Ends all faults. Stale replicas stay stale.
fn heal(sites: &Sites) {
    for server in sites.servers() {
        server.wait_until_idle();
        server.sandbox.faults().clear();
    }
    (1..=3).for_each(|node| sites.store(Site::Main).set_down(node, false));
}

/// Lifts the blocks, as a restart of the server does.
pub fn lift_blocks(sites: &Sites) {
    let store = sites.store(Site::Main);
    for name in store.collections() {
        store.set_read_only(&name, false);
    }
}

struct Disturber {
    this: Weak<Mutex<Disturber>>,
    sites: Arc<Sites>,
    /// `None` once the process has ended.
    pid: Option<Pid>,
    subject: usize,
    is_backup: bool,
    writes_every: Option<u8>,
    repairs: bool,
    random: Rng,
    /// Those that have not struck; their numbers count down.
    strikes: Vec<Strike>,
    struck: Vec<(Fault, String)>,
    requests: u32,
    has_effects: bool,
    /// The node, and the request at which it returns.
    node_down: Option<(usize, u32)>,
    /// The fault, and the number of requests that it still applies to.
    bucket_fault: Option<(StoreFault, u32)>,
    second_command: Option<Command>,
    second: Option<JoinHandle<Ended>>,
    is_suspended: bool,
}

impl Disturber {
    fn on_request(&mut self, request: &Request<'_>) -> Option<StoreFault> {
        if self.pid.is_none() || self.is_suspended {
            return None;
        }

        self.requests += 1;
        self.has_effects |= request.server.is_some() && Counted::Effects.includes(request);
        if self.requests > MOST_REQUESTS {
            self.signal(Signal::KILL);
        }

        let store = self.sites.store(Site::Main);
        if let Some((node, _)) = self.node_down.take_if(|(_, until)| *until <= self.requests) {
            store.set_down(node, false);
        }
        if self.repairs && self.requests.is_multiple_of(8) {
            store.repair_replicas();
        }
        if self
            .writes_every
            .is_some_and(|it| self.random.u8(..it) == 0)
        {
            self.sites.application().write(self.subject);
        }

        let is_due = |strike: &mut Strike| {
            match strike.nth {
                0 => strike.later -= 1,
                _ => strike.nth -= u32::from(strike.counted.includes(request)),
            }
            strike.nth == 0 && strike.later == 0
        };
        let due: Vec<Strike> = self.strikes.extract_if(.., is_due).collect();
        for strike in due {
            let number = self.requests;
            let method = request.method;
            let path = request.path;
            let moment = format!("request {number}, {method} {path}");
            self.struck.push((strike.fault, moment));
            self.strike(strike.fault, request);
        }

        let (fault, left) = self.bucket_fault.as_mut()?;
        let is_spared = *fault == BUCKET_FULL && request.method != "PUT";
        if request.server.is_some() || *left == 0 || is_spared {
            return None;
        }
        *left -= 1;
        Some(*fault)
    }

    fn strike(&mut self, fault: Fault, request: &Request<'_>) {
        let sites = self.sites.clone();
        let main = sites.world(Site::Main);
        let server = request.server.unwrap_or(main.sandbox.faults());
        let few = self.random.u32(1..3);
        let next = |fault| add_rule(server, few.into(), fault);
        let from_now_on = |fault| add_rule(server, u64::MAX, fault);
        match fault {
            Fault::NewTenant => sites.application().add_a_tenant(self.subject),
            Fault::DeletedTenant => sites.application().delete_a_tenant(self.subject),
            Fault::DeactivatedTenant => sites.application().deactivate_a_tenant(self.subject),
            Fault::ActivatedTenant => {
                // The program looks at several tenants one by one, and then activates them together.
                let is_racing = request.method == "PUT" || request.path.contains("/tenants/");
                // A backup reads objects only between its two counts of an activated tenant. Any other write shows only by
                // its time, which the server tells in seconds, and the clocks of the sites are not ours.
                let is_read =
                    request.path.starts_with("/v1/objects?") || request.path.ends_with("/Search");
                let is_counted = is_read && self.is_backup && sites.setup.cluster.is_none();
                sites
                    .application()
                    .activate_a_tenant(self.subject, is_racing, is_counted);
            }
            Fault::NewProperty => sites.application().add_the_property(),
            Fault::NewAlias => sites.application().add_an_alias(self.subject),
            Fault::DeletedCollection => sites.application().delete_collection(SHORT_LIVED),
            Fault::Import => sites.application().import(self.subject),

            Fault::KillBefore => {
                self.signal(Signal::KILL);
                from_now_on(sandbox::Fault::ResetBefore);
                self.bucket_fault = Some((StoreFault::ResetBefore, u32::MAX));
            }
            Fault::KillAfter => {
                self.signal(Signal::KILL);
                from_now_on(sandbox::Fault::ResetAfter);
            }
            Fault::KillLater => self.kill_later(),
            Fault::Signal => self.signal(Signal::TERM),
            Fault::SecondSignal => [Signal::INT, Signal::TERM]
                .into_iter()
                .for_each(|it| self.signal(it)),
            Fault::FullDisk => {
                let limit = Rlimit {
                    current: self.random.choice([0, 500, 2_000, 8_000]),
                    ..getrlimit(Resource::Fsize)
                };
                // It fails if the process has just ended.
                let _ = prlimit(self.pid, Resource::Fsize, limit);
            }
            Fault::SecondRun | Fault::SecondMachine => self.run_second(fault),

            Fault::LostRequest => next(sandbox::Fault::ResetBefore),
            Fault::LostReply => next(sandbox::Fault::ResetAfter),
            Fault::LateReply => next(sandbox::Fault::Slow {
                latency: Duration::from_millis(600),
                bytes_per_second: None,
            }),
            Fault::TruncatedReply => next(sandbox::Fault::Truncate(self.random.usize(..40))),
            Fault::EmptyReply if self.random.bool() => next(sandbox::Fault::EmptyBefore),
            Fault::EmptyReply => next(sandbox::Fault::EmptyAfter),
            Fault::Overload => next(status(self.random.choice([429, 500, 503]).unwrap())),
            Fault::ProxyError => next(sandbox::Fault::Proxy {
                status: 502,
                body: "<html>Bad Gateway</html>".to_owned(),
            }),
            Fault::ShortPages => from_now_on(sandbox::Fault::ShortPage(2)),
            Fault::RefusedObject => {
                let id = sites.application().some_id(self.subject);
                for (server, id) in sites.servers().zip(id.into_iter().cycle()) {
                    let faults = server.sandbox.faults();
                    faults.fail_object(id, ObjectFault::Says("invalid object"));
                }
            }
            Fault::Outage => from_now_on(status(503)),
            Fault::RevokedKey => from_now_on(status(401)),
            Fault::Restart => {
                lift_blocks(&sites);
                add_rule(main.sandbox.faults(), 2, sandbox::Fault::ResetBefore);
            }
            Fault::ClockJump => sites.pass_time(Duration::from_hours(3)),
            Fault::SlowWrites => {
                (0..4).for_each(|_| sites.application().write_slowly(self.subject));
            }
            Fault::RecreationDuringRun => sites.application().recreate(self.subject),

            Fault::NodeDown => {
                let node = self.random.usize(1..=3);
                main.store().set_down(node, true);
                self.node_down = Some((node, self.requests + self.random.u32(2..30)));
            }
            Fault::UnevenBlock => {
                let node = self.random.choice([1, 3, 3]).unwrap();
                main.store().set_deaf(node, true);
                (0..4).for_each(|_| sites.application().write(self.subject));
                main.store().set_deaf(node, false);
            }

            Fault::BucketLostRequest => self.bucket_fault = Some((StoreFault::ResetBefore, few)),
            Fault::BucketLostReply => self.bucket_fault = Some((StoreFault::ResetAfter, few)),
            Fault::BucketTruncatedReply => self.bucket_fault = Some((StoreFault::HalfABody, few)),
            Fault::BucketOverload => self.bucket_fault = Some((StoreFault::SlowDown, few)),
            Fault::BucketFull => self.bucket_fault = Some((BUCKET_FULL, u32::MAX)),
            _ => unreachable!("{fault:?} strikes between runs"),
        }
    }

    fn signal(&self, signal: Signal) {
        if let Some(pid) = self.pid {
            kill_process(pid, signal).unwrap();
        }
    }

    fn kill_later(&mut self) {
        let this = self.this.clone();
        let micros = self.random.u64(..20_000);
        std::thread::spawn(move || {
            std::thread::sleep(Duration::from_micros(micros));
            if let Some(this) = this.upgrade() {
                this.lock().unwrap().signal(Signal::KILL);
            }
        });
    }

    fn run_second(&mut self, fault: Fault) {
        let mut command = self.second_command.take().unwrap();
        if fault == Fault::SecondMachine {
            let folder = self.sites.path(&format!("second{}", self.random.u32(..)));
            let mut words: Vec<_> = command.get_args().map(|it| it.to_string_lossy()).collect();
            if let Some(at) = words.iter().position(|it| it == "--state-dir") {
                words.drain(at..at + 2);
            }
            let line = shlex::try_join(words.iter().map(|it| &**it)).unwrap();
            command = self.sites.command(Site::Main, &line);
            command.env("XDG_STATE_HOME", folder);
        }
        self.signal(Signal::STOP);
        self.is_suspended = true;
        let this = self.this.clone();
        self.second = Some(std::thread::spawn(move || {
            let ended = start(command).wait();
            if let Some(this) = this.upgrade() {
                let mut this = this.lock().unwrap();
                this.is_suspended = false;
                this.signal(Signal::CONT);
            }
            ended
        }));
    }
}

/// Applies a fault to the current request and to the next ones, `count` in all.
fn add_rule(server: &Faults, count: u64, fault: sandbox::Fault) {
    server.add(Rule::any(When::Nth(1..=count), fault));
}
