//! One table for the sandbox and for real servers: every kind of collection in every layout is backed up, restored in
//! place or to another server, and read over plain HTTP before and after. The texts that the server returns must be
//! equal.
#![allow(clippy::print_stdout, reason = "the table is there to be read")]

pub mod clears;
pub mod kinds;
mod server;

use std::path::{Path, PathBuf};

use crate::compare::diff;
use elysiactl::api::{Codec, Connection, Format, Inactive, Outcome, Transport};
use elysiactl::error::{Error, Kind as ErrorKind};
use elysiactl::testing::compare::{DiffRequest, End, verify};
use elysiactl::testing::session::Session;
use kinds::Kind;
use server::{Seen, Server};

use crate::api::{backup, copy_group, restore_group};
use crate::{BackupRequest, CopyRequest};

/// How a collection gets to its target: a column of the table.
#[derive(Clone, Copy, Debug)]
pub enum Way {
    Archive(Format, Codec, Transport),
    Copy(Transport),
}

pub const COPIES: [Way; 2] = [Way::Copy(Transport::Rest), Way::Copy(Transport::Grpc)];

/// Every format with every compression. The protocols alternate, so each format meets both.
pub fn archives() -> Vec<Way> {
    let formats = [Format::Json, Format::Jsonl, Format::Parquet].into_iter();
    let layouts = formats.flat_map(|format| Codec::ALL.map(|codec| (format, codec)));
    let ways = layouts.zip(PROTOCOLS.iter().cycle());
    ways.map(|((format, codec), (_, transport))| Way::Archive(format, codec, *transport))
        .collect()
}

impl Way {
    fn heading(self) -> [String; 3] {
        let (what, codec, transport) = match self {
            Way::Archive(format, codec, transport) => (format.name(), codec.name(), transport),
            Way::Copy(transport) => ("copy", "", transport),
        };
        [what, codec, &format!("{transport:?}")].map(|word| format!("{word:9}"))
    }
}

/// Each protocol is a column of the table.
pub const PROTOCOLS: [(&str, Transport); 2] =
    [("rest", Transport::Rest), ("grpc", Transport::Grpc)];

/// The first version with aliases.
const ALIASES_SINCE: (u32, u32) = (1, 32);

/// The result for one kind of collection in one layout.
enum Cell {
    Equal,
    /// The target does not support the collection, and this was reported before anything was written.
    Refused(String),
    Differs(String),
}

/// The servers for backups and restores.
struct Route {
    from: Server,
    to: Server,
    /// True if both are the same server: the collection is deleted in between.
    is_round_trip: bool,
    ways: Vec<Way>,
    /// Each row takes one in this number of ways.
    step: usize,
}

/// Prints one in `step` cells of the table for one server; returns those that are not equal.
pub async fn table(
    connection: &Connection,
    step: usize,
    class: &str,
    new_session: impl Fn(&Path) -> Session,
) -> Vec<String> {
    let route = Route {
        from: Server::at(connection).await,
        to: Server::at(connection).await,
        is_round_trip: true,
        ways: archives(),
        step,
    };
    route.table(class, new_session).await
}

/// Makes collections of the kinds that come back completely, and returns the names for each kind. They start with
/// `prefix`.
pub async fn make_all(connection: &Connection, prefix: &str) -> Vec<Vec<String>> {
    let server = Server::at(connection).await;
    let mut names = Vec::new();
    let mut complete = kinds::all();
    complete.retain(|it| it.exit_code == 0 && !it.may_be_refused && server.version >= it.since);
    for kind in complete {
        let name = format!("{prefix}{}", names.len());
        server.delete_group(&kind, &name).await;
        server.build(&kind, &name).await.unwrap();
        names.push(kind.names(&name));
    }
    names
}

/// Prints one in `step` cells of the table for two servers.
pub async fn table_across(
    from: &Connection,
    to: &Connection,
    ways: &[Way],
    step: usize,
    class: &str,
    new_session: impl Fn(&Path) -> Session,
) -> Vec<String> {
    let route = Route {
        from: Server::at(from).await,
        to: Server::at(to).await,
        is_round_trip: false,
        ways: ways.to_vec(),
        step,
    };
    route.table(class, new_session).await
}

impl Route {
    async fn table(&self, class: &str, new_session: impl Fn(&Path) -> Session) -> Vec<String> {
        let from = self.from.version;
        let to = self.to.version;
        println!("from {from:?} to {to:?}");
        for line in 0..3 {
            let columns: String = self
                .ways
                .iter()
                .map(|way| way.heading()[line].clone())
                .collect();
            println!("{:34}{columns}", "");
        }
        let mut bad = Vec::new();
        for (kind, chosen) in crate::sample::table(self.step, kinds::all(), 0..self.ways.len()) {
            self.row(&chosen, &kind, class, &new_session, &mut bad)
                .await;
            self.from.delete_group(&kind, class).await;
            self.to.delete_group(&kind, class).await;
        }
        bad
    }

    async fn row(
        &self,
        chosen: &[usize],
        kind: &Kind,
        class: &str,
        new_session: &impl Fn(&Path) -> Session,
        bad: &mut Vec<String>,
    ) {
        self.from.delete_group(kind, class).await;
        let mut row = format!("{:34}", kind.name);
        if let Err(refusal) = self.from.build(kind, class).await {
            let is_expected = kind.may_be_refused || self.from.version < kind.since;
            assert!(is_expected, "{}: {refusal}", kind.name);
            println!("{row}the server cannot have it: {refusal:.160}");
            return;
        }
        let before = self.from.look_at_group(kind, class).await;
        assert_eq!(before[0].objects.len(), kind.objects.len(), "{}", kind.name);
        let mut reasons = Vec::new();

        for (column, way) in self.ways.iter().enumerate() {
            if !chosen.contains(&column) {
                row += &format!("{:9}", "-");
                continue;
            }
            let cell = self.cell(kind, class, *way, new_session, &before).await;
            row += &format!("{:9}", cell.word());
            match cell {
                Cell::Equal => {}
                Cell::Refused(why) => reasons.push(why),
                Cell::Differs(why) => {
                    reasons.push(why.clone());
                    bad.push(format!("{} as {way:?}: {why}", kind.name));
                    // The next layout starts with the same collection.
                    self.from.delete_group(kind, class).await;
                    self.from.build(kind, class).await.unwrap();
                }
            }
        }
        println!("{row}");
        reasons.dedup();
        reasons.iter().for_each(|why| println!("    {why}"));
    }

    async fn cell(
        &self,
        kind: &Kind,
        class: &str,
        way: Way,
        new_session: &impl Fn(&Path) -> Session,
        before: &[Seen],
    ) -> Cell {
        let folder = crate::memory_folder();
        let session = new_session(&folder.path().join("state"));
        let (Way::Archive(.., transport) | Way::Copy(transport)) = way;
        let over = |server: &Server| Connection {
            transport,
            ..server.connection.clone()
        };

        let outcome = match way {
            Way::Archive(format, codec, _) => {
                let out = folder.path().join("out");
                let mut requests = Vec::new();
                for (name, before) in kind.names(class).iter().zip(before) {
                    let mut request = crate::backup_request(&over(&self.from), name, &out);
                    request.format = format;
                    request.codec = codec;
                    request.inactive = Inactive::Activate;
                    let archive = match saved(&session, &request, before).await {
                        Ok(archive) => archive,
                        Err(why) => return Cell::Differs(why),
                    };
                    requests.push(crate::restore_request(&over(&self.to), &archive, None));
                }
                self.to.delete_group(kind, class).await;
                restore_group(&session, &requests).await
            }
            Way::Copy(_) => {
                let request = |name: &String| {
                    let request = crate::copy_request(&over(&self.from), &over(&self.to), name);
                    CopyRequest {
                        collection: request.name.clone(),
                        inactive: Inactive::Activate,
                        ..request
                    }
                };
                let requests: Vec<_> = kind.names(class).iter().map(request).collect();
                self.to.delete_group(kind, class).await;
                Box::pin(copy_group(&session, &requests)).await
            }
        };

        match outcome {
            Err(error) if self.may_refuse(kind, &error) => {
                if self.to.has(class).await {
                    Cell::Differs(format!("refused, but made: {error}"))
                } else {
                    Cell::Refused(error.to_string())
                }
            }
            Err(error) => Cell::Differs(format!("restore: {error}")),
            Ok(outcome) => match self.judge(&session, kind, class, &outcome, before).await {
                Ok(()) => Cell::Equal,
                Err(why) => Cell::Differs(why),
            },
        }
    }

    /// True if the kind, or the versions of the servers, permit this refusal.
    fn may_refuse(&self, kind: &Kind, error: &Error) -> bool {
        let is_older = self.to.version < kind.since;
        let is_refusal = [ErrorKind::Incompatible, ErrorKind::TargetRefused];
        (kind.may_be_refused || is_older) && is_refusal.contains(&error.kind())
    }

    async fn judge(
        &self,
        session: &Session,
        kind: &Kind,
        class: &str,
        outcome: &Outcome,
        before: &[Seen],
    ) -> Result<(), String> {
        let lacks_aliases = !kind.aliases.is_empty() && self.to.version < ALIASES_SINCE;
        let expected = if lacks_aliases { 3 } else { kind.exit_code };
        if outcome.exit_code != expected {
            return Err(format!("restore: {outcome:?}"));
        }
        let mut after = self.to.look_at_group(kind, class).await;
        for (before, after) in before.iter().zip(&mut after) {
            if lacks_aliases {
                after.aliases.clone_from(&before.aliases);
            }
            if !self.is_round_trip {
                // What the versions make of one definition is the product's to tell.
                after.definition.clone_from(&before.definition);
            }
            before.difference(after)?;
        }
        if !self.is_round_trip {
            let loses_value = |it: &&serde_json::Value| {
                let mut names = kind.ignored.iter();
                names.any(|name| !it["properties"][name].is_null())
            };
            let altered = kind.objects.iter().filter(loses_value).count() as u64;
            for name in kind.names(class) {
                self.compare(session, &name, altered, lacks_aliases).await?;
            }
        }
        Ok(())
    }

    /// Compares the two live collections with the program under test, which must find `altered` objects different.
    async fn compare(
        &self,
        session: &Session,
        class: &str,
        altered: u64,
        lacks_aliases: bool,
    ) -> Result<(), String> {
        let end = |server: &Server| End::Collection {
            connection: Box::new(server.connection.clone()),
            name: elysiactl::model::CollectionName::parse(class).unwrap(),
        };
        let request = DiffRequest {
            one: end(&self.from),
            two: end(&self.to),
            limit: 10,
            skip_inactive: true,
        };
        let found = diff(session, &request)
            .await
            .map_err(|error| format!("diff: {error}"))?;
        let differences = found.counts.differences() - found.counts.aliases;
        if differences == altered && (lacks_aliases || found.counts.aliases == 0) {
            Ok(())
        } else {
            Err(format!("diff: {:?}", found.shown))
        }
    }
}

impl Cell {
    fn word(&self) -> &'static str {
        match self {
            Cell::Equal => "equal",
            Cell::Refused(_) => "refused",
            Cell::Differs(_) => "DIFFERS",
        }
    }
}

/// Backs up the collection and checks the archive.
async fn saved(
    session: &Session,
    request: &BackupRequest,
    before: &Seen,
) -> Result<PathBuf, String> {
    let outcome = backup(session, request)
        .await
        .map_err(|error| format!("backup: {error}"))?;
    if outcome.exit_code != 0 {
        return Err(format!("backup: {outcome:?}"));
    }
    let archive = outcome.archive.ok_or("no archive")?;
    let verdict = verify(&archive).map_err(|error| format!("verify: {error}"))?;
    if verdict.object_count == before.objects.len() as u64 {
        Ok(archive)
    } else {
        Err(format!(
            "{} objects are in the archive",
            verdict.object_count
        ))
    }
}
