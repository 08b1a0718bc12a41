//! Parser for `authorized_keys` and principals files (sshd(8), `AUTHORIZED_KEYS FILE FORMAT`).

use data_encoding::BASE64;

const FLAG_OPTIONS: [&str; 15] = [
    "agent-forwarding",
    "cert-authority",
    "no-agent-forwarding",
    "no-port-forwarding",
    "no-pty",
    "no-touch-required",
    "no-user-rc",
    "no-verify-required",
    "no-x11-forwarding",
    "port-forwarding",
    "pty",
    "restrict",
    "user-rc",
    "verify-required",
    "x11-forwarding",
];
const VALUE_OPTIONS: [&str; 8] =
    ["command", "environment", "expiry-time", "from", "permitlisten", "permitopen", "principals", "tunnel"];
/// Key types, and the number of fields after the type in their wire format.
const KEY_TYPES: [(&str, usize); 8] = [
    ("ssh-ed25519", 1),
    ("ssh-rsa", 2),
    ("ssh-dss", 4),
    ("ecdsa-sha2-nistp256", 2),
    ("ecdsa-sha2-nistp384", 2),
    ("ecdsa-sha2-nistp521", 2),
    ("sk-ssh-ed25519@openssh.com", 2),
    ("sk-ecdsa-sha2-nistp256@openssh.com", 3),
];

/// The options before a key or principal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options(Vec<(String, String)>);

/// A public key with its options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Key {
    /// The options that precede the key.
    pub options: Options,
    /// The key type, such as `ssh-ed25519`.
    pub kind: &'static str,
    /// The key in wire format; empty if it is not base64.
    pub blob: Vec<u8>,
}

impl Options {
    /// Returns an option's value, which is empty for a flag. Names are in lower case.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(option, _)| option == name).map(|(_, value)| value.as_str())
    }

    /// Whether the session can have a terminal.
    pub fn allows_terminal(&self) -> bool {
        let last_pty_option =
            self.0.iter().rfind(|(name, _)| ["pty", "no-pty", "restrict"].contains(&name.as_str()));
        last_pty_option.is_none_or(|(name, _)| name == "pty")
    }

    /// Reads the options at the start of a line, and returns the rest. sshd ignores a line with an
    /// unknown option or an unquoted value.
    fn parse(mut rest: &str) -> Option<(Self, &str)> {
        let mut options = Vec::new();
        loop {
            let (name, after_name) = rest.split_at(rest.find([',', '=', ' ', '\t'])?);
            let name = name.to_lowercase();
            let mut option_value = "";
            rest = after_name;

            if VALUE_OPTIONS.contains(&name.as_str()) {
                let after_quote = rest.strip_prefix("=\"")?;
                let (end, _) = after_quote
                    .match_indices('"')
                    .find(|(index, _)| !after_quote[..*index].ends_with('\\'))?;
                option_value = &after_quote[..end];
                rest = &after_quote[end + 1..];
            } else if !FLAG_OPTIONS.contains(&name.as_str()) {
                return None;
            }

            options.push((name, option_value.to_owned()));
            match rest.strip_prefix(',') {
                Some(next) => rest = next,
                None => return Some((Self(options), rest.strip_prefix([' ', '\t'])?)),
            }
        }
    }
}

impl Key {
    /// Whether the blob is a complete key of the declared type. A truncated or line-wrapped key is not.
    pub fn is_well_formed(&self) -> bool {
        self.wire_fields().is_some_and(|fields| {
            fields.first() == Some(&self.kind.as_bytes())
                && KEY_TYPES.contains(&(self.kind, fields.len() - 1))
        })
    }

    /// Returns the size of the modulus in bits, or `None` if this is not a valid RSA key.
    pub fn rsa_bits(&self) -> Option<usize> {
        let modulus = *self.wire_fields().filter(|_| self.kind == "ssh-rsa")?.get(2)?;
        let start = modulus.iter().position(|byte| *byte != 0)?;
        Some((modulus.len() - start) * 8 - modulus[start].leading_zeros() as usize)
    }

    fn wire_fields(&self) -> Option<Vec<&[u8]>> {
        let mut fields = Vec::new();
        let mut remaining_blob = self.blob.as_slice();
        while !remaining_blob.is_empty() {
            let (length, after) = remaining_blob.split_first_chunk()?;
            let (field, after) = after.split_at_checked(u32::from_be_bytes(*length) as usize)?;
            fields.push(field);
            remaining_blob = after;
        }
        Some(fields)
    }
}

/// Parses the keys of an `authorized_keys` file, skipping lines with unknown options or key types.
pub fn parse_keys(text: &str) -> Vec<Key> {
    let parse_key = |options, text: &str| {
        let mut tokens = text.split_whitespace();
        let type_name = tokens.next()?;
        let (kind, _) = KEY_TYPES.into_iter().find(|(kind, _)| *kind == type_name)?;
        Some(Key { options, kind, blob: BASE64.decode(tokens.next()?.as_bytes()).unwrap_or_default() })
    };
    let parse_line = |line| {
        parse_key(Options::default(), line)
            .or_else(|| Options::parse(line).and_then(|(options, rest)| parse_key(options, rest)))
    };
    content_lines(text).filter_map(parse_line).collect()
}

/// Returns the options of each principal in an `AuthorizedPrincipalsFile`.
pub fn parse_principals(text: &str) -> Vec<Options> {
    let parse_options = |line: &str| {
        let line = line.split('#').next().unwrap_or(line).trim_end();
        if line.contains([' ', '\t']) { Some(Options::parse(line)?.0) } else { Some(Options::default()) }
    };
    content_lines(text).filter_map(parse_options).collect()
}

fn content_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PUBLIC_KEY: &str =
        "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB";

    #[test]
    fn quoted_values_may_contain_commas_spaces_and_quotes() {
        let keys = parse_keys(&format!(
            "# a\nRestrict,command=\"echo \\\"a, b\\\"\",from=\"10.*\" {PUBLIC_KEY} ann\n{PUBLIC_KEY}\n"
        ));
        assert_eq!(keys[0].options.get("command"), Some("echo \\\"a, b\\\""));
        assert_eq!(keys[0].options.get("from"), Some("10.*"));
        assert_eq!(keys.iter().map(|key| key.options.allows_terminal()).collect::<Vec<_>>(), [false, true]);
    }

    #[test]
    fn skips_a_line_with_an_invalid_option() {
        for options in ["no-such-option", "from=10.0.0.1", "command=\"open", "pty,"] {
            assert_eq!(parse_keys(&format!("{options} {PUBLIC_KEY}")), [], "{options}");
        }
    }

    #[test]
    fn truncated_or_mistyped_key_is_malformed() {
        let is_well_formed = |line: &str| parse_keys(line)[0].is_well_formed();
        assert!(is_well_formed(PUBLIC_KEY));
        assert!(
            !is_well_formed(&PUBLIC_KEY[..PUBLIC_KEY.len() - 8])
                && !is_well_formed(&PUBLIC_KEY.replace("ed25519 ", "rsa "))
        );
    }

    #[test]
    fn a_principal_may_have_options() {
        let principals = parse_principals("admins # all\ncommand=\"true\" robots\nbad option\n");
        assert_eq!(
            principals.iter().map(|options| options.get("command")).collect::<Vec<_>>(),
            [None, Some("true")]
        );
    }
}
