//! The two files that Amazon's tools share: `~/.aws/credentials` and `~/.aws/config`.

use std::path::{Path, PathBuf};

use fault::{FailureReason, Fault};

/// Far above any such file.
const FILE_BYTES: u64 = 1 << 20;

/// What both files say of one profile.
#[derive(Debug, Default)]
pub(crate) struct Profile {
    pub(crate) name: String,
    /// Whether one of them knows it.
    pub(crate) is_there: bool,
    settings: Vec<(String, String)>,
}

impl Profile {
    /// Reads both files; one that is missing says nothing.
    pub(crate) fn load(name: &str, set: &dyn Fn(&str) -> Option<String>) -> Result<Self, FailureReason> {
        let path = |variable: &str, usual: &str| {
            let home = || set("HOME").map(|home| Path::new(&home).join(".aws").join(usual));
            set(variable).map(PathBuf::from).or_else(home)
        };
        let credentials = read(path("AWS_SHARED_CREDENTIALS_FILE", "credentials"))?;
        let config = read(path("AWS_CONFIG_FILE", "config"))?;
        let mut profile = Self { name: name.to_owned(), ..Self::default() };
        profile.add(&credentials, |section| section == name);
        profile.add(&config, |section| match section.strip_prefix("profile ") {
            Some(of) => of.trim().trim_matches('"') == name,
            None => section == "default" && name == "default",
        });
        Ok(profile)
    }

    fn add(&mut self, text: &str, is_ours: impl Fn(&str) -> bool) {
        let mut ours = false;
        for line in text.trim_start_matches('\u{feff}').lines() {
            if let Some((section, _)) = line.trim().strip_prefix('[').and_then(|line| line.split_once(']')) {
                ours = is_ours(section.trim());
                self.is_there |= ours;
            } else if let Some((name, value)) = line.split_once('=').filter(|_| ours) {
                // What is indented belongs to the setting above it, such as s3.
                if !name.starts_with([' ', '\t', '#', ';']) {
                    self.settings.push((name.trim().to_lowercase(), value.trim().to_owned()));
                }
            }
        }
    }

    /// The same, without the role it takes: its own keys may be what it takes the role with.
    pub(crate) fn without_role(mut self) -> Self {
        self.settings.retain(|(name, _)| name != "role_arn");
        self
    }

    /// A setting; of the first file that has it.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let found = self.settings.iter().find(|(known, value)| known == name && !value.is_empty());
        found.map(|(_, value)| &**value)
    }
}

fn read(path: Option<PathBuf>) -> Result<String, FailureReason> {
    let Some(path) = path.filter(|path| path.exists()) else { return Ok(String::new()) };
    let text = files::read(&path, FILE_BYTES);
    let text = text.map_err(|error| FailureReason::new("file", error.kind(), error.to_string()))?;
    Ok(String::from_utf8_lossy(&text).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_of_a_profile_come_from_both_files() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("c"), "[a]\r\naws_access_key_id = K\r\n[b]\nregion = no\n")
            .unwrap();
        let config = "[default]\nregion = no\n[profile a]\ns3 =\n  region = nested\n#region = x\nregion = r\n[a]\noutput = no\n";
        std::fs::write(folder.path().join("f"), config).unwrap();
        let set = |name: &str| match name {
            "AWS_SHARED_CREDENTIALS_FILE" => Some(folder.path().join("c").display().to_string()),
            "AWS_CONFIG_FILE" => Some(folder.path().join("f").display().to_string()),
            _ => None,
        };
        let profile = Profile::load("a", &set).unwrap();
        let found = ["aws_access_key_id", "region", "output"].map(|name| profile.get(name));
        assert_eq!(found, [Some("K"), Some("r"), None]);
        assert!(!Profile::load("c", &set).unwrap().is_there);
    }
}
