//! Detects the Linux distribution that the packages are for.

use cli::{Context, Error};
use conf::os_release::{Family, OsRelease};
use node::Machine;
use platform::Host;

/// A Linux distribution that uses apt or dnf.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Distribution {
    pub(crate) family: Family,
    os: OsRelease,
}

impl Distribution {
    /// Determines the distribution from `--os`, else from the tree's os-release, else from the platform
    /// document.
    pub(crate) fn detect(requested: Option<&str>, machine: &Machine, host: &Host) -> cli::Result<Self> {
        let installed_os = machine.os_release().context("looking at the machine")?;
        let os = match (requested, installed_os.family(), &host.os) {
            (Some(requested), ..) => parse_os_name(requested),
            (None, Family::Other, Some(planned)) => parse_os_name(planned),
            _ => installed_os,
        };
        let family = os.family();

        if family == Family::Other {
            let reason = format!("{} has neither apt nor dnf", os.id);
            let hint = "set it with --os, such as debian-12, ubuntu-24.04, rhel-9";
            return Err(Error::invalid("looking for the distribution", reason).hint(hint));
        }
        Ok(Self { family, os })
    }

    /// Returns the distribution's directory below `linux/` in Docker's repository.
    pub(crate) fn docker_directory(&self) -> &str {
        match self.os.id.as_str() {
            id @ ("debian" | "ubuntu" | "fedora" | "rhel") => id,
            _ if self.family == Family::RedHat => "centos",
            _ if self.os.id_like.iter().any(|like| like == "ubuntu") => "ubuntu",
            _ => "debian",
        }
    }

    /// Returns whether apt verifies signatures with Sequoia's sqv, as it does from Debian 13 on.
    pub(crate) fn verifies_with_sqv(&self) -> bool {
        let major_version = self.os.version.as_deref().and_then(|version| version.parse::<u32>().ok());
        self.os.id == "debian" && major_version.is_some_and(|version| version >= 13)
    }

    /// Returns the release codename, which is the suite of Docker's apt repository.
    pub(crate) fn codename(&self) -> cli::Result<&str> {
        let codename = self.os.codename.as_deref().or_else(|| {
            Some(match (self.os.id.as_str(), self.os.version.as_deref()?) {
                ("debian", "11") => "bullseye",
                ("debian", "12") => "bookworm",
                ("debian", "13") => "trixie",
                ("ubuntu", "20.04") => "focal",
                ("ubuntu", "22.04") => "jammy",
                ("ubuntu", "24.04") => "noble",
                ("ubuntu", "26.04") => "resolute",
                _ => return None,
            })
        });
        codename.ok_or_else(|| {
            let reason = format!("the release of {} is unknown", self.os.id);
            Error::invalid("looking for the distribution", reason)
        })
    }
}

/// Parses a name such as `debian-12` or `rocky-9`.
fn parse_os_name(text: &str) -> OsRelease {
    let (id, version) = text.split_once('-').map_or((text, None), |(id, version)| (id, Some(version)));
    let id_like = match id {
        "rocky" | "almalinux" | "ol" => vec!["rhel".to_owned()],
        _ => Vec::new(),
    };
    OsRelease { id: id.to_lowercase(), id_like, version: version.map(str::to_owned), codename: None }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn distribution(text: &str) -> Distribution {
        let os = parse_os_name(text);
        Distribution { family: os.family(), os }
    }

    #[test]
    fn parses_distribution_names() {
        assert_eq!(distribution("debian-12").codename().unwrap(), "bookworm");
        assert_eq!(
            (distribution("ubuntu-24.04").docker_directory(), distribution("rocky-9").docker_directory()),
            ("ubuntu", "centos")
        );
        assert_eq!(distribution("rhel-9").family, Family::RedHat);
        assert_eq!(distribution("arch").family, Family::Other);
        assert!(distribution("debian-99").codename().is_err());
    }
}
