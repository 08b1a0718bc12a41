//! The credentials and headers that a client sends with every request.

use std::fmt;
use std::path::PathBuf;

use data_encoding::BASE64;

use crate::Result;

/// The size limit of a token file, far above any real token.
const MAX_TOKEN_BYTES: u64 = 64 << 10;

/// The credentials for the `Authorization` header.
#[derive(Clone)]
pub enum Token {
    /// A bearer token file. It is read for every request, because Kubernetes rotates mounted tokens in place.
    File(PathBuf),
    /// A literal bearer token.
    Text(String),
    /// A user name and password for basic authentication (RFC 7617).
    Login {
        /// The user name, which must not contain a colon.
        user: String,
        /// The user's password, which `Debug` output omits.
        password: String,
    },
}

impl Token {
    pub(crate) fn header(&self) -> Result<String> {
        let token = match self {
            Self::Text(token) => token.clone(),
            Self::Login { user, password } => return Ok(basic_auth(user, password)),
            Self::File(path) => {
                let invalid =
                    |error: files::text::Error| files::Error::Io { path: path.clone(), source: error.into() };
                files::text::decode_text(&files::read(path, MAX_TOKEN_BYTES)?).map_err(invalid)?
            }
        };
        Ok(format!("Bearer {}", token.trim()))
    }
}

/// Returns the `Authorization` header value for basic authentication (RFC 7617).
pub fn basic_auth(user: &str, password: &str) -> String {
    format!("Basic {}", BASE64.encode(format!("{user}:{password}").as_bytes()))
}

/// A header that is sent with every request. Its value may be secret, so `Debug` omits it.
#[derive(Clone, PartialEq, Eq)]
pub struct Header {
    /// The name of the HTTP header.
    pub name: String,
    /// The value sent in the HTTP header, which may be a secret.
    pub value: String,
}

impl fmt::Debug for Header {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Header").field("name", &self.name).finish_non_exhaustive()
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => f.debug_tuple("File").field(path).finish(),
            Self::Text(_) => f.write_str("Text"),
            Self::Login { user, .. } => f.debug_struct("Login").field("user", user).finish_non_exhaustive(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rereads_the_token_file_and_hides_secrets() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("token");
        let token = Token::File(path.clone());
        for text in ["one\n", "two\n"] {
            std::fs::write(&path, text).unwrap();
            assert_eq!(token.header().unwrap(), format!("Bearer {}", text.trim()));
        }

        std::fs::write(&path, "\u{feff}three\r\n").unwrap();
        assert_eq!(token.header().unwrap(), "Bearer three");
        assert!(
            !format!("{:?} {:?}", Token::Text("secret".into()), crate::Identity::from_pem(b"", b"secret"))
                .contains("secret")
        );
    }
}
