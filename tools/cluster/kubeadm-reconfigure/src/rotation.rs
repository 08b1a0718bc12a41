//! The subcommands of a key rotation. Keys go to private files, never into a record.

use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use cli::{Answer, Context, Error, Input, Out, StepReporter};
use files::Attributes;
use kubeadm::NodeRoot;
use kubeadm::encryption::{Keyring, Step, next_step};
use kubeadm_node::local_client;
use kubernetes::{Client, ObjectMeta};
use plan_apply::NodeLock;
use process::Retry;
use records::{Finding, Severity, Status};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;

use crate::cluster::REQUEST_TIMEOUT;
use crate::journal::Journal;
use crate::request::{Scope, TOOL, read_keyring};

/// Number of Secrets in one response. Each may have a megabyte of data.
const PAGE_SIZE: usize = 40;
/// Number of concurrent requests that rewrite Secrets.
const WRITER_COUNT: usize = 4;
const MAX_ATTEMPTS: u32 = 4;
const LOCK_TIMEOUT: Duration = Duration::from_mins(30);

#[derive(Args)]
pub(crate) struct ExportArgs {
    /// Write the keys to FILE; it is empty if this machine has no API server
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Use DIR as the root directory
    #[arg(long, value_name = "DIR", default_value = "/")]
    root: PathBuf,
}

impl ExportArgs {
    pub(crate) fn run(&self) -> cli::Result {
        let root = NodeRoot::new(&self.root);
        let _lock = lock_settled(&root)?;
        let active = root.active_encryption().context("reading the encryption keys")?;
        let keyring = active.map(|active| active.keyring).transpose();
        let keyring = keyring.map_err(|reason| Error::invalid("reading the encryption keys", reason))?;
        write_private(&self.out, &keyring.as_ref().map_or_default(Keyring::to_yaml))?;
        Ok(Answer::Yes)
    }
}

/// Waits for a running `apply`, and fails after an interrupted one: the API server may not use its files then.
fn lock_settled(root: &NodeRoot) -> cli::Result<NodeLock> {
    let lock = NodeLock::acquire(&root.path("/"), Instant::now() + LOCK_TIMEOUT)?;
    if Journal::load(root, Scope::Node)?.is_some() {
        return Err(Error::unavailable(
            "reading the encryption keys",
            "a change of settings was interrupted",
        )
        .hint("run `kubeadm-reconfigure apply` first"));
    }
    Ok(lock)
}

fn write_private(path: &Path, content: &str) -> cli::Result<()> {
    files::replace(path, content.as_bytes(), &Attributes::mode(0o600)).context("writing the keys")
}

#[derive(Args)]
pub(crate) struct NextArgs {
    /// Write the keys of the next round to FILE
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// The platform document; standard input if `-`
    file: Input,
    /// The files of `export-keys`, one from every control plane
    #[arg(value_name = "KEYS", required = true)]
    keys: Vec<PathBuf>,
}

impl NextArgs {
    pub(crate) fn run(&self, out: &mut Out) -> cli::Result {
        let platform = self.file.parse_document(platform::parse)?;
        let expected_count = platform.control_planes().count();
        if self.keys.len() != expected_count {
            let reason = format!(
                "expected one file of keys for each control plane: {expected_count}, not {}",
                self.keys.len()
            );
            return Err(Error::invalid("reading arguments", reason));
        }

        let keyrings = self.keys.iter().map(|path| read_keyring(path)).collect::<cli::Result<Vec<_>>>()?;
        let keyrings: Vec<_> = keyrings.into_iter().flatten().collect();
        if keyrings.is_empty() {
            return Err(Error::invalid(
                "reading the keys",
                "all files are empty: no control plane has an API server",
            ));
        }

        let (check, why, keyring) =
            match next_step(&keyrings, platform.cluster.encryption).context("comparing the keys")? {
                None => return Ok(Answer::Yes),
                Some(Step::Add(keyring)) => {
                    ("add-key", "not every API server can read with the new provider", keyring)
                }
                Some(Step::Promote(keyring)) => {
                    ("use-key", "not every API server writes with the new provider", keyring)
                }
                Some(Step::Prune(keyring)) => {
                    ("remove-key", "Secrets may still be stored with a former provider", keyring)
                }
            };

        write_private(&self.out, &keyring.to_yaml())?;
        let apply = format!("`{TOOL} apply --encryption-config {}", self.out.display());
        let fix = if check == "remove-key" {
            format!("`{TOOL} rewrite-secrets` once, then {apply} --prune`")
        } else {
            format!("{apply}`")
        };
        out.emit_findings([Finding {
            tool: TOOL.into(),
            target: platform.cluster.name,
            check: check.into(),
            status: Status::Fail,
            severity: Severity::Medium,
            current: keyrings.iter().find(|current| **current != keyring).map(Keyring::to_string),
            want: Some(keyring.to_string()),
            why: why.into(),
            fix: Some(format!("{fix} on every control plane")),
            ..Finding::default()
        }])
    }
}

#[derive(Deserialize)]
struct SecretPage {
    metadata: PageMeta,
    items: Option<Vec<Secret>>,
}

#[derive(Deserialize)]
struct PageMeta {
    #[serde(rename = "continue", default)]
    continue_token: String,
}

#[derive(Deserialize)]
struct Secret {
    metadata: ObjectMeta,
}

/// Sends each Secret an empty patch. The API server stores an unchanged object again if it was not read
/// with the first provider, and no update of another client can be lost.
pub(crate) fn rewrite_secrets(out: &mut Out) -> cli::Result {
    let mut steps = StepReporter::new(out);
    let root = NodeRoot::new("/");
    let _lock = lock_settled(&root)?;
    let client = local_client(&root)?;
    let paths = list_secrets(&client)?;
    let rewrite =
        |path: &String| match with_retries(|deadline| client.patch::<IgnoredAny>(path, &json!({}), deadline))
        {
            Err(error) if error.is_not_found() => Ok(()),
            result => result.map(drop).context(format!("rewriting {path}")),
        };

    thread::scope(|scope| {
        let chunks = paths.chunks(paths.len().div_ceil(WRITER_COUNT).max(1));
        let writers: Vec<_> =
            chunks.map(|chunk| scope.spawn(|| chunk.iter().try_for_each(rewrite))).collect();
        writers
            .into_iter()
            .try_for_each(|writer| writer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })?;
    cli::verbose(format!("rewrote {} Secrets", paths.len()));
    steps.done("rewrite-secrets")?;
    Ok(Answer::Yes)
}

/// Returns the paths of all Secrets. They are listed before any is written, since a list expires in minutes.
fn list_secrets(client: &Client) -> cli::Result<Vec<String>> {
    let mut paths = Vec::new();
    let mut token = String::new();
    loop {
        let page_path =
            format!("/api/v1/secrets?limit={PAGE_SIZE}&continue={}", http_client::percent_encode(&token, ""));
        let page: SecretPage =
            with_retries(|deadline| client.get(&page_path, deadline)).context("listing the Secrets")?;
        paths.extend(page.items.into_iter().flatten().map(|Secret { metadata }| {
            format!("/api/v1/namespaces/{}/secrets/{}", metadata.namespace, metadata.name)
        }));
        token = page.metadata.continue_token;
        if token.is_empty() {
            return Ok(paths);
        }
    }
}

fn with_retries<T>(request: impl Fn(Instant) -> kubernetes::Result<T>) -> kubernetes::Result<T> {
    let retry = Retry::new(Duration::from_secs(1), Duration::from_secs(4)).max_attempts(MAX_ATTEMPTS);
    retry.run(|| request(Instant::now() + REQUEST_TIMEOUT))
}
