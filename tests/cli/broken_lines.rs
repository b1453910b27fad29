//! An error in a text file of another program names the line in which the broken value begins, in every layout.

use std::io::Write as _;

use elysiactl::sandbox::{Settings, Store};
use support::program::{Ended, Exit, World, start};

/// The start of an object whose writer was killed.
const TORN: &str = r#"{"id": "00000000-0000-4000-8000-000000000004", "properties": {"name": "thy"#;

fn herb(number: u32) -> String {
    let id = format!("00000000-0000-4000-8000-{number:012}");
    format!(r#"{{"id": "{id}", "properties": {{"name": "sage"}}, "vector": [1, {number}]}}"#)
}

/// JSON lines whose line `number` is `broken`. Two good lines follow.
fn lines_with(number: u32, broken: &str) -> String {
    let line = |at| {
        if at == number {
            broken.to_owned()
        } else {
            herb(at)
        }
    };
    (1..=number + 2).map(|at| line(at) + "\n").collect()
}

fn world() -> World {
    let world = World::over(Settings::default(), Store::new());
    let schema = r#"{"class": "Herb", "properties": [{"name": "name", "dataType": ["text"]}]}"#;
    std::fs::write(world.at("herb.json"), schema).unwrap();
    world
}

fn restore(world: &World, name: &str, bytes: impl AsRef<[u8]>) -> Ended {
    std::fs::write(world.at(name), bytes).unwrap();
    world.run(&format!("col restore {name} --schema herb.json"))
}

/// The numbers of all lines that the messages name.
fn named_lines(ended: &Ended) -> Vec<u32> {
    let rests = ended.stderr.split("line ").skip(1);
    let numbers = rests.filter_map(|it| it.split(|it: char| !it.is_ascii_digit()).next());
    numbers.filter_map(|it| it.parse().ok()).collect()
}

#[track_caller]
fn assert_names(ended: Ended, code: Exit, lines: &[u32]) {
    let ended = ended.exits(code);
    assert_eq!(named_lines(&ended), lines, "{ended:#?}");
}

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(text.as_bytes()).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn a_broken_json_line_is_named_with_the_filter_that_drops_it() {
    let world = world();
    for (line, broken) in [
        (1, TORN),
        (2, TORN),
        (2, r#"{"id": "a", "vector": [1,"#),
        (3, "timed out, trying again"),
        (3, "2024"),
        (3, r#"{"id": "a", "properties": {"name": }}"#),
        // The scanner has filled its buffer several times by then.
        (2_000, TORN),
    ] {
        let ended = restore(&world, "a.jsonl", lines_with(line, broken));
        ended.assert_says("jq -cR 'fromjson?'");
        assert_names(ended, Exit::Difference, &[line]);
    }
    let cut = format!("{}\r\n\r\n{TORN}", herb(1));
    assert_names(restore(&world, "a.jsonl", cut), Exit::Difference, &[3]);
    let twice = lines_with(2, TORN) + &lines_with(2, TORN);
    assert_names(restore(&world, "a.jsonl", twice), Exit::Difference, &[2]);
    let stray = lines_with(1, "connecting");
    assert_names(restore(&world, "a.jsonl", stray), Exit::Incompatible, &[1]);
    assert_eq!(world.writes(), [""; 0]);
}

#[test]
fn the_line_is_named_in_a_compressed_file_a_pipe_and_a_folder() {
    let world = world();
    let text = lines_with(2, TORN);
    let zstd = zstd::encode_all(text.as_bytes(), 1).unwrap();
    assert_names(restore(&world, "a.jsonl.zst", zstd), Exit::Difference, &[2]);
    assert_names(
        restore(&world, "a.jsonl.gz", gzip(&text)),
        Exit::Difference,
        &[2],
    );

    let mut piped = world.command("col restore - --schema herb.json");
    piped.stdin(std::fs::File::open(world.at("a.jsonl.gz")).unwrap());
    assert_names(start(piped).wait(), Exit::Difference, &[2]);

    std::fs::create_dir(world.at("parts")).unwrap();
    std::fs::write(world.at("parts/1.jsonl"), lines_with(1, &herb(9))).unwrap();
    for broken in [TORN, "timed out", "17"] {
        std::fs::write(world.at("parts/2.jsonl"), lines_with(2, broken)).unwrap();
        let ended = world
            .run("col restore parts --schema herb.json")
            .exits(Exit::Difference);
        ended.assert_says("`2.jsonl`: line 2: ");
    }
}

#[test]
fn a_truncated_compressed_file_names_the_line_that_is_cut() {
    let world = world();
    for (name, whole) in [
        ("a.jsonl.gz", format!("{}\n{}\n{TORN}", herb(1), herb(2))),
        ("a.csv.gz", "id,name\n1,sage\n2,\"mint\nand".to_owned()),
    ] {
        let bytes = [gzip(&whole), gzip("more")[..12].to_vec()].concat();
        assert_names(restore(&world, name, bytes), Exit::Difference, &[3]);
    }
}

#[test]
fn a_broken_value_of_a_document_is_named() {
    let world = world();
    let good = herb(1);
    let indented = "{\n  \"id\": \"a\",\n  \"properties\": ,\n  \"vector\": [1]\n}";
    for (text, lines) in [
        (format!("[\n{good},\n{TORN}\n{good}\n]"), vec![3]),
        (format!("[\n{good}\n{good}\n]"), vec![3]),
        (format!("[\n{good},\n{good}\n\n"), vec![3]),
        (format!("[\n{good},\n7\n]"), vec![3]),
        (
            format!("{{\"objects\": [{good},\n{indented}]}}"),
            vec![2, 4],
        ),
        (
            format!("{{\"points\": [\n{{\"id\": a}},\n{good}]}}"),
            vec![2],
        ),
        (
            format!("{{\"objects\": [{good}],\n\"note\": yes}}"),
            vec![2],
        ),
        (
            format!("{{\"objects\": [{good}],\n\"objects\": []}}"),
            vec![2],
        ),
        (format!("{{\"objects\": [{good}]}}\n\ndone"), vec![3]),
        (
            "{\"id\": [\"a\", \"b\"],\n\"name\": [\"sage\",\nmint]}".to_owned(),
            vec![3],
        ),
        (
            "{\"id\": [\"a\",\n\"b\n],\n\"name\": [\"sage\", \"mint\"]}".to_owned(),
            vec![2],
        ),
    ] {
        assert_names(restore(&world, "a.json", text), Exit::Difference, &lines);
    }
    let latin = [format!("[{good},\n").as_bytes(), b"{\"id\": \"\xe9\"}]"].concat();
    assert_names(restore(&world, "a.json", latin), Exit::Difference, &[2]);
}

#[test]
fn a_broken_list_is_not_left_out_beside_a_good_one() {
    let world = world();
    let text = format!("{{\"Herb\": [{}],\n\"Spice\": [{{\"id\": a}}]}}", herb(1));
    assert_names(restore(&world, "a.json", text), Exit::Difference, &[2]);
}

#[test]
fn a_broken_header_and_a_rejected_object_name_their_line() {
    let world = world();
    assert_names(
        restore(&world, "a.csv", "\nid,name,name\n"),
        Exit::Incompatible,
        &[2],
    );
    let text = lines_with(3, r#"{"properties": {"name": "rue"}}"#);
    let ended = restore(&world, "a.jsonl", text).exits(Exit::Incomplete);
    ended.assert_says("it has no id (line 3)");
}
