//! Audits an operating system against a hardening profile.
//!
//! It checks this machine, a folder or an image. Each finding names the file and line, the current and wanted
//! value, and the reason. To fix them, use os-harden(1).
//!
//! To check one rule in a folder:
//!
//! ```console
//! $ mkdir -p tree/etc && printf 'root:x:0:0::/root:/bin/sh\ntoor:x:0:0::/root:/bin/sh\n' > tree/etc/passwd
//! $ os-audit --root tree --only only-root-is-zero || echo "status $?"
//! os-audit: only-root-is-zero: /etc/passwd: any account with UID 0 is root
//! os-audit: failed: 1 problem
//! {"record":"finding","tool":"os-audit","target":"tree","check":"only-root-is-zero","status":"fail","severity":"critical","file":"/etc/passwd","line":2,"current":"toor is 0",[..]
//! {"record":"audit","target":"tree","place":"tree","profile":"minimal",[..]"fail":1,[..]
//! status 1
//! ```
//!
//! To see what os-harden would fix, to audit an image in CI, and to list the problems of this machine:
//!
//! ```sh
//! $ os-audit --root tree --profile kubernetes-node | os-harden plan --root tree
//! $ os-audit --image oci:build/base:1 --profile container --junit audit.xml
//! $ os-audit --profile kubernetes-node | jq -r 'select(.status == "fail") | [.check, .file, .current] | @tsv'
//! ```
//!
//! # Profiles
//!
//! - minimal: any machine with user logins
//! - kubernetes-node: a machine that runs a kubelet. It expects the settings of node-prep(1), and nothing
//!   that breaks kubelets, pod networks or volumes
//! - container: the inside of a container
//!
//! # Effective settings
//!
//! os-audit checks the value that is in effect after a boot, across all files involved. If nothing sets a
//! value, the default applies. It knows the layouts of Debian, Ubuntu, Rocky and its relatives, Amazon Linux and
//! Alpine:
//!
//! - sshd: the options of its unit or init script, then the first value of its files, with `Include` files in
//!   place. An exception in a `Match` block is a warning
//! - kernel parameters: the last value, in the order of systemd or of Alpine's init script. systemd reads
//!   `/etc/sysctl.conf` only through a link, which Debian 13 lacks. Some defaults come from `/boot/config-*`
//! - PAM: every service, with includes and vendor files. Arguments such as `minlen=`, `umask=` and `md5`
//!   override pwquality.conf and login.defs
//! - services: systemd units and presets, the runlevels of `OpenRC`, and System V links
//! - mounts: fstab, mount units, and the init system's own `/dev/shm`
//! - setuid and setgid programs: rpm or apk must record the bit for that path. dpkg records no modes, so there
//!   a package must own the file, and its name must be a usual one. Contents are not verified
//!
//! Rules that cannot be checked are `unknown`, which never passes: for example, with Dropbear, with runit, or if
//! they need a directory that you cannot read. Rules for software that is not installed are `not_applicable`.
//!
//! A module or a service that the host uses still fails its rule, but the finding says why it is in use, and has no
//! fix for os-harden: the driver of a mount or of fstab, automounts, NFS exports, Samba's shares, the local resolver.
//!
//! A value that is stricter than the rule passes: a umask with more bits, a mode with fewer, a subset of the
//! algorithms, a stricter `PermitRootLogin`.
//!
//! A folder is checked as if it were the root of the system. Mounted file systems are skipped, and the last
//! record names them. End-of-life dates come from os-release, from distro-info-data of the audited system or
//! of this machine, or from the release schedules of Alpine and Enterprise Linux.
//!
//! # Files of containers
//!
//! Images, container file systems and volumes are skipped. Their locations come from:
//!
//! - the configuration files, units and command lines of containerd, CRI-O, Docker, the kubelet, k3s, RKE2,
//!   k0s and microk8s, and their defaults
//! - `hostPath` and `local` volumes in the manifests on the node, and the mounts of existing containers
//! - links and bind mounts to any of these
//! - directory names such as `pvc-UID` and `io.containerd.*`
//!
//! System directories that a pod mounts, such as `/etc` or `/var/log`, are still checked. A `hostPath` volume
//! that only the API server knows, with no container on this node, is not recognized.
//!
//! # Rules
//!
//! `--rules` adds your own rules. A rule with the name of a built-in one replaces it.
//!
//! ```yaml
//! version: 1
//! rules:
//! - id: sshd-root-login
//!   for: [minimal]
//!   severity: high
//!   why: we log in as ourselves
//!   sshd: {keyword: PermitRootLogin, is: "no"}
//! - {id: banner, why: our lawyers want it, needs: /usr/sbin/sshd, content: {path: /etc/issue.net, is: present}}
//! - {id: swappiness, why: databases wait for swap, sysctl: {key: vm.swappiness, max: 10}}
//! ```
//!
//! A rule checks one of `file` (path, mode, owner, group; `shared_with` allows the group bits for one group
//! only; `skip` is `directories` or `empty-directories`), `content`, `setuid` (a list of allowed names and
//! paths, or `allow` with that list and `packaged` with the usual names for dpkg), `search`, `accounts`, `sshd`,
//! `sysctl`, `mount`, `module`, `service`, `package`, `setting`, `words`, `pam` (module, lacks), `sudo`
//! (`password` or `authenticate`), `sources` or `release`. Compare the
//! value with `is`, `min`, `max` or `without`. `set` is the value that os-harden writes, `default` the value
//! if nothing sets it. With `warn_only: true` the rule only warns; with `remediate: false` os-harden does not
//! fix it, and with `remediate_unless` not on a system that has one of these paths.
//! In the paths of `file` and `content`, `~/` is the home
//! directory of each user with a shell, except root.
//!
//! # Exit status
//!
//! 0 no problems found; 1 findings, or rules that could not be checked; 2 invalid rules or image, or no rule
//! applies; 3 a file could not be read or written: try again.

// `System` indexes the files of a host, a directory tree or an image, and `Facts` caches the data that
// several rules need. `checks::evaluate` applies each `Rule` to these facts and returns its findings.
mod checks;
mod facts;
mod rules;
mod system;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use ci_options::gate::{JunitArgs, TestCase};
use clap::Parser;
use cli::{Answer, ClockArgs, Context, Error, Input, Out};
use cluster_records::{Audit, AuditFinding};
use hardening::Files;
use oci::ImageLocation;
use records::Status;

use crate::facts::Facts;
use crate::rules::{Check, Profile, Rule};
use crate::system::System;

#[derive(Parser)]
struct Args {
    /// Check the system below DIR instead of this machine
    #[arg(long, value_name = "DIR", conflicts_with = "image")]
    root: Option<PathBuf>,
    /// Check an image: oci:DIR:NAME, oci-archive:FILE, docker-archive:FILE
    #[arg(long, value_name = "IMAGE")]
    image: Option<ImageLocation>,
    /// Profile to check against
    #[arg(long, value_enum, default_value = "minimal")]
    profile: Profile,
    /// Your own rules; may be repeated
    #[arg(long, value_name = "FILE")]
    rules: Vec<Input>,
    /// Check only these rules
    #[arg(long, value_name = "RULE", value_delimiter = ',')]
    only: Vec<String>,
    /// Skip these rules
    #[arg(long, value_name = "RULE", value_delimiter = ',')]
    skip: Vec<String>,
    #[command(flatten)]
    moment: ClockArgs,
    #[command(flatten)]
    junit: JunitArgs,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    args.junit.report("os-audit", |cases| audit(args, cases, out))
}

fn audit(args: &Args, cases: &mut Vec<TestCase>, out: &mut Out) -> cli::Result {
    let mut rules = load_rules(args)?;
    let (target, system) = open_system(args)?;

    // A new file must not break any file rule of the profile, so these are collected before the selection.
    let mut facts = Facts::new(&system, args.moment.time());
    for rule in &rules {
        if let Check::File(access) = &rule.check {
            facts.file_rules.push(access.clone());
        }
    }

    if !args.only.is_empty() {
        rules.retain(|rule| args.only.contains(&rule.id));
    }
    rules.retain(|rule| !args.skip.contains(&rule.id));

    let mut findings = Vec::new();
    for rule in &rules {
        findings.extend(checks::evaluate(rule, &target, &facts));
    }
    if let Some(root) = &args.root {
        add_root_to_fixes(&mut findings, root);
    }

    cases.extend(findings.iter().map(|result| TestCase::from(&result.finding)));
    for result in &findings {
        out.emit(result)?;
    }

    let summary = summarize(args, target, &facts, &findings);
    out.emit(&summary)?;

    if summary.not_applicable == findings.len() as u64 {
        return Err(not_a_system(&summary.target, "no rule applies here"));
    }

    let has_failures = findings.iter().any(|result| result.finding.is_failing());
    Ok(Answer::from(!has_failures))
}

/// Points the fixes that name os-harden at the audited folder, instead of this machine.
fn add_root_to_fixes(findings: &mut [AuditFinding], root: &Path) {
    let root = root.display().to_string();
    let fix = format!("`os-harden apply --root {}`", values::quoting::shell_word(&root));
    for result in findings {
        if result.finding.fix.as_deref() == Some(checks::HARDEN) {
            result.finding.fix = Some(fix.clone());
        }
    }
}

fn not_a_system(target: &str, reason: &str) -> Error {
    Error::invalid(format!("judging {target}"), reason).hint("is this the root folder of a system?")
}

/// Returns the rules of the selected profile. A user's rule replaces the built-in rule with the same ID.
fn load_rules(args: &Args) -> cli::Result<Vec<Rule>> {
    let mut rules = rules::parse(rules::BUILTIN_RULES)
        .map_err(|problems| Error::invalid_all("reading the rules", problems))?;
    rules.extend(rules::node_prep_rules());

    for input in &args.rules {
        for rule in input.parse_document(rules::parse)? {
            match rules.iter_mut().find(|existing| existing.id == rule.id) {
                Some(existing) => *existing = rule,
                None => rules.push(rule),
            }
        }
    }

    rules.retain(|rule| rule.profiles.contains(&args.profile));

    for name in args.only.iter().chain(&args.skip) {
        if rules.iter().all(|rule| rule.id != *name) {
            let reason = format!("the profile {} has no rule {name}", args.profile.name());
            return Err(Error::invalid("reading arguments", reason));
        }
    }
    Ok(rules)
}

/// Opens the system to audit, and returns it with its target name: the host name, or the tree or image as
/// given.
fn open_system(args: &Args) -> cli::Result<(String, System)> {
    if let Some(location) = &args.image {
        let context = format!("reading {location}");
        let image = location.open_image(None).context(&context)?;
        let system = System::from_image(&image).context(context)?;
        return Ok((location.to_string(), system));
    }

    if let Some(root) = &args.root {
        let name = root.display().to_string();
        let system = System::from_tree(root).context(format!("reading {name}"))?;
        // Unset values have their defaults, so an arbitrary directory would pass half of the rules.
        if !system.exists("/etc") && !system.exists("/usr") {
            return Err(not_a_system(&name, "there is no /etc in it, and no /usr"));
        }
        return Ok((name, system));
    }

    let name = cli::host_name(None)?;
    let system = System::from_host().context("reading this machine")?;
    Ok((name, system))
}

fn summarize(args: &Args, target: String, facts: &Facts, findings: &[AuditFinding]) -> Audit {
    let count_status =
        |status| findings.iter().filter(|result| result.finding.status == status).count() as u64;
    let distro = facts.release().ok().flatten();
    let root = args.root.as_ref().and_then(|root| root.canonicalize().ok());

    Audit {
        target,
        place: facts.system.origin,
        profile: args.profile.name().to_owned(),
        distro: distro.map(|os| os.name_and_version()),
        pass: count_status(Status::Pass),
        warn: count_status(Status::Warn),
        fail: count_status(Status::Fail),
        unknown: count_status(Status::Unknown),
        not_applicable: count_status(Status::NotApplicable),
        unseen: facts.system.skipped_dirs.clone(),
        root: root.map(|root| root.display().to_string()),
        machine_id_sha256: hardening::machine_id_sha256(facts.system),
    }
}
