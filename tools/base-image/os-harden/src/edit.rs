//! Minimal edits of configuration text. All other lines stay byte for byte the same.

use cluster_records::SettingSyntax;
use conf::fstab::{self, Fstab};
use hardening::mounts::SHARED_MEMORY;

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
        let after_key = line.trim_start().strip_prefix(key);
        after_key.is_some_and(|after_key| after_key.starts_with(|c: char| c.is_whitespace() || c == '='))
    };
    let new_line = format!("{key}{separator}{value}");
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let Some(index) = lines.iter().rposition(|line| has_key(line)) else {
        return append_line(text, &new_line);
    };

    let new_lines = lines.iter().enumerate().map(|(number, line)| {
        if number == index {
            let line_ending = &line[line.trim_end_matches(['\r', '\n']).len()..];
            format!("{new_line}{line_ending}")
        } else {
            (*line).to_owned()
        }
    });
    new_lines.collect()
}

fn append_line(text: &str, line: &str) -> String {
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
            let existing_line = text.lines().rfind(|line| line.split_whitespace().next() == Some(key));
            let gap = existing_line.and_then(|line| {
                let after_key = line.trim_start().strip_prefix(key)?;
                Some(&after_key[..after_key.len() - after_key.trim_start().len()])
            });
            set_line(text, key, gap.unwrap_or("\t"), value)
        }
        (SettingSyntax::Apt, _) => {
            // A line with other statements or scopes stays; the last assignment wins anyway.
            let sets_only_key = |line: &&str| {
                let value = line.trim().strip_circumfix(key, "\";");
                value
                    .and_then(|after_key| after_key.trim_start().strip_prefix('"'))
                    .is_some_and(|value| !value.contains('"'))
            };
            let other_lines: String =
                text.split_inclusive('\n').filter(|line| !sets_only_key(line)).collect();
            append_line(&other_lines, &format!("{key} \"{value}\";"))
        }
        (SettingSyntax::Equals, None) => set_line(text, key, " = ", value),
        (SettingSyntax::Equals, Some(section)) => {
            let header = format!("[{section}]");
            let Some(start) = text.split_inclusive('\n').position(|line| line.trim() == header) else {
                return append_line(&append_line(text, &header), &format!("{key}={value}"));
            };
            let lines: Vec<&str> = text.split_inclusive('\n').collect();
            let section_len = lines[start + 1..].iter().take_while(|line| !line.starts_with('[')).count();
            let (head, tail) = lines.split_at(start + 1);
            let (body, later_sections) = tail.split_at(section_len);
            let head = append_line("", head.concat().trim_end_matches('\n'));
            format!("{head}{}{}", set_line(&body.concat(), key, "=", value), later_sections.concat())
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

        let mut edited_line = String::new();
        let mut unscanned_text = line;
        while let Some(start) = unscanned_text.find(word) {
            let before = &unscanned_text[..start];
            let after = &unscanned_text[start + word.len()..];
            let is_word = before.ends_with(char::is_whitespace)
                && (after.is_empty() || after.starts_with(char::is_whitespace));
            edited_line.push_str(if is_word {
                before.trim_end_matches([' ', '\t'])
            } else {
                &unscanned_text[..start + word.len()]
            });
            unscanned_text = after;
        }

        edited_line + unscanned_text
    });
    lines.collect()
}

/// Adds the missing mount options to the fstab entry of `path`. If `/dev/shm` has none, it gets one with the
/// options of the init system.
pub(crate) fn add_mount_options(text: &str, path: &str, options: &[String]) -> String {
    let has_entry = Fstab::new(text)
        .entries()
        .any(|entry| fstab::is_same_mount_point(&String::from_utf8_lossy(&entry.target), path));
    if !has_entry && path == SHARED_MEMORY {
        return add_mount_options(&append_line(text, "tmpfs /dev/shm tmpfs nosuid,nodev 0 0"), path, options);
    }

    let lines = text.split_inclusive('\n').map(|line| {
        let fstab_fields: Vec<&str> = line.split_whitespace().collect();
        if line.trim_start().starts_with('#')
            || fstab_fields.len() < 3
            || !fstab::is_same_mount_point(fstab_fields[1], path)
        {
            return line.to_owned();
        }

        let is_present =
            |option: &&String| fstab_fields.get(3).is_some_and(|present| fstab::has_option(present, option));
        let added_options: String =
            options.iter().filter(|option| !is_present(option)).map(|option| format!(",{option}")).collect();

        // Append to the options field or, if there is none, after the type.
        let (field, defaults) =
            fstab_fields.get(3).map_or((fstab_fields[2], " defaults"), |field| (field, ""));
        let end = field.as_ptr() as usize - line.as_ptr() as usize + field.len();
        format!("{}{defaults}{added_options}{}", &line[..end], &line[end..])
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaces_a_value_in_place_or_appends_it() {
        let login_defs = "# UMASK x\r\nUMASK\t\t022\r\nUMASKS 1\r\n";
        let new_text = set_value(login_defs, SettingSyntax::Words, None, "UMASK", "027");
        assert_eq!(new_text, login_defs.replace("022", "027"));
        assert_eq!(set_value("a 1", SettingSyntax::Words, None, "B", "2"), "a 1\nB\t2\n");
        assert_eq!(set_line("minlen=8\n", "minlen", " = ", "14"), "minlen = 14\n");
    }

    #[test]
    fn finds_or_creates_the_section() {
        let set_storage =
            |text: &str| set_value(text, SettingSyntax::Equals, Some("Journal"), "Storage", "persistent");
        assert_eq!(set_storage(""), "[Journal]\nStorage=persistent\n");
        assert_eq!(
            set_storage("[Journal]\nStorage=auto\n[X]\nStorage=1\n"),
            "[Journal]\nStorage=persistent\n[X]\nStorage=1\n"
        );
        assert_eq!(set_storage("[Journal]\nA=1\n"), "[Journal]\nA=1\nStorage=persistent\n");

        let apt = set_value("A::B \"1\";\n", SettingSyntax::Apt, None, "A::B", "0");
        assert_eq!(apt, "A::B \"0\";\n");
        let shared_line_config = "A::B \"1\"; C \"2\";\nA::BC \"3\";\n";
        assert_eq!(
            set_value(shared_line_config, SettingSyntax::Apt, None, "A::B", "0"),
            format!("{shared_line_config}A::B \"0\";\n")
        );
    }

    #[test]
    fn removes_a_word_and_keeps_the_rest_of_the_line() {
        let pam_config = "auth [success=1]\tpam_unix.so nullok try_first_pass\n# pam_unix.so nullok\nx nullok\nauth pam_unix.so nullok\n";
        let new_config = remove_word(pam_config, "nullok", Some("pam_unix.so"));
        let expected = "auth [success=1]\tpam_unix.so try_first_pass\n# pam_unix.so nullok\nx nullok\nauth pam_unix.so\n";
        assert_eq!(new_config, expected);
    }

    #[test]
    fn adds_mount_options_to_the_matching_entry_only() {
        let fstab_text =
            "#tmpfs /tmp x y\ntmpfs  /tmp\ttmpfs defaults  0 0\n/dev/a /tmp/x ext4 defaults 0 0\n";
        let options = ["nodev".to_owned(), "nosuid".to_owned()];
        let new_fstab = add_mount_options(fstab_text, "/tmp", &options);
        assert_eq!(new_fstab, fstab_text.replacen("tmpfs defaults  0", "tmpfs defaults,nodev,nosuid  0", 1));
        assert_eq!(add_mount_options(&new_fstab, "/tmp", &options), new_fstab);
        assert_eq!(
            add_mount_options("tmpfs /tmp tmpfs\n", "/tmp", &options),
            "tmpfs /tmp tmpfs defaults,nodev,nosuid\n"
        );
        assert_eq!(comment_out("a\nb\n", 2), "a\n#os-harden# b\n");
    }

    #[test]
    fn adds_an_option_again_if_a_later_one_overrides_it() {
        let new_fstab =
            add_mount_options("tmpfs /tmp/ tmpfs noexec,exec 0 0\n", "/tmp", &["noexec".to_owned()]);
        assert_eq!(new_fstab, "tmpfs /tmp/ tmpfs noexec,exec,noexec 0 0\n");
    }
}
