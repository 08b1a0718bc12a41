//! Hooks: commands that run on VRRP events.

use std::process::Command;
use std::str::FromStr;
use std::time::Duration;

use cluster_records::{VrrpEvent, VrrpState};
use process::{ProcessExit, RunOptions};

/// A command, and the VRRP state that triggers it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hook {
    /// The triggering state; `None` matches every state.
    trigger: Option<VrrpState>,
    argv: Vec<String>,
}

impl FromStr for Hook {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let syntax_error = || format!("`{text}` is not STATE=COMMAND, such as MASTER=/etc/keepalived/master");
        let (state, command) = text.split_once('=').ok_or_else(syntax_error)?;
        let trigger = match state {
            "ANY" => None,
            state => Some(
                balancer::keepalived::parse_state(state)
                    .ok_or_else(|| format!("`{state}` is not a keepalived state"))?,
            ),
        };
        let argv: Vec<String> = command.split_whitespace().map(str::to_owned).collect();
        if argv.is_empty() { Err(syntax_error()) } else { Ok(Self { trigger, argv }) }
    }
}

impl Hook {
    pub(crate) fn matches(&self, event: &VrrpEvent) -> bool {
        self.trigger.is_none_or(|trigger| trigger == event.to)
    }

    /// Runs the command with `event` in its environment. `Err` describes the failure.
    pub(crate) fn run(&self, event: &VrrpEvent, timeout: Duration) -> Result<(), String> {
        let [program, arguments @ ..] = &self.argv[..] else { return Ok(()) };
        let output = process::run(
            Command::new(program).args(arguments).envs(environment(event)),
            &RunOptions { max_output_bytes: 4096, ..RunOptions::with_timeout(timeout) },
        );
        let output = output.map_err(|error| error.to_string())?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        let stderr = stderr.lines().next().map_or_default(|line| format!(": {line}"));

        match output.exit {
            ProcessExit::Code(0) => Ok(()),
            ProcessExit::Code(code) => Err(format!("{program}: status {code}{stderr}")),
            ProcessExit::Signal(signal) => Err(format!("{program}: ended by signal {signal}{stderr}")),
            ProcessExit::TimedOut => {
                Err(format!("{program}: still running after {} ms{stderr}", timeout.as_millis()))
            }
        }
    }
}

fn environment(event: &VrrpEvent) -> [(&'static str, String); 7] {
    let scope = serde_json::to_value(event.scope).ok();
    [
        ("VRRP_SCOPE", scope.and_then(|scope| scope.as_str().map(str::to_owned)).unwrap_or_default()),
        ("VRRP_NAME", event.name.clone()),
        ("VRRP_STATE", balancer::keepalived::state_name(event.to).to_owned()),
        ("VRRP_FROM", event.from.map_or_default(balancer::keepalived::state_name).to_owned()),
        ("VRRP_PRIORITY", event.priority.map_or_default(|priority| priority.to_string())),
        ("VRRP_FLAP", u8::from(event.flap).to_string()),
        ("VRRP_TIME", event.time.clone()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_the_command_only_at_whitespace() {
        let hook: Hook = "MASTER=/bin/x  -a 'b c'\t$(d)".parse().unwrap();
        assert_eq!(hook.trigger, Some(VrrpState::Master));
        assert_eq!(hook.argv, ["/bin/x", "-a", "'b", "c'", "$(d)"]);
    }

    #[test]
    fn rejects_malformed_hooks() {
        for text in ["", "MASTER", "MASTER=", "MASTER= ", "master=/bin/x", "=/bin/x"] {
            assert!(text.parse::<Hook>().is_err(), "{text}");
        }
    }
}
