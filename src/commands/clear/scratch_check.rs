//! Checks that a server re-creates a schema exactly, with a scratch collection.

use crate::commands::clear::recreate::{
    Recreation, create_collection_from_schema, not_deleted_error,
};
use crate::error::{Error, Kind, Reaction, Result};
use crate::journal::Obligation;
use crate::live::obligations::definition::SavedSchema;
use crate::model::{CollectionName, Definition};
use crate::proof::Deletion;
use crate::weaviate::{
    Client, Collection, TenantState, TenantStatus, creatable, definitions_match, with_name,
};

/// The prefix of every collection that this program creates for itself.
const SCRATCH: &str = "ELYSIACTL_scratch_";

impl Recreation {
    /// Checks that the server re-creates the recorded schema exactly: creates a scratch collection with that schema,
    /// compares the two schemas, and deletes the scratch collection.
    pub async fn check_schema_with_scratch(&self) -> Result<()> {
        let kept = self.read_saved_schema()?;
        let name = CollectionName::parse(&format!("{SCRATCH}{}", self.folder.id()))?;
        let owed = match self.find_scratch_obligation(&name)? {
            // An earlier try created it: a collection with this name is ours.
            Some(owed) => {
                self.delete_scratch(&name).await?;
                owed
            }
            None => self.record_scratch_obligation(&name).await?,
        };
        let wanted = with_name(&kept.definition, &name)?;
        let compared = self.create_and_compare_scratch(&kept, &wanted).await;
        if compared.as_ref().is_err_and(Error::is_transient) {
            // Keep the obligation, because the server may still carry out the request that it did not answer. The next
            // try deletes the scratch collection first.
            return compared;
        }
        self.delete_scratch_if_created(&name).await?;
        self.folder.discharge(&owed)?;
        compared.map_err(|error| self.inexact_schema_error(error))
    }

    /// Deletes the scratch collection. The server's refusal is ignored if that collection does not exist, because an
    /// API key that may not create a collection may not delete it either.
    async fn delete_scratch_if_created(&self, name: &CollectionName) -> Result<()> {
        match self.delete_scratch(name).await {
            Err(error) if error.reaction() == Reaction::Forbidden => {
                match self.client.collection(name).await? {
                    Collection::Missing => Ok(()),
                    _ => Err(error),
                }
            }
            deleted => deleted,
        }
    }

    fn inexact_schema_error(&self, error: Error) -> Error {
        error
            .within(format!(
                "this server would not re-create `{}` exactly",
                self.name
            ))
            .with_nothing_deleted()
            .with_hint("pass --method by-id to delete the objects only")
    }

    /// True if a scratch collection may still exist.
    pub fn must_delete_scratch(&self) -> Result<bool> {
        let is_it = |owed: &Obligation| matches!(owed, Obligation::ScratchCollection { .. });
        Ok(self.folder.obligations()?.iter().any(is_it))
    }

    /// Creates the scratch collection with its tenants, and fails if its schema reads back differently. The tenants are
    /// created because the server may limit their number.
    async fn create_and_compare_scratch(
        &self,
        kept: &SavedSchema,
        wanted: &Definition,
    ) -> Result<()> {
        let made = create_collection_from_schema(&self.client, wanted).await?;
        check_schema_recreated_exactly(&self.client, kept, wanted, &made)?;
        // Inactive tenants cost the server next to nothing.
        let inactive = |tenant: &TenantState| TenantState {
            status: TenantStatus::Cold,
            ..tenant.clone()
        };
        let tenants: Vec<TenantState> = kept.tenants.iter().map(inactive).collect();
        for some in tenants.chunks(1_000) {
            self.client.tenants().create(&wanted.name()?, some).await?;
        }
        Ok(())
    }

    /// Deletes a scratch collection and checks that it is gone. The server answers with an empty 200 both when it
    /// deletes and when its handler panics.
    pub(in crate::commands) async fn delete_scratch(&self, name: &CollectionName) -> Result<()> {
        Deletion::Scratch.send(&self.client, name).await?;
        match self.client.collection(name).await? {
            Collection::Found(_) => Err(not_deleted_error(name)),
            Collection::Alias(_) | Collection::Missing => Ok(()),
        }
    }

    fn find_scratch_obligation(&self, scratch: &CollectionName) -> Result<Option<Obligation>> {
        let is_it = |owed: &Obligation| matches!(owed, Obligation::ScratchCollection { name, .. } if *name == scratch.as_str());
        Ok(self.folder.obligations()?.into_iter().find(is_it))
    }

    /// Records and returns the obligation to delete the scratch collection. Fails if a collection or an alias with its
    /// name exists already.
    async fn record_scratch_obligation(&self, name: &CollectionName) -> Result<Obligation> {
        match self.client.collection(name).await? {
            Collection::Missing => {}
            Collection::Found(_) | Collection::Alias(_) => {
                return Err(Error::new(
                    Kind::Mismatch,
                    format!("`{name}` already exists and does not belong to this job"),
                )
                .with_nothing_deleted()
                .with_hint(
                    "delete it if nobody needs it, then run the clear again with --restart",
                ));
            }
        }
        let owed = Obligation::ScratchCollection {
            url: self.client.address().to_owned(),
            name: name.to_string(),
            shards: Vec::new(),
        };
        self.folder.save_obligation(&owed)?;
        Ok(owed)
    }
}

fn check_schema_recreated_exactly(
    client: &Client,
    kept: &SavedSchema,
    wanted: &Definition,
    made: &Definition,
) -> Result<()> {
    let left_out = creatable(&kept.definition)?.left_out.into_iter();
    let mut differences = definitions_match(wanted, made)?;
    // The server may have been upgraded since the job saved the schema.
    differences.retain(|it| !it.is_added_tuning());
    differences.extend(client.async_replication_difference(wanted, made)?);
    let differences = differences.iter().map(ToString::to_string);
    match left_out.chain(differences).next() {
        None => Ok(()),
        Some(first) => Err(Error::new(Kind::Incompatible, first)),
    }
}
