//! The words of a command line.

use std::ffi::{OsStr, OsString};

use crate::{is_blank, is_dash};

/// The same words with hyphens where options have dashes, and an option apart from its value where a
/// no-break space stands between them. Only options that `knows` knows are touched.
pub fn words(words: Vec<OsString>, knows: impl Fn(&str) -> bool) -> Vec<OsString> {
    let ends = words.iter().position(|word| word == "--").unwrap_or(words.len());
    let mut mended = Vec::with_capacity(words.len());
    for (at, word) in words.into_iter().enumerate() {
        match option(&word, &knows).filter(|_| at < ends) {
            Some((option, value)) => {
                mended.extend([Some(option), value].into_iter().flatten().map(OsString::from));
            }
            None => mended.push(word),
        }
    }
    mended
}

/// A command line as text, the same way: who reads it knows its options.
pub fn command_line(text: &str) -> String {
    let mut line = String::with_capacity(text.len());
    let mut chars = text.chars().peekable();
    let mut begins = true;
    while let Some(c) = chars.next() {
        if begins && is_dash(c) {
            while chars.next_if(|c| *c == '-' || is_dash(*c)).is_some() {}
            line.push_str("--");
        } else {
            line.push(if is_blank(c) { ' ' } else { c });
        }
        begins = c.is_whitespace() || is_blank(c);
    }
    line
}

/// An option that was changed on the way, with the value that hangs on it.
fn option(word: &OsStr, knows: impl Fn(&str) -> bool) -> Option<(String, Option<String>)> {
    let word = word.to_str()?;
    let name = word.trim_start_matches(|c| c == '-' || is_dash(c));
    let end = name.find(|c| c == '=' || is_blank(c)).unwrap_or(name.len());
    let (name, rest) = name.split_at(end);
    let hyphens = if name.chars().count() == 1 { "-" } else { "--" };
    let begins_oddly =
        word.starts_with(is_dash) || word.starts_with('-') && word.chars().nth(1).is_some_and(is_dash);
    if !word.starts_with(|c| c == '-' || is_dash(c)) || !knows(name) {
        return None;
    }
    match rest.strip_prefix(is_blank) {
        Some(value) => {
            Some((format!("{hyphens}{name}"), Some(value.to_owned()).filter(|value| !value.is_empty())))
        }
        None => begins_oddly.then(|| (format!("{hyphens}{name}{rest}"), None)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mended(line: &[&str]) -> Vec<String> {
        let knows = |name: &str| ["node", "format", "v"].contains(&name);
        let words = words(line.iter().map(OsString::from).collect(), knows);
        words.into_iter().map(|word| word.into_string().unwrap()).collect()
    }

    #[test]
    fn an_option_with_a_dash_is_that_option() {
        assert_eq!(
            mended(&["t", "—node", "lb1", "–v", "––format=text"]),
            ["t", "--node", "lb1", "-v", "--format=text"]
        );
        assert_eq!(mended(&["--node\u{a0}lb1", "-–node"]), ["--node", "lb1", "--node"]);
    }

    #[test]
    fn a_command_out_of_a_mail_is_that_command() {
        let mailed = "kubeadm join cp:6443 –token a.b\u{a0}\\\n\t—discovery-token-ca-cert-hash sha256:0 -–x";
        let meant = "kubeadm join cp:6443 --token a.b \\\n\t--discovery-token-ca-cert-hash sha256:0 -–x";
        assert_eq!(command_line(mailed), meant);
    }

    #[test]
    fn every_other_word_stays() {
        let words = ["–5", "--rule", "a: –v", "–unknown", "--node=a\u{a0}b", "x\u{a0}y", "--", "—node"];
        assert_eq!(mended(&words), words);
    }
}
