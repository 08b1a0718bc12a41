//! Texts of configurations, changed where they have to be and nowhere else.

use base_image_records::SettingSyntax;
use conf::fstab;

/// Goes before a line that is taken out of use.
const MARK: &str = "#os-harden# ";

/// The text with this line as a comment.
pub(crate) fn comment(text: &str, number: u32) -> String {
    let lines = (1..).zip(text.split_inclusive('\n'));
    lines.map(|(at, line)| if at == number { format!("{MARK}{line}") } else { line.to_owned() }).collect()
}

/// The text with `key` and `value` on a line: in the place of the last line that has the key, or
/// after the others. `between` stands between them.
pub(crate) fn line(text: &str, key: &str, between: &str, value: &str) -> String {
    let is_it = |line: &str| {
        let rest = line.trim_start().strip_prefix(key);
        rest.is_some_and(|rest| rest.starts_with(|sign: char| sign.is_whitespace() || sign == '='))
    };
    let wanted = format!("{key}{between}{value}");
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let Some(at) = lines.iter().rposition(|line| is_it(line)) else { return append(text, &wanted) };
    let replaced = lines.iter().enumerate().map(|(number, line)| {
        if number == at {
            let end = &line[line.trim_end_matches(['\r', '\n']).len()..];
            format!("{wanted}{end}")
        } else {
            (*line).to_owned()
        }
    });
    replaced.collect()
}

fn append(text: &str, line: &str) -> String {
    let gap = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
    format!("{text}{gap}{line}\n")
}

/// The text with a setting as its form writes it.
pub(crate) fn setting(
    text: &str,
    form: SettingSyntax,
    section: Option<&str>,
    key: &str,
    value: &str,
) -> String {
    match (form, section) {
        (SettingSyntax::Words, _) => {
            // Columns stay where they are.
            let old = text.lines().rfind(|line| line.split_whitespace().next() == Some(key));
            let gap = old.and_then(|line| {
                let rest = line.trim_start().strip_prefix(key)?;
                Some(&rest[..rest.len() - rest.trim_start().len()])
            });
            line(text, key, gap.unwrap_or("\t"), value)
        }
        (SettingSyntax::Apt, _) => {
            // A line with other statements or scopes stays; the last assignment wins anyway.
            let is_only_it = |line: &&str| {
                let value = line.trim().strip_prefix(key).and_then(|rest| rest.strip_suffix("\";"));
                value
                    .and_then(|rest| rest.trim_start().strip_prefix('"'))
                    .is_some_and(|value| !value.contains('"'))
            };
            let kept: String = text.split_inclusive('\n').filter(|line| !is_only_it(line)).collect();
            append(&kept, &format!("{key} \"{value}\";"))
        }
        (SettingSyntax::Equals, None) => line(text, key, " = ", value),
        (SettingSyntax::Equals, Some(section)) => {
            let header = format!("[{section}]");
            let Some(start) = text.split_inclusive('\n').position(|line| line.trim() == header) else {
                return append(&append(text, &header), &format!("{key}={value}"));
            };
            let lines: Vec<&str> = text.split_inclusive('\n').collect();
            let length = lines[start + 1..].iter().take_while(|line| !line.starts_with('[')).count();
            let (head, tail) = lines.split_at(start + 1);
            let (inside, after) = tail.split_at(length);
            let head = append("", head.concat().trim_end_matches('\n'));
            format!("{head}{}{}", line(&inside.concat(), key, "=", value), after.concat())
        }
    }
}

/// The text without a word in lines that have another one.
pub(crate) fn without(text: &str, word: &str, with: Option<&str>) -> String {
    let lines = text.split_inclusive('\n').map(|line| {
        let words = || line.split_whitespace();
        let is_meant =
            !line.trim_start().starts_with('#') && with.is_none_or(|with| words().any(|one| one == with));
        if !is_meant || !words().any(|one| one == word) {
            return line.to_owned();
        }
        let mut left = String::new();
        let mut rest = line;
        while let Some(at) = rest.find(word) {
            let (before, after) = (&rest[..at], &rest[at + word.len()..]);
            let is_word = before.ends_with(char::is_whitespace)
                && (after.is_empty() || after.starts_with(char::is_whitespace));
            left.push_str(if is_word {
                before.trim_end_matches([' ', '\t'])
            } else {
                &rest[..at + word.len()]
            });
            rest = after;
        }
        left + rest
    });
    lines.collect()
}

/// An fstab whose file system at `path` has these options too.
pub(crate) fn mount(text: &str, path: &str, options: &[String]) -> String {
    let lines = text.split_inclusive('\n').map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        if line.trim_start().starts_with('#')
            || fields.len() < 3
            || !fstab::is_same_mount_point(fields[1], path)
        {
            return line.to_owned();
        }
        let has = |option: &&String| fields.get(3).is_some_and(|present| fstab::has_option(present, option));
        let added: String =
            options.iter().filter(|option| !has(option)).map(|option| format!(",{option}")).collect();
        // The options, or the type if there are none.
        let (field, start) = fields.get(3).map_or((fields[2], " defaults"), |field| (field, ""));
        let end = field.as_ptr() as usize - line.as_ptr() as usize + field.len();
        format!("{}{start}{added}{}", &line[..end], &line[end..])
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_replaced_where_it_stands_and_else_added() {
        let text = "# UMASK x\r\nUMASK\t\t022\r\nUMASKS 1\r\n";
        let changed = setting(text, SettingSyntax::Words, None, "UMASK", "027");
        assert_eq!(changed, text.replace("022", "027"));
        assert_eq!(setting("a 1", SettingSyntax::Words, None, "B", "2"), "a 1\nB\t2\n");
        assert_eq!(line("minlen=8\n", "minlen", " = ", "14"), "minlen = 14\n");
    }

    #[test]
    fn a_section_is_found_or_made() {
        let set = |text: &str| setting(text, SettingSyntax::Equals, Some("Journal"), "Storage", "persistent");
        assert_eq!(set(""), "[Journal]\nStorage=persistent\n");
        assert_eq!(
            set("[Journal]\nStorage=auto\n[X]\nStorage=1\n"),
            "[Journal]\nStorage=persistent\n[X]\nStorage=1\n"
        );
        assert_eq!(set("[Journal]\nA=1\n"), "[Journal]\nA=1\nStorage=persistent\n");
        let apt = setting("A::B \"1\";\n", SettingSyntax::Apt, None, "A::B", "0");
        assert_eq!(apt, "A::B \"0\";\n");
        let shared = "A::B \"1\"; C \"2\";\nA::BC \"3\";\n";
        assert_eq!(setting(shared, SettingSyntax::Apt, None, "A::B", "0"), format!("{shared}A::B \"0\";\n"));
    }

    #[test]
    fn a_word_goes_and_the_rest_of_the_line_stays() {
        let text = "auth [success=1]\tpam_unix.so nullok try_first_pass\n# pam_unix.so nullok\nx nullok\nauth pam_unix.so nullok\n";
        let left = without(text, "nullok", Some("pam_unix.so"));
        let wanted = "auth [success=1]\tpam_unix.so try_first_pass\n# pam_unix.so nullok\nx nullok\nauth pam_unix.so\n";
        assert_eq!(left, wanted);
    }

    #[test]
    fn options_are_added_to_one_file_system_alone() {
        let text = "#tmpfs /tmp x y\ntmpfs  /tmp\ttmpfs defaults  0 0\n/dev/a /tmp/x ext4 defaults 0 0\n";
        let options = ["nodev".to_owned(), "nosuid".to_owned()];
        let changed = mount(text, "/tmp", &options);
        assert_eq!(changed, text.replacen("tmpfs defaults  0", "tmpfs defaults,nodev,nosuid  0", 1));
        assert_eq!(mount(&changed, "/tmp", &options), changed);
        assert_eq!(mount("tmpfs /tmp tmpfs\n", "/tmp", &options), "tmpfs /tmp tmpfs defaults,nodev,nosuid\n");
        assert_eq!(comment("a\nb\n", 2), "a\n#os-harden# b\n");
    }

    #[test]
    fn an_option_that_a_later_one_undoes_is_added_again() {
        let changed = mount("tmpfs /tmp/ tmpfs noexec,exec 0 0\n", "/tmp", &["noexec".to_owned()]);
        assert_eq!(changed, "tmpfs /tmp/ tmpfs noexec,exec,noexec 0 0\n");
    }
}
