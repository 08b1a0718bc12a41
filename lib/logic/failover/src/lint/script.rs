//! Lints the shell script with which keepalived checks haproxy.

use records::Severity::{High, Low, Medium};

use super::Report;
use super::rule::{Rule, fail, warn};

const CURL_IGNORES_STATUS: Rule = warn(
    "script-status",
    High,
    [
        "curl --fail",
        "curl accepts any answer: 500 from a dying API server, or 404 from anything else on the port",
        "add `--fail`, or use ha-vipcheck",
        "curl(1), --fail",
    ],
);
const CURL_INSECURE: Rule = warn(
    "script-insecure",
    Medium,
    [
        "curl --cacert CA",
        "any process on the port passes, whatever certificate it shows",
        "give the cluster's CA with `--cacert`, or use ha-vipcheck",
        "curl(1), --insecure",
    ],
);
const CURL_WITHOUT_TIMEOUT: Rule = fail(
    "script-deadline",
    High,
    [
        "curl --max-time, shorter than the interval",
        "a hung haproxy hangs the check too: no verdict, no failover",
        "add `--max-time 1`, or use ha-vipcheck",
        "acassen/keepalived#774",
    ],
);
const INEXACT_ADDRESS_GREP: Rule = warn(
    "script-grep",
    High,
    [
        "an exact comparison",
        "grep also matches longer addresses, and its dots match any character: 10.0.0.1 is found in 10.0.0.11",
        "use `grep -qwF`, or ha-vipcheck --vip",
        "",
    ],
);
const CHECKS_ROOT_PATH: Rule = warn(
    "script-path",
    Low,
    [
        "/readyz",
        "the root path needs a login and does not show the API server's state",
        "use /readyz",
        "kubernetes/kubernetes#88911",
    ],
);
const CHECKS_PROCESS_ONLY: Rule = warn(
    "script-process",
    Medium,
    [
        "a request to haproxy",
        "a process that exists may not answer: a hung haproxy passes",
        "use ha-vipcheck --haproxy-socket",
        "OpenConext/OpenConext-deploy#410",
    ],
);

pub(super) fn lint(text: &str, report: &mut Report) {
    for (line_number, line) in (1..).zip(text.lines().map(str::trim)) {
        lint_command(line, line_number, report);
    }
}

/// Lints one line of a script, or a command given inline in keepalived.conf.
pub(super) fn lint_command(line: &str, line_number: u32, report: &mut Report) {
    if !line.starts_with('#') {
        let command_args: Vec<_> = line.split_whitespace().collect();
        // Matches `-s`, `--silent` and clusters such as `-fsS`.
        let has_option = |long_option: &str, short_option: char| {
            command_args.iter().any(|word| {
                word.split('=').next() == Some(long_option)
                    || word
                        .strip_prefix('-')
                        .is_some_and(|cluster| !cluster.starts_with('-') && cluster.contains(short_option))
            })
        };
        let runs_program = |name: &str| command_args.iter().any(|word| word.rsplit('/').next() == Some(name));
        let mut add_finding = |rule: &Rule| report.add_finding(rule, Some(line_number), line);
        if runs_program("curl") {
            if !has_option("--fail", 'f') && !has_option("--fail-with-body", 'f') {
                add_finding(&CURL_IGNORES_STATUS);
            }
            if has_option("--insecure", 'k') {
                add_finding(&CURL_INSECURE);
            }
            if !has_option("--max-time", 'm') {
                add_finding(&CURL_WITHOUT_TIMEOUT);
            }
            if command_args
                .iter()
                .any(|word| word.contains("://") && word.split("://").nth(1).is_some_and(is_root_url))
            {
                add_finding(&CHECKS_ROOT_PATH);
            }
        }
        let greps_addresses = (runs_program("ip") || runs_program("ifconfig")) && runs_program("grep");
        if greps_addresses && !(has_option("--word-regexp", 'w') && has_option("--fixed-strings", 'F')) {
            add_finding(&INEXACT_ADDRESS_GREP);
        }
        if runs_program("pidof") || runs_program("killall") || runs_program("pgrep") {
            add_finding(&CHECKS_PROCESS_ONLY);
        }
    }
}

/// Returns whether the part of a URL after `://` has no path.
fn is_root_url(rest: &str) -> bool {
    let path = rest.trim_end_matches(['"', '\'', ';']).split_once('/');
    path.is_none_or(|(_, path)| path.is_empty())
}
