//! The place where an operator works on one task: a folder, the relays to the server, and a record of all commands.

use std::process::Command;
use std::sync::Arc;

use elysiactl::api::Connection;
use elysiactl::sandbox::Store;
use elysiactl::testing::journal::{State, StateDir};
use elysiactl::testing::recorded::list_jobs;
use support::program::{Ended, World, start};

use super::clone::ServerClone;
use super::draw::{Draw, Verb};
use super::model::Model;
use super::relay::{Gate, Relay};
use super::server::Server;
use super::{command, scene};

/// The error says what went wrong.
pub type Judged<T = ()> = Result<T, String>;

pub struct Shell<'a> {
    pub draw: &'a Draw,
    pub world: &'a World,
    pub server: Server<'a>,
    /// The data of the server, if it is the sandbox.
    pub store: Option<&'a Store>,
    /// Every command so far, with its output.
    pub transcript: String,
    /// The value of `--retry-for`.
    pub patience: &'static str,
    rest: Relay,
    grpc: Relay,
    clone: Option<ServerClone<'a>>,
}

impl<'a> Shell<'a> {
    /// The server is the sandbox of `world`, unless there is a `real` one.
    pub fn new(
        draw: &'a Draw,
        world: &'a World,
        real: Option<&Connection>,
        gate: &Arc<impl Gate>,
    ) -> Self {
        // The program takes the small tenants of a remote server together.
        if draw.schema.has_tenants && draw.seed % 4 == 3 {
            world.move_far_away();
        }
        let sandbox = world.sandbox.connection();
        let connection = real.unwrap_or(&sandbox);
        let server = Server::new(draw, &connection.url);
        let clone = draw
            .has_clone
            .then(|| ServerClone::start(&server, gate))
            .flatten();
        Shell {
            draw,
            world,
            server,
            store: real.is_none().then(|| world.store()),
            transcript: String::new(),
            patience: "20s",
            rest: match &clone {
                Some(clone) => {
                    Relay::from_listener(clone.listener_on_same_host(), &connection.url, gate)
                }
                None => Relay::to(&connection.url, gate),
            },
            grpc: Relay::to(connection.grpc_url.as_ref().unwrap(), gate),
            clone,
        }
    }

    /// Returns what the server holds when the task begins.
    pub fn set_scene(&mut self) -> Judged<Model> {
        let draw = self.draw;
        let mut now = scene::at_backup(self.draw);
        let mut history = scene::history(draw).into_iter();
        self.server.change(&Model::default(), &now);
        self.refresh_clone(&now)?;
        let first_command = match draw.verb {
            Verb::Backup => Some(command::full(draw)),
            Verb::Sync => Some(command::bare(draw) + " --activate-tenants"),
            verb => verb
                .is_restore()
                .then(|| command::backup(draw) + " --activate-tenants"),
        };
        if let Some(words) = first_command {
            exits("the first command", &self.run(&words), &[0])?;
            if draw.verb == Verb::Sync {
                now = history.next().unwrap();
            }
            self.check_active("the first command", &now)?;
        }
        for next in history {
            self.server.change(&now, &next);
            now = next;
        }
        self.refresh_clone(&now)?;
        Ok(now)
    }

    fn refresh_clone(&mut self, now: &Model) -> Judged {
        self.check_clone()?;
        if let Some(clone) = &mut self.clone {
            clone.imitate(self.draw, now, self.store);
        }
        Ok(())
    }

    pub fn check_clone(&self) -> Judged {
        let changes = self.clone.iter().flat_map(ServerClone::changes);
        has_none("the commands, in the clone", changes.collect())
    }

    /// Compares everything but the objects of inactive tenants.
    pub fn check_active(&self, step: &str, expected: &Model) -> Judged {
        let expected = expected.clone().without_inactive_objects();
        has_none(step, self.server.read_active().differences(&[&expected]))
    }

    /// All jobs, without one that is just being created.
    pub fn jobs(&self) -> Vec<State> {
        let folder = self.world.state_dir();
        let jobs = folder
            .exists()
            .then(|| list_jobs(&StateDir::open(&folder).unwrap()).unwrap());
        jobs.into_iter().flatten().flat_map(|it| it.state).collect()
    }

    /// The ids of the unfinished jobs.
    pub fn unfinished(&self) -> Vec<String> {
        let jobs = self.jobs().into_iter().filter(|it| !it.is_done);
        jobs.map(|it| it.job.to_string()).collect()
    }

    /// `@` stands for the prefix of the names.
    pub fn process(&self, words: &str) -> Command {
        let mut command = self.world.command("");
        command
            .args(shlex::split(&words.replace('@', &self.server.prefix)).unwrap())
            .env("WEAVIATE_URL", self.rest.url())
            .env("WEAVIATE_GRPC_URL", self.grpc.url());
        // The check of an archive asks no server.
        if !words.starts_with("col verify") {
            command.env("ELYSIACTL_RETRY_FOR", self.patience);
        }
        if self.clone.is_some() {
            command.env_remove("WEAVIATE_GRPC_URL");
        }
        command
    }

    pub fn run(&mut self, words: &str) -> Ended {
        self.record(words, start(self.process(words)).wait())
    }

    pub fn record(&mut self, words: &str, ended: Ended) -> Ended {
        let words = words.replace('@', "");
        self.transcript += &format!("$ elysiactl {words}\n{}-> {:?}\n", ended.stderr, ended.code);
        ended
    }

    /// The reason of a failure with all commands and their output.
    pub fn explain(&self, why: &str) -> String {
        format!("{why}\n{}", self.transcript).replace(&self.server.prefix, "")
    }
}

pub fn exits(step: &str, ended: &Ended, codes: &[i32]) -> Judged {
    if ended.code.is_some_and(|it| codes.contains(&it)) {
        return Ok(());
    }
    Err(format!(
        "{step} exits with {:?} instead of {codes:?}",
        ended.code
    ))
}

pub fn has_none(step: &str, differences: Vec<String>) -> Judged {
    if differences.is_empty() {
        return Ok(());
    }
    Err(format!("after {step}: {}", differences.join("\n  ")))
}

/// The commands in backticks that begin with these words.
pub fn printed(output: &str, start: &str) -> Vec<String> {
    let commands = output
        .split('`')
        .filter_map(|it| it.strip_prefix("elysiactl "));
    commands
        .filter(|it| it.starts_with(start))
        .map(str::to_owned)
        .collect()
}
