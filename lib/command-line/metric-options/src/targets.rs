//! Whom to ask.

use std::collections::BTreeSet;
use std::str::FromStr;

use cli::{Error, Input, Result};
use host_records::HostEntry;
use serde_json::Value;

/// The options that name the machines.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Target options")]
pub struct Targets {
    /// Machine to read; NAME is its name in the records [default: its address]
    #[arg(id = "target", long, value_name = "[NAME=]ADDRESS")]
    named: Vec<Target>,
    /// Read the machines from FILE: output of `inventory nodes`, or lines with `name` and `address`
    #[arg(id = "targets_from", long = "targets-from", value_name = "FILE")]
    from: Option<Input>,
    /// Number of machines to read at the same time
    #[arg(long, value_name = "N", default_value = "64", value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub jobs: u16,
}

/// A machine, and where it is asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// What records call it.
    pub name: String,
    /// Where it is asked: a host, perhaps with a port, or what else the command takes.
    pub address: String,
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        let (name, address) = text.split_once('=').unwrap_or((text, text));
        if name.is_empty() || address.is_empty() || text.chars().any(|c| c.is_control() || c == ' ') {
            return Err("use NAME=ADDRESS, or only the address".to_owned());
        }
        Ok(Self { name: name.to_owned(), address: address.to_owned() })
    }
}

impl Targets {
    /// All machines that are named. `address` finds that of a host; hosts without one are told.
    ///
    /// # Errors
    /// Fails if there are none, two have one name, or the records cannot be read.
    pub fn all(&self, address: impl Fn(&HostEntry) -> Option<String>) -> Result<Vec<Target>> {
        let mut all = self.named.clone();
        let mut without = Vec::new();
        if let Some(input) = &self.from {
            for (number, row) in (1..).zip(input.records::<Value>()?) {
                let row = row?;
                let host =
                    (row["record"] == "host").then(|| serde_json::from_value::<HostEntry>(row.clone()));
                match (host, row["name"].as_str(), row["address"].as_str()) {
                    (Some(Ok(host)), ..) => match address(&host) {
                        Some(address) => all.push(Target { name: host.name, address }),
                        None => without.push(host.name),
                    },
                    (_, Some(name), Some(address)) => {
                        all.push(Target { name: name.to_owned(), address: address.to_owned() });
                    }
                    _ => {
                        let why = format!("record {number} is not a host: it has no `name` and `address`");
                        return Err(Error::invalid(format!("reading {input}"), why));
                    }
                }
            }
        }
        if !without.is_empty() {
            cli::warn(format!("not asked, since they have no address for it: {}", without.join(", ")));
        }
        let mut names = BTreeSet::new();
        if let Some(twice) = all.iter().find(|target| !names.insert(&target.name)) {
            let why = format!("two machines are named {}", twice.name);
            return Err(
                Error::invalid("reading the targets", why).hint("give them names with --target NAME=ADDRESS")
            );
        }
        if all.is_empty() {
            let hint = "use --target ADDRESS, or inventory nodes platform.yaml | … --targets-from -";
            return Err(Error::invalid("reading the targets", "no machine given").hint(hint));
        }
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_may_have_a_name_of_its_own() {
        let target = |text: &str| text.parse::<Target>().map(|target| (target.name, target.address));
        assert_eq!(target("10.0.0.1:8443").unwrap().0, "10.0.0.1:8443");
        assert_eq!(target("cp1=10.0.0.1").unwrap(), ("cp1".into(), "10.0.0.1".into()));
        for bad in ["", "=10.0.0.1", "cp1=", "a b"] {
            assert!(target(bad).is_err(), "{bad}");
        }
    }
}
