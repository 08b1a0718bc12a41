//! Loads the accepted communities and SNMP v3 users (`--users`).

use std::collections::BTreeMap;

use cli::{Input, Result};
use fault::SecretRef;
use snmp::{AuthProtocol, PrivacyProtocol, UsmUser};
use yaml::{Field, Problem, Problems};

/// The communities and v3 users whose messages are accepted.
#[derive(Clone, Default)]
pub(crate) struct Users {
    /// Accepted communities of v1 and v2c; `None`, without a file, accepts all.
    communities: Option<Vec<String>>,
    logins: BTreeMap<Vec<u8>, UsmUser>,
}

/// The parsed users file, with references to secrets instead of their values.
struct UsersFile {
    communities: Vec<SecretRef>,
    users: Vec<User>,
}

struct User {
    name: String,
    password: Option<(AuthProtocol, SecretRef)>,
    privacy: Option<(PrivacyProtocol, SecretRef)>,
}

impl Users {
    pub(crate) fn read(file: &Input) -> Result<Self> {
        let users_file = file.parse_document(parse)?;
        let read_secret = |source: &SecretRef| {
            let mut source = source.clone();
            file.locate_secrets(&mut source);
            cli::read_required_secret(&source)
        };
        let logins = users_file.users.iter().map(|user| {
            let password = user.password.as_ref().map(|(_, source)| read_secret(source)).transpose()?;
            let privacy = user.privacy.as_ref().map(|(_, source)| read_secret(source)).transpose()?;
            let auth = user.password.as_ref().map(|(protocol, _)| *protocol).zip(password.as_deref());
            let privacy = user.privacy.as_ref().map(|(protocol, _)| *protocol).zip(privacy.as_deref());
            Ok((user.name.clone().into_bytes(), UsmUser::new(&user.name, auth, privacy)))
        });
        let logins = logins.collect::<Result<_>>()?;
        let communities = users_file.communities.iter().map(read_secret).collect::<Result<_>>()?;
        Ok(Self { communities: Some(communities), logins })
    }

    pub(crate) fn accepts_community(&self, community: &[u8]) -> bool {
        self.communities
            .as_ref()
            .is_none_or(|accepted| accepted.iter().any(|accepted| accepted.as_bytes() == community))
    }

    pub(crate) fn login(&self, name: &[u8]) -> Option<&UsmUser> {
        self.logins.get(name)
    }
}

/// The key is required, since the traps of v1 and v2c would otherwise be dropped unnoticed.
const COMMUNITIES_HINT: &str =
    "write communities: [env:COMMUNITY], or communities: [] to accept only SNMP v3";

const PROTECTIONS: [yaml::Protection; 2] = [
    yaml::Protection::new("users.*.password", "env:PASSWORD", "this user's traps need no password"),
    yaml::Protection::new("users.*.privacy_password", "env:PRIVACY", "this user's traps need no encryption"),
];

fn parse(text: &str) -> std::result::Result<UsersFile, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    yaml::refuse_empty_protections(text, &tree, &PROTECTIONS, &problems);

    let users_file = Field::root(&tree, &problems).mapping().map(|mut keys| {
        keys.required("version", |field| field.integer(1..=1_u32));
        let users_file = UsersFile {
            communities: keys
                .required("communities", |field| field.list(Field::parse_secret))
                .unwrap_or_default(),
            users: keys.optional_or("users", Vec::new(), |field| {
                Some(
                    field
                        .entries()?
                        .into_iter()
                        .filter_map(|(name, field)| parse_user(name, &field))
                        .collect(),
                )
            }),
        };
        keys.finish();
        users_file
    });

    let mut errors = problems.into_sorted();
    for error in errors.iter_mut().filter(|error| error.path == "communities") {
        error.hint.get_or_insert_with(|| COMMUNITIES_HINT.to_owned());
    }
    users_file.filter(|_| errors.is_empty()).ok_or(errors)
}

fn parse_user(name: &str, field: &Field) -> Option<User> {
    let mut keys = field.mapping()?;
    let auth = keys.get("auth");
    let privacy = keys.get("privacy");
    let uses_privacy = privacy.is_some() || keys.get("privacy_password").is_some();

    // SNMP v3 has no privacy without authentication.
    let uses_auth = uses_privacy || auth.is_some() || keys.get("password").is_some();
    let password = if uses_auth { keys.required("password", Field::parse_secret) } else { None };
    let privacy_password =
        if uses_privacy { keys.required("privacy_password", Field::parse_secret) } else { None };
    keys.finish();

    let auth = auth.map_or(Some(AuthProtocol::Sha1), |field| field.parse());
    let privacy = privacy.map_or(Some(PrivacyProtocol::Aes128), |field| field.parse());
    Some(User { name: name.to_owned(), password: auth.zip(password), privacy: privacy.zip(privacy_password) })
}

#[cfg(test)]
impl Users {
    /// Accepts all communities, and one user without passwords.
    pub(crate) fn with_user(name: &str) -> Self {
        let login = UsmUser::new(name, None, None);
        Self { communities: None, logins: BTreeMap::from([(name.as_bytes().to_vec(), login)]) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_must_list_its_communities() {
        for text in ["version: 1\nusers: {u: {}}", "version: 1\ncommunities:\nusers: {u: {}}"] {
            let problems = parse(text).err().unwrap();
            assert!(
                problems[0].hint.as_ref().is_some_and(|hint| hint.contains("communities: []")),
                "{problems:?}"
            );
        }
    }

    #[test]
    fn privacy_requires_an_authentication_password() {
        let parse_users = |text: &str| {
            parse(&format!("version: 1\ncommunities: []\nusers: {{u: {text}}}"))
                .map(|users_file| users_file.users)
        };
        let users = parse_users("{privacy_password: env:P, password: env:A}").unwrap();
        assert!(users[0].password.is_some() && users[0].privacy.is_some());
        assert!(parse_users("{}").unwrap()[0].password.is_none());
        for invalid_user in ["{privacy_password: env:P}", "{auth: md5}", "{password: hunter22}"] {
            let problems = parse_users(invalid_user).err().unwrap();
            assert!(!problems.iter().any(|problem| problem.to_string().contains("hunter22")), "{problems:?}");
        }
    }
}
