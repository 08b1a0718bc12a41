//! Reads profiles from the shared files `~/.aws/credentials` and `~/.aws/config`.

use std::path::{Path, PathBuf};

use fault::{FailureReason, Fault};

/// The size limit for either file, far above any real one.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// The settings of one profile, merged from both files.
#[derive(Debug, Default)]
pub(crate) struct Profile {
    pub(crate) name: String,
    /// Whether either file has a section for the profile.
    pub(crate) exists: bool,
    settings: Vec<(String, String)>,
}

impl Profile {
    /// Reads the profile from both files. A missing file counts as empty.
    pub(crate) fn load(name: &str, env: &dyn Fn(&str) -> Option<String>) -> Result<Self, FailureReason> {
        let path = |variable: &str, default_name: &str| {
            let home = || env("HOME").map(|home| Path::new(&home).join(".aws").join(default_name));
            env(variable).map(PathBuf::from).or_else(home)
        };
        let credentials = read_or_empty(path("AWS_SHARED_CREDENTIALS_FILE", "credentials"))?;
        let config = read_or_empty(path("AWS_CONFIG_FILE", "config"))?;
        let mut profile = Self { name: name.to_owned(), ..Self::default() };
        profile.add_settings(&credentials, |section| section == name);
        profile.add_settings(&config, |section| match section.strip_prefix("profile ") {
            Some(profile_name) => profile_name.trim().trim_matches('"') == name,
            None => section == "default" && name == "default",
        });
        Ok(profile)
    }

    fn add_settings(&mut self, text: &str, is_profile_section: impl Fn(&str) -> bool) {
        let mut in_profile = false;
        for line in text.trim_start_matches('\u{feff}').lines() {
            if let Some((section, _)) = line.trim().strip_prefix('[').and_then(|line| line.split_once(']')) {
                in_profile = is_profile_section(section.trim());
                self.exists |= in_profile;
            } else if let Some((name, value)) = line.split_once('=').filter(|_| in_profile) {
                // Skip comments, and indented lines, which are nested under a setting such as `s3`.
                if !name.starts_with([' ', '\t', '#', ';']) {
                    self.settings.push((name.trim().to_lowercase(), value.trim().to_owned()));
                }
            }
        }
    }

    /// Removes `role_arn`, for a profile that assumes its role with its own keys.
    pub(crate) fn without_role(mut self) -> Self {
        self.settings.retain(|(name, _)| name != "role_arn");
        self
    }

    /// Returns a non-empty setting. The credentials file takes precedence over the config file.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let setting = self.settings.iter().find(|(key, value)| key == name && !value.is_empty());
        setting.map(|(_, value)| &**value)
    }
}

fn read_or_empty(path: Option<PathBuf>) -> Result<String, FailureReason> {
    let Some(path) = path.filter(|path| path.exists()) else { return Ok(String::new()) };
    let file_bytes = files::read(&path, MAX_FILE_BYTES);
    let file_bytes =
        file_bytes.map_err(|error| FailureReason::new("file", error.kind(), error.to_string()))?;
    Ok(String::from_utf8_lossy(&file_bytes).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merges_settings_from_both_files() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("c"), "[a]\r\naws_access_key_id = K\r\n[b]\nregion = no\n").unwrap();
        let config = "[default]\nregion = no\n[profile a]\ns3 =\n  region = nested\n#region = x\nregion = r\n[a]\noutput = no\n";
        std::fs::write(dir.path().join("f"), config).unwrap();
        let env = |name: &str| match name {
            "AWS_SHARED_CREDENTIALS_FILE" => Some(dir.path().join("c").display().to_string()),
            "AWS_CONFIG_FILE" => Some(dir.path().join("f").display().to_string()),
            _ => None,
        };
        let profile = Profile::load("a", &env).unwrap();
        let setting_values = ["aws_access_key_id", "region", "output"].map(|name| profile.get(name));
        assert_eq!(setting_values, [Some("K"), Some("r"), None]);
        assert!(!Profile::load("c", &env).unwrap().exists);
    }
}
