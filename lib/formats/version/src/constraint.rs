//! Semantic version constraints such as `^1.4`, `>=2 <3 || 4.x` and `1.1 - 2`.
//!
//! Follows [Masterminds/semver](https://github.com/Masterminds/semver#checking-version-constraints), which
//! Helm, Flux and Argo CD use.

use std::str::FromStr;

use crate::number::split_while;
use crate::{ParseError, SemanticVersion};

/// A range of acceptable versions. The empty constraint allows every release.
///
/// ```
/// use version::Constraint;
///
/// let constraint: Constraint = ">=1.2, <2 || 3.x".parse().unwrap();
/// let allows = |version: &str| constraint.allows(&version.parse().unwrap(), false);
/// assert!(allows("1.9.9") && allows("3.1"));
/// assert!(!allows("2.0.0") && !allows("3.1.0-rc.1"));
/// ```
#[derive(Clone, Debug)]
pub struct Constraint(Vec<Conjunction>);

/// Comparators that must all match.
type Conjunction = Vec<Comparator>;

#[derive(Clone, Debug)]
struct Comparator {
    operator: Operator,
    version: SemanticVersion,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operator {
    Equal,
    NotEqual,
    Greater,
    Less,
    GreaterOrEqual,
    LessOrEqual,
    Tilde,
    Caret,
}

/// Two-character operators come first, so that the first match is the longest.
const CONSTRAINT_OPERATORS: [(&str, Operator); 11] = [
    ("!=", Operator::NotEqual),
    (">=", Operator::GreaterOrEqual),
    ("=>", Operator::GreaterOrEqual),
    ("<=", Operator::LessOrEqual),
    ("=<", Operator::LessOrEqual),
    ("~>", Operator::Tilde),
    ("=", Operator::Equal),
    (">", Operator::Greater),
    ("<", Operator::Less),
    ("~", Operator::Tilde),
    ("^", Operator::Caret),
];

impl Constraint {
    /// Returns whether a version satisfies the constraint. A prerelease matches only if `include_prereleases`
    /// is set or the same alternative names a prerelease, as in `>=1.2-0`.
    pub fn allows(&self, version: &SemanticVersion, include_prereleases: bool) -> bool {
        self.0.iter().any(|terms| {
            let names_prerelease = terms.iter().any(|term| !term.version.prerelease.is_empty());
            (version.prerelease.is_empty() || include_prereleases || names_prerelease)
                && terms.iter().all(|term| term.matches(version))
        })
    }
}

impl Comparator {
    fn matches(&self, version: &SemanticVersion) -> bool {
        let bound = &self.version;
        let precision = self.version.precision;
        let shares_prefix = |count: usize| version.numbers[..count] == bound.numbers[..count];

        // In `<=1.1` and `>1.1`, the bound covers all of 1.1.x.
        let prefix_order = version.numbers[..precision].cmp(&bound.numbers[..precision]);
        match self.operator {
            Operator::Equal if precision == 3 => version == bound,
            Operator::Equal | Operator::Tilde => {
                // `~0.0.0` is `>=0.0.0`, unlike `~0.0.1`.
                let is_zero = precision == 3 && bound.numbers == [0; 3];
                version >= bound && (is_zero || shares_prefix(precision.min(2)))
            }
            // The first non-zero component must not change.
            Operator::Caret => {
                let zeros = bound.numbers.iter().take_while(|number| **number == 0).count();
                version >= bound && shares_prefix(precision.min(zeros + 1))
            }
            Operator::NotEqual if precision == 3 => version != bound,
            Operator::NotEqual => {
                !shares_prefix(precision) || (precision == 2 && version.prerelease != bound.prerelease)
            }
            Operator::Greater if precision == 3 => version > bound,
            Operator::Greater => prefix_order.is_gt(),
            Operator::LessOrEqual if precision == 3 => version <= bound,
            Operator::LessOrEqual => prefix_order.is_le(),
            Operator::Less => version < bound,
            Operator::GreaterOrEqual => version >= bound,
        }
    }
}

impl Default for Constraint {
    fn default() -> Self {
        Self(vec![Conjunction::new()])
    }
}

impl FromStr for Constraint {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        if text.trim().is_empty() {
            return Ok(Self::default());
        }
        let constraint_error =
            |error: ParseError| ParseError { expected: "constraint", ..ParseError::new(text, error.reason) };
        text.split("||").map(parse_conjunction).collect::<Result<_, _>>().map(Self).map_err(constraint_error)
    }
}

/// Parses comparators separated by whitespace or commas.
fn parse_conjunction(text: &str) -> Result<Conjunction, ParseError> {
    let mut terms = Vec::new();
    let mut remaining_text = text.trim();
    loop {
        let operator_match = CONSTRAINT_OPERATORS
            .iter()
            .find_map(|(text, operator)| Some((*operator, remaining_text.strip_prefix(text)?)));
        let (operator, operand) = operator_match.unwrap_or((Operator::Equal, remaining_text));
        let (version, mut tail) = parse_version(operand)?;
        if let Some(upper) = range_upper_bound(tail)
            && operator_match.is_none()
        {
            terms.push(Comparator { operator: Operator::GreaterOrEqual, version });
            let (version, after_upper_bound) = self::parse_version(upper)?;
            terms.push(Comparator { operator: Operator::LessOrEqual, version });
            tail = after_upper_bound;
        } else {
            terms.push(Comparator { operator, version });
        }

        remaining_text = tail.trim_start();
        if remaining_text.is_empty() {
            return Ok(terms);
        }
        remaining_text = remaining_text.strip_prefix(',').map_or(remaining_text, str::trim_start);
    }
}

fn parse_version(text: &str) -> Result<(SemanticVersion, &str), ParseError> {
    let (token, remaining_text) = split_while(text.trim_start(), |c| !c.is_whitespace() && c != ',');
    if token.is_empty() {
        return Err(ParseError::new(text, "a version is missing"));
    }
    Ok((SemanticVersion::parse_with_wildcards(token)?, remaining_text))
}

/// Returns the text after the hyphen of a range such as `1.1 - 2`. A hyphen without surrounding spaces starts
/// a prerelease instead.
fn range_upper_bound(text: &str) -> Option<&str> {
    let upper = text.trim_start().strip_prefix('-')?;
    if !text.starts_with(char::is_whitespace) || !upper.starts_with(char::is_whitespace) {
        return None;
    }
    Some(upper)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_and_wildcard_constraints_allow_every_release() {
        for text in ["", " ", "*", "x", "~*", "^*", ">=0"] {
            let constraint: Constraint = text.parse().unwrap();
            assert!(constraint.allows(&"1.2.3".parse().unwrap(), false));
            assert!(!constraint.allows(&"1.2.3-rc1".parse().unwrap(), false));
            assert!(constraint.allows(&"1.2.3-rc1".parse().unwrap(), true));
        }
    }

    #[test]
    fn rejects_invalid_constraints() {
        for invalid in [
            "latest",
            ">",
            "1 ||",
            "|| 1",
            "1,",
            ",1",
            "1,,2",
            ">1<2",
            ">=1 - 2",
            "1 - 2 - 3",
            "1.2.3.4",
            "1 -2",
            "==1",
            ">>1",
        ] {
            assert!(invalid.parse::<Constraint>().is_err(), "{invalid}");
        }
    }
}
