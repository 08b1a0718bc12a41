//! Restores hyphens and spaces in command-line arguments.

use std::ffi::{OsStr, OsString};

use crate::{is_typographic_dash, is_typographic_space};

/// Replaces typographic dashes in front of options with hyphens, and splits an option from a value that is
/// attached by a no-break space.
///
/// Changes only options that `is_known_option` accepts, and only before `--`.
pub fn normalize_args(args: Vec<OsString>, is_known_option: impl Fn(&str) -> bool) -> Vec<OsString> {
    let options_end = args.iter().position(|arg| arg == "--").unwrap_or(args.len());
    let mut normalized_args = Vec::with_capacity(args.len());
    for (i, arg) in args.into_iter().enumerate() {
        match repair_option(&arg, &is_known_option).filter(|_| i < options_end) {
            Some((option, value)) => {
                normalized_args.extend([Some(option), value].into_iter().flatten().map(OsString::from));
            }
            None => normalized_args.push(arg),
        }
    }
    normalized_args
}

/// Normalizes a command line given as one string. Every word that starts with a typographic dash becomes a
/// long option; the caller validates the options.
pub fn normalize_command_line(text: &str) -> String {
    let mut line = String::with_capacity(text.len());
    let mut chars = text.chars().peekable();
    let mut at_word_start = true;
    while let Some(c) = chars.next() {
        if at_word_start && is_typographic_dash(c) {
            while chars.next_if(|c| *c == '-' || is_typographic_dash(*c)).is_some() {}
            line.push_str("--");
        } else {
            line.push(if is_typographic_space(c) { ' ' } else { c });
        }
        at_word_start = c.is_whitespace() || is_typographic_space(c);
    }
    line
}

/// Repairs one argument. Returns the option and any value split from it, or `None` if it needs no repair or
/// is not a known option.
fn repair_option(arg: &OsStr, is_known_option: impl Fn(&str) -> bool) -> Option<(String, Option<String>)> {
    let arg = arg.to_str()?;
    let name = arg.trim_start_matches(|c| c == '-' || is_typographic_dash(c));
    let end = name.find(|c| c == '=' || is_typographic_space(c)).unwrap_or(name.len());
    let (name, after_name) = name.split_at(end);
    let hyphens = if name.chars().count() == 1 { "-" } else { "--" };
    let has_typographic_prefix = arg.starts_with(is_typographic_dash)
        || arg.starts_with('-') && arg.chars().nth(1).is_some_and(is_typographic_dash);
    if !arg.starts_with(|c| c == '-' || is_typographic_dash(c)) || !is_known_option(name) {
        return None;
    }
    match after_name.strip_prefix(is_typographic_space) {
        Some(value) => {
            Some((format!("{hyphens}{name}"), Some(value.to_owned()).filter(|value| !value.is_empty())))
        }
        None => has_typographic_prefix.then(|| (format!("{hyphens}{name}{after_name}"), None)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn normalize(line: &[&str]) -> Vec<String> {
        let is_known_option = |name: &str| ["node", "format", "v"].contains(&name);
        let args = normalize_args(line.iter().map(OsString::from).collect(), is_known_option);
        args.into_iter().map(|arg| arg.into_string().unwrap()).collect()
    }

    #[test]
    fn restores_hyphens_in_options() {
        assert_eq!(
            normalize(&["t", "—node", "lb1", "–v", "––format=text"]),
            ["t", "--node", "lb1", "-v", "--format=text"]
        );
        assert_eq!(normalize(&["--node\u{a0}lb1", "-–node"]), ["--node", "lb1", "--node"]);
    }

    #[test]
    fn normalizes_a_command_pasted_from_an_email() {
        let pasted_command =
            "kubeadm join cp:6443 –token a.b\u{a0}\\\n\t—discovery-token-ca-cert-hash sha256:0 -–x";
        let expected = "kubeadm join cp:6443 --token a.b \\\n\t--discovery-token-ca-cert-hash sha256:0 -–x";
        assert_eq!(normalize_command_line(pasted_command), expected);
    }

    #[test]
    fn leaves_other_arguments_unchanged() {
        let args = ["–5", "--rule", "a: –v", "–unknown", "--node=a\u{a0}b", "x\u{a0}y", "--", "—node"];
        assert_eq!(normalize(&args), args);
    }
}
