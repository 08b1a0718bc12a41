//! Distinguished names of certificates, written as Zabbix expects them (RFC 4514): last attribute first.

use std::fmt;
use std::str::FromStr;

use openssl::nid::Nid;
use openssl::x509::X509NameRef;

/// The issuer or subject of a certificate, such as `CN=Zabbix server,O=Example,DC=example,DC=com`.
#[derive(Clone, Debug)]
pub struct DistinguishedName(Vec<(String, String)>);

impl DistinguishedName {
    pub(crate) fn from_x509(name: &X509NameRef) -> Self {
        let attributes = name.entries().map(|entry| {
            let nid = entry.object().nid();
            let short_name = if nid == Nid::UNDEF { None } else { nid.short_name().ok() };
            let value = entry.data().to_string().unwrap_or_default();
            (short_name.map_or_else(|| entry.object().to_string(), str::to_owned), value)
        });
        let mut attributes: Vec<_> = attributes.collect();
        attributes.reverse();
        Self(attributes)
    }
}

/// Values and their order must be equal. Zabbix names an attribute as its TLS library does, so both OpenSSL's
/// `emailAddress` and the `EMAIL` of GNU TLS are accepted.
impl PartialEq for DistinguishedName {
    fn eq(&self, other: &Self) -> bool {
        let normalize = |(name, value): &(String, String)| {
            (name.to_ascii_lowercase().replace("emailaddress", "email"), value.clone())
        };
        self.0.iter().map(normalize).eq(other.0.iter().map(normalize))
    }
}

impl FromStr for DistinguishedName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        parse(text.as_bytes())
            .map(Self)
            .ok_or("expected a name such as `CN=Zabbix server,O=Example` (RFC 4514)")
    }
}

fn parse(mut text: &[u8]) -> Option<Vec<(String, String)>> {
    let mut attributes = Vec::new();
    loop {
        let (name, rest) = text.split_at(text.iter().position(|byte| *byte == b'=')?);
        let name = str::from_utf8(name).ok()?.trim();
        if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || ".-".contains(c)) {
            return None;
        }

        text = &rest[1..];
        let mut value = Vec::new();
        let is_last = loop {
            let (byte, length) = match *text {
                [] => break true,
                [b',' | b'+', ..] => break false,
                [b'\\', high, low, ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() => {
                    (u8::from_str_radix(str::from_utf8(&[high, low]).ok()?, 16).ok()?, 3)
                }
                [b'\\'] => return None,
                [b'\\', escaped, ..] => (escaped, 2),
                [byte, ..] => (byte, 1),
            };
            value.push(byte);
            text = &text[length..];
        };

        attributes.push((name.to_owned(), String::from_utf8(value).ok()?));
        if is_last {
            return Some(attributes);
        }
        text = &text[1..];
    }
}

impl fmt::Display for DistinguishedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (name, value)) in self.0.iter().enumerate() {
            write!(f, "{}{name}=", if index == 0 { "" } else { "," })?;
            for c in value.chars() {
                match c {
                    '"' | '+' | ',' | ';' | '<' | '>' | '\\' => write!(f, "\\{c}")?,
                    // The name comes from the server, and is printed to a terminal and inside shell quotes.
                    c if c.is_control() || c == '\'' => {
                        for byte in c.to_string().bytes() {
                            write!(f, "\\{byte:02X}")?;
                        }
                    }
                    c => write!(f, "{c}")?,
                }
            }
        }

        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use openssl::x509::X509NameBuilder;

    use super::*;

    #[test]
    fn matches_a_certificate_name_in_reverse_order_with_escapes() {
        let mut builder = X509NameBuilder::new().unwrap();
        for (name, value) in
            [("DC", "lan"), ("O", "Müller, Söhne"), ("emailAddress", "a+b@c"), ("CN", "Zabbix server")]
        {
            builder.append_entry_by_text(name, value).unwrap();
        }

        let name = DistinguishedName::from_x509(&builder.build());
        let matches = |text: &str| text.parse::<DistinguishedName>().unwrap() == name;
        assert_eq!(name.to_string(), r"CN=Zabbix server,emailAddress=a\+b@c,O=Müller\, Söhne,DC=lan");
        assert!(matches(&name.to_string()));
        assert!(matches(r"CN=Zabbix server, EMAIL=a\2Bb@c, O=M\C3\BCller\, Söhne, DC=lan"));
        assert!(!matches("CN=Zabbix server"));
        assert!(!matches(r"CN=zabbix server,EMAIL=a\+b@c,O=Müller\, Söhne,DC=lan"));
        assert!(!matches(r"DC=lan,O=Müller\, Söhne,EMAIL=a\+b@c,CN=Zabbix server"));
    }

    #[test]
    fn rejects_other_notations() {
        for text in
            ["", "Zabbix server", "/O=Example/CN=Zabbix server", "CN=a,", "CN=a, b", "CN=a\\", "CN=\\FF"]
        {
            assert!(text.parse::<DistinguishedName>().is_err(), "{text}");
        }
    }
}
