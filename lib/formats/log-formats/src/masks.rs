//! Hides secrets in a line before it is parsed, so that no field of the event has them.

use std::borrow::Cow;
use std::sync::LazyLock;

pub use regex::Regex;

const MASK: &str = "***";
/// The end of the name of a secret.
const NAME: &str = "(?:[Pp]assw(?:or)?d|PASSW(?:OR)?D|[Pp]assphrase|PASSPHRASE|[Tt]oken|TOKEN|[Ss]ecret|SECRET|[Aa]pikey|\
    (?:[Aa]pi|API|[Aa]ccess|ACCESS|[Ss]ecret|SECRET|[Pp]rivate|PRIVATE)(?:[_-]key|[_-]?Key|[_-]?KEY))";
/// The last letters of each [`NAME`], and the character after it. A search for few words is much faster.
const NAME_END: &str = r#"assw|ASSW|(?:phrase|PHRASE|oken|OKEN|ecret|ECRET|[_i-]key|Key|KEY)[=:"'\\]"#;
/// The value of an HTTP header that is too long to be a word of a sentence.
const CREDENTIAL: &str = "([A-Za-z0-9._~+/-]{16,}=*)";
const URL_PASSWORD: &str = r#"://[^ \t/:@"]*:([^ \t/"\\]+)@"#;

/// Matches each line that a built-in pattern may match. Most lines need only this search.
///
/// The URL's pattern is here in full, since its parts are common: many lines have `://` or `"@timestamp"`.
static SUSPECT: LazyLock<Regex> =
    LazyLock::new(|| compile(&format!("{NAME_END}|earer |Basic |{URL_PASSWORD}")));

/// The forms that are certain to be secrets. None takes a quote or half an escape out of a JSON string.
static SECRETS: LazyLock<[Regex; 8]> = LazyLock::new(|| {
    [
        compile(URL_PASSWORD),
        compile(&format!("[Bb]earer {CREDENTIAL}")),
        compile(r#"[Aa]uthorization[ :=\[\\"']+Basic ([A-Za-z0-9+/]+=*)"#),
        compile(&format!("-{NAME}: {CREDENTIAL}")),
        compile(&format!(r#"{NAME}" ?: ?"((?:[^"\\]|\\.)+)""#)),
        compile(&format!(r#"{NAME}(?:=|\\" ?: ?)\\"([^"\\]+)"#)),
        compile(&format!(r#"{NAME}(?:=|' ?: ?)'([^'"\\]+)"#)),
        compile(&format!(r#"{NAME}=([^ \t\n&"'\\]+)"#)),
    ]
});

/// In JSON, this quote would be the end of a string.
static QUOTED_SECRET: LazyLock<Regex> = LazyLock::new(|| compile(&format!(r#"{NAME}="((?:[^"\\]|\\.)+)""#)));

#[expect(clippy::expect_used, reason = "the patterns are constants")]
fn compile(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a valid pattern")
}

/// Replaces the matches of the user's patterns, and then the certain forms of secrets: a URL's password, the
/// credentials in an HTTP header, and the value of a field whose name ends like that of a password, a token or a key.
///
/// Of a pattern with a group, only the first group is replaced.
#[inline]
pub fn apply<'a>(patterns: &[Regex], line: &'a str) -> Cow<'a, str> {
    let mut line = replace_all(patterns, line.into());
    if !SUSPECT.is_match(&line) {
        return line;
    }

    if !line.starts_with('{') {
        line = replace_all(std::slice::from_ref(&QUOTED_SECRET), line);
    }
    replace_all(&*SECRETS, line)
}

/// Returns the offset in `lines` before which no line has one of the certain forms of secrets.
pub fn find_suspect(lines: &str) -> Option<usize> {
    SUSPECT.find(lines).map(|found| found.start())
}

fn replace_all<'a>(patterns: &[Regex], line: Cow<'a, str>) -> Cow<'a, str> {
    patterns.iter().fold(line, |line, pattern| replace(pattern, &line).map_or(line, Cow::Owned))
}

/// Returns `None` if the pattern does not match.
fn replace(pattern: &Regex, line: &str) -> Option<String> {
    let mut masked: Option<String> = None;
    let mut end = 0;
    let mut quotes = Quotes::default();
    let is_json = line.starts_with("{\"");
    let secrets = pattern.captures_iter(line).filter_map(|groups| groups.get(1).or_else(|| groups.get(0)));
    for secret in secrets.filter(|secret| !secret.is_empty()) {
        if secret.end() <= end {
            continue;
        }

        let mut range = secret.start().max(end)..secret.end();
        let mut mask = MASK;
        let is_numeric = |c: char| c.is_ascii_digit() || "+-.".contains(c);
        if is_json && !quotes.is_open_at(line, range.start) && secret.as_str().chars().all(is_numeric) {
            // A number becomes a string, so that the line stays JSON.
            range.start = end + line[end..range.start].trim_end_matches(is_numeric).len();
            range.end = line.len() - line[range.end..].trim_start_matches(is_numeric).len();
            mask = "\"***\"";
        }

        masked.get_or_insert_default().extend([&line[end..range.start], mask]);
        end = range.end;
    }

    masked.map(|masked| masked + &line[end..])
}

/// Follows the strings of a JSON line from left to right.
#[derive(Default)]
struct Quotes {
    position: usize,
    is_open: bool,
}

impl Quotes {
    fn is_open_at(&mut self, line: &str, position: usize) -> bool {
        while self.position < position {
            let byte = line.as_bytes()[self.position];
            self.is_open ^= byte == b'"';
            self.position += if byte == b'\\' { 2 } else { 1 };
        }
        self.is_open
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hides_the_match_or_its_group_and_keeps_json_valid() {
        let patterns = [r"password=(\w+)", r"\d{16}"].map(|pattern| Regex::new(pattern).unwrap());
        for (line, expected) in [
            ("a password=x1 and password=y", "a password=*** and password=***"),
            (r#"{"a":"\"4111111111111111","b":4111111111111111.5}"#, r#"{"a":"\"***","b":"***"}"#),
            ("nothing to hide", "nothing to hide"),
        ] {
            assert_eq!(apply(&patterns, line), expected);
        }
    }

    #[test]
    fn hides_the_certain_forms_without_a_pattern() {
        for (line, expected) in [
            ("to postgres://app:s3@c@db:5432/shop failed", "to postgres://app:***@db:5432/shop failed"),
            ("Authorization: Bearer eyJhbGciOi.JIUzI1NiJ9== sent", "Authorization: Bearer *** sent"),
            ("GET /login?user=a&password=x%20y&z=1", "GET /login?user=a&password=***&z=1"),
            (r#"DB_PASSWORD="a \" b" passwd='c d' e"#, r#"DB_PASSWORD="***" passwd='***' e"#),
            (r#"{"password": "a\"b","newPassword":"c"}"#, r#"{"password": "***","newPassword":"***"}"#),
            (
                r#"{"body":"{\"password\":\"a\"} password=b"}"#,
                r#"{"body":"{\"password\":\"***\"} password=***"}"#,
            ),
        ] {
            assert_eq!(apply(&[], line), expected);
        }
    }

    #[test]
    fn hides_the_value_after_each_name_in_each_notation() {
        let names = "token access_token refreshToken GITHUB_TOKEN secret client_secret clientSecret JWT_SECRET api_key \
            apikey apiKey APIKey x-api-key API_KEY APIKEY secret_key AWS_SECRET_ACCESS_KEY privateKey passphrase \
            SSH_PASSPHRASE";
        let notations = [
            "GET /a?NAME=VALUE&page=2",
            r#"login NAME="VALUE" user=ann"#,
            "Client(NAME='VALUE')",
            "{'NAME': 'VALUE', 'page': 2}",
            r#"{"NAME":"VALUE","page":2}"#,
            r#"{"body":"{\"NAME\": \"VALUE\"}"}"#,
        ];

        for name in names.split(' ') {
            for notation in notations {
                let line = notation.replace("NAME", name);
                assert_eq!(apply(&[], &line.replace("VALUE", "k7-Qz")), line.replace("VALUE", "***"));
            }
        }
    }

    #[test]
    fn hides_the_credentials_in_headers() {
        for (line, expected) in [
            ("> Authorization: Basic YW5uOnMz sent", "> Authorization: Basic *** sent"),
            (r#"{"authorization":["Basic YW5uOnM="]}"#, r#"{"authorization":["Basic ***"]}"#),
            ("X-Api-Key: 0123456789abcdef sent", "X-Api-Key: *** sent"),
            ("PRIVATE-TOKEN: 0123456789-abcdef", "PRIVATE-TOKEN: ***"),
        ] {
            assert_eq!(apply(&[], line), expected);
        }
    }

    #[test]
    fn leaves_what_only_speaks_of_secrets() {
        for line in [
            "Failed password for root from 192.0.2.7; invalid password: too short",
            "Bearer authentication failed for ann@example.org at https://shop.lan:8443/a@b",
            r#"{"message":"set password=","user":"ann","password_changed":"yes"}"#,
            "token expired; failed to get secret: kube-system/registry-login; Basic authentication failed",
            "key=7 cache_key=a partitionKey=b tokens=512 token_type=access secretName=tls",
            r#"{"message":"invalid token","key":"a","automountServiceAccountToken":false}"#,
        ] {
            assert_eq!(apply(&[], line), line);
        }
    }
}
