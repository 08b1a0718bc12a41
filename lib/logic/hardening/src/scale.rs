//! Compares the values of a setting, so that a fix never loosens one.

use cluster_records::AcceptedValues;
use conf::sshd;

/// The words for true, and those for false. A required value counts as a boolean only if it is one of the first three
/// in its row, so that `1` and `0` stay numbers.
const BOOLEAN_SPELLINGS: [[&str; 6]; 2] =
    [["yes", "true", "on", "1", "with", "enable"], ["no", "false", "off", "0", "without", "disable"]];
/// The values of `PermitRootLogin`, from loose to strict. The second and third are synonyms.
const ROOT_LOGINS: [&str; 5] = ["yes", "prohibit-password", "without-password", "forced-commands-only", "no"];

/// The ordering that defines which values of a setting are stricter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scale {
    /// Words, booleans and numbers without an ordering: only the rule defines which values pass.
    #[default]
    Plain,
    /// An octal umask; more bits are stricter.
    Umask,
    /// An octal file mode; fewer bits are stricter.
    Mode,
    /// A comma-separated list of algorithms; a subset is stricter.
    Algorithms,
    /// The values of `PermitRootLogin`.
    RootLogin,
}

impl Scale {
    /// Returns the scale of a key or keyword.
    pub fn for_key(key: &str) -> Self {
        match key.to_lowercase().as_str() {
            "permitrootlogin" => Self::RootLogin,
            "home_mode" | "dir_mode" | "sys_dir_mode" | "ttyperm" => Self::Mode,
            "ciphers" | "macs" | "pubkeyacceptedkeytypes" => Self::Algorithms,
            key if key.ends_with("algorithms") => Self::Algorithms,
            key if key.ends_with("umask") || key == "streamlocalbindmask" => Self::Umask,
            _ => Self::Plain,
        }
    }

    /// Whether a value satisfies the constraints in `accepted`.
    pub fn accepts(self, accepted: &AcceptedValues, value: &str) -> bool {
        let number = match value {
            // apt's shortest interval.
            "always" => Some(1),
            _ => value.parse().ok().or_else(|| i64::try_from(sshd::parse_seconds(value)?).ok()),
        };
        let is_in_range = accepted.min.is_none_or(|min| number.is_some_and(|number| number >= min))
            && accepted.max.is_none_or(|max| number.is_some_and(|number| number <= max));

        // A list may remove from the default (`-`) or add to it (`+`, `^`).
        let enabled_algorithms =
            if value.starts_with('-') { "" } else { value.trim_start_matches(['+', '^']) };
        is_in_range
            && enabled_algorithms.split(',').all(|item| !contains_ignore_case(&accepted.without, item))
            && (accepted.any.is_empty()
                || accepted.any.iter().any(|required| self.is_as_strict(value, required)))
    }

    /// Returns the value to write in place of `current`: `target`, with all restrictions of `current`.
    pub fn tighten(self, accepted: &AcceptedValues, current: Option<&str>, target: &str) -> String {
        let current = current.unwrap_or_default();
        let width = target.len();
        match (self, parse_octal(current).zip(parse_octal(target))) {
            (Self::Umask, Some((current, target))) => format!("{:0width$o}", current | target),
            (Self::Mode, Some((current, target))) => format!("{:0width$o}", current & target),
            (Self::Algorithms, _) if is_explicit_list(current) => {
                let allowed_algorithms: Vec<_> =
                    current.split(',').filter(|item| self.accepts(accepted, item)).collect();
                if allowed_algorithms.is_empty() { target.to_owned() } else { allowed_algorithms.join(",") }
            }
            _ => target.to_owned(),
        }
    }

    /// Returns the words that mean the same as `required` or something stricter, including `required` itself.
    pub fn equivalents(self, required: &str) -> Vec<&str> {
        let is_required = |word: &&str| word.eq_ignore_ascii_case(required);
        match (self, ROOT_LOGINS.iter().position(is_required)) {
            // `without-password` also accepts its synonym, which precedes it.
            (Self::RootLogin, Some(2)) => ROOT_LOGINS[1..].to_vec(),
            (Self::RootLogin, Some(rank)) => ROOT_LOGINS[rank..].to_vec(),
            _ => BOOLEAN_SPELLINGS
                .iter()
                .find(|words| words[..3].iter().any(is_required))
                .map_or(vec![required], |words| words.to_vec()),
        }
    }

    fn is_as_strict(self, value: &str, required: &str) -> bool {
        match (self, parse_octal(value).zip(parse_octal(required))) {
            (Self::Umask, Some((value, required))) => required & !value == 0,
            (Self::Mode, Some((value, required))) => value & !required == 0,
            (Self::Algorithms, _) if is_explicit_list(value) && is_explicit_list(required) => {
                value.split(',').all(|item| required.split(',').any(|allowed| allowed == item))
            }
            _ => self.equivalents(required).iter().any(|word| word.eq_ignore_ascii_case(value)),
        }
    }
}

fn contains_ignore_case(words: &[String], word: &str) -> bool {
    words.iter().any(|candidate| candidate.eq_ignore_ascii_case(word))
}

fn is_explicit_list(value: &str) -> bool {
    !value.is_empty() && !value.starts_with(['+', '-', '^'])
}

/// Parses an octal number, which may be quoted or followed by a comment.
fn parse_octal(value: &str) -> Option<u32> {
    u32::from_str_radix(value.split_whitespace().next()?.trim_matches('"'), 8).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn accepting(word: &str) -> AcceptedValues {
        AcceptedValues { any: vec![word.to_owned()], ..AcceptedValues::default() }
    }

    #[test]
    fn a_fixed_umask_or_mode_passes_and_allows_nothing_new() {
        for bits in 0..=0o777 {
            let value = format!("{bits:o}");
            let umask = Scale::Umask.tighten(&accepting("027"), Some(&value), "027");
            let mode = Scale::Mode.tighten(&accepting("0750"), Some(&value), "0750");
            assert!(
                Scale::Umask.accepts(&accepting("027"), &umask)
                    && Scale::Mode.accepts(&accepting("0750"), &mode)
            );
            assert_eq!(
                (bits & !parse_octal(&umask).unwrap(), parse_octal(&mode).unwrap() & !bits),
                (0, 0),
                "{value}"
            );
        }
    }

    #[test]
    fn stricter_values_and_other_spellings_pass() {
        for (key, required, passing, failing) in [
            ("UMASK", "027", "\"0077\" # private", "072"),
            ("HOME_MODE", "0750", "500", "0705"),
            ("PermitRootLogin", "without-password", "No", "yes"),
            ("Ciphers", "aes256-ctr,aes128-ctr", "aes256-ctr", "+aes256-ctr"),
            ("Compress", "yes", "true", "off"),
            ("kernel.sysrq", "0", "0", "no"),
        ] {
            let accepts = |value| Scale::for_key(key).accepts(&accepting(required), value);
            assert!(accepts(passing) && !accepts(failing), "{key}");
        }
    }

    #[test]
    fn a_fixed_list_gains_no_algorithm() {
        let tightened_list = |current| Scale::Algorithms.tighten(&accepting("a,b,c"), current, "a,b,c");
        assert_eq!(
            [tightened_list(Some("weak,b")), tightened_list(Some("weak")), tightened_list(None)],
            ["b", "a,b,c", "a,b,c"]
        );
    }
}
