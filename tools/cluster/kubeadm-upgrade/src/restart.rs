//! Replaces all static pods of a control plane in one restart.
//!
//! kubeadm replaces one after another, and waits for each to appear in the API, which the kubelet cannot report while
//! the node's own etcd or API server is down. Its other phases run afterwards.

use std::time::{Duration, Instant, SystemTime};

use cli::{Context, Error};
use kubeadm::static_pod::{Manifest, PodError, StaticPod};

use crate::installation::Installation;
use crate::kubeadm_run::{MANIFEST_BACKUP, POD_TIMEOUT, TMP_DIR};
use crate::versions;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const MIN_ETCD_MEMBERS: usize = 3;

type Manifests = [(StaticPod, String)];

/// Checks that etcd keeps its quorum without this node's member. The others then hold the data, so the former
/// manifest is all that a rollback needs.
pub(crate) fn check_etcd(node: &Installation, manifests: &Manifests) -> cli::Result<()> {
    const CONTEXT: &str = "checking etcd";

    let Some((_, new)) = manifests.iter().find(|(pod, _)| *pod == StaticPod::Etcd) else { return Ok(()) };
    let new = yaml::parse(new).ok().map(|pod| Manifest::new(StaticPod::Etcd, pod.value.to_json()));
    let version = |manifest: Option<&Manifest>| versions::from_image(manifest?.image()?);
    if version(new.as_ref()) < version(node.etcd.as_ref()) {
        return Err(Error::invalid(CONTEXT, "it is newer than kubeadm's, and stays"));
    }

    let access = kubeadm::backup::etcd_access(&node.root).context(CONTEXT)?;
    let tls = etcd::Tls::from_files(access.ca.as_deref(), access.cert.as_deref().zip(access.key.as_deref()))
        .context(CONTEXT)?;
    let connect =
        |urls: &[String]| etcd::Client::new(urls.first().map_or("", String::as_str), &tls).context(CONTEXT);
    let members = connect(&access.endpoints)?.members(Instant::now() + REQUEST_TIMEOUT).context(CONTEXT)?;
    if members.voters().count() < MIN_ETCD_MEMBERS {
        return Err(Error::invalid(CONTEXT, "it has no quorum without this member"));
    }

    for member in members.voters() {
        connect(&member.client_urls)?.check_quorum(Instant::now() + REQUEST_TIMEOUT).context(CONTEXT)?;
    }
    Ok(())
}

/// Stops the pods, and starts them with these manifests. If one does not become ready, the former ones come back.
pub(crate) fn replace_pods(node: &Installation, manifests: &Manifests, deadline: Instant) -> cli::Result<()> {
    let pods = node.pods();
    let time = cli::rfc3339(SystemTime::now()).to_string().replace(['T', ':'], "-");
    let backup = format!("{TMP_DIR}/{MANIFEST_BACKUP}-{}", time.split(['.', 'Z']).next().unwrap_or_default());
    node.create_private_dir(&backup)?;

    let mut former = Vec::new();
    for (pod, _) in manifests {
        let manifest = pods.manifest_text(*pod).context("reading the manifests")?;
        node.write(&format!("{backup}/{}.yaml", pod.name()), manifest.as_bytes(), 0o600)?;
        former.push((*pod, manifest));
    }

    let all: Vec<_> = manifests.iter().map(|(pod, _)| *pod).collect();
    let result = pods
        .stop(&all, deadline.min(Instant::now() + POD_TIMEOUT))
        .and_then(|()| start(node, manifests, deadline));

    // No pod stays stopped, whatever has failed.
    manifests.iter().try_for_each(|(pod, _)| pods.request_start(*pod)).context("starting the static pods")?;
    let Err(PodError::NotReady(failed, _)) = result else {
        return result.context("restarting the static pods");
    };

    // An etcd that works may have converted its data, so it stays.
    former.retain(|(pod, _)| *pod != StaticPod::Etcd || failed == StaticPod::Etcd);
    if let Err(error) = start(node, &former, Instant::now() + POD_TIMEOUT) {
        for (pod, manifest) in &former {
            node.write(&pod.manifest_path(), manifest.as_bytes(), 0o600)?;
        }
        cli::warn(format!("the former manifests do not start either: {error}"));
    }
    result.context(format!("starting the new static pods, so those of {backup} are back"))
}

fn start(node: &Installation, manifests: &Manifests, deadline: Instant) -> Result<(), PodError> {
    let pods = node.pods();
    let wait = |pod| pods.wait_until_ready(pod, deadline.min(Instant::now() + POD_TIMEOUT));
    for (pod, manifest) in manifests {
        node.root.write_text(&pod.manifest_path(), manifest)?;
        pods.request_start(*pod)?;
        if *pod == StaticPod::Etcd {
            wait(*pod)?;
        }
    }

    for (pod, _) in manifests {
        wait(*pod)?;
    }
    Ok(())
}
