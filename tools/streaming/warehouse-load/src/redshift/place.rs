//! Where a Redshift warehouse is, and what it goes by there.

use std::fmt;

use serde_json::{Value, json};

/// A database of Redshift, reached by its Data API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    cluster: Cluster,
    database: String,
    /// The ARN or name of the secret that says who we are.
    secret: Option<String>,
    /// What it reads S3 with: an ARN, or `default`.
    pub(crate) role: String,
    /// The column that says which of two rows is newer.
    pub(crate) version_field: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Cluster {
    /// Its name, and the user we are there; none if our own identity is one.
    Provisioned(String, Option<String>),
    Workgroup(String),
}

const FORM: &str = "a Redshift database is redshift://[USER@]CLUSTER/DATABASE or redshift-serverless://WORKGROUP/DATABASE, \
                    both with ?secret=ARN where a secret says who we are";

impl Place {
    pub(crate) fn of(url: &str, role: Option<String>, version_field: Option<String>) -> Result<Self, String> {
        let (scheme, rest) = url.split_once("://").ok_or(FORM)?;
        let (rest, query) = rest.split_once('?').map_or((rest, None), |(rest, query)| (rest, Some(query)));
        let (authority, database) = rest.split_once('/').ok_or(FORM)?;
        let (user, name) = match authority.rsplit_once('@') {
            Some((user, _)) if user.contains(':') => {
                return Err("no password in the URL; name its secret with ?secret=ARN".to_owned());
            }
            Some((user, name)) => (Some(user.to_owned()).filter(|user| !user.is_empty()), name),
            None => (None, authority),
        };
        let secret = match query {
            None => None,
            Some(query) => Some(query.strip_prefix("secret=").filter(|arn| !arn.is_empty()).ok_or(FORM)?),
        };
        let label = |c: char| c.is_ascii_alphanumeric() || c == '-';
        let word = |text: &str| !text.is_empty() && !text.contains(['/', '%', '&', '#']);
        let cluster = match (scheme, &user) {
            ("redshift", _) => Cluster::Provisioned(name.to_owned(), user),
            ("redshift-serverless", None) => Cluster::Workgroup(name.to_owned()),
            _ => return Err(FORM.to_owned()),
        };
        if name.is_empty() || !name.chars().all(label) || !word(database) || !secret.is_none_or(word_or_arn) {
            return Err(FORM.to_owned());
        }
        let role = role.unwrap_or_else(|| "default".to_owned());
        if role != "default" && (!role.starts_with("arn:") || role.contains(['\'', '\\'])) {
            return Err("a role is arn:aws:iam::ACCOUNT:role/NAME, or `default`".to_owned());
        }
        let secret = secret.map(str::to_owned);
        Ok(Self { cluster, database: database.to_owned(), secret, role, version_field })
    }

    /// What every statement says of where it is to run.
    pub(crate) fn asked(&self) -> Value {
        let mut asked = json!({"Database": self.database});
        match &self.cluster {
            Cluster::Provisioned(name, user) => {
                asked["ClusterIdentifier"] = json!(name);
                if let Some(user) = user.as_ref().filter(|_| self.secret.is_none()) {
                    asked["DbUser"] = json!(user);
                }
            }
            Cluster::Workgroup(name) => asked["WorkgroupName"] = json!(name),
        }
        if let Some(secret) = &self.secret {
            asked["SecretArn"] = json!(secret);
        }
        asked
    }
}

fn word_or_arn(text: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || "/_+=.@!:-".contains(c))
}

impl fmt::Display for Place {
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

    fn asked(url: &str) -> Result<Value, String> {
        Place::of(url, None, None).map(|place| place.asked())
    }

    #[test]
    fn a_url_says_where_statements_run_and_as_whom() {
        for (url, want) in [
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
            assert_eq!(asked(url), Ok(want), "{url}");
        }
    }

    #[test]
    fn what_is_no_place_is_refused_and_a_password_not_repeated() {
        for bad in [
            "redshift://app:hunter2@prod/shop",
            "redshift://prod",
            "redshift:///shop",
            "redshift://prod.lan:5439/shop",
            "redshift-serverless://app@wg/shop",
            "redshift://prod/shop?password=x",
            "redshifts://prod/shop",
        ] {
            let told = asked(bad).unwrap_err();
            assert!(!told.contains("hunter2"), "{told}");
        }
        assert!(Place::of("redshift://prod/shop", Some("arn:x' DROP".into()), None).is_err());
    }
}
