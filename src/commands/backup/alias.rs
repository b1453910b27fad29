//! `col backup ALIAS`: the job saves the collection that the alias leads to. Its run and its metrics keep the alias as
//! its name, so that they continue after a switch.

use std::time::Duration;

use jiff::Timestamp;

use crate::catalog::ALIAS_TAG;
use crate::commands::backup::job_settings::backup_job_identity;
use crate::commands::driver::Driver;
use crate::commands::request::BackupOptions;
use crate::error::{Error, Kind, Result};
use crate::session::server::Server;
use crate::weaviate::{Collection, Role};

/// Returns the backup options for the collection that an alias leads to, if a backup has ended with `refusal` because
/// its name is that alias. Otherwise returns the refusal. So a backup of an ordinary name needs no request about
/// aliases.
pub(in crate::commands) async fn options_for_alias_target(
    driver: &Driver<'_>,
    server: &Server,
    mut options: BackupOptions,
    refusal: Error,
) -> Result<BackupOptions> {
    // A partitioned job does not follow an alias, because its tasks could meet different collections.
    if refusal.kind() != Kind::Usage
        || backup_job_identity(&options).is_err()
        || driver.request.partition.is_some()
    {
        return Err(refusal);
    }
    let session = driver.session;
    let client = server.new_client(Role::Source)?;
    let alias = options.collection.clone();
    let Collection::Alias(real) = session.server_handle(&client).collection(&alias).await? else {
        return Err(refusal);
    };
    if driver
        .request
        .work
        .collections_with_own_job()
        .contains(&&real)
    {
        return Err(refusal.with_hint(format!(
            "`{real}` is selected, too; leave one of the two names out"
        )));
    }
    session.emit_note(&format!("alias `{alias}` leads to `{real}`"));
    // Wait for the next second, because archives of different collections are ordered by their starts, which have whole
    // seconds.
    let passed = u64::from(Timestamp::now().subsec_millisecond().unsigned_abs());
    tokio::time::sleep(Duration::from_millis(1_000 - passed)).await;
    options.labels.tags.push(format!("{ALIAS_TAG}{alias}"));
    options.collection = real;
    Ok(options)
}
