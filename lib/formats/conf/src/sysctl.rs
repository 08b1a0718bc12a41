//! Parser for sysctl.d(5) files, and the precedence rules for kernel parameters.
//!
//! Two programs apply these files, with slightly different rules:
//!
//! - systemd-sysctl runs at boot. It reads the files of four directories, sorted by name; a file hides one
//!   with the same name in a later directory. The last assignment wins, but a glob pattern never overrides an
//!   explicit key.
//! - procps `sysctl --system` is run manually. It reads the same files and then `/etc/sysctl.conf`.

use std::collections::BTreeMap;

/// The directories that systemd-sysctl and procps read, highest precedence first.
pub const DIRECTORIES: [&str; 5] =
    ["/etc/sysctl.d", "/run/sysctl.d", "/usr/local/lib/sysctl.d", "/usr/lib/sysctl.d", "/lib/sysctl.d"];

/// The file that procps reads last. systemd reads it only through a symlink in `/etc/sysctl.d`.
pub const SYSCTL_CONF: &str = "/etc/sysctl.conf";

/// A line that sets a kernel parameter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// The path of the file that contains the assignment.
    pub file: String,
    /// The 1-based line number.
    pub line: u32,
    /// The parameter path under `/proc/sys`, such as `net/ipv4/ip_forward`. May be a glob pattern.
    pub key: String,
    /// The value, or `None` for a bare `-key`, which cancels earlier assignments and patterns for that key.
    pub value: Option<String>,
}

/// The program that applies the sysctl files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loader {
    /// systemd-sysctl, which runs at boot.
    Systemd,
    /// `sysctl --system`, which is run manually.
    Procps,
}

/// Returns the paths of the `.conf` files in load order, without the hidden ones. Each input is an index into
/// [`DIRECTORIES`] and a file name.
pub fn load_order(files: impl IntoIterator<Item = (usize, String)>) -> Vec<String> {
    let mut directory_by_file_name: BTreeMap<String, usize> = BTreeMap::new();
    for (directory, name) in files {
        if name.strip_suffix(".conf").is_some() {
            let first_directory = directory_by_file_name.entry(name).or_insert(directory);
            *first_directory = (*first_directory).min(directory);
        }
    }

    directory_by_file_name
        .into_iter()
        .map(|(name, directory)| format!("{}/{name}", DIRECTORIES[directory]))
        .collect()
}

/// Parses the assignments of one file.
pub fn parse(file: &str, text: &str) -> Vec<Assignment> {
    (1..).zip(text.lines()).filter_map(|(line, content)| parse_assignment(file, line, content)).collect()
}

fn parse_assignment(file: &str, line: u32, content: &str) -> Option<Assignment> {
    let content = content.trim();
    if content.is_empty() || content.starts_with(['#', ';']) {
        return None;
    }

    let (key, value) = match content.split_once('=') {
        Some((key, value)) => (key.trim(), Some(value.trim().to_owned())),
        // Only `-key` is valid without a value.
        None => (content.starts_with('-').then_some(content)?, None),
    };
    let key = normalize_key(key.trim_prefix('-').trim());
    if key.is_empty() {
        return None;
    }
    Some(Assignment { file: file.to_owned(), line, key, value })
}

/// Converts a key to its slash-separated form. The first `.` or `/` determines the separator, and the other
/// character is literal, so `net.ipv4.conf.eth0/1.x` equals `net/ipv4/conf/eth0.1/x` (sysctl.d(5)).
pub fn normalize_key(key: &str) -> String {
    match key.find(['.', '/']).map(|index| key.as_bytes()[index]) {
        Some(b'.') => key
            .chars()
            .map(|c| {
                if c == '.' {
                    '/'
                } else if c == '/' {
                    '.'
                } else {
                    c
                }
            })
            .collect(),
        _ => key.to_owned(),
    }
}

/// Pairs of names for the same kernel parameter (ip-sysctl: `conf/all/forwarding` is `ip_forward`).
const KEY_ALIASES: [(&str, &str); 1] = [("net/ipv4/ip_forward", "net/ipv4/conf/all/forwarding")];

/// Returns the assignment that takes effect for `key` or its alias, or `None` if no assignment matches.
/// `assignments` must be in load order. A result without a value leaves the kernel's value unchanged.
pub fn effective_assignment<'a>(
    assignments: &'a [Assignment],
    key: &str,
    loader: Loader,
) -> Option<&'a Assignment> {
    let alias = KEY_ALIASES.iter().find_map(|&(first, second)| match key {
        _ if key == first => Some(second),
        _ if key == second => Some(first),
        _ => None,
    });
    let key_names = [Some(key), alias];
    let is_exact = |assignment: &Assignment| key_names.contains(&Some(assignment.key.as_str()));
    let last_with_value = || {
        let is_glob_match = |assignment: &Assignment| {
            key_names.iter().flatten().any(|name| matches_key(&assignment.key, name))
        };
        assignments.iter().rfind(|assignment| {
            assignment.value.is_some() && (is_exact(assignment) || is_glob_match(assignment))
        })
    };

    match loader {
        // systemd keeps the last line with the explicit key, which also overrides any pattern.
        Loader::Systemd => {
            assignments.iter().rfind(|assignment| is_exact(assignment)).or_else(last_with_value)
        }
        // procps applies keys and patterns in order, so the last value wins.
        Loader::Procps => last_with_value(),
    }
}

/// Whether a glob pattern matches a key. No wildcard matches a slash.
fn matches_key(pattern: &str, key: &str) -> bool {
    let mut pattern_parts = pattern.split('/');
    let mut key_parts = key.split('/');
    loop {
        match (pattern_parts.next(), key_parts.next()) {
            (None, None) => return true,
            (Some(pattern), Some(part)) if values::wildcard::Syntax::Glob.matches(pattern, part) => {}
            _ => return false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const IP_FORWARD_KEY: &str = "net/ipv4/ip_forward";

    #[test]
    fn last_assignment_wins_across_aliases() {
        let assignments = parse("a", "net.ipv4.ip_forward = 1\nnet.ipv4.conf.all.forwarding = 0\n");
        for key in ["net/ipv4/ip_forward", "net/ipv4/conf/all/forwarding"] {
            for loader in [Loader::Systemd, Loader::Procps] {
                assert_eq!(effective_assignment(&assignments, key, loader).unwrap().line, 2, "{key}");
            }
        }
        let pattern = parse("a", "net.ipv4.conf.*.forwarding = 0\n");
        assert!(effective_assignment(&pattern, "net/ipv4/ip_forward", Loader::Procps).is_some());
    }

    #[test]
    fn earlier_directory_hides_a_file_with_the_same_name() {
        let files = [(3, "50-a.conf"), (0, "99-b.conf"), (1, "50-a.conf"), (3, "10-c.conf"), (0, "README")];
        let ordered_paths = load_order(files.map(|(directory, name)| (directory, name.to_owned())));
        assert_eq!(
            ordered_paths,
            ["/usr/lib/sysctl.d/10-c.conf", "/run/sysctl.d/50-a.conf", "/etc/sysctl.d/99-b.conf"]
        );
    }

    #[test]
    fn parses_lines_as_sysctl_d_specifies() {
        let conf_text = "# a\n; b\nnet.ipv4.ip_forward=0\n-kernel.panic = 10 \n-net.ipv4.conf.eth0.rp_filter\nnoise\n=1\nkernel/domainname=a.b\n";
        let keys: Vec<_> = parse("f", conf_text)
            .into_iter()
            .map(|assignment| (assignment.line, assignment.key, assignment.value))
            .collect();
        let expected = [
            (3, IP_FORWARD_KEY.to_owned(), Some("0".to_owned())),
            (4, "kernel/panic".into(), Some("10".into())),
            (5, "net/ipv4/conf/eth0/rp_filter".into(), None),
            (8, "kernel/domainname".into(), Some("a.b".into())),
        ];
        assert_eq!(keys, expected);
        assert_eq!(normalize_key("net.ipv4.conf.eth0/1.x"), normalize_key("net/ipv4/conf/eth0.1/x"));
    }

    #[test]
    fn pattern_overrides_an_explicit_key_only_with_procps() {
        let key = "net/ipv4/conf/eth0/rp_filter";
        let assignments = parse("f", "net.ipv4.conf.eth0.rp_filter=1\nnet.ipv4.conf.*.rp_filter=2\n");
        let effective_value =
            |loader| effective_assignment(&assignments, key, loader).unwrap().value.clone().unwrap();
        assert_eq!(
            (effective_value(Loader::Systemd), effective_value(Loader::Procps)),
            ("1".into(), "2".into())
        );

        let eth1_assignment =
            effective_assignment(&assignments, "net/ipv4/conf/eth1/rp_filter", Loader::Systemd).unwrap();
        assert_eq!(eth1_assignment.line, 2);
    }

    #[test]
    fn bare_key_cancels_earlier_values_only_with_systemd() {
        let key = "net/ipv4/conf/eth0/rp_filter";
        let effective_value =
            |text: &str, loader| effective_assignment(&parse("f", text), key, loader).unwrap().value.clone();
        let bare_key_line = "-net.ipv4.conf.eth0.rp_filter\n";
        for assignment in ["net.ipv4.conf.*.rp_filter=2\n", "net.ipv4.conf.eth0.rp_filter=2\n"] {
            assert_eq!(effective_value(&format!("{assignment}{bare_key_line}"), Loader::Systemd), None);
            assert_eq!(
                effective_value(&format!("{assignment}{bare_key_line}"), Loader::Procps),
                Some("2".into())
            );
        }

        let reassigning_text = format!("{bare_key_line}net.ipv4.conf.eth0.rp_filter=1\n");
        assert_eq!(effective_value(&reassigning_text, Loader::Systemd), Some("1".into()));
    }

    #[test]
    fn wildcards_do_not_match_slashes() {
        assert!(matches_key("net/*/conf/e*0/x", "net/ipv4/conf/eth0/x"));
        assert!(!matches_key("net/*", "net/ipv4/ip_forward"));
        assert!(matches_key("a?[bc]", "axb") && !matches_key("a?", "a") && matches_key("*a*b", "xaybxb"));
    }

    proptest! {
        #[test]
        fn accepts_arbitrary_text(text in any::<String>(), pattern in "[ab*?\\[\\]/]{0,12}", key in "[ab/]{0,12}") {
            for assignment in parse("f", &text) {
                prop_assert!(!assignment.key.is_empty());
            }
            let _ = matches_key(&pattern, &key);
        }

        #[test]
        fn a_key_matches_itself_and_a_star_at_each_level(key in "[a-z]{1,4}(/[a-z]{1,4}){0,3}") {
            prop_assert!(matches_key(&key, &key));
            let stars = key.split('/').map(|_| "*").collect::<Vec<_>>().join("/");
            prop_assert!(matches_key(&stars, &key));
        }
    }
}
