//! Parser for the configuration of the OpenSSH daemon (`sshd_config(5)`).
//!
//! The first value of a keyword wins. An `Include` is expanded in place, with its files sorted by name. A
//! `Match` block applies only to matching connections and extends to the next `Match` or the end of its file.
//! An unset keyword has the daemon's built-in default.
//!
//! ```
//! use conf::sshd;
//! let text = "PermitRootLogin no\nPermitRootLogin yes\nMatch User ann\nX11Forwarding yes\n";
//! let lines = sshd::parse("/etc/ssh/sshd_config", text, &mut |_| Vec::new());
//! assert_eq!(sshd::effective(&lines, "permitrootlogin").unwrap().value, "no");
//! assert!(sshd::effective(&lines, "x11forwarding").is_none());
//! ```

/// The paths of the main configuration file, in order of precedence. The second is the vendor default on
/// openSUSE and SLES, used if the first does not exist.
pub const CONFIG_PATHS: [&str; 2] = ["/etc/ssh/sshd_config", "/usr/etc/ssh/sshd_config"];
/// The maximum nesting depth of `Include` (`SERVCONF_MAX_DEPTH` in OpenSSH).
const MAX_INCLUDE_DEPTH: usize = 16;

/// A keyword and its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Directive {
    /// The path of the file that contains the directive.
    pub file: String,
    /// The 1-based line number.
    pub line_number: u32,
    /// The keyword in lowercase. A deprecated alias is replaced by the current name.
    pub keyword: String,
    /// The unquoted arguments, joined by single spaces.
    pub value: String,
    /// The criteria of the enclosing `Match` blocks, or `None` outside any block.
    pub match_criteria: Option<String>,
}

impl Directive {
    /// Whether the directive applies to every connection, because it is outside any `Match` block or under
    /// `Match all`.
    pub fn is_global(&self) -> bool {
        self.match_criteria.as_ref().is_none_or(|criteria| {
            criteria.split(", ").all(|criterion| criterion.eq_ignore_ascii_case("all"))
        })
    }
}

/// Parses a configuration and the files that it includes. `resolve_include` returns the path and text of each
/// file that matches a pattern, in order.
pub fn parse(
    path: &str,
    text: &str,
    resolve_include: &mut dyn FnMut(&str) -> Vec<(String, String)>,
) -> Vec<Directive> {
    let mut directives = Vec::new();
    parse_file(path, text, None, MAX_INCLUDE_DEPTH, resolve_include, &mut directives);
    directives
}

/// Returns whether includes stayed within the depth limit. sshd exits at the limit, so no further include is
/// followed after it: a file that includes itself twice would take exponential time.
fn parse_file(
    path: &str,
    text: &str,
    outer_criteria: Option<&str>,
    remaining_depth: usize,
    resolve_include: &mut dyn FnMut(&str) -> Vec<(String, String)>,
    directives: &mut Vec<Directive>,
) -> bool {
    let mut is_within_limit = true;
    let mut match_criteria = outer_criteria.map(str::to_owned);
    for (number, line) in (1..).zip(text.lines()) {
        let tokens = split_words(line);
        let Some((keyword, arguments)) = tokens.split_first() else { continue };
        let keyword = canonical_keyword(&keyword.to_lowercase());

        match keyword.as_str() {
            "match" => {
                let criteria = arguments.join(" ");
                match_criteria = Some(outer_criteria.map_or_else(
                    || criteria.clone(),
                    |outer_criteria| format!("{outer_criteria}, {criteria}"),
                ));
            }
            "include" => {
                is_within_limit &= remaining_depth > 0;
                for pattern in arguments {
                    if !is_within_limit {
                        break;
                    }

                    let pattern = if pattern.starts_with('/') {
                        pattern.clone()
                    } else {
                        format!("/etc/ssh/{pattern}")
                    };
                    for (path, text) in resolve_include(&pattern) {
                        is_within_limit = is_within_limit
                            && parse_file(
                                &path,
                                &text,
                                match_criteria.as_deref(),
                                remaining_depth - 1,
                                resolve_include,
                                directives,
                            );
                    }
                }
            }
            _ => directives.push(Directive {
                file: path.to_owned(),
                line_number: number,
                keyword,
                value: arguments.join(" "),
                match_criteria: match_criteria.clone(),
            }),
        }
    }

    is_within_limit
}

/// Returns the directive that sets `keyword` for all connections. A directive under `Match all` takes
/// precedence if `Match` can override the keyword.
pub fn effective<'a>(directives: &'a [Directive], keyword: &str) -> Option<&'a Directive> {
    const GLOBAL_ONLY_KEYWORDS: [&str; 7] = [
        "ciphers",
        "kexalgorithms",
        "logingracetime",
        "macs",
        "permituserenvironment",
        "strictmodes",
        "usepam",
    ];

    let keyword = canonical_keyword(keyword);
    let mut candidates = directives.iter().filter(|line| line.is_global() && line.keyword == keyword);
    let from_match_all = candidates
        .clone()
        .find(|line| line.match_criteria.is_some() && !GLOBAL_ONLY_KEYWORDS.contains(&keyword.as_str()));
    from_match_all.or_else(|| candidates.next())
}

/// Whether `text` matches a glob pattern with `*` and `?`.
pub fn matches_pattern(pattern: &str, text: &str) -> bool {
    values::wildcard::Syntax::NoClasses.matches(pattern, text)
}

/// Splits a line into words. An `=` may follow the keyword, words may be quoted, and a `#` at the start of a
/// word starts a comment.
fn split_words(line: &str) -> Vec<String> {
    let mut tokens: Vec<String> = Vec::new();
    let mut remaining_line = line.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
    while !remaining_line.is_empty() && !remaining_line.starts_with('#') {
        let end = if let Some(quoted) = remaining_line.strip_prefix('"') {
            let end = quoted.find('"').unwrap_or(quoted.len());
            tokens.push(quoted[..end].to_owned());
            (end + 2).min(remaining_line.len())
        } else {
            let is_keyword = tokens.is_empty();
            let end = remaining_line
                .find(|c: char| c.is_whitespace() || (is_keyword && c == '='))
                .unwrap_or(remaining_line.len());
            tokens.push(remaining_line[..end].to_owned());
            end
        };
        remaining_line = remaining_line[end..].trim_start();
        if tokens.len() == 1 {
            remaining_line = remaining_line.trim_prefix('=').trim_start();
        }
    }

    tokens
}

/// Maps a deprecated keyword alias to its current name.
fn canonical_keyword(keyword: &str) -> String {
    match keyword {
        "challengeresponseauthentication" | "skeyauthentication" => "kbdinteractiveauthentication",
        "dsaauthentication" => "pubkeyauthentication",
        "pubkeyacceptedkeytypes" => "pubkeyacceptedalgorithms",
        "hostbasedacceptedkeytypes" => "hostbasedacceptedalgorithms",
        "keepalive" => "tcpkeepalive",
        keyword => keyword,
    }
    .to_owned()
}

/// Returns the built-in default of a keyword in the given OpenSSH version, such as `(9, 2)`, or `None` if
/// this table lacks it. `sshd -T` with an empty configuration prints the defaults.
pub fn default_value(keyword: &str, version: (u32, u32)) -> Option<&'static str> {
    const ENABLED_BY_DEFAULT: [&str; 14] = [
        "allowagentforwarding",
        "allowstreamlocalforwarding",
        "allowtcpforwarding",
        "compression",
        "ignorerhosts",
        "kbdinteractiveauthentication",
        "passwordauthentication",
        "permittty",
        "printlastlog",
        "printmotd",
        "pubkeyauthentication",
        "strictmodes",
        "tcpkeepalive",
        "x11uselocalhost",
    ];

    const DISABLED_BY_DEFAULT: [&str; 14] = [
        "disableforwarding",
        "exposeauthinfo",
        "gatewayports",
        "gssapiauthentication",
        "hostbasedauthentication",
        "ignoreuserknownhosts",
        "kerberosauthentication",
        "permitemptypasswords",
        "permittunnel",
        "permituserenvironment",
        "streamlocalbindunlink",
        "usedns",
        "usepam",
        "x11forwarding",
    ];

    Some(match keyword {
        "permitrootlogin" if version < (7, 0) => "yes",
        "usedns" if version < (6, 8) => "yes",
        "permitrootlogin" => "prohibit-password",
        "compression" if version < (7, 4) => "delayed",
        "maxauthtries" => "6",
        "maxsessions" => "10",
        "maxstartups" => "10:30:100",
        "logingracetime" => "120",
        "clientaliveinterval" => "0",
        "clientalivecountmax" => "3",
        "loglevel" => "INFO",
        "banner" => "none",
        _ if ENABLED_BY_DEFAULT.contains(&keyword) => "yes",
        _ if DISABLED_BY_DEFAULT.contains(&keyword) => "no",
        _ => return None,
    })
}

/// Parses a duration such as `2m` or `1h30m` into seconds. A number without a unit is in seconds.
pub fn parse_seconds(text: &str) -> Option<u64> {
    let mut total_seconds = 0_u64;
    let mut number = None;
    for character in text.chars() {
        if let Some(digit) = character.to_digit(10) {
            number = Some(number.unwrap_or(0_u64).checked_mul(10)?.checked_add(digit.into())?);
            continue;
        }

        let unit_seconds = match character.to_ascii_lowercase() {
            's' => 1,
            'm' => 60,
            'h' => 3600,
            'd' => 86400,
            'w' => 604_800,
            _ => return None,
        };
        total_seconds = total_seconds.checked_add(number.take()?.checked_mul(unit_seconds)?)?;
    }

    if text.is_empty() { None } else { total_seconds.checked_add(number.unwrap_or(0)) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn included_files(text: &str) -> Vec<(String, String)> {
        vec![("/etc/ssh/sshd_config.d/a.conf".to_owned(), text.to_owned())]
    }

    #[test]
    fn expands_includes_in_place() {
        let config_text = "Port 1\nInclude /etc/ssh/sshd_config.d/*.conf\nPermitRootLogin no\nPort 3\n";
        let directives =
            parse("/c", config_text, &mut |_| included_files("permitrootlogin yes\nMatch User x\n"));
        let directive = effective(&directives, "permitrootlogin").unwrap();
        assert_eq!((directive.value.as_str(), directive.line_number), ("yes", 1));
        assert!(
            directives.iter().all(|line| line.match_criteria.is_none()),
            "a Match ends with its file: {directives:?}"
        );
    }

    #[test]
    fn included_file_inherits_the_match_criteria() {
        let config_text = "Match Group ops\nInclude a.conf\n";
        let mut requested_patterns = Vec::new();
        let directives = parse("/c", config_text, &mut |pattern| {
            requested_patterns.push(pattern.to_owned());
            included_files("Match User ann\nX11Forwarding yes\n")
        });
        assert_eq!(directives[0].match_criteria.as_deref(), Some("Group ops, User ann"));
        assert_eq!(requested_patterns, ["/etc/ssh/a.conf"]);
    }

    #[test]
    fn recursive_include_stops_at_the_depth_limit() {
        assert_eq!(
            parse("/c", "Include c\nPort 1\n", &mut |_| included_files("Include c\nPort 2\n")).len(),
            MAX_INCLUDE_DEPTH + 1
        );
    }

    #[test]
    fn no_include_is_followed_after_the_depth_limit() {
        let text = "Include c c\nInclude c\n";
        let mut include_count = 0;
        parse("/c", text, &mut |_| {
            include_count += 1;
            included_files(text)
        });
        assert_eq!(include_count, MAX_INCLUDE_DEPTH);
    }

    #[test]
    fn keywords_ignore_case_and_values_may_be_quoted_or_assigned() {
        for line in ["Banner /a b", "  bANNER=/a   b # why", "Banner = \"/a\" b\r", "Banner \"/a\" \"b\""] {
            let directives = parse("/c", line, &mut |_| Vec::new());
            assert_eq!(
                (directives[0].keyword.as_str(), directives[0].value.as_str()),
                ("banner", "/a b"),
                "{line}"
            );
        }
        assert!(parse("/c", "#Banner x\n\n  # y\n", &mut |_| Vec::new()).is_empty());
    }

    #[test]
    fn parses_durations_with_units() {
        let parsed_seconds = ["90", "2m", "1h30m", "", "1x", "m"].map(parse_seconds);
        assert_eq!(parsed_seconds, [Some(90), Some(120), Some(5400), None, None, None]);
    }

    proptest! {
        #[test]
        fn accepts_arbitrary_text(text in "([A-Za-z\"=# \t]{0,12}\n?){0,9}") {
            prop_assert!(parse("/c", &text, &mut |_| Vec::new()).len() <= text.lines().count());
        }
    }

    #[test]
    fn match_all_applies_to_every_connection() {
        let config_text = "X11Forwarding no\nUsePAM no\nMatch User a\nBanner /a\nMatch All\nX11Forwarding yes\nUsePAM yes\n";
        let directives = parse("/c", config_text, &mut |_| Vec::new());
        let line_numbers = ["x11forwarding", "usepam", "banner"]
            .map(|keyword| Some(effective(&directives, keyword)?.line_number));
        assert_eq!(line_numbers, [Some(6), Some(2), None]);
    }
}
