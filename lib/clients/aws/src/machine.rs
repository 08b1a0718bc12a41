//! Credentials that a machine or a container is given: the role it has.

use std::time::{Duration, Instant};

use fault::{FailureReason, Fault, FaultKind};
use http_client::{Client, Request, Response};
use serde_json::Value;

use crate::Credentials;

/// Who gives them is near, or not there at all.
const ATTEMPT: Duration = Duration::from_secs(2);
/// No answer of theirs is longer.
const ANSWER_BYTES: u64 = 64 << 10;
/// Where ECS and the agent of EKS answer.
const AGENTS: [&str; 3] = ["169.254.170.2", "169.254.170.23", "[fd00:ec2::23]"];

type Set<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Those of a container; none if it has none.
pub(crate) fn of_container(set: Set) -> Result<Option<Credentials>, FailureReason> {
    let relative =
        set("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI").map(|path| format!("http://{}{path}", AGENTS[0]));
    let Some(url) = relative.or_else(|| set("AWS_CONTAINER_CREDENTIALS_FULL_URI")) else { return Ok(None) };
    if !is_near(&url) {
        let why = "AWS_CONTAINER_CREDENTIALS_FULL_URI is neither https:// nor an address of this machine";
        return Err(FailureReason::invalid("invalid", why));
    }
    let token = match set("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE") {
        Some(path) => {
            let text = files::read(path.as_ref(), ANSWER_BYTES);
            let text = text.map_err(|error| FailureReason::new("file", error.kind(), error.to_string()))?;
            Some(String::from_utf8_lossy(&text).trim().to_owned())
        }
        None => set("AWS_CONTAINER_AUTHORIZATION_TOKEN"),
    };
    let mut request = Request::get(&url);
    if let Some(token) = token {
        request = request.header("authorization", &token);
    }
    let answer = ask(&client()?, &request).and_then(|answer| answer.error_for_status()?.json(ANSWER_BYTES));
    let answer: Value = answer.map_err(|error| {
        FailureReason::new(error.code(), error.kind(), format!("asking the container's agent: {error}"))
    })?;
    given(&answer).map(Some)
}

/// An address that no name can lead elsewhere.
fn is_near(url: &str) -> bool {
    if url.starts_with("https://") {
        return true;
    }
    let host = url.strip_prefix("http://").and_then(|rest| rest.split(['/', '?']).next()).unwrap_or_default();
    let host = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    };
    let is_loopback = host.parse::<std::net::Ipv4Addr>().is_ok_and(|address| address.is_loopback());
    is_loopback || host == "localhost" || host == "[::1]" || AGENTS.contains(&host)
}

/// The metadata service of an EC2 instance.
pub(crate) struct Instance {
    client: Client,
    server: String,
    token: String,
}

impl Instance {
    /// Where this machine is one, and may ask.
    pub(crate) fn open(set: Set) -> Result<Option<Self>, FailureReason> {
        if set("AWS_EC2_METADATA_DISABLED").is_some_and(|word| word.eq_ignore_ascii_case("true")) {
            return Ok(None);
        }
        let usual = match set("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE") {
            Some(mode) if mode.eq_ignore_ascii_case("ipv6") => "http://[fd00:ec2::254]",
            _ => "http://169.254.169.254",
        };
        let server = set("AWS_EC2_METADATA_SERVICE_ENDPOINT").unwrap_or_else(|| usual.to_owned());
        let server = server.trim_end_matches('/').to_owned();
        let client = client()?;
        let request = Request::new("PUT", &format!("{server}/latest/api/token"))
            .header("x-aws-ec2-metadata-token-ttl-seconds", "300");
        // Elsewhere nobody answers.
        let token = ask(&client, &request).and_then(|answer| answer.error_for_status()?.text(ANSWER_BYTES));
        Ok(token.ok().map(|token| Self { client, server, token }))
    }

    /// The region it is in.
    pub(crate) fn region(&self) -> Result<Option<String>, FailureReason> {
        self.get("placement/region")
    }

    /// Those of the role it has; none if it has none.
    pub(crate) fn credentials(&self) -> Result<Option<Credentials>, FailureReason> {
        const ROLES: &str = "iam/security-credentials/";
        let Some(role) = self.get(ROLES)? else { return Ok(None) };
        let role = role.lines().next().unwrap_or_default();
        let answer = self.get(&format!("{ROLES}{role}"))?.unwrap_or_default();
        given(&serde_json::from_str(&answer).unwrap_or_default()).map(Some)
    }

    fn get(&self, path: &str) -> Result<Option<String>, FailureReason> {
        let request = Request::get(&format!("{}/latest/meta-data/{path}", self.server))
            .header("x-aws-ec2-metadata-token", &self.token);
        let answer = ask(&self.client, &request).and_then(|answer| match answer.status() {
            404 => Ok(None),
            _ => answer.error_for_status()?.text(ANSWER_BYTES).map(Some),
        });
        answer.map_err(|error| {
            FailureReason::new(error.code(), error.kind(), format!("asking the instance's metadata: {error}"))
        })
    }
}

fn client() -> Result<Client, FailureReason> {
    Client::new(&http_client::Options::default())
        .map_err(|error| FailureReason::invalid("local", error.to_string()))
}

fn ask(client: &Client, request: &Request) -> http_client::Result<Response> {
    client.send(request, Instant::now() + ATTEMPT)
}

/// `{"AccessKeyId": …, "SecretAccessKey": …, "Token": …}`.
fn given(answer: &Value) -> Result<Credentials, FailureReason> {
    let said = |name: &str| answer[name].as_str().map(str::to_owned);
    if let (Some(key_id), Some(secret)) = (said("AccessKeyId"), said("SecretAccessKey")) {
        return Ok(Credentials { key_id, secret, session: said("Token") });
    }
    let why = said("Message").or_else(|| said("Code")).unwrap_or_else(|| "unexpected answer".to_owned());
    Err(FailureReason::new("garbled", FaultKind::Unavailable, format!("the role's credentials: {why}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_goes_to_this_machine_or_by_tls_alone() {
        for near in [
            "https://a.lan/x",
            "http://127.0.0.1:80/x",
            "http://localhost/",
            "http://[::1]:9/",
            "http://169.254.170.23/v1/credentials",
        ] {
            assert!(is_near(near), "{near}");
        }
        for far in [
            "http://a.lan/x",
            "http://127.0.0.1.a.lan/",
            "http://127.0.0.1@a.lan/",
            "ftp://127.0.0.1/",
            "http://10.0.0.1/",
        ] {
            assert!(!is_near(far), "{far}");
        }
    }
}
