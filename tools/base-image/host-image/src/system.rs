//! Builds the system that all hosts share.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use cli::{Context, Error, Result, StepReporter};
use host_setup::{Site, run};
use platform::Role;
use platform::install::IMAGE_PACKAGES;
use records::Finding;
use serde::Serialize;

const SUITE: &str = "trixie";
const MAX_AGE: Duration = Duration::from_hours(30 * 24);
const BEFORE_PACKAGES: &str = include_str!("../templates/before-packages.sh");
const CUSTOMIZE: &str = include_str!("../templates/customize.sh");
const PACK: &str = include_str!("../templates/pack.sh");

/// All that the system follows from, apart from the day of its build.
#[derive(Serialize)]
pub(crate) struct Settings {
    release: &'static str,
    pub(crate) user: String,
    pub(crate) port: u16,
    keys: String,
    sources: Vec<String>,
    packages: Vec<String>,
    skipped_rules: Vec<String>,
}

impl Settings {
    pub(crate) fn new(site: &Site) -> Result<Self> {
        let image = site.image_settings()?;
        let ssh = &site.platform.defaults.ssh;
        let context = "reading host_image.authorized_keys";
        let no_user = || {
            Error::invalid("reading the platform document", "the image needs a user")
                .hint("add defaults: {ssh: {user: root}}, or another user with sudo: true")
        };
        let user = ssh.user.clone().ok_or_else(no_user)?;

        let keys =
            cli::Input::File(image.authorized_keys.clone().into()).read_text(1 << 20)?.replace('\r', "");
        if keys.contains("PRIVATE KEY")
            || run(Command::new("ssh-keygen").args(["-lf", "-"]), keys.as_bytes()).is_err()
        {
            return Err(Error::invalid(context, "expected only public keys of ssh")
                .hint("name a file such as id_ed25519.pub"));
        }

        let mirror = image.mirror.as_deref().unwrap_or("http://deb.debian.org/debian");
        let security = image.security_mirror.as_deref().unwrap_or("http://deb.debian.org/debian-security");
        Ok(Self {
            release: env!("CARGO_PKG_VERSION"),
            user,
            port: ssh.port,
            keys,
            sources: [(mirror, ""), (security, "-security")]
                .map(|(url, suffix)| format!("deb {url} {SUITE}{suffix} main non-free-firmware"))
                .into(),
            packages: IMAGE_PACKAGES.split(' ').map(str::to_owned).chain(image.packages.clone()).collect(),
            skipped_rules: site.platform.hardening.clone().map_or_default(|hardening| hardening.skip),
        })
    }

    fn digest(&self) -> String {
        files::sha256_hex(serde_json::json!(self).to_string().as_bytes())
    }
}

pub(crate) struct System {
    /// Has `root.squashfs`, `vmlinuz`, `initrd` and `efi.img`.
    pub(crate) directory: PathBuf,
    pub(crate) sha256: String,
}

/// Returns the system of an earlier run, if it has these settings.
pub(crate) fn current(site: &Site, settings: &Settings) -> Option<System> {
    let directory = site.directory.join("system");
    let stamp = directory.join("digests");
    // `build` writes the digest of the settings into this file, and then that of `root.squashfs`.
    let sha256 = fs::read_to_string(&stamp).ok()?.strip_prefix(&settings.digest())?.trim().to_owned();
    if fs::metadata(stamp).ok()?.modified().ok()?.elapsed().is_ok_and(|age| age > MAX_AGE) {
        cli::warn_with_hint("the system is over a month old, and lacks the updates since", "--rebuild");
    }
    Some(System { directory, sha256 })
}

/// Runs a gate of ours, whose records go to `report`. Returns whether it has passed.
fn passes(command: &mut Command, report: &Path) -> Result<bool> {
    let context = format!("running {}", command.get_program().display());
    let status = command
        .stdin(Stdio::null())
        .stdout(fs::File::create(report).context(&context)?)
        .status()
        .context(&context)?;
    match status.code() {
        Some(code @ (0 | 1)) => Ok(code == 0),
        Some(2) => Err(Error::invalid(context, "its input is invalid")),
        _ => Err(Error::unavailable(context, status)),
    }
}

fn install_debian(settings: &Settings, tree: &Path) -> Result<()> {
    let mut command = Command::new("mmdebstrap");
    command.args([
        "--variant=minbase",
        "--architectures=amd64",
        "--include",
        &settings.packages.join(","),
        "--essential-hook",
        BEFORE_PACKAGES,
        "--customize-hook",
        CUSTOMIZE,
    ]);

    command.arg(SUITE).arg(tree).args(&settings.sources);
    command.envs([
        ("LOGIN_USER", &settings.user),
        ("LOGIN_PORT", &settings.port.to_string()),
        ("LOGIN_KEYS", &settings.keys),
    ]);
    run(&mut command, b"").map(drop).map_err(|error| error.hint("check host_image.mirror, and that this machine's debian-archive-keyring has the keys of Debian 13"))
}

/// Returns `None` if the audit fails. The earlier system stays until the new one is complete.
pub(crate) fn build(
    site: &Site,
    settings: &Settings,
    document: &Path,
    steps: &mut StepReporter,
) -> Result<Option<System>> {
    crate::require(
        "mmdebstrap mkfs.vfat=dosfstools mcopy=mtools node-prep=bareplane-cluster img-sbom=bareplane-images os-audit=bareplane-base-image os-harden=bareplane-base-image",
    )?;

    let work = site.directory.join("system.new");
    let directory = site.directory.join("system");
    let tree = work.join("tree");
    let audit_report = work.join("audit.ndjson");
    let context = format!("writing {}", work.display());

    // A build that was killed may have left /dev and /proc mounted there.
    run(Command::new("rm").args(["-rf", "--one-file-system", "--"]).arg(&work), b"")?;
    fs::create_dir(&work).context(&context)?;
    if fs::metadata(&work).context(&context)?.uid() != 0 {
        return Err(Error::invalid("building the system", "this needs root").hint("run host-image with sudo"));
    }

    cli::info("installing Debian, which takes a few minutes");
    install_debian(settings, &tree)?;
    steps.done("debian")?;

    let node = site.platform.with_role(Role::ControlPlane).next().map_or("", |host| &host.name);
    run(
        Command::new("node-prep")
            .args(["apply", "--only", "swap,modules,sysctl", "--host", node, "--root"])
            .arg(&tree)
            .arg("--")
            .arg(document),
        b"",
    )?;

    let audit = || {
        let mut command = Command::new("os-audit");
        command
            .args(["-q", "--profile", "kubernetes-node", "--root"])
            .arg(&tree)
            .args(settings.skipped_rules.iter().flat_map(|rule| ["--skip", rule]));
        command
    };

    // The first audit is expected to fail: it lists the fixes for os-harden. The second one decides.
    passes(audit().stderr(Stdio::null()), &audit_report)?;
    run(Command::new("os-harden").args(["apply", "--root"]).arg(&tree).arg(&audit_report), b"")?;
    if !passes(&mut audit(), &audit_report)? {
        let report = fs::read_to_string(&audit_report).context(&context)?;
        let findings = report.lines().filter_map(|line| serde_json::from_str::<Finding>(line).ok());
        steps.out.emit_findings(findings.filter(Finding::is_failing))?;
        return steps.failed("audit", "audit").map(|()| None);
    }

    steps.done("audit")?;

    let packages = run(Command::new("img-sbom").arg(format!("tree:{}", tree.display())), b"")?;
    fs::write(work.join("packages.ndjson"), packages).context(&context)?;
    run(Command::new("sh").args(["-c", PACK]).current_dir(&work), b"")?;

    let sha256 =
        fs::File::open(work.join("root.squashfs")).and_then(files::sha256_hex_reader).context(&context)?;
    fs::write(work.join("digests"), format!("{} {sha256}\n", settings.digest())).context(&context)?;
    run(Command::new("rm").args(["-rf", "--one-file-system", "--"]).args([&tree, &directory]), b"")?;
    fs::rename(work, &directory).context(context)?;
    steps.done("pack")?;
    Ok(Some(System { directory, sha256 }))
}

impl System {
    pub(crate) fn passes_scan(
        &self,
        policy: Option<&Path>,
        database: Option<&Path>,
        steps: &mut StepReporter,
    ) -> Result<bool> {
        let Some(policy) = policy else {
            cli::info("the system is not scanned for vulnerabilities; --policy does that");
            return Ok(true);
        };

        let (mut scan, report) = (Command::new("img-scan"), self.directory.join("scan.ndjson"));
        scan.arg("--sbom")
            .arg(self.directory.join("packages.ndjson"))
            .args(database.iter().flat_map(|path| ["--db".as_ref(), *path]));
        // The status of img-scan does not decide. scan-gate compares its findings with the policy.
        passes(&mut scan, &report)?;

        let has_passed = passes(
            Command::new("scan-gate").arg("--").args([policy, &report]),
            &self.directory.join("gate.ndjson"),
        )?;
        steps.report("scan", has_passed, (!has_passed).then_some("scan"))?;
        Ok(has_passed)
    }
}
