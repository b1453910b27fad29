//! Archives of Parquet files, opened with the libraries that people use: ids, properties and vectors are those that were
//! backed up.
//!
//! The libraries come from the Python package index into a folder below `target/`, once. So these tests run only when they
//! are asked for, as `.ci/run` does: `cargo test --test formats parquet:: -- --ignored`.

use std::path::{Path, PathBuf};

use elysiactl::api::{Codec, Format};
use elysiactl::sandbox::{Sandbox, Settings};
use serde_json::{Value, json};
use support::api::{backup, restore};
use support::program::World;
use support::{backup_request, folder_and_session, restore_request};
use uuid::Uuid;

/// Runs `readers.py`: what it printed, or why the archive is not equal to the document.
fn compare(parts: &Path, document: &Path) -> Result<String, String> {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/formats/parquet/readers.py");
    support::python::with_arguments(
        env!("CARGO_TARGET_TMPDIR"),
        &[&script, parts, document].map(Path::as_os_str),
    )
}

fn definition() -> Value {
    let property = |name: &str, data_type: &str| json!({"name": name, "dataType": [data_type]});
    let vector = |is_multi: bool| {
        let index = json!({"multivector": {"enabled": is_multi}});
        json!({"vectorizer": {"none": {}}, "vectorIndexType": "hnsw", "vectorIndexConfig": index})
    };
    json!({"class": "All", "vectorConfig": {"small": vector(false), "rows": vector(true)}, "properties": [
        property("title", "text"), property("count", "int"), property("score", "number"), property("flag", "boolean"),
        property("when", "date"), property("picture", "blob"), property("place", "geoCoordinates"),
        property("titles", "text[]"), property("counts", "int[]"), property("scores", "number[]"),
        property("vector", "text")]})
}

fn object(number: u32) -> Value {
    let fraction = f64::from(number) / 7.0;
    let mut properties = json!({
        "title": format!("\"{number}\" é😀\n"), "count": (1_i64 << 53) - i64::from(number), "score": fraction,
        "flag": number.is_multiple_of(2), "when": format!("2020-01-01T00:00:00.{:09}Z", 100_000_000 + 2 * number + 1),
        "picture": "aGFsbG8=", "place": {"latitude": 52.5, "longitude": -4.25},
        "titles": ["a", "", format!("{number}")], "counts": [number, 0], "scores": [fraction, -0.5], "vector": "a text",
    });
    if number.is_multiple_of(3) {
        properties = json!({"titles": [], "when": "2020-01-01T00:00:00+02:00", "count": number});
    }
    let mut vectors = json!({"small": [number, 0.1, -0.0], "rows": [[1.5, number], [0.25, 3.0]]});
    if number.is_multiple_of(5) {
        vectors = json!({});
    }
    json!({"id": Uuid::from_u128(u128::from(number) + 1), "properties": properties, "vectors": vectors})
}

/// The archive of a document's objects, as they came out of a server.
async fn archive_of(folder: &Path, objects: &[Value]) -> (PathBuf, PathBuf) {
    let sandbox = Sandbox::start(Settings::default()).await.unwrap();
    let document = folder.join("document.json");
    let text = json!({"metadata": {}, "schema": definition(), "objects": objects}).to_string();
    std::fs::write(&document, text).unwrap();
    let (_state, session) = folder_and_session();
    let connection = sandbox.connection();
    let written = restore(&session, &restore_request(&connection, &document, None)).await;
    assert_eq!(written.unwrap().exit_code, 0);
    let mut request = backup_request(&connection, "All", &folder.join("backups"));
    request.format = Format::Parquet;
    request.codec = Codec::Zstd;
    let saved = backup(&session, &request).await.unwrap();
    assert_eq!(
        (saved.exit_code, saved.tally.accepted),
        (0, objects.len() as u64)
    );
    sandbox.stop().await;
    (saved.archive.unwrap().join("objects.parquet"), document)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs python3 and the Python package index: cargo test --test formats parquet:: -- --ignored"]
async fn pyarrow_pandas_duckdb_and_polars_read_what_was_backed_up() {
    let folder = tempfile::tempdir().unwrap();
    let mut objects: Vec<Value> = (0..2_000).map(object).collect();
    let (parts, document) = archive_of(folder.path(), &objects).await;
    let files = std::fs::read_dir(&parts).unwrap().count();
    assert!(
        files > 1,
        "one part does not show that all have the same columns"
    );
    let said = compare(&parts, &document).unwrap();
    assert_eq!(said.matches("2000 objects are equal").count(), 4, "{said}");

    objects[1_234]["vectors"]["small"][1] = json!(0.100_000_01);
    std::fs::write(&document, json!({"objects": objects}).to_string()).unwrap();
    let said = compare(&parts, &document).unwrap_err();
    assert!(said.contains("vector:small"), "one number differs: {said}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs python3 and the Python package index: cargo test --test formats parquet:: -- --ignored"]
async fn an_archive_without_objects_is_a_table_without_rows() {
    let folder = tempfile::tempdir().unwrap();
    let (parts, document) = archive_of(folder.path(), &[]).await;
    let said = compare(&parts, &document).unwrap();
    assert_eq!(said.matches("0 objects are equal").count(), 4, "{said}");
}

/// Sets `title` in the table of an archive, and saves it with each library.
const EDIT: &str = r#"
import os, sys, duckdb, pandas, polars, pyarrow.parquet
parts = sys.argv[1]
os.chdir(sys.argv[2])
pandas.read_parquet(parts).assign(title="edited").to_parquet("pandas.parquet")
polars.read_parquet(parts + "/*").with_columns(title=polars.lit("edited")).write_parquet("polars.parquet")
duckdb.sql(f"copy (select * replace ('edited' as title) from '{parts}/*.parquet') to 'duckdb.parquet'")
table = pyarrow.parquet.read_table(parts)
table = table.set_column(table.column_names.index("title"), "title", [["edited"] * len(table)])
pyarrow.parquet.write_table(table, "pyarrow.parquet")
"#;

#[test]
#[ignore = "needs python3 and the Python package index: cargo test --test formats parquet:: -- --ignored"]
fn an_edited_table_is_merged_without_flags_and_changes_only_what_was_edited() {
    let world = World::with_objects(0);
    let mut objects: Vec<Value> = (0..16).map(object).collect();
    // DuckDB keeps no nanoseconds of a time with a zone.
    for object in objects
        .iter_mut()
        .filter(|it| it["properties"]["flag"].is_boolean())
    {
        object["properties"]["when"] = json!("2020-01-01T00:00:00.123456Z");
    }
    // With a missing value, pandas turns a column of integers into floats.
    objects[1]["properties"] = json!({});
    let restore = |objects: &[Value], name: &str| {
        let document = json!({"schema": definition(), "objects": objects});
        std::fs::write(world.path().join("a.json"), document.to_string()).unwrap();
        world
            .run(&format!("col restore a.json --name {name}"))
            .succeeds();
    };

    restore(&objects, "All");
    let archive = world
        .run("col backup All -o b --format parquet")
        .succeeds()
        .path();
    let parts = world.path().join(&archive).join("objects.parquet");
    let arguments = [
        "-c".as_ref(),
        EDIT.as_ref(),
        parts.as_os_str(),
        world.path().as_os_str(),
    ];
    support::python::with_arguments(env!("CARGO_TARGET_TMPDIR"), &arguments).unwrap();

    let mut edited = objects.clone();
    edited
        .iter_mut()
        .for_each(|it| it["properties"]["title"] = json!("edited"));
    restore(&edited, "Expected");

    for library in ["pandas", "polars", "duckdb", "pyarrow"] {
        let name = library.to_uppercase();
        restore(&objects, &name);
        world
            .run(&format!(
                "col restore {library}.parquet --name {name} --merge --force"
            ))
            .succeeds();
        assert_eq!(
            world.store().dump(&name),
            world.store().dump("Expected"),
            "{library}"
        );
    }
}
