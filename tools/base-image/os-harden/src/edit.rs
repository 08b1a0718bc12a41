//! Minimal edits of configuration text. All other lines stay byte for byte the same.

use base_image_records::SettingSyntax;
use conf::fstab;

/// The prefix of a line that os-harden comments out.
const COMMENT_PREFIX: &str = "#os-harden# ";

/// Comments out the line with this 1-based number.
pub(crate) fn comment_out(text: &str, number: u32) -> String {
    let lines = (1..).zip(text.split_inclusive('\n'));
    lines
        .map(
            |(current, line)| {
                if current == number { format!("{COMMENT_PREFIX}{line}") } else { line.to_owned() }
            },
        )
        .collect()
}

/// Sets a key by replacing the last line that has it, or else by appending a line. `separator` goes between
/// key and value.
pub(crate) fn set_line(text: &str, key: &str, separator: &str, value: &str) -> String {
    let has_key = |line: &str| {
        let rest = line.trim_start().strip_prefix(key);
        rest.is_some_and(|rest| rest.starts_with(|c: char| c.is_whitespace() || c == '='))
    };
    let new_line = format!("{key}{separator}{value}");
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let Some(index) = lines.iter().rposition(|line| has_key(line)) else { return append(text, &new_line) };
    let replaced = lines.iter().enumerate().map(|(number, line)| {
        if number == index {
            let line_ending = &line[line.trim_end_matches(['\r', '\n']).len()..];
            format!("{new_line}{line_ending}")
        } else {
            (*line).to_owned()
        }
    });
    replaced.collect()
}

fn append(text: &str, line: &str) -> String {
    let newline = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
    format!("{text}{newline}{line}\n")
}

/// Sets a key in the syntax of the given file format.
pub(crate) fn set_value(
    text: &str,
    format: SettingSyntax,
    section: Option<&str>,
    key: &str,
    value: &str,
) -> String {
    match (format, section) {
        (SettingSyntax::Words, _) => {
            // Reuse the existing whitespace, to keep columns aligned.
            let old = text.lines().rfind(|line| line.split_whitespace().next() == Some(key));
            let gap = old.and_then(|line| {
                let rest = line.trim_start().strip_prefix(key)?;
                Some(&rest[..rest.len() - rest.trim_start().len()])
            });
            set_line(text, key, gap.unwrap_or("\t"), value)
        }
        (SettingSyntax::Apt, _) => {
            // A line with other statements or scopes stays; the last assignment wins anyway.
            let sets_only_key = |line: &&str| {
                let value = line.trim().strip_prefix(key).and_then(|rest| rest.strip_suffix("\";"));
                value
                    .and_then(|rest| rest.trim_start().strip_prefix('"'))
                    .is_some_and(|value| !value.contains('"'))
            };
            let other_lines: String =
                text.split_inclusive('\n').filter(|line| !sets_only_key(line)).collect();
            append(&other_lines, &format!("{key} \"{value}\";"))
        }
        (SettingSyntax::Equals, None) => set_line(text, key, " = ", value),
        (SettingSyntax::Equals, Some(section)) => {
            let header = format!("[{section}]");
            let Some(start) = text.split_inclusive('\n').position(|line| line.trim() == header) else {
                return append(&append(text, &header), &format!("{key}={value}"));
            };
            let lines: Vec<&str> = text.split_inclusive('\n').collect();
            let length = lines[start + 1..].iter().take_while(|line| !line.starts_with('[')).count();
            let (head, tail) = lines.split_at(start + 1);
            let (body, after) = tail.split_at(length);
            let head = append("", head.concat().trim_end_matches('\n'));
            format!("{head}{}{}", set_line(&body.concat(), key, "=", value), after.concat())
        }
    }
}

/// Removes a word from all lines that are not comments. With `line_filter`, only lines that contain that word
/// change.
pub(crate) fn remove_word(text: &str, word: &str, line_filter: Option<&str>) -> String {
    let lines = text.split_inclusive('\n').map(|line| {
        let tokens = || line.split_whitespace();
        let is_selected = !line.trim_start().starts_with('#')
            && line_filter.is_none_or(|line_filter| tokens().any(|token| token == line_filter));
        if !is_selected || !tokens().any(|token| token == word) {
            return line.to_owned();
        }
        let mut edited = String::new();
        let mut rest = line;
        while let Some(start) = rest.find(word) {
            let (before, after) = (&rest[..start], &rest[start + word.len()..]);
            let is_word = before.ends_with(char::is_whitespace)
                && (after.is_empty() || after.starts_with(char::is_whitespace));
            edited.push_str(if is_word {
                before.trim_end_matches([' ', '\t'])
            } else {
                &rest[..start + word.len()]
            });
            rest = after;
        }
        edited + rest
    });
    lines.collect()
}

/// Adds the missing mount options to the fstab entry of `path`.
pub(crate) fn add_mount_options(text: &str, path: &str, options: &[String]) -> String {
    let lines = text.split_inclusive('\n').map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        if line.trim_start().starts_with('#')
            || fields.len() < 3
            || !fstab::is_same_mount_point(fields[1], path)
        {
            return line.to_owned();
        }
        let is_present =
            |option: &&String| fields.get(3).is_some_and(|present| fstab::has_option(present, option));
        let added: String =
            options.iter().filter(|option| !is_present(option)).map(|option| format!(",{option}")).collect();
        // Append to the options field or, if there is none, after the type.
        let (field, defaults) = fields.get(3).map_or((fields[2], " defaults"), |field| (field, ""));
        let end = field.as_ptr() as usize - line.as_ptr() as usize + field.len();
        format!("{}{defaults}{added}{}", &line[..end], &line[end..])
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaces_a_value_in_place_or_appends_it() {
        let text = "# UMASK x\r\nUMASK\t\t022\r\nUMASKS 1\r\n";
        let changed = set_value(text, SettingSyntax::Words, None, "UMASK", "027");
        assert_eq!(changed, text.replace("022", "027"));
        assert_eq!(set_value("a 1", SettingSyntax::Words, None, "B", "2"), "a 1\nB\t2\n");
        assert_eq!(set_line("minlen=8\n", "minlen", " = ", "14"), "minlen = 14\n");
    }

    #[test]
    fn finds_or_creates_the_section() {
        let set =
            |text: &str| set_value(text, SettingSyntax::Equals, Some("Journal"), "Storage", "persistent");
        assert_eq!(set(""), "[Journal]\nStorage=persistent\n");
        assert_eq!(
            set("[Journal]\nStorage=auto\n[X]\nStorage=1\n"),
            "[Journal]\nStorage=persistent\n[X]\nStorage=1\n"
        );
        assert_eq!(set("[Journal]\nA=1\n"), "[Journal]\nA=1\nStorage=persistent\n");
        let apt = set_value("A::B \"1\";\n", SettingSyntax::Apt, None, "A::B", "0");
        assert_eq!(apt, "A::B \"0\";\n");
        let shared = "A::B \"1\"; C \"2\";\nA::BC \"3\";\n";
        assert_eq!(
            set_value(shared, SettingSyntax::Apt, None, "A::B", "0"),
            format!("{shared}A::B \"0\";\n")
        );
    }

    #[test]
    fn removes_a_word_and_keeps_the_rest_of_the_line() {
        let text = "auth [success=1]\tpam_unix.so nullok try_first_pass\n# pam_unix.so nullok\nx nullok\nauth pam_unix.so nullok\n";
        let edited = remove_word(text, "nullok", Some("pam_unix.so"));
        let expected = "auth [success=1]\tpam_unix.so try_first_pass\n# pam_unix.so nullok\nx nullok\nauth pam_unix.so\n";
        assert_eq!(edited, expected);
    }

    #[test]
    fn adds_mount_options_to_the_matching_entry_only() {
        let text = "#tmpfs /tmp x y\ntmpfs  /tmp\ttmpfs defaults  0 0\n/dev/a /tmp/x ext4 defaults 0 0\n";
        let options = ["nodev".to_owned(), "nosuid".to_owned()];
        let changed = add_mount_options(text, "/tmp", &options);
        assert_eq!(changed, text.replacen("tmpfs defaults  0", "tmpfs defaults,nodev,nosuid  0", 1));
        assert_eq!(add_mount_options(&changed, "/tmp", &options), changed);
        assert_eq!(
            add_mount_options("tmpfs /tmp tmpfs\n", "/tmp", &options),
            "tmpfs /tmp tmpfs defaults,nodev,nosuid\n"
        );
        assert_eq!(comment_out("a\nb\n", 2), "a\n#os-harden# b\n");
    }

    #[test]
    fn adds_an_option_again_if_a_later_one_overrides_it() {
        let changed =
            add_mount_options("tmpfs /tmp/ tmpfs noexec,exec 0 0\n", "/tmp", &["noexec".to_owned()]);
        assert_eq!(changed, "tmpfs /tmp/ tmpfs noexec,exec,noexec 0 0\n");
    }
}
