//! An import does not guess: a file that leaves something open is refused with a way out, and its neighbours are not.

use std::sync::Arc;

use arrow_array::{ArrayRef, BinaryArray, Decimal128Array, StringArray, StructArray};
use serde_json::{Value, json};
use support::object_store::{BUCKET, ObjectStore};
use support::program::{Ended, Exit, World, start};

use crate::deletion_hints::run_in_shell;
use crate::tables::{ID, arrived, parquet, restore, world, write};

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");

fn notes() -> World {
    world(&[("text", "text"), ("price", "int")])
}

/// Asserts that a restore was refused with these words, before it created anything.
#[track_caller]
fn assert_refused(world: &World, ended: Ended, words: &str) -> Ended {
    let ended = ended.exits(Exit::Incompatible);
    ended.assert_says(words);
    assert!(world.store().collections().is_empty(), "{ended:#?}");
    ended
}

/// Runs the first `jq` command of the hint.
#[track_caller]
fn follow_hint(world: &World, ended: &Ended) {
    let line = ended.stderr.split('`').find(|it| it.starts_with("jq "));
    run_in_shell(world, line.unwrap()).succeeds();
}

/// 300 rows, or JSON objects, whose texts begin with `word`.
fn rows(name: &str, word: &str) -> String {
    let numbers = 1..=300;
    if name.ends_with(".csv") {
        let rows = numbers.map(|it| format!("{it},{word}{it:0999}\n"));
        return format!("id,text\n{}", String::from_iter(rows));
    }
    let objects = numbers.map(|it| json!({"id": it, "text": format!("{word}{it:0999}")}));
    Value::from_iter(objects).to_string()
}

/// Restores the file `name` with old rows, and calls `change` with its path at the first batch.
fn restore_while(name: &'static str, flags: &str, change: fn(&str, String)) -> (World, Ended) {
    let world = notes();
    let path = world.at(name);
    world.at_request(1, BATCH, move || change(&path, rows(name, "new")));
    let flags = format!("--flat --derive-ids --batch-size 10 --workers 1 {flags}");
    let ended = restore(&world, name, rows(name, "old"), &flags);
    (world, ended)
}

fn count_texts(world: &World, word: &str) -> usize {
    let has_word = |it: &&Value| it["text"].as_str().unwrap().starts_with(word);
    arrived(world).iter().filter(has_word).count()
}

#[test]
fn a_file_that_is_written_during_its_import_stops_the_job() {
    for name in ["a.csv", "a.json"] {
        let (world, ended) =
            restore_while(name, "", |path, new| std::fs::write(path, new).unwrap());
        ended
            .exits(Exit::Difference)
            .assert_says("the document has changed since it was opened")
            .assert_says("--restart");
        assert_eq!(count_texts(&world, "new"), 0);

        let again =
            format!("col restore ./{name} --schema t.json --flat --derive-ids --restart --force");
        world.run(&again).succeeds();
        assert_eq!(count_texts(&world, "new"), 300);
    }
}

#[test]
fn a_file_that_grows_during_its_import_stops_the_job() {
    let (_, ended) = restore_while("a.csv", "", |path, _| {
        std::fs::write(path, rows(path, "old") + "301,more\n").unwrap()
    });
    ended.exits(Exit::Difference).assert_says("has changed");
}

#[test]
fn a_file_that_is_replaced_by_a_rename_is_read_to_its_end() {
    for flags in ["", "--verify"] {
        let (world, ended) = restore_while("a.csv", flags, |path, new| {
            std::fs::write(format!("{path}.new"), new).unwrap();
            std::fs::rename(format!("{path}.new"), path).unwrap();
        });
        ended.succeeds();
        assert_eq!(count_texts(&world, "old"), 300);
    }
}

#[test]
fn a_file_that_is_replaced_in_its_bucket_stops_the_job() {
    let world = notes();
    let store = ObjectStore::start();
    let path = store.file("a.csv");
    std::fs::write(&path, rows("a.csv", "old")).unwrap();
    let run = |name: &str| {
        let flags = "--schema t.json --derive-ids --batch-size 10 --workers 1";
        let mut command = world.command(&format!(
            "col restore s3://{BUCKET}/a.csv {flags} --name {name}"
        ));
        command.envs(store.environment());
        start(command).wait()
    };
    run("T").succeeds();
    assert_eq!(count_texts(&world, "old"), 300);

    world.at_request(1, BATCH, move || {
        std::fs::write(path, rows("a.csv", "newer")).unwrap()
    });
    run("U").exits(Exit::Difference).assert_says("has changed");
}

#[test]
#[ignore = "thorough"]
fn a_change_of_any_table_in_a_large_folder_is_noticed() {
    for changed in [None, Some(40), Some(98), Some(99)] {
        let world = notes();
        std::fs::create_dir(world.at("all")).unwrap();
        for number in 0..100 {
            write(
                &world,
                &format!("all/{number:02}.csv"),
                format!("id,text\n{number},old"),
            );
        }
        if let Some(number) = changed {
            let path = world.at(&format!("all/{number}.csv"));
            world.at_request(1, BATCH, move || {
                std::fs::write(path, format!("id,text\n{number},newer")).unwrap()
            });
        }
        let ended =
            world.run("col restore all --schema t.json --derive-ids --batch-size 2 --workers 1");
        if changed.is_some() {
            ended.exits(Exit::Difference).assert_says("has changed");
        } else {
            ended.succeeds();
            assert_eq!(count_texts(&world, "old"), 100);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn vectors_beside_the_objects_are_refused_with_a_line_that_joins_them() {
    let world = notes();
    let file = json!({"documents": [{"text": "a"}], "embeddings": [[0.5, 1]]}).to_string();
    let ended = restore(&world, "parallel.json", file, "--flat --derive-ids");
    let ended = assert_refused(&world, ended, "`embeddings`");
    ended.assert_says("jq -c '[.documents, .embeddings] | transpose[] | .[0] + {vector: .[1]}' parallel.json > joined.jsonl");
    follow_hint(&world, &ended);
    world
        .run("col restore joined.jsonl --schema t.json --flat --derive-ids")
        .succeeds();
    assert_eq!(arrived(&world), [json!({"text": "a", "@": [0.5, 1.0]})]);

    let world = notes();
    let file = json!({
        "schema": {"class": "T", "properties": [{"name": "text", "dataType": ["text"]}]},
        "objects": [{"id": ID, "properties": {"text": "a"}}],
        "my model": {"name": "m", "rows": [[2, 1]]},
    });
    write(&world, "own.json", file.to_string());
    let ended = assert_refused(&world, world.run("col restore own.json"), "`my model`");
    follow_hint(&world, &ended);
    world.run("col restore joined.json").succeeds();
    assert_eq!(arrived(&world), [json!({"text": "a", "@": [2.0, 1.0]})]);
}

/// The flags at the end of the hint.
#[track_caller]
fn hinted_flags(ended: &Ended) -> &str {
    let (_, hint) = ended.stderr.rsplit_once(", pass ").unwrap();
    hint.lines().next().unwrap()
}

#[test]
fn a_large_member_is_refused_until_a_flag_drops_it() {
    let world = notes();
    let file = json!({"size": 16, "data": [{"id": 1, "text": "a"}], "matrix": "AAAA".repeat(64)});
    let flags = "--flat --derive-ids --verify";
    let ended = restore(&world, "a.json", file.to_string(), flags);
    let ended = assert_refused(&world, ended, "not be restored: `matrix`");

    let flags = format!("{flags} {}", hinted_flags(&ended));
    restore(&world, "a.json", file.to_string(), &flags)
        .succeeds()
        .assert_says("are left out: `size`");
    assert_eq!(arrived(&world), [json!({"text": "a"})]);
}

#[test]
#[ignore = "thorough"]
fn vectors_by_id_and_a_list_without_ids_are_refused_with_a_line_that_joins_them() {
    let vector = vec![0.5; 70];
    let long = "b".repeat(250);
    for (member, expected) in [
        (
            json!({"7": vector}),
            vec![json!({"text": "a", "@": vector})],
        ),
        (
            json!([{"text": long}]),
            vec![json!({"text": "a"}), json!({"text": long})],
        ),
    ] {
        let world = notes();
        let file = json!({"items": [{"id": 7, "text": "a"}], "more": member}).to_string();
        let ended = restore(&world, "a.json", file, "--flat --derive-ids");
        follow_hint(&world, &assert_refused(&world, ended, "`more`"));
        world
            .run("col restore joined.json --schema t.json --flat --derive-ids")
            .succeeds();
        let mut stored = arrived(&world);
        stored.sort_by_key(|it| it["text"].to_string());
        assert_eq!(stored, expected);
    }
}

#[test]
fn a_folder_with_arrays_is_refused_until_a_flag_drops_them() {
    let world = notes();
    std::fs::create_dir(world.at("all")).unwrap();
    write(&world, "all/a.csv", format!("id,text\n{ID},a"));
    for name in ["a.npy", "b.NPZ", "c.safetensors", "README.md"] {
        write(&world, &format!("all/{name}"), "?");
    }
    let line = "col restore all --schema t.json";
    let ended = assert_refused(&world, world.run(line), "`a.npy`, `b.NPZ`, `c.safetensors`");
    world
        .run(&format!("{line} {}", hinted_flags(&ended)))
        .succeeds();
    assert_eq!(arrived(&world), [json!({"text": "a"})]);
}

#[test]
fn a_finished_import_is_refused_only_if_it_would_write_again() {
    let world = notes();
    std::fs::create_dir(world.at("all")).unwrap();
    write(&world, "all/a.csv", format!("id,text\n{ID},a"));
    let line = "col restore all --schema t.json --resume";
    world.run(line).succeeds();

    // The job is now like one of an earlier release, which did not refuse such a folder.
    write(&world, "all/a.npy", "?");
    let repeated = world.run(line).succeeds();
    repeated.assert_says("`a.npy`").assert_says("nothing to do");

    world.run("col rm T --force").succeeds();
    assert_refused(&world, world.run(line), "--column a.npy=");
}

#[test]
fn vectors_as_base64_need_their_type() {
    let world = notes();
    let line = json!({"id": ID, "vector": "AL4APA=="}).to_string();
    let ended = restore(&world, "a.jsonl", &line, "");
    assert_refused(&world, ended, "--vector-type f32");
    restore(&world, "a.jsonl", &line, "--vector-type f16").succeeds();
    assert_eq!(arrived(&world), [json!({"@": [-1.5, 1.0]})]);
}

#[cfg(target_os = "linux")]
#[test]
fn quotes_that_may_be_text_are_refused_with_a_line_that_keeps_them() {
    for (texts, code) in [
        (["\"Come in.", "Have tea.\""], Exit::Incompatible),
        (["\"Early\" peas", "A pot"], Exit::Difference),
    ] {
        let world = notes();
        let [first, second] = texts;
        let other = ID.replace('a', "b");
        let table = format!("\u{feff}id\ttext\r\n{ID}\t{first}\r\n{other}\t{second}\r\n");
        let ended = restore(&world, "a.tsv", table, "").exits(code);
        let line = ended.stderr.split('`').find(|it| it.starts_with("sed "));
        run_in_shell(&world, line.unwrap()).succeeds();
        world
            .run("col restore quoted.tsv --schema t.json")
            .succeeds();
        assert_eq!(arrived(&world), texts.map(|it| json!({"text": it})));
    }
}

#[test]
fn a_second_header_is_refused_and_its_tables_are_restored_from_a_folder() {
    let world = notes();
    let tables = ["id,text\n1,2\n", "text,id\n2,3\n"];
    let ended = restore(&world, "a.csv", tables.concat(), "--derive-ids");
    assert_refused(&world, ended, "line 3 has the names").assert_says("pass their folder");

    std::fs::create_dir(world.at("all")).unwrap();
    write(&world, "all/a.csv", tables[0]);
    write(&world, "all/b.csv", tables[1]);
    world
        .run("col restore all --schema t.json --derive-ids")
        .succeeds();
    assert_eq!(
        arrived(&world),
        [json!({"text": "2"}), json!({"text": "2"})]
    );
}

#[test]
fn a_small_member_matters_only_with_a_vector_for_each_object_and_if_vectors_are_restored() {
    let world = notes();
    let mut file = json!({"documents": [{"text": "a"}], "models": ["m1"], "shape": [1, 2],
        "pairs": [["a", 1]], "none": [[]], "box": [[0, 0], [1, 1]]});
    restore(&world, "a.json", file.to_string(), "--flat --derive-ids").succeeds();
    assert_eq!(arrived(&world), [json!({"text": "a"})]);

    file["embeddings"] = json!([[0.5, 1]]);
    for (flags, code) in [
        ("--name A", Exit::Incompatible),
        ("--name A --dry-run", Exit::Incompatible),
        ("--name A --resume", Exit::Incompatible),
        ("--merge --force", Exit::Incompatible),
        ("--name B --skip-vectors", Exit::Done),
        ("--name C --skip-data", Exit::Done),
    ] {
        let flags = format!("--flat --derive-ids {flags}");
        restore(&world, "a.json", file.to_string(), &flags).exits(code);
    }
    assert_eq!(world.store().collections(), ["B", "C", "T"]);
}

#[test]
#[ignore = "thorough"]
fn two_lists_of_objects_are_not_joined_unasked() {
    for (second, flags) in [("chunks", "--name Chunks"), ("chunks", ""), ("data", "")] {
        let world = notes();
        let other = ID.replace('a', "b");
        let file = format!(
            r#"{{"{second}": [{{"id": "{ID}", "text": "part"}}], "documents": [{{"id": "{other}", "text": "whole"}}]}}"#
        );
        let ended = restore(&world, "a.json", file, &format!("--flat {flags}"));
        let ended = assert_refused(&world, ended, &format!("`{second}`, `documents`"));
        ended.assert_says("--column documents=");
        world
            .run("col restore a.json --schema t.json --flat --column documents=")
            .succeeds();
        assert_eq!(arrived(&world), [json!({"text": "part"})]);

        follow_hint(&world, &ended);
        world
            .run("col restore joined.json --schema t.json --flat --name Both")
            .succeeds();
        assert_eq!(world.store().count("Both"), 2);
    }
}

#[test]
fn a_second_list_is_refused_only_if_it_has_objects_that_name_no_collection() {
    let object = |letter: &str| json!({"id": ID.replace('a', letter), "properties": {}});
    let classed = |letter: &str| json!({"id": ID.replace('a', letter), "class": "T"});
    for (file, count) in [
        (json!({"objects": [object("a")], "items": [object("b")]}), 0),
        (json!({"objects": [object("a")], "items": []}), 1),
        (
            json!({"objects": [classed("a")], "items": [classed("b")]}),
            2,
        ),
    ] {
        let world = notes();
        let ended = restore(&world, "a.json", file.to_string(), "");
        if count == 0 {
            assert_refused(&world, ended, "several lists of objects");
        } else {
            ended.succeeds();
            assert_eq!(world.store().count("T"), count);
        }
    }
}

#[test]
fn every_table_rejects_an_int_whose_point_may_separate_thousands() {
    for separator in [",", "\t", "|"] {
        let world = world(&[("price", "int"), ("weight", "number")]);
        let table = "price,weight\n45.000,1\n\u{2212}38.000,1\n12.0,2.500".replace(',', separator);
        restore(&world, "a.csv", table, "--derive-ids")
            .exits(Exit::Incomplete)
            .assert_says("`45.000` is ambiguous");
        assert_eq!(arrived(&world), [json!({"price": 12, "weight": 2.5})]);
    }
}

#[test]
fn a_text_of_parquet_may_have_thousands_but_a_decimal_has_not() {
    let world = notes();
    let texts = Arc::new(StringArray::from(vec!["45.000", "7"]));
    restore(
        &world,
        "a.parquet",
        parquet(vec![("price", texts)]),
        "--derive-ids",
    )
    .exits(Exit::Incomplete);
    assert_eq!(arrived(&world), [json!({"price": 7})]);

    let world = notes();
    let decimals = Decimal128Array::from(vec![45_000]).with_precision_and_scale(9, 3);
    let file = parquet(vec![("price", Arc::new(decimals.unwrap()))]);
    restore(&world, "a.parquet", file, "--derive-ids").succeeds();
    assert_eq!(arrived(&world), [json!({"price": 45})]);
}

#[test]
fn vectors_as_bytes_need_their_type() {
    let bytes: ArrayRef = Arc::new(BinaryArray::from(vec![&[0_u8, 0xbe, 0, 0x3c][..]]));
    let by_name: ArrayRef =
        Arc::new(StructArray::try_from(vec![("default", bytes.clone())]).unwrap());
    for column in [("vector", bytes), ("vectors", by_name)] {
        let world = notes();
        let file = parquet(vec![("id", Arc::new(StringArray::from(vec![ID]))), column]);
        assert_refused(
            &world,
            restore(&world, "a.parquet", &file, ""),
            "--vector-type f32",
        );
        restore(&world, "a.parquet", &file, "--vector-type f16").succeeds();
        assert_eq!(arrived(&world), [json!({"@": [-1.5, 1.0]})]);
        restore(&world, "a.parquet", &file, "--name A --vector-type f32").succeeds();
        restore(&world, "a.parquet", &file, "--name B --skip-vectors").succeeds();
        world
            .run("col restore a.parquet --name T --merge --force")
            .exits(Exit::Incompatible)
            .assert_says("--vector-type f32");
    }
}

#[test]
fn the_text_format_of_postgresql_is_refused_where_a_text_would_be_wrong() {
    for (row, flags, expected) in [
        ("\\N\t1", "", None),
        ("a\\nb\t\\N", "", None),
        ("a\t\\N", "", Some(json!({"text": "a"}))),
        (
            "C:\\docs\\new\t\\N",
            "",
            Some(json!({"text": "C:\\docs\\new"})),
        ),
        ("a\\nb\t1", "", Some(json!({"text": "a\\nb", "price": 1}))),
        ("\\N\t1", "--column text=", Some(json!({"price": 1}))),
        ("\\N\t1", "--property price", Some(json!({"price": 1}))),
    ] {
        let world = notes();
        let ended = restore(
            &world,
            "a.tsv",
            format!("id\ttext\tprice\n{ID}\t{row}"),
            flags,
        );
        if let Some(expected) = expected {
            ended.succeeds();
            assert_eq!(arrived(&world), [expected]);
        } else {
            assert_refused(&world, ended, "COPY … (FORMAT csv, HEADER)");
        }
    }

    let world = notes();
    let line = json!({"id": ID, "text": "\\N"}).to_string();
    restore(&world, "a.jsonl", line, "--flat").succeeds();
    assert_eq!(arrived(&world), [json!({"text": "\\N"})]);
}

#[test]
fn a_table_with_commas_keeps_its_backslashes_beside_a_null_mark() {
    let world = notes();
    let table = format!("id,text,price\n{ID},\"a\\nb\",\\N");
    restore(&world, "a.csv", table, "").succeeds();
    assert_eq!(arrived(&world), [json!({"text": "a\\nb"})]);
}

#[test]
fn escapes_in_a_list_of_texts_are_refused_beside_a_null_mark() {
    let world = world(&[("tags", "text[]"), ("price", "int")]);
    let table = format!("id\ttags\tprice\n{ID}\t{{\"a\\nb\"}}\t\\N");
    let ended = restore(&world, "a.tsv", table, "");
    assert_refused(&world, ended, "may be escapes");
}

#[test]
fn a_partition_is_refused_if_only_its_folder_has_a_declared_property() {
    let world = notes();
    std::fs::create_dir_all(world.at("price=5/day=1")).unwrap();
    write(&world, "price=5/day=1/a.csv", format!("id,text\n{ID},a"));
    for path in ["price=5/day=1", "price=5/day=1/a.csv"] {
        let ended = world.run(&format!("col restore ./{path} --schema t.json"));
        assert_refused(&world, ended, "`price=5`").assert_says("--property text");
    }
    let line = "cd price=5/day=1; elysiactl col restore a.csv --schema ~/t.json";
    assert_refused(&world, run_in_shell(&world, line), "`price=5`");

    world
        .run("col restore ./price=5/day=1 --schema t.json --property text")
        .succeeds();
    assert_eq!(arrived(&world), [json!({"text": "a"})]);
}

#[test]
fn a_partition_that_loses_no_declared_value_is_restored() {
    for (path, table, expected) in [
        ("price=5/a.csv", "id,price\n@,5", json!({"price": 5})),
        ("day=1/a.csv", "id\n@", json!({})),
        ("price=__HIVE_DEFAULT_PARTITION__/a.csv", "id\n@", json!({})),
        ("all/price=5.csv", "id\n@", json!({})),
    ] {
        let world = notes();
        std::fs::create_dir(world.path().join(path).parent().unwrap()).unwrap();
        restore(&world, path, table.replace('@', ID), "").succeeds();
        assert_eq!(arrived(&world), [expected]);
    }
}
