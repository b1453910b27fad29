//! Flags and commands for encrypted and differential archives.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};

use super::backups::ScopeArgs;
use super::values;

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct DecryptFlags {
    /// File with the private key for encrypted archives; repeatable
    #[arg(long, value_name = "FILE", help_heading = "Encryption")]
    pub decrypt_with: Vec<PathBuf>,
    /// File with a passphrase that encrypts and decrypts archives
    #[arg(long, value_name = "FILE", help_heading = "Encryption")]
    pub passphrase_file: Option<PathBuf>,
}

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct EncryptFlags {
    /// Encrypt archives for this public key of age, or for those in @FILE; repeatable
    #[arg(long, value_name = "RECIPIENT", help_heading = "Encryption")]
    pub encrypt_to: Vec<String>,
}

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct IndexKeyFlags {
    /// File with a second private key that opens the index of a base and no object; for a writer without a lasting disk
    #[arg(long, value_name = "FILE", help_heading = "Encryption")]
    pub index_key: Option<PathBuf>,
}

#[derive(Args, Clone, Debug, Default)]
pub(crate) struct DifferentialFlags {
    /// Store only what differs from the last base; without a base, write one
    #[arg(long, conflicts_with = "schema_only")]
    pub differential: bool,
    /// Write a new base if the last one is this old [default: 7d]
    #[arg(long, value_name = "TIME", value_parser = values::duration, requires = "differential")]
    pub full_every: Option<Duration>,
    /// How changed objects are found [default: time]
    #[arg(long, value_enum, value_name = "WHAT", requires = "differential")]
    pub compare: Option<Compare>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Compare {
    /// List the ids, and read the objects whose update time differs
    Time,
    /// Read every object; also finds changes without a new update time
    Content,
}

// The commands below `key`. A doc comment would replace the description of that command.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum KeyCommand {
    /// Make a key pair: write the private key into a new file, and print the public key
    #[command(after_help = "Example:\n  elysiactl key new backup.key > backup.pub")]
    New {
        /// The file for the private key; only its owner may read it
        #[arg(value_name = "FILE")]
        file: PathBuf,
    },
}

/// Let further keys open encrypted archives
///
/// Each encrypted archive gets one small file for the new recipients, or for the passphrase if --encrypt-to is left out.
/// The keys that opened it before still do: to shut one out, make new backups and delete the old ones.
#[derive(Args, Clone, Debug)]
#[command(
    after_help = "Example:\n  elysiactl backups rekey --from ./backups --decrypt-with old.key --encrypt-to @new.pub"
)]
pub(crate) struct RekeyArgs {
    #[command(flatten)]
    pub scope: ScopeArgs,
    /// Print the archives and change nothing
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub encrypt: EncryptFlags,
    #[command(flatten)]
    pub decrypt: DecryptFlags,
}
