//! Runs every command block of README and docs against a sandbox, each page in one shell.
//!
//! The line `<!--new-scene:NAME-->` continues a page with a new shell, new servers and an empty home; `scene.rs` has the
//! names.
//!
//! A block marked `sh` must succeed. A block marked `console` shows commands after `$ ` with their real output, which
//! is compared without numbers, ids and times. Such a command must succeed unless it ends in `# exits with N`.
//! After a backslash, it continues in the next line.
//! No command may print a warning that `warnings.rs` does not expect on its page.
//! A block that cannot run here is marked `sh,ignore`, with the reason above it.

use std::path::Path;

use crate::docs::scene::Scene;
use crate::docs::{pages, warnings};

/// The maximum number of blocks that are not run, because they need another program.
const MOST_IGNORED: usize = 6;

/// One command, a whole `sh` block, or a function of `scene.sh`.
struct Step {
    /// The line of the page where it starts.
    line: usize,
    command: String,
    /// The output on the page; `None` if the page shows none.
    shown: Option<Vec<String>>,
}

fn indent_of(line: &str) -> &str {
    &line[..line.len() - line.trim_start().len()]
}

fn steps(text: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    let mut block = "";
    let mut indent = "";

    for (at, line) in text.lines().enumerate() {
        // A block in a numbered step is indented.
        if block.is_empty() {
            indent = indent_of(line);
        }
        let line = line.strip_prefix(indent).unwrap_or(line);
        if let Some(info) = line.strip_prefix("```") {
            block = if block.is_empty() { info } else { "" };
            if block == "sh" {
                steps.push(Step {
                    line: at + 1,
                    command: String::new(),
                    shown: None,
                });
            }
            continue;
        }

        if let Some(function) = line.strip_prefix("<!--scene:") {
            steps.push(Step {
                line: at + 1,
                command: function.replace("-->", ""),
                shown: None,
            });
        }

        match (block, line.strip_prefix("$ ")) {
            ("sh", _) => {
                let step = steps.last_mut().unwrap();
                step.command.push_str(line);
                step.command.push('\n');
            }
            ("console", Some(command)) => steps.push(Step {
                line: at + 1,
                command: command.to_owned(),
                shown: Some(Vec::new()),
            }),
            ("console", None) => {
                let step = steps.last_mut().expect("a command first");
                if step.command.ends_with('\\') {
                    step.command.push('\n');
                    step.command.push_str(line);
                } else {
                    step.shown.as_mut().unwrap().push(line.to_owned());
                }
            }
            _ => {}
        }
    }

    steps
}

/// The time in the name of the first full archive in a text, such as `20260201_103000`.
fn time_of_archive(text: &str) -> Option<&str> {
    let time = text.split_once("_full_")?.1.get(..15)?;
    let is_time = time.chars().all(|it| it.is_ascii_digit() || it == '_');
    is_time.then_some(time)
}

/// Runs the steps in one shell and returns the output of each with its exit code.
fn run(scene: &Scene, steps: &[Step]) -> Vec<(String, i32)> {
    let mut script = String::new();
    for step in steps {
        // The time in the name of an archive differs in each run.
        let command = match time_of_archive(&step.command) {
            Some(time) => step.command.replace(time, "*"),
            None => step.command.clone(),
        };
        let command = match step.shown {
            Some(_) => command,
            None => format!("set -e\n{command}\nset +e"),
        };
        // A killed job counts as running until the system has removed its process.
        script.push_str(&format!(
            "{command}\ncode=$?\n\
             while [ $code = 137 ] && elysiactl jobs ls | grep -q running; do sleep 0.1; done\n\
             printf '\\036%s\\036' $code\n"
        ));
    }
    let text = scene.run(&script);
    let mut parts = text.split('\u{1e}');
    let mut outputs = Vec::new();
    while let (Some(output), Some(code)) = (parts.next(), parts.next()) {
        outputs.push((output.to_owned(), code.parse().unwrap()));
    }
    assert_eq!(
        outputs.len(),
        steps.len(),
        "a command ended the page early: {text}"
    );
    outputs
}

/// A line without the parts that change from run to run.
fn lasting(line: &str) -> String {
    // The system has several words for a broken connection, which may hit several requests.
    if undated(line).starts_with("outage:") {
        return "outage:".to_owned();
    }
    let line = line.replace(" retries", " retry");
    let words = line.split_whitespace().map(|word| {
        // The id of a job, or a digest or the start of one.
        let is_id = |part: &str| {
            [6, 8, 64].contains(&part.len())
                && part.chars().all(|letter| letter.is_ascii_hexdigit())
        };
        let parts = word.split_inclusive(|letter: char| !letter.is_ascii_alphanumeric());
        let parts = parts.map(|part| {
            let core = part.trim_end_matches(|letter: char| !letter.is_ascii_alphanumeric());
            if is_id(core) || core.starts_with(|first: char| first.is_ascii_digit()) {
                "#".to_owned()
            } else {
                part.to_owned()
            }
        });
        parts.collect::<String>()
    });
    let words: Vec<String> = words.collect();
    let mut text = words.join(" ");
    // Units of time and size may differ, too.
    for unit in ["kB", "MB"] {
        text = text.replace(&format!("# {unit}"), "#");
    }
    while text.contains("# #") || text.contains("##") {
        text = text.replace("# #", "#").replace("##", "#");
    }
    text
}

/// The shell reports a killed command with the name and the line of the script, which are removed. A page shows
/// a terminal, where lines have no time, unless it prints a log.
fn as_shown(output: &str, is_log: bool) -> Vec<String> {
    let line = |line: &str| {
        if line.contains(" Killed ") && line.contains(": line ") {
            "Killed".to_owned()
        } else if is_log {
            line.trim_end().to_owned()
        } else {
            undated(line).trim_end().to_owned()
        }
    };
    // A slow machine prints more progress lines, and announces more stages, such as "checking the archive".
    let is_stage = |line: &str| {
        let verb = line.split(' ').next().unwrap_or_default();
        verb == "started:" || verb.ends_with("ing") && !line.contains("  ")
    };
    let lasting = output
        .trim_end()
        .lines()
        .filter(|line| !line.contains("%  ") && !is_stage(undated(line)));
    let mut lines: Vec<String> = lasting.map(line).collect();
    // An outage is announced again if REST answers a moment before gRPC does.
    lines.dedup_by(|next, last| next.starts_with("outage:") && last.starts_with("outage:"));
    lines
}

/// A line without the time in front of it.
fn undated(line: &str) -> &str {
    let dated = line
        .split_once(' ')
        .filter(|(time, _)| time.parse::<jiff::Timestamp>().is_ok());
    dated.map_or(line, |(_, rest)| rest)
}

/// The start and the name of the scene to which a `line` of a page belongs.
fn scene_at(text: &str, line: usize) -> (usize, &str) {
    let mut scene = (0, "plain");
    for (at, earlier) in text.lines().take(line).enumerate() {
        if let Some(name) = earlier.strip_prefix("<!--new-scene:") {
            scene = (at, name.trim_end_matches("-->"));
        }
    }
    scene
}

fn check(page: &Path) {
    let text = std::fs::read_to_string(page).unwrap();
    let steps = steps(&text);
    let mut outputs = Vec::new();
    for part in steps.chunk_by(|one, next| scene_at(&text, one.line) == scene_at(&text, next.line))
    {
        let (_, name) = scene_at(&text, part[0].line);
        outputs.extend(run(&Scene::of(page, name), part));
    }
    let mut written = text.lines().map(str::to_owned).collect::<Vec<_>>();
    for (at, (step, (output, code))) in steps.iter().zip(&outputs).enumerate().rev() {
        let place = format!("{}:{}: {}", page.display(), step.line, step.command);
        let expected = step
            .command
            .split_once("# exits with ")
            .map_or("0", |(_, code)| code);
        assert_eq!(code.to_string(), expected, "{place}\n{output}");
        warnings::assert_only(&warnings::expected_on(page), output, &place);
        let Some(shown) = &step.shown else {
            continue;
        };
        let output = as_shown(output, step.command.ends_with(".log"));
        if std::env::var_os("UPDATE_DOCS").is_some() {
            let indent = indent_of(&written[step.line - 1]).to_owned();
            let indented = output.iter().map(|line| format!("{indent}{line}"));
            let first = step.line - 1 + step.command.lines().count();
            written.splice(first..first + shown.len(), indented);
            // A command names the archive that was printed last.
            let printed = outputs[..at]
                .iter()
                .rev()
                .find_map(|(output, _)| time_of_archive(output));
            if let (Some(old), Some(new)) = (time_of_archive(&step.command), printed) {
                written[step.line - 1] = written[step.line - 1].replace(old, new);
            }
            continue;
        }
        let lasting = |lines: &[String]| lines.iter().map(|line| lasting(line)).collect::<Vec<_>>();
        assert_eq!(lasting(shown), lasting(&output), "{place}");
    }
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(page, written.join("\n") + "\n").unwrap();
    }
}

#[test]
#[ignore = "thorough"]
fn every_command_block_runs() {
    let mut pages = pages::all();
    if let Ok(names) = std::env::var("ELYSIACTL_TEST_PAGE") {
        pages.retain(|page| {
            names
                .split(',')
                .any(|name| page.ends_with(format!("{name}.md")))
        });
    }
    pages.retain(|page| std::panic::catch_unwind(|| check(page)).is_err());
    assert!(pages.is_empty(), "these pages failed: {pages:#?}");
}

#[test]
fn each_of_the_first_ten_pages_shows_a_command_with_its_output() {
    let docs = pages::root().join("docs");
    let summary = std::fs::read_to_string(docs.join("SUMMARY.md")).unwrap();
    let has_output = |step: &Step| {
        step.command.contains("elysiactl ") && step.shown.as_ref().is_some_and(|it| !it.is_empty())
    };
    let mut names: Vec<&str> = pages::links(&summary).take(10).collect();
    assert_eq!(names.len(), 10);
    names.retain(|name| {
        let text = std::fs::read_to_string(docs.join(name)).unwrap();
        !steps(&text).iter().any(has_output)
    });
    assert!(names.is_empty(), "these pages show no output: {names:?}");
}

#[test]
fn a_block_that_is_not_run_has_its_reason() {
    let mut ignored = 0;
    for page in pages::all() {
        let text = std::fs::read_to_string(&page).unwrap();
        let lines: Vec<&str> = text.lines().map(str::trim_start).collect();
        for (at, line) in lines.iter().enumerate() {
            let is_shell = ["```sh", "```bash", "```shell", "```console"]
                .iter()
                .any(|kind| line.starts_with(kind));
            if !is_shell || matches!(*line, "```sh" | "```console") {
                continue;
            }
            ignored += 1;
            let reason = lines[at.saturating_sub(2)..at]
                .iter()
                .any(|line| line.starts_with("<!-- not run: "));
            assert!(
                reason && *line == "```sh,ignore",
                "{}:{}: {line}",
                page.display(),
                at + 1
            );
        }
    }
    assert!(ignored <= MOST_IGNORED, "{ignored} blocks are not run");
}

#[test]
fn a_block_in_a_numbered_step_is_read_without_its_indent() {
    let found = steps("1. Run:\n\n   ```console\n   $ run\n   error\n     hint\n   ```\n");
    assert_eq!(found[0].command, "run");
    assert_eq!(found[0].shown.as_deref().unwrap(), ["error", "  hint"]);
}

#[test]
fn a_command_continues_after_a_backslash() {
    let found = steps("```console\n$ run \\\n    --fast\ndone\n```\n");
    assert_eq!(found[0].command, "run \\\n    --fast");
    assert_eq!(found[0].shown.as_deref().unwrap(), ["done"]);
}

#[test]
fn outputs_are_compared_without_numbers_ids_and_times() {
    let one = "done: backup of `Article`: 5,000 objects, 3.2 MB, 412ms";
    let other = "done: backup of `Article`: 5,000 objects, 900.1 kB, 1m 02s";
    assert_eq!(lasting(one), lasting(other));
    assert_eq!(
        lasting("run `jobs resume 7f3c9a1b`"),
        lasting("run `jobs resume 01234567`")
    );
    assert_ne!(
        lasting(one),
        lasting("done: restore of `Article`: 5,000 objects, 3.2 MB, 412ms")
    );
}
