//! Proves a backup: restores it into a scratch etcd, and reads its Secrets through an API server with its keys.
//!
//! Both servers run in a network namespace with loopback alone, so they can reach neither the cluster nor a webhook.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use archive::backup::Archive;
use cli::{Context, Error, Out, StepReporter};
use kubeadm_node::{Node, poll};
use nix::sched::{CloneFlags, unshare};
use records::host_files::RESTORE_TEST_DIR;
use records::{Finding, Rule, Severity, Status};
use serde::de::IgnoredAny;
use serde_json::json;

use crate::backup::Backup;
use crate::image::{self, MountedImage, run_program};

const ETCD_URL: &str = "http://127.0.0.1:2379";
/// Nothing else can reach the server.
const TOKEN: &str = "restore-test";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// An API server that cannot decrypt the Secrets never answers for them.
const READ_TIMEOUT: Duration = Duration::from_mins(2);

const SECRETS: Rule = Rule::new(
    "kubeadm-restore",
    "secrets",
    Severity::Critical,
    "the backup's Secrets cannot be read with its keys",
)
.fix("take a new backup with `cluster-backup`, and test that; the keys of a KMS provider are in no backup");

/// A server that ends with this process, however that ends.
struct Server(Child);

impl Server {
    fn start(program: &Path, args: &[String], name: &str) -> cli::Result<Self> {
        let context = format!("starting {name}");
        let log = File::create(scratch(&format!("{name}.log"))).context(&context)?;
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "--"]).arg(program).args(args);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn().map(Self).context(context)
    }

    /// Returns the end of the log if the server has exited.
    fn failure(&mut self, name: &str) -> Option<String> {
        let has_exited = matches!(self.0.try_wait(), Ok(Some(_)));
        if !has_exited {
            return None;
        }

        let log = fs::read_to_string(scratch(&format!("{name}.log"))).unwrap_or_default();
        Some(format!(
            "{name} has exited: {:.300}",
            log.lines().rfind(|line| !line.trim().is_empty()).unwrap_or_default()
        ))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn scratch(name: &str) -> String {
    format!("{RESTORE_TEST_DIR}/{name}")
}

pub(crate) fn run(node: &Node, backup: &Backup, deadline: Instant, out: &mut Out) -> cli::Result {
    backup.verify()?;
    let archive = backup.archive.as_ref().ok_or_else(|| {
        Error::invalid("testing the backup", "a plain snapshot has no keys")
            .hint("choose a backup of `etcd-check backup`")
    })?;

    // A killed run leaves the directory behind.
    fs::remove_dir_all(RESTORE_TEST_DIR).ok();
    node.create_private_dir(RESTORE_TEST_DIR)?;
    let finding = rehearse(node, backup, archive, deadline, &mut StepReporter::new(out));
    fs::remove_dir_all(RESTORE_TEST_DIR).context(format!("removing {RESTORE_TEST_DIR}"))?;
    out.emit_findings([finding?])
}

fn rehearse(
    node: &Node,
    backup: &Backup,
    archive: &Archive,
    deadline: Instant,
    steps: &mut StepReporter,
) -> cli::Result<Finding> {
    let mount = |image: &Option<String>, name: &str| {
        let missing = || Error::invalid("testing the backup", format!("it names no image of {name}"));
        MountedImage::mount(
            image.as_deref().ok_or_else(missing)?,
            &format!("/run/bareplane-test-{name}"),
            deadline,
        )
    };

    let etcd_image = mount(&archive.metadata.etcd_image, "etcd")?;
    let api_image = mount(&archive.metadata.api_server_image, "kube-apiserver")?;
    let snapshot = scratch("etcd.db");
    let copy = || io::copy(&mut backup.snapshot()?, &mut File::create(&snapshot)?);
    copy().context(format!("writing {snapshot}"))?;

    let words = |words: &[&str]| words.iter().map(OsString::from).collect::<Vec<_>>();
    let restore = words(&["snapshot", "restore", &snapshot, "--data-dir", &scratch("etcd")]);
    run_program(&etcd_image.program(&image::ETCDUTL)?, &restore, deadline)?;
    steps.done("restore")?;

    unshare(CloneFlags::CLONE_NEWNET).map_err(io::Error::from).context("creating a network namespace")?;
    run_program(Path::new("ip"), &words(&["link", "set", "lo", "up"]), deadline)?;
    let etcd_args = [
        format!("--data-dir={}", scratch("etcd")),
        format!("--listen-client-urls={ETCD_URL}"),
        format!("--advertise-client-urls={ETCD_URL}"),
        // The cluster's own etcd may share the disk.
        "--unsafe-no-fsync".into(),
    ];

    let mut etcd = Server::start(&etcd_image.program(&["etcd"])?, &etcd_args, "etcd")?;
    let mut api = Server::start(
        &api_image.program(&["kube-apiserver"])?,
        &api_server_args(node, archive)?,
        "kube-apiserver",
    )?;
    // An outer error is retried. The exit of a server is an inner error, so that it ends the wait at once.
    let count = poll(deadline.min(Instant::now() + READ_TIMEOUT), || {
        match etcd.failure("etcd").or_else(|| api.failure("kube-apiserver")) {
            Some(reason) => Ok(Err(reason)),
            None => count_secrets().map(Ok),
        }
    });

    if let Some(reason) = process::requested_reason() {
        return Err(Error::unavailable("testing the backup", reason));
    }

    let (status, why, current) = match count.unwrap_or_else(|error| Err(error.to_string())) {
        Ok(0) => (
            Status::Warn,
            "the backup restores, but has no Secret on which to try its keys",
            "0 Secrets".to_owned(),
        ),
        Ok(count) => (
            Status::Pass,
            "the backup restores, and an API server with its keys reads all Secrets",
            format!("{count} Secrets"),
        ),
        Err(reason) => {
            return Ok(SECRETS.finding(&archive.metadata.created_at, Status::Fail).with_current(reason));
        }
    };

    Ok(Finding {
        why: why.into(),
        fix: None,
        ..SECRETS.finding(&archive.metadata.created_at, status).with_current(current)
    })
}

/// Writes the files that the API server needs, and returns its arguments.
fn api_server_args(node: &Node, archive: &Archive) -> cli::Result<Vec<String>> {
    let extract = |path: &str, name: &str| {
        let file = archive
            .file(path)
            .ok_or_else(|| Error::invalid("testing the backup", format!("it lacks {path}")))?;
        node.write(&scratch(name), &file.content, 0o600).map(|()| scratch(name))
    };
    let key = extract(&format!("{}/sa.key", archive.metadata.certificates_dir), "sa.key")?;
    node.write(&scratch("tokens"), format!("{TOKEN},test,test,system:masters\n").as_bytes(), 0o600)?;

    let kubeconfig = json!({"current-context": "a", "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
        "clusters": [{"name": "a", "cluster": {"server": "https://127.0.0.1:6443", "certificate-authority": scratch("apiserver.crt")}}],
        "users": [{"name": "a", "user": {"token": TOKEN}}]});
    node.write(&scratch("kubeconfig"), kubeconfig.to_string().as_bytes(), 0o600)?;

    let mut args = vec![
        format!("--etcd-servers={ETCD_URL}"),
        // The backup's own certificate may have expired.
        format!("--cert-dir={RESTORE_TEST_DIR}"),
        format!("--token-auth-file={}", scratch("tokens")),
        format!("--service-account-key-file={key}"),
        format!("--service-account-signing-key-file={key}"),
        "--service-account-issuer=https://127.0.0.1".into(),
        "--bind-address=127.0.0.1".into(),
        "--advertise-address=192.0.2.1".into(),
        "--endpoint-reconciler-type=none".into(),
    ];

    let network = &node.platform.network;
    args.extend(network.service_cidr.map(|cidr| format!("--service-cluster-ip-range={cidr}")));
    args.extend(
        node.platform
            .cluster
            .api_server
            .flags
            .get("etcd-prefix")
            .map(|prefix| format!("--etcd-prefix={prefix}")),
    );

    if let Some(path) = &archive.metadata.encryption_config {
        args.push(format!("{}={}", kubeadm::backup::ENCRYPTION_FLAG, extract(path, "encryption.yaml")?));
    }
    Ok(args)
}

/// The API server decrypts each Secret to list it. Their content is not kept.
fn count_secrets() -> cli::Result<usize> {
    let client = kubernetes::Config::load(Path::new(&scratch("kubeconfig")))
        .and_then(|config| kubernetes::Client::new(&config));
    let secrets = client.and_then(|client| {
        client.list::<IgnoredAny>("/api/v1/secrets", "", Instant::now() + REQUEST_TIMEOUT)
    });
    Ok(secrets.unavailable("reading the Secrets")?.len())
}
