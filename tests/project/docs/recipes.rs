//! Runs the nightly recipes of README, cron, systemd, Kubernetes and Slurm through nights with failures.
//!
//! Each command line and each rule for restarts is read from the file that users get. The test plays the scheduler.

use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::process::Command;

use elysiactl::sandbox::{Activity, Fault, Rule, When, sample_definition};
use rustix::process::{Pid, Signal, kill_process_group};
use support::program::{Exit, Moment, Running, World, start};

use crate::docs::{pages, warnings};

const PAGES: (&str, &str) = ("GET", "/v1/objects?class=Article");
const SLURM: &str = "deploy/slurm/backup.sbatch";
const SLURM_PARTITIONS: &str = "deploy/slurm/partitions.sbatch";

/// A command line, and what its scheduler does after a failure.
struct Recipe {
    line: String,
    /// The exit codes after which the scheduler starts the command again.
    restarts_after: Vec<i32>,
    most_starts: usize,
    /// False if each start has an empty state directory, as a pod without a volume has.
    keeps_state: bool,
    /// The text of its config.toml.
    profile: String,
}

pub fn read(path: &str) -> String {
    std::fs::read_to_string(pages::root().join(path)).unwrap()
}

/// The rest of the first line that starts with `start`.
#[track_caller]
pub fn after<'a>(text: &'a str, start: &str) -> &'a str {
    let mut lines = text.lines();
    let found = lines.find_map(|line| line.trim_start().strip_prefix(start));
    found.unwrap_or_else(|| panic!("no line starts with `{start}`"))
}

/// A shipped profile, with its archives in the home folder.
fn profile(path: &str) -> String {
    let text = read(path);
    text.replace(after(&text, "output = "), "\"~/backups\"")
}

fn once(line: &str) -> Recipe {
    Recipe {
        line: line.to_owned(),
        restarts_after: Vec::new(),
        most_starts: 1,
        profile: String::new(),
        keeps_state: true,
    }
}

/// The command line of a container, with its variables as a shell writes them.
fn container_line(manifest: &str) -> String {
    let words: Vec<String> = serde_json::from_str(after(manifest, "args: ")).unwrap();
    let line = format!("elysiactl {}", words.join(" "));
    line.replace("$(", "${").replace(')', "}")
}

/// The pods of a Job that may fail as often as its field `limit` says.
fn pods(job: &str, limit: &str) -> Recipe {
    Recipe {
        line: container_line(job),
        restarts_after: serde_json::from_str(after(job, "values: ")).unwrap(),
        most_starts: after(job, limit).parse::<usize>().unwrap() + 1,
        profile: profile("deploy/kubernetes/base/config.toml"),
        keeps_state: job.contains("persistentVolumeClaim:"),
    }
}

/// A server with an ordinary collection and one with an inactive tenant, and `elysiactl` and `scontrol` in `bin`.
fn world() -> World {
    let world = World::with_objects(230);
    let mut definition = sample_definition("Tenanted");
    definition["multiTenancyConfig"] = serde_json::json!({"enabled": true});
    let store = world.store();
    store.create(&definition).unwrap();
    store.add_tenant("Tenanted", "cold", Activity::Hot);
    store.fill("Tenanted", 10, 4, 1);
    store.set_activity("Tenanted", "cold", Activity::Cold);
    let bin = world.path().join("bin");
    std::fs::create_dir(&bin).unwrap();
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_elysiactl"), bin.join("elysiactl")).unwrap();
    std::fs::write(bin.join("scontrol"), "#!/bin/sh\necho \"$@\" >> requeued\n").unwrap();
    std::fs::set_permissions(bin.join("scontrol"), PermissionsExt::from_mode(0o755)).unwrap();
    std::fs::write(world.at("collections"), "Article\nTenanted\n").unwrap();
    world
}

/// The line in a shell. A job gives up at its first failed request.
fn shell(world: &World, line: &str) -> Command {
    let program = world.command("");
    let variables = program.get_envs();
    let mut shell = Command::new("bash");
    shell
        .args(["-c", line])
        .current_dir(world.path())
        .env_clear()
        .envs(variables.filter_map(|(name, value)| Some((name, value?))))
        .env("PATH", format!("{}:/usr/bin:/bin", world.at("bin")))
        .env("ELYSIACTL_RETRY_FOR", "1ms")
        .env("ELYSIACTL_BATCH_SIZE", "40")
        .stdin(std::process::Stdio::null())
        .stdout(std::process::Stdio::piped())
        .stderr(std::process::Stdio::piped());
    shell
}

impl Recipe {
    fn install(&self, world: &World) {
        std::fs::create_dir_all(world.at("config/elysiactl")).unwrap();
        std::fs::write(world.at("config/elysiactl/config.toml"), &self.profile).unwrap();
    }

    /// The exit codes of all starts of one night.
    fn night(&self, world: &World) -> Vec<i32> {
        let mut codes = Vec::new();
        while codes.len() < self.most_starts
            && codes
                .last()
                .is_none_or(|code| self.restarts_after.contains(code))
        {
            if !self.keeps_state && world.state_dir().exists() {
                std::fs::remove_dir_all(world.state_dir()).unwrap();
            }
            let ended = start(shell(world, &self.line)).wait();
            if ended.code == Some(0) {
                warnings::assert_only(&[], &ended.stderr, &self.line);
            }
            codes.push(ended.code.unwrap());
        }
        codes
    }

    fn survives_nights_with_failures(&self) {
        let world = world();
        self.install(&world);
        let faults = world.sandbox.faults();
        let archives = |collection: &str| {
            let listed = world.run(&format!("backups ls {collection} --json"));
            let mut lines = listed.succeeds().json();
            lines.retain(|line| line["status"] == "verified" && line["format"] == "jsonl");
            lines.len()
        };
        let both = || [archives("Article"), archives("Tenanted")];
        let failed = vec![5; self.most_starts];

        assert_eq!(self.night(&world), [0]);
        assert_eq!(both(), [1, 1]);

        // The server is down all night.
        faults.add(Rule::any(When::Nth(1..=u64::MAX), Fault::ResetBefore));
        assert_eq!(self.night(&world), failed);
        faults.clear();
        assert_eq!(both(), [1, 1]);

        // One collection fails all night. The other one gets one archive, however often the command starts.
        let always = When::Nth(1..=u64::MAX);
        faults.add(Rule::new(PAGES.0, PAGES.1, always, support::unavailable()));
        assert_eq!(self.night(&world), failed);
        faults.clear();
        assert_eq!(both(), [1, 2]);
        assert_eq!(self.night(&world), [0]);
        assert_eq!(archives("Article"), 2);

        // The machine crashes.
        let command = shell(&world, &format!("exec {}", self.line));
        let killed = world.kill_command(command, 4, PAGES, Moment::After);
        assert_eq!((killed.signal, archives("Article")), (Some(9), 2));
        assert_eq!(self.night(&world), [0]);
        assert_eq!(archives("Article"), 3);

        // An offloaded tenant cannot be read. Another start would not help.
        world
            .store()
            .add_tenant("Tenanted", "far", Activity::Frozen);
        assert_eq!(self.night(&world), [3]);

        assert_eq!(world.store().tenants("Tenanted")["cold"], Activity::Cold);
        let restore = "col restore --from backups --latest --name-suffix Copy";
        // No archive holds the offloaded tenant.
        let said = world.run(restore).exits(Exit::Incomplete).stderr;
        assert!(said.contains("are not restored: far"), "{said}");
        world.assert_equal("Article", "ArticleCopy");
        assert_eq!(world.store().count("TenantedCopy"), 10);
    }
}

#[test]
#[ignore = "thorough"]
fn the_line_without_a_profile() {
    let start = "elysiactl col backup --all";
    let line = format!("{start}{}", after(&read("docs/backup.md"), start));
    once(&line).survives_nights_with_failures();
}

/// The line and the backups that `config init` gives in the manual.
fn crontab() -> Recipe {
    let page = read("docs/backup.md");
    let (_, page) = page.split_once("## Backups into a folder").unwrap();
    let table = &page[page.find("[profile.default.backup]").unwrap()..];
    Recipe {
        profile: table.split("```").next().unwrap().replace("/home/me", "~"),
        ..once(after(page, "30 2 * * * /home/me/bin/"))
    }
}

#[test]
#[ignore = "thorough"]
fn the_crontab() {
    crontab().survives_nights_with_failures();
}

#[test]
#[ignore = "thorough"]
fn the_systemd_unit() {
    let unit = read("deploy/systemd/elysiactl-backup.service");
    let number = |start: &str, unit_of_time: &str| -> usize {
        let value = after(&unit, start).strip_suffix(unit_of_time);
        value.unwrap().parse().unwrap()
    };
    let most_starts = number("StartLimitBurst=", "");
    let run_minutes = number("TimeoutStartSec=", "h") * 60 + number("RestartSec=", "min");
    // Otherwise systemd forgets the first starts, and the limit is never reached.
    let interval_hours = number("StartLimitIntervalSec=", "h");
    assert!(most_starts * run_minutes < interval_hours * 60 && interval_hours < 24);
    assert!(!unit.contains("=%d"), "this needs systemd 251");
    let last = after(&unit, "RestartPreventExitStatus=").split(' ');
    let last: Vec<i32> = last.map(|code| code.parse().unwrap()).collect();
    Recipe {
        line: after(&unit, "ExecStart=/usr/bin/").to_owned(),
        restarts_after: (1..=255).filter(|code| !last.contains(code)).collect(),
        most_starts,
        profile: profile("deploy/systemd/config.toml"),
        keeps_state: true,
    }
    .survives_nights_with_failures();
}

#[test]
#[ignore = "thorough"]
fn the_kubernetes_cronjob() {
    let job = read("deploy/kubernetes/base/cronjob.yaml");
    let number = |start: &str| -> usize { after(&job, start).parse().unwrap() };
    assert!(number("startingDeadlineSeconds: ") + number("activeDeadlineSeconds: ") < 24 * 3600);
    pods(&job, "backoffLimit: ").survives_nights_with_failures();
}

#[test]
#[ignore = "thorough"]
fn the_kubernetes_cronjob_without_a_volume() {
    let patch = read("deploy/kubernetes/s3/bucket.yaml");
    let value = |variable: &str| after(patch.split_once(variable).unwrap().1, "value: ");
    let table = read("deploy/kubernetes/s3/config.toml");
    assert_eq!(
        after(&table, "output = "),
        format!("\"{}\"", value("ELYSIACTL_OUTPUT"))
    );
    let checkpoint = value("ELYSIACTL_CHECKPOINT").replace("$(ELYSIACTL_OUTPUT)", "backups");
    let job = read("deploy/kubernetes/base/cronjob.yaml");
    let line = container_line(&job);
    Recipe {
        line: format!("env ELYSIACTL_CHECKPOINT={checkpoint} {line}"),
        profile: profile("deploy/kubernetes/s3/config.toml"),
        keeps_state: false,
        ..pods(&job, "backoffLimit: ")
    }
    .survives_nights_with_failures();
}

#[test]
#[ignore = "thorough"]
fn the_last_kubernetes_job_succeeds_only_when_every_share_is_done() {
    let world = world();
    let shares = read("deploy/kubernetes/partitions/shares.yaml");
    let finish = read("deploy/kubernetes/partitions/finish.yaml");
    let run = |mut pods: Recipe, index: usize| {
        let variables = "RUN_ID=one COLLECTION=Article ELYSIACTL_OUTPUT=backups";
        let line = pods.line;
        pods.line = format!("export {variables} JOB_COMPLETION_INDEX={index}; {line}");
        pods.night(&world)
    };
    let share = |index| run(pods(&shares, "backoffLimitPerIndex: "), index);
    let last_step = || run(pods(&finish, "backoffLimit: "), 0);

    for index in 1..after(&shares, "completions: ").parse().unwrap() {
        assert_eq!(share(index), [0]);
    }
    let faults = world.sandbox.faults();
    let always = When::Nth(1..=u64::MAX);
    faults.add(Rule::new(PAGES.0, PAGES.1, always, support::unavailable()));
    assert_eq!(share(0), [5; 4]);
    faults.clear();
    assert_eq!(last_step(), [5]);

    assert_eq!(share(0), [0]);
    // A pod that is lost just after it has finished the job is replaced, and its successor fails.
    assert_eq!(share(0), [8]);
    assert_eq!(last_step(), [0]);
    let restore = "col restore --from backups --latest --name-suffix Copy";
    world.run(restore).succeeds();
    world.assert_equal("Article", "ArticleCopy");
}

#[test]
#[ignore = "thorough"]
fn a_kubernetes_restore_in_shares_is_not_mistaken_for_the_backup_with_its_run_id() {
    let world = world();
    let run = |manifest: &str, variables: &str| {
        let line = container_line(&read(&format!("deploy/kubernetes/{manifest}")));
        let line = format!("export RUN_ID=one ELYSIACTL_OUTPUT=backups {variables}; {line}");
        start(shell(&world, &line)).wait()
    };
    let run_shares = |manifest: &str, variables: &str| {
        for index in 0..8 {
            run(
                manifest,
                &format!("{variables} JOB_COMPLETION_INDEX={index}"),
            )
            .succeeds();
        }
    };

    run_shares("partitions/shares.yaml", "COLLECTION=Article");
    let backup = run("partitions/finish.yaml", "").succeeds();
    backup.assert_says("is finished already: it is a backup that ended at 20");
    run("restore-partitions/finish.yaml", "").exits(Exit::NotFound);

    let variables = format!("COLLECTION=Restored ARCHIVE='{}'", backup.path().display());
    run_shares("restore-partitions/shares.yaml", &variables);
    let restore = run("restore-partitions/finish.yaml", "").succeeds();
    restore.assert_says("it is a restore that ended at 20");
    world.assert_equal("Article", "Restored");
}

/// A batch script with these arguments, in a process group of its own.
fn batch_script(world: &World, path: &str, words: &str, restarts: usize) -> Command {
    let mut command = shell(world, &read(path));
    command
        .arg(path)
        .args(words.split_whitespace())
        .process_group(0)
        .env("SLURM_SUBMIT_DIR", world.path())
        .env("SLURM_RESTART_COUNT", restarts.to_string())
        .env("ELYSIACTL_GRACE", "50ms")
        .envs([("RUN_ID", "one"), ("CHECKPOINT", "checkpoints")])
        .env("SHARES", "2");
    command
}

/// Starts a task of an array.
fn array_task(mut script: Command, task: usize) -> Running {
    script
        .env("SLURM_ARRAY_JOB_ID", "77")
        .env("SLURM_ARRAY_TASK_ID", task.to_string());
    start(script)
}

/// True if the script has requeued its task since the last call.
fn was_requeued(world: &World) -> bool {
    let said = std::fs::read_to_string(world.at("requeued"));
    said.is_ok_and(|said| {
        assert_eq!(said, "requeue 77_1\n");
        std::fs::remove_file(world.at("requeued")).is_ok()
    })
}

/// Lets task 1 of an array lose the server, reach its time limit and be cancelled.
fn is_requeued_three_times_at_most_and_never_after_scancel(world: &World, path: &str, words: &str) {
    let faults = world.sandbox.faults();
    let task = |restarts| array_task(batch_script(world, path, words, restarts), 1);
    faults.add(Rule::any(When::Nth(1..=u64::MAX), Fault::ResetBefore));
    for restarts in 0..=3 {
        task(restarts).wait().exits(Exit::Exhausted);
        assert_eq!(was_requeued(world), restarts < 3);
    }
    faults.clear();

    assert_eq!(after(&read(path), "#SBATCH --signal="), "B:USR1@60");
    for is_cancelled in [false, true] {
        let always = When::Nth(1..=u64::MAX);
        faults.add(Rule::new(PAGES.0, PAGES.1, always, Fault::Stall(None)));
        let (arrived, arrival) = std::sync::mpsc::channel();
        world.at_request(1, PAGES, move || arrived.send(()).unwrap());
        let task = task(0);
        let minute = std::time::Duration::from_secs(60);
        arrival.recv_timeout(minute).unwrap();
        if is_cancelled {
            kill_process_group(Pid::from_raw(task.pid()).unwrap(), Signal::TERM).unwrap();
        } else {
            task.signal(Signal::USR1);
        }
        task.wait().exits(Exit::Interrupted);
        assert_eq!(was_requeued(world), !is_cancelled);
        faults.clear();
    }
}

#[test]
fn the_slurm_array_of_collections() {
    let world = world();
    let task = |task| array_task(batch_script(&world, SLURM, "", 0), task).wait();
    task(2).succeeds();
    assert!(!was_requeued(&world));
    is_requeued_three_times_at_most_and_never_after_scancel(&world, SLURM, "");
    task(1).succeeds();
    world.run("backups check Article Tenanted").succeeds();
}

#[test]
#[ignore = "thorough"]
fn the_slurm_array_of_shares_and_its_last_step() {
    let world = world();
    let backup = "col backup Article -o backups --verify";
    let script = |words| batch_script(&world, SLURM_PARTITIONS, words, 0);
    array_task(script(backup), 0).wait().succeeds();
    is_requeued_three_times_at_most_and_never_after_scancel(&world, SLURM_PARTITIONS, backup);
    start(script("jobs finish")).wait().exits(Exit::Exhausted);
    assert!(!was_requeued(&world));

    array_task(script(backup), 1).wait().succeeds();
    start(script("jobs finish")).wait().succeeds();
    assert!(!was_requeued(&world));
    world.run("backups check Article").succeeds();
}

#[test]
#[ignore = "thorough"]
fn each_weekly_drill_passes_on_a_second_server_after_a_crash_and_leaves_nothing_there() {
    let page = read("docs/monitor.md");
    let unit = read("deploy/systemd/elysiactl-drill.service");
    let cron = after(&page, "0 9 * * 0 ");
    assert_eq!(after(&unit, "Environment=XDG_CONFIG_HOME="), "/etc");
    let job = read("deploy/kubernetes/drill/cronjob.yaml");
    for (line, keeps_state) in [
        (&cron[cron.find("elysiactl ").unwrap()..], true),
        (after(&unit, "ExecStart=/usr/bin/"), true),
        (&container_line(&job), false),
    ] {
        let first = world();
        let second = world();
        second.run("col rm Article Tenanted --force").succeeds();
        crontab().install(&first);
        crontab().install(&second);
        assert_eq!(crontab().night(&first), [0]);
        let check = "backups check --max-drill-age 8d";
        first.run(check).exits(Exit::Difference);
        std::os::unix::fs::symlink(first.at("backups"), second.at("backups")).unwrap();
        let drill = || shell(&second, &format!("ARCHIVES=backups; exec {line}"));
        let killed = second.kill_command(drill(), 2, ("POST", "/v1/batch/objects"), Moment::After);
        assert_eq!(killed.signal, Some(9), "{killed:#?}");
        if !keeps_state {
            std::fs::remove_dir_all(second.state_dir()).unwrap();
        }
        warnings::assert_only(&[], &start(drill()).wait().succeeds().stderr, line);
        assert_eq!(second.store().collections(), [""; 0], "{line}");
        first.run(check).succeeds();
    }
}
