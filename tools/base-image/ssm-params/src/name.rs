//! Validates parameter names and path prefixes.

use std::fmt;
use std::str::FromStr;

/// The maximum depth of a parameter hierarchy.
const MAX_LEVELS: usize = 15;
/// The length limit of a name. AWS's limit of 1011 characters includes the rest of the ARN, which takes at
/// least 45.
const MAX_NAME_CHARS: usize = 1011 - 45;

/// The root path of a parameter hierarchy, such as `/base/web`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Prefix(String);

impl FromStr for Prefix {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let path = text.trim_suffix('/');
        match path.strip_prefix('/') {
            Some(rest) if !rest.is_empty() => validate_name(path).map(Self),
            _ => Err("the prefix must be a path such as /base".to_owned()),
        }
    }
}

impl fmt::Display for Prefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Prefix {
    /// Returns the validated full name for a name relative to this prefix.
    pub(crate) fn join(&self, name: &str) -> Result<String, String> {
        if name.starts_with('/') {
            let relative_name = name.strip_prefix(&self.0).and_then(|rest| rest.strip_prefix('/'));
            return Err(match relative_name {
                Some(relative_name) => format!("leave out the --prefix: write `{relative_name}`"),
                None => format!("it is not below --prefix, which is {self}"),
            });
        }
        validate_name(&format!("{self}/{name}"))
    }

    /// Returns a full name relative to this prefix; `None` if it is not below the prefix.
    pub(crate) fn strip<'a>(&self, name: &'a str) -> Option<&'a str> {
        name.strip_prefix(&self.0)?.strip_prefix('/')
    }
}

/// Validates a full name against the rules of Parameter Store.
fn validate_name(name: &str) -> Result<String, String> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
    let mut segments = name[1..].split('/');
    let first_segment = segments.clone().next().unwrap_or_default().to_ascii_lowercase();
    if segments.any(|segment| segment.is_empty() || !segment.chars().all(is_allowed)) {
        return Err(
            "a name has the letters a-z, A-Z, digits, `_`, `.` and `-`, with `/` between levels".into()
        );
    }

    if first_segment.starts_with("aws") || first_segment.starts_with("ssm") {
        return Err("names that begin with aws or ssm are reserved".to_owned());
    }
    if name.matches('/').count() > MAX_LEVELS {
        return Err(format!("it has more than {MAX_LEVELS} levels"));
    }
    if name.len() > MAX_NAME_CHARS {
        return Err(format!("it has more than {MAX_NAME_CHARS} characters"));
    }
    Ok(name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validates_names_like_parameter_store() {
        let prefix: Prefix = "/base/".parse().unwrap();
        assert_eq!(prefix.join("sysctl/net.ipv4.ip_forward").unwrap(), "/base/sysctl/net.ipv4.ip_forward");
        assert!(prefix.join("/base/a").unwrap_err().contains("write `a`"));
        assert!(prefix.join("/basement/a").unwrap_err().contains("not below"));

        let deep_name = ["a"; 15].join("/");
        for invalid in ["", "a b", "a//b", "a/", "é", &deep_name, &"x".repeat(970)] {
            assert!(prefix.join(invalid).is_err(), "{invalid}");
        }

        assert!(prefix.join(&deep_name[2..]).is_ok(), "15 levels");
        for invalid in ["", "/", "base", "/aws/x", "/SSMx", "//"] {
            assert!(invalid.parse::<Prefix>().is_err(), "{invalid}");
        }
        assert_eq!((prefix.strip("/base/a/b"), prefix.strip("/basement")), (Some("a/b"), None));
    }
}
