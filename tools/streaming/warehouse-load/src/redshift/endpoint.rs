//! Parses the URL of a Redshift database.

use std::fmt;

use serde_json::{Value, json};

/// A Redshift database that is reached through the Data API, with the settings for loading into it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Endpoint {
    cluster: Cluster,
    database: String,
    /// The region, if the URL has the host name of the cluster.
    pub(crate) region: Option<String>,
    /// The ARN or name of the Secrets Manager secret that holds the database credentials.
    secret: Option<String>,
    /// The IAM role with which Redshift reads S3: an ARN, or `default`.
    pub(crate) role: String,
    /// The column that decides which of two rows is newer.
    pub(crate) version_field: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Cluster {
    /// The cluster identifier and the database user. Without a user, the caller's IAM identity is used.
    Provisioned(String, Option<String>),
    Workgroup(String),
}

const URL_SYNTAX: &str = "a Redshift database is redshift://[USER@]CLUSTER/DATABASE or redshift-serverless://WORKGROUP/DATABASE, \
                    both with ?secret=ARN where a secret says who we are";

impl Endpoint {
    pub(crate) fn parse(
        url: &str,
        role: Option<String>,
        version_field: Option<String>,
    ) -> Result<Self, String> {
        let (scheme, after_scheme) = url.trim_prefix("jdbc:").split_once("://").ok_or(URL_SYNTAX)?;
        let scheme = scheme.trim_suffix(":iam");
        let (location, query) = after_scheme
            .split_once('?')
            .map_or((after_scheme, None), |(location, query)| (location, Some(query)));
        let (authority, database) = location.split_once('/').ok_or(URL_SYNTAX)?;
        let (user, name) = match authority.rsplit_once('@') {
            Some((user, _)) if user.contains(':') => {
                return Err("no password in the URL; name its secret with ?secret=ARN".to_owned());
            }
            Some((user, name)) => (Some(user.to_owned()).filter(|user| !user.is_empty()), name),
            None => (None, authority),
        };

        let (scheme, name, region) = match split_host_name(name).filter(|_| scheme == "redshift") {
            Some((service, name, region)) => (service, name, Some(region.to_owned())),
            None => (scheme, name, None),
        };
        let secret = match query {
            None => None,
            Some(query) => {
                Some(query.strip_prefix("secret=").filter(|arn| !arn.is_empty()).ok_or(URL_SYNTAX)?)
            }
        };

        let is_name_char = |c: char| c.is_ascii_alphanumeric() || c == '-';
        let is_database_name = |text: &str| !text.is_empty() && !text.contains(['/', '%', '&', '#']);
        let cluster = match (scheme, &user) {
            ("redshift", _) => Cluster::Provisioned(name.to_owned(), user),
            ("redshift-serverless", None) => Cluster::Workgroup(name.to_owned()),
            _ => return Err(URL_SYNTAX.to_owned()),
        };

        if name.is_empty()
            || !name.chars().all(is_name_char)
            || !is_database_name(database)
            || !secret.is_none_or(is_secret_id)
        {
            return Err(URL_SYNTAX.to_owned());
        }

        let role = role.unwrap_or_else(|| "default".to_owned());
        if role != "default" && (!role.starts_with("arn:") || role.contains(['\'', '\\'])) {
            return Err("a role is arn:aws:iam::ACCOUNT:role/NAME, or `default`".to_owned());
        }

        let secret = secret.map(str::to_owned);
        Ok(Self { cluster, database: database.to_owned(), region, secret, role, version_field })
    }

    /// Returns the Data API request fields that identify the database and the credentials.
    pub(crate) fn connection_fields(&self) -> Value {
        let mut request_fields = json!({"Database": self.database});
        match &self.cluster {
            Cluster::Provisioned(name, user) => {
                request_fields["ClusterIdentifier"] = json!(name);
                if self.secret.is_none()
                    && let Some(user) = user.as_ref()
                {
                    request_fields["DbUser"] = json!(user);
                }
            }
            Cluster::Workgroup(name) => request_fields["WorkgroupName"] = json!(name),
        }

        if let Some(secret) = &self.secret {
            request_fields["SecretArn"] = json!(secret);
        }
        request_fields
    }
}

/// Splits the endpoint that the AWS console shows, `NAME.ID.REGION.SERVICE.amazonaws.com[:PORT]`, into service,
/// name and region. The Data API does not use the port.
fn split_host_name(text: &str) -> Option<(&str, &str, &str)> {
    let (host, _) = values::Address::split(text).ok()?;
    let host = host.trim_suffix(".cn").strip_suffix(".amazonaws.com")?;
    let [name, _, region, service] = host.split('.').collect::<Vec<_>>()[..] else { return None };
    Some((service, name, region))
}

fn is_secret_id(text: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || "/_+=.@!:-".contains(c))
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.cluster {
            Cluster::Provisioned(name, Some(user)) => write!(f, "redshift://{user}@{name}/{}", self.database),
            Cluster::Provisioned(name, None) => write!(f, "redshift://{name}/{}", self.database),
            Cluster::Workgroup(name) => write!(f, "redshift-serverless://{name}/{}", self.database),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_fields(url: &str) -> Result<Value, String> {
        Endpoint::parse(url, None, None).map(|endpoint| endpoint.connection_fields())
    }

    #[test]
    fn parses_the_cluster_database_and_credentials() {
        for (url, expected) in [
            (
                "redshift://app@prod/shop",
                json!({"Database": "shop", "ClusterIdentifier": "prod", "DbUser": "app"}),
            ),
            ("redshift://prod/shop", json!({"Database": "shop", "ClusterIdentifier": "prod"})),
            (
                "redshift-serverless://wg/shop?secret=arn:aws:secretsmanager:eu-west-1:1:secret:x-a1",
                json!({"Database": "shop", "WorkgroupName": "wg", "SecretArn": "arn:aws:secretsmanager:eu-west-1:1:secret:x-a1"}),
            ),
        ] {
            assert_eq!(parse_fields(url), Ok(expected), "{url}");
        }
    }

    #[test]
    fn the_endpoint_of_the_console_names_the_cluster_and_its_region() {
        for (url, name) in [
            ("jdbc:redshift://prod.c1x2.eu-west-1.redshift.amazonaws.com:5439/shop", "redshift://prod/shop"),
            ("redshift://app@prod.c1x2.eu-west-1.redshift.amazonaws.com/shop", "redshift://app@prod/shop"),
            (
                "jdbc:redshift:iam://wg.123.eu-west-1.redshift-serverless.amazonaws.com:5439/shop",
                "redshift-serverless://wg/shop",
            ),
        ] {
            let endpoint = Endpoint::parse(url, None, None).unwrap();
            assert_eq!((&*endpoint.to_string(), endpoint.region.as_deref()), (name, Some("eu-west-1")));
        }

        assert!(parse_fields("redshift://prod.c1x2.eu-west-1.rds.amazonaws.com/shop").is_err());
    }

    #[test]
    fn rejects_invalid_urls_without_echoing_a_password() {
        for invalid in [
            "redshift://app:hunter2@prod/shop",
            "redshift://prod",
            "redshift:///shop",
            "redshift://prod.lan:5439/shop",
            "redshift-serverless://app@wg/shop",
            "redshift://prod/shop?password=x",
            "redshifts://prod/shop",
        ] {
            let error = parse_fields(invalid).unwrap_err();
            assert!(!error.contains("hunter2"), "{error}");
        }

        assert!(Endpoint::parse("redshift://prod/shop", Some("arn:x' DROP".into()), None).is_err());
    }
}
