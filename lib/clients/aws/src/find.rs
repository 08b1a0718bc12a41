//! Where Amazon's own tools find out who we are, in their order: the environment, the role of a
//! profile, the token of a pod, the keys of a profile, the role of a container, that of an instance.

use std::time::Duration;

use fault::{FailureReason, Fault};
use http_client::Trust;
use serde_json::{Value, json};

use crate::machine::{self, Instance};
use crate::profile::Profile;
use crate::{Credentials, Options, Refusal, STS, Service};

/// A profile's role may be taken by another role, and so on; not without end.
const DEPTH: u32 = 8;

/// Looks for who we are.
pub struct Finder<'a> {
    /// The environment.
    pub set: &'a dyn Fn(&str) -> Option<String>,
    /// Whose certificates are believed.
    pub trust: Trust,
}

impl Finder<'_> {
    /// The region; none if nobody says.
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    pub fn region(&self) -> Result<Option<String>, FailureReason> {
        if let Some(region) = self.said_region()? {
            return Ok(Some(region));
        }
        Instance::open(self.set)?.map_or(Ok(None), |instance| instance.region())
    }

    /// Credentials; none if there are none anywhere.
    ///
    /// # Errors
    /// Fails if a file cannot be read, or a role is refused.
    pub fn credentials(&self) -> Result<Option<Credentials>, FailureReason> {
        if let Some(found) = self.of_environment() {
            return Ok(Some(found));
        }
        let named = (self.set)("AWS_PROFILE").or_else(|| (self.set)("AWS_DEFAULT_PROFILE"));
        let profile = Profile::load(named.as_deref().unwrap_or("default"), self.set)?;
        if !profile.is_there && named.is_some() {
            let why = format!("no profile {} in ~/.aws/config or ~/.aws/credentials", profile.name);
            return Err(FailureReason::invalid("absent", why).hint("AWS_PROFILE names it"));
        }
        if profile.get("role_arn").is_none()
            && let (Some(file), Some(role)) =
                ((self.set)("AWS_WEB_IDENTITY_TOKEN_FILE"), (self.set)("AWS_ROLE_ARN"))
        {
            let name = (self.set)("AWS_ROLE_SESSION_NAME");
            return self.by_token(&file, &role, name.as_deref()).map(Some);
        }
        if let Some(found) = self.of_profile(&profile, DEPTH)? {
            return Ok(Some(found));
        }
        if let Some(found) = machine::of_container(self.set)? {
            return Ok(Some(found));
        }
        Instance::open(self.set)?.map_or(Ok(None), |instance| instance.credentials())
    }

    fn of_environment(&self) -> Option<Credentials> {
        let set = self.set;
        let (key_id, secret) = (set("AWS_ACCESS_KEY_ID")?, set("AWS_SECRET_ACCESS_KEY")?);
        Some(Credentials { key_id, secret, session: set("AWS_SESSION_TOKEN") })
    }

    fn said_region(&self) -> Result<Option<String>, FailureReason> {
        let set = self.set;
        if let Some(region) = set("AWS_REGION").or_else(|| set("AWS_DEFAULT_REGION")) {
            return Ok(Some(region));
        }
        let name = set("AWS_PROFILE").unwrap_or_else(|| "default".to_owned());
        Ok(Profile::load(&name, set)?.get("region").map(str::to_owned))
    }

    fn of_profile(&self, profile: &Profile, depth: u32) -> Result<Option<Credentials>, FailureReason> {
        if let Some(role) = profile.get("role_arn") {
            return self.of_role(role, profile, depth).map(Some);
        }
        if let (Some(key_id), Some(secret)) =
            (profile.get("aws_access_key_id"), profile.get("aws_secret_access_key"))
        {
            let (key_id, secret) = (key_id.to_owned(), secret.to_owned());
            let session = profile.get("aws_session_token").map(str::to_owned);
            return Ok(Some(Credentials { key_id, secret, session }));
        }
        let foreign = ["sso_session", "sso_start_url", "login_session", "credential_process"];
        match foreign.into_iter().find(|name| profile.get(name).is_some()) {
            Some(way) => Err(by_their_tools(profile, way)),
            None => Ok(None),
        }
    }

    fn of_role(&self, role: &str, profile: &Profile, depth: u32) -> Result<Credentials, FailureReason> {
        let name = profile.get("role_session_name");
        if let Some(file) = profile.get("web_identity_token_file") {
            return self.by_token(file, role, name);
        }
        if profile.get("mfa_serial").is_some() {
            return Err(by_their_tools(profile, "mfa_serial"));
        }
        let none = |whose: &str| {
            FailureReason::invalid(
                "auth",
                format!("the profile {} assumes a role with {whose}, which are missing", profile.name),
            )
        };
        let who = match (profile.get("source_profile"), profile.get("credential_source")) {
            (Some(source), _) => {
                let mut of = Profile::load(source, self.set)?;
                if source == profile.name {
                    of = of.without_role();
                }
                let depth = depth.checked_sub(1).ok_or_else(|| {
                    FailureReason::invalid(
                        "auth",
                        format!("the profile {} assumes a role from itself", profile.name),
                    )
                })?;
                self.of_profile(&of, depth)?.ok_or_else(|| none(&format!("the credentials of {source}")))?
            }
            (None, Some("Environment")) => {
                self.of_environment().ok_or_else(|| none("the environment's credentials"))?
            }
            (None, Some("EcsContainer")) => {
                machine::of_container(self.set)?.ok_or_else(|| none("the container's credentials"))?
            }
            (None, Some("Ec2InstanceMetadata")) => {
                let instance = Instance::open(self.set)?;
                let found = instance.map_or(Ok(None), |instance| instance.credentials())?;
                found.ok_or_else(|| none("the instance's credentials"))?
            }
            _ => return Err(none("neither source_profile nor credential_source")),
        };
        let mut body = json!({"RoleArn": role, "RoleSessionName": name.unwrap_or("bareplane")});
        for (ours, theirs) in [("external_id", "ExternalId"), ("duration_seconds", "DurationSeconds")] {
            if let Some(value) = profile.get(ours) {
                body[theirs] = value.into();
            }
        }
        taken(role, self.sts(who)?.call("AssumeRole", &body))
    }

    /// A pod's token is good for a role.
    fn by_token(&self, file: &str, role: &str, name: Option<&str>) -> Result<Credentials, FailureReason> {
        let token = files::read(file.as_ref(), 64 << 10);
        let token = token.map_err(|error| FailureReason::new("file", error.kind(), error.to_string()))?;
        let body = json!({
            "RoleArn": role,
            "RoleSessionName": name.unwrap_or("bareplane"),
            "WebIdentityToken": String::from_utf8_lossy(&token).trim(),
        });
        let nobody = Credentials { key_id: String::new(), secret: String::new(), session: None };
        taken(role, self.sts(nobody)?.call_as_nobody("AssumeRoleWithWebIdentity", &body))
    }

    fn sts(&self, who: Credentials) -> Result<Service, FailureReason> {
        let region = self.said_region()?.unwrap_or_else(|| "us-east-1".to_owned());
        let endpoint = (self.set)("AWS_ENDPOINT_URL_STS").or_else(|| (self.set)("AWS_ENDPOINT_URL"));
        let attempt = Duration::from_secs(10);
        let options = Options { endpoint, trust: self.trust.clone(), attempt, ..Options::new(who, &region) };
        Service::new(STS, options).map_err(|why| FailureReason::invalid("invalid", why))
    }
}

fn taken(role: &str, answer: Result<Value, Refusal>) -> Result<Credentials, FailureReason> {
    let answer = answer.map_err(|refusal| {
        let reason =
            FailureReason::new("auth", refusal.kind(), format!("assuming the role {role}: {refusal}"));
        FailureReason { hint: refusal.hint(), ..reason }
    })?;
    let said = |name: &str| answer["Credentials"][name].as_str().map(str::to_owned);
    let found = said("AccessKeyId").zip(said("SecretAccessKey"));
    let found = found.map(|(key_id, secret)| Credentials { key_id, secret, session: said("SessionToken") });
    found.ok_or_else(|| {
        FailureReason::unavailable(
            "garbled",
            format!("assuming the role {role}: no credentials in the answer"),
        )
    })
}

fn by_their_tools(profile: &Profile, way: &str) -> FailureReason {
    let name = &profile.name;
    let why = format!("the profile {name} uses {way}, which only Amazon's tools support");
    FailureReason::invalid("auth", why)
        .hint(format!("eval \"$(aws configure export-credentials --profile {name} --format env)\""))
}
