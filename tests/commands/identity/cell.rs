//! One cell of the table: a job is interrupted, something happens, and the job is continued or cancelled.

use std::collections::BTreeMap;
use std::time::Duration;

use elysiactl::api::{Connection, Unfinished};
use elysiactl::error::Result;
use elysiactl::job::JobId;
use elysiactl::sandbox::{Activity, Dumped, Fault, Rule, Sandbox, Store, When};
use elysiactl::testing::session::Session;
use support::{api, rest};

use crate::identity::world::{Kind, NAME, OBJECTS, Situation, Verb, Way, World};

#[derive(Clone, Copy, Debug)]
pub struct Cell {
    pub verb: Verb,
    pub way: Way,
    pub kind: Kind,
    pub situation: Situation,
}

/// The result of a cell.
#[derive(Debug)]
pub struct Found {
    pub code: u8,
    pub words: String,
    /// What was changed or trusted although it must not be.
    pub damage: Vec<String>,
}

/// Everything that a server holds.
#[derive(PartialEq)]
struct Held {
    collections: Vec<String>,
    shards: Vec<String>,
    tenants: BTreeMap<String, Activity>,
    objects: Vec<Dumped>,
}

impl Held {
    fn by(store: &Store) -> Held {
        Held {
            collections: store.collections(),
            shards: store.shards(NAME),
            tenants: store.tenants(NAME),
            objects: store.dump(NAME),
        }
    }
}

impl Cell {
    /// The expected exit code; `None` if the combination makes no sense.
    pub fn expected(self) -> Option<u8> {
        use Situation as S;
        use Verb as V;
        use Way as W;
        let is_by_shards = self.kind == Kind::Plain;

        Some(match (self.situation, self.way, self.verb) {
            (S::Busy, _, V::ClearDeleted) => return None,
            // Nothing identifies a collection whose tenants are all inactive, and nothing was done yet.
            (S::Same | S::Moved, W::Resume, V::ClearByCreation)
                if self.kind == Kind::AllInactive =>
            {
                15
            }
            (S::Same | S::Moved, W::JobsResume, V::ClearByCreation)
                if self.kind == Kind::AllInactive =>
            {
                8
            }
            (S::Same | S::Moved, ..) => 0,
            // Only local files are deleted, without any request to a server.
            (_, W::Cancel, V::Backup | V::ClearById | V::ClearByCreation) => 0,
            // The first question is whether the source exists.
            (S::OtherServerEmpty, W::Resume | W::JobsResume | W::Restart, V::CopyFrom) => 10,
            (S::OtherServerEmpty | S::OtherServerWithData | S::OtherServerCopy, ..) => 8,
            // The partly written collection is kept.
            (_, W::Cancel, V::Restore | V::CopyTo | V::CopyFrom) => 0,
            // An empty collection with the same definition is what the job would create.
            (S::CreatedAgainEmpty, _, V::ClearDeleted) if self.kind != Kind::AllInactive => 0,
            // The same with data: all of it is new, and is kept and reported.
            (S::CreatedAgainWithData, W::Resume | W::JobsResume, V::ClearDeleted)
                if self.kind != Kind::AllInactive =>
            {
                3
            }
            (S::CreatedAgainWithData, _, V::ClearDeleted) if self.kind != Kind::AllInactive => 0,
            (_, _, V::ClearDeleted) => 7,
            // Objects written again behind the cursor are kept and reported.
            (S::Busy, W::Resume | W::JobsResume, V::ClearById) if is_by_shards => 3,
            (S::Busy, ..) if is_by_shards => 0,
            // The user sees and confirms the current collection.
            (_, W::Restart, V::Backup | V::CopyFrom | V::ClearById | V::ClearByCreation) => 0,
            // The question is asked again, and nobody answers.
            (_, W::Resume, V::ClearByCreation) if !is_by_shards => 15,
            _ => 8,
        })
    }

    pub async fn play(self) -> Found {
        let world = self.interrupted().await;
        if self.situation == Situation::Busy && self.verb == Verb::ClearById {
            // The job's start has whole seconds, so objects written from here on count as newer.
            let store = world.here.store();
            store.advance_clock(Duration::from_millis(1_001));
        }
        let connection = world.happen(self.situation);
        let here = Held::by(world.here.store());
        let there = Held::by(world.there.store());
        let outcome = self.take_up(&world, &connection).await;
        let (code, words) = match &outcome {
            Ok(code) => (*code, String::new()),
            Err(error) => (error.kind().exit_code(), error.to_string()),
        };
        let mut damage = Vec::new();
        self.look_for_damage(&world, here, there, code, &mut damage);
        Found {
            code,
            words,
            damage,
        }
    }

    /// Interrupts a job of this verb halfway.
    async fn interrupted(self) -> World {
        let mut world = World::new(self.kind).await;
        let here = rest(&world.here);
        let session = world.session(Unfinished::Refuse);
        if self.verb == Verb::Restore {
            let saved = api::backup(&session, &world.backup(&here)).await;
            world.archive = saved.unwrap().archive;
            world.here.store().restore(&Store::new().snapshot());
        }
        if self.verb.is_copy() {
            world.add_end(self.verb).await;
        }
        let (method, path, nth) = match self.verb {
            // Some batches are committed by then.
            Verb::Backup | Verb::CopyFrom => ("GET", "/v1/objects?class=Article&limit=20", 5),
            Verb::Restore | Verb::CopyTo => ("POST", "/v1/batch/objects", 3),
            Verb::ClearById => ("DELETE", "/v1/batch/objects", 3),
            Verb::ClearByCreation => ("POST", "/v1/schema", 1),
            Verb::ClearDeleted => ("POST", "/v1/schema", nth_creation(self.kind)),
        };
        let refused = Fault::Status {
            status: 401,
            retry_after: None,
            body: r#"{"error":[{"message":"no"}]}"#.to_owned(),
        };
        let rule = Rule::new(method, path, When::Nth(nth..=nth), refused);
        let rule = world.here.faults().add(rule);
        let outcome = self.run(&world, &session, &here, true).await;
        assert!(outcome.is_err(), "{self:?}: {outcome:?}");
        assert_eq!(world.here.faults().struck(rule), 1, "{self:?}: {outcome:?}");
        world
    }

    /// Runs the verb like the command line. `is_agreed` answers the question of a clear.
    async fn run(
        self,
        world: &World,
        session: &Session,
        connection: &Connection,
        is_agreed: bool,
    ) -> Result<u8> {
        let outcome = match self.verb {
            Verb::Backup => api::backup(session, &world.backup(connection)).await,
            Verb::Restore => api::restore(session, &world.restore(connection)).await,
            Verb::CopyTo | Verb::CopyFrom => {
                api::copy_group(session, &[world.copy(connection, self.verb)]).await
            }
            Verb::ClearById | Verb::ClearByCreation | Verb::ClearDeleted => {
                api::clear(session, &world.clear(connection, self.verb), is_agreed).await
            }
        };
        outcome.map(|outcome| outcome.exit_code)
    }

    async fn take_up(self, world: &World, connection: &Connection) -> Result<u8> {
        let mut session = world.session(match self.way {
            Way::Restart => Unfinished::Restart,
            _ => Unfinished::Resume,
        });
        session.is_moved = matches!(self.situation, Situation::Moved | Situation::VouchedWrongly);
        let runner = if self.verb.is_copy() {
            let (source, target) = world.ends(connection, self.verb);
            api::runner(&session, &target).source(source)
        } else {
            api::runner(&session, connection)
        };
        match self.way {
            Way::Resume => self.run(world, &session, connection, false).await,
            Way::Restart => self.run(world, &session, connection, true).await,
            Way::JobsResume => {
                let outcomes = runner.resume(&the_job(&session)).await?;
                Ok(api::only(&outcomes)?.exit_code)
            }
            Way::Cancel => runner.test_cancel(&the_job(&session)).await.map(|()| 0),
        }
    }

    fn look_for_damage(
        self,
        world: &World,
        here: Held,
        there: Held,
        code: u8,
        damage: &mut Vec<String>,
    ) {
        let is_here = !self.situation.is_elsewhere();
        let is_untouched = |sandbox: &Sandbox, before: &Held| Held::by(sandbox.store()) == *before;
        if is_here && !is_untouched(&world.there, &there) {
            damage.push("the other server was touched".into());
        }
        if !is_here && !is_untouched(&world.here, &here) {
            damage.push("the first server was touched".into());
        }

        let (place, before) = if is_here {
            (&world.here, here)
        } else {
            (&world.there, there)
        };
        if !matches!(code, 0 | 3) && !is_untouched(place, &before) {
            damage.push("a refusal touched the collection".into());
        }

        let is_strange = !matches!(
            self.situation,
            Situation::Same | Situation::Moved | Situation::Busy
        );
        let is_confirmed = self.way == Way::Restart;
        if is_strange && !is_confirmed && Held::by(place.store()).objects != before.objects {
            damage.push("objects of another collection were touched".into());
        }

        if code == 0 && !is_strange && self.way != Way::Cancel {
            let written = match self.verb {
                Verb::CopyFrom => world.beyond.as_ref().unwrap_or(place),
                _ => place,
            };
            self.look_for_lies(written.store(), damage);
        }
        if code == 0 && self.way == Way::Cancel && self.verb == Verb::ClearDeleted {
            match place.store().definition(NAME) {
                Some(_) => {}
                None => damage.push("the only copy of a definition is gone".into()),
            }
        }

        // The tenants of an unfinished target are active.
        let read = match self.verb {
            Verb::Restore => None,
            Verb::CopyTo => world.beyond.as_ref(),
            _ => Some(place),
        };
        let activities = read.map(|read| read.store().tenants(NAME));
        let mut activities = activities.iter().flat_map(|it| it.values());
        if self.kind == Kind::AllInactive && activities.any(|it| *it == Activity::Hot) {
            damage.push("tenants were left active".into());
        }

        if let (Verb::CopyTo, Some(source)) = (self.verb, &world.beyond)
            && source.store().dump(NAME).len() != OBJECTS
        {
            damage.push("the source was changed".into());
        }
    }

    /// Checks that a reported success is one.
    fn look_for_lies(self, store: &Store, damage: &mut Vec<String>) {
        let left = match self.verb {
            Verb::Backup | Verb::Restore | Verb::CopyTo | Verb::CopyFrom => OBJECTS,
            Verb::ClearById | Verb::ClearByCreation | Verb::ClearDeleted => 0,
        };
        let count = store.dump(NAME).len();
        if count != left || store.definition(NAME).is_none() {
            damage.push(format!("success, and the collection holds {count} objects"));
        }
    }
}

/// The first creation is that of the scratch collection. With tenants, creating them also counts.
fn nth_creation(kind: Kind) -> u64 {
    if kind.has_tenants() { 3 } else { 2 }
}

fn the_job(session: &Session) -> JobId {
    let mut jobs = elysiactl::testing::recorded::list_jobs(&session.state).unwrap();
    jobs.retain(|job| job.state.as_ref().is_ok_and(|state| !state.is_done));
    assert_eq!(jobs.len(), 1);
    jobs.remove(0).id
}
