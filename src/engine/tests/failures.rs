//! A job of two collections continues without one of them only if the error concerns that one alone.

use super::*;
use crate::error::{Error, Kind};

/// A verb whose first stage fails with this kind of error in the first of two collections.
struct Failing(Kind);

impl Verb for Failing {
    type Stage = Stage;
    type Facts = Facts;

    fn before(&self, _: &Facts) -> Result<Vec<Stage>> {
        Ok(vec![Stage::Begin])
    }

    fn after(&self, _: &Facts) -> Result<Vec<Stage>> {
        Ok(vec![Stage::End])
    }

    fn members(&self) -> u32 {
        2
    }

    async fn run(&self, _: Stage, _: &Job, _: Facts) -> Result<Facts> {
        Err(Error::new(self.0, "no").of_member(0))
    }

    async fn ends(&self, _: Pass, _: &Job, _: &Facts) -> Result<Ends> {
        unreachable!("the first stage fails")
    }

    fn summary(&self, _: &Job, _: &Facts) -> Result<Summary> {
        unreachable!("the first stage fails")
    }
}

#[tokio::test]
async fn only_an_error_of_one_collection_sets_it_aside() {
    for (kind, is_set_aside) in [
        (Kind::TargetRefused, true),
        (Kind::Exhausted, false),
        (Kind::Interrupted, false),
    ] {
        let state = tempfile::tempdir().unwrap();
        let spec = Spec {
            identity: Identity::of(JobKind::Restore, "/a", "A"),
            tuning: Tuning::default(),
        };
        let dir = StateDir::open(state.path()).unwrap();
        let folder = Arc::new(dir.create(&spec, StoreKind::File).unwrap());
        let stop = Stop::new(Duration::from_secs(1));
        let reporter = Arc::new(crate::event::Silent);
        let context = Context::new(reporter, Policy::default(), stop, spec.tuning);
        let opened = folder.open_store().unwrap();
        let outcome = run_whole_job(&Failing(kind), folder.clone(), opened, &context).await;
        assert_eq!(outcome.unwrap_err().kind(), kind);
        let job = folder.open_store().unwrap().job;
        assert_eq!(job.set_aside.contains_key(&0), is_set_aside, "{kind:?}");
    }
}
