//! The commands that a pod names in its annotations, and how they run in its container.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use cli::{Error, Result};
use serde::{Deserialize, Serialize};

use super::child::{Abort, Running};
use crate::claims::objects::Pod;

const BEFORE: &str = "bareplane/before-backup";
const AFTER: &str = "bareplane/after-backup";
const BACKUP: &str = "bareplane/backup-command";
pub(crate) const RESTORE: &str = "bareplane/restore-command";
const VOLUME: &str = "bareplane/backup-volume";
const CONTAINER: &str = "bareplane/backup-container";

/// The directory in which containerd has runc keep the kubelet's containers.
const RUNC_ROOT: &str = "/run/containerd/runc/k8s.io";
const HOOK_TIMEOUT: Duration = Duration::from_mins(10);

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Hooks {
    pub(crate) before: Option<Vec<String>>,
    pub(crate) after: Option<Vec<String>>,
    /// The command whose output is the backup, with the name of the pod's volume for which it stands.
    pub(crate) backup: Option<(Vec<String>, String)>,
    pub(crate) restore: Option<Vec<String>>,
    pub(crate) container: String,
}

impl Hooks {
    pub(crate) fn read(pod: &Pod) -> std::result::Result<Self, String> {
        let annotations = &pod.metadata.annotations;
        let command =
            |key: &str| match annotations.get(key).map(|text| serde_json::from_str::<Vec<String>>(text)) {
                None => Ok(None),
                Some(Ok(words)) if !words.is_empty() => Ok(Some(words)),
                Some(_) => Err(format!(r#"{key}: expected a JSON list such as ["sh", "-c", "…"]"#)),
            };

        let mut volumes: Vec<&str> = pod.claims().map(|(volume, _)| volume).collect();
        let mut backup = None;
        if let Some(words) = command(BACKUP)? {
            volumes.retain(|volume| annotations.get(VOLUME).is_none_or(|name| name == volume));
            let [volume] = volumes[..] else {
                return Err(format!(
                    "{VOLUME}: expected the name of the pod's volume that {BACKUP} backs up"
                ));
            };
            backup = Some((words, volume.to_owned()));
        }

        let mounting = pod.spec.containers.iter().find(|container| {
            container.volume_mounts.iter().any(|mount| volumes.contains(&mount.name.as_str()))
        });
        let default = mounting.or(pod.spec.containers.first()).map(|container| &container.name);
        let container = annotations.get(CONTAINER).or(default).cloned().unwrap_or_default();

        Ok(Self {
            before: command(BEFORE)?,
            after: command(AFTER)?,
            backup,
            restore: command(RESTORE)?,
            container,
        })
    }
}

/// A command for one container of this node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Exec {
    container_id: String,
    words: Vec<String>,
}

impl Exec {
    pub(crate) fn new(pod: &Pod, container: &str, words: &[String]) -> Result<Self> {
        let mut statuses = pod.status.container_statuses.iter().chain(&pod.status.init_container_statuses);
        let running = statuses.find(|status| {
            status.name == container && status.state.waiting.is_none() && status.state.terminated.is_none()
        });
        let Some(id) = running.and_then(|status| status.container_id.strip_prefix("containerd://")) else {
            let context = format!("running a command in {}", pod.metadata.name);
            return Err(Error::unavailable(context, format!("its container {container} does not run")));
        };
        Ok(Self { container_id: id.to_owned(), words: words.to_vec() })
    }

    pub(crate) fn has_container(&self) -> bool {
        std::path::Path::new(RUNC_ROOT).join(&self.container_id).exists()
    }

    /// The command gets the container's user, environment and limits, as with `kubectl exec`. A kubelet's credentials
    /// do not allow that request, and the data would pass through the API server.
    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new("runc");
        command.args(["--root", RUNC_ROOT, "exec", "--", &self.container_id]).args(&self.words);
        command
    }

    /// Runs a command before or after a backup.
    pub(crate) fn run_hook(&self, context: &str, abort: Abort) -> Result<()> {
        let mut command = self.command();
        command.stdin(Stdio::null()).stdout(Stdio::null());

        let deadline = Instant::now() + HOOK_TIMEOUT;
        let abort_or_time_out = || {
            if Instant::now() < deadline {
                abort()
            } else {
                Some("it has not ended in ten minutes".to_owned())
            }
        };
        Running::start(command, context)?.finish(&abort_or_time_out).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn hooks(annotations: &Value) -> std::result::Result<Hooks, String> {
        let claim = |name: &str| json!({"name": name, "persistentVolumeClaim": {"claimName": name}});
        let container = |name: &str| json!({"name": name, "volumeMounts": [{"name": name}]});
        let spec = json!({
            "volumes": [claim("logs"), claim("data")],
            "containers": [{"name": "proxy"}, container("logs"), container("data")],
        });
        Hooks::read(
            &serde_json::from_value(json!({"metadata": {"annotations": annotations}, "spec": spec})).unwrap(),
        )
    }

    #[test]
    fn a_backup_command_runs_in_the_container_with_its_volume() {
        let found = hooks(&json!({BACKUP: r#"["dump"]"#, VOLUME: "data"})).unwrap();

        assert_eq!(found.backup, Some((vec!["dump".to_owned()], "data".to_owned())));
        assert_eq!(found.container, "data");
    }

    #[test]
    fn a_backup_command_needs_exactly_one_claim() {
        for annotations in [json!({BACKUP: r#"["dump"]"#}), json!({BACKUP: r#"["dump"]"#, VOLUME: "dat"})] {
            assert!(hooks(&annotations).unwrap_err().starts_with(VOLUME));
        }
    }

    #[test]
    fn a_command_that_is_no_list_is_refused() {
        for text in ["sync", "[]", "['sync']"] {
            assert!(hooks(&json!({BEFORE: text})).unwrap_err().starts_with(BEFORE), "{text}");
        }
    }
}
