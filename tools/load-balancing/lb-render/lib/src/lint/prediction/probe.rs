//! Predicts the result of a health-check command when haproxy is dead or hung, or has no API server.

use std::net::IpAddr;

use crate::lint::script::base_name;

/// The letter of an option that has no short form. No argument can contain it.
const NO_SHORT_OPTION: char = '\0';

/// The predicted result of a health check during a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ProbeResult {
    /// The check fails after this many milliseconds. `None` means that it hangs until its caller's timeout.
    Fails(Option<u32>),
    /// The check still passes, for the given reason.
    Passes(String),
    /// The files do not determine the result, for the given reason.
    Unknown(String),
}

/// The results of a health-check command for a killed haproxy, a hung one, and one without API servers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_field_names, reason = "the same names as in `Check`")]
pub(super) struct Probe {
    pub(super) when_killed: ProbeResult,
    pub(super) when_hung: ProbeResult,
    pub(super) when_api_down: ProbeResult,
}

/// The facts known about the host on which a check runs.
#[derive(Clone, Debug, Default)]
pub(super) struct HostInfo {
    /// The ports on which haproxy listens, or `None` if its haproxy.cfg was not given.
    pub(super) ports: Option<Vec<u16>>,
    /// The ports at which an API server responds, directly or through haproxy.
    pub(super) api_ports: Vec<u16>,
    /// The host's own address and the virtual addresses.
    pub(super) addresses: Vec<IpAddr>,
}

impl ProbeResult {
    pub(super) fn independent_of_api() -> Self {
        Self::Passes("it needs no API server".into())
    }
}

impl Probe {
    fn process_check() -> Self {
        let when_hung = ProbeResult::Passes("a hung haproxy is still a process".into());
        Self {
            when_killed: ProbeResult::Fails(Some(0)),
            when_hung,
            when_api_down: ProbeResult::independent_of_api(),
        }
    }

    pub(super) fn same_for_all_faults(result: &ProbeResult) -> Self {
        Self { when_killed: result.clone(), when_hung: result.clone(), when_api_down: result.clone() }
    }

    /// Evaluates a command. Returns `None` if it is not a recognized health check.
    pub(super) fn from_command(command: &str, host: &HostInfo) -> Option<Self> {
        let command_args = split_words(command);
        let mut command_args: &[String] = &command_args;
        let mut timeout_ms = None;

        // Skip wrappers, as in `timeout 2 curl …` and `sudo curl …`.
        while let [first, rest @ ..] = command_args {
            match base_name(first) {
                "timeout" => {
                    let options = rest.iter().take_while(|word| word.starts_with('-')).count();
                    timeout_ms = rest.get(options).and_then(|time| parse_seconds_as_ms(time));
                    command_args = rest.get(options + 1..)?;
                }
                "sudo" | "exec" | "command" => command_args = rest,
                _ => break,
            }
        }

        let (program, program_args) = command_args.split_first()?;
        let has_argument = |text: &str| program_args.iter().any(|word| word.contains(text));
        let if_about_haproxy = |probe: Self| {
            let unrelated_result =
                ProbeResult::Passes(format!("`{}` does not check haproxy", command.trim()));
            if has_argument("haproxy") { probe } else { Self::same_for_all_faults(&unrelated_result) }
        };

        let sends_signal_0 = program_args.iter().any(|word| word == "-0") || has_argument("-s0");
        match base_name(program) {
            "killall" | "pkill" | "kill" if sends_signal_0 => Some(if_about_haproxy(Self::process_check())),
            "true" => Some(Self::same_for_all_faults(&ProbeResult::Passes("`true` always succeeds".into()))),
            "pidof" | "pgrep" => Some(if_about_haproxy(Self::process_check())),
            "systemctl" if has_argument("is-active") => Some(if_about_haproxy(Self::process_check())),
            "service" if has_argument("status") => Some(if_about_haproxy(Self::process_check())),
            "curl" => {
                let target = program_args.iter().find(|word| is_url(word))?;
                let max_time_ms = option_value(program_args, &["--max-time", "-m"], 'm')
                    .and_then(parse_seconds_as_ms)
                    .or(timeout_ms);
                Some(host.probe_url(target, ProbeResult::Fails(max_time_ms)))
            }
            "ha-vipcheck" => {
                let timeout_ms = option_value(program_args, &["--timeout"], NO_SHORT_OPTION)
                    .map_or(Some(800), parse_duration_ms);
                let tolerates_api_down = has_argument("--fallback-url")
                    || option_value(program_args, &["--api-down-is"], NO_SHORT_OPTION) == Some("ok");
                let unless_tolerated =
                    |result| if tolerates_api_down { ProbeResult::independent_of_api() } else { result };
                if let Some(target) = option_value(program_args, &["--url"], NO_SHORT_OPTION) {
                    let probe = host.probe_url(target, ProbeResult::Fails(timeout_ms));
                    return Some(Self { when_api_down: unless_tolerated(probe.when_api_down), ..probe });
                }

                let track_file_only = ProbeResult::Passes("it checks the track file, not haproxy".into());
                Some(match (has_argument("--haproxy-socket"), has_argument("--pidfile")) {
                    (true, _) => Self {
                        when_killed: ProbeResult::Fails(Some(0)),
                        when_hung: ProbeResult::Fails(timeout_ms),
                        when_api_down: unless_tolerated(
                            match option_value(program_args, &["--backend"], NO_SHORT_OPTION) {
                                None => ProbeResult::independent_of_api(),
                                Some(name) if name.contains("api") => ProbeResult::Fails(Some(0)),
                                Some(name) => {
                                    ProbeResult::Unknown(format!("the backend {name} may be the API's"))
                                }
                            },
                        ),
                    },
                    (false, true) => Self::process_check(),
                    (false, false) => Self::same_for_all_faults(&track_file_only),
                })
            }
            "nc" | "ncat" if program_args.iter().any(|word| word.starts_with('-') && word.contains('z')) => {
                let operands: Vec<_> = program_args.iter().filter(|word| !word.starts_with('-')).collect();
                let [.., hostname, port] = operands[..] else { return None };
                let when_hung =
                    ProbeResult::Passes("the kernel accepts connections for a hung haproxy".into());
                Some(host.probe_url(&format!("tcp://{hostname}:{port}"), when_hung))
            }
            _ => None,
        }
    }
}

impl HostInfo {
    /// Predicts the results of a request to `url`. `when_hung` is the result if the request reaches a hung
    /// haproxy.
    fn probe_url(&self, url: &str, when_hung: ProbeResult) -> Probe {
        let (scheme, after_scheme) = url.split_once("://").unwrap_or(("http", url));
        let authority = after_scheme.split(['/', '?']).next().unwrap_or_default();
        let (host, port) = match authority.rsplit_once(':') {
            Some((host, port)) if !port.ends_with(']') => (host, port),
            _ => (authority, if scheme == "https" { "443" } else { "80" }),
        };
        let unknown_probe = |reason: String| Probe::same_for_all_faults(&ProbeResult::Unknown(reason));
        let Ok(port) = port.parse::<u16>() else {
            return unknown_probe(format!("the files do not show which host {url} is"));
        };

        let address = host.trim_matches(['[', ']']).parse::<IpAddr>().ok();
        let is_local = host == "localhost"
            || address.is_some_and(|address| {
                address.is_loopback() || address.is_unspecified() || self.addresses.contains(&address)
            });
        let when_api_down = match (self.api_ports.contains(&port), scheme) {
            // haproxy accepts a connection before it looks for a server.
            (_, "tcp") if self.ports.as_ref().is_some_and(|ports| ports.contains(&port)) => {
                ProbeResult::independent_of_api()
            }
            (true, _) => ProbeResult::Fails(Some(0)),
            (false, _) => {
                ProbeResult::Unknown(format!("the files do not show whether {url} needs an API server"))
            }
        };

        let probe = match &self.ports {
            Some(ports) if !ports.contains(&port) && (is_local || address.is_some()) => {
                let reason = format!("it checks port {port}, where haproxy does not listen");
                Probe::same_for_all_faults(&ProbeResult::Passes(reason))
            }
            _ if !is_local => unknown_probe(format!("the files do not show whether {host} is this balancer")),
            None => {
                unknown_probe(format!("without its haproxy.cfg, it is unknown what listens on port {port}"))
            }
            Some(_) => Probe { when_hung, ..Probe::process_check() },
        };
        Probe { when_api_down, ..probe }
    }
}

/// Splits a command into words and removes their quotes.
pub(super) fn split_words(command: &str) -> Vec<String> {
    command.split_whitespace().map(|word| word.replace(['"', '\''], "")).collect()
}

fn is_url(word: &str) -> bool {
    word.contains("://") || word.starts_with("localhost") || word.starts_with("127.0.0.1")
}

/// Returns an option's value, in any of the forms `--max-time 2`, `--max-time=2`, `-m 2`, `-m2` and `-sm 2`.
/// `short` is the option's letter, or `NO_SHORT_OPTION`.
fn option_value<'a>(args: &'a [String], names: &[&str], short: char) -> Option<&'a str> {
    args.iter().enumerate().find_map(|(index, word)| {
        let next_arg = || args.get(index + 1).map(String::as_str);
        let short_options = word.strip_prefix('-').filter(|rest| !rest.starts_with('-'));
        match (word.split_once('='), short_options.and_then(|rest| rest.split_once(short))) {
            _ if names.contains(&word.as_str()) => next_arg(),
            (Some((name, value)), _) if names.contains(&name) => Some(value),
            (_, Some((_, ""))) => next_arg(),
            (_, Some((_, value))) if value.starts_with(|c: char| c.is_ascii_digit()) => Some(value),
            _ => None,
        }
    })
}

/// Parses seconds such as `2`, `0.8` or `2s` into milliseconds.
fn parse_seconds_as_ms(text: &str) -> Option<u32> {
    let seconds: f64 = text.trim_end_matches('s').parse().ok()?;
    if !(0.0..=86_400.0).contains(&seconds) {
        return None;
    }
    Some(crate::timing::round_ms(seconds * 1000.0))
}

/// Parses a duration such as `800ms` or `2s` into milliseconds.
fn parse_duration_ms(text: &str) -> Option<u32> {
    text.strip_suffix("ms").map_or_else(|| parse_seconds_as_ms(text), |text| text.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn evaluate(command: &str) -> Option<(ProbeResult, ProbeResult)> {
        let host = HostInfo {
            ports: Some(vec![6443]),
            api_ports: vec![6443],
            addresses: vec!["10.0.0.9".parse().unwrap()],
        };
        Probe::from_command(command, &host).map(|probe| (probe.when_killed, probe.when_hung))
    }

    #[test]
    fn a_process_check_misses_a_hung_haproxy() {
        for command in ["killall -0 haproxy", "/usr/bin/pidof haproxy", "systemctl is-active --quiet haproxy"]
        {
            let (killed, hung) = evaluate(command).unwrap();
            assert_eq!(killed, ProbeResult::Fails(Some(0)), "{command}");
            assert!(matches!(hung, ProbeResult::Passes(_)), "{command}");
        }
        assert!(matches!(evaluate("pidof nginx").unwrap().0, ProbeResult::Passes(_)));
    }

    #[test]
    fn a_request_fails_immediately_or_at_its_timeout() {
        for (command, timeout_ms) in [
            ("curl -sfk --max-time 2 https://localhost:6443/healthz", Some(2000)),
            ("curl -sm1 https://127.0.0.1:6443", Some(1000)),
            ("timeout 3 curl -k https://10.0.0.9:6443/", Some(3000)),
            ("curl -k https://localhost:6443/", None),
            ("/usr/local/bin/ha-vipcheck --url https://[::1]:6443/readyz --timeout 500ms", Some(500)),
        ] {
            assert_eq!(
                evaluate(command),
                Some((ProbeResult::Fails(Some(0)), ProbeResult::Fails(timeout_ms))),
                "{command}"
            );
        }
    }

    #[test]
    fn ha_vipcheck_detects_faults_according_to_its_options() {
        let vipcheck = |options: &str| evaluate(&format!("ha-vipcheck {options}")).unwrap();
        assert_eq!(
            vipcheck("--haproxy-socket /s --backend b"),
            (ProbeResult::Fails(Some(0)), ProbeResult::Fails(Some(800)))
        );
        assert!(matches!(vipcheck("--pidfile /run/haproxy.pid").1, ProbeResult::Passes(_)));
        assert!(matches!(vipcheck("--track-age /run/vip.track --max-age 3s").0, ProbeResult::Passes(_)));
    }

    #[test]
    fn a_check_of_another_target_misses_the_fault() {
        assert!(matches!(evaluate("curl -k https://localhost:8443/").unwrap().0, ProbeResult::Passes(_)));
        assert!(matches!(evaluate("curl -k https://10.0.0.7:6443/").unwrap().0, ProbeResult::Unknown(_)));
        assert!(matches!(evaluate("nc -z localhost 6443").unwrap().1, ProbeResult::Passes(_)));
        let without_config =
            Probe::from_command("curl -k https://localhost:6443/", &HostInfo::default()).unwrap();
        assert!(
            matches!(without_config.when_killed, ProbeResult::Unknown(_)),
            "the owner of the port is unknown"
        );
        assert_eq!(evaluate("/etc/keepalived/check.sh"), None);
    }
}
