//! Collects what the backup of a control plane needs beside the etcd snapshot: the cluster's identity, the
//! PKI, the encryption keys, and the other files without which the API server does not start.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use archive::backup::{ClusterIdentity, Metadata, NodeFile};

use crate::NodeRoot;
use crate::static_pod::{Manifest, PodError, StaticPod, StaticPods};

/// The API server's flag for the keys of encryption at rest.
pub const ENCRYPTION_FLAG: &str = "--encryption-provider-config";
/// Endings of the API server's flags that name a file which it reads.
const INPUT_FLAG_ENDINGS: [&str; 5] = ["file", "-config", "-certificate", "-key", "-authority"];
/// Limit for one file; far above any key or policy.
const MAX_FILE_BYTES: u64 = 4 << 20;
const MAX_DIRECTORY_DEPTH: usize = 4;

type Result<T> = std::result::Result<T, PodError>;

/// The endpoints of a node's etcd, and the files to connect with.
#[derive(Clone, Debug)]
pub struct EtcdAccess {
    /// The client URLs.
    pub endpoints: Vec<String>,
    /// etcd's CA certificate.
    pub ca: Option<PathBuf>,
    /// The client certificate.
    pub cert: Option<PathBuf>,
    /// The client certificate's key.
    pub key: Option<PathBuf>,
}

/// Returns the API server's way to etcd, which works for a stacked and an external etcd alike.
pub fn etcd_access(node: &NodeRoot) -> Result<EtcdAccess> {
    let api_server = api_server_manifest(node)?;
    let file = |flag| api_server.flag_file(flag).map(|path| node.path(&path));
    let endpoints = api_server.flag("--etcd-servers").unwrap_or_default().split_terminator(',');
    Ok(EtcdAccess {
        endpoints: endpoints.map(str::to_owned).collect(),
        ca: file("--etcd-cafile"),
        cert: file("--etcd-certfile"),
        key: file("--etcd-keyfile"),
    })
}

/// Returns the identity of the node's cluster, without the facts whose files are missing or damaged.
pub fn cluster_identity(node: &NodeRoot) -> Result<ClusterIdentity> {
    let pods = StaticPods::new(node);
    let directory = pods.certificates_dir()?;
    let pins = |name: &str| -> Result<Vec<String>> {
        let pem = node.read_text(&format!("{directory}/{name}"))?.unwrap_or_default();
        let certificates = pki::x509::parse_certificates(pem.as_bytes()).unwrap_or_default();
        Ok(certificates.iter().map(pki::x509::Certificate::public_key_pin).collect())
    };

    let controller_manager = pods.manifest(StaticPod::ControllerManager)?;
    Ok(ClusterIdentity {
        name: controller_manager.and_then(|manifest| manifest.flag("--cluster-name").map(str::to_owned)),
        ca_pins: pins("ca.crt")?,
        etcd_ca_pins: pins("etcd/ca.crt")?,
    })
}

/// Describes the node for a backup. The caller adds the host's name and the time.
pub fn metadata(node: &NodeRoot) -> Result<Metadata> {
    let pods = StaticPods::new(node);
    let api_server = api_server_manifest(node)?;
    let etcd = pods.manifest(StaticPod::Etcd)?;
    let encryption_config = api_server.flag_file(ENCRYPTION_FLAG);
    if let (Some(path), None) = (api_server.flag(ENCRYPTION_FLAG), &encryption_config) {
        return Err(crate::Error::Invalid(format!(
            "the encryption keys in {path} are on no hostPath volume"
        ))
        .into());
    }

    Ok(Metadata {
        version: archive::backup::VERSION,
        cluster: cluster_identity(node)?,
        api_server_image: api_server.image().map(str::to_owned),
        etcd_image: etcd.as_ref().and_then(Manifest::image).map(str::to_owned),
        etcd_data_dir: etcd.and_then(|etcd| etcd.flag_file("--data-dir")),
        certificates_dir: pods.certificates_dir()?,
        encryption_config,
        ..Metadata::default()
    })
}

/// Reads the certificates directory and the files that the API server's flags name.
///
/// # Errors
/// Fails if the CA certificate or the encryption configuration is missing: such a backup would be of no use.
pub fn read_files(node: &NodeRoot, metadata: &Metadata) -> Result<Vec<NodeFile>> {
    let api_server = api_server_manifest(node)?;
    let mut paths = BTreeSet::from([format!("{}/ca.crt", metadata.certificates_dir)]);
    paths.extend(metadata.encryption_config.clone());
    list_files(node, &metadata.certificates_dir, MAX_DIRECTORY_DEPTH, &mut paths)?;

    // These files may name each other.
    list_files(node, platform::ApiServer::FILES_DIR, 0, &mut paths)?;
    let flags = api_server.args().filter_map(|arg| arg.split('=').next());
    let input_flags = flags.filter(|flag| {
        *flag != "--log-file" && INPUT_FLAG_ENDINGS.iter().any(|ending| flag.ends_with(ending))
    });
    paths.extend(
        input_flags.filter_map(|flag| api_server.flag_file(flag)).filter(|path| node.path(path).is_file()),
    );
    Ok(paths.into_iter().map(|path| read_file(node, path)).collect::<crate::Result<_>>()?)
}

fn api_server_manifest(node: &NodeRoot) -> Result<Manifest> {
    StaticPods::new(node).manifest(StaticPod::ApiServer)?.ok_or(PodError::NoManifest(StaticPod::ApiServer))
}

/// Adds the regular files below `directory`. Hidden ones are the temporary files of writers.
fn list_files(node: &NodeRoot, directory: &str, depth: usize, paths: &mut BTreeSet<String>) -> Result<()> {
    for name in node.list_directory(directory)?.iter().filter(|name| !name.starts_with('.')) {
        let path = format!("{directory}/{name}");
        match fs::metadata(node.path(&path)) {
            Ok(entry) if entry.is_dir() && depth > 0 => list_files(node, &path, depth - 1, paths)?,
            Ok(entry) if entry.is_file() && entry.len() <= MAX_FILE_BYTES => paths.extend([path]),
            _ => {}
        }
    }
    Ok(())
}

fn read_file(node: &NodeRoot, path: String) -> crate::Result<NodeFile> {
    let location = files::resolve_in_root(&node.path("/"), Path::new(&path))?;
    let content = files::read(&location, MAX_FILE_BYTES)?;
    let mode = fs::metadata(&location).map_or(0o600, |entry| entry.permissions().mode() & 0o777);
    Ok(NodeFile { path, mode, content })
}
