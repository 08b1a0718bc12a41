//! Checks whether installed updates need a reboot to take effect.
//!
//! Only Ubuntu's kernel packages always write `/run/reboot-required`. On Debian a hook of
//! unattended-upgrades does, and on RHEL nothing, so the kernels are compared too.

use std::cmp::Ordering;
use std::os::unix::fs::MetadataExt;

use file_transaction::InspectionReport;

use crate::{Machine, Result};

const CHECK: &str = "reboot-required";
const MARKER_PATH: &str = "/run/reboot-required";
const FIX: &str = "drain the node, then reboot it; cluster-reboot does both";

/// A kernel that the boot loader can start.
#[derive(Clone, Debug, PartialEq, Eq)]
struct InstalledKernel {
    release: String,
    /// Whether it was there at the last boot, when the boot loader chose the running one.
    predates_boot: bool,
}

pub(crate) fn check(machine: &Machine, report: &mut InspectionReport) -> Result<()> {
    let Some(running) = machine.kernel_release() else {
        report.not_applicable(CHECK, "an image tree runs no kernel");
        return Ok(());
    };

    let kernels = installed_kernels(machine);
    let successor = find_successor(&running, &kernels);
    if machine.exists_live(MARKER_PATH) {
        let packages = machine.read_text("/run/reboot-required.pkgs")?.unwrap_or_default();
        let packages: Vec<_> = packages.split_whitespace().collect();
        let finding = report.fail(CHECK, "upgrades take effect after a reboot");
        finding.file(MARKER_PATH).current(packages.join(" ")).fix(FIX);
    } else if let Some(kernel) = successor.filter(|kernel| !kernel.predates_boot) {
        let reason = if compare_releases(&kernel.release, &running).is_gt() {
            "a newer kernel is installed than the running one"
        } else {
            "the running kernel is no longer installed"
        };
        report.fail(CHECK, reason).current(&running).want(&kernel.release).fix(FIX);
    } else if let Some((current, installed)) = replaced_build(machine, &running)? {
        let finding = report.fail(CHECK, "the package of the running kernel was upgraded in place");
        finding.current(current).want(installed).fix(FIX);
    } else if let Some(kernel) = successor {
        let finding = report.warn(CHECK, "the last boot did not start the newest installed kernel");
        finding.current(&running).want(&kernel.release).fix("check the boot loader's default entry");
    } else {
        report.pass(CHECK, "the installed updates are in effect").current(&running);
    }

    Ok(())
}

/// Lists the kernels. A removed one often leaves its directory of modules behind, so its image decides.
fn installed_kernels(machine: &Machine) -> Vec<InstalledKernel> {
    let boot_time = machine.read_live("/proc/stat").and_then(|stat| {
        stat.lines().find_map(|line| line.strip_prefix("btime ")?.trim().parse::<i64>().ok())
    });
    let has_images =
        machine.list_directory("/boot").iter().any(|name| name.starts_with("vmlinu") && name.contains('-'));
    let find_kernel = |release: String| {
        let images = [
            format!("/boot/vmlinuz-{release}"),
            format!("/boot/vmlinux-{release}"),
            format!("/lib/modules/{release}/vmlinuz"),
        ];
        let modules = if has_images { None } else { Some(format!("/lib/modules/{release}/kernel")) };
        let metadata =
            images.into_iter().chain(modules).find_map(|path| machine.resolve(&path)?.metadata().ok())?;
        // Package managers set the modification time to that of the build.
        let predates_boot = boot_time.is_some_and(|boot_time| metadata.ctime() < boot_time);
        Some(InstalledKernel { release, predates_boot })
    };
    machine.list_directory("/lib/modules").into_iter().filter_map(find_kernel).collect()
}

/// Returns the kernel that should run instead of the running one.
fn find_successor<'a>(running: &str, kernels: &'a [InstalledKernel]) -> Option<&'a InstalledKernel> {
    let is_installed = kernels.iter().any(|kernel| kernel.release == running);
    let is_newer = |release: &str| {
        if flavour(release) == flavour(running) {
            compare_releases(release, running).is_gt()
        } else {
            // Each flavour numbers its builds by itself: 6.8.0-1015-aws is older than 6.8.0-50-generic.
            segments(release).take(3).gt(segments(running).take(3))
        }
    };

    // If the running kernel is not installed, an older one of its flavour counts too. One of another flavour does
    // not: a container, or a machine that boots from the network, runs a kernel that it never had installed.
    let candidates = kernels.iter().filter(|kernel| {
        is_newer(&kernel.release)
            || (!is_installed && flavour(&kernel.release) == flavour(running) && !flavour(running).is_empty())
    });
    // Prefer a kernel that was installed since the boot, and then the newest.
    candidates.max_by(|a, b| {
        b.predates_boot.cmp(&a.predates_boot).then_with(|| compare_releases(&a.release, &b.release))
    })
}

/// Returns the running and the installed version of Debian's kernel package, if they differ. Debian may
/// publish a fix without changing the release.
fn replaced_build(machine: &Machine, running: &str) -> Result<Option<(String, String)>> {
    let banner = machine.read_live("/proc/sys/kernel/version").unwrap_or_default();
    if !banner.contains(" Debian ") {
        return Ok(None);
    }
    Ok(differing_versions(&banner, running, &machine.read_text("/var/lib/dpkg/status")?.unwrap_or_default()))
}

fn differing_versions(banner: &str, running: &str, dpkg_status: &str) -> Option<(String, String)> {
    let current = banner.split_once(" Debian ")?.1.split(' ').next()?;
    let names = [format!("linux-image-{running}"), format!("linux-image-{running}-unsigned")];
    let mut packages = conf::dpkg::parse_packages(dpkg_status);
    let package = packages.find(|package| package.is_installed && names.contains(&package.name))?;
    if package.version == current {
        return None;
    }
    Some((current.to_owned(), package.version))
}

/// Returns the flavour: `cloud-amd64` of `6.1.0-28-cloud-amd64`, `rt` of `5.14.0-503.el9.x86_64+rt`.
fn flavour(release: &str) -> &str {
    let suffixes = release.match_indices('-').map(|(index, _)| &release[index + 1..]);
    let mut names = suffixes.filter(|suffix| suffix.starts_with(|c: char| c.is_ascii_alphabetic()));
    names.next().or_else(|| release.rsplit_once('+').map(|(_, name)| name)).unwrap_or_default()
}

/// A run of letters or digits. As in rpm, a number is newer than a word: `503.2.1.el9` follows `503.el9`.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Segment<'a> {
    Word(&'a str),
    Number(u64),
}

fn segments(release: &str) -> impl Iterator<Item = Segment<'_>> {
    let mut rest = release;
    std::iter::from_fn(move || {
        rest = rest.trim_start_matches(|c: char| !c.is_ascii_alphanumeric());
        let is_number = rest.chars().next()?.is_ascii_digit();
        let end = rest.find(|c: char| !c.is_ascii_alphanumeric() || c.is_ascii_digit() != is_number);
        let (segment, tail) = rest.split_at(end.unwrap_or(rest.len()));
        rest = tail;
        Some(segment.parse().map_or(Segment::Word(segment), Segment::Number))
    })
}

fn compare_releases(a: &str, b: &str) -> Ordering {
    segments(a).cmp(segments(b))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn successor(running: &str, installed: &[&str]) -> Option<String> {
        let kernel =
            |release: &&str| InstalledKernel { release: (*release).to_owned(), predates_boot: false };
        let kernels: Vec<_> = installed.iter().map(kernel).collect();
        find_successor(running, &kernels).map(|kernel| kernel.release.clone())
    }

    #[test]
    fn orders_the_releases_of_each_distribution() {
        for (old, new) in [
            ("6.1.0-9-amd64", "6.1.0-28-amd64"),
            ("6.1.0-28-amd64", "6.12.9+bpo-amd64"),
            ("6.12.57+deb13-amd64", "6.12.57+deb13+1-amd64"),
            ("6.8.0-99-generic", "6.8.0-100-generic"),
            ("5.14.0-503.el9.x86_64", "5.14.0-503.2.1.el9_5.x86_64"),
            ("5.15.0-1070-aws", "6.8.0-45-generic"),
        ] {
            assert_eq!(successor(old, &[old, new]).as_deref(), Some(new));
            assert_eq!(successor(new, &[old, new]), None, "{new}");
        }
    }

    #[test]
    fn another_flavour_of_the_same_version_is_not_newer() {
        for pair in [
            ["6.8.0-50-generic", "6.8.0-1015-aws"],
            ["6.1.0-28-amd64", "6.1.0-28-rt-amd64"],
            ["6.6.51+rpt-rpi-v8", "6.6.51+rpt-rpi-2712"],
            ["5.14.0-503.el9.x86_64", "5.14.0-503.el9.x86_64+debug"],
        ] {
            assert_eq!((successor(pair[0], &pair), successor(pair[1], &pair)), (None, None), "{pair:?}");
        }
    }

    #[test]
    fn a_removed_kernel_gives_way_to_an_older_one_of_its_flavour() {
        assert_eq!(successor("6.1.0-28-amd64", &["6.1.0-27-amd64"]).as_deref(), Some("6.1.0-27-amd64"));
        assert_eq!(successor("6.8.12-4-pve", &["6.1.0-27-amd64"]), None);
    }

    #[test]
    fn a_kernel_installed_since_the_boot_precedes_one_that_the_boot_loader_skipped() {
        let kernels = [("6.1.0-9-amd64", true), ("6.1.0-10-amd64", false), ("6.12.1-amd64", true)]
            .map(|(release, predates_boot)| InstalledKernel { release: release.to_owned(), predates_boot });
        assert_eq!(find_successor("6.1.0-9-amd64", &kernels), Some(&kernels[1]));
    }

    #[test]
    fn modules_without_an_image_are_no_kernel() {
        let tree = tempfile::tempdir().unwrap();
        for directory in ["boot", "lib/modules/6.1.0-9-amd64/kernel", "lib/modules/6.9.0-1-amd64/kernel"] {
            fs::create_dir_all(tree.path().join(directory)).unwrap();
        }
        fs::write(tree.path().join("boot/vmlinuz-6.1.0-9-amd64"), "").unwrap();
        let kernels = installed_kernels(&Machine::tree(tree.path()));
        assert_eq!(kernels.iter().map(|kernel| &kernel.release).collect::<Vec<_>>(), ["6.1.0-9-amd64"]);
    }

    #[test]
    fn notices_a_new_build_under_the_same_release() {
        let status = "Package: linux-image-6.1.0-9-amd64\nStatus: install ok installed\nVersion: 6.1.27-2\n";
        let differs = |version| {
            differing_versions(&format!("#1 SMP Debian {version} (2023-05-08)"), "6.1.0-9-amd64", status)
        };
        assert_eq!(differs("6.1.27-1"), Some(("6.1.27-1".to_owned(), "6.1.27-2".to_owned())));
        assert_eq!(differs("6.1.27-2"), None);
    }
}
