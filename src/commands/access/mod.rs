//! `--with-access`: roles, users and their assignments, beside the collections of a backup, a restore, a copy or a
//! diff.
//!
//! Together they are called the access rules, and are read whole before the first effect. A backup stores them as one
//! file of its run. A restore and a copy add what their target lacks before the first object, and again at every
//! resume.

pub(super) mod alone;
mod implied;
mod key_file;
pub(super) mod limits;
pub(super) mod losses;
pub(super) mod omitted;
pub(super) mod stored;
mod transfer;
mod verb;

use jiff::Timestamp;

use crate::archive::Archive;
use crate::compare::diff::{Comparison, DiffRequest, Difference, End};
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::live::lookup;
use crate::model::{AccessRules, CollectionName};
use crate::session::Session;
use crate::session::server::Server;
use crate::weaviate::{Capability, Client, Role, version_numbers};
pub(crate) use implied::ImpliedAccess;
pub(super) use transfer::Transfer;
pub(super) use verb::WithAccess;

/// Reads the roles, users and assignments that a backup stores, and tells the user how many there are.
pub(super) async fn read_rules_for_backup(
    session: &Session,
    server: &Server,
) -> Result<AccessRules> {
    let rules = connect_and_read_rules(session, server).await?;
    drop_nameless_permissions(session, &mut rules.clone());
    session.emit_note(&format!(
        "the backup includes {}, {} and {}; it has no keys",
        counted(rules.roles.len() as u64, "role"),
        counted(rules.users.len() as u64, "user"),
        counted(rules.assignments.len() as u64, "assignment")
    ));
    Ok(rules)
}

/// Removes the permissions whose names the server does not list, which a target would widen to `*`, and warns of each.
/// Returns true if there were any.
fn drop_nameless_permissions(session: &Session, rules: &mut AccessRules) -> bool {
    let nameless = rules.take_nameless();
    for item in &nameless {
        session.warn(&format!(
            "{item} cannot be restored or copied: the server does not list a name that begins \
             with `/`, and an empty one means `*`; grant it by hand at the target"
        ));
    }
    !nameless.is_empty()
}

/// Reads the roles, users and assignments of `server`, with a client for a source.
async fn connect_and_read_rules(session: &Session, server: &Server) -> Result<AccessRules> {
    check_version_and_read_rules(session, &*server.new_client(Role::Source)?).await
}

/// Reads the roles, users and assignments of a server. Refuses a version of Weaviate whose permissions `--with-access`
/// cannot carry.
pub(super) async fn check_version_and_read_rules(
    session: &Session,
    client: &Client,
) -> Result<AccessRules> {
    let version = lookup::connect_and_check_version(session, client).await?;
    if !Capability::CurrentPermissions.is_in(version_numbers(&version)) {
        let message = format!(
            "{} runs Weaviate {version}; --with-access needs {}",
            client.address(),
            Capability::CurrentPermissions.first_release()
        );
        return Err(Error::new(Kind::Incompatible, message).with_kept("nothing was changed"));
    }
    session.server_handle(client).access_rules().await
}

/// The differences between the roles, users and assignments of the two ends of a diff, one sentence fragment each.
pub(crate) struct AccessDifferences(Vec<String>);

impl AccessDifferences {
    /// Reads and compares the roles, users and assignments of the two ends of a diff. Permissions on the collection of
    /// the first end are compared with those on the collection of the second.
    pub async fn read_and_compare(session: &Session, request: &DiffRequest) -> Result<Self> {
        let (mut one, old) = read_diff_end_rules(session, &request.one).await?;
        let (mut two, new) = read_diff_end_rules(session, &request.two).await?;
        if old != new {
            one.leave_out(&new);
            two.leave_out(&old);
            one.rename(&[(old, new)]);
        }
        let newer = one.dialect.max(two.dialect);
        one.translate(newer);
        two.translate(newer);

        let now = Timestamp::now();
        let mut all = Vec::new();
        for (side, here, there) in [("A", &one, &two), ("B", &two, &one)] {
            let items = here.missing_in(there).into_iter();
            all.extend(items.map(|item| format!("of access: {item} is only in {side}")));
            let users = here.deactivated_in(there, now);
            all.extend(users.map(|it| format!("of access: user `{it}` is active only in {side}")));
        }
        for user in one.expiring_differently_in(&two, now) {
            let [in_one, in_two] = [&one, &two].map(|it| it.users[user].describe_expiry());
            all.push(format!(
                "of access: user `{user}` expires {in_one} in A, and {in_two} in B"
            ));
        }
        Ok(AccessDifferences(all))
    }

    /// Adds these differences to the comparison `found`, where they count as different settings. At most `limit`
    /// differences are shown in all.
    pub fn add_to_comparison(self, found: &mut Comparison, limit: usize) {
        found.counts.settings += self.0.len() as u64;
        let settings = self.0.into_iter();
        let settings = settings.map(|detail| Difference::Setting { detail });
        found.shown.splice(..0, settings);
        found.shown.truncate(limit);
    }
}

/// Reads the roles and users of one end of a diff, from its server or from beside its archive. Also returns the name of
/// that end's collection.
async fn read_diff_end_rules(
    session: &Session,
    end: &End,
) -> Result<(AccessRules, CollectionName)> {
    match end {
        End::Collection { connection, name } => {
            let rules =
                connect_and_read_rules(session, &Server::from_connection(connection)).await?;
            Ok((rules, name.clone()))
        }
        End::Archive(path) => {
            let archive = Archive::open_by(path, &session.context().policy)?;
            let rules = stored::read_newest_archive_rules(session, std::slice::from_ref(&archive))?;
            Ok((rules, archive.header().collection.clone()))
        }
    }
}
