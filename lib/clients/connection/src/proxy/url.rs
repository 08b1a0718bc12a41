//! The URL of a forward proxy.

use std::fmt;
use std::str::FromStr;

use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, percent_encode};

use crate::{Address, Error, Result};

/// The supported schemes and their default ports.
const SCHEMES: [(&str, u16); 6] =
    [("http", 80), ("https", 443), ("socks4", 1080), ("socks4a", 1080), ("socks5", 1080), ("socks5h", 1080)];

/// A proxy: `[SCHEME://][USER[:PASSWORD]@]HOST[:PORT][/]`. `Display` and `Debug` omit the credentials.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct ProxyUrl {
    scheme: &'static str,
    address: Address,
    /// `USER:PASSWORD`, percent-decoded, and the length of the user name.
    credentials: Option<(Vec<u8>, usize)>,
}

impl ProxyUrl {
    /// Returns `http`, `https`, `socks4`, `socks4a`, `socks5` or `socks5h`.
    pub fn scheme(&self) -> &'static str {
        self.scheme
    }

    /// Returns the proxy's own host and port.
    pub fn address(&self) -> &Address {
        &self.address
    }

    /// Returns the value of the `Proxy-Authorization` header (RFC 7617), if the URL has credentials.
    pub fn authorization(&self) -> Option<String> {
        let (credentials, _) = self.credentials.as_ref()?;
        Some(format!("Basic {}", data_encoding::BASE64.encode(credentials)))
    }

    /// Returns the complete URL, for a library that connects to the proxy. It must not be printed.
    pub fn url_with_credentials(&self) -> String {
        let Some((credentials, user_length)) = &self.credentials else { return self.to_string() };
        let user = percent_encode(&credentials[..*user_length], NON_ALPHANUMERIC);
        let password = percent_encode(&credentials[user_length + 1..], NON_ALPHANUMERIC);
        format!("{}://{user}:{password}@{}", self.scheme, self.address)
    }
}

/// Errors never quote the text, which may hold a password.
impl FromStr for ProxyUrl {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        // An env file of Docker keeps the quotes that a shell would remove.
        let text = text.trim().trim_matches(['"', '\'']);
        let has_scheme = |(scheme, _): &(&str, &str)| scheme.bytes().all(|byte| byte.is_ascii_alphanumeric());
        let (scheme, rest) = text.split_once("://").filter(has_scheme).unwrap_or(("http", text));
        let (scheme, default_port) =
            SCHEMES.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(scheme)).ok_or_else(|| {
                Error::invalid("the proxy's scheme is not http, https, socks4, socks4a, socks5 or socks5h")
            })?;

        // The last `@` ends the credentials, so a password needs no escapes for `@`, `/` or `#`.
        let (user_info, rest) = rest.rsplit_once('@').map_or((None, rest), |(user, rest)| (Some(user), rest));
        let credentials = user_info.map(|user_info| {
            let (user, password) = user_info.split_once(':').unwrap_or((user_info, ""));
            let user: Vec<u8> = percent_decode_str(user).collect();
            let password: Vec<u8> = percent_decode_str(password).collect();
            ([user.as_slice(), b":", password.as_slice()].concat(), user.len())
        });

        let authority = rest.split('/').next().unwrap_or_default();
        let address = Address::with_default_port(authority, default_port)
            .map_err(|_| Error::invalid("the proxy is not a URL such as http://proxy.lan:3128"))?;
        Ok(Self { scheme, address, credentials })
    }
}

impl fmt::Display for ProxyUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", self.scheme, self.address)
    }
}

impl fmt::Debug for ProxyUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
