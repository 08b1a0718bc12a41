//! Replaces all static pods of a control plane in one restart.
//!
//! kubeadm replaces one after another, and waits for each to appear in the API, which the kubelet cannot report while
//! the node's own etcd or API server is down. Its other phases run afterwards.

use std::net::TcpStream;
use std::time::{Duration, Instant, SystemTime};

use cli::{Context, Error};
use kubeadm::static_pod::{Manifest, PodError, StaticPod};
use kubeadm_options::poll;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::installation::Installation;
use crate::kubeadm_run::{MANIFEST_BACKUP, POD_TIMEOUT, TMP_DIR};
use crate::versions;

/// Time for the API server's last requests. After them it would wait for watches, which never end.
const GRACE_PERIOD: Duration = Duration::from_secs(10);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(5);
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
    members.voters().try_for_each(|member| {
        connect(&member.client_urls)?.check_quorum(Instant::now() + REQUEST_TIMEOUT).context(CONTEXT)
    })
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
    let result = stop(node, manifests, deadline).and_then(|()| start(node, manifests, deadline));
    // No pod stays stopped, whatever has failed.
    manifests.iter().try_for_each(|(pod, _)| pods.request_start(*pod)).context("starting the static pods")?;
    let Err(PodError::NotReady(failed, _)) = result else {
        return result.context("restarting the static pods");
    };
    // An etcd that works may have converted its data, so it stays.
    former.retain(|(pod, _)| *pod != StaticPod::Etcd || failed == StaticPod::Etcd);
    if let Err(error) = start(node, &former, Instant::now() + POD_TIMEOUT) {
        former
            .iter()
            .try_for_each(|(pod, manifest)| node.write(&pod.manifest_path(), manifest.as_bytes(), 0o600))?;
        cli::warn(format!("the former manifests do not start either: {error}"));
    }
    result.context(format!("starting the new static pods, so those of {backup} are back"))
}

fn stop(node: &Installation, manifests: &Manifests, deadline: Instant) -> Result<(), PodError> {
    let (pods, deadline) = (node.pods(), deadline.min(Instant::now() + POD_TIMEOUT));
    let all: Vec<_> = manifests.iter().map(|(pod, _)| *pod).collect();
    all.iter().filter(|pod| **pod != StaticPod::Etcd).try_for_each(|pod| pods.request_stop(*pod))?;
    if let Some(address) = node.api_server.as_ref().and_then(Manifest::api_address) {
        let closed = poll(deadline, || match TcpStream::connect_timeout(&address, REQUEST_TIMEOUT) {
            Ok(_) => Err(Error::unavailable("stopping the API server", "it still listens")),
            Err(_) => Ok(()),
        });
        if closed.is_ok()
            && let Err(PodError::StillRunning(pod)) =
                pods.wait_until_exited(StaticPod::ApiServer, Instant::now() + GRACE_PERIOD)
            && let Some(pid) = pods.process(pod).and_then(|process| i32::try_from(process.pid).ok())
        {
            let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
        }
    }
    let etcd = pods.process(StaticPod::Etcd).filter(|_| all.contains(&StaticPod::Etcd));
    pods.stop(&all, deadline)?;
    // The kubelet delays a new pod by ten seconds if it has not yet cleaned up after the former one.
    if let Some(directory) = etcd.map(|etcd| node.root.path("/var/lib/kubelet/pods").join(etcd.pod_uid)) {
        let pending = || Error::unavailable("stopping etcd", "its pod still exists");
        let _ =
            poll(
                Instant::now() + CLEANUP_TIMEOUT,
                || if directory.exists() { Err(pending()) } else { Ok(()) },
            );
    }
    Ok(())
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
    manifests.iter().try_for_each(|(pod, _)| wait(*pod))
}
