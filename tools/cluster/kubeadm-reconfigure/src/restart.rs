//! Replaces the files of a static pod or the kubelet, restarts it, and finds out whether it came back.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use cli::{Context, Error};
use kubeadm::Source;
use kubeadm::static_pod::{PodError, StaticPod, StaticPods};
use process::{RunOptions, StopSignal};
use serde::{Deserialize, Serialize};

use crate::journal::Files;
use crate::request::Request;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// Time for which a component must stay ready. The kubelet answers its probe before it validates everything.
const SETTLE_TIME: Duration = Duration::from_secs(3);
/// Number of starts after which a component that is not ready counts as crashing.
const MAX_STARTS: usize = 3;
/// The kubelet's first delay before it starts a container again, and a little more.
const SHORT_BACK_OFF: Duration = Duration::from_secs(12);
const DEFAULT_KUBELET_HEALTH_PORT: u64 = 10248;
const MAX_LOG_BYTES: u64 = 16 << 20;
const MAX_REASON_CHARS: usize = 400;

/// A program that a change restarts, in the order of restarting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Component {
    Kubelet,
    Etcd,
    ApiServer,
    ControllerManager,
    Scheduler,
}

impl Component {
    pub(crate) const ALL: [Self; 5] =
        [Self::Kubelet, Self::Etcd, Self::ApiServer, Self::ControllerManager, Self::Scheduler];

    /// Returns the component that reads the file of a source.
    pub(crate) fn reading(source: Source) -> Self {
        Self::ALL.into_iter().find(|component| component.sources().contains(&source)).unwrap_or(Self::Kubelet)
    }

    pub(crate) fn sources(self) -> &'static [Source] {
        match self {
            Self::Kubelet => &[Source::KubeletFlags, Source::KubeletConfig],
            Self::Etcd => &[Source::Etcd],
            Self::ApiServer => &[Source::ApiServer],
            Self::ControllerManager => &[Source::ControllerManager],
            Self::Scheduler => &[Source::Scheduler],
        }
    }

    pub(crate) fn pod(self) -> Option<StaticPod> {
        match self {
            Self::Kubelet => None,
            Self::Etcd => Some(StaticPod::Etcd),
            Self::ApiServer => Some(StaticPod::ApiServer),
            Self::ControllerManager => Some(StaticPod::ControllerManager),
            Self::Scheduler => Some(StaticPod::Scheduler),
        }
    }

    pub(crate) fn name(self) -> &'static str {
        self.pod().map_or("kubelet", StaticPod::name)
    }
}

/// The state of a component after its restart.
pub(crate) enum Outcome {
    Ready,
    /// Holds the component's last error, or else the failure of its probe.
    NotReady(String),
}

/// Restarts a component with these files. A pod is stopped first, so that it never reads some of each.
pub(crate) fn with_files(
    node: &Request,
    component: Component,
    files: &Files,
    timeout: Duration,
) -> cli::Result<Outcome> {
    if !node.is_live {
        return restore_without_waiting(node, component, files).map(|()| Outcome::Ready);
    }

    let stop = StopSignal::on_signals().context("catching signals")?;
    let Some(pod) = component.pod() else {
        write_files(node, component, files)?;
        return restart_kubelet(node, &stop, timeout);
    };

    let pods = StaticPods::new(&node.root);
    pods.stop(&[pod], Instant::now() + timeout).context(format!("stopping {}", pod.name()))?;
    let started_at = SystemTime::now();
    restore_without_waiting(node, component, files)?;

    // The kubelet deletes the logs of older containers, so they are counted as they appear.
    let mut logs = BTreeSet::new();
    let mut last_error = None;
    let outcome = wait_until_ready(&stop, timeout, || {
        let Err(error) = pods.check_ready(pod) else { return Probe::Ready };
        logs.extend(container_logs(node, pod, started_at));
        let newest_error =
            logs.iter().rev().find_map(|log| error_line(&files::read(log, MAX_LOG_BYTES).ok()?));
        last_error = newest_error.or(last_error.take());
        if logs.len() >= MAX_STARTS {
            Probe::Crashing(last_error.clone().unwrap_or_else(|| error.to_string()))
        } else {
            Probe::Waiting(error.to_string())
        }
    });
    outcome.ok_or_else(|| Error::unavailable(format!("starting {}", pod.name()), "interrupted"))
}

/// Brings the controller manager and the scheduler back after an outage of their API server.
///
/// A leader exits when it cannot renew its lease, and the kubelet doubles its delay with each exit, up to five minutes.
/// The rounds of a key rotation would leave a single control plane without both for that long. A restart of the
/// kubelet resets the delay.
pub(crate) fn end_back_off(node: &Request, timeout: Duration) -> cli::Result<()> {
    let pods = StaticPods::new(&node.root);
    let mut leaders = pods.installed().context("reading the manifests")?;
    leaders.retain(|pod| matches!(pod, StaticPod::ControllerManager | StaticPod::Scheduler));

    let wait = || {
        let deadline = Instant::now() + SHORT_BACK_OFF;
        leaders.iter().try_for_each(|pod| pods.wait_until_ready(*pod, deadline))
    };
    match wait() {
        // A pod without a process is waiting for the kubelet. One that runs, but is not ready, has another problem.
        Err(PodError::NotReady(..)) if leaders.iter().any(|pod| pods.process(*pod).is_none()) => {}
        Ok(()) | Err(PodError::NotReady(..)) => return Ok(()),
        Err(error) => return Err(error).context("waiting for the controller manager and the scheduler"),
    }

    cli::verbose("restarting the kubelet, which delays the controller manager or the scheduler");
    let stop = StopSignal::on_signals().context("catching signals")?;
    if let Outcome::NotReady(reason) = restart_kubelet(node, &stop, timeout)? {
        return Err(Error::unavailable("restarting the kubelet", reason));
    }

    // It may have been broken before, which is no reason to stop this change.
    wait().unwrap_or_else(|error| cli::warn(error.to_string()));
    Ok(())
}

/// Writes the files, and shows a stopped pod's manifest to the kubelet again.
pub(crate) fn restore_without_waiting(
    node: &Request,
    component: Component,
    files: &Files,
) -> cli::Result<()> {
    write_files(node, component, files)?;
    let Some(pod) = component.pod() else { return Ok(()) };
    StaticPods::new(&node.root).request_start(pod).context(format!("starting {}", pod.name()))
}

/// Writes the manifest last, since that starts the pod.
fn write_files(node: &Request, component: Component, files: &Files) -> cli::Result<()> {
    let manifest = component.pod().map(StaticPod::manifest_path);
    let mut files: Vec<_> = files.iter().collect();
    files.sort_by_key(|(path, _)| Some(*path) == manifest.as_ref());
    files.into_iter().try_for_each(|(path, content)| match content {
        Some(content) => node.root.write_text(path, content).context(format!("writing {path}")),
        None => node.remove(path),
    })
}

enum Probe {
    Ready,
    Waiting(String),
    Crashing(String),
}

/// Polls until the component has stayed ready, crashes, or the time is over; `None` after a signal.
fn wait_until_ready(
    stop: &StopSignal,
    timeout: Duration,
    mut probe: impl FnMut() -> Probe,
) -> Option<Outcome> {
    let deadline = Instant::now() + timeout;
    let mut ready_at = None;
    while !stop.is_requested() {
        match probe() {
            Probe::Ready if ready_at.get_or_insert_with(Instant::now).elapsed() >= SETTLE_TIME => {
                return Some(Outcome::Ready);
            }
            Probe::Ready => {}
            Probe::Waiting(_) if Instant::now() < deadline => ready_at = None,
            Probe::Waiting(reason) | Probe::Crashing(reason) => return Some(Outcome::NotReady(reason)),
        }
        stop.sleep(POLL_INTERVAL);
    }

    None
}

/// Returns the log files of the pod's containers that have run since a time: one for each start.
fn container_logs(node: &Request, pod: StaticPod, since: SystemTime) -> Vec<PathBuf> {
    let entries = |directory: PathBuf| fs::read_dir(directory).into_iter().flatten().flatten();
    let prefix = format!("kube-system_{}-", pod.name());
    entries(node.root.path("/var/log/pods"))
        .filter(|entry| entry.file_name().to_string_lossy().starts_with(&prefix))
        .flat_map(|entry| entries(entry.path().join(pod.name())))
        .filter(|log| log.metadata().and_then(|metadata| metadata.modified()).is_ok_and(|time| time > since))
        .map(|log| log.path())
        .filter(|log| log.extension().is_some_and(|extension| extension == "log"))
        .collect()
}

/// Returns the line of a log that most likely tells why the program exited, without the runtime's prefix.
fn error_line(log: &[u8]) -> Option<String> {
    let log = String::from_utf8_lossy(log);
    let markers = [
        "Error: ",
        "command failed",
        "Failed to start ",
        "flag provided but not defined",
        "invalid value",
        "\"fatal\"",
        "\"panic\"",
    ];

    let line = log.lines().rev().find(|line| markers.iter().any(|marker| line.contains(marker)))?;
    let message = [" stderr F ", " stdout F "]
        .iter()
        .find_map(|prefix| line.split_once(prefix))
        .map_or(line, |parts| parts.1);
    Some(message.chars().take(MAX_REASON_CHARS).collect())
}

fn restart_kubelet(node: &Request, stop: &StopSignal, timeout: Duration) -> cli::Result<Outcome> {
    let run = |program: &str, args: &[&str]| {
        let output = process::run(Command::new(program).args(args), &RunOptions::with_timeout(timeout));
        output.ok().filter(|output| output.exit.success()).map(|output| output.stdout)
    };
    let url = kubelet_probe_url(node)?;
    let client = http_client::Client::new(&http_client::Options::default()).context("probing the kubelet")?;
    let started_at = Instant::now();
    if run("systemctl", &["restart", "kubelet"]).is_none() {
        return Ok(Outcome::NotReady("`systemctl restart kubelet` failed".to_owned()));
    }

    let restart_count = || {
        let count =
            run("systemctl", &["show", "--property=NRestarts", "--value", "kubelet"]).unwrap_or_default();
        String::from_utf8_lossy(&count).trim().parse::<usize>().unwrap_or_default()
    };

    // systemd keeps the count if the unit was waiting for an automatic restart.
    let earlier_restarts = restart_count();
    let outcome = wait_until_ready(stop, timeout, || {
        let is_ready = match &url {
            Some(url) => {
                client.get(url, Instant::now() + PROBE_TIMEOUT).is_ok_and(|response| response.status() == 200)
            }
            None => run("systemctl", &["is-active", "kubelet"]).is_some(),
        };
        if is_ready {
            return Probe::Ready;
        }

        let reason = "it does not answer its health check".to_owned();
        if restart_count() + 1 >= earlier_restarts + MAX_STARTS {
            Probe::Crashing(reason)
        } else {
            Probe::Waiting(reason)
        }
    });

    match outcome {
        None => Err(Error::unavailable("starting the kubelet", "interrupted")),
        Some(Outcome::Ready) => Ok(Outcome::Ready),
        Some(Outcome::NotReady(reason)) => {
            let since = format!("--since=-{}s", started_at.elapsed().as_secs() + 1);
            let log = run("journalctl", &["--unit=kubelet", &since, "--output=cat"]).unwrap_or_default();
            Ok(Outcome::NotReady(error_line(&log).unwrap_or(reason)))
        }
    }
}

/// Returns the URL of the kubelet's health check; `None` if it is switched off.
fn kubelet_probe_url(node: &Request) -> cli::Result<Option<String>> {
    let context = "reading the kubelet's configuration";
    let config = node
        .root
        .read_yaml(&Source::KubeletConfig.file().unwrap_or_default())
        .context(context)?
        .unwrap_or_default();

    let mut flags = kubeadm::Settings::new();
    for (path, variable) in [
        (Source::KubeletFlags.file().unwrap_or_default().as_str(), "KUBELET_KUBEADM_ARGS"),
        ("/etc/default/kubelet", "KUBELET_EXTRA_ARGS"),
        ("/etc/sysconfig/kubelet", "KUBELET_EXTRA_ARGS"),
    ] {
        flags.extend(kubeadm::environment_flags(
            &node.root.read_text(path).context(context)?.unwrap_or_default(),
            variable,
        ));
    }

    let port =
        flags.get("--healthz-port").and_then(|port| port.parse().ok()).or(config["healthzPort"].as_u64());
    let address =
        flags.get("--healthz-bind-address").map(String::as_str).or(config["healthzBindAddress"].as_str());
    let host = match address {
        None | Some("0.0.0.0" | "::") => "127.0.0.1".to_owned(),
        Some(address) if address.contains(':') => format!("[{address}]"),
        Some(address) => address.to_owned(),
    };

    if port == Some(0) {
        return Ok(None);
    }
    Ok(Some(format!("http://{host}:{}/healthz", port.unwrap_or(DEFAULT_KUBELET_HEALTH_PORT))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_error_among_the_lines_of_a_log() {
        let log = b"2026-01-01T00:00:00Z stderr F flag provided but not defined: -x\n2026-01-01T00:00:00Z stderr F Usage:\n";
        assert_eq!(error_line(log).unwrap(), "flag provided but not defined: -x");
        assert_eq!(error_line(b"2026-01-01T00:00:00Z stderr F I0101 serving\n"), None);
    }

    #[test]
    fn readiness_that_does_not_last_is_a_failure() {
        let stop = StopSignal::on_signals().unwrap();
        let mut probes =
            [Probe::Ready, Probe::Waiting("exited".into()), Probe::Crashing("bad flag".into())].into_iter();
        let outcome = wait_until_ready(&stop, Duration::from_mins(1), || probes.next().unwrap());
        assert!(matches!(outcome, Some(Outcome::NotReady(reason)) if reason == "bad flag"));
    }
}
