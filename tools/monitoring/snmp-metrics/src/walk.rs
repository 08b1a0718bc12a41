//! `--walk`: prints the raw values of an OID subtree.

use std::ops::ControlFlow;
use std::time::{Instant, SystemTime};

use cli::{Answer, Context, Out};
use metric_options::ScrapeTarget;
use monitoring_records::{Scrape, SnmpValue};
use snmp::agent::{Agent, Error, Result};
use snmp::{Oid, VarBind};

/// The reason why a walk has ended early.
enum WalkError {
    /// The machine has failed. The others are still walked.
    Agent(Error),
    /// A value could not be printed, which ends the run.
    Output(cli::Error),
}

impl From<Error> for WalkError {
    fn from(error: Error) -> Self {
        Self::Agent(error)
    }
}

/// Walks the machines in turn and prints values as they arrive. Succeeds if every walk completed.
pub(crate) fn walk_all(
    machines: &[ScrapeTarget],
    root: &Oid,
    open_agent: impl Fn(&ScrapeTarget) -> Result<Agent>,
    out: &mut Out,
) -> cli::Result {
    let mut all_complete = true;
    for machine in machines {
        let started_at = Instant::now();
        let mut scrape = Scrape { target: machine.name.clone(), source: "snmp".into(), ..Scrape::default() };
        let outcome = match walk_machine(machine, root, &open_agent, &mut scrape, out) {
            Ok(()) => Ok(()),
            Err(WalkError::Agent(error)) => Err(error),
            Err(WalkError::Output(error)) => return Err(error),
        };

        finish_scrape(&mut scrape, outcome.as_ref().err(), started_at);
        out.emit(&scrape)?;
        out.flush()?;

        if let Err(error) = outcome.context(format!("asking {}", machine.name)) {
            if machines.len() == 1 && scrape.metrics == 0 {
                return Err(error);
            }
            cli::warn(error.to_string());
            all_complete = false;
        }

        if out.is_closed() {
            break;
        }
    }

    Ok(Answer::from(all_complete))
}

fn finish_scrape(scrape: &mut Scrape, failure: Option<&Error>, started_at: Instant) {
    scrape.complete = failure.is_none();
    scrape.error = failure.map(|error| error.code.to_owned());
    scrape.why = failure.map(ToString::to_string);
    scrape.elapsed_ms = u64::try_from(started_at.elapsed().as_millis()).unwrap_or(u64::MAX);
    scrape.time = cli::rfc3339(SystemTime::now()).to_string();
}

/// Prints the values of one machine. It counts them and the requests in `scrape`, also if it fails.
fn walk_machine(
    machine: &ScrapeTarget,
    root: &Oid,
    open_agent: impl Fn(&ScrapeTarget) -> Result<Agent>,
    scrape: &mut Scrape,
    out: &mut Out,
) -> std::result::Result<(), WalkError> {
    let mut agent = open_agent(machine)?;
    let result = walk_subtree(&mut agent, root, |binding| {
        scrape.metrics += 1;
        out.emit(&SnmpValue { target: machine.name.clone(), variable: binding.into() })
    });
    scrape.requests = agent.requests();
    result
}

/// Prints the values under `root`, or the value of `root` itself if it is a leaf.
fn walk_subtree(
    agent: &mut Agent,
    root: &Oid,
    mut print: impl FnMut(&VarBind) -> cli::Result<()>,
) -> std::result::Result<(), WalkError> {
    let roots = std::slice::from_ref(root);
    let mut has_values = false;
    let mut agent_error = None;
    let mut output_error = None;
    agent.walk(roots, &mut |_, value| {
        match value {
            Ok(binding) => {
                has_values = true;
                output_error = print(&binding).err();
            }
            Err(error) => agent_error = Some(error),
        }
        if output_error.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;

    if let Some(error) = agent_error {
        return Err(WalkError::Agent(error));
    }
    if let Some(error) = output_error {
        return Err(WalkError::Output(error));
    }
    if has_values {
        return Ok(());
    }

    // A walk does not return its root.
    for value in agent.get(roots)? {
        let binding = VarBind { oid: root.clone(), value: value? };
        if binding.value.is_present() {
            print(&binding).map_err(WalkError::Output)?;
        }
    }
    Ok(())
}
