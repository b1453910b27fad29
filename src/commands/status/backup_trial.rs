//! Tries what a nightly backup needs, before `config init` writes the profile for it.
//!
//! It connects to the server by REST and gRPC, checks the permissions of the API key, and checks that the destination
//! can be written. Each result is a finding, and one failure does not hide the others. `cli` prints the findings and
//! decides whether the profile is written.

use std::path::PathBuf;

use super::finding::Finding;
use crate::commands::access;
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::live::lookup;
use crate::session::{Session, run_on_blocking_thread};
use crate::storage::{StorageWriteOptions, open_with_write_options};
use crate::weaviate::{Client, Connection, PASS_GRPC_URL_HINT, Role, TenantStatus, Transport};

/// The number of inactive tenants above which `config init` notes that activating all of them makes a nightly backup
/// slow.
const MANY_INACTIVE: u64 = 1_000;

/// The results of the checks with which `config init` tries whether a backup would work: the connection, the
/// permissions and the destination.
#[derive(Default)]
pub(crate) struct BackupTrial {
    pub findings: Vec<Finding>,
    /// The error kind of the first check that has failed, which decides the exit code. `None` if no check has failed.
    pub failure: Option<Kind>,
}

impl BackupTrial {
    /// Adds a finding for the outcome of one check: good news with its message, or a problem with its error. `remedy`
    /// is shown if the error has no hint of its own.
    pub fn add_finding_for_check(
        &mut self,
        topic: &'static str,
        outcome: Result<String>,
        remedy: &str,
    ) {
        self.findings.push(match outcome {
            Ok(message) => Finding::good_news(topic, message),
            Err(error) => {
                self.failure.get_or_insert(error.kind());
                Finding::problem_from_error(topic, &error, remedy)
            }
        });
    }

    /// Checks that the server answers by REST and gRPC, that the API key has the permissions for a backup, and whether
    /// roles can be backed up. If REST fails, the other checks are skipped.
    pub async fn check_connection_and_permissions(
        &mut self,
        session: &Session,
        connection: Result<Connection>,
    ) {
        let contact = async {
            let client = Client::new(&connection?, Role::Source)?;
            lookup::connect_and_check_version(session, &client)
                .await
                .map(|version| (client, version))
        };
        let (client, version) = match contact.await {
            Ok(found) => found,
            Err(error) => {
                return self.add_finding_for_check(
                    "rest",
                    Err(error),
                    "check --url and --api-key-file",
                );
            }
        };
        self.findings.push(Finding::good_news(
            "rest",
            format!("{}, Weaviate {version}", client.address()),
        ));

        let reached = client.reach_grpc(None).await;
        match (
            client.transport(),
            client.grpc_check().require_address().and(reached),
        ) {
            (Transport::Rest, _) => self.findings.push(Finding::good_news("grpc", "not used")),
            (_, Ok(())) => self.findings.push(Finding::good_news("grpc", "reached")),
            (transport, Err(error)) => {
                if transport == Transport::Grpc {
                    self.failure.get_or_insert(error.kind());
                }
                self.findings.push(unusable_grpc_finding(&client, &error));
            }
        }

        let policy = session.context().policy;
        let permitted = policy
            .run("check the permissions of the key", || {
                check_backup_permissions(&client)
            })
            .await;
        let remedy = "grant the key the permissions listed in `elysiactl help -k permissions`";
        self.add_finding_for_check("permissions", permitted, remedy);

        // The note is only advice, and a failure to list tenants shows in the check of the permissions.
        let inactive = count_inactive_tenants(&client).await.unwrap_or(0);
        self.findings.extend(many_inactive_tenants_note(inactive));

        let rules = access::check_version_and_read_rules(session, &client).await;
        let roles = match rules {
            Ok(_) => Finding::good_news("roles", "can be backed up"),
            Err(error) => Finding::neutral_note("roles", format!("not backed up: {error}")),
        };
        self.findings.push(roles);
    }

    /// Checks that backups can be written to the destination `place`, and warns if it is not empty. Creates the folder
    /// if it is missing.
    pub async fn check_destination_is_writable(
        &mut self,
        session: &Session,
        place: PathBuf,
        is_append_only: bool,
    ) {
        let session = session.clone();
        let outcome = run_on_blocking_thread(move || {
            let writing = StorageWriteOptions {
                is_append_only,
                ..StorageWriteOptions::default()
            };
            let storage = open_with_write_options(&place, &session.context().policy, writing)?;
            if let Some(warning) = storage.check_writable()? {
                session.warn(&warning);
            }
            let place = place.display();
            if storage
                .list("")?
                .iter()
                .any(|(name, _)| !name.starts_with('.'))
            {
                session.warn(&format!(
                    "`{place}` is not empty; the retention of the profile also applies to \
                     earlier archives of this cluster there"
                ));
            }
            Ok(format!("`{place}` can be written"))
        });
        let remedy = "let this user write there, or pass another --output";
        self.add_finding_for_check("destination", outcome.await, remedy);
    }
}

/// The finding for gRPC that cannot be used because of `error`. It is a problem only if `--transport` demands gRPC.
pub(super) fn unusable_grpc_finding(client: &Client, error: &Error) -> Finding {
    let remedy = format!("open the server's gRPC port, or pass its address {PASS_GRPC_URL_HINT}");
    if client.transport() == Transport::Grpc {
        return Finding::problem_from_error("grpc", error, &remedy);
    }
    let unknown = client.grpc_check().require_address().err();
    Finding {
        remedy: Some(
            unknown
                .as_ref()
                .and_then(Error::hint)
                .map_or(remedy, str::to_owned),
        ),
        ..Finding::neutral_note(
            "grpc",
            format!("{error}; backups use REST, which is slower"),
        )
    }
}

/// Checks that the API key has the permissions to back up every collection that it can see. Returns the message for the
/// finding, or an error that names the permissions that are missing on the first such collection.
async fn check_backup_permissions(client: &Client) -> Result<String> {
    let all = client.permissions().collections_unless_hidden().await?;
    for definition in &all {
        let name = definition.name()?;
        let mut actions = vec!["read_data"];
        if definition.value()?["multiTenancyConfig"]["enabled"] == true {
            actions.extend(["read_tenants", "update_tenants"]);
        }
        let mut lacking = client
            .permissions()
            .actions_denied_to_key(name.as_str(), &actions)
            .await?;
        if !client.permissions().sees_aliases(&name).await? {
            lacking.push("read_aliases");
        }
        if !lacking.is_empty() {
            let message = format!(
                "the key lacks these permissions on `{name}`: {}",
                lacking.join(", ")
            );
            return Err(Error::new(Kind::Unauthorised, message));
        }
    }
    if let Some(first) = all.first() {
        client.aliases().of(&first.name()?).await?;
    }
    let mut message = format!("enough for {}", counted(all.len() as u64, "collection"));
    if client.permissions().may_hide_collections().await? {
        message += "; the key may not see others, which are left out";
    }
    Ok(message)
}

/// The number of inactive tenants in all collections.
async fn count_inactive_tenants(client: &Client) -> Result<u64> {
    let mut inactive = 0;
    for definition in client.collections().await? {
        if definition.has_tenants()? {
            let tenants = client.tenants().list(&definition.name()?).await?;
            inactive += tenants
                .iter()
                .filter(|it| it.status == TenantStatus::Cold)
                .count() as u64;
        }
    }
    Ok(inactive)
}

/// A note that backups are slow because they activate many `inactive` tenants. It suggests the setting
/// `activate_every`, and says that a change may then be saved later. `None` if there are few such tenants.
fn many_inactive_tenants_note(inactive: u64) -> Option<Finding> {
    let message = format!(
        "each backup activates all {}, which is slow",
        counted(inactive, "inactive tenant")
    );
    let remedy = "with `activate_every = \"7d\"` in the profile, a backup reads only those that may have \
        changed; but a tenant that wakes, changes and sleeps between two backups then waits for up to 7 days";
    (inactive > MANY_INACTIVE)
        .then(|| Finding::neutral_note("tenants", message).with_remedy(remedy))
}
