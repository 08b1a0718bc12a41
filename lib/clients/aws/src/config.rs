//! The settings of the AWS CLI: environment variables, `~/.aws/config` and `~/.aws/credentials`.
//!
//! <https://docs.aws.amazon.com/sdkref/latest/guide/settings-reference.html> lists them.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use fault::{FailureReason, Fault};

use crate::ini::{self, Settings};
use crate::{Api, EndpointVariant};

/// The size limit for either file, far above any real one.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// The environment's AWS variables and the shared files. A variable takes precedence over the profile.
#[derive(Clone, Default)]
pub struct SharedConfig {
    variables: BTreeMap<String, String>,
    /// A credentials file that takes precedence over all other sources.
    explicit_credentials_file: Option<PathBuf>,
    /// The settings of both files, by profile.
    pub(crate) profiles: BTreeMap<String, Settings>,
    /// The settings of the credentials file alone, by profile.
    pub(crate) credentials: BTreeMap<String, Settings>,
    pub(crate) sso_sessions: BTreeMap<String, Settings>,
    services: BTreeMap<String, Settings>,
}

impl fmt::Debug for SharedConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedConfig").field("profile", &self.profile_name()).finish_non_exhaustive()
    }
}

impl SharedConfig {
    /// Reads the files that the environment's `variables` name. A missing one counts as empty, unless it is
    /// `credentials_file`, which replaces the shared credentials file.
    ///
    /// # Errors
    /// Fails if a file cannot be read or parsed.
    pub fn load(
        variables: impl IntoIterator<Item = (String, String)>,
        credentials_file: Option<&Path>,
    ) -> Result<Self, FailureReason> {
        let is_relevant = |name: &str| name.starts_with("AWS_") || name == "HOME";
        let variables = variables.into_iter().filter(|(name, value)| is_relevant(name) && !value.is_empty());
        let explicit_credentials_file = credentials_file.map(Path::to_owned);
        let mut config =
            Self { variables: variables.collect(), explicit_credentials_file, ..Self::default() };
        for (header, settings) in read_sections(config.shared_file("AWS_CONFIG_FILE", "config"))? {
            let (kind, name) = header.split_once([' ', '\t']).unwrap_or((&header, ""));
            let (sections, name) = match (kind, name.trim().trim_matches(['"', '\''])) {
                ("default", "") => (&mut config.profiles, "default"),
                ("profile", name) => (&mut config.profiles, name),
                ("sso-session", name) => (&mut config.sso_sessions, name),
                ("services", name) => (&mut config.services, name),
                _ => continue,
            };
            sections.entry(name.to_owned()).or_default().extend(settings);
        }

        let shared_file = || config.shared_file("AWS_SHARED_CREDENTIALS_FILE", "credentials");
        for (name, settings) in read_sections(credentials_file.map(Path::to_owned).or_else(shared_file))? {
            config.profiles.entry(name.clone()).or_default().extend(settings.clone());
            config.credentials.entry(name).or_default().extend(settings);
        }
        Ok(config)
    }

    /// Reads the files again, for keys that another program renews.
    pub(crate) fn reload(&self) -> Result<Self, FailureReason> {
        Self::load(self.variables.clone(), self.explicit_credentials_file())
    }

    fn shared_file(&self, variable: &str, file_name: &str) -> Option<PathBuf> {
        let default_path = format!("~/.aws/{file_name}");
        Some(self.expand_home(self.variable(variable).unwrap_or(&default_path))).filter(|path| path.exists())
    }

    pub(crate) fn expand_home(&self, path: &str) -> PathBuf {
        match (path.strip_prefix("~/"), self.variable("HOME")) {
            (Some(relative_path), Some(home)) => Path::new(home).join(relative_path),
            _ => PathBuf::from(path),
        }
    }

    pub(crate) fn explicit_credentials_file(&self) -> Option<&Path> {
        self.explicit_credentials_file.as_deref()
    }

    pub(crate) fn variable(&self, name: &str) -> Option<&str> {
        self.variables.get(name).map(String::as_str)
    }

    /// Returns the variable and its value, if one selects a profile. The order is that of AWS CLI version 2.
    fn named_profile(&self) -> Option<(&'static str, &str)> {
        let variables = ["AWS_PROFILE", "AWS_DEFAULT_PROFILE"];
        variables.into_iter().find_map(|variable| Some((variable, self.variable(variable)?)))
    }

    pub(crate) fn profile_name(&self) -> &str {
        self.named_profile().map_or("default", |(_, name)| name)
    }

    /// Fails if a variable selects a profile that neither file has.
    pub(crate) fn require_profile(&self) -> Result<(), FailureReason> {
        match self.named_profile() {
            Some((variable, name)) if !self.profiles.contains_key(name) => {
                let message = format!("no profile {name} in ~/.aws/config or ~/.aws/credentials");
                Err(FailureReason::invalid("absent", message).hint(format!("{variable} names it")))
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn profile_setting(&self, name: &str) -> Option<&str> {
        self.profiles.get(self.profile_name())?.get(name).map(String::as_str)
    }

    /// Returns a setting whose variable is its name in upper case after `AWS_`.
    pub(crate) fn setting(&self, name: &str) -> Option<&str> {
        self.variable(&format!("AWS_{}", name.to_uppercase())).or_else(|| self.profile_setting(name))
    }

    pub(crate) fn is_enabled(&self, name: &str) -> bool {
        self.setting(name).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Returns the region of `AWS_REGION`, `AWS_DEFAULT_REGION` or the profile.
    ///
    /// # Errors
    /// Fails if the region depends on a profile that does not exist.
    pub fn region(&self) -> Result<Option<&str>, FailureReason> {
        match self.variable("AWS_REGION").or_else(|| self.variable("AWS_DEFAULT_REGION")) {
            Some(region) => Ok(Some(region)),
            None => self.require_profile().map(|()| self.profile_setting("region")),
        }
    }

    /// Returns the file of `AWS_CA_BUNDLE` or the profile's `ca_bundle`.
    pub fn ca_bundle(&self) -> Option<PathBuf> {
        self.setting("ca_bundle").map(|path| self.expand_home(path))
    }

    /// Returns the configured endpoint of a service: from `AWS_ENDPOINT_URL_SERVICE`, `AWS_ENDPOINT_URL`, the
    /// profile's `services` section, or its `endpoint_url`.
    ///
    /// # Errors
    /// Fails if the profile names a `services` section that does not exist.
    pub fn endpoint(&self, api: Api) -> Result<Option<&str>, FailureReason> {
        if self.is_enabled("ignore_configured_endpoint_urls") {
            return Ok(None);
        }
        let service_variable = format!("AWS_ENDPOINT_URL_{}", api.service_id.to_uppercase());
        if let Some(url) = self.variable(&service_variable).or_else(|| self.variable("AWS_ENDPOINT_URL")) {
            return Ok(Some(url));
        }
        let service_url = self.service_endpoint(api.service_id)?;
        Ok(service_url.or_else(|| self.profile_setting("endpoint_url")))
    }

    /// Returns a service's endpoint from the profile's `services` section.
    pub(crate) fn service_endpoint(&self, service_id: &str) -> Result<Option<&str>, FailureReason> {
        let Some(name) = self.profile_setting("services") else { return Ok(None) };
        let section = self.services.get(name).ok_or_else(|| {
            let message =
                format!("the profile {} names [services {name}], which is missing", self.profile_name());
            FailureReason::invalid("invalid", message)
        })?;
        Ok(section.get(&format!("{service_id}.endpoint_url")).map(String::as_str))
    }

    /// Returns the settings that choose among the endpoints of a service.
    pub fn endpoint_variant(&self) -> EndpointVariant {
        EndpointVariant {
            is_fips: self.is_enabled("use_fips_endpoint"),
            is_dual_stack: self.is_enabled("use_dualstack_endpoint"),
            is_path_style: match self.profile_setting("s3.addressing_style") {
                Some("path") => Some(true),
                Some("virtual") => Some(false),
                _ => None,
            },
        }
    }
}

fn read_sections(path: Option<PathBuf>) -> Result<Vec<(String, Settings)>, FailureReason> {
    let Some(path) = path else { return Ok(Vec::new()) };
    let bytes = files::read(&path, MAX_FILE_BYTES)
        .map_err(|error| FailureReason::new("file", error.kind(), error.to_string()))?;
    let text = files::text::decode_text(&bytes).map_err(|error| error.to_string());
    text.and_then(|text| ini::parse(&text))
        .map_err(|message| FailureReason::invalid("invalid", format!("{}: {message}", path.display())))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::{REDSHIFT_DATA, S3};

    /// Loads the two files, with the instance metadata service disabled.
    pub(crate) fn load(variables: &[(&str, &str)], config: &str, credentials: &str) -> SharedConfig {
        let home = tempfile::tempdir().unwrap();
        std::fs::create_dir(home.path().join(".aws")).unwrap();
        std::fs::write(home.path().join(".aws/config"), config).unwrap();
        std::fs::write(home.path().join(".aws/credentials"), credentials).unwrap();
        let fixed = [("HOME", home.path().to_str().unwrap()), ("AWS_EC2_METADATA_DISABLED", "true")];
        let variables = fixed.iter().chain(variables).map(|(name, value)| ((*name).into(), (*value).into()));
        SharedConfig::load(variables, None).unwrap()
    }

    #[test]
    fn region_comes_from_a_variable_or_the_selected_profile() {
        let file =
            "[profile default]\nregion = d\n[profile \"night shift\"]\nregion = n\n[day]\nregion = x\n";
        let region = |variables: &[(&str, &str)]| {
            let config = load(variables, file, "[keys]\nregion = k\n");
            config.region().map_or_else(|error| error.message, |region| region.unwrap().to_owned())
        };
        assert_eq!(region(&[("AWS_PROFILE", ""), ("AWS_REGION", "")]), "d");
        assert_eq!(region(&[("AWS_DEFAULT_PROFILE", "night shift")]), "n");

        assert_eq!(region(&[("AWS_DEFAULT_PROFILE", "night shift"), ("AWS_PROFILE", "keys")]), "k");
        assert_eq!(region(&[("AWS_DEFAULT_REGION", "old"), ("AWS_PROFILE", "keys")]), "old");
        assert_eq!(region(&[("AWS_DEFAULT_REGION", "old"), ("AWS_REGION", "new")]), "new");
        assert!(region(&[("AWS_PROFILE", "day")]).starts_with("no profile day"));
    }

    #[test]
    fn endpoint_precedence_is_variables_then_services_then_profile() {
        let file = "[default]\nendpoint_url = profile\nservices = lab\n\
                    [services lab]\nredshift_data =\n  endpoint_url = section\n[profile typo]\nservices = lap\n";
        let endpoint = |api, variables: &[(&str, &str)]| {
            load(variables, file, "").endpoint(api).map(|url| url.unwrap_or("AWS").to_owned())
        };
        let global = ("AWS_ENDPOINT_URL", "global");
        let own = ("AWS_ENDPOINT_URL_REDSHIFT_DATA", "own");
        assert_eq!(endpoint(S3, &[own]).unwrap(), "profile");

        assert_eq!(endpoint(REDSHIFT_DATA, &[]).unwrap(), "section");
        assert_eq!(endpoint(REDSHIFT_DATA, &[global]).unwrap(), "global");
        assert_eq!(endpoint(REDSHIFT_DATA, &[global, own]).unwrap(), "own");
        assert_eq!(endpoint(S3, &[global, ("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "True")]).unwrap(), "AWS");
        assert!(endpoint(S3, &[("AWS_PROFILE", "typo")]).is_err());
    }

    #[test]
    fn debug_output_hides_secrets() {
        let config =
            load(&[("AWS_SESSION_TOKEN", "hunter2")], "", "[default]\naws_secret_access_key=hunter2");
        assert!(!format!("{config:?}").contains("hunter2"));
    }
}
