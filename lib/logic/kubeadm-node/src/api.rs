//! Gives drift checks access to the Kubernetes API.

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use kubeadm::{GetObject, InspectionScope};
use kubernetes::{Client, Config};

/// The local host and its API server.
pub const CLUSTER_SCOPE: InspectionScope = InspectionScope::Cluster(connect);

/// Total timeout for all requests of one check.
const TIMEOUT: Duration = Duration::from_secs(10);

fn connect(kubeconfig: &Path, server: SocketAddr) -> Result<GetObject, String> {
    let client = Config::load(kubeconfig)
        .and_then(|config| Client::new(&config.with_server(&format!("https://{server}"))))
        .map_err(|error| error.to_string())?;
    let deadline = Instant::now() + TIMEOUT;
    Ok(Box::new(move |path| {
        client
            .get(path, deadline)
            .or_else(|error| error.is_not_found().then(Default::default).ok_or_else(|| error.to_string()))
    }))
}
