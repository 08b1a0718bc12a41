//! Parser for `/var/lib/dpkg/status`, which records the installed and held packages.

/// A package in the dpkg status database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Package {
    /// The package name.
    pub name: String,
    /// The version in Debian format.
    pub version: String,
    /// Whether the package is installed.
    pub is_installed: bool,
    /// Whether the package is excluded from upgrades (`apt-mark hold`).
    pub is_held: bool,
}

/// Parses the packages of a status file, skipping stanzas without a package name.
pub fn parse_packages(status: &str) -> impl Iterator<Item = Package> {
    status.split("\n\n").filter_map(|stanza| {
        let mut package = Package::default();
        for (name, value) in stanza.lines().filter_map(|line| line.split_once(':')) {
            match name {
                "Package" => value.trim().clone_into(&mut package.name),
                "Version" => value.trim().clone_into(&mut package.version),
                "Status" => {
                    let mut status_flags = value.split_whitespace();
                    package.is_held = status_flags.next() == Some("hold");
                    package.is_installed = status_flags.next_back() == Some("installed");
                }
                _ => {}
            }
        }

        if package.name.is_empty() { None } else { Some(package) }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn installed_and_held_are_independent() {
        let status_text = "Package: containerd\nStatus: install ok installed\nVersion: 1.6.20~ds1-1+deb12u3\nDescription: x\n\
                    \x20Version: 9\n\nPackage: kubelet\nStatus: hold ok installed\nVersion: 1.36.3-1.1\n\n\
                    Package: kubectl\nStatus: hold ok config-files\nVersion: 1.35.0-1.1\n";
        let states: Vec<_> =
            parse_packages(status_text).map(|p| (p.name, p.version, p.is_installed, p.is_held)).collect();

        assert_eq!(
            states,
            [
                ("containerd".into(), "1.6.20~ds1-1+deb12u3".into(), true, false),
                ("kubelet".into(), "1.36.3-1.1".into(), true, true),
                ("kubectl".into(), "1.35.0-1.1".into(), false, true),
            ]
        );
    }
}
