//! Predicts the result of a keepalived check script when haproxy is dead or hung.
//!
//! Only simple scripts are understood: those in which a failing command makes the script fail. Any other
//! statement that might end the script makes the result unknown.

use super::probe::{HostInfo, Probe, ProbeResult, split_words};
use crate::lint::script::base_name;

/// Evaluates a script from the commands that decide its exit status.
pub(super) fn evaluate(text: &str, host: &HostInfo) -> Probe {
    let mut script =
        ScriptAnalyzer { host, variables: Vec::new(), failing_functions: Vec::new(), probes: Vec::new() };
    let lines: Vec<_> = text
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .map(str::to_owned)
        .collect();

    let has_errexit = text.lines().next().is_some_and(|line| {
        line.starts_with("#!") && line.split(" -").skip(1).any(|options| options.contains('e'))
    });
    let analysis = script.analyze(&lines, has_errexit);
    if let Err(line) = &analysis {
        let reason = format!("the effect of `{line}` in the script is unclear");
        script.probes.push(Probe::same_for_all_faults(&ProbeResult::Unknown(reason)));
    }

    // The first probe that does not pass decides the result. If all pass, the last one gives the reason.
    let script_result = |select: fn(&Probe) -> &ProbeResult| {
        let deciding_result =
            script.probes.iter().map(select).find(|result| !matches!(result, ProbeResult::Passes(_)));
        let no_check = || ProbeResult::Unknown("no known check of haproxy in the script".into());
        deciding_result.or(script.probes.iter().map(select).next_back()).cloned().unwrap_or_else(no_check)
    };
    let when_killed = if !has_errexit && always_succeeds(&lines) {
        ProbeResult::Passes("the script ends with status 0 whatever it finds".into())
    } else {
        script_result(|probe| &probe.when_killed)
    };

    Probe {
        when_killed,
        when_hung: script_result(|probe| &probe.when_hung),
        when_api_down: script_result(|probe| &probe.when_api_down),
    }
}

/// Returns whether a script can only end with status 0, and does nothing else that may move the address.
fn always_succeeds(lines: &[String]) -> bool {
    let text = lines.join("\n");
    let words: Vec<_> = text.split([' ', '\t', '\n', ';', '(', ')', '{', '}', '"', '\'']).collect();
    let has_effect = |(index, word): (usize, &&str)| match base_name(word) {
        "exit" => words.get(index + 1) != Some(&"0"),
        "." | "source" | "set" | "exec" | "eval" | "trap" | "reboot" | "link" | "del" | "stop" => true,
        name => {
            name.contains("keepalived") || name.contains("start") || name.rsplit('.').next() == Some("sh")
        }
    };

    let last_command = lines.last().and_then(|line| line.rsplit("||").next()).unwrap_or_default().trim();
    let is_simple = !last_command.contains(['|', '&', ';', '>']);
    let succeeds =
        is_simple && matches!(last_command.split(' ').next(), Some("exit" | "true" | ":" | "echo"));
    succeeds && !words.iter().enumerate().any(has_effect)
}

struct ScriptAnalyzer<'a> {
    host: &'a HostInfo,
    variables: Vec<(String, String)>,
    /// The names of functions that exit with a failure status.
    failing_functions: Vec<String>,
    /// The health checks that decide the exit status, in script order.
    probes: Vec<Probe>,
}

impl ScriptAnalyzer<'_> {
    /// Analyzes statements up to the end. Returns the first line that is not understood as the error.
    /// `has_errexit` is set if the shell ends at the first failing command, as with `set -e`.
    fn analyze(&mut self, lines: &[String], mut has_errexit: bool) -> Result<(), String> {
        let mut index = 0;
        while let Some(line) = lines.get(index) {
            let following_lines = &lines[index + 1..];
            let first_token = line.split([' ', ';']).next().unwrap_or_default();
            if line.contains("()") {
                let body_line_count = following_lines.iter().position(|line| line == "}").ok_or(line)?;
                if following_lines[..body_line_count].iter().any(|line| self.exits_with_failure(line)) {
                    self.failing_functions
                        .push(line.split("()").next().unwrap_or_default().trim().to_owned());
                }
                // Skip the body, and the lines that open and close the function.
                index += body_line_count + 2;
            } else if first_token == "if" {
                let body_line_count = self.analyze_if(line, following_lines)?;
                index += body_line_count + 2;
            } else if first_token == "set" {
                has_errexit |=
                    line.split_whitespace().any(|word| word.starts_with('-') && word.contains('e'));
                index += 1;
            } else if first_token == "exit" {
                return Ok(());
            } else if let Some((variable, value)) = parse_assignment(line) {
                let value = self.expand_variables(value);
                self.variables.push((variable.to_owned(), value));
                index += 1;
            } else if let Some((command, on_success)) = line.split_once("&&") {
                // Recognizes `check && exit 0` followed by `exit 1`.
                let probe =
                    Probe::from_command(&self.expand_variables(&first_pipeline_command(command)), self.host)
                        .ok_or(line)?;
                if on_success.trim() != "exit 0"
                    || !following_lines.first().is_some_and(|line| self.exits_with_failure(line))
                {
                    return Err(line.clone());
                }
                self.probes.push(probe);
                index += 1;
            } else {
                let is_last = following_lines.is_empty() || following_lines[0].starts_with("exit $?");
                self.analyze_command(line, has_errexit || is_last)?;
                index += 1;
            }
        }

        Ok(())
    }

    fn analyze_command(&mut self, line: &str, decides_status: bool) -> Result<(), String> {
        let (command, fallback) = line.split_once("||").unwrap_or((line, ""));
        let harmless_commands = ["echo", "sleep", "export", "logger", "cd", "true", "printf", "source", "."];
        match Probe::from_command(&self.expand_variables(&first_pipeline_command(command)), self.host) {
            Some(probe) if decides_status || self.exits_with_failure(fallback) => self.probes.push(probe),
            Some(_) => {}
            None if harmless_commands
                .contains(&base_name(command.split_whitespace().next().unwrap_or_default())) => {}
            None => return Err(line.to_owned()),
        }
        Ok(())
    }

    /// Analyzes an `if` statement and returns the number of lines between it and its `fi`.
    fn analyze_if(&mut self, line: &str, rest: &[String]) -> Result<usize, String> {
        let mut depth = 1;
        let fi_index = rest.iter().position(|line| {
            depth += usize::from(line.starts_with("if "));
            depth -= usize::from(line == "fi" || line.starts_with("fi ") || line.starts_with("fi;"));
            depth == 0
        });
        let fi_index = fi_index.ok_or(line)?;
        let body: Vec<_> = rest[..fi_index].iter().filter(|line| *line != "then").cloned().collect();
        let is_simple = body.iter().all(|line| !line.starts_with("if ") && !line.starts_with("el"));

        let condition =
            line.trim_start_matches("if").trim().trim_end_matches("then").trim().trim_end_matches(';');
        let (is_negated, condition) = match condition.strip_prefix("! ") {
            Some(condition) => (true, condition),
            None => (false, condition),
        };
        let body_fails = body.iter().any(|line| self.exits_with_failure(line));
        let looks_for_address =
            ["ip", "ifconfig"].contains(&base_name(condition.split(' ').next().unwrap_or_default()));

        if looks_for_address && !is_negated && is_simple {
            // `if ip addr | grep …` is true on the node that holds the address, which is the node that
            // matters.
            self.analyze(&body, false)?;
        } else if let Some(probe) =
            Probe::from_command(&self.expand_variables(&first_pipeline_command(condition)), self.host)
        {
            let fails_afterwards = rest.get(fi_index + 1).is_some_and(|line| self.exits_with_failure(line));
            match (is_negated, is_simple) {
                // `if ! check; then exit 1; fi`
                (true, true) if body_fails => self.probes.push(probe),
                // `if check; then exit 0; fi`, followed by `exit 1`
                (false, true) if body.iter().any(|line| line == "exit 0") && fails_afterwards => {
                    self.probes.push(probe);
                }
                _ => return Err(line.to_owned()),
            }
        } else {
            return Err(line.to_owned());
        }

        Ok(fi_index)
    }

    fn exits_with_failure(&self, line: &str) -> bool {
        let tokens = split_words(line);
        let is_failing_exit = |[command, status]: &[String; 2]| {
            command == "exit"
                && status.trim_end_matches([';', '}']).parse::<u8>().is_ok_and(|status| status != 0)
        };
        tokens.array_windows().any(is_failing_exit)
            || tokens.first().is_some_and(|first| self.failing_functions.contains(first))
    }

    fn expand_variables(&self, text: &str) -> String {
        self.variables.iter().rev().fold(text.to_owned(), |text, (name, value)| {
            text.replace(&format!("${{{name}}}"), value).replace(&format!("${name}"), value)
        })
    }
}

/// Parses a simple `NAME=value` assignment.
fn parse_assignment(line: &str) -> Option<(&str, &str)> {
    let (name, value) = line.split_once('=')?;
    let is_identifier = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    if !is_identifier || value.contains(['(', '`', ' ']) {
        return None;
    }
    Some((name, value.trim_matches(['"', '\''])))
}

/// Returns the first command of a pipeline, without redirections. If that command prints nothing, a `grep`
/// after it fails too.
fn first_pipeline_command(command: &str) -> String {
    let first_command = command.split(['|', ';']).next().unwrap_or(command);
    first_command.split_whitespace().take_while(|word| !word.contains('>')).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn script_results(text: &str) -> (ProbeResult, ProbeResult) {
        let host = HostInfo {
            ports: Some(vec![6443]),
            api_ports: vec![6443],
            addresses: vec!["10.77.0.100".parse().unwrap()],
        };
        let probe = evaluate(text, &host);
        (probe.when_killed, probe.when_hung)
    }

    #[test]
    fn the_kubeadm_script_fails_immediately_or_at_its_timeout() {
        let kubeadm_script =
            include_str!("../../../../../../../tests/fixtures/balancers/kubeadm-2023/check_apiserver.sh");
        assert_eq!(
            script_results(kubeadm_script),
            (ProbeResult::Fails(Some(0)), ProbeResult::Fails(Some(2000)))
        );

        let script_with_function = "#!/bin/sh\nPORT=6443\ngive_up() {\n  echo \"*** $*\" 1>&2\n  exit 1\n}\n\
                        curl -sfk -m 1 \"https://localhost:${PORT}/healthz\" -o /dev/null || give_up \"dead\"\n";
        assert_eq!(
            script_results(script_with_function),
            (ProbeResult::Fails(Some(0)), ProbeResult::Fails(Some(1000)))
        );
    }

    #[test]
    fn recognizes_common_ways_to_exit_with_failure() {
        for text in [
            "#!/bin/bash\nif ! pidof haproxy >/dev/null; then\n  exit 1\nfi\n",
            "#!/bin/sh\nkillall -0 haproxy\n",
            "#!/bin/sh\nif pgrep -x haproxy; then\n exit 0\nfi\nexit 1\n",
            "#!/bin/sh\nset -e\npidof haproxy\necho well >/run/state\n",
            "#!/bin/sh\npidof haproxy || { logger gone; exit 2; }\nexit 0\n",
            "#!/bin/sh\nkillall -0 haproxy 2>/dev/null && exit 0\nexit 1\n",
        ] {
            let (killed, hung) = script_results(text);
            assert_eq!(killed, ProbeResult::Fails(Some(0)), "{text}");
            assert!(matches!(hung, ProbeResult::Passes(_)), "{text}");
        }
    }

    #[test]
    fn the_result_of_an_unsupported_script_is_unknown() {
        for text in [
            "#!/bin/bash\nn=$(ps -C haproxy --no-heading | wc -l)\nif [ $n -eq 0 ]; then\n systemctl stop keepalived\nfi\n",
            "#!/bin/sh\nfor i in 1 2 3; do\n pidof haproxy && exit 0\ndone\nexit 1\n",
            "#!/bin/sh\nsite-check\n",
        ] {
            assert!(
                matches!(script_results(text).0, ProbeResult::Unknown(_)),
                "{text}: {:?}",
                script_results(text)
            );
        }

        assert!(matches!(script_results("#!/bin/sh\necho well\n").0, ProbeResult::Passes(_)));
    }
}
