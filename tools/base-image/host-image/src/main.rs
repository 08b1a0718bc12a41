//! Builds a minimal, hardened Debian 13, and from it a bootable ISO file for each host that has `install`.
//!
//! The system is the same for all hosts. It runs from memory as the live system, and host-install(1) copies it to the disks.
//! Booting it writes nothing: every disk is read-only, and no array, file system or swap is activated. It only brings up the
//! host's network, and offers ssh. It boots on x86-64 with UEFI, also with Secure Boot.
//!
//! ```sh
//! $ sudo host-image platform.yaml
//! $ sudo host-image --rebuild --db vulns.db --policy scan-policy.yaml platform.yaml
//! ```
//!
//! ```console
//! $ host-image platform.yaml || echo "status $?"
//! host-image: reading the platform document: it has no section host_image
//! hint: add host_image: {authorized_keys: FILE}; see docs/base-images.md
//! status 2
//! ```
//!
//! # The system
//!
//! mmdebstrap installs Debian, node-prep(1) and os-harden(1) set it up, and os-audit(1) must then pass with the profile
//! kubernetes-node, except for the rules of `hardening.skip`. With `--policy`, img-scan(1) and scan-gate(1) must pass too.
//! The user of `defaults.ssh` has the keys of `host_image.authorized_keys`, no password, and sudo. There is no login on the
//! console.
//!
//! The system is built again if its settings have changed, and otherwise only with `--rebuild`. That needs root, and the
//! Debian packages mmdebstrap, squashfs-tools, dosfstools and mtools. An ISO file needs squashfs-tools, cpio and xorriso.
//!
//! # The network
//!
//! Each address of a host needs a router in `host_image.gateways`: one in its network, or for IPv6 a link-local one such as
//! `fe80::1`. The hosts need a name server, unless the mirrors and the time servers are all given by address. A router that no
//! host can use, a fourth name server and a link-local one are refused, since they would have no effect.
//!
//! # The host's key
//!
//! Each ISO file has a key for sshd that only its live system uses; the installed system makes its own. This machine trusts that
//! key until host-install(1) has finished, so the next installation needs a new file. Until then, any user who can read the file
//! and take the host's address can pass for the live system. So the file's name is random, and no secret is sent to that system.
//! Do not let the web server list the directory.
//!
//! # Files
//!
//! For `platform.yaml`, in `platform.hosts/` beside it:
//!
//! - `system/`: the system; `packages.ndjson`, `audit.ndjson` and `scan.ndjson` describe it
//! - `hosts/NAME/`: the record of a host's image, its key, and the state of its installation
//! - `NAME-RANDOM.iso`, unless `host_image.directory` names another place
//!
//! # Exit status
//!
//! 0 the images are there; 1 the audit or the scan has failed; 2 the document is invalid, or a program or root is missing;
//! 3 a step has failed, or another build runs.

mod iso;
mod system;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use cli::{Answer, Context, Error, Out, StepReporter};
use host_setup::Site;

#[derive(Parser)]
struct Args {
    /// Only these hosts [default: all that have `install`]
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    host: Vec<String>,
    /// Build the system again, with the current packages
    #[arg(long)]
    rebuild: bool,
    /// Scan the system, and refuse it unless it passes this policy of scan-gate
    #[arg(long, value_name = "FILE")]
    policy: Option<PathBuf>,
    /// Vulnerability database made by vulndb-build [default: that of img-scan]
    #[arg(long, value_name = "FILE", requires = "policy")]
    db: Option<PathBuf>,
    /// The platform document
    #[arg(value_name = "PLATFORM", default_value = cli::default_platform())]
    file: std::path::PathBuf,
}

fn main() -> ExitCode {
    cli::main(&cli::tool!(), run)
}

/// Fails unless all programs are there. Each is given as `PROGRAM` or `PROGRAM=PACKAGE`.
fn require(programs: &str) -> cli::Result<()> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let pairs = programs.split(' ').map(|entry| entry.split_once('=').unwrap_or((entry, entry)));
    let (names, mut packages): (Vec<_>, Vec<_>) = pairs
        .filter(|(name, _)| !std::env::split_paths(&path).any(|directory| directory.join(name).is_file()))
        .unzip();
    packages.dedup();
    if names.is_empty() {
        return Ok(());
    }

    Err(Error::invalid("building the image", format!("not in the PATH: {}", names.join(" ")))
        .hint(format!("install {}", packages.join(" "))))
}

fn run(args: &Args, out: &mut Out) -> cli::Result {
    let platform = cli::Input::File(args.file.clone()).parse_with_secrets(platform::parse)?;
    let site = &Site::new(platform, &args.file)?;
    let settings = system::Settings::new(site)?;
    let hosts = site.hosts(&args.host)?;
    if let Some((host, _)) = hosts
        .iter()
        .find(|(host, _)| (host.ssh.user.as_ref(), host.ssh.port) != (Some(&settings.user), settings.port))
    {
        let reason = format!("{} has another user or port than defaults.ssh, which the image has", host.name);
        return Err(Error::invalid("reading the platform document", reason));
    }

    host_setup::network::check(site, hosts.iter().map(|(host, _)| *host))?;
    require("ssh-keygen=openssh-client mksquashfs=squashfs-tools cpio xorriso")?;
    std::fs::create_dir_all(&site.directory).context(format!("creating {}", site.directory.display()))?;

    let _lock = files::Lock::acquire(&site.directory.join("lock")).context("waiting for another build")?;
    let mut steps = StepReporter::new(out);
    let system = match system::current(site, &settings).filter(|_| !args.rebuild) {
        Some(system) => system,
        None => match system::build(site, &settings, &args.file, &mut steps)? {
            Some(system) => system,
            None => return Ok(Answer::No),
        },
    };

    if !system.passes_scan(args.policy.as_deref(), args.db.as_deref(), &mut steps)? {
        return Ok(Answer::No);
    }
    for (host, install) in hosts {
        steps.out.emit(&iso::provide(site, &system, host, install)?)?;
    }
    Ok(Answer::Yes)
}
