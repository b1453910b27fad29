//! Finds the commands in what the program prints.

use support::program::Ended;

use super::operator::words_of;

/// The arguments of one command, without the name of the program.
pub type Words = Vec<String>;

/// The commands between backticks. Those that would ask get `--force`, which stands for the operator's yes.
fn commands_in(text: &str) -> Vec<Words> {
    let spans = text
        .split('`')
        .skip(1)
        .step_by(2)
        .flat_map(|it| it.split(" && "));
    let confirmed = |line: &str| {
        let mut words = words_of(line);
        let has = |word: &str| words.iter().any(|it| it == word);
        let may_ask = ["restore", "prune", "cancel", "--restart"]
            .into_iter()
            .any(has)
            && !has("--retry-rejects");
        if may_ask && !has("--force") {
            words.push("--force".to_owned());
        }
        words
    };
    spans
        .filter_map(|it| it.strip_prefix("elysiactl "))
        .map(confirmed)
        .collect()
}

/// The commands of the first choice that a text offers, or those of the last.
fn choice_in(text: &str, takes_last: bool) -> Vec<Words> {
    let mut choices = text
        .split("; or")
        .map(commands_in)
        .filter(|it| !it.is_empty());
    if takes_last {
        choices.last()
    } else {
        choices.next()
    }
    .unwrap_or_default()
}

/// The commands of each problem in the JSON of `status`.
pub fn fixes(status: &Ended, gives_up: bool) -> Vec<Vec<Words>> {
    let lines = status.json();
    let problems = lines.iter().filter(|it| it["is_problem"] == true);
    let mut fixes =
        Vec::from_iter(problems.map(|it| choice_in(it["remedy"].as_str().unwrap(), gives_up)));
    if gives_up {
        for commands in &mut fixes {
            if let Some(at) = commands
                .iter()
                .position(|words| words.iter().any(|it| it == "--accept-loss"))
            {
                commands.drain(..at);
            }
        }
    }
    fixes.dedup();
    fixes
}

/// The commands that `status` offers, in its JSON, for tenants that had shrunk before a loss.
pub fn optional_repairs(status: &Ended) -> Vec<Words> {
    let lines = status.json();
    let notes = lines
        .iter()
        .filter(|it| it["topic"] == "shrunk" && it["is_problem"] == false);
    let remedies = notes.filter_map(|it| it["remedy"].as_str()?.strip_prefix("only if"));
    remedies.flat_map(commands_in).collect()
}

/// The first command in each line of the output that continues the work, each once.
pub fn hinted_commands(ended: &Ended) -> Vec<Words> {
    let mut commands: Vec<Words> = Vec::new();
    for line in ended.stderr.lines().chain(ended.stdout.lines()) {
        let continues = |words: &Words| words.iter().any(|it| it == "restore" || it == "resume");
        let first = commands_in(line).into_iter().find(continues);
        commands.extend(first.filter(|it| !commands.contains(it)));
    }
    commands
}
