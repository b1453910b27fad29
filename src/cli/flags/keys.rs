//! Flags and commands for encrypted archives.

use std::path::PathBuf;

use clap::{Args, Subcommand};

/// The flags that name the secrets which decrypt archives.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Encryption")]
pub(crate) struct DecryptFlags {
    /// File with the private key for encrypted archives; repeatable
    #[arg(long, value_name = "FILE")]
    pub decrypt_with: Vec<PathBuf>,
    /// File with a passphrase that encrypts and decrypts archives
    #[arg(long, value_name = "FILE")]
    pub passphrase_file: Option<PathBuf>,
}

/// The keys of a command that also writes archives.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Encryption")]
pub(crate) struct EncryptFlags {
    /// Encrypt archives for this public key (age1...) or those in @FILE; repeatable
    #[arg(long, value_name = "RECIPIENT")]
    pub encrypt_to: Vec<String>,
    #[command(flatten)]
    pub decrypt: DecryptFlags,
}

/// The keys of archives, from flags or from a profile.
#[derive(Clone, Debug, Default)]
pub(crate) struct EncryptionKeySettings {
    pub encrypt_to: Vec<String>,
    pub passphrase_file: Option<PathBuf>,
    pub decrypt_with: Vec<PathBuf>,
    pub index_key: Option<PathBuf>,
}

impl DecryptFlags {
    pub(super) fn settings(&self, index_key: Option<&PathBuf>) -> EncryptionKeySettings {
        EncryptionKeySettings {
            encrypt_to: Vec::new(),
            passphrase_file: self.passphrase_file.clone(),
            decrypt_with: self.decrypt_with.clone(),
            index_key: index_key.cloned(),
        }
    }
}

impl EncryptFlags {
    pub(super) fn settings(&self, index_key: Option<&PathBuf>) -> EncryptionKeySettings {
        EncryptionKeySettings {
            encrypt_to: self.encrypt_to.clone(),
            ..self.decrypt.settings(index_key)
        }
    }
}

/// Commands for keys.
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
