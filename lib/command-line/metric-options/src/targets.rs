//! Selects the targets to scrape.

use std::collections::{BTreeMap, BTreeSet};

use cli::{Error, Input, Result};
use records::HostEntry;
use scraping::ScrapeTarget;
use scraping::logins::{self, TargetLogin};
use serde_json::Value;

/// The options that name the targets to scrape.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Target options")]
pub struct ScrapeTargetArgs {
    /// Machine to read; NAME is its name in the records [default: its address]
    #[arg(id = "target", long, value_name = "[NAME=]ADDRESS")]
    named: Vec<ScrapeTarget>,
    /// Read the machines from FILE: output of `inventory nodes`, or lines with `name` and `address`
    #[arg(id = "targets_from", long = "targets-from", value_name = "FILE")]
    from: Option<Input>,
    #[command(flatten)]
    platform: platform_options::PlatformArgs,
    /// Logins of single machines, by name or address; they take precedence over the options
    #[arg(long, value_name = "FILE")]
    logins: Option<Input>,
    /// Number of machines to read at the same time; each gets the whole --timeout
    #[arg(long, value_name = "N", default_value = "64", value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub jobs: u16,
}

impl ScrapeTargetArgs {
    /// Returns all targets from the options. `address_for` gives the address of an inventory host; hosts
    /// without one are skipped with a warning.
    ///
    /// # Errors
    /// Fails if there are no targets, two have the same name, or the records or logins cannot be read.
    pub fn resolve(&self, address_for: impl Fn(&HostEntry) -> Option<String>) -> Result<Vec<ScrapeTarget>> {
        let mut targets = self.named.clone();
        let mut hosts_without_address = Vec::new();
        let platform =
            if self.named.is_empty() && self.from.is_none() { self.platform.document()? } else { None };
        let mut add_host = |host: HostEntry, targets: &mut Vec<ScrapeTarget>| -> Result<()> {
            let Some(address) = address_for(&host) else {
                hosts_without_address.push(host.name);
                return Ok(());
            };
            let login = host.bmc.as_ref().map(TargetLogin::from_bmc).transpose();
            let login =
                login.map_err(|reason| Error::invalid(format!("reading host {}", host.name), reason))?;
            targets.push(ScrapeTarget { name: host.name, address, login: login.unwrap_or_default() });
            Ok(())
        };

        if let Some(platform) = platform {
            for host in platform.host_entries() {
                add_host(host, &mut targets)?;
            }
        }

        if let Some(input) = &self.from {
            for (record_number, row) in (1..).zip(input.records::<Value>()?) {
                let row = row?;
                let host = if row["record"] == "host" {
                    Some(serde_json::from_value::<HostEntry>(row.clone()))
                } else {
                    None
                };
                match (host, row["name"].as_str(), row["address"].as_str()) {
                    (Some(Ok(host)), ..) => add_host(host, &mut targets)?,
                    (_, Some(name), Some(address)) => {
                        targets.push(ScrapeTarget::new(name, address));
                    }
                    _ => {
                        let reason =
                            format!("record {record_number} is not a host: it has no `name` and `address`");
                        return Err(Error::invalid(format!("reading {input}"), reason));
                    }
                }
            }
        }

        if !hosts_without_address.is_empty() {
            cli::warn(format!(
                "not asked, since they have no address for it: {}",
                hosts_without_address.join(", ")
            ));
        }

        let mut seen_names = BTreeSet::new();
        if let Some(duplicate) = targets.iter().find(|target| !seen_names.insert(&target.name)) {
            let reason = format!("two machines are named {}", duplicate.name);
            return Err(Error::invalid("reading the targets", reason)
                .hint("give them names with --target NAME=ADDRESS"));
        }
        if targets.is_empty() {
            let hint = "use --target ADDRESS, or inventory nodes platform.yaml | … --targets-from -";
            return Err(Error::invalid("reading the targets", "no machine given").hint(hint));
        }

        if let Some(input) = &self.logins {
            let mut logins = input.parse_document(logins::parse)?;
            for login in logins.values_mut() {
                input.locate_secrets(login);
            }
            let unlisted = apply_logins(&logins, &mut targets);
            if !unlisted.is_empty() {
                cli::verbose(format!("reading {input}: no entry for {}", unlisted.join(", ")));
            }
        }

        Ok(targets)
    }
}

/// Gives each target the entry of its name, or else of its address. Returns the names of those without one.
fn apply_logins(logins: &BTreeMap<String, TargetLogin>, targets: &mut [ScrapeTarget]) -> Vec<String> {
    let mut unlisted = Vec::new();
    for target in targets {
        match logins.get(&target.name).or_else(|| logins.get(&target.address)) {
            Some(login) => target.login = login.clone().or(std::mem::take(&mut target.login)),
            None => unlisted.push(target.name.clone()),
        }
    }
    unlisted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_found_by_name_then_address_and_overrides_the_record() {
        let text = "version: 1\ntargets: {a: {user: by-name}, 10.0.0.1: {user: by-address}}";
        let password = Some("env:A".parse().unwrap());
        let mut targets = [("a", "10.0.0.1"), ("b", "10.0.0.1"), ("c", "10.0.0.3")]
            .map(|(name, address)| ScrapeTarget::new(name, address));
        targets[0].login =
            TargetLogin { user: Some("record".into()), password: password.clone(), ..TargetLogin::default() };
        assert_eq!(apply_logins(&logins::parse(text).unwrap(), &mut targets), ["c"]);
        assert_eq!(
            targets.each_ref().map(|target| target.login.user.as_deref()),
            [Some("by-name"), Some("by-address"), None]
        );
        assert_eq!((&targets[0].login.password, &targets[1].login.password), (&password, &None));
    }

    #[test]
    fn parses_a_target_with_an_optional_name() {
        let target = |text: &str| text.parse::<ScrapeTarget>().map(|target| (target.name, target.address));
        assert_eq!(target("10.0.0.1:8443").unwrap().0, "10.0.0.1:8443");
        assert_eq!(target("cp1=10.0.0.1").unwrap(), ("cp1".into(), "10.0.0.1".into()));
        for bad in ["", "=10.0.0.1", "cp1=", "a b"] {
            assert!(target(bad).is_err(), "{bad}");
        }
    }
}
