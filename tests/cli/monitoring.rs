//! What others learn about a job: metrics, hooks, pings and `jobs watch`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex};

use elysiactl::sandbox::{Activity, Rule, Settings, When, sample_definition};
use serde_json::Value;
use support::program::schema::{check_line, schema};
use support::program::{Ended, Exit, Moment, World, start};

const PAGES: &str = "/v1/objects?class=Article";

/// Every sample with its labels, as in the text. Requires that the text follows the rules of its format: OpenMetrics,
/// or the older text format, in which a counter has its whole name everywhere.
fn samples(text: &str, is_open_metrics: bool) -> BTreeMap<String, f64> {
    let mut types = BTreeMap::new();
    let mut samples = BTreeMap::new();
    let mut lines = text.lines().peekable();
    while let Some(line) = lines.next() {
        if line == "# EOF" {
            assert!(is_open_metrics && lines.peek().is_none(), "{text}");
            return samples;
        }

        if let Some(described) = line.strip_prefix("# ") {
            let (word, rest) = described.split_once(' ').unwrap();
            let (name, value) = rest.split_once(' ').unwrap();
            match word {
                "TYPE" => assert_eq!(types.insert(name, value), None, "{line}"),
                "HELP" => assert!(value.len() > 10 && value.ends_with('.'), "{line}"),
                _ => panic!("{line}"),
            }
            continue;
        }

        let (series, value) = line.rsplit_once(' ').unwrap();
        let name = series.split('{').next().unwrap();
        let is_legal = |letter: char| letter.is_ascii_lowercase() || letter == '_';
        assert!(
            name.starts_with("elysiactl_") && name.chars().all(is_legal),
            "{line}"
        );
        let of = |ending: &str| types.get(name.strip_suffix(ending)?).copied();
        let is_typed = if is_open_metrics {
            of("_total") == Some("counter")
        } else {
            of("") == Some("counter")
        };
        let is_bucket = ["_bucket", "_sum", "_count"]
            .map(of)
            .contains(&Some("histogram"));
        assert!(is_typed || is_bucket || of("") == Some("gauge"), "{line}");

        let earlier = samples.insert(series.to_owned(), value.parse().unwrap());
        assert_eq!(earlier, None, "{line}");
    }

    assert!(!is_open_metrics, "there is no end: {text}");
    samples
}

/// The sum of all samples with this name.
fn sum(samples: &BTreeMap<String, f64>, name: &str) -> f64 {
    let is_it = |series: &str| series.split('{').next() == Some(name);
    let found = samples.iter().filter(|(series, _)| is_it(series));
    found.map(|(_, value)| value).sum()
}

fn get(address: &str, path: &str) -> (String, String) {
    let mut stream = TcpStream::connect(address).unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nhost: {address}\r\n\r\n");
    stream.write_all(request.as_bytes()).unwrap();
    let mut reply = String::new();
    stream.read_to_string(&mut reply).unwrap();
    let (head, body) = reply.split_once("\r\n\r\n").unwrap();
    (head.to_ascii_lowercase(), body.to_owned())
}

/// The names of our metrics in a file for Prometheus or Grafana.
fn names_in(path: &Path) -> BTreeSet<String> {
    let text = std::fs::read_to_string(path).unwrap();
    if path.extension().is_some_and(|ending| ending == "json") {
        let _: Value = serde_json::from_str(&text).unwrap();
    }
    let is_part = |letter: char| letter.is_ascii_lowercase() || letter == '_';
    let words = text.split(|letter: char| !is_part(letter));
    let ours = words.filter(|word| word.starts_with("elysiactl_"));
    ours.map(str::to_owned).collect()
}

#[test]
#[ignore = "thorough"]
fn the_metrics_file_equals_the_report_and_has_every_name_that_alerts_and_dashboards_use() {
    let world = World::with_objects(230).over_rest();
    let id = world.store().dump("Article")[7].id;
    world.sandbox.faults().make_unreadable(id);
    let rule = Rule::new("GET", PAGES, When::Nth(1..=1), support::unavailable());
    world.sandbox.faults().add(rule);
    let words = "col backup Article --batch-size 40 --metrics-file jobs.prom -o";
    world.run(&format!("{words} out")).exits(Exit::Incomplete);
    world.sandbox.faults().clear();
    let read = || std::fs::read_to_string(world.at("jobs.prom")).unwrap();
    let found = samples(&read(), false);
    let job = world.jobs()[0].job.to_string();
    let report = world.state_dir().join("jobs").join(job).join("report.json");
    let report: Value = serde_json::from_slice(&std::fs::read(report).unwrap()).unwrap();
    for (name, member) in [
        ("elysiactl_objects_total", "accepted"),
        ("elysiactl_rejects_total", "rejected"),
        ("elysiactl_bytes_total", "bytes"),
        ("elysiactl_retries_total", "retries"),
        ("elysiactl_batch_seconds_count", "batches"),
        ("elysiactl_commit_seconds_count", "batches"),
    ] {
        let expected = report[member].as_f64().unwrap();
        assert!(expected > 0.0, "{member}: {report:#}");
        assert_eq!(sum(&found, name), expected, "{name}: {report:#}");
    }
    let success = "elysiactl_last_success_timestamp_seconds";
    assert_eq!(
        sum(&found, success),
        0.0,
        "an incomplete backup is no success"
    );

    world.run(&format!("{words} part --schema-only")).succeeds();
    assert_eq!(sum(&samples(&read(), false), success), 0.0);

    world.run(&format!("{words} whole")).succeeds();
    let complete = samples(&read(), false);
    assert!(sum(&complete, success) > 1.7e9, "{complete:#?}");
    world
        .run("col copy Article Standby --sync --metrics-file jobs.prom")
        .succeeds();
    let synced = samples(&read(), false);
    let known = found.keys().chain(complete.keys()).chain(synced.keys());
    let known: BTreeSet<&str> = known
        .map(|series| series.split('{').next().unwrap())
        .collect();
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("deploy/prometheus");
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let names = names_in(&path);
        assert!(!names.is_empty(), "{}", path.display());
        for name in &names {
            assert!(known.contains(name.as_str()), "{}: {name}", path.display());
        }
    }
}

#[test]
#[ignore = "thorough"]
fn the_metrics_file_follows_collections_that_are_refused_or_deleted() {
    let world = World::with_objects(3);
    let mut definition = sample_definition("Refused");
    definition["multiTenancyConfig"] = serde_json::json!({"enabled": true});
    world.store().create(&definition).unwrap();
    world.store().add_tenant("Refused", "cold", Activity::Cold);
    let backup = |file: &str, code: Exit| {
        let words = format!("col backup --all -o out --metrics-file {file}.prom");
        world.run(&words).exits(code);
        let text = std::fs::read_to_string(world.at(&format!("{file}.prom"))).unwrap();
        samples(&text, false)
    };
    let series = |metric: &str, collection: &str| {
        format!(
            "elysiactl_{metric}_timestamp_seconds{{file=\"one\",kind=\"backup\",collection=\"{collection}\"}}"
        )
    };
    // As a file without the label `file` has it.
    let earlier = "# HELP elysiactl_\n\
        elysiactl_first_attempt_timestamp_seconds{kind=\"backup\",collection=\"Article\"} 7\n";
    std::fs::write(world.at("one.prom"), earlier).unwrap();

    let found = backup("one", Exit::SourceRefused);
    assert_eq!(found[&series("first_attempt", "Article")], 7.0);
    assert!(found[&series("last_success", "Article")] > 1.7e9);
    assert!(found[&series("first_attempt", "Refused")] > 1.7e9);
    assert!(!found.contains_key(&series("last_success", "Refused")));
    let other = backup("two", Exit::SourceRefused);
    assert!(other.keys().all(|series| !found.contains_key(series)));

    world.store().fill("New", 3, 4, 1);
    world.run("col rm Article Refused --force").succeeds();
    let found = backup("one", Exit::Done);
    let mut names = found.keys();
    assert!(names.all(|name| !name.contains("Article") && !name.contains("Refused")));
    assert!(found.contains_key(&series("last_success", "New")));
}

#[test]
fn metrics_are_served_during_a_job_and_a_slow_scraper_does_not_delay_it() {
    let world = World::with_objects(230);
    let rule = Rule::new("GET", PAGES, When::Nth(1..=1), support::unavailable());
    world.sandbox.faults().add(rule);
    let words = "col backup Article -o out --batch-size 40 --workers 1 --metrics-listen 0";
    let running = world.start_held(words, 4, ("GET", PAGES));
    let said = running.says("/metrics\n");
    let (_, rest) = said.split_once("http://").unwrap();
    let address = rest.split('/').next().unwrap();
    assert!(address.starts_with("127.0.0.1:"), "{address}");
    // It connects and never asks.
    let slow = TcpStream::connect(address).unwrap();

    let (head, text) = get(address, "/metrics");
    assert!(
        head.contains("content-type: application/openmetrics-text; version=1.0.0"),
        "{head}"
    );
    let found = samples(&text, true);
    assert_eq!(sum(&found, "elysiactl_retries_total"), 1.0, "{text}");
    assert!(sum(&found, "elysiactl_objects_total") < 230.0, "{text}");
    #[cfg(target_os = "linux")]
    assert!(sum(&found, "elysiactl_memory_bytes") > 1e6, "{text}");
    assert!(get(address, "/").0.contains("404"));

    world.sandbox.faults().clear();
    running.wait().succeeds();
    drop(slow);
}

#[test]
#[ignore = "installs the parser of Prometheus from the Python package index"]
fn the_parser_of_prometheus_accepts_the_metrics() {
    let retries = |module: &str, text: &str| {
        let script = format!(
            "import sys; from prometheus_client.{module} import text_string_to_metric_families as parse; \
            print(sum(s.value for f in parse(sys.argv[1]) for s in f.samples if s.name == 'elysiactl_retries_total'))"
        );
        let arguments = ["-c", &script, text].map(std::ffi::OsStr::new);
        let printed = support::python::with_arguments(env!("CARGO_TARGET_TMPDIR"), &arguments);
        printed.unwrap().trim().parse::<f64>().unwrap()
    };
    let world = World::with_objects(230);
    let rule = Rule::new("GET", PAGES, When::Nth(1..=1), support::unavailable());
    world.sandbox.faults().add(rule);
    let words = "col backup Article --batch-size 40 --workers 1 --metrics-listen 0 --metrics-file jobs.prom";
    let running = world.start_held(words, 4, ("GET", PAGES));
    let (_, served) = get(
        running.says("/metrics\n").split('/').nth(2).unwrap(),
        "/metrics",
    );
    world.sandbox.faults().clear();
    running.wait().succeeds();
    let written = std::fs::read_to_string(world.at("jobs.prom")).unwrap();
    assert_eq!(retries("openmetrics.parser", &served), 1.0);
    assert_eq!(retries("parser", &written), 1.0);
}

#[test]
fn metrics_that_cannot_be_written_or_served_never_prevent_a_backup() {
    let world = World::with_objects(1);
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let listen = format!("--metrics-listen {}", taken.local_addr().unwrap());
    std::fs::write(world.at("notes"), "mine\n").unwrap();
    for (flags, cause) in [
        (&*format!("{listen} --metrics-file m.prom"), "in use"),
        ("--metrics-file missing/m.prom", "missing"),
        ("--metrics-file notes", "is not a file with metrics"),
    ] {
        let words = format!("col backup Article -o out -q {flags}");
        let said = world.run(&words).succeeds().stderr;
        assert!(said.contains("warning: the job runs without"), "{said}");
        assert!(said.contains(cause) && said.lines().count() == 1, "{said}");
    }
    assert_eq!(world.archives("out").len(), 3);
    let read = |name| std::fs::read_to_string(world.at(name)).unwrap();
    assert!(read("m.prom").contains("elysiactl_last_success_timestamp_seconds{"));
    assert_eq!(read("notes"), "mine\n");
}

/// A server with the key `s3cret`.
fn locked(objects: usize) -> World {
    let world = World::new(Settings {
        api_key: Some("s3cret".to_owned()),
        ..Settings::default()
    });
    world.store().fill("Article", objects, 4, 1);
    world
}

/// Runs a command with the key and this flag, whose value may contain spaces.
fn run_with(world: &World, words: &str, flag: &str, value: &str) -> Ended {
    let mut command = world.command(words);
    command
        .args([flag, value])
        .env("WEAVIATE_API_KEY", "s3cret")
        .env("X_TOKEN", "s3cret");
    start(command).wait()
}

#[test]
fn a_hook_gets_the_summary_and_no_secrets() {
    let world = locked(40);
    let hook = "sh -c 'cat > summary.json; env > variables'";
    let read = |name: &str| std::fs::read_to_string(world.at(name)).unwrap();
    let ended = run_with(&world, "col backup Article -o out", "--on-success", hook).succeeds();
    let summary: Value = serde_json::from_str(&read("summary.json")).unwrap();
    check_line(&schema(), &summary);
    assert_eq!(summary["jobs"][0]["objects_done"], 40);
    let job = world.jobs()[0].job.to_string();
    let archive = ended.path();
    let variables = read("variables");
    for line in [
        format!("ELYSIACTL_JOB={job}"),
        "ELYSIACTL_EXIT_CODE=0".to_owned(),
        "ELYSIACTL_COLLECTION=Article".to_owned(),
        format!("ELYSIACTL_ARCHIVE={}", archive.display()),
    ] {
        assert!(
            variables.lines().any(|found| found == line),
            "{line}\n{variables}"
        );
    }
    assert!(!variables.contains("s3cret"), "{variables}");

    let failed =
        run_with(&world, "col backup Nothing -o out", "--on-failure", hook).exits(Exit::NotFound);
    let summary: Value = serde_json::from_str(&read("summary.json")).unwrap();
    assert_eq!(summary["exit_code"], 10);
    let message = summary["error"]["message"].as_str().unwrap();
    assert!(failed.stderr.contains(message), "{failed:#?}");
}

#[test]
#[ignore = "thorough"]
fn no_hook_can_change_the_result_of_a_job() {
    let world = locked(3);
    for (number, (hook, warning)) in [
        ("false", "the hook `false` failed: exit status: 1"),
        (
            "sh -c 'echo why >&2; kill -9 $$'",
            "signal: 9 (SIGKILL); its output ends with: why",
        ),
        ("sh -c 'yes | head -c 1000000'", ""),
        (
            "no-such-program",
            "the hook `no-such-program` cannot be started: ",
        ),
    ]
    .into_iter()
    .enumerate()
    {
        let words = format!("col backup Article -o out{number}");
        let ended = run_with(&world, &words, "--on-success", hook).succeeds();
        assert!(
            ended.path().starts_with(format!("out{number}")),
            "{ended:#?}"
        );
        assert!(ended.stderr.contains(warning), "{ended:#?}");
        assert_eq!(
            ended.stderr.contains("warning:"),
            !warning.is_empty(),
            "{ended:#?}"
        );
    }
    let failed = run_with(&world, "col backup Nothing -o out", "--on-failure", "true");
    failed.exits(Exit::NotFound);
}

#[cfg(target_os = "linux")]
#[test]
fn a_hook_that_hangs_is_killed_with_its_children() {
    let world = locked(3);
    let hook = "sh -c 'sleep 50 & echo $! > child; wait'";
    let words = "col backup Article -o out --hook-timeout 300ms";
    let ended = run_with(&world, words, "--on-success", hook).succeeds();
    assert!(
        ended
            .stderr
            .contains("did not end within 300ms and was killed"),
        "{ended:#?}"
    );
    let child = std::fs::read_to_string(world.at("child")).unwrap();
    let status = format!("/proc/{}/stat", child.trim());
    // Dead, or not yet removed by the system.
    let is_alive = || std::fs::read_to_string(&status).is_ok_and(|text| !text.contains(") Z "));
    while is_alive() {
        std::thread::yield_now();
    }
}

/// A service that records the path of each request, and gives this answer.
fn service(answer: &'static str) -> (String, Arc<Mutex<Vec<String>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let paths: Arc<Mutex<Vec<String>>> = Arc::default();
    let seen = paths.clone();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut reader = BufReader::new(stream.unwrap());
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") && reader.read_line(&mut head).unwrap() > 0 {}
            let path = head.split(' ').nth(1).unwrap_or_default();
            seen.lock().unwrap().push(path.to_owned());
            let reply = format!("HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{answer}");
            reader.get_mut().write_all(reply.as_bytes()).unwrap();
        }
    });
    (address, paths)
}

#[test]
fn a_ping_tells_the_start_and_the_result() {
    let world = locked(3);
    let (address, paths) = service("OK");
    let url = format!("http://{address}/s3cret");
    run_with(&world, "col backup Article -o out", "--ping-url", &url).succeeds();
    run_with(&world, "col backup Nothing -o out", "--ping-url", &url).exits(Exit::NotFound);
    run_with(
        &world,
        "col backup Article -o out --dry-run",
        "--ping-url",
        &url,
    )
    .succeeds();
    let expected = ["/s3cret/start", "/s3cret", "/s3cret/start", "/s3cret/fail"];
    assert_eq!(*paths.lock().unwrap(), expected);
    let refused = run_with(&world, "col backup Article", "--ping-url", "s3cret").exits(Exit::Usage);
    assert!(!refused.stderr.contains("s3cret"), "{refused:#?}");
}

#[test]
fn a_stored_address_hears_only_of_whole_backups() {
    let world = World::with_objects(3);
    let (address, paths) = service("OK");
    let profile = format!("[profile.p.hooks]\nping_url = \"http://{address}/p\"\n");
    std::fs::create_dir_all(world.at("config/elysiactl")).unwrap();
    std::fs::write(world.at("config/elysiactl/config.toml"), profile).unwrap();
    let variable = format!("ELYSIACTL_PING_URL=http://{address}/file");
    std::fs::write(world.at("env"), variable).unwrap();

    for (flag, name) in [("-P p", "p"), ("--env-file env", "file")] {
        for words in [
            "col backup Article".to_owned(),
            "col backup Article --schema-only -o schemas".to_owned(),
            format!("col restore --latest Article --name New_{name}"),
            "backups drill --same-cluster".to_owned(),
        ] {
            world.run(&format!("{words} {flag}")).succeeds();
        }
    }
    let expected = ["/p/start", "/p", "/file/start", "/file"];
    assert_eq!(*paths.lock().unwrap(), expected);
}

#[test]
fn a_resumed_job_pings_as_what_it_is() {
    let world = World::with_objects(30).over_rest();
    let (address, paths) = service("OK");
    for (name, flags) in [("part", "--skip-vectors"), ("whole", "")] {
        let words = format!("col backup Article --batch-size 10 {flags}");
        world.run_killed(&words, 3, ("GET", PAGES), Moment::Before);
        let mut resume = world.command(&format!("jobs resume {}", world.unfinished().unwrap()));
        resume.env("ELYSIACTL_PING_URL", format!("http://{address}/{name}"));
        start(resume).wait().succeeds();
    }
    assert_eq!(*paths.lock().unwrap(), ["/whole/start", "/whole"]);
}

#[test]
#[ignore = "thorough"]
fn the_end_of_a_partitioned_job_pings_only_for_a_backup() {
    let world = World::with_objects(30);
    let (address, paths) = service("OK");
    let restore = "col restore --latest Article --name New";
    for (id, words) in [("backup", "col backup Article"), ("restore", restore)] {
        let place = format!("--run-id {id} --checkpoint jobs");
        world
            .run(&format!("{words} --partition 0/2 {place}"))
            .succeeds();
        let mut finish = world.command(&format!("jobs finish {place}"));
        finish.env("ELYSIACTL_PING_URL", format!("http://{address}/{id}"));
        start(finish).wait().exits(Exit::Exhausted);
        world
            .run(&format!("{words} --partition 1/2 {place}"))
            .succeeds();
    }
    assert_eq!(*paths.lock().unwrap(), ["/backup/fail"]);
}

#[test]
fn a_ping_that_the_service_ignores_is_a_warning() {
    let world = locked(3);
    for (answer, is_ignored) in [("OK (not found)", true), ("OK", false)] {
        let url = format!("http://{}/s3cret", service(answer).0);
        let ended = run_with(&world, "col backup Article -o out", "--ping-url", &url).succeeds();
        let is_reported = ended.stderr.contains("it ignored the ping");
        assert_eq!(is_reported, is_ignored, "{ended:#?}");
    }
}

#[test]
fn a_profile_has_hooks_and_a_hook_does_not_start_them_again() {
    let world = World::with_objects(3);
    let folder = world.path().join("config/elysiactl");
    std::fs::create_dir_all(&folder).unwrap();
    std::os::unix::fs::symlink(world.command("").get_program(), world.at("elysiactl")).unwrap();
    let hook = "sh -c 'echo run >> runs; ./elysiactl col backup Article -o again'";
    let text = format!("[profile.default.hooks]\non_success = \"{hook}\"\n");
    std::fs::write(folder.join("config.toml"), text).unwrap();
    world.run("col backup Article -o out").succeeds();
    assert_eq!(std::fs::read_to_string(world.at("runs")).unwrap(), "run\n");
    assert_eq!(world.archives("again").len(), 1);
}

#[test]
fn a_running_job_can_be_watched_to_its_end() {
    let world = World::with_objects(230);
    world.run("jobs watch").exits(Exit::NotFound);
    let words = "col backup Article -o out --batch-size 40 --workers 1";
    let job = world.start_held(words, 4, ("GET", PAGES));
    // The file is written once a second.
    let json = world.start("jobs watch --json");
    json.shows("\"workers\":1");
    let lines = world.start("jobs watch");
    let first = lines.prints();
    assert!(first.starts_with("backup of `Article`:  "), "{first}");
    assert!(first.contains("/230  1 worker  batches of 40  "), "{first}");
    world.sandbox.faults().clear();
    job.wait().succeeds();
    let shown = lines.wait().succeeds().stdout;
    let end = "ended with exit code 0 (done): backup of `Article`, 230 objects\n";
    assert!(shown.ends_with(end), "{shown}");
    let json = json.wait().succeeds().json();
    let schema = schema();
    json.iter().for_each(|line| check_line(&schema, line));
    assert_eq!(json[0]["type"], "status");
    let last = &json[json.len() - 2];
    assert_eq!(
        (&last["type"], &last["exit_code"]),
        (&"job".into(), &0.into())
    );
}

#[test]
fn the_death_of_a_watched_job_is_noticed() {
    let world = World::with_objects(230);
    let words = "col backup Article -o out --batch-size 40 --workers 1";
    let job = world.start_held(words, 4, ("GET", PAGES));
    let watch = world.start("jobs watch");
    watch.prints();
    let pid = job.pid();
    drop(job);
    let shown = watch.wait().succeeds().stdout;
    assert!(shown.contains(&format!("died: process {pid}")), "{shown}");
    assert!(shown.contains("jobs resume"), "{shown}");
}
