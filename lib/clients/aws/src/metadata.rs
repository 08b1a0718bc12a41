//! Role credentials from the container credentials endpoint and from the EC2 instance metadata service
//! (IMDS).

use std::time::{Duration, Instant};

use fault::{FailureReason, Fault, FaultKind};
use http_client::{Client, Request, Response};
use serde_json::Value;

use crate::Credentials;

/// The timeout of a metadata request. It is short because the endpoint is either local or absent.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The size limit for a metadata response or a token file.
const MAX_RESPONSE_BYTES: u64 = 64 << 10;
/// The link-local addresses of the ECS agent and of the EKS Pod Identity agent.
const AGENT_HOSTS: [&str; 3] = ["169.254.170.2", "169.254.170.23", "[fd00:ec2::23]"];

type EnvLookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Fetches the credentials of the container's role. Returns `None` if the environment names no credentials
/// endpoint.
pub(crate) fn container_credentials(env: EnvLookup) -> Result<Option<Credentials>, FailureReason> {
    let agent_url =
        env("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI").map(|path| format!("http://{}{path}", AGENT_HOSTS[0]));
    let Some(url) = agent_url.or_else(|| env("AWS_CONTAINER_CREDENTIALS_FULL_URI")) else { return Ok(None) };
    if !is_allowed_endpoint(&url) {
        let message = "AWS_CONTAINER_CREDENTIALS_FULL_URI is neither https:// nor an address of this machine";
        return Err(FailureReason::invalid("invalid", message));
    }
    let token = match env("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE") {
        Some(path) => {
            let token_bytes = files::read(path.as_ref(), MAX_RESPONSE_BYTES);
            let token_bytes =
                token_bytes.map_err(|error| FailureReason::new("file", error.kind(), error.to_string()))?;
            Some(String::from_utf8_lossy(&token_bytes).trim().to_owned())
        }
        None => env("AWS_CONTAINER_AUTHORIZATION_TOKEN"),
    };
    let mut request = Request::get(&url);
    if let Some(token) = token {
        request = request.header("authorization", &token);
    }
    let response = send(&new_client()?, &request)
        .and_then(|response| response.error_for_status()?.json(MAX_RESPONSE_BYTES));
    let body: Value = response.map_err(|error| {
        FailureReason::new(error.code(), error.kind(), format!("asking the container's agent: {error}"))
    })?;
    parse_credentials(&body).map(Some)
}

/// Whether the authorization token may be sent to `url`: over HTTPS, or to a loopback or agent address that
/// DNS cannot redirect.
fn is_allowed_endpoint(url: &str) -> bool {
    if url.starts_with("https://") {
        return true;
    }
    let host = url.strip_prefix("http://").and_then(|rest| rest.split(['/', '?']).next()).unwrap_or_default();
    let host = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    };
    let is_loopback = host.parse::<std::net::Ipv4Addr>().is_ok_and(|address| address.is_loopback());
    is_loopback || host == "localhost" || host == "[::1]" || AGENT_HOSTS.contains(&host)
}

/// A session with the metadata service of an EC2 instance.
pub(crate) struct InstanceMetadata {
    client: Client,
    endpoint: String,
    token: String,
}

impl InstanceMetadata {
    /// Requests a session token. Returns `None` if the metadata service is disabled or unreachable.
    pub(crate) fn connect(env: EnvLookup) -> Result<Option<Self>, FailureReason> {
        if env("AWS_EC2_METADATA_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return Ok(None);
        }
        let default_endpoint = match env("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE") {
            Some(mode) if mode.eq_ignore_ascii_case("ipv6") => "http://[fd00:ec2::254]",
            _ => "http://169.254.169.254",
        };
        let endpoint =
            env("AWS_EC2_METADATA_SERVICE_ENDPOINT").unwrap_or_else(|| default_endpoint.to_owned());
        let endpoint = endpoint.trim_end_matches('/').to_owned();
        let client = new_client()?;
        let request = Request::new("PUT", &format!("{endpoint}/latest/api/token"))
            .header("x-aws-ec2-metadata-token-ttl-seconds", "300");
        // A failure means that this host is not an EC2 instance.
        let token = send(&client, &request)
            .and_then(|response| response.error_for_status()?.text(MAX_RESPONSE_BYTES));
        Ok(token.ok().map(|token| Self { client, endpoint, token }))
    }

    /// Returns the instance's region.
    pub(crate) fn region(&self) -> Result<Option<String>, FailureReason> {
        self.get("placement/region")
    }

    /// Returns the credentials of the instance's role, or `None` if it has no role.
    pub(crate) fn credentials(&self) -> Result<Option<Credentials>, FailureReason> {
        const ROLES_PATH: &str = "iam/security-credentials/";
        let Some(role) = self.get(ROLES_PATH)? else { return Ok(None) };
        let role = role.lines().next().unwrap_or_default();
        let body = self.get(&format!("{ROLES_PATH}{role}"))?.unwrap_or_default();
        parse_credentials(&serde_json::from_str(&body).unwrap_or_default()).map(Some)
    }

    fn get(&self, path: &str) -> Result<Option<String>, FailureReason> {
        let request = Request::get(&format!("{}/latest/meta-data/{path}", self.endpoint))
            .header("x-aws-ec2-metadata-token", &self.token);
        let response = send(&self.client, &request).and_then(|response| match response.status() {
            404 => Ok(None),
            _ => response.error_for_status()?.text(MAX_RESPONSE_BYTES).map(Some),
        });
        response.map_err(|error| {
            FailureReason::new(error.code(), error.kind(), format!("asking the instance's metadata: {error}"))
        })
    }
}

fn new_client() -> Result<Client, FailureReason> {
    Client::new(&http_client::Options::default())
        .map_err(|error| FailureReason::invalid("local", error.to_string()))
}

fn send(client: &Client, request: &Request) -> http_client::Result<Response> {
    client.send(request, Instant::now() + REQUEST_TIMEOUT)
}

/// Parses `{"AccessKeyId": …, "SecretAccessKey": …, "Token": …}`.
fn parse_credentials(body: &Value) -> Result<Credentials, FailureReason> {
    let string_field = |name: &str| body[name].as_str().map(str::to_owned);
    if let (Some(access_key_id), Some(secret_access_key)) =
        (string_field("AccessKeyId"), string_field("SecretAccessKey"))
    {
        return Ok(Credentials { access_key_id, secret_access_key, session_token: string_field("Token") });
    }
    let message = string_field("Message")
        .or_else(|| string_field("Code"))
        .unwrap_or_else(|| "unexpected answer".to_owned());
    Err(FailureReason::new("garbled", FaultKind::Unavailable, format!("the role's credentials: {message}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allows_only_local_or_https_endpoints() {
        for allowed in [
            "https://a.lan/x",
            "http://127.0.0.1:80/x",
            "http://localhost/",
            "http://[::1]:9/",
            "http://169.254.170.23/v1/credentials",
        ] {
            assert!(is_allowed_endpoint(allowed), "{allowed}");
        }
        for rejected in [
            "http://a.lan/x",
            "http://127.0.0.1.a.lan/",
            "http://127.0.0.1@a.lan/",
            "ftp://127.0.0.1/",
            "http://10.0.0.1/",
        ] {
            assert!(!is_allowed_endpoint(rejected), "{rejected}");
        }
    }
}
