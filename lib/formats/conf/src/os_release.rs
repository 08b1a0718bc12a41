//! Parser for os-release(5), which identifies the operating system of a root file system.

/// The os-release fields that identify a distribution.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OsRelease {
    /// `ID`, in lowercase, such as `debian`. The default is `linux`.
    pub id: String,
    /// `ID_LIKE`: the related distributions, closest first.
    pub id_like: Vec<String>,
    /// `VERSION_ID`, such as `12` or `24.04`. `None` on rolling releases.
    pub version: Option<String>,
    /// `VERSION_CODENAME`, such as `bookworm`.
    pub codename: Option<String>,
}

/// A family of distributions with the same package manager and conventions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    /// Debian, Ubuntu and their derivatives, which use apt and dpkg.
    Debian,
    /// RHEL, Fedora, Rocky, Alma and their derivatives, which use dnf and rpm.
    RedHat,
    /// Any other distribution.
    Other,
}

impl OsRelease {
    /// Parses the shell variable assignments in `/etc/os-release` or `/usr/lib/os-release`. A later
    /// assignment wins, and other lines are ignored, as os-release(5) recommends.
    pub fn parse(text: &str) -> Self {
        let mut release = Self { id: "linux".into(), ..Self::default() };
        for line in text.lines() {
            let Some((name, value)) = line.trim().split_once('=') else { continue };
            let value = unquote(value);
            match name {
                "ID" => release.id = value,
                "ID_LIKE" => release.id_like = value.split_whitespace().map(str::to_owned).collect(),
                "VERSION_ID" => release.version = Some(value).filter(|value| !value.is_empty()),
                "VERSION_CODENAME" => release.codename = Some(value).filter(|value| !value.is_empty()),
                _ => {}
            }
        }

        release
    }

    /// Returns the ID with the version, such as `debian-12`.
    pub fn name_and_version(&self) -> String {
        self.version.as_ref().map_or_else(|| self.id.clone(), |version| format!("{}-{version}", self.id))
    }

    /// Returns the distribution family, based on `ID` and `ID_LIKE`.
    pub fn family(&self) -> Family {
        let distribution_ids = || std::iter::once(&self.id).chain(&self.id_like).map(String::as_str);
        if distribution_ids().any(|name| matches!(name, "debian" | "ubuntu")) {
            Family::Debian
        } else if distribution_ids().any(|name| matches!(name, "rhel" | "fedora" | "centos")) {
            Family::RedHat
        } else {
            Family::Other
        }
    }
}

/// Removes shell quotes and escapes from a value.
fn unquote(value: &str) -> String {
    let value = value.trim();
    for quote in ['"', '\''] {
        if let Some(inner) = value.strip_circumfix(quote, quote) {
            return if quote == '"' { unescape(inner) } else { inner.to_owned() };
        }
    }
    unescape(value)
}

fn unescape(text: &str) -> String {
    let mut unescaped_text = String::with_capacity(text.len());
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        unescaped_text.extend(if character == '\\' { characters.next() } else { Some(character) });
    }
    unescaped_text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_the_family_from_id_and_id_like() {
        let release_text =
            "NAME=\"Rocky Linux\"\nID=\"rocky\"\nID_LIKE=\"rhel centos fedora\"\nVERSION_ID=\"9.6\"\n";
        let rocky = OsRelease::parse(release_text);
        assert_eq!((rocky.id.as_str(), rocky.version.as_deref()), ("rocky", Some("9.6")));
        assert_eq!((rocky.family(), rocky.codename), (Family::RedHat, None));
        let mint = OsRelease::parse("ID=linuxmint\nID_LIKE='ubuntu debian'\nVERSION_CODENAME=wilma\n");
        assert_eq!((mint.family(), mint.codename.as_deref()), (Family::Debian, Some("wilma")));
        assert_eq!(OsRelease::parse("ID=arch\n").family(), Family::Other);
    }

    #[test]
    fn handles_quotes_escapes_comments_and_invalid_lines() {
        let release_text = "# comment\nID=a\\b\n\nnoise\nVERSION_ID=\"1\\\"2\"\nID_LIKE=\n";
        let release = OsRelease::parse(release_text);
        assert_eq!(
            (release.id.as_str(), release.version.as_deref(), release.id_like.len()),
            ("ab", Some("1\"2"), 0)
        );
    }

    #[test]
    fn id_defaults_to_linux() {
        assert_eq!(OsRelease::parse("").id, "linux");
    }
}
