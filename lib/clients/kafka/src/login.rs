//! SASL/OAUTHBEARER logins: OIDC client credentials, and IAM for Amazon MSK.
//!
//! The settings have librdkafka's names, but are handled here: its own OIDC client needs libcurl, and it has
//! none for MSK.

mod oidc;
mod renewal;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, SystemTime};

use fault::FailureReason;
use http_client::{Proxy, Trust};

use crate::{Error, Result};
pub(crate) use renewal::{Login, Registration, Token};

const METHOD: &str = "sasl.oauthbearer.method";
const EXTENSIONS: &str = "sasl.oauthbearer.extensions";
const CA_LOCATION: &str = "https.ca.location";
pub(crate) const PROXY: &str = "https.proxy";
const MSK_MECHANISM: &str = "AWS_MSK_IAM";

/// The timeout of one request for a token or for credentials.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Whether a setting is handled here, and so not passed to librdkafka.
pub(crate) fn is_login_setting(name: &str) -> bool {
    [METHOD, EXTENSIONS, CA_LOCATION, PROXY].contains(&name) || oidc::SETTINGS.contains(&name)
}

/// Returns the name that an alias of librdkafka stands for.
pub(crate) fn canonical_name(name: &str) -> &str {
    match name {
        "sasl.mechanisms" => "sasl.mechanism",
        "sasl.oauthbearer.client.credentials.client.id" => oidc::CLIENT_ID,
        "sasl.oauthbearer.client.credentials.client.secret" => oidc::CLIENT_SECRET,
        _ => name,
    }
}

/// The parts of the environment that a login depends on.
pub struct Environment {
    /// The environment variables, from which AWS credentials are found.
    pub variables: Vec<(String, String)>,
    /// The proxy of the environment, which `https.proxy` overrides.
    pub proxy: Proxy,
}

/// Gets the first token, if the settings ask for one.
pub(crate) fn log_in(
    settings: &BTreeMap<&str, &str>,
    brokers: &str,
    timeout: Duration,
    environment: Environment,
) -> Result<Option<Login>> {
    let setting = |name: &str| settings.get(name).copied();
    let is_set_to =
        |name: &str, value: &str| setting(name).is_some_and(|set| set.eq_ignore_ascii_case(value));
    let is_msk = is_set_to("sasl.mechanism", MSK_MECHANISM);
    let is_oidc = is_set_to("sasl.mechanism", "OAUTHBEARER")
        && !is_set_to("enable.sasl.oauthbearer.unsecure.jwt", "true");
    let uses_sasl =
        is_set_to("security.protocol", "SASL_SSL") || is_set_to("security.protocol", "SASL_PLAINTEXT");

    let is_used = |name: &str| match name {
        CA_LOCATION | PROXY => is_oidc || is_msk,
        METHOD => is_oidc || is_set_to(METHOD, "default"),
        _ => is_oidc || !is_login_setting(name),
    };
    if let Some(name) = settings.keys().find(|name| !is_used(name)) {
        return Err(invalid(format!("{name} needs sasl.mechanism=OAUTHBEARER")));
    }

    if uses_sasl
        && !cfg!(feature = "kerberos")
        && setting("sasl.mechanism").is_none_or(|name| name == "GSSAPI")
    {
        let failure = FailureReason::invalid(
            "invalid",
            "this build has no Kerberos (GSSAPI), the default of sasl.mechanism",
        );
        return Err(Error::Login(
            failure.hint("set sasl.mechanism, or build with --features kafka/kerberos"),
        ));
    }

    if is_msk && !is_set_to("security.protocol", "SASL_SSL") {
        return Err(invalid("AWS_MSK_IAM needs security.protocol=SASL_SSL".to_owned()));
    }
    if is_oidc && !uses_sasl {
        return Err(invalid("OAUTHBEARER needs security.protocol=SASL_SSL or SASL_PLAINTEXT".to_owned()));
    }
    if !is_msk && !is_oidc {
        return Ok(None);
    }

    let proxy = match setting(PROXY) {
        None => environment.proxy,
        Some("none") => Proxy::Direct,
        Some(url) => Proxy::Forced(url.parse().map_err(|error| invalid(format!("{PROXY}: {error}")))?),
    };
    let mut http = http_client::Options { proxy, ..http_client::Options::default() };
    if let Some(path) = setting(CA_LOCATION).filter(|path| *path != "probe") {
        http.trust = read_trust(path.as_ref(), CA_LOCATION)?;
    }

    if is_msk {
        return log_in_to_msk(brokers, http, timeout, environment.variables).map(Some);
    }

    let endpoint = oidc::TokenEndpoint::new(settings, &http)?;
    let extensions = parse_extensions(setting(EXTENSIONS).unwrap_or_default())?;
    Login::start(move || endpoint.request_token(), extensions, timeout).map(Some)
}

fn invalid(message: String) -> Error {
    Error::Invalid(message)
}

fn read_trust(path: &Path, setting: &str) -> Result<Trust> {
    Trust::ca_file(path).map_err(|error| crate::tls_files::failure(setting, &error))
}

/// Parses `KEY=VALUE,…` into keys and values in turn.
fn parse_extensions(text: &str) -> Result<Vec<String>> {
    let mut extensions = Vec::new();
    for extension in text.split(',').filter(|extension| !extension.trim().is_empty()) {
        let (key, value) = extension
            .split_once('=')
            .ok_or_else(|| invalid(format!("{EXTENSIONS}: expected KEY=VALUE,…")))?;
        extensions.extend([key.trim().to_owned(), value.trim().to_owned()]);
    }
    Ok(extensions)
}

fn log_in_to_msk(
    brokers: &str,
    mut http: http_client::Options,
    timeout: Duration,
    variables: Vec<(String, String)>,
) -> Result<Login> {
    let lookup_error = |failure: FailureReason| {
        Error::Login(FailureReason { message: format!("looking for AWS credentials: {failure}"), ..failure })
    };
    let config = aws::SharedConfig::load(variables, None).map_err(lookup_error)?;
    if let (Trust::System, Some(path)) = (&http.trust, config.ca_bundle()) {
        http.trust = read_trust(&path, "AWS_CA_BUNDLE")?;
    }

    // A token is valid only in the region of the cluster, whatever the caller's is.
    let region = match brokers.split(',').find_map(aws::msk_region) {
        Some(region) => Some(region),
        None => config.region().map_err(lookup_error)?,
    };
    let provider =
        aws::CredentialsProvider::discover(&config, region, &http, timeout).map_err(lookup_error)?;
    let region = match region {
        Some(region) => Some(region.to_owned()),
        None => aws::instance_region(&config, timeout).map_err(lookup_error)?,
    };
    let region = region.ok_or_else(|| {
        let failure = FailureReason::invalid("invalid", "the names of the brokers contain no AWS region");
        Error::Login(failure.hint("set AWS_REGION to the region of the cluster"))
    })?;
    let sign_token = move || {
        let (value, expires_at) =
            aws::msk_token(&provider.reloaded_credentials()?, &region, SystemTime::now())
                .map_err(|reason| FailureReason::invalid("invalid", reason))?;
        Ok(Token { value, expires_at })
    };
    Login::start(sign_token, Vec::new(), timeout)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Connection;

    fn log_in(lines: &str) -> Result<Connection> {
        let variables = [("AWS_EC2_METADATA_DISABLED", "true"), ("AWS_REGION", "eu-west-1")];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let environment = Environment { variables, proxy: Proxy::Direct };
        Connection::new(&["127.0.0.1:1".to_owned()]).secrets(&lines.replace(' ', "\n"))?.log_in(environment)
    }

    #[test]
    fn incomplete_logins_are_explained() {
        let bearer = "security.protocol=sasl_ssl sasl.mechanisms=OAUTHBEARER";
        for (lines, expected) in [
            (bearer, "OAUTHBEARER needs sasl.oauthbearer.token.endpoint.url"),
            ("sasl.mechanism=OAUTHBEARER", "OAUTHBEARER needs security.protocol="),
            ("sasl.oauthbearer.scope=a", "sasl.oauthbearer.scope needs sasl.mechanism=OAUTHBEARER"),
            ("sasl.mechanism=AWS_MSK_IAM", "AWS_MSK_IAM needs security.protocol=SASL_SSL"),
            (
                "sasl.mechanism=AWS_MSK_IAM security.protocol=SASL_SSL",
                "looking for AWS credentials: none found",
            ),
            ("sasl.oauthbearer.assertion.file=a", "line 1: sasl.oauthbearer.assertion.file is not supported"),
        ] {
            let error = log_in(lines).unwrap_err().to_string();
            assert!(error.starts_with(expected), "{lines}: {error}");
        }

        assert!(log_in(&format!("{bearer} enable.sasl.oauthbearer.unsecure.jwt=true")).is_ok());
        assert!(
            log_in("security.protocol=SASL_SSL sasl.mechanism=PLAIN sasl.oauthbearer.method=default").is_ok()
        );
        assert_eq!(log_in("security.protocol=SASL_SSL").is_ok(), cfg!(feature = "kerberos"));
    }
}
