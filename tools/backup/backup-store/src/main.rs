//! Keeps encrypted backups of a cluster off its machines.
//!
//! The store is `cluster.backup.offsite` of bareplane-platform(5): a bucket of S3, or a mounted directory. On each
//! control plane, the backup timer runs `push` after etcd-check(1). cluster-restore(1) runs `fetch`.
//!
//! ```sh
//! $ backup-store list --format text platform.yaml
//! $ backup-store fetch --identity backup.key --out backup.tar platform.yaml && etcd-check verify backup.tar
//! ```
//!
//! The document must have a store:
//!
//! ```console
//! $ backup-store list platform.yaml || echo "status $?"
//! backup-store: reading platform.yaml: it has no cluster.backup.offsite
//! status 2
//! ```
//!
//! # Push
//! `push` encrypts this host's newest archive in `cluster.backup.dir`, stores it, reads it back and decrypts it. For
//! that, each file has one more recipient, whose key exists only during the run. It then deletes this host's copies
//! beyond `keep`, and writes the name to `.offsite` in that directory, for `bareplane status`. It needs as much free
//! space there as the archive has. Copies of other hosts, or of a cluster with another name or CA, are never deleted.
//!
//! A directory must exist, on another file system than `/` and the archives. So a missing mount is an error.
//!
//! # Keys
//! `age-keygen` makes the keys, and `age --decrypt` also opens a copy. The recipients are all X25519 keys or all
//! post-quantum keys. Keep the private key outside the cluster. Encryption does not prove who wrote a file: let only
//! the control planes write to the store.
//!
//! # Exit status
//! 0 done; 1 `list` finds no backup; 2 invalid arguments, document, key or login, or no such backup; 3 the store is
//! unavailable, or the copy differs: try again.

mod encryption;
mod name;
mod push;
mod store;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Context, Error, Input, Out};
use files::{AtomicFile, Attributes};
use http_options::{ProxyArgs, TlsArgs};
use platform::{Offsite, Platform};

use crate::encryption::{Identities, Recipients};
use crate::store::Store;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Check the public keys, and the login to S3
    Check(StoreArgs),
    /// Encrypt and store this host's newest backup, and delete old ones
    Push(StoreArgs),
    /// Print the cluster's backups, oldest first
    List(StoreArgs),
    /// Download and decrypt a backup
    Fetch {
        /// The backup: a name in the store, or the path of an encrypted file
        #[arg(long, value_name = "NAME", default_value = name::LATEST)]
        from: String,
        /// File with the private key
        #[arg(long, value_name = "FILE")]
        identity: Input,
        /// Write the archive to FILE, replacing an existing one
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        #[command(flatten)]
        store: StoreArgs,
    },
}

#[derive(Group)]
struct StoreArgs {
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
    #[command(flatten)]
    tls: TlsArgs,
    #[command(flatten)]
    proxy: ProxyArgs,
}

impl StoreArgs {
    fn open(&self) -> cli::Result<(Platform, Offsite, Store)> {
        let platform = self.file.parse_with_secrets(platform::parse)?;
        let missing = || Error::invalid(format!("reading {}", self.file), "it has no cluster.backup.offsite");
        let offsite = platform.offsite().cloned().ok_or_else(missing)?;
        let store = Store::open(&offsite, platform.logins.get("backup"), self)?;
        Ok((platform, offsite, store))
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Check(options) => {
            let (platform, offsite, store) = options.open()?;
            Recipients::read(&offsite.recipients_file)?;
            // Only the control planes need to have a directory mounted.
            if matches!(store, Store::Bucket(_)) {
                store.list(&platform.cluster.name)?;
            }
        }
        Command::Push(options) => {
            let (platform, offsite, store) = options.open()?;
            push::run(&platform, &offsite, &store, out)?;
        }
        Command::List(options) => {
            let (platform, _, store) = options.open()?;
            let backups = store.list(&platform.cluster.name)?;
            backups.iter().try_for_each(|backup| out.emit(backup))?;
            return Ok(Answer::from(!backups.is_empty()));
        }
        Command::Fetch { from, identity, out: target, store } => {
            fetch(from, &Identities::read(identity)?, target, store, out)?;
        }
    }
    Ok(Answer::Yes)
}

fn fetch(
    from: &str,
    identities: &Identities,
    target: &Path,
    options: &StoreArgs,
    out: &mut Out,
) -> cli::Result<()> {
    let archive = AtomicFile::create(target, &Attributes::mode(0o600)).context("saving the backup")?;
    let (encrypted, backup) = if from.contains('/') || Path::new(from).is_file() {
        (File::open(from).context(format!("reading {from}"))?, None)
    } else {
        let (platform, _, store) = options.open()?;
        let backup = name::select(store.list(&platform.cluster.name)?, from)?;
        (store.read(&backup, &target.with_file_name("."))?, Some(backup))
    };
    let context = format!("decrypting {}", backup.as_ref().map_or(from, |backup| &backup.name));
    let mut content = identities.decrypt(encrypted).invalid(&context)?;
    std::io::copy(&mut content, &mut archive.file()).context(&context)?;
    archive.commit().context("saving the backup")?;
    backup.iter().try_for_each(|backup| out.emit(backup))
}
