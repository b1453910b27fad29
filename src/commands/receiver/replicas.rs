//! Makes what a job has written reach every replica of its target.

use std::collections::BTreeSet;

use crate::commands::listing::key_merge::KeyStream;
use crate::commands::live::identity::replicas;
use crate::commands::live::lookup;
use crate::commands::live::tenants::inactive::divide;
use crate::commands::receiver::Target;
use crate::error::{Error, Result};
use crate::event::{Event, Notice};
use crate::model::{Key, Tenant};
use crate::weaviate::{Effect, Recognise};

/// The number of objects between two checks of the nodes.
const GROUP: usize = 1_000;

impl Target<'_> {
    /// True if writes must be checked on each replica.
    pub fn has_replicas(&self) -> bool {
        self.client.checks_replicas(&self.name)
    }

    /// Returns once every replica has these objects, which may come in any order. Waits for a node that is down.
    pub async fn spread_all(&self, mut written: impl KeyStream<Error = Error>) -> Result<()> {
        let doing = &format!(
            "check that every replica has the objects of `{}`",
            self.name
        );
        self.session.reporter.event(&Event::Stage { doing });
        lookup::incarnation(self.session, &self.client, &self.name, &self.definition).await?;
        // The job reports tenants that others have deactivated or deleted.
        let tenants: BTreeSet<Tenant> = self.windows().await?.into_iter().flatten().collect();
        let (mut keys, mut done) = (Vec::new(), 0);
        while let Some((key, _)) = written.next().await? {
            keys.extend(tenants.contains(&key.tenant).then_some(key));
            if keys.len() == GROUP {
                self.spread_in_windows(&std::mem::take(&mut keys)).await?;
                done += GROUP as u64;
                self.session.reporter.notice(Notice::Counted(done, None));
            }
        }
        self.spread_in_windows(&keys).await
    }

    async fn spread_in_windows(&self, keys: &[Key]) -> Result<()> {
        let windows = divide(keys.iter().map(|key| &key.tenant), |it| {
            self.inactive.has(it)
        });
        for window in windows {
            let mut some = keys.to_vec();
            some.retain(|key| window.binary_search(&key.tenant).is_ok());
            self.with_active(&window, Box::pin(self.spread(some, Effect::Written)))
                .await?;
        }
        Ok(())
    }

    /// Returns once every replica has the same version of these objects of active tenants, or none has them.
    pub async fn spread(&self, mut keys: Vec<Key>, effect: Effect) -> Result<()> {
        if !self.has_replicas() {
            return Ok(());
        }
        self.session.stop.check()?;
        keys.sort();
        keys.dedup();
        let policy = self.session.context().policy;
        let spread = || self.client.spread(&self.name, &keys, effect);
        let rewritten = policy.run("check the replicas", spread).await?;
        policy.progress.touch();
        if !rewritten.is_empty() {
            self.inactive.intend(&rewritten)?;
            let tell = || self.guard.wrote(rewritten.clone());
            policy.run("read written objects", tell).await?;
        }
        replicas::keep(self.session, &self.client, &self.folder)
    }
}
