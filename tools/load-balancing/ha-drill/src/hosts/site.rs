//! Reaches the hosts through ssh-fan, and checks them with `bareplane status`.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use cli::{Context, Error};
use platform::Platform;
use process::RunOptions;
use records::{Finding, Status};
use serde::Deserialize;
use serde::de::DeserializeOwned;

const TIMEOUT: Duration = Duration::from_mins(1);
/// The areas of `bareplane status` that take over from a lost host.
const VITAL_AREAS: [&str; 4] = ["hosts", "balancers", "etcd", "nodes"];
/// Fails while a flow holds the cluster's lock.
const CHECK_LOCK: &str = r#"lock=/run/bareplane/cluster.lock
[ ! -e $lock ] || flock -n $lock true || { echo "the cluster is being changed: $(cat $lock)" >&2; exit 1; }"#;

pub(super) struct Site<'a> {
    pub(super) platform: &'a Platform,
    pub(super) document: &'a Path,
}

#[derive(Deserialize)]
struct SshResult {
    host: String,
    error: Option<String>,
    reason: Option<String>,
    stderr: Option<String>,
}

#[derive(Deserialize)]
struct AreaStatus {
    area: String,
    status: Status,
}

impl Site<'_> {
    /// Runs a shell script as root on these hosts.
    pub(super) fn run_script(&self, hosts: &[&str], script: &str, args: &[&str]) -> cli::Result<()> {
        let selected = self.platform.hosts.iter().filter(|host| hosts.contains(&host.name.as_str()));
        let entries = selected.map(|host| self.platform.host_entry(host));
        let input = entries.map(|entry| serde_json::json!(entry).to_string() + "\n").collect();
        let line = ["sh", "-ec", script, "sh"]
            .iter()
            .chain(args)
            .map(|word| values::quoting::shell_word(word))
            .collect::<Vec<_>>();
        let output =
            run("ssh-fan", &["run", "-q", "--host-timeout", "30s", "--raw", "--", &line.join(" ")], input)?;
        let Some(failed) = records::<SshResult>(&output).find(|result| result.error.is_some()) else {
            return Ok(());
        };
        let message = failed.stderr.and_then(|text| text.lines().next_back().map(str::to_owned));
        Err(Error::unavailable(failed.host, message.or(failed.reason).or(failed.error).unwrap_or_default()))
    }

    /// Fails if a vital area has a problem, or a flow is changing the cluster.
    pub(super) fn check_health(&self) -> cli::Result<()> {
        let args = ["status", "--format", "json", "--timeout", "30s", "--", &self.document.to_string_lossy()];
        let output = run("bareplane", &args, String::new())?;
        let healthy: Vec<_> = records::<AreaStatus>(&output)
            .filter(|area| !matches!(area.status, Status::Fail | Status::Unknown))
            .collect();
        if let Some(area) = VITAL_AREAS.iter().find(|name| healthy.iter().all(|area| area.area != **name)) {
            let worst = records::<Finding>(&output)
                .next()
                .map(|finding| format!("{}: {}", finding.target, finding.why));
            return Err(Error::unavailable(
                format!("the status of {area} is bad"),
                worst.unwrap_or_default(),
            ));
        }

        let planes: Vec<_> = self.platform.control_planes().map(|host| host.name.as_str()).collect();
        self.run_script(&planes, CHECK_LOCK, &[])
    }
}

fn records<T: DeserializeOwned>(output: &str) -> impl Iterator<Item = T> {
    output.lines().filter_map(|line| serde_json::from_str(line).ok())
}

/// Runs one of Bareplane's commands, from this command's directory if it is there, and returns its records.
fn run(name: &str, args: &[&str], input: String) -> cli::Result<String> {
    let sibling =
        std::env::current_exe().ok().map(|path| path.with_file_name(name)).filter(|path| path.exists());
    let options = RunOptions {
        input: input.into_bytes(),
        max_output_bytes: 64 << 20,
        ..RunOptions::with_timeout(TIMEOUT)
    };

    let context = format!("running {name}");
    let output = process::run(Command::new(sibling.unwrap_or_else(|| name.into())).args(args), &options)
        .invalid(&context)
        .map_err(|error| error.hint("install the area cluster"))?;
    if output.stdout.is_empty() {
        return Err(Error::invalid(context, String::from_utf8_lossy(&output.stderr).trim()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
