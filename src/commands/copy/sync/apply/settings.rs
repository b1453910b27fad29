//! Sends a standby the settings that it should get from its source. A refusal makes the sync incomplete, and never
//! stops it.

use std::collections::BTreeSet;

use super::StandbyUpdater;
use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::sync::settings::{LackingSetting, SettingGroup, SettingRemedy};
use crate::commands::copy::sync::standby::Standby;
use crate::error::{Kind, Result};
use crate::live::obligations::definition::active_tenants_among;
use crate::model::{Definition, Tenant};
use crate::weaviate::TrainableQuantizers;

/// What has become of the update of one group of settings.
enum UpdateOutcome {
    Stored,
    /// The server's reply shows other values than were sent.
    NotStored,
    /// It was not sent, because any update of the schema would train the vector compression for good.
    WouldTrain,
}

/// Changes the settings of one standby.
pub(super) struct SettingSender<'s, 'a> {
    member: &'a CollectionCopy<'a>,
    standby: &'s mut Standby<'a>,
}

impl<'s, 'a> SettingSender<'s, 'a> {
    pub(super) fn new(member: &'a CollectionCopy<'a>, standby: &'s mut Standby<'a>) -> Self {
        SettingSender { member, standby }
    }

    /// Sends the settings that the standby lacks and may get, and returns true if it has got another time to live. Those
    /// that would train its vector compression stay due, so that another call can send them after the sync has trained it.
    pub(super) async fn send_lacking_settings(self) -> Result<bool> {
        let name = &self.member.target.name;
        let mut has_new_time_to_live = false;
        for mut setting in std::mem::take(&mut self.standby.settings.lacking) {
            if let SettingRemedy::Send(group) = setting.remedy {
                match self.update_setting_group(group).await {
                    Ok(UpdateOutcome::Stored) => {
                        has_new_time_to_live |= group == SettingGroup::TimeToLive;
                        let what = group.name();
                        let note = format!("changed in the source and now in `{name}`: {what}");
                        self.member.session.emit_note(&note);
                        continue;
                    }
                    Ok(UpdateOutcome::WouldTrain) => {}
                    Ok(UpdateOutcome::NotStored) => {
                        let why = "the standby's server does not store the change";
                        setting.remedy = SettingRemedy::Manual(why.to_owned());
                    }
                    Err(error) if is_refusal(error.kind()) => {
                        let why = format!("the change failed: {}", error.message());
                        setting.remedy = SettingRemedy::Manual(why);
                    }
                    Err(error) => return Err(error),
                }
            }
            self.standby.settings.lacking.push(setting);
        }
        Ok(has_new_time_to_live)
    }

    async fn update_setting_group(&self, group: SettingGroup) -> Result<UpdateOutcome> {
        let target = &self.member.target;
        let wanted = &self.standby.settings.wanted;
        if self
            .would_update_train_compression(&self.standby.now.target)
            .await?
        {
            return Ok(UpdateOutcome::WouldTrain);
        }

        let update = || async {
            target.guard.require_same_collection().await?;
            // The server refuses a schema that lacks a property, and written objects may have added one.
            let schema = group.apply_to_schema(wanted, &target.fetch_current_schema().await?)?;
            target.client.update(&target.name, &schema).await?;
            target.fetch_current_schema().await
        };
        let policy = self.member.session.context().policy;
        let stored = policy.run("update the collection", update).await?;
        Ok(match group.first_lacking_setting(wanted, &stored)? {
            None => UpdateOutcome::Stored,
            Some(_) => UpdateOutcome::NotStored,
        })
    }

    /// True unless it is certain that an update of the standby's `schema` trains no vector compression.
    async fn would_update_train_compression(&self, schema: &Definition) -> Result<bool> {
        let Some(quantizers) = TrainableQuantizers::of(schema)? else {
            return Ok(false);
        };
        let name = &self.member.target.name;
        let server = || self.member.session.server_handle(self.standby.target);
        let shards = server().shard_index_states(name).await?.unwrap_or_default();
        // With a queue, only the number of objects starts a training.
        if shards.iter().any(|it| it.has_queue) {
            return Ok(false);
        }

        let mut active = BTreeSet::from([Tenant::NONE]);
        if schema.has_tenants()? {
            active = BTreeSet::from_iter(active_tenants_among(&server().tenants(name).await?));
        }
        let trained = quantizers.tenants_trained_by_update(&shards);
        let untrained = Vec::from_iter(&active - &trained.unwrap_or_default());
        Ok(!untrained.is_empty() && server().count_in(name, &untrained).await? > 0)
    }
}

impl StandbyUpdater<'_> {
    /// Describes the settings that the standby still lacks, one sentence each.
    pub(super) fn describe_lacking_settings(&self) -> Vec<String> {
        let describe = |setting: &LackingSetting| {
            let why = match &setting.remedy {
                SettingRemedy::Manual(why) => why,
                SettingRemedy::Send(_) => {
                    "change it in the standby yourself, which trains its vector compression for good"
                }
            };
            format!("not synced: {}; {why}", setting.describe())
        };
        self.standby.settings.lacking.iter().map(describe).collect()
    }
}

/// True for the errors after which the sync may still be able to copy objects.
fn is_refusal(kind: Kind) -> bool {
    matches!(
        kind,
        Kind::TargetRefused | Kind::Unauthorised | Kind::Incompatible | Kind::Exhausted
    )
}
