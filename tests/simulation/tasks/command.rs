//! The command lines of a draw. `@` stands for the prefix of the names.

use age::x25519::Identity;

use super::draw::{Draw, Encryption, Inactive, Verb};

/// The file with the private key of all encrypted archives.
pub const KEY_FILE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/released/91d56b5f/differentials/test.key"
);

pub fn key() -> Identity {
    key_in(&std::fs::read(KEY_FILE).unwrap())
}

/// The private key in the text of a key file.
pub fn key_in(text: &[u8]) -> Identity {
    let text = String::from_utf8_lossy(text);
    text.lines().find_map(|it| it.parse().ok()).unwrap()
}

/// The backup that makes the archives in `backups`.
pub fn backup(draw: &Draw) -> String {
    let words = format!(
        "col backup {} -o backups --format {}",
        names(draw),
        draw.format
    );
    if draw.encryption == Encryption::None {
        return words;
    }
    format!("{words} --encrypt-to {}", key().to_public())
}

fn names(draw: &Draw) -> String {
    format!("@{}", draw.sources().join(" @"))
}

/// The command without the flags that were drawn.
pub fn bare(draw: &Draw) -> String {
    let verb = draw.verb;
    let names = names(draw);
    let is_group = draw.flags.includes_users;
    let restore = format!("col restore --from backups --latest {names}");
    let mut words = match verb {
        Verb::Backup => return backup(draw),
        Verb::Drill => return format!("backups drill {names} --from backups --same-cluster"),
        Verb::Clear => "col clear @Doc --backup-to saved".to_owned(),
        Verb::RestoreAll => "col restore --from backups --all".to_owned(),
        Verb::Replace => restore + " --replace",
        _ if verb.is_copy() && is_group => format!("col copy {names} --to : --name-suffix Next"),
        _ if verb.is_copy() => "col copy @Doc @DocNext".to_owned(),
        _ if verb.renames() && is_group => restore + " --name-suffix Next",
        _ if verb.renames() => restore + " --name @DocNext",
        _ => restore,
    };
    if let Some(policy) = verb.policy() {
        words += &format!(" --merge --on-conflict {policy:?}").to_lowercase();
    }
    if verb.switches_alias() {
        words += if is_group {
            " --switch-alias @Live=@Doc"
        } else {
            " --switch-alias @Live"
        };
    }
    if verb == Verb::Sync {
        words += " --sync --max-deletes 100%";
    }
    words + " --force"
}

/// The command of the task.
pub fn full(draw: &Draw) -> String {
    let flags = &draw.flags;
    let reads_server = !draw.verb.is_restore();
    let switches = [
        ("--skip-references", flags.skips_references),
        ("--skip-vectors", flags.skips_vectors),
        (
            "--activate-tenants",
            reads_server && flags.inactive == Inactive::Activate,
        ),
        (
            "--skip-inactive",
            reads_server && flags.inactive == Inactive::Skip,
        ),
    ];
    let mut words = vec![bare(draw)];
    words.extend(flags.tenant.map(|it| format!("--tenant {it}")));
    words.extend(flags.least_rank.map(|it| format!("--where 'rank >= {it}'")));
    words.extend(
        switches
            .iter()
            .filter(|(_, is_set)| *is_set)
            .map(|&(flag, _)| flag.to_owned()),
    );
    words.extend(flags.neutral.iter().map(|it| it.to_string()));
    words.extend(
        (draw.encryption == Encryption::BothKeys).then(|| format!("--decrypt-with '{KEY_FILE}'")),
    );
    words.join(" ")
}
