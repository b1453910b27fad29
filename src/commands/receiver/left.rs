//! What a finished job left in its target, and whether that is still there.

use std::collections::HashMap;

use crate::commands::live::identity::{Left, Marks, Same, ask};
use crate::commands::live::obligations::definition::active;
use crate::commands::receiver::Target;
use crate::commands::session::Session;
use crate::count::counted;
use crate::error::Result;
use crate::journal::State;
use crate::model::{CollectionName, Tenant};
use crate::weaviate::{Client, Collection};

impl Target<'_> {
    /// Counts the objects of each active tenant after all were written, and records the numbers.
    pub async fn count_what_is_left(&self) -> Result<Vec<(Tenant, u64)>> {
        let counts = self.counts(&self.definition).await?;
        self.guard.change(|marks| {
            let (tenants, counts) = (Vec::new(), counts.clone());
            marks.left = Some(Left { tenants, counts });
        })?;
        Ok(counts)
    }

    /// Records what identifies the collection if the same job is requested again.
    pub async fn remember_what_is_left(&self) -> Result<()> {
        // After its count, a job changes only tenants and their settings.
        if let Marks {
            definition: Some(known),
            left: Some(_),
            ..
        } = self.guard.marks()
            && !known.has_tenants()?
        {
            return Ok(());
        }
        let Collection::Found(definition) = self.client.collection(&self.name).await? else {
            return Ok(());
        };
        let tenants = match definition.has_tenants()? {
            true => self.client.tenants(&self.name).await?,
            false => Vec::new(),
        };
        self.guard.change(|marks| {
            marks.definition = Some(definition);
            let counts = marks.left.take().map(|left| left.counts);
            let counts = counts.unwrap_or_default();
            marks.left = Some(Left { tenants, counts });
        })
    }
}

/// Why the target is not proven to be the collection that a finished job left, with the same definition, tenants, states
/// and counts; `None` if it is.
pub(in crate::commands) async fn changes_since(
    session: &Session,
    (client, name): (&Client, &CollectionName),
    state: &State,
    has_tenants: bool,
) -> Result<Option<String>> {
    let key = Marks::key(&state.spec.identity, name);
    let Some(text) = session.state.identity_of(&state.job, key.as_deref())? else {
        let why = "the job was run by an earlier release and cannot identify it";
        return Ok(Some(why.to_owned()));
    };
    let marks = Marks::parse(&text)?;
    let policy = session.context().policy;
    match ask(&policy, client, name, &marks).await? {
        Same::Yes(_) => {}
        Same::No(why) => return Ok(Some(why)),
        Same::Unknown(doubt) if session.is_moved => {
            session.warn(&format!("{doubt}; continuing because of --moved"));
        }
        Same::Unknown(doubt) => return Ok(Some(doubt.to_string())),
    }
    let Some(left) = marks.left else {
        return Ok(Some("the job has no record of the counts".to_owned()));
    };
    let look = async || {
        let tenants = match has_tenants {
            true => client.tenants(name).await?,
            false => Vec::new(),
        };
        let active: Vec<Tenant> = match tenants.is_empty() {
            true => left
                .counts
                .iter()
                .map(|(tenant, _)| tenant.clone())
                .collect(),
            false => active(&tenants),
        };
        let counts = client.counts_of(name, &active).await?;
        Ok((tenants, active.into_iter().zip(counts)))
    };
    let (tenants, counts) = policy.run("check the collection", look).await?;
    if tenants != left.tenants {
        return Ok(Some("its tenants or their states have changed".to_owned()));
    }
    let then: HashMap<Tenant, u64> = left.counts.into_iter().collect();
    for (tenant, count) in counts {
        if then.get(&tenant).is_some_and(|then| *then != count) {
            let tenant = tenant.name().map(|name| format!(" in tenant `{name}`"));
            return Ok(Some(format!(
                "it holds {}{}",
                counted(count, "object"),
                tenant.unwrap_or_default()
            )));
        }
    }
    Ok(None)
}
