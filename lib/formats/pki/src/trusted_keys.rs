//! Reads a file of public keys, each of which is trusted for some image repositories.
//!
//! A line `repositories: PATTERN…` limits the keys after it, up to the next such line. A key before the first one is
//! trusted for all repositories, so a plain key file is valid too. [`parse`] returns each [`TrustedKey`].
//! A line `unsigned: PATTERN…` declares repositories whose images nobody signs.

use crate::x509::PublicKey;
use fault::{Fault, FaultKind};

/// A public key with the repositories that it may sign.
#[derive(Clone, Debug)]
pub struct TrustedKey {
    /// The key.
    pub key: PublicKey,
    /// Patterns of repositories with their registry; empty for all.
    repositories: Vec<String>,
}

/// The reason why a file of keys is invalid.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file, or the part after a line `repositories:`, has no public key.
    #[error(transparent)]
    Key(#[from] crate::x509::Error),
    /// A line that limits keys is malformed. Ignoring it would trust them for everything.
    #[error("line {0}: expected `repositories:` and patterns such as registry.lan/shop/*, without a tag")]
    Scope(usize, Option<&'static str>),
    /// A line that declares repositories unsigned is malformed.
    #[error("line {0}: expected `unsigned:` and patterns such as registry.lan/mirror/*, without a tag")]
    Unsigned(usize, Option<&'static str>),
}

impl Fault for Error {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Key(error) => error.hint(),
            Self::Scope(_, hint) | Self::Unsigned(_, hint) => hint.map(str::to_owned),
        }
    }
}

impl TrustedKey {
    /// Whether the key may sign the images of a repository, such as `registry.lan/shop/api`.
    pub fn is_trusted_for(&self, repository: &str) -> bool {
        self.repositories.is_empty()
            || self.repositories.iter().any(|pattern| values::wildcard::matches(pattern, repository))
    }
}

/// Returns the keys of a file: at least one.
///
/// # Errors
/// Fails if there is no public key, or a line `repositories:` is malformed or has no key after it.
pub fn parse(content: &[u8]) -> Result<Vec<TrustedKey>, Error> {
    let text = to_text(content);
    // Each section has the patterns of a line `repositories:`, and the text up to the next such line.
    let mut sections = vec![(Vec::new(), String::new())];
    let mut is_in_block = false;
    for (index, line) in text.split('\n').enumerate() {
        // Files that are joined without a line end have the next line after the end of a block.
        let (block_end, rest) = match line.split_once("KEY-----") {
            Some((start, _)) if start.contains("-----END ") => line.split_at(start.len() + "KEY-----".len()),
            _ => ("", line),
        };
        is_in_block &= !line.contains("-----END ");

        // A misspelled keyword counts too, so that it is an error. The Base64 in a block may start with any letters.
        let is_scope = !is_in_block && starts_with_keyword(rest, "repo");
        is_in_block |= rest.contains("-----BEGIN ") && !rest.contains("-----END ");
        if let Some((_, section)) = sections.last_mut() {
            section.extend([if is_scope { block_end } else { line }, "\n"]);
        }
        if is_scope {
            sections.push((
                parse_patterns(rest, "repositories")
                    .ok_or(Error::Scope(index + 1, values::typography::hint(rest)))?,
                String::new(),
            ));
        }
    }

    if sections.len() == 1 {
        return keys_of(content, &[]);
    }

    let mut keys = Vec::new();
    for (repositories, section) in &sections {
        if !repositories.is_empty() || section.contains("-----BEGIN ") {
            keys.extend(keys_of(section.as_bytes(), repositories)?);
        }
    }
    Ok(keys)
}

/// Whether a line `unsigned:` names a repository, such as `registry.lan/mirror/redis`.
///
/// # Errors
/// Fails if such a line is malformed.
pub fn is_declared_unsigned(content: &[u8], repository: &str) -> Result<bool, Error> {
    let mut is_declared = false;
    for (index, line) in to_text(content).lines().enumerate() {
        if starts_with_keyword(line, "unsigned:") {
            let patterns = parse_patterns(line, "unsigned")
                .ok_or(Error::Unsigned(index + 1, values::typography::hint(line)))?;
            is_declared |= patterns.iter().any(|pattern| values::wildcard::matches(pattern, repository));
        }
    }
    Ok(is_declared)
}

/// Decodes the file with `\n` as its only line end. Invalid bytes are no error, because a key may be in DER, and
/// comments may be in any encoding.
fn to_text(content: &[u8]) -> String {
    files::text::decode_text_lossy(content).replace("\r\n", "\n").replace('\r', "\n")
}

/// Whether a line is meant to start with a keyword, also after a pasted quote or the byte order mark of a joined file.
fn starts_with_keyword(line: &str, start: &str) -> bool {
    let line = line.trim_start_matches(|c: char| c.is_whitespace() || !c.is_ascii());
    line.replace('\0', "").to_ascii_lowercase().starts_with(start)
}

fn keys_of(content: &[u8], repositories: &[String]) -> Result<Vec<TrustedKey>, Error> {
    let keys = PublicKey::parse_all(content)?.into_iter();
    Ok(keys.map(|key| TrustedKey { key, repositories: repositories.to_vec() }).collect())
}

fn parse_patterns(line: &str, keyword: &str) -> Option<Vec<String>> {
    let (name, list) = line.split('#').next()?.split_once(':')?;
    let words = list.split(|c: char| c == ',' || c.is_whitespace()).filter(|word| !word.is_empty());
    let patterns: Vec<_> = words.map(|word| word.trim_matches(['"', '\'']).to_owned()).collect();
    let is_valid = |pattern: &String| {
        pattern == "*"
            || pattern.split_once('/').is_some_and(|(_, path)| !path.is_empty() && !path.contains([':', '@']))
                && pattern.chars().all(|c| c.is_ascii_graphic())
    };

    let is_known = name.trim_start_matches('\u{feff}').trim().eq_ignore_ascii_case(keyword);
    if !is_known || patterns.is_empty() || !patterns.iter().all(is_valid) {
        return None;
    }
    Some(patterns)
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = include_str!("../../../logic/image-signatures/tests/keys/openssl.pub");

    fn trust(content: &[u8], repository: &str) -> Vec<bool> {
        parse(content).unwrap().iter().map(|key| key.is_trusted_for(repository)).collect()
    }

    #[test]
    fn a_scope_limits_the_keys_up_to_the_next_one() {
        let text = format!(
            "{KEY}repositories: r.lan/shop/*, r.lan/a # team\n{KEY}{KEY}repositories: r.lan/search/*\n{KEY}"
        );
        assert_eq!(trust(text.as_bytes(), "r.lan/shop/api"), [true, true, true, false]);
        assert_eq!(trust(text.as_bytes(), "r.lan/search/api"), [true, false, false, true]);
        assert_eq!(trust(text.as_bytes(), "r.lan/shopping/api"), [true, false, false, false]);
    }

    #[test]
    fn a_scope_holds_however_the_file_was_saved_or_joined() {
        let text = format!("repositories:\u{a0}r.lan/a\n{}repositories: r.lan/b\n{KEY}", KEY.trim_end());
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let utf16: Vec<_> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for content in [text.as_bytes(), windows.as_bytes(), &utf16] {
            assert_eq!(trust(content, "r.lan/a"), [true, false]);
        }
    }

    #[test]
    fn only_a_named_repository_is_unsigned() {
        let text = format!("unsigned: r.lan/mirror/* # Redis\nrepositories: r.lan/shop/*\n{KEY}");
        assert!(is_declared_unsigned(text.as_bytes(), "r.lan/mirror/redis").unwrap());
        assert!(!is_declared_unsigned(text.as_bytes(), "r.lan/shop/api").unwrap());
        assert_eq!(trust(text.as_bytes(), "r.lan/shop/api"), [true]);
        assert!(is_declared_unsigned(b"unsigned: r.lan/a:1", "r.lan/a").is_err());
    }

    #[test]
    fn a_mistyped_scope_is_an_error() {
        for line in
            ["repository: r.lan/a", "repositories r.lan/a", "repositories:", "repositories: r.lan/a:1"]
        {
            assert!(matches!(parse(format!("{line}\n{KEY}").as_bytes()), Err(Error::Scope(1, _))), "{line}");
        }
        assert!(parse(format!("{KEY}repositories: r.lan/a\n").as_bytes()).is_err());
    }

    #[test]
    fn a_pasted_dash_or_quote_is_refused_and_widens_no_pattern() {
        for line in ["repositories: r.lan/shop–*", "repositories: “r.lan/shop-*”", "“repositories”: r.lan/a"]
        {
            let error = parse(format!("{line}\n{KEY}").as_bytes()).unwrap_err();
            assert!(matches!(error, Error::Scope(1, Some(_))), "{line}");
        }

        let windows_1252 = [b"repositories: r.lan/shop\x96*\n", KEY.as_bytes()].concat();
        assert!(parse(&windows_1252).is_err());
        assert!(is_declared_unsigned("unsigned: r.lan/shop–*".as_bytes(), "r.lan/shopping/api").is_err());

        let joined = format!("\u{feff}repositories: r.lan/a\n{KEY}\u{feff}repositories: r.lan/b\n{KEY}");
        assert_eq!(trust(joined.as_bytes(), "r.lan/a"), [true, false]);
    }
}
