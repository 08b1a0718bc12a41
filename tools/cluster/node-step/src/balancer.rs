//! Installs a balancer's files with lb-render and lb-apply, and brings its units into line with them.

use std::fs;
use std::path::Path;

use clap::Args as Group;
use cli::Context;
use files::Attributes;
use platform::Selinux;
use records::{Action, Change, FileRecord, Finding, Status};

use crate::step::{self, CA_CERTIFICATE, Result, Step, exists, pass_on_messages, read_file, text};

const WATCHER: &str = "bareplane-vipcheck";
/// It is never enabled: haproxy's drop-in wants it.
pub(crate) const ICMP_FILTER: &str = "bareplane-listeners";
/// The units, in the order in which they start.
pub(crate) const UNITS: [&str; 5] = ["bareplane-notify", WATCHER, ICMP_FILTER, "haproxy", "keepalived"];
/// The content that was last written to `load_balancing.ca_file`.
const WRITTEN_CA: &str = "/var/lib/bareplane/balancer-ca.crt";
const MASTER_SOCKET: &str = "/run/haproxy-master.sock";
const KEEPALIVED_PID: &str = "/run/keepalived.pid";

#[derive(Group)]
#[group(skip)]
pub(crate) struct Args {
    /// This host's name in the document
    name: String,
    /// The directory from which the units run Bareplane's commands [default: this command's]
    bin: Option<String>,
}

pub(crate) fn set_up(step: &mut Step, args: &Args) -> Result {
    let _lock = step.lock()?;
    let platform = step.required_platform()?;
    if let Some(settings) = platform.load_balancing.filter(|settings| settings.ca_file != CA_CERTIFICATE) {
        copy_ca(step, &settings.ca_file)?;
    }

    let bin = args.bin.clone().unwrap_or_else(|| step.commands.display().to_string());
    let render = [
        "lb-render",
        "--node",
        &args.name,
        "--current-sysctls",
        "/proc/sys",
        "--tools-dir",
        &bin,
        "--json",
        "-",
    ];

    let rendered = step.run(&render, step.document()?)?;
    pass_on_messages(&rendered, 0)?;
    let files: Vec<FileRecord> = step::records(&rendered.stdout);

    // A unit has a file or a drop-in. There is no watcher if keepalived runs the check itself.
    let is_rendered = |unit: &str| files.iter().any(|file| file.path.contains(&format!("/{unit}.service")));
    let drops_watcher = !is_rendered(WATCHER) && exists(&format!("/etc/systemd/system/{WATCHER}.service"));
    if is_rendered(ICMP_FILTER) && !step.has("nft") {
        cli::warn_with_hint(
            "without nft, haproxy may use a whole core while a listener's Service has no endpoints",
            "install the package nftables",
        );
    }

    let has_selinux = platform.defaults.selinux == Selinux::Configure;
    let options: Vec<_> =
        drops_watcher.then_some("--prune").into_iter().chain(has_selinux.then_some("--selinux")).collect();
    let input = text(&rendered.stdout);
    let plan = step.run(&[&["lb-apply", "plan"], &options[..]].concat(), &input)?;
    // lb-apply exits with 1 if changes are pending, and with a higher status if it fails.
    if !step.is_apply() && !plan.exit.success() {
        return step.pass_on(&plan);
    }

    pass_on_messages(&plan, 1)?;
    if !plan.exit.success() {
        if !is_rendered(ICMP_FILTER) && step.unit("is-active", ICMP_FILTER) {
            step.call(&["systemctl", "stop", ICMP_FILTER])?;
        }
        apply_files(step, &options, &input, drops_watcher)?;
    }

    let changed: Vec<_> =
        step::records::<Change>(&plan.stdout).into_iter().filter_map(|change| change.path).collect();
    for unit in UNITS.into_iter().filter(|unit| is_rendered(unit)) {
        if !step.unit("is-enabled", unit) {
            let link = format!("/etc/systemd/system/multi-user.target.wants/{unit}.service");
            step.change(&link, Action::Create, |step| step.call(&["systemctl", "-q", "enable", unit]))?;
        }
        // A unit whose file has changed keeps its old arguments until it is restarted.
        if changed.iter().any(|path| path.ends_with(&format!("/{unit}.service"))) {
            step.call(&["systemctl", "-q", "try-restart", unit])?;
        }
        if !step.unit("is-active", unit) {
            let path = format!("/run/systemd/units/{unit}");
            step.change(&path, Action::Update, |step| step.call(&["systemctl", "-q", "restart", unit]))?;
        }
    }

    Ok(())
}

/// Reloads the programs that verify the API servers, after a rotation has changed the cluster's CA.
pub(crate) fn reload_ca(step: &mut Step) -> Result {
    let _lock = step.lock()?;
    let Some(settings) = step.required_platform()?.load_balancing else { return Ok(()) };
    if settings.ca_file != CA_CERTIFICATE {
        copy_ca(step, &settings.ca_file)?;
        // The file must now have each certificate of the CA. Both texts are compared without whitespace.
        let [ca, own] = [CA_CERTIFICATE, &settings.ca_file]
            .map(|path| read_file(path).split_whitespace().collect::<String>());
        if step.is_apply()
            && !ca.split_inclusive("-----ENDCERTIFICATE-----").all(|certificate| own.contains(certificate))
        {
            return Err(step::Stop::Status(1));
        }
    }

    step.change("/run/systemd/units/haproxy", Action::Update, |step| {
        step.call(&["systemctl", "reload", "haproxy"])?;
        if step.unit("is-active", WATCHER) { step.call(&["systemctl", "restart", WATCHER]) } else { Ok(()) }
    })
}

/// Copies the cluster's CA to `load_balancing.ca_file`. A file that this step has not written is the user's, and stays.
fn copy_ca(step: &mut Step, path: &str) -> Result {
    let [ca, current, written] = [CA_CERTIFICATE, path, WRITTEN_CA].map(read_file);
    let compact = |text: &str| text.split_whitespace().collect::<String>();
    if (!current.is_empty() && compact(&current).contains(&compact(&ca)))
        || (ca.is_empty() && step.is_apply())
    {
        return Ok(());
    }

    if exists(path) && current != written {
        let why = format!("{path} does not hold the cluster's CA, so haproxy may reject the API servers");
        let finding = step.finding("ca-file", &why, &format!("add {CA_CERTIFICATE} to it, or remove it; if it has the issuer of that CA, add load_balancing.ca_file to `accept`"));
        if step.required_platform()?.accepts("load_balancing.ca_file") {
            return Ok(step.out.emit(&Finding { status: Status::Warn, ..finding })?);
        }
        return Err(finding.into());
    }

    step.change(path, if exists(path) { Action::Update } else { Action::Create }, |_| {
        for file in [path, WRITTEN_CA].map(Path::new) {
            file.parent().map(fs::create_dir_all).transpose().context("copying the CA")?;
            files::replace(file, ca.as_bytes(), &Attributes::mode(0o644)).context("copying the CA")?;
        }
        Ok(())
    })
}

/// Reloads daemons that run with our sockets. Others are restarted, keepalived only after haproxy.
fn apply_files(step: &mut Step, options: &[&str], files: &str, drops_watcher: bool) -> Result {
    if drops_watcher {
        step.call(&["systemctl", "-q", "disable", WATCHER])?;
    }

    let can_reload = exists(MASTER_SOCKET)
        && exists(KEEPALIVED_PID)
        && ["haproxy", "keepalived"].iter().any(|unit| step.unit("is-active", unit));
    let reload: &[&str] = if can_reload {
        &["--haproxy-master", MASTER_SOCKET, "--keepalived-pid", KEEPALIVED_PID]
    } else {
        &[]
    };

    let output = step.run(&[&["lb-apply", "apply"], options, reload].concat(), files)?;
    step.pass_on(&output)?;
    step.call(&["systemctl", "daemon-reload"])?;
    if !can_reload {
        step.call(&["systemctl", "stop", "keepalived"])?;
        step.call(&["systemctl", "restart", "haproxy"])?;
    }
    if drops_watcher && step.unit("is-active", WATCHER) {
        step.call(&["systemctl", "stop", WATCHER])?;
    }

    // A container cannot set all of them.
    if let Err(error) = step.read(&["sysctl", "-q", "-p", "/etc/sysctl.d/60-bareplane-lb.conf"]) {
        cli::warn(error.to_string());
    }
    Ok(())
}
