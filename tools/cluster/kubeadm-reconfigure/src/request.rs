//! The options of check, plan and apply, and the [`Request`] that they make.

use std::ops::Deref;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use cli::{Context, Error, Input};
use kube_options::kubeadm::ConfigArgs;
use kubeadm::encryption::Keyring;
use kubeadm::{DesiredSettings, InitOptions, InspectionScope, NodeChecker, NodeRoot, Stage};
use kubeadm_node::Node;
use platform::{Encryption, Role};
use records::{Finding, Severity, Status};

pub(crate) const TOOL: &str = "kubeadm-reconfigure";
const MAX_KEYRING_BYTES: u64 = 1 << 20;

#[derive(Args)]
pub(crate) struct NodeArgs {
    /// This machine's name in the platform document [default: its hostname]
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    /// Use DIR as the root directory (kubeadm's --rootfs)
    #[arg(long, value_name = "DIR", default_value = "/")]
    root: PathBuf,
    /// Change only the node's files, or only the cluster's objects
    #[arg(long, value_name = "PART")]
    only: Option<Scope>,
    #[command(flatten)]
    config: ConfigArgs,
    /// Install these encryption keys, from `next-keys`
    #[arg(long, value_name = "FILE")]
    encryption_config: Option<PathBuf>,
    /// Let --encryption-config remove keys; only after `rewrite-secrets`
    #[arg(long, requires = "encryption_config")]
    prune: bool,
    /// Remove settings that the documents never had
    #[arg(long)]
    force: bool,
    /// Omit the findings that `apply` cannot fix, unless they forbid it
    #[arg(long)]
    ignore_findings: bool,
    /// The kubeadm program to run
    #[arg(long, value_name = "PROGRAM", default_value = "kubeadm")]
    kubeadm: PathBuf,
    /// The platform document; standard input if `-`
    #[arg(default_value = "-")]
    file: Input,
}

/// One of the two halves of a reconfiguration.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Scope {
    Node,
    Cluster,
}

/// New encryption keys for a control plane.
pub(crate) struct KeyRequest {
    pub(crate) keyring: Keyring,
    pub(crate) may_remove_keys: bool,
}

/// The options that a node should follow, beside its platform document.
pub(crate) struct Request {
    pub(crate) node: Node,
    pub(crate) kubeadm: PathBuf,
    pub(crate) new_keys: Option<KeyRequest>,
    pub(crate) is_forced: bool,
    pub(crate) ignores_findings: bool,
    options: InitOptions,
    only: Option<Scope>,
}

impl Deref for Request {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl NodeArgs {
    pub(crate) fn resolve(&self) -> cli::Result<Request> {
        let node = kube_options::kubeadm::open_node(&self.file, self.host.as_deref(), &self.root)?;
        if self.only == Some(Scope::Cluster) && !(node.is_live && node.host.has_role(Role::ControlPlane)) {
            return Err(Error::invalid("reading arguments", "--only cluster needs a running control plane"));
        }

        let keyring = self.encryption_config.as_deref().map(read_keyring).transpose()?;
        if matches!(keyring, Some(None)) {
            return Err(Error::invalid("reading --encryption-config", "the file is empty"));
        }

        Ok(Request {
            node,
            kubeadm: self.kubeadm.clone(),
            new_keys: keyring.flatten().map(|keyring| KeyRequest { keyring, may_remove_keys: self.prune }),
            is_forced: self.force,
            ignores_findings: self.ignore_findings,
            options: self.config.resolve()?,
            only: self.only,
        })
    }
}

/// Reads a file of `export-keys` or `next-keys`; `None` if it is empty.
pub(crate) fn read_keyring(path: &Path) -> cli::Result<Option<Keyring>> {
    let text = files::read(path, MAX_KEYRING_BYTES).context("reading the encryption keys")?;
    let keyring = if text.is_empty() { None } else { Some(Keyring::parse(&String::from_utf8_lossy(&text))) };
    keyring.transpose().context(format!("reading {}", path.display()))
}

impl Request {
    pub(crate) fn is_control_plane(&self) -> bool {
        self.host.has_role(Role::ControlPlane)
    }

    pub(crate) fn has_scope(&self, scope: Scope) -> bool {
        let is_possible = scope == Scope::Node || (self.is_live && self.is_control_plane());
        is_possible && self.only.is_none_or(|only| only == scope)
    }

    pub(crate) fn inspection_scope(&self) -> InspectionScope {
        if self.is_live { InspectionScope::Host } else { InspectionScope::Tree }
    }

    pub(crate) fn checker(&self) -> NodeChecker<'_> {
        NodeChecker::new(TOOL, &self.platform, &self.host)
    }

    /// Returns whether the node has joined in its role, and adds a critical finding if not.
    pub(crate) fn check_stage(&self, view: &NodeRoot, checker: &mut NodeChecker) -> cli::Result<bool> {
        let (expected_stage, role) = if self.is_control_plane() {
            (Stage::ControlPlane, "control plane")
        } else {
            (Stage::Worker, "worker")
        };
        let has_joined = view.stage().context("looking at /etc/kubernetes")? == expected_stage;
        if !has_joined {
            refuse(checker, "stage", format!("this machine has not joined as a {role}"))
                .file("/etc/kubernetes")
                .fix("`kubeadm-join check` tells what is here");
        }

        Ok(has_joined)
    }

    /// Returns the settings of the documents, with `encryption` in place of `cluster.encryption`. During a
    /// rotation the API server's flag follows its keys, not the document.
    pub(crate) fn desired(
        &self,
        view: &NodeRoot,
        encryption: Option<Encryption>,
    ) -> cli::Result<DesiredSettings> {
        let mut platform = self.platform.clone();
        platform.cluster.encryption = encryption;
        let desired = if self.is_control_plane() {
            DesiredSettings::for_init(&platform, &self.host, &self.options, view)
        } else {
            DesiredSettings::for_join(&platform, &self.host, &self.options, None, view)
        };
        desired.context("reading the settings")
    }
}

/// Adds a finding that forbids `apply`.
pub(crate) fn refuse<'a>(
    checker: &'a mut NodeChecker,
    check: &str,
    reason: impl Into<String>,
) -> &'a mut Finding {
    let finding = checker.add_finding(check, Status::Fail, reason);
    finding.severity = Severity::Critical;
    finding
}
