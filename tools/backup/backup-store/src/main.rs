//! Keeps encrypted backups of a cluster off its machines.
//!
//! The store is `cluster.backup.offsite` of bareplane-platform(5): a bucket of S3, or a mounted directory. On each
//! control plane, the backup timer runs `push` after etcd-check(1), and on each node, `push-volumes`.
//! cluster-restore(1) and cluster-restore-volume(1) run the other subcommands.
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
//! # Volumes
//! `push-volumes` backs up the claims of this node's pods with restic, 0.14 or later, into `CLUSTER.volumes/NODE/ID` of
//! the store. It needs only the kubelet's credentials. On a control plane it also starts a sleeping pod for each unused
//! claim that is due, which the next run of that pod's node backs up and deletes. A claim that several nodes mount gets
//! the annotation `bareplane/backup-node`. Each node reports in its own annotation `bareplane/volume-backups`.
//!
//! A snapshot is complete once it has the tag `result`. That is `changed` if any file of the pod's claims was written,
//! created or deleted between the commands before and after; otherwise `consistent`. Each node keeps the newest `keep`
//! snapshots of each claim and result, also of a claim that is gone.
//!
//! These annotations of a pod have a command as a JSON list, which runs in its container:
//!
//! - `bareplane/before-backup`, `bareplane/after-backup`: around the backups of all its claims, for at most ten minutes
//!   each. The second also runs after a failure, and in the next run after a kill.
//! - `bareplane/backup-command`: its output is the backup, in place of the files.
//! - `bareplane/restore-command`: reads that output, and fills the empty volume.
//!
//! `bareplane/backup-volume` names the pod's volume for the last two, if it has several claims.
//! `bareplane/backup-container` names the container; by default it is the first that mounts the volume.
//!
//! # Keys
//! `age-keygen` makes the keys, and `age --decrypt` also opens a copy. The recipients are all X25519 keys or all
//! post-quantum keys. Keep the private key outside the cluster. Encryption does not prove who wrote a file: let only
//! the control planes write beside `CLUSTER.volumes`.
//!
//! Each node makes up the password of its repository, and stores it there as `password.age`. With the private key,
//! `age --decrypt` and restic open it without Bareplane. `fetch-keys` writes all passwords, with the store's logins.
//!
//! # Files
//! `/var/lib/bareplane/volume-backups` has the node's password, and `/var/cache/bareplane/restic` restic's cache.
//!
//! # Exit status
//! 0 done; 1 `list` finds no backup, or there is a finding; 2 invalid arguments, document, key or login, or no such backup; 3 the store is
//! unavailable, or the copy differs: try again.

// `push` and `name` handle the archives of the control planes. `volumes` reads and writes the data of claims, and
// `claims` makes the requests to Kubernetes for that.
mod claims;
mod encryption;
mod name;
mod push;
mod store;
mod volumes;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args as Group, Parser, Subcommand};
use cli::{Answer, Context, Error, Input, Out};
use files::{AtomicFile, Attributes};
use http_options::{ProxyArgs, TlsArgs};
use platform::{Login, Offsite, Platform};

use crate::encryption::{Identities, Recipients};
use crate::store::Store;
use crate::volumes::keys::Vault;
use crate::volumes::push::Selection;
use crate::volumes::restic::Access;

const MAX_KEYS_BYTES: u64 = 64 << 20;
const TOOL: &str = env!("CARGO_PKG_NAME");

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
        #[command(flatten)]
        identity: IdentityArgs,
        /// Write the archive to FILE, replacing an existing one
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        #[command(flatten)]
        store: StoreArgs,
    },
    /// Back up the claims of this node, and delete their old backups
    PushVolumes {
        /// Only those that have no backup since the last run without this option
        #[arg(long)]
        missed: bool,
        /// This machine's name in the platform document [default: its hostname]
        #[arg(long, value_name = "NAME")]
        host: Option<String>,
        #[command(flatten)]
        store: StoreArgs,
    },
    /// Decrypt the passwords of the nodes' repositories
    FetchKeys {
        #[command(flatten)]
        identity: IdentityArgs,
        /// Write them to FILE, replacing an existing one
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        #[command(flatten)]
        store: StoreArgs,
    },
    /// Print the backups of all claims, oldest first
    ListVolumes(KeyArgs),
    /// Restore and check the newest backups of three claims
    TestVolumes {
        #[command(flatten)]
        keys: KeyArgs,
        /// Restore them below DIR, and delete them again
        #[arg(long, value_name = "DIR")]
        dir: PathBuf,
    },
    /// Run a step of cluster-restore-volume on a control plane
    Claims(claims::Args),
    /// Fill the volume that the step `mount` has mounted on this node
    RestoreVolume {
        #[command(flatten)]
        keys: KeyArgs,
        /// File with the volume-restore record
        #[arg(long, value_name = "FILE")]
        restore: Input,
    },
}

#[derive(Group)]
struct IdentityArgs {
    /// File with the private key
    #[arg(long, value_name = "FILE")]
    identity: Input,
}

impl IdentityArgs {
    fn read(&self) -> cli::Result<Identities> {
        Identities::read(&self.identity)
    }
}

#[derive(Group)]
struct KeyArgs {
    /// File that fetch-keys has written
    #[arg(long, value_name = "FILE")]
    keys: Input,
}

impl KeyArgs {
    fn read(&self) -> cli::Result<Vec<Access>> {
        let text = self.keys.read_text(MAX_KEYS_BYTES)?;

        // The parser's own message could quote a secret.
        let error = |_| Error::invalid(format!("reading {}", self.keys), "expected the file of fetch-keys");
        text.lines().map(|line| serde_json::from_str(line).map_err(error)).collect()
    }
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
        self.open_as(|platform| platform.logins.get("backup").cloned())
    }

    fn open_as(&self, login: impl Fn(&Platform) -> Option<Login>) -> cli::Result<(Platform, Offsite, Store)> {
        let platform = self.file.parse_with_secrets(platform::parse)?;
        let Some(offsite) = platform.offsite().cloned() else {
            return Err(Error::invalid(format!("reading {}", self.file), "it has no cluster.backup.offsite"));
        };

        let store = Store::open(&offsite, login(&platform).as_ref(), self)?;
        Ok((platform, offsite, store))
    }
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    match &args.command {
        Command::Check(options) => check(options),
        Command::Push(options) => {
            let (platform, offsite, store) = options.open()?;
            push::run(&platform, &offsite, &store, out)?;
            Ok(Answer::Yes)
        }
        Command::List(options) => list(options, out),
        Command::Fetch { from, identity, out: target, store } => {
            let identities = identity.read()?;
            fetch(from, &identities, target, store, out)
        }
        Command::PushVolumes { missed, host, store } => {
            let selection = if *missed { Selection::Missed } else { Selection::All };
            push_volumes(host.as_deref(), selection, store, out)
        }
        Command::FetchKeys { identity, out: target, store } => {
            let identities = identity.read()?;
            fetch_keys(&identities, target, store, out)
        }
        Command::ListVolumes(keys) => volumes::inspect::list(keys.read()?, out),
        Command::TestVolumes { keys, dir } => volumes::inspect::test(keys.read()?, dir, out),
        Command::Claims(options) => claims::run(options, out),
        Command::RestoreVolume { keys, restore } => {
            let restore = claims::read_restore(restore)?;
            volumes::restore::run(&restore, keys.read()?, out)
        }
    }
}

fn check(options: &StoreArgs) -> cli::Result {
    let (platform, offsite, store) = options.open()?;
    Recipients::read(&offsite.recipients_file)?;

    // Only the control planes need to have a directory mounted.
    if matches!(store, Store::Bucket(_)) {
        store.list(&platform.cluster.name)?;
    }
    Ok(Answer::Yes)
}

fn list(options: &StoreArgs, out: &mut Out) -> cli::Result {
    let (platform, _, store) = options.open()?;
    let backups = store.list(&platform.cluster.name)?;

    for backup in &backups {
        out.emit(backup)?;
    }
    Ok(Answer::from(!backups.is_empty()))
}

fn fetch(
    from: &str,
    identities: &Identities,
    target: &Path,
    options: &StoreArgs,
    out: &mut Out,
) -> cli::Result {
    let archive = AtomicFile::create(target, &Attributes::mode(0o600)).context("saving the backup")?;

    let is_path = from.contains('/') || Path::new(from).is_file();
    if is_path {
        let encrypted = File::open(from).context(format!("reading {from}"))?;
        decrypt(encrypted, from, identities, archive)?;
        return Ok(Answer::Yes);
    }

    let (platform, _, store) = options.open()?;
    let backups = store.list(&platform.cluster.name)?;
    let backup = name::select(backups, from)?;
    let encrypted = store.read(&backup, &target.with_file_name("."))?;

    decrypt(encrypted, &backup.name, identities, archive)?;
    out.emit(&backup)?;
    Ok(Answer::Yes)
}

/// Decrypts the backup with this name into the archive, which appears only if all of it is intact.
fn decrypt(encrypted: File, name: &str, identities: &Identities, archive: AtomicFile) -> cli::Result<()> {
    let context = format!("decrypting {name}");
    let mut content = identities.decrypt(encrypted).invalid(&context)?;
    std::io::copy(&mut content, &mut archive.file()).context(&context)?;

    archive.commit().context("saving the backup")?;
    Ok(())
}

fn push_volumes(host: Option<&str>, selection: Selection, options: &StoreArgs, out: &mut Out) -> cli::Result {
    let host = cli::host_name(host)?;
    let (platform, offsite, store) = options.open_as(|platform| platform.volume_login(&host))?;

    let vault = Vault { platform: &platform, offsite: &offsite, store: &store };
    volumes::push::run(&vault, &host, selection, out)
}

fn fetch_keys(identities: &Identities, target: &Path, options: &StoreArgs, out: &mut Out) -> cli::Result {
    let (platform, offsite, store) = options.open()?;

    let vault = Vault { platform: &platform, offsite: &offsite, store: &store };
    let findings = vault.fetch_keys(identities, target)?;
    out.emit_findings(findings)
}
