//! AWS credentials, and a parser for the shared credentials file.

use std::fmt;

/// AWS credentials that sign requests (Signature Version 4).
#[derive(Clone)]
pub struct Credentials {
    /// The access key ID, as in `AWS_ACCESS_KEY_ID`.
    pub access_key_id: String,
    /// The secret access key, as in `AWS_SECRET_ACCESS_KEY`.
    pub secret_access_key: String,
    /// The session token of temporary credentials.
    pub session_token: Option<String>,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credentials")
    }
}

impl Credentials {
    /// Parses a profile from text in the format of `~/.aws/credentials`. Returns `None` if the key ID or the
    /// secret is missing.
    pub fn parse(text: &str, profile: &str) -> Option<Self> {
        let (mut access_key_id, mut secret_access_key, mut session_token) = (None, None, None);
        let mut in_profile = false;
        for line in text.lines().map(str::trim) {
            if let Some(name) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
                in_profile = name.trim() == profile;
            } else if let Some((name, value)) = line.split_once('=').filter(|_| in_profile) {
                let value = Some(value.trim().to_owned());
                match name.trim() {
                    "aws_access_key_id" => access_key_id = value,
                    "aws_secret_access_key" => secret_access_key = value,
                    "aws_session_token" => session_token = value,
                    _ => {}
                }
            }
        }
        Some(Self { access_key_id: access_key_id?, secret_access_key: secret_access_key?, session_token })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_keys_of_the_named_profile_only() {
        let credentials_file = "[other]\naws_access_key_id = no\naws_secret_access_key = no\n# a note\n[default]\n\
                    aws_access_key_id=A\naws_secret_access_key = b=c/d+\nregion = x\n[third]\n";
        let credentials = Credentials::parse(credentials_file, "default").unwrap();
        assert_eq!(
            (&*credentials.access_key_id, &*credentials.secret_access_key, credentials.session_token),
            ("A", "b=c/d+", None)
        );
        assert!(Credentials::parse(credentials_file, "third").is_none());
    }
}
