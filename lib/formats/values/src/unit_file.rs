//! Writes lines of systemd units, with the quoting of systemd.service(5), so that data is never expanded.

/// Quotes one word, so that systemd expands no specifier in it.
fn quote(word: &str) -> String {
    let is_plain =
        !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_./:=,".contains(c));
    if is_plain {
        return word.to_owned();
    }
    format!("\"{}\"", word.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('%', "%%"))
}

/// Returns an `ExecStart` line. A failure of a command with `may_fail` does not end the unit.
pub fn exec_start<S: AsRef<str>>(words: &[S], may_fail: bool) -> String {
    let mut words: Vec<_> = words.iter().map(|word| word.as_ref().replace('$', "$$")).collect();
    if may_fail && let Some(program) = words.first_mut() {
        program.insert(0, '-');
    }
    format!("ExecStart={}\n", words.iter().map(|word| quote(word)).collect::<Vec<_>>().join(" "))
}

/// Returns an `Environment` line for `NAME=VALUE`.
pub fn environment(assignment: &str) -> String {
    format!("Environment={}\n", quote(assignment))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_is_never_expanded() {
        assert_eq!(
            exec_start(&["/bin/a", "$HOME 100%", "a\"\nb", ";"], true),
            "ExecStart=-/bin/a \"$$HOME 100%%\" \"a\\\"\\nb\" \";\"\n"
        );
        assert_eq!(environment("USER=a$b %h"), "Environment=\"USER=a$b %%h\"\n");
    }
}
