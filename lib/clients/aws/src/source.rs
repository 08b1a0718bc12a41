//! Chooses the source of the credentials as the AWS CLI does, and prepares the profiles for `aws-config`.
//!
//! The library's default chain is not used, because it prefers a profile's keys to a pod's web identity, and
//! falls back to the instance's role if a profile is incomplete. Both would sign with another identity than
//! the CLI does.

use std::collections::BTreeMap;
use std::fmt;

use fault::FailureReason;
use http_client::percent_encode;

use crate::ini::Settings;
use crate::{Credentials, SharedConfig};

/// The default name of a role's session. It is constant because Amazon MSK refuses a renewal that changes it.
const SESSION_NAME: &str = "bareplane";

/// The settings that make a profile a source of credentials.
const CREDENTIAL_SETTINGS: [&str; 8] = [
    "aws_access_key_id",
    "aws_secret_access_key",
    "credential_process",
    "login_session",
    "role_arn",
    "sso_account_id",
    "sso_role_name",
    "web_identity_token_file",
];

/// A source of credentials. It is chosen once, so that a renewal never changes to another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// The keys in a file that the caller named.
    File,
    /// The keys in `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`.
    Environment,
    /// The role in `AWS_ROLE_ARN`, assumed with a token such as that of a pod's service account.
    WebIdentity,
    /// A profile's keys, role, IAM Identity Center session or `credential_process`.
    Profile,
    /// The role of an ECS task, or EKS Pod Identity.
    Container,
    /// The role of an EC2 instance.
    Instance,
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::File => "the credentials file",
            Self::Environment => "the environment",
            Self::WebIdentity => "the web identity",
            Self::Profile => "the profile",
            Self::Container => "the container's role",
            Self::Instance => "the instance's role",
        })
    }
}

impl Source {
    pub(crate) fn select(config: &SharedConfig) -> Result<Self, FailureReason> {
        let has_variable = |name: &str| config.variable(name).is_some();
        if config.explicit_credentials_file().is_some() {
            return Ok(Self::File);
        }
        if has_variable("AWS_ACCESS_KEY_ID") {
            return Ok(Self::Environment);
        }

        config.require_profile()?;
        let has_setting = |name: &&str| config.profile_setting(name).is_some();
        Ok(if has_variable("AWS_WEB_IDENTITY_TOKEN_FILE") && !has_setting(&"role_arn") {
            Self::WebIdentity
        } else if CREDENTIAL_SETTINGS.iter().any(has_setting) {
            Self::Profile
        } else if ["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI"]
            .into_iter()
            .any(has_variable)
        {
            Self::Container
        } else {
            Self::Instance
        })
    }
}

fn invalid(message: String) -> FailureReason {
    FailureReason::invalid("auth", message)
}

pub(crate) fn environment_keys(config: &SharedConfig) -> Result<Credentials, FailureReason> {
    let keys = config.variable("AWS_ACCESS_KEY_ID").zip(config.variable("AWS_SECRET_ACCESS_KEY"));
    let (key_id, secret) =
        keys.ok_or_else(|| invalid("AWS_ACCESS_KEY_ID is set, but AWS_SECRET_ACCESS_KEY is not".into()))?;
    let token = config.variable("AWS_SESSION_TOKEN").or_else(|| config.variable("AWS_SECURITY_TOKEN"));
    Ok(Credentials::new(key_id.trim(), secret.trim(), token.map(|token| token.trim().into()), None, "env"))
}

pub(crate) fn file_keys(config: &SharedConfig) -> Result<Credentials, FailureReason> {
    let name = config.profile_name();
    let setting = |setting: &str| config.credentials.get(name)?.get(setting).cloned();
    let (key_id, secret) =
        setting("aws_access_key_id").zip(setting("aws_secret_access_key")).ok_or_else(|| {
            let path = config.explicit_credentials_file().unwrap_or("".as_ref()).display();
            invalid(format!("{path}: no key and secret of [{name}] in it"))
        })?;
    let token = setting("aws_session_token").or_else(|| setting("aws_security_token"));
    Ok(Credentials::new(key_id, secret, token, None, "file"))
}

/// The selected profile and those that it gets its credentials from, as `aws-config` needs them.
pub(crate) struct ProfileChain {
    pub(crate) name: String,
    pub(crate) profiles: BTreeMap<String, Settings>,
    /// The `sso-session` and `services` sections, as text.
    other_sections: String,
}

impl ProfileChain {
    pub(crate) fn new(config: &SharedConfig, source: Source) -> Result<Self, FailureReason> {
        let name = config.profile_name();
        let mut chain =
            Self { name: encode_name(name), profiles: BTreeMap::new(), other_sections: String::new() };
        // Follows `source_profile` from role to role, and stops at a profile that is already in the chain.
        let mut next_name = Some(name.to_owned());
        while let Some(name) = next_name.filter(|name| !chain.profiles.contains_key(&encode_name(name))) {
            let mut settings = if source == Source::WebIdentity {
                web_identity_profile(config)?
            } else {
                match config.profiles.get(&name) {
                    Some(settings) => settings.clone(),
                    None => {
                        return Err(invalid(format!(
                            "no profile {name} in ~/.aws/config or ~/.aws/credentials"
                        )));
                    }
                }
            };

            adapt_profile(config, &name, &mut settings)?;
            next_name = if settings.contains_key("role_arn") {
                settings.get("source_profile").cloned()
            } else {
                None
            };
            settings.entry("source_profile".to_owned()).and_modify(|name| *name = encode_name(name));

            if let Some((session, settings)) =
                settings.get("sso_session").and_then(|session| config.sso_sessions.get_key_value(session))
            {
                chain.other_sections += &render_section(&format!("sso-session {session}"), settings);
            }
            chain.profiles.insert(encode_name(&name), settings);
        }

        chain.add_endpoints(config)?;
        Ok(chain)
    }

    /// Adds the endpoints that the selected profile configures for the services that issue credentials.
    fn add_endpoints(&mut self, config: &SharedConfig) -> Result<(), FailureReason> {
        self.other_sections += "[services login]\n";
        for (service_id, library_id) in [("sts", "sts"), ("sso", "sso"), ("sso_oidc", "sso-oidc")] {
            let url = config.service_endpoint(service_id)?.or_else(|| config.profile_setting("endpoint_url"));
            if !config.is_enabled("ignore_configured_endpoint_urls")
                && let Some(url) = url
            {
                self.other_sections += &format!("{library_id} =\n  endpoint_url = {url}\n");
            }
        }

        for settings in self.profiles.values_mut() {
            settings.remove("endpoint_url");
            settings.insert("services".to_owned(), "login".to_owned());
        }
        Ok(())
    }

    /// Whether the credentials come from IAM Identity Center.
    pub(crate) fn uses_sso(&self) -> bool {
        self.profiles.values().any(|settings| settings.contains_key("sso_account_id"))
    }

    /// Returns the text of a config file.
    pub(crate) fn render(&self) -> String {
        let profiles = self.profiles.iter();
        let text: String =
            profiles.map(|(name, settings)| render_section(&format!("profile {name}"), settings)).collect();
        text + &self.other_sections
    }
}

/// Encodes the characters for which `aws-config` would skip a profile, such as spaces.
fn encode_name(name: &str) -> String {
    percent_encode(name, "/@:+")
}

fn render_section(header: &str, settings: &Settings) -> String {
    let lines: String = settings.iter().map(|(name, value)| format!("{name} = {value}\n")).collect();
    format!("[{header}]\n{lines}")
}

fn web_identity_profile(config: &SharedConfig) -> Result<Settings, FailureReason> {
    if config.variable("AWS_ROLE_ARN").is_none() {
        return Err(invalid("AWS_WEB_IDENTITY_TOKEN_FILE is set, but AWS_ROLE_ARN is not".to_owned()));
    }
    let names = ["web_identity_token_file", "role_arn", "role_session_name"].into_iter();
    Ok(names.filter_map(|name| Some((name.to_owned(), config.setting(name)?.to_owned()))).collect())
}

/// Changes a profile so that `aws-config` gives it the meaning that it has in the AWS CLI.
fn adapt_profile(config: &SharedConfig, name: &str, settings: &mut Settings) -> Result<(), FailureReason> {
    if let Some((setting, _)) = settings.iter().find(|(_, value)| value.contains('\n')) {
        let message =
            format!("the profile {name}: the line after {setting} is indented, and so continues it");
        return Err(invalid(message).hint("indent all settings of a profile equally"));
    }

    // Nested settings, such as `s3.addressing_style`, do not concern credentials.
    settings.retain(|setting, _| !setting.contains('.'));
    // Keys in the credentials file take precedence over a process and a login session.
    if config.credentials.get(name).is_some_and(|settings| settings.contains_key("aws_access_key_id")) {
        settings.retain(|setting, _| !["credential_process", "login_session"].contains(&&**setting));
    }

    let has_role = settings.contains_key("role_arn");
    for setting in ["mfa_serial", "login_session"] {
        if settings.contains_key(setting) && (has_role || setting == "login_session") {
            let message = format!("the profile {name} uses {setting}, which only Amazon's tools support");
            let hint = format!("eval \"$(aws configure export-credentials --profile {name} --format env)\"");
            return Err(invalid(message).hint(hint));
        }
    }

    if !settings.contains_key("sso_account_id") && !settings.contains_key("sso_role_name") {
        settings.retain(|setting, _| !setting.starts_with("sso_"));
    } else if settings.contains_key("sso_session") {
        // The CLI allows a profile to repeat these settings of its session.
        settings.retain(|setting, _| !["sso_start_url", "sso_region"].contains(&&**setting));
    }
    if let Some(token) = settings.remove("aws_security_token") {
        settings.entry("aws_session_token".to_owned()).or_insert(token);
    }

    if let Some(command) = settings.get_mut("credential_process") {
        // The process would inherit standard input, and could consume the command's rows.
        command.insert_str(0, "exec </dev/null && ");
    }
    if let Some(path) = settings.get_mut("web_identity_token_file") {
        *path = config.expand_home(path).display().to_string();
    }
    if has_role {
        settings.entry("role_session_name".to_owned()).or_insert_with(|| SESSION_NAME.to_owned());
    }

    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::tests::load;

    // The order is that of `create_credential_resolver` in botocore.
    #[test]
    fn sources_have_the_precedence_of_the_cli() {
        let keys = ("AWS_ACCESS_KEY_ID", "k");
        let pod = ("AWS_WEB_IDENTITY_TOKEN_FILE", "t");
        let container = ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1:1");

        for (variables, profile, expected) in [
            (&[keys, pod, container][..], "role_arn = r", Source::Environment),
            (&[pod, container], "role_arn = r", Source::Profile),
            (&[pod, container], "aws_access_key_id = k", Source::WebIdentity),
            (&[container], "credential_process = p", Source::Profile),
            (&[container, (pod.0, "")], "region = r", Source::Container),
            (&[(container.0, "")], "region = r", Source::Instance),
        ] {
            let config = load(variables, &format!("[default]\n{profile}"), "");
            assert_eq!(Source::select(&config), Ok(expected), "{variables:?} {profile}");
        }
    }

    #[test]
    fn rejects_profiles_that_cannot_mean_what_they_say() {
        let error = |profile: &str| {
            let config = load(&[], &format!("[default]\n{profile}"), "");
            ProfileChain::new(&config, Source::Profile).err().map_or_default(|error| error.message)
        };
        assert!(error("role_arn = r\nsource_profile = gone").starts_with("no profile gone"));
        assert!(error("role_arn = r\nmfa_serial = m").contains("uses mfa_serial"));
        assert!(error("region = r\n role_arn = r").contains("after region is indented"));
        assert_eq!(error("aws_access_key_id = k\nmfa_serial = m"), "");
        assert_eq!(error("role_arn = r\nsource_profile = default"), "");
    }
}
