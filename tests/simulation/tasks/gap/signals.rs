//! Stops a job with signals, and judges what it does from then until it exits.
//!
//! The request at which the signal is sent waits until the job has noticed the signal. So the job has decided on every
//! later deletion or switch after its stop. The server is healthy, so the cleanup must succeed.

use rustix::process::Signal;
use support::program::{Ended, Running};

use super::draw::Stop;
use super::requests::{Kind, Request};
use crate::tasks::draw::Verb;
use crate::tasks::model::Model;
use crate::tasks::shell::{Judged, Shell, exits, printed};

fn signals_of(stop: Stop) -> &'static [Signal] {
    match stop {
        Stop::Interrupt => &[Signal::INT],
        Stop::Terminate => &[Signal::TERM],
        Stop::Pair => &[Signal::TERM, Signal::HUP],
        Stop::KillBefore | Stop::KillAfter | Stop::Hold => &[],
    }
}

pub fn is_signal(stop: Stop) -> bool {
    !signals_of(stop).is_empty()
}

/// Returns when the job has noticed the signals, or has ended.
pub fn send(job: &Running, stop: Stop) {
    signals_of(stop).iter().for_each(|it| job.signal(*it));
    job.says_or_ends("stopping");
}

/// Requires that each deletion and each switch `after` the signal continues one from `before` it.
pub fn check_nothing_begins(before: &[Request], after: &[Request]) -> Judged {
    let is_switch = |it: &Request| it.kind == Kind::SetAlias && it.title.starts_with("PUT");
    if after.iter().any(is_switch) && !before.iter().any(is_switch) {
        return Err("the switch of an alias begins after the signal".to_owned());
    }
    let is_new_deletion = |it: &Request| {
        it.kind == Kind::Drop
            && !it.title.ends_with("/tenants")
            && !it.title.contains("ELYSIACTL_")
            && before.iter().all(|earlier| earlier.title != it.title)
    };
    if after.iter().any(is_new_deletion) {
        return Err("the deletion of a collection begins after the signal".to_owned());
    }
    Ok(())
}

/// Compares the last words of the stopped job with the server, which held `start` when the job began.
pub fn check_exit(shell: &Shell<'_>, start: &Model, ended: &Ended) -> Judged {
    exits("the stopped job", ended, &[0, 4])?;
    let task = shell.draw;
    let now = shell.server.read();
    let last_words = ended.stderr.rsplit("stopping").next().unwrap_or_default();
    let application = shell.server.for_application();
    if task.flags.has("--block-writes") && !application.blocked_shards("Doc").is_empty() {
        return Err("the stopped job leaves writes blocked".to_owned());
    }
    let names_tenants =
        last_words.contains("still active") && !printed(last_words, "jobs cancel ").is_empty();
    for (name, collection) in &start.collections {
        let Some(found) = now.collections.get(name) else {
            return Err(format!("the stopped job leaves {name} deleted"));
        };
        // A standby takes the states of its source's tenants.
        let keeps_states = task.verb != Verb::Sync || !name.ends_with("Next");
        for (tenant, then) in &collection.tenants {
            let is_woken =
                !then.is_active && found.tenants.get(tenant).is_some_and(|it| it.is_active);
            if is_woken && keeps_states && !names_tenants {
                return Err(format!(
                    "the stopped job leaves {name}/{tenant} active in silence"
                ));
            }
        }
    }
    if task.verb == Verb::Clear && task.sources().len() == 1 {
        check_kept(last_words, objects(start) - objects(&now), objects(&now))?;
    }
    Ok(())
}

fn objects(model: &Model) -> usize {
    let collection = model.collections.get("Doc").into_iter();
    collection
        .flat_map(|it| it.tenants.values())
        .map(|it| it.objects.len())
        .sum()
}

/// Requires that the line `kept:` of a clear agrees with the numbers of objects that are `gone` and `left`.
fn check_kept(said: &str, gone: usize, left: usize) -> Judged {
    let Some(kept) = said.lines().find_map(|it| it.strip_prefix("  kept: ")) else {
        return Ok(());
    };
    let number = if kept.ends_with("deleted so far") {
        kept.split(' ').find_map(|it| it.parse::<usize>().ok())
    } else {
        None
    };
    let is_true = match number {
        Some(least) if kept.starts_with("at least") => least <= gone,
        Some(number) => number == gone,
        None if kept.contains("was deleted with all its objects") => left == 0,
        None => gone == 0,
    };
    if is_true {
        return Ok(());
    }
    Err(format!("{gone} objects are gone, but the job says: {kept}"))
}
