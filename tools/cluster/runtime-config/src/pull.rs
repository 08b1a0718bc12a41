//! Makes sure that a node has a new pause image before its configuration names it. Without that image, no
//! pod starts.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use cli::Context;
use node::Machine;
use process::RunOptions;

use crate::desired::DesiredConfig;
use crate::managed_files;

const TIMEOUT: Duration = Duration::from_mins(2);

/// Returns the reason why the image is missing and cannot be pulled, if so.
///
/// The CRI uses the running containerd's logins, proxy and mirrors. ctr then tries the proxy and mirrors of the document,
/// which may change together with the image.
pub(crate) fn failure(
    image: &str,
    registry_dir: &str,
    desired: &DesiredConfig,
) -> cli::Result<Option<String>> {
    let Err(cri_error) = cri::ensure_image(image, Instant::now() + TIMEOUT) else { return Ok(None) };
    let mut last_message = None;
    let mut ctr = |args: &[&str]| {
        let mut command = Command::new("ctr");
        command.args(args).envs(desired.proxy_variables.iter().cloned());
        let output = process::run(&mut command, &RunOptions::with_timeout(TIMEOUT)).ok()?;
        if !output.exit.success() {
            let messages = String::from_utf8_lossy(&output.stderr);
            last_message = Some(messages.lines().next_back().unwrap_or("no answer in time").to_owned());
        }
        if output.exit.success() { Some(output.stdout) } else { None }
    };

    let stored = ctr(&["--namespace=k8s.io", "images", "list", "--quiet"]).unwrap_or_default();
    if String::from_utf8_lossy(&stored).lines().any(|name| name == image) {
        return Ok(None);
    }

    let staged = tempfile::tempdir().context("staging the mirrors")?;
    let staged_dir = staged.path().to_string_lossy();
    let certificates =
        managed_files::certificates(&Machine::running(), desired, registry_dir).context("reading the CAs")?;
    for (path, text) in managed_files::registry_files(desired, &certificates, &staged_dir) {
        std::fs::create_dir_all(Path::new(&path).with_file_name(""))
            .and_then(|()| std::fs::write(path, text))
            .context("staging the mirrors")?;
    }

    let hosts_dir = if desired.has_hosts_files() { &staged_dir } else { registry_dir };
    let mut args = vec!["--namespace=k8s.io", "images", "pull", "--hosts-dir", hosts_dir];

    // Since 2.0, ctr leaves the pull to the daemon, which has the old proxy.
    if desired.release.major >= 2 {
        args.push("--local");
    }

    args.push(image);
    if ctr(&args).is_some() {
        return Ok(None);
    }

    let messages: Vec<_> = [cri_error.to_string()].into_iter().chain(last_message).collect();
    Ok(Some(messages.join("; ")))
}
