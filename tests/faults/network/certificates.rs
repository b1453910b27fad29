//! A certificate that is refused during a job is an outage, and a renewed client certificate is used.

use std::path::Path;

use elysiactl::sandbox::{Fault, Rule, When};
use support::program::{Ended, Exit, World, start};

use crate::network::tls_gateway::{Control, Gateway, file};

const BACKUP: &str = "col backup Article -o out --batch-size 5 --resume";
const RESTORE: &str = "col restore --from out --latest Article --name Copy --batch-size 5 --resume";
const PAGES: (&str, &str) = ("GET", "/v1/objects");
const BATCHES: (&str, &str) = ("POST", "/v1/batch/objects");
const OBJECTS: usize = 60;

/// A server behind a gateway, and a client with the certificate `names`.
struct Site {
    world: World,
    gateway: Gateway,
    flags: String,
}

impl Site {
    fn new(transport: &str) -> Site {
        let world = World::with_objects(OBJECTS);
        let gateway = Gateway::start();
        install(world.path(), "names");
        std::fs::copy(file("authority.pem"), world.at("ca.pem")).unwrap();
        let flags = format!(
            "--url {} --grpc-url {} --transport {transport} --ca-cert ca.pem --client-cert client.pem --client-key client.key",
            gateway.route(&world.sandbox.url()),
            gateway.route(&world.sandbox.grpc_url()),
        );
        Site {
            world,
            gateway,
            flags,
        }
    }

    fn run(&self, words: &str) -> Ended {
        let mut command = self.world.command(&format!("{words} {}", self.flags));
        // Loading the certificates of the system would take most of the time.
        command.env("SSL_CERT_FILE", "ca.pem");
        start(command).wait()
    }

    /// Makes a change in the middle of the next job.
    fn during(
        &self,
        requests: (&str, &str),
        change: impl FnOnce(&Control, &Path) + Send + 'static,
    ) {
        let control = self.gateway.control.clone();
        let folder = self.world.path().to_owned();
        self.world
            .at_request(6, requests, move || change(&control, &folder));
    }
}

fn install(folder: &Path, name: &str) {
    for ending in ["pem", "key"] {
        std::fs::copy(
            file(&format!("{name}.{ending}")),
            folder.join(format!("client.{ending}")),
        )
        .unwrap();
    }
}

#[test]
fn jobs_wait_for_a_certificate_that_is_wrong_for_a_while() {
    for transport in ["rest", "grpc"] {
        let site = Site::new(transport);
        for (words, requests) in [(BACKUP, PAGES), (RESTORE, BATCHES)] {
            site.during(requests, |gateway, _| gateway.expire_for(3));
            site.run(words).succeeds();
        }
        site.world.assert_equal("Article", "Copy");
    }
}

#[test]
#[ignore = "thorough"]
fn a_certificate_that_stays_wrong_is_never_accepted_and_leaves_a_job_to_resume() {
    for transport in ["rest", "grpc"] {
        let site = Site::new(transport);
        site.run(BACKUP).succeeds();
        site.during(BATCHES, |gateway, _| gateway.expire_for(usize::MAX));
        let ended = site
            .run(&format!("{RESTORE} --retry-for 1s"))
            .exits(Exit::Exhausted);
        assert!(
            ended.stderr.contains("jobs resume") && !ended.stderr.contains("deleted"),
            "{ended:#?}"
        );
        assert!(site.world.store().count("Copy") < OBJECTS);
        // For a new process, this is a first contact.
        let ended = site.run(RESTORE).exits(Exit::TargetRefused);
        assert!(
            ended.stderr.contains("has expired") && !ended.stderr.contains("deleted"),
            "{ended:#?}"
        );
        site.gateway.control.expire_for(0);
        site.run(RESTORE).succeeds();
        site.world.assert_equal("Article", "Copy");
    }
}

#[test]
#[ignore = "thorough"]
fn a_client_certificate_is_read_again_and_waited_for() {
    for transport in ["rest", "grpc"] {
        let site = Site::new(transport);
        site.during(PAGES, |gateway, folder| {
            install(folder, "common");
            gateway.refuse_client("names");
        });
        site.run(&format!("{BACKUP} --retry-for 30s")).succeeds();

        site.during(BATCHES, |gateway, _| gateway.refuse_client("common"));
        site.run(&format!("{RESTORE} --retry-for 1s"))
            .exits(Exit::Exhausted);
        site.run(RESTORE).exits(Exit::TargetRefused);
        install(site.world.path(), "names");
        site.run(RESTORE).succeeds();
        site.world.assert_equal("Article", "Copy");
    }
}

#[test]
fn a_page_with_status_400_is_an_outage_only_if_it_mentions_a_certificate() {
    for (title, is_outage) in [
        ("400 Bad Request", false),
        ("400 No required SSL certificate was sent", true),
    ] {
        let world = World::with_objects(OBJECTS).over_rest();
        world.run("col backup Article -o out").succeeds();
        let page = Fault::Proxy {
            status: 400,
            body: format!("<html><head><title>{title}</title></head></html>"),
        };
        let refusal = Rule::new(BATCHES.0, BATCHES.1, When::Nth(2..=2), page);
        world.sandbox.faults().add(refusal);
        let ended = world.run(RESTORE).succeeds();
        assert_eq!(ended.stderr.contains("1 retry"), is_outage, "{ended:#?}");
        world.assert_equal("Article", "Copy");
    }
}

#[test]
fn a_client_key_may_come_through_a_pipe() {
    for transport in ["rest", "grpc"] {
        let site = Site::new(transport);
        let flags = site.flags.replace("client.key", "<(cat client.key)");
        let mut command = site.world.command_of("bash");
        let program = site.world.command("").get_program().to_owned();
        command.arg("-c").arg(format!("\"$0\" {BACKUP} {flags}"));
        command.arg(program).env("SSL_CERT_FILE", "ca.pem");
        start(command).wait().succeeds();
        assert_eq!(site.world.archives("out").len(), 1);
    }
}
