//! `sshd_config`: what the daemon of OpenSSH goes by (`sshd_config(5)`).
//!
//! The first value of a keyword counts, wherever it stands: files that an
//! `Include` names are read in its place, sorted by name. What follows a
//! `Match` holds for some connections alone, up to the next one or the end of
//! its file. What nobody sets has a value compiled into the daemon.
//!
//! ```
//! use conf::sshd;
//! let text = "PermitRootLogin no\nPermitRootLogin yes\nMatch User ann\nX11Forwarding yes\n";
//! let lines = sshd::read("/etc/ssh/sshd_config", text, &mut |_| Vec::new());
//! assert_eq!(sshd::first(&lines, "permitrootlogin").unwrap().value, "no");
//! assert!(sshd::first(&lines, "x11forwarding").is_none());
//! ```

/// The daemon's file: that of its distribution (openSUSE, SLES) counts where nobody has written the first.
pub const CONFIG: [&str; 2] = ["/etc/ssh/sshd_config", "/usr/etc/ssh/sshd_config"];
/// Files may include others so deep (`SERVCONF_MAX_DEPTH`).
const DEPTH: usize = 16;

/// A line that sets something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// The path of its file.
    pub file: String,
    /// Its number, from 1.
    pub number: u32,
    /// The keyword in lower case, by the name it has today.
    pub keyword: String,
    /// The value, quotes gone, one blank between its words.
    pub value: String,
    /// The connections it is for; `None` if for all.
    pub only: Option<String>,
}

impl Line {
    /// Whether it is for every connection: outside of any `Match`, or below `Match all`.
    pub fn is_for_all(&self) -> bool {
        self.only.as_ref().is_none_or(|only| only.split(", ").all(|one| one.eq_ignore_ascii_case("all")))
    }
}

/// Reads a configuration. `named` gives path and text of the files a pattern names, in order.
pub fn read(path: &str, text: &str, named: &mut dyn FnMut(&str) -> Vec<(String, String)>) -> Vec<Line> {
    let mut lines = Vec::new();
    file(path, text, None, DEPTH, named, &mut lines);
    lines
}

fn file(
    path: &str,
    text: &str,
    outer: Option<&str>,
    depth: usize,
    named: &mut dyn FnMut(&str) -> Vec<(String, String)>,
    lines: &mut Vec<Line>,
) {
    let mut only = outer.map(str::to_owned);
    for (number, line) in (1..).zip(text.lines()) {
        let words = words(line);
        let Some((keyword, rest)) = words.split_first() else { continue };
        let keyword = today(&keyword.to_lowercase());
        match keyword.as_str() {
            "match" => {
                let here = rest.join(" ");
                only = Some(outer.map_or_else(|| here.clone(), |outer| format!("{outer}, {here}")));
            }
            "include" => {
                for pattern in rest.iter().filter(|_| depth > 0) {
                    let pattern = if pattern.starts_with('/') {
                        pattern.clone()
                    } else {
                        format!("/etc/ssh/{pattern}")
                    };
                    for (path, text) in named(&pattern) {
                        file(&path, &text, only.as_deref(), depth - 1, named, lines);
                    }
                }
            }
            _ => lines.push(Line {
                file: path.to_owned(),
                number,
                keyword,
                value: rest.join(" "),
                only: only.clone(),
            }),
        }
    }
}

/// The line that counts for all connections. One below `Match all` wins over the others, if its keyword
/// is one that a `Match` can change.
pub fn first<'a>(lines: &'a [Line], keyword: &str) -> Option<&'a Line> {
    const FIXED: [&str; 7] = [
        "ciphers",
        "kexalgorithms",
        "logingracetime",
        "macs",
        "permituserenvironment",
        "strictmodes",
        "usepam",
    ];
    let keyword = today(keyword);
    let mut all = lines.iter().filter(|line| line.is_for_all() && line.keyword == keyword);
    let matched = all.clone().find(|line| line.only.is_some() && !FIXED.contains(&keyword.as_str()));
    matched.or_else(|| all.next())
}

/// Whether a text matches a pattern with `*` and `?`.
pub fn matches(pattern: &str, text: &str) -> bool {
    crate::sysctl::part_matches(pattern.as_bytes(), text.as_bytes())
}

/// The words of a line: keyword and value may have an `=` between them, words may be quoted, and
/// a `#` begins a comment where a word could.
fn words(line: &str) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    let mut rest = line.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
    while !rest.is_empty() && !rest.starts_with('#') {
        let end = if let Some(quoted) = rest.strip_prefix('"') {
            let end = quoted.find('"').unwrap_or(quoted.len());
            words.push(quoted[..end].to_owned());
            (end + 2).min(rest.len())
        } else {
            let is_first = words.is_empty();
            let end = rest.find(|c: char| c.is_whitespace() || (is_first && c == '=')).unwrap_or(rest.len());
            words.push(rest[..end].to_owned());
            end
        };
        rest = rest[end..].trim_start();
        if words.len() == 1 {
            rest = rest.strip_prefix('=').unwrap_or(rest).trim_start();
        }
    }
    words
}

/// What a keyword is called today.
fn today(keyword: &str) -> String {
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

/// What a daemon of this version (such as `(9, 2)`) does where nobody sets a keyword; `None` if
/// that is not known here. `sshd -T` of an empty configuration tells.
pub fn default(keyword: &str, version: (u32, u32)) -> Option<&'static str> {
    const YES: [&str; 14] = [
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
    const NO: [&str; 14] = [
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
        _ if YES.contains(&keyword) => "yes",
        _ if NO.contains(&keyword) => "no",
        _ => return None,
    })
}

/// Seconds of a time such as `2m` or `1h30m`; a number alone counts seconds.
pub fn seconds(text: &str) -> Option<u64> {
    let (mut total, mut number) = (0_u64, None);
    for sign in text.chars() {
        if let Some(digit) = sign.to_digit(10) {
            number = Some(number.unwrap_or(0_u64).checked_mul(10)?.checked_add(digit.into())?);
            continue;
        }
        let unit = match sign.to_ascii_lowercase() {
            's' => 1,
            'm' => 60,
            'h' => 3600,
            'd' => 86400,
            'w' => 604_800,
            _ => return None,
        };
        total = total.checked_add(number.take()?.checked_mul(unit)?)?;
    }
    total.checked_add(number.unwrap_or(0)).filter(|_| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn included(text: &str) -> Vec<(String, String)> {
        vec![("/etc/ssh/sshd_config.d/a.conf".to_owned(), text.to_owned())]
    }

    #[test]
    fn what_is_included_stands_in_place_of_the_line_that_names_it() {
        let text = "Port 1\nInclude /etc/ssh/sshd_config.d/*.conf\nPermitRootLogin no\nPort 3\n";
        let lines = read("/c", text, &mut |_| included("permitrootlogin yes\nMatch User x\n"));
        let first = first(&lines, "permitrootlogin").unwrap();
        assert_eq!((first.value.as_str(), first.number), ("yes", 1));
        assert!(lines.iter().all(|line| line.only.is_none()), "a Match ends with its file: {lines:?}");
    }

    #[test]
    fn what_is_included_for_some_is_for_them_alone() {
        let text = "Match Group ops\nInclude a.conf\n";
        let mut asked = Vec::new();
        let lines = read("/c", text, &mut |pattern| {
            asked.push(pattern.to_owned());
            included("Match User ann\nX11Forwarding yes\n")
        });
        assert_eq!(lines[0].only.as_deref(), Some("Group ops, User ann"));
        assert_eq!(asked, ["/etc/ssh/a.conf"]);
    }

    #[test]
    fn a_file_that_includes_itself_comes_to_an_end() {
        assert_eq!(
            read("/c", "Include c\nPort 1\n", &mut |_| included("Include c\nPort 2\n")).len(),
            DEPTH + 1
        );
    }

    #[test]
    fn keywords_ignore_case_and_values_may_be_quoted_or_assigned() {
        for line in ["Banner /a b", "  bANNER=/a   b # why", "Banner = \"/a\" b\r", "Banner \"/a\" \"b\""] {
            let lines = read("/c", line, &mut |_| Vec::new());
            assert_eq!((lines[0].keyword.as_str(), lines[0].value.as_str()), ("banner", "/a b"), "{line}");
        }
        assert!(read("/c", "#Banner x\n\n  # y\n", &mut |_| Vec::new()).is_empty());
    }

    #[test]
    fn times_have_units() {
        let found = ["90", "2m", "1h30m", "", "1x", "m"].map(seconds);
        assert_eq!(found, [Some(90), Some(120), Some(5400), None, None, None]);
    }

    proptest! {
        #[test]
        fn any_text_is_taken(text in "([A-Za-z\"=# \t]{0,12}\n?){0,9}") {
            prop_assert!(read("/c", &text, &mut |_| Vec::new()).len() <= text.lines().count());
        }
    }

    #[test]
    fn what_follows_match_all_is_for_everybody() {
        let text = "X11Forwarding no\nUsePAM no\nMatch User a\nBanner /a\nMatch All\nX11Forwarding yes\nUsePAM yes\n";
        let lines = read("/c", text, &mut |_| Vec::new());
        let found = ["x11forwarding", "usepam", "banner"].map(|keyword| Some(first(&lines, keyword)?.number));
        assert_eq!(found, [Some(6), Some(2), None]);
    }
}
