//! Fuzz targets: every parser of external data has one, with seeds that it understands.
//!
//! In `cargo test` a target gets a few hundred changed seeds, always the same. `tests/scripts/fuzz` hands the same
//! targets to libFuzzer, which is guided by coverage. A target must open no connection, start no process and touch no
//! path that its input names.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use fastrand::Rng;

/// The number of changed seeds for each target in `cargo test`.
const INPUTS: u64 = 300;

/// Extreme numbers, separated by blanks.
const NUMBERS: &[u8] = b"0 -0 -1 0.1 1e999 1e-999 1.7976931348623157e308 NaN 2147483648 4294967295 4294967296 \
    9007199254740993 9223372036854775807 9223372036854775808 -9223372036854775808 -9223372036854775809 \
    18446744073709551615 18446744073709551616";

/// Odd values, letters, dates and binary numbers, separated by blanks.
const ODD: &[u8] = b"null true Infinity \"\" \"x\" [] {} [[]] [{}] [null] [1,[2]] {\"a\":1} {\"\":{}} \
    \\ud800 \\u0000 \xc3\xa9 \xf0\x9f\x8e\x89 \xef\xbb\xbf /../ %2f \r\n 9999-12-31T23:59:60-23:59 0000-01-01 \
    \xff\xff\xff\xff \xfe\xff\xff\xff\x0f \xff\xff\xff\xff\xff\xff\xff\x7f \xff\xff\xff\xff\xff\xff\xff\xff\xff\x01";

/// Defines a fuzz target from its seeds and a parser. The parser returns true if it understood the input.
macro_rules! fuzz {
    ($name:ident, $seeds:expr, $parse:expr) => {
        mod $name {
            use super::*;

            #[test]
            fn fuzz_target() {
                crate::fuzz::run($seeds, $parse);
            }
        }
    };
}
pub(crate) use fuzz;

/// A parser of text as one of bytes.
pub(crate) fn of_text(mut parse: impl FnMut(&str) -> bool) -> impl FnMut(&[u8]) -> bool {
    move |input| parse(&String::from_utf8_lossy(input))
}

pub(crate) fn run(
    seeds: impl IntoIterator<Item: AsRef<[u8]>>,
    mut parse: impl FnMut(&[u8]) -> bool,
) {
    let seeds: Vec<Vec<u8>> = seeds.into_iter().map(|it| it.as_ref().to_vec()).collect();
    let understood = seeds.iter().filter(|seed| parse(seed)).count();
    assert!(understood > 0, "no seed is understood");
    #[cfg(fuzzing)]
    if std::env::var_os("BOLERO_LIBFUZZER_ARGS").is_some() {
        eprintln!("{understood} of {} seeds are understood", seeds.len());
        return guided(&seeds, &mut parse);
    }
    (0..INPUTS).for_each(|number| parse_changed(number, &seeds, &mut parse));
}

#[allow(clippy::print_stderr)] // a part of the message of a failed test
fn parse_changed(number: u64, seeds: &[Vec<u8>], parse: &mut dyn FnMut(&[u8]) -> bool) {
    let input = changed(number, seeds);
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| parse(&input))) {
        eprintln!("changed input: {}", input.escape_ascii());
        resume_unwind(panic);
    }
}

fn words(list: &[u8]) -> Vec<&[u8]> {
    list.split(|byte| *byte == b' ').collect()
}

/// Runs libFuzzer in the current folder, and ends the process.
#[cfg(fuzzing)]
fn guided(seeds: &[Vec<u8>], parse: &mut dyn FnMut(&[u8]) -> bool) {
    for (number, seed) in seeds.iter().enumerate() {
        std::fs::write(format!("corpus/seed-{number}"), seed).unwrap();
    }
    let line = |token: &[u8]| {
        let bytes: String = token.iter().map(|byte| format!("\\x{byte:02x}")).collect();
        format!("\"{bytes}\"\n")
    };
    let dictionary: String = [NUMBERS, ODD]
        .into_iter()
        .flat_map(words)
        .map(line)
        .collect();
    std::fs::write("dictionary", dictionary).unwrap();
    let mut parse = AssertUnwindSafe(parse);
    bolero::check!().for_each(move |input: &[u8]| {
        // The time limit of libFuzzer works only on the main thread.
        let start = std::time::Instant::now();
        // libFuzzer hardly ever replaces a whole number, so an input that is understood is also changed in our way.
        if (*parse)(input) {
            parse_changed(crc32fast::hash(input).into(), &[input.to_vec()], *parse);
        }
        assert!(start.elapsed().as_secs() < 10, "the input takes too long");
    });
}

/// The input with this number: a seed in which one number is nested deeply, or a few places are replaced.
fn changed(number: u64, seeds: &[Vec<u8>]) -> Vec<u8> {
    let mut rng = Rng::with_seed(number);
    let mut input = seeds[rng.usize(..seeds.len())].clone();
    if let Some(levels) = [126, 127, 128, 20_000].get(number as usize % 10_000 / 4) {
        let (open, close) =
            [("[", "]"), ("{\"a\":", "}"), ("{a:", "}"), ("(", ")")][number as usize % 4];
        let nested = open.repeat(*levels) + "1" + &close.repeat(*levels);
        input.splice(digits(&input, &mut rng), nested.into_bytes());
        return input;
    }
    for _ in 0..rng.usize(1..3) {
        let at = rng.usize(..=input.len());
        let byte = [rng.u8(..)];
        let [extreme, odd] = [NUMBERS, ODD].map(|list| rng.choice(words(list)).unwrap());
        let (old, new) = match rng.u8(..6) {
            0..3 => (digits(&input, &mut rng), extreme),
            3 => (digits(&input, &mut rng), odd),
            4 => (at..input.len().min(at + rng.usize(..=odd.len())), odd),
            _ => (at..input.len().min(at + 1), &byte[..]),
        };
        input.splice(old, new.iter().copied());
    }
    input
}

/// The place of any number after a colon, a bracket, a comma or a blank; without one, that of any byte.
fn digits(input: &[u8], rng: &mut Rng) -> std::ops::Range<usize> {
    let is_start = |at: &usize| b":[, ".contains(&input[at - 1]) && input[*at].is_ascii_digit();
    let starts: Vec<usize> = (1..input.len()).filter(is_start).collect();
    let start = rng.choice(starts).unwrap_or(rng.usize(..=input.len()));
    let digits = input[start..].iter().take_while(|it| it.is_ascii_digit());
    start..input.len().min(start + digits.count().max(1))
}

/// The files with at most `most` bytes in this folder of `tests/data`.
pub(crate) fn test_data(folder: &str, most: u64) -> Vec<Vec<u8>> {
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/data")
        .join(folder);
    let entries = std::fs::read_dir(&folder).unwrap();
    let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    // Sorted, so that input number `n` is the same on every machine.
    paths.sort();
    let is_short = |path: &std::path::PathBuf| {
        path.metadata()
            .is_ok_and(|file| file.is_file() && file.len() <= most)
    };
    paths
        .iter()
        .filter(|path| is_short(path))
        .map(|path| std::fs::read(path).unwrap())
        .collect()
}

/// A sample of the recorded exchanges: the body of each response, or each request as a line.
pub(crate) fn recorded(what: &str, wants: impl Fn(&serde_json::Value) -> bool) -> Vec<Vec<u8>> {
    let mut found = Vec::new();
    for file in test_data("transcripts", 8 << 20) {
        let lines = file.split(|byte| *byte == b'\n');
        let exchanges = lines.filter_map(|line| serde_json::from_slice(line).ok());
        let wanted = exchanges.filter(&wants);
        found.extend(wanted.filter_map(|exchange: serde_json::Value| match what {
            "request" => as_line(&exchange["request"]),
            _ => Some(exchange["response"]["body"].to_string()),
        }));
    }
    found.retain(|text| text.len() <= 8 << 10);
    found
        .into_iter()
        .map(String::into_bytes)
        .step_by(3)
        .take(200)
        .collect()
}

fn as_line(request: &serde_json::Value) -> Option<String> {
    let method = request["method"].as_str()?;
    let path = request["path"].as_str()?;
    Some(format!("{method} {path} {}", request["body"]))
}
