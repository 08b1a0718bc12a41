//! Fault scenarios, and their default commands for hosts with systemd.

use clap::ValueEnum;
use serde::Deserialize;

/// The fault to inject. `lb-render` uses the same names for the cases of its predictions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Scenario {
    /// Nothing, to measure the influence of the machine and the clients
    None,
    /// keepalived is stopped on the holder
    KeepalivedStopped,
    /// keepalived and its children are killed; the address stays on the node
    KeepalivedKilled,
    /// haproxy is killed on the holder
    HaproxyKilled,
    /// haproxy hangs on the holder, with its sockets open
    HaproxyHung,
    /// The holder loses power
    HostKilled,
    /// The holder's cable is pulled
    Carrier,
    /// The holder is cut off, but its link stays up
    Partition,
    /// An API server is killed
    ApiKilled,
    /// An API server is cut off
    ApiSilent,
    /// An API server answers 500
    #[serde(rename = "api-500")]
    #[value(name = "api-500")]
    Api500,
    /// haproxy is reloaded on the holder
    Reload,
    /// A node that was down comes back
    Failback,
    /// Whatever --inject does
    Custom,
}

/// The commands of a scenario, with `{via}` and `{node}` not yet expanded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Commands {
    /// Command that runs before the measurement. `failback` uses it to stop keepalived.
    #[serde(default)]
    pub(crate) prepare: Option<Vec<String>>,
    /// Command that injects the fault.
    pub(crate) inject: Option<Vec<String>>,
    /// Command that repairs the fault. It must be harmless if nothing is broken.
    #[serde(default)]
    pub(crate) heal: Option<Vec<String>>,
}

impl Scenario {
    pub(crate) fn name(self) -> String {
        self.to_possible_value().map_or_default(|value| value.get_name().to_owned())
    }

    /// Returns the commands for hosts where systemd manages haproxy and keepalived, or `None` if they depend
    /// on the site (which switch, which API server).
    pub(crate) fn systemd_commands(self) -> Option<Commands> {
        let systemctl = |args: &str| {
            let args = ["{via}", "systemctl"].into_iter().chain(args.split(' '));
            Some(args.map(str::to_owned).collect())
        };
        let commands = |inject, heal| Commands { prepare: None, inject, heal };

        Some(match self {
            Self::None => Commands::default(),
            Self::KeepalivedStopped => commands(systemctl("stop keepalived"), systemctl("start keepalived")),
            Self::KeepalivedKilled => {
                commands(systemctl("kill --signal=KILL keepalived"), systemctl("restart keepalived"))
            }
            Self::HaproxyKilled => {
                commands(systemctl("kill --signal=KILL haproxy"), systemctl("start haproxy"))
            }
            Self::HaproxyHung => {
                commands(systemctl("kill --signal=STOP haproxy"), systemctl("kill --signal=CONT haproxy"))
            }
            Self::Reload => commands(systemctl("reload haproxy"), None),
            Self::Failback => Commands {
                prepare: systemctl("stop keepalived"),
                inject: systemctl("start keepalived"),
                heal: systemctl("start keepalived"),
            },
            Self::HostKilled
            | Self::Carrier
            | Self::Partition
            | Self::ApiKilled
            | Self::ApiSilent
            | Self::Api500
            | Self::Custom => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lab_file_and_command_line_use_the_same_scenario_names() {
        for scenario in Scenario::value_variants() {
            let parsed_scenario = serde_json::from_value(scenario.name().into());
            assert_eq!(parsed_scenario.ok(), Some(*scenario));
        }
    }

    #[test]
    fn every_systemd_fault_except_reload_has_a_repair_command() {
        let has_repair = |scenario: &Scenario| {
            scenario
                .systemd_commands()
                .is_none_or(|commands| commands.inject.is_some() == commands.heal.is_some())
        };
        let without_repair: Vec<_> =
            Scenario::value_variants().iter().filter(|scenario| !has_repair(scenario)).collect();
        assert_eq!(without_repair, [&Scenario::Reload]);
    }
}
