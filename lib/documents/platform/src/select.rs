//! Host selectors, such as `role=worker && zone!=b`.
//!
//! ```text
//! or   = and { "||" and }
//! and  = term { "&&" term }
//! term = "!" term | "(" or ")" | KEY ("=" | "!=") PATTERN
//! ```
//! A KEY is `role`, `name`, `os`, `ip`, `ip6`, `interface`, `kubernetes`, or a label. A PATTERN may have
//! the wildcards of bareplane(7).

mod unmatched;

use std::str::FromStr;

use values::wildcard;

use records::HostEntry;

pub use self::unmatched::{Risk, UnmatchedTerm};
use crate::Role;

/// A boolean expression that selects hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selector {
    /// Matches if a value of the key (first) matches the pattern (second).
    Match(String, String),
    /// Matches if the operand does not.
    Not(Box<Selector>),
    /// Matches if both operands do.
    And(Box<Selector>, Box<Selector>),
    /// Matches if at least one operand does.
    Or(Box<Selector>, Box<Selector>),
}

impl Selector {
    /// Returns whether the selector matches a host.
    pub fn matches(&self, host: &HostEntry) -> bool {
        match self {
            Self::Match(key, pattern) => {
                key_values(host, key).iter().any(|value| wildcard::matches(pattern, value))
            }
            Self::Not(term) => !term.matches(host),
            Self::And(a, b) => a.matches(host) && b.matches(host),
            Self::Or(a, b) => a.matches(host) || b.matches(host),
        }
    }
}

/// Keys that every host has. All other keys are labels.
const BUILTIN_KEYS: [&str; 7] = ["role", "name", "os", "ip", "ip6", "interface", "kubernetes"];

fn key_values(host: &HostEntry, key: &str) -> Vec<String> {
    match key {
        "role" => host.roles.clone(),
        "name" => vec![host.name.clone()],
        "os" => host.os.iter().cloned().collect(),
        "ip" => host.ip.iter().map(ToString::to_string).collect(),
        "ip6" => host.ip6.iter().map(ToString::to_string).collect(),
        "interface" => host.interface.iter().cloned().collect(),
        "kubernetes" => vec![host.kubernetes.clone()],
        label => host.labels.get(label).iter().map(ToString::to_string).collect(),
    }
}

const MAX_DEPTH: usize = 64;

impl FromStr for Selector {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut tokens = tokenize(text).into_iter().peekable();
        let selector = parse_or(&mut tokens, MAX_DEPTH)?;
        match tokens.next() {
            None => Ok(selector),
            Some(token) => Err(format!("`&&` or `||` is missing before `{token}`")),
        }
    }
}

type Tokens<'a> = std::iter::Peekable<std::vec::IntoIter<&'a str>>;

/// Splits an expression into operators and operands, skipping whitespace.
fn tokenize(text: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    let mut remaining_text = text.trim_start();
    while !remaining_text.is_empty() {
        let operators = ["&&", "||", "!=", "=", "!", "(", ")"];
        let token_length = match operators.iter().find(|operator| remaining_text.starts_with(**operator)) {
            Some(operator) => operator.len(),
            None => remaining_text
                .match_indices(|c: char| c.is_whitespace() || "&|!=()".contains(c))
                // The `!` in a wildcard such as `[!a]` does not end the token.
                .find(|(end, _)| {
                    !remaining_text[..*end].ends_with('[') || !remaining_text[*end..].starts_with('!')
                })
                // A single `&` or `|` becomes a token of its own, which the parser rejects.
                .map_or(remaining_text.len(), |(end, _)| end.max(1)),
        };
        tokens.push(&remaining_text[..token_length]);
        remaining_text = remaining_text[token_length..].trim_start();
    }

    tokens
}

fn parse_or(tokens: &mut Tokens, depth: usize) -> Result<Selector, String> {
    let mut selector = parse_and(tokens, depth)?;
    while tokens.next_if_eq(&"||").is_some() {
        selector = Selector::Or(Box::new(selector), Box::new(parse_and(tokens, depth)?));
    }
    Ok(selector)
}

fn parse_and(tokens: &mut Tokens, depth: usize) -> Result<Selector, String> {
    let mut selector = parse_term(tokens, depth)?;
    while tokens.next_if_eq(&"&&").is_some() {
        selector = Selector::And(Box::new(selector), Box::new(parse_term(tokens, depth)?));
    }
    Ok(selector)
}

fn parse_term(tokens: &mut Tokens, depth: usize) -> Result<Selector, String> {
    let depth = depth.checked_sub(1).ok_or("nested too deep")?;
    match tokens.next() {
        None => Err("expected KEY=VALUE at the end, such as role=worker".into()),
        Some("!") => Ok(Selector::Not(Box::new(parse_term(tokens, depth)?))),
        Some("(") => {
            let inner_selector = parse_or(tokens, depth)?;
            tokens.next_if_eq(&")").ok_or("a `)` is missing")?;
            Ok(inner_selector)
        }
        Some(key) if is_operand(key) => {
            let operator = tokens.next();
            let pattern = tokens.next().filter(|token| is_operand(token));
            if key == "role"
                && let Some(pattern) = pattern
                && !Role::ALL.iter().any(|role| wildcard::matches(pattern, role.name()))
            {
                let roles = Role::ALL.map(Role::name).join(", ");
                return Err(format!("no role named `{pattern}`; there are: {roles}"));
            }

            match (operator, pattern) {
                (Some("="), Some(pattern)) => Ok(Selector::Match(key.into(), pattern.into())),
                (Some("!="), Some(pattern)) => {
                    Ok(Selector::Not(Box::new(Selector::Match(key.into(), pattern.into()))))
                }
                _ => Err(format!("`{key}` needs `=` or `!=` and a value, such as role=worker")),
            }
        }
        Some(token) => Err(format!("unexpected `{token}`; expected KEY=VALUE, such as role=worker")),
    }
}

fn is_operand(token: &str) -> bool {
    // `[!` starts a negated class of a wildcard.
    !token.replace("[!", "[").contains(['&', '|', '!', '=', '(', ')'])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::EXAMPLE;

    fn selected_hosts(expression: &str) -> String {
        let selector: Selector = expression.parse().unwrap();
        let platform = crate::parse(EXAMPLE).unwrap();
        let names: Vec<_> =
            platform.host_entries().filter(|host| selector.matches(host)).map(|host| host.name).collect();
        names.join(" ")
    }

    #[test]
    fn operators_have_the_usual_precedence() {
        assert_eq!(selected_hosts("role=worker && zone!=b"), "w1");
        assert_eq!(selected_hosts("role=lb||zone=a&&role=etcd"), "lb1 lb2 cp1");
        assert_eq!(selected_hosts("(role=lb || zone=a) && !role=etcd"), "lb1 lb2 w1");
        assert_eq!(selected_hosts("name=*1&&name!=lb*"), "cp1 w1");
    }

    #[test]
    fn missing_label_matches_no_value() {
        assert_eq!(selected_hosts("zone!=a && role=lb"), "lb1 lb2");
        assert_eq!(selected_hosts("rack=*"), "");
    }

    #[test]
    fn a_negated_class_is_part_of_its_pattern() {
        assert_eq!(tokenize("name!=cp[!1]&&!a=b"), ["name", "!=", "cp[!1]", "&&", "!", "a", "=", "b"]);
        assert_eq!(selected_hosts("name=lb[!1]"), "lb2");
    }

    #[test]
    fn rejects_invalid_expressions() {
        let deeply_nested = format!("{}role=lb{}", "(".repeat(100), ")".repeat(100));
        for text in [
            "",
            "role",
            "role=",
            "=lb",
            "role=lb zone=a",
            "role=lb &&",
            "(role=lb",
            "role=lb & zone=a",
            "role=lbb",
            "zone=a || role!=work",
            &deeply_nested,
        ] {
            assert!(text.parse::<Selector>().is_err(), "{text}");
        }
    }
}
