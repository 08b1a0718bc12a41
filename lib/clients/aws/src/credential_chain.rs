//! Looks up credentials in the order of the AWS CLI: environment variables, a profile's role, a pod's web
//! identity token, a profile's keys, the container's role, the instance's role.

use std::time::Duration;

use fault::{FailureReason, Fault};
use http_client::Trust;
use serde_json::{Value, json};

use crate::metadata::{self, InstanceMetadata};
use crate::profile::Profile;
use crate::{ApiError, Credentials, Options, STS, Service};

/// The longest chain of roles linked by `source_profile`. The limit also ends a cycle.
const MAX_ROLE_CHAIN_DEPTH: u32 = 8;

/// The default provider chain for credentials and the region.
pub struct CredentialChain<'a> {
    /// Looks up an environment variable.
    pub env: &'a dyn Fn(&str) -> Option<String>,
    /// The CA certificates to trust when calling STS.
    pub trust: Trust,
}

impl CredentialChain<'_> {
    /// Returns the region from the environment, the profile or the instance metadata, if any of them has one.
    pub fn region(&self) -> Result<Option<String>, FailureReason> {
        if let Some(region) = self.configured_region()? {
            return Ok(Some(region));
        }
        InstanceMetadata::connect(self.env)?.map_or(Ok(None), |instance| instance.region())
    }

    /// Returns the credentials of the first provider in the chain that has any, or `None` if none does.
    pub fn credentials(&self) -> Result<Option<Credentials>, FailureReason> {
        if let Some(credentials) = self.env_credentials() {
            return Ok(Some(credentials));
        }
        let profile_name = (self.env)("AWS_PROFILE").or_else(|| (self.env)("AWS_DEFAULT_PROFILE"));
        let profile = Profile::load(profile_name.as_deref().unwrap_or("default"), self.env)?;
        if !profile.exists && profile_name.is_some() {
            let message = format!("no profile {} in ~/.aws/config or ~/.aws/credentials", profile.name);
            return Err(FailureReason::invalid("absent", message).hint("AWS_PROFILE names it"));
        }
        if profile.get("role_arn").is_none()
            && let (Some(token_file), Some(role_arn)) =
                ((self.env)("AWS_WEB_IDENTITY_TOKEN_FILE"), (self.env)("AWS_ROLE_ARN"))
        {
            let session_name = (self.env)("AWS_ROLE_SESSION_NAME");
            return self
                .assume_role_with_web_identity(&token_file, &role_arn, session_name.as_deref())
                .map(Some);
        }
        if let Some(credentials) = self.profile_credentials(&profile, MAX_ROLE_CHAIN_DEPTH)? {
            return Ok(Some(credentials));
        }
        if let Some(credentials) = metadata::container_credentials(self.env)? {
            return Ok(Some(credentials));
        }
        InstanceMetadata::connect(self.env)?.map_or(Ok(None), |instance| instance.credentials())
    }

    fn env_credentials(&self) -> Option<Credentials> {
        let env = self.env;
        let (access_key_id, secret_access_key) = (env("AWS_ACCESS_KEY_ID")?, env("AWS_SECRET_ACCESS_KEY")?);
        Some(Credentials { access_key_id, secret_access_key, session_token: env("AWS_SESSION_TOKEN") })
    }

    fn configured_region(&self) -> Result<Option<String>, FailureReason> {
        let env = self.env;
        if let Some(region) = env("AWS_REGION").or_else(|| env("AWS_DEFAULT_REGION")) {
            return Ok(Some(region));
        }
        let profile_name = env("AWS_PROFILE").unwrap_or_else(|| "default".to_owned());
        Ok(Profile::load(&profile_name, env)?.get("region").map(str::to_owned))
    }

    fn profile_credentials(
        &self,
        profile: &Profile,
        depth: u32,
    ) -> Result<Option<Credentials>, FailureReason> {
        if let Some(role_arn) = profile.get("role_arn") {
            return self.assume_role(role_arn, profile, depth).map(Some);
        }
        if let (Some(access_key_id), Some(secret_access_key)) =
            (profile.get("aws_access_key_id"), profile.get("aws_secret_access_key"))
        {
            let (access_key_id, secret_access_key) = (access_key_id.to_owned(), secret_access_key.to_owned());
            let session_token = profile.get("aws_session_token").map(str::to_owned);
            return Ok(Some(Credentials { access_key_id, secret_access_key, session_token }));
        }
        let unsupported_settings = ["sso_session", "sso_start_url", "login_session", "credential_process"];
        match unsupported_settings.into_iter().find(|name| profile.get(name).is_some()) {
            Some(setting) => Err(unsupported_setting(profile, setting)),
            None => Ok(None),
        }
    }

    fn assume_role(
        &self,
        role_arn: &str,
        profile: &Profile,
        depth: u32,
    ) -> Result<Credentials, FailureReason> {
        let session_name = profile.get("role_session_name");
        if let Some(file) = profile.get("web_identity_token_file") {
            return self.assume_role_with_web_identity(file, role_arn, session_name);
        }
        if profile.get("mfa_serial").is_some() {
            return Err(unsupported_setting(profile, "mfa_serial"));
        }
        let missing_source = |source: &str| {
            FailureReason::invalid(
                "auth",
                format!("the profile {} assumes a role with {source}, which are missing", profile.name),
            )
        };
        let source_credentials = match (profile.get("source_profile"), profile.get("credential_source")) {
            (Some(source), _) => {
                let mut source_profile = Profile::load(source, self.env)?;
                if source == profile.name {
                    source_profile = source_profile.without_role();
                }
                let depth = depth.checked_sub(1).ok_or_else(|| {
                    FailureReason::invalid(
                        "auth",
                        format!("the profile {} assumes a role from itself", profile.name),
                    )
                })?;
                self.profile_credentials(&source_profile, depth)?
                    .ok_or_else(|| missing_source(&format!("the credentials of {source}")))?
            }
            (None, Some("Environment")) => {
                self.env_credentials().ok_or_else(|| missing_source("the environment's credentials"))?
            }
            (None, Some("EcsContainer")) => metadata::container_credentials(self.env)?
                .ok_or_else(|| missing_source("the container's credentials"))?,
            (None, Some("Ec2InstanceMetadata")) => {
                let instance = InstanceMetadata::connect(self.env)?;
                let credentials = instance.map_or(Ok(None), |instance| instance.credentials())?;
                credentials.ok_or_else(|| missing_source("the instance's credentials"))?
            }
            _ => return Err(missing_source("neither source_profile nor credential_source")),
        };
        let mut body = json!({"RoleArn": role_arn, "RoleSessionName": session_name.unwrap_or("bareplane")});
        for (setting, parameter) in [("external_id", "ExternalId"), ("duration_seconds", "DurationSeconds")] {
            if let Some(value) = profile.get(setting) {
                body[parameter] = value.into();
            }
        }
        parse_assumed_role(role_arn, self.sts_client(source_credentials)?.call("AssumeRole", &body))
    }

    /// Exchanges a web identity token, such as a pod's service account token, for a role's credentials.
    fn assume_role_with_web_identity(
        &self,
        token_file: &str,
        role_arn: &str,
        session_name: Option<&str>,
    ) -> Result<Credentials, FailureReason> {
        let token = files::read(token_file.as_ref(), 64 << 10);
        let token = token.map_err(|error| FailureReason::new("file", error.kind(), error.to_string()))?;
        let body = json!({
            "RoleArn": role_arn,
            "RoleSessionName": session_name.unwrap_or("bareplane"),
            "WebIdentityToken": String::from_utf8_lossy(&token).trim(),
        });
        let empty_credentials = Credentials {
            access_key_id: String::new(),
            secret_access_key: String::new(),
            session_token: None,
        };
        parse_assumed_role(
            role_arn,
            self.sts_client(empty_credentials)?.call_unsigned("AssumeRoleWithWebIdentity", &body),
        )
    }

    fn sts_client(&self, credentials: Credentials) -> Result<Service, FailureReason> {
        let region = self.configured_region()?.unwrap_or_else(|| "us-east-1".to_owned());
        let endpoint = (self.env)("AWS_ENDPOINT_URL_STS").or_else(|| (self.env)("AWS_ENDPOINT_URL"));
        let request_timeout = Duration::from_secs(10);
        let options = Options {
            endpoint,
            trust: self.trust.clone(),
            request_timeout,
            ..Options::new(credentials, &region)
        };
        Service::new(STS, options).map_err(|message| FailureReason::invalid("invalid", message))
    }
}

fn parse_assumed_role(
    role_arn: &str,
    response: Result<Value, ApiError>,
) -> Result<Credentials, FailureReason> {
    let response = response.map_err(|error| {
        let reason =
            FailureReason::new("auth", error.kind(), format!("assuming the role {role_arn}: {error}"));
        FailureReason { hint: error.hint(), ..reason }
    })?;
    let credential_field = |name: &str| response["Credentials"][name].as_str().map(str::to_owned);
    let keys = credential_field("AccessKeyId").zip(credential_field("SecretAccessKey"));
    let credentials = keys.map(|(access_key_id, secret_access_key)| Credentials {
        access_key_id,
        secret_access_key,
        session_token: credential_field("SessionToken"),
    });
    credentials.ok_or_else(|| {
        FailureReason::unavailable(
            "garbled",
            format!("assuming the role {role_arn}: no credentials in the answer"),
        )
    })
}

fn unsupported_setting(profile: &Profile, setting: &str) -> FailureReason {
    let name = &profile.name;
    let message = format!("the profile {name} uses {setting}, which only Amazon's tools support");
    FailureReason::invalid("auth", message)
        .hint(format!("eval \"$(aws configure export-credentials --profile {name} --format env)\""))
}
