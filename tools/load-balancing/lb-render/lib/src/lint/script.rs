//! Lints the shell script with which keepalived checks haproxy.

use conf::keepalived::{Node, split_command};
use records::Severity::{Critical, High, Low, Medium};
use records::Status;

use super::rule::{Rule, fail, warn};
use super::{ParsedFiles, Report, SourceFile};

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
        "a hung haproxy hangs the check too, until keepalived kills it at its timeout",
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
const NO_INTERPRETER: Rule = fail(
    "script-interpreter",
    Critical,
    [
        "a first line such as #!/bin/sh, with a Unix line end",
        "keepalived starts scripts without a shell; when that fails, it counts the check as passed",
        "make `#!/bin/sh` the very first line, and remove carriage returns",
        "execve(2)",
    ],
);
const BROKEN_COMMAND: Rule = fail(
    "script-command",
    Critical,
    [
        "one program with its arguments, in quotes",
        "keepalived runs only the first word after `script`, and without a shell: `|`, `&&` and `>` are arguments",
        "put the command line in double quotes, and move shell syntax into a script",
        "keepalived.conf(5), script",
    ],
);
/// [`BROKEN_COMMAND`] for a program that may ignore the arguments that it gets or misses.
const DOUBTFUL_COMMAND: Rule = Rule { status: Status::Warn, severity: High, ..BROKEN_COMMAND };

pub(super) const SHELLS: [&str; 3] = ["sh", "bash", "dash"];
/// Words that only a shell can run.
const SHELL_BUILTINS: [&str; 4] = ["[[", "exit", "if", "!"];
/// Programs that fail without their arguments, or with an operator among them.
const STRICT_PROGRAMS: [&str; 10] =
    ["curl", "killall", "nc", "netstat", "pgrep", "pkill", "ps", "ss", "test", "wget"];

/// Returns the last component of a program's path.
pub(super) fn base_name(program: &str) -> &str {
    program.rsplit('/').next().unwrap_or(program)
}

/// Returns the arguments of the commands of all `vrrp_script` blocks in the files.
fn commands(files: &ParsedFiles) -> Vec<Vec<String>> {
    let definitions = files.keepalived_configs.iter().flat_map(|(_, config)| config.find("vrrp_script"));
    definitions.filter_map(|definition| Some(split_command(definition.get("script")?.word(1)))).collect()
}

/// Returns the reason why the kernel cannot execute a script, if there is one.
pub(super) fn interpreter_problem(text: &str) -> Option<&'static str> {
    let Some(interpreter) = text.split('\n').next()?.strip_prefix("#!") else {
        return Some("its first line does not start with #!");
    };
    if !interpreter.trim_start().starts_with('/') {
        return Some("#! is not followed by an absolute path");
    }
    if !interpreter.ends_with('\r') {
        return None;
    }
    Some("its #! line ends with a carriage return")
}

pub(super) fn lint(file: &SourceFile, files: &ParsedFiles, report: &mut Report) {
    let name = base_name(&file.name);
    let commands = commands(files);
    let is_executed =
        commands.iter().any(|args| args.first().is_some_and(|program| base_name(program) == name));

    // A file that a shell reads needs no interpreter of its own.
    let is_read_by_shell = commands.iter().flatten().any(|argument| argument.contains(name))
        || files.scripts.iter().any(|other| other.name != file.name && other.text.contains(name));
    if let Some(problem) = interpreter_problem(&file.text)
        && (is_executed || !is_read_by_shell)
    {
        report.add_finding(&NO_INTERPRETER, Some(1), problem);
    }

    let mut lines = (1..).zip(file.text.lines().map(str::trim));
    while let Some((line_number, line)) = lines.next() {
        let mut command = line.to_owned();
        while command.ends_with('\\') && !command.starts_with('#') {
            command.pop();
            command += lines.next().map_or("", |(_, continuation)| continuation);
        }
        lint_command(&command, &file.text, line_number, report);
    }
}

/// Returns the reason why a `script` statement does not do what it would do in a shell, if there is one.
pub(super) fn invocation_problem(statement: &Node) -> Option<String> {
    let args = split_command(statement.word(1));
    let is_operator = |word: &&String| {
        matches!(word.as_str(), "|" | "||" | "&&" | ";")
            || word.trim_start_matches(['1', '2', '&']).starts_with('>')
    };

    if !statement.word(2).is_empty() {
        Some(format!("`{}` and what follows is dropped", statement.word(2)))
    } else if let Some(builtin) = args.first().filter(|program| SHELL_BUILTINS.contains(&program.as_str())) {
        Some(format!("`{builtin}` is not a program"))
    } else {
        args.iter().find(is_operator).map(|operator| format!("`{operator}` is passed as an argument"))
    }
}

pub(super) fn lint_invocation(statement: &Node, report: &mut Report) {
    if let Some(problem) = invocation_problem(statement) {
        let program = base_name(statement.word(1).split(' ').next().unwrap_or_default());
        let loses_arguments = !statement.word(2).is_empty();
        let is_broken = STRICT_PROGRAMS.contains(&program)
            || SHELL_BUILTINS.contains(&program)
            || loses_arguments && (program == "pidof" || program == "systemctl" || SHELLS.contains(&program));
        report.add_finding(
            if is_broken { &BROKEN_COMMAND } else { &DOUBTFUL_COMMAND },
            Some(statement.line),
            problem,
        );
    }

    lint_command(statement.word(1), "", statement.line, report);
}

/// Returns whether a variable in a command may hold curl's time limit, since the script assigns one.
fn may_expand_to_deadline(command: &str, script_text: &str) -> bool {
    let has_deadline = |value: &str| {
        value.split([' ', '"', '\'', '(']).any(|word| word == "--max-time" || word.starts_with("-m"))
    };
    command.contains('$')
        && script_text.lines().filter_map(|line| line.split_once('=')).any(|(_, value)| has_deadline(value))
}

/// Lints one command of a script, or one given inline in keepalived.conf.
fn lint_command(line: &str, script_text: &str, line_number: u32, report: &mut Report) {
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
                let has_target =
                    ["://", "localhost", "127.0.0.1", "$"].iter().any(|part| line.contains(part));
                let has_wrapper =
                    command_args.iter().any(|word| word.rsplit(['/', '(']).next() == Some("timeout"));
                let may_have_deadline = has_wrapper || may_expand_to_deadline(line, script_text);
                add_finding(&CURL_WITHOUT_TIMEOUT.failing_if(has_target && !may_have_deadline));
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
