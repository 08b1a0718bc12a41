//! Options of `plan` and `run`, and construction of a [`Drill`] from them.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use cli::{Context, Error, Input, MetricsArgs, Result};
use cluster_records::{Drill as DrillSummary, DrillRun, PredictedMs, Prediction};
use connection::probe::{LoadConfig, Target, Trust};
use process::StopSignal;

use crate::argv::Argv;
use crate::health::{Cancellation, HealthCheck};
use crate::holder::Node;
use crate::lab::{Lab, NodePrefix, has_node_placeholder, ip_address};
use crate::measure::{duration_ms, matches_prediction, summarize_spread};
use crate::run::Drill;
use crate::scenario::{Commands, Scenario};

const MAX_LAB_FILE_BYTES: u64 = 1 << 20;

const MAX_CONCURRENT_CLIENTS: u32 = 1024;

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Options {
    /// The scenario: what to break
    #[arg(value_name = "SCENARIO", default_value = "custom")]
    pub(crate) scenario: Scenario,
    /// URL to request, at the virtual address
    #[arg(long, value_name = "URL")]
    target: String,
    /// Trust the CA certificates in FILE (PEM)
    #[arg(long, visible_alias = "ca-file", value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// Do not verify certificates
    #[arg(long, conflicts_with = "cacert")]
    insecure: bool,
    /// Expect a certificate for NAME instead of the URL's host
    #[arg(long, value_name = "NAME")]
    server_name: Option<String>,
    /// HTTP statuses that count as good answers
    #[arg(long, value_name = "STATUS", value_delimiter = ',', default_value = "200")]
    expect: Vec<u16>,

    /// Read nodes and commands from a lab file (see Files)
    #[arg(long, value_name = "FILE", help_heading = "Where")]
    lab: Option<Input>,
    /// Run commands on NODE with PREFIX, such as lb1='ssh lb1'; may be repeated
    #[arg(long, value_name = "NODE=PREFIX", help_heading = "Where")]
    via: Vec<NodePrefix>,
    /// Break NODE instead of the holder of the address
    #[arg(long, value_name = "NODE", help_heading = "Where")]
    node: Option<String>,
    /// Command that prints a node's addresses [default: {via} ip -json address]
    #[arg(long, value_name = "CMD", help_heading = "Where")]
    holder_cmd: Option<Argv>,
    /// Command that must succeed before and after each run
    #[arg(long, value_name = "CMD", help_heading = "Where")]
    ready_cmd: Option<Argv>,
    /// Command to run before the measurement
    #[arg(long, value_name = "CMD", requires = "inject", help_heading = "Where")]
    prepare: Option<Argv>,
    /// Command that breaks something; runs here unless it starts with {via}
    #[arg(long, value_name = "CMD", requires = "heal", help_heading = "Where")]
    inject: Option<Argv>,
    /// Command that repairs it, harmless if nothing is broken; `true` if none is needed
    #[arg(long, value_name = "CMD", requires = "inject", help_heading = "Where")]
    heal: Option<Argv>,

    /// New clients per second
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1000), help_heading = "How")]
    rate: u32,
    /// Time limit for each client's request
    #[arg(long, value_name = "TIME", default_value = "300ms", help_heading = "How")]
    deadline: cli::Duration,
    /// How long to send clients, not counting the command that injects the fault
    #[arg(long, value_name = "TIME", default_value = "10s", help_heading = "How")]
    duration: cli::Duration,
    /// When to break something, after the first client
    #[arg(long, value_name = "TIME", default_value = "1500ms", help_heading = "How")]
    at: cli::Duration,
    /// Number of runs
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1000), help_heading = "How")]
    pub(crate) runs: u32,
    /// Also keep N long-lived connections open
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=200), help_heading = "How")]
    long_lived: u32,
    /// Keep every CPU of this machine busy during the run
    #[arg(long, help_heading = "How")]
    stress: bool,
    /// How often to ask every node whether it holds the address
    #[arg(long, value_name = "TIME", default_value = "100ms", help_heading = "How")]
    sample: cli::Duration,
    /// How long to wait until all is well, before and after each run
    #[arg(long, value_name = "TIME", default_value = "60s", help_heading = "How")]
    settle_timeout: cli::Duration,
    /// Time limit for all runs together; then repair and end
    #[arg(long, value_name = "TIME", default_value = "30m", help_heading = "How")]
    timeout: cli::Duration,

    /// Compare with the predictions in FILE, as lb-render prints them
    #[arg(long, value_name = "FILE", help_heading = "What counts")]
    predictions: Option<Input>,
    /// Accept a result within TIME of the prediction
    #[arg(long, value_name = "TIME", default_value = "80ms", help_heading = "What counts")]
    tolerance: cli::Duration,
    /// Fail (status 1) if an outage is longer, or does not end within its run
    #[arg(long, value_name = "TIME", help_heading = "What counts")]
    max_outage: Option<cli::Duration>,
    /// Fail (status 1) if two nodes hold the address for longer
    #[arg(long, value_name = "TIME", help_heading = "What counts")]
    max_duplicate: Option<cli::Duration>,
    /// Fail (status 1) if more than N clients of a run get no good answer
    #[arg(long, value_name = "N", help_heading = "What counts")]
    max_failed: Option<u64>,
    /// Write a record for each client to FILE
    #[arg(long, value_name = "FILE", help_heading = "What counts")]
    pub(crate) raw: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) metrics: MetricsArgs,
}

impl Options {
    pub(crate) fn build_drill(&self) -> Result<Drill> {
        let load_config = self.load_config()?;
        let target = self.target()?;
        let vip = target.addresses()[0].ip();
        let lab = self.lab()?;
        if self.max_duplicate.is_some() && lab.nodes.is_empty() {
            return Err(usage_error("--max-duplicate needs nodes to ask: --via or --lab"));
        }

        let commands = self.commands(&lab)?;
        if lab.nodes.is_empty() && has_node_placeholder(&commands) {
            let message = format!("{} needs a node, and none is given", self.scenario.name());
            return Err(usage_error(message).hint("name the nodes: --via lb1='ssh lb1', or --lab"));
        }

        let nodes = lab.nodes.keys().map(|name| {
            let address_command = lab.expand(&lab.address, Some(name)).map_err(usage_error)?;
            Ok(Node { name: name.clone(), address_command })
        });
        let nodes = nodes.collect::<Result<Vec<_>>>()?;
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let health = HealthCheck {
            target,
            expected_statuses: self.expect.clone(),
            request_timeout: load_config.timeout,
            vip,
            nodes,
            ready_command: lab.ready.clone(),
        };

        let cancellation = Cancellation {
            stop: StopSignal::on_signals().unavailable("watching for signals")?,
            deadline: Instant::now() + *self.timeout,
        };

        Ok(Drill {
            scenario: self.scenario.name(),
            commands,
            lab,
            node: self.node.clone(),
            health,
            cancellation,
            settle_timeout: *self.settle_timeout,
            load_config,
            inject_after: *self.at,
            duration: *self.duration,
            holder_poll_interval: (*self.sample).max(Duration::from_millis(10)),
            long_lived_connections: self.long_lived,
            stress_threads: if self.stress { u32::try_from(cores).unwrap_or(1) } else { 0 },
        })
    }

    /// Reads this scenario's prediction from `--predictions`, if there is one.
    pub(crate) fn read_prediction(&self) -> Result<Option<PredictedMs>> {
        let Some(input) = &self.predictions else { return Ok(None) };
        for record in input.records::<serde_json::Value>()? {
            let record = record?;
            if record["record"] != "prediction" || record["case"] != self.scenario.name() {
                continue;
            }

            let prediction: Prediction = serde_json::from_value(record)
                .invalid(format!("reading {input}: prediction of {}", self.scenario.name()))?;

            // Skip predictions for other VIPs.
            if let Some(outcome) = &prediction.fate
                && !has_address(&outcome.vips, self.target()?.addresses()[0].ip())
            {
                continue;
            }
            if prediction.unknown {
                cli::warn(format!("{input} does not predict {}: {}", self.scenario.name(), prediction.why));
                return Ok(None);
            }
            return Ok(Some(PredictedMs { min: prediction.min_ms, max: prediction.max_ms }));
        }

        cli::verbose(format!("{input} has no prediction for {}", self.scenario.name()));
        Ok(None)
    }

    /// Returns whether `run` met every objective, or `None` if none is set.
    fn meets_objectives(&self, run: &DrillRun) -> Option<bool> {
        let has_recovered = run.recover_ms.is_some() || run.failed == run.failed_before;
        let outage_met = self.max_outage.map(|max| has_recovered && run.outage_ms <= duration_ms(*max));
        let duplicate_met =
            self.max_duplicate.map(|max| run.duplicate_ms.is_some_and(|time| time <= duration_ms(*max)));
        let failures_met = self.max_failed.map(|max| run.failed <= max);
        [outage_met, duplicate_met, failures_met]
            .into_iter()
            .flatten()
            .reduce(|all_met, is_met| all_met && is_met)
    }

    /// Summarizes all runs. `error` takes precedence over a missed objective.
    pub(crate) fn summary(
        &self,
        scenario: &str,
        predicted: Option<PredictedMs>,
        completed_runs: &[DrillRun],
        error: Option<&str>,
    ) -> DrillSummary {
        let outage = summarize_spread(completed_runs.iter().map(|run| run.outage_ms));
        let objective_met = completed_runs
            .iter()
            .filter_map(|run| self.meets_objectives(run))
            .reduce(|all_met, is_met| all_met && is_met);

        DrillSummary {
            scenario: scenario.to_owned(),
            runs: u32::try_from(completed_runs.len()).unwrap_or(u32::MAX),
            outage_ms: outage,
            #[expect(clippy::cast_precision_loss, reason = "clients of a run are fewer than 2^52")]
            failed: summarize_spread(completed_runs.iter().map(|run| run.failed as f64)),
            duplicate_ms_max: completed_runs.iter().filter_map(|run| run.duplicate_ms).max_by(f64::total_cmp),
            predicted_ms: predicted,
            prediction_met: outage
                .zip(predicted)
                .map(|(outage, predicted)| matches_prediction(outage.median, predicted, *self.tolerance)),
            objective_met,
            error: error.or((objective_met == Some(false)).then_some("objective")).map(str::to_owned),
        }
    }

    fn load_config(&self) -> Result<LoadConfig> {
        let pace =
            LoadConfig { rate: self.rate, timeout: *self.deadline, expected_statuses: self.expect.clone() };
        if *self.at >= *self.duration {
            return Err(usage_error("--at is after --duration: the fault would come after the measurement"));
        }
        if pace.workers() > MAX_CONCURRENT_CLIENTS || self.deadline.is_zero() {
            return Err(usage_error(format!(
                "--rate {} with --deadline {} is 0 or more than {MAX_CONCURRENT_CLIENTS} clients at once",
                self.rate, self.deadline
            )));
        }

        Ok(pace)
    }

    fn target(&self) -> Result<Target> {
        let trust = match &self.cacert {
            Some(file) => Trust::ca_file(file).context("reading --cacert")?,
            None if self.insecure || !self.target.starts_with("https:") => Trust::Insecure,
            None => {
                let hint = "the cluster's CA is in /etc/kubernetes/pki/ca.crt on a control plane";
                return Err(usage_error("an https --target needs --cacert FILE (or --insecure)").hint(hint));
            }
        };
        let deadline = Instant::now() + *self.timeout;
        Target::new(&self.target, &trust, self.server_name.as_deref(), deadline).context("reading --target")
    }

    fn lab(&self) -> Result<Lab> {
        let mut lab = match &self.lab {
            Some(input) => input.parse_json(MAX_LAB_FILE_BYTES, |text| serde_json::from_slice(text))?,
            None => Lab { address: ip_address(), ..Lab::default() },
        };
        lab.nodes.extend(self.via.iter().map(|via| (via.node.clone(), via.prefix.clone())));

        let mut errors = lab.validation_errors();
        let unknown_node = self.node.iter().filter(|node| !lab.nodes.contains_key(*node));
        errors.extend(unknown_node.map(|node| format!("--node {node}: no --via and no lab file names it")));
        if !errors.is_empty() {
            return Err(Error::invalid_all("reading nodes and commands", errors));
        }
        if let Some(Argv(argv)) = &self.holder_cmd {
            lab.address.clone_from(argv);
        }

        if let Some(Argv(argv)) = &self.ready_cmd {
            lab.ready = Some(argv.clone());
        }
        Ok(lab)
    }

    fn commands(&self, lab: &Lab) -> Result<Commands> {
        let argv = |option: &Option<Argv>| option.clone().map(|Argv(argv)| argv);
        if self.inject.is_some() {
            let prepare = argv(&self.prepare);
            let inject = argv(&self.inject);
            let heal = argv(&self.heal);
            return Ok(Commands { prepare, inject, heal });
        }

        let commands =
            lab.scenarios.get(&self.scenario).cloned().or_else(|| self.scenario.systemd_commands());
        commands.ok_or_else(|| {
            let name = self.scenario.name();
            usage_error(format!("no commands given to break and heal {name}"))
                .hint("give --inject and --heal, or a --lab file that has the scenario")
        })
    }
}

/// Returns whether one of the VIPs, which may have a prefix length, is this address.
fn has_address(vips: &[String], address: IpAddr) -> bool {
    vips.iter().filter_map(|vip| vip.split('/').next()?.parse::<IpAddr>().ok()).any(|vip| vip == address)
}

fn usage_error(message: impl std::fmt::Display) -> Error {
    Error::invalid("reading arguments", message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vips_are_compared_as_addresses() {
        let has = |vip: &str, address: &str| has_address(&[vip.to_owned()], address.parse().unwrap());
        assert!(has("10.0.0.1", "10.0.0.1") && has("10.0.0.1/24", "10.0.0.1") && has("FD00:0::1", "fd00::1"));
        assert!(
            !has("10.0.0.1", "10.0.0.10") && !has("10.0.0.1", "110.0.0.1") && !has("fd00::1", "fd00::10")
        );
    }
}
