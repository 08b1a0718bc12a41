//! Parses a registry's `WWW-Authenticate` challenges (RFC 9110 §11.6.1).

/// The authentication scheme that a registry requires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Challenge {
    /// A user name and password with every request.
    Basic,
    /// A token from a token server ([distribution, "Token
    /// Authentication"](https://distribution.github.io/distribution/spec/auth/token/)).
    Bearer {
        /// The URL of the token server.
        realm: String,
        /// The token server's name for the registry, if it needs one.
        service: Option<String>,
        /// The scope that the token must grant, if the registry specifies one.
        scope: Option<String>,
    },
}

impl Challenge {
    /// Selects one of a registry's challenges, preferring `Bearer` to `Basic`.
    pub(crate) fn select<'a>(headers: impl Iterator<Item = &'a str>) -> Option<Self> {
        let mut supported_challenges: Vec<_> = headers.filter_map(Self::parse).collect();
        let bearer =
            supported_challenges.iter().position(|challenge| matches!(challenge, Self::Bearer { .. }));
        let index = bearer.or(if supported_challenges.is_empty() { None } else { Some(0) })?;
        Some(supported_challenges.swap_remove(index))
    }

    /// Removes repository scopes from a challenge to `GET /v2/`, where the registry cannot know the
    /// repository yet. ghcr.io names a placeholder there and issues no token for it.
    pub(crate) fn without_repository_scopes(self) -> Self {
        let Self::Bearer { realm, service, scope } = self else { return self };
        let scope = scope.map(|scope| {
            let other_scopes = scope.split_whitespace().filter(|scope| !scope.starts_with("repository:"));
            other_scopes.collect::<Vec<_>>().join(" ")
        });
        Self::Bearer { realm, service, scope: scope.filter(|scope| !scope.is_empty()) }
    }

    fn parse(header: &str) -> Option<Self> {
        let (scheme, mut rest) = header.trim().split_once(' ').unwrap_or((header.trim(), ""));
        if scheme.eq_ignore_ascii_case("basic") {
            return Some(Self::Basic);
        }
        if !scheme.eq_ignore_ascii_case("bearer") {
            return None;
        }

        let mut realm = None;
        let mut service = None;
        let mut scope = None;
        while let Some((name, value, after)) = parse_parameter(rest) {
            match name.to_ascii_lowercase().as_str() {
                "realm" => realm = Some(value),
                "service" => service = Some(value),
                "scope" => scope = Some(value),
                _ => {}
            }
            rest = after;
        }

        Some(Self::Bearer { realm: realm?, service, scope })
    }
}

/// Parses the first `name=value` or `name="value"` and returns the name, the value and the remaining text.
fn parse_parameter(text: &str) -> Option<(&str, String, &str)> {
    let (name, value) = text.trim_start_matches([',', ' ', '\t']).split_once('=')?;
    let Some(quoted) = value.trim_start().strip_prefix('"') else {
        let end = value.find(',').unwrap_or(value.len());
        return Some((name.trim(), value[..end].trim().to_owned(), &value[end..]));
    };

    let mut unescaped_value = String::new();
    let mut characters = quoted.char_indices();
    while let Some((index, character)) = characters.next() {
        match character {
            '"' => return Some((name.trim(), unescaped_value, &quoted[index + 1..])),
            '\\' => unescaped_value.extend(characters.next().map(|(_, escaped)| escaped)),
            _ => unescaped_value.push(character),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bearer(realm: &str, service: Option<&str>, scope: Option<&str>) -> Challenge {
        let owned = |text: Option<&str>| text.map(str::to_owned);
        Challenge::Bearer { realm: realm.to_owned(), service: owned(service), scope: owned(scope) }
    }

    #[test]
    fn a_scope_keeps_its_commas() {
        let header = r#"Bearer realm="https://auth.lan/token",service="registry.lan",scope="repository:a/b:pull,push""#;
        let expected =
            bearer("https://auth.lan/token", Some("registry.lan"), Some("repository:a/b:pull,push"));
        assert_eq!(Challenge::select([header].into_iter()), Some(expected));
    }

    #[test]
    fn drops_repository_scopes_from_the_version_check() {
        let stripped_challenge = |scope| bearer("https://a.lan", None, scope).without_repository_scopes();
        assert_eq!(
            stripped_challenge(Some("repository:user/image:pull")),
            bearer("https://a.lan", None, None)
        );

        let catalogue = Some("registry:catalog:*");
        assert_eq!(
            stripped_challenge(Some("registry:catalog:* repository:a/b:pull")),
            bearer("https://a.lan", None, catalogue)
        );
        assert_eq!(Challenge::Basic.without_repository_scopes(), Challenge::Basic);
    }

    #[test]
    fn tokens_are_preferred_to_passwords() {
        let headers =
            ["Negotiate", "basic realm=\"x\"", "bearer realm=https://a.lan , service=\"a \\\"b\\\"\""];
        let expected = bearer("https://a.lan", Some("a \"b\""), None);
        assert_eq!(Challenge::select(headers.into_iter()), Some(expected));
        assert_eq!(Challenge::select(headers[..2].iter().copied()), Some(Challenge::Basic));
        assert_eq!(Challenge::select(headers[..1].iter().copied()), None);
    }

    #[test]
    fn rejects_malformed_challenges() {
        for header in
            ["", "Bearer", "Bearer realm", "Bearer realm=\"open", "Bearer ,,,=\"", "Bearer service=\"a\""]
        {
            assert_eq!(Challenge::parse(header), None, "{header}");
        }
    }
}
