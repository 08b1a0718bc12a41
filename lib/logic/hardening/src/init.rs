//! Identifies the distribution and its init system, and finds the files that define a service.

use conf::os_release::OsRelease;

use crate::Files;

/// The directories of systemd units, highest precedence first.
pub const UNIT_DIRECTORIES: [&str; 5] = [
    "/etc/systemd/system",
    "/run/systemd/system",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
];
const RUNLEVELS: &str = "/etc/runlevels";

/// The program that starts services at boot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InitSystem {
    /// systemd.
    Systemd,
    /// `OpenRC`, as on Alpine.
    OpenRc,
    /// An init system whose configuration is not read, with its name.
    Unsupported(&'static str),
    /// System V scripts, or no init system at all, as in a container.
    SysV,
}

impl InitSystem {
    /// Detects the init system from `/sbin/init`, or else from the installed programs.
    pub fn detect<F: Files + ?Sized>(system: &F) -> Self {
        let has_any = |paths: &[&str]| paths.iter().any(|path| system.exists(path));
        let has_program = |name: &str| has_any(&[&format!("/sbin/{name}"), &format!("/usr/sbin/{name}")]);
        if system.resolve("/sbin/init").is_some_and(|path| path.ends_with("/systemd")) {
            Self::Systemd
        } else if has_program("openrc") {
            Self::OpenRc
        } else if has_any(&["/usr/lib/systemd/systemd", "/lib/systemd/systemd"]) {
            Self::Systemd
        } else if system.exists(RUNLEVELS) {
            Self::OpenRc
        } else {
            let program = ["runit-init", "s6-linux-init", "dinit"].into_iter().find(|name| has_program(name));
            program.map_or(Self::SysV, Self::Unsupported)
        }
    }
}

/// Returns the path and text of the system's os-release(5) file.
pub fn os_release_file<F: Files + ?Sized>(system: &F) -> Result<Option<(&'static str, String)>, F::Error> {
    for path in ["/etc/os-release", "/usr/lib/os-release"] {
        if let Some(text) = system.read_text(path)? {
            return Ok(Some((path, text)));
        }
    }
    Ok(None)
}

/// Returns the system's distribution and release.
pub fn os_release<F: Files + ?Sized>(system: &F) -> Result<Option<OsRelease>, F::Error> {
    Ok(os_release_file(system)?.map(|(_, text)| OsRelease::parse(&text)))
}

/// Whether the system is Alpine or derives from it.
pub fn is_alpine<F: Files + ?Sized>(system: &F) -> Result<bool, F::Error> {
    let is_alpine = |os: OsRelease| os.id == "alpine" || os.id_like.iter().any(|id| id == "alpine");
    Ok(os_release(system)?.is_some_and(is_alpine))
}

/// Whether a program is an applet of `BusyBox`, which reads fewer files than its namesake.
pub fn is_busybox<F: Files + ?Sized>(system: &F, program: &str) -> bool {
    system.resolve(program).is_some_and(|path| path.ends_with("/busybox") || path.ends_with("/bbsuid"))
}

/// Returns the file of a systemd unit.
pub fn unit_file<F: Files + ?Sized>(system: &F, unit: &str) -> Option<String> {
    UNIT_DIRECTORIES.iter().map(|directory| format!("{directory}/{unit}")).find(|path| system.exists(path))
}

/// Returns the drop-ins of a systemd unit, in the order in which they are read.
pub fn unit_drop_ins<F: Files + ?Sized>(system: &F, unit: &str) -> Vec<String> {
    let directories = UNIT_DIRECTORIES.map(|directory| format!("{directory}/{unit}.d"));
    system.drop_ins(&directories.each_ref().map(String::as_str), ".conf")
}

/// Returns the link by which `OpenRC` starts a service, or an instance of it such as `sshd.eth0`.
pub fn runlevel_link<F: Files + ?Sized>(system: &F, service: &str) -> Option<String> {
    let mut runlevels = system.list_directory(RUNLEVELS);
    runlevels.retain(|runlevel| runlevel != "shutdown");
    runlevels.iter().find_map(|runlevel| {
        let names = system.list_directory(&format!("{RUNLEVELS}/{runlevel}"));
        let is_service = |name: &&String| {
            name.strip_prefix(service)
                .is_some_and(|instance| instance.is_empty() || instance.starts_with('.'))
        };
        names.iter().find(is_service).map(|name| format!("{RUNLEVELS}/{runlevel}/{name}"))
    })
}

/// Whether ufw loads its rules when its service starts. Ubuntu enables the service, but not the firewall.
pub fn is_ufw_enabled<F: Files + ?Sized>(system: &F) -> Result<bool, F::Error> {
    let config = system.read_text("/etc/ufw/ufw.conf")?.unwrap_or_default();
    let value = config.lines().rev().find_map(|line| line.trim().strip_prefix("ENABLED="));
    Ok(value.is_some_and(|value| value.trim_matches(['"', '\'']).eq_ignore_ascii_case("yes")))
}
