//! Checks that no verb continues with another collection or server: every verb, with every way to continue, in every
//! situation. No combination may change or trust the wrong collection.
#![allow(clippy::print_stdout, reason = "the table of cells is the result")]

mod cell;
mod restores;
mod starts;
mod world;

use cell::Cell;
use futures_util::StreamExt;
use world::{Kind, Situation, Verb, Way};

/// The number of cells that run in parallel. Each has its own servers and folders.
const AT_ONCE: usize = 6;

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "thorough"]
async fn no_verb_continues_with_another_collection() {
    let mut wrong = Vec::new();
    let mut count = 0;
    let table = support::sample::table(Situation::ALL.len(), rows(), Situation::ALL);
    let expected = |cell: &Cell| {
        let (_, situations) = table
            .iter()
            .find(|(row, _)| *row == (cell.verb, cell.way, cell.kind))?;
        if !situations.contains(&cell.situation) {
            return None;
        }
        cell.expected()
    };
    let all = rows()
        .flat_map(cells)
        .filter(|cell| expected(cell).is_some());
    let all = Vec::from_iter(all);

    // Some cells of the table do not exist, so the sampler alone cannot promise this.
    assert!(
        Verb::ALL
            .iter()
            .all(|it| all.iter().any(|cell| cell.verb == *it))
    );
    assert!(
        Way::ALL
            .iter()
            .all(|it| all.iter().any(|cell| cell.way == *it))
    );
    assert!(
        Kind::ALL
            .iter()
            .all(|it| all.iter().any(|cell| cell.kind == *it))
    );
    assert!(
        Situation::ALL
            .iter()
            .all(|it| all.iter().any(|cell| cell.situation == *it))
    );

    let played = futures_util::stream::iter(all).map(|cell| tokio::spawn(cell.play()));
    let mut played = played.buffered(AT_ONCE);
    for row in rows() {
        let mut codes = String::new();
        for cell in cells(row) {
            let Some(expected) = expected(&cell) else {
                codes += "   -";
                continue;
            };
            let found = played.next().await.unwrap().unwrap();
            codes += &format!(" {:>3}", found.code);
            count += 1;
            if found.code != expected || !found.damage.is_empty() {
                let code = found.code;
                let words = &found.words;
                let damage = found.damage.join("; ");
                wrong.push(format!(
                    "{cell:?}: expected {expected}, found {code}: {words}; {damage}"
                ));
            }
        }
        let (verb, way, kind) = row;
        println!(
            "{:<14} {:<11} {:<13}{codes}",
            verb.name(),
            way.name(),
            kind.name()
        );
    }

    let names: Vec<&str> = Situation::ALL.iter().map(|it| it.name()).collect();
    println!("situations: {}", names.join(" | "));
    println!("{} of {count} cells", count - wrong.len());
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    // Guards against a table that lost most of its cells.
    assert!(count >= support::sample::size(70, 750), "{count}");
}

type Row = (Verb, Way, Kind);

fn rows() -> impl Iterator<Item = Row> {
    let ways = |verb| Way::ALL.into_iter().map(move |way| (verb, way));
    let kinds = |(verb, way)| Kind::ALL.into_iter().map(move |kind| (verb, way, kind));
    Verb::ALL.into_iter().flat_map(ways).flat_map(kinds)
}

fn cells((verb, way, kind): Row) -> impl Iterator<Item = Cell> {
    Situation::ALL.into_iter().map(move |situation| Cell {
        verb,
        way,
        kind,
        situation,
    })
}
