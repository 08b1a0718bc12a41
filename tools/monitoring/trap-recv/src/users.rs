//! Who is believed.

use std::collections::BTreeMap;

use cli::{Error, Input, Result, read_secret};
use fault::SecretRef;
use snmp::{AuthProtocol, PrivacyProtocol, UsmUser};
use yaml::{Field, Problem, Problems};

/// Who is believed.
#[derive(Clone, Default)]
pub(crate) struct Users {
    /// The communities of v1 and v2c; all if there is no list.
    communities: Option<Vec<String>>,
    logins: BTreeMap<Vec<u8>, UsmUser>,
}

/// The same as it is written, with the places of secrets.
struct Written {
    communities: Option<Vec<SecretRef>>,
    users: Vec<User>,
}

struct User {
    name: String,
    password: Option<(AuthProtocol, SecretRef)>,
    privacy: Option<(PrivacyProtocol, SecretRef)>,
}

impl Users {
    pub(crate) fn read(file: &Input) -> Result<Self> {
        let written = file.parse_document(parse)?;
        let read = |place: &SecretRef| match read_secret(place)? {
            text if text.is_empty() => {
                Err(Error::invalid(format!("reading the secret {place}"), "it is empty"))
            }
            text => Ok(text),
        };
        let logins = written.users.iter().map(|user| {
            let password = user.password.as_ref().map(|(_, place)| read(place)).transpose()?;
            let privacy = user.privacy.as_ref().map(|(_, place)| read(place)).transpose()?;
            let auth = user.password.as_ref().map(|(way, _)| *way).zip(password.as_deref());
            let privacy = user.privacy.as_ref().map(|(way, _)| *way).zip(privacy.as_deref());
            Ok((user.name.clone().into_bytes(), UsmUser::new(&user.name, auth, privacy)))
        });
        let logins = logins.collect::<Result<_>>()?;
        let communities =
            written.communities.map(|all| all.iter().map(read).collect::<Result<_>>()).transpose()?;
        Ok(Self { communities, logins })
    }

    /// Whether messages with this community are read.
    pub(crate) fn knows(&self, community: &[u8]) -> bool {
        self.communities.as_ref().is_none_or(|known| known.iter().any(|known| known.as_bytes() == community))
    }

    /// The user of this name.
    pub(crate) fn login(&self, name: &[u8]) -> Option<&UsmUser> {
        self.logins.get(name)
    }
}

fn parse(text: &str) -> std::result::Result<Written, Vec<Problem>> {
    let tree = yaml::parse(text)?;
    let problems = Problems::default();
    let written = Field::root(&tree, &problems).mapping().map(|mut keys| {
        keys.required("version", |field| field.integer(1..=1_u32));
        let written = Written {
            communities: keys.optional("communities", |field| field.list(Field::parse)),
            users: keys.optional_or("users", Vec::new(), |field| {
                Some(field.entries()?.into_iter().filter_map(|(name, field)| user(name, &field)).collect())
            }),
        };
        keys.finish();
        written
    });
    let found = problems.into_sorted();
    written.filter(|_| found.is_empty()).ok_or(found)
}

fn user(name: &str, field: &Field) -> Option<User> {
    let mut keys = field.mapping()?;
    let (auth, privacy) = (keys.get("auth"), keys.get("privacy"));
    let encrypts = privacy.is_some() || keys.get("privacy_password").is_some();
    // Who encrypts signs as well.
    let signs = encrypts || auth.is_some() || keys.get("password").is_some();
    let password = if signs { keys.required("password", Field::parse) } else { None };
    let privacy_password = if encrypts { keys.required("privacy_password", Field::parse) } else { None };
    keys.finish();
    let auth = auth.map_or(Some(AuthProtocol::Sha1), |field| field.parse());
    let privacy = privacy.map_or(Some(PrivacyProtocol::Aes128), |field| field.parse());
    Some(User { name: name.to_owned(), password: auth.zip(password), privacy: privacy.zip(privacy_password) })
}

#[cfg(test)]
impl Users {
    /// One user without passwords, and all communities.
    pub(crate) fn one(name: &str) -> Self {
        let login = UsmUser::new(name, None, None);
        Self { communities: None, logins: BTreeMap::from([(name.as_bytes().to_vec(), login)]) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_encrypts_has_to_sign() {
        let told =
            |text: &str| parse(&format!("version: 1\nusers: {{u: {text}}}")).map(|written| written.users);
        let well = told("{privacy_password: env:P, password: env:A}").unwrap();
        assert!(well[0].password.is_some() && well[0].privacy.is_some());
        assert!(told("{}").unwrap()[0].password.is_none());
        for bad in ["{privacy_password: env:P}", "{auth: md5}", "{password: hunter22}"] {
            let problems = told(bad).err().unwrap();
            assert!(!problems.iter().any(|problem| problem.to_string().contains("hunter22")), "{problems:?}");
        }
    }
}
