//! `--walk`: prints the raw values of an OID subtree.

use std::ops::ControlFlow;
use std::time::{Instant, SystemTime};

use cli::{Answer, Context, Out};
use metric_options::ScrapeTarget;
use monitoring_records::{Scrape, SnmpValue};
use snmp::agent::{Agent, Result};
use snmp::{Oid, VarBind};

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
        let walk_result = open_agent(machine).and_then(|mut agent| {
            let walk_result = walk_subtree(&mut agent, root, &mut |binding| {
                scrape.metrics += 1;
                out.emit(&SnmpValue { target: machine.name.clone(), variable: binding.into() })
            });
            scrape.requests = agent.requests();
            walk_result
        });

        let failure = match walk_result {
            Ok(output_result) => output_result.map(|()| None)?,
            Err(error) => Some(error),
        };
        scrape.complete = failure.is_none();
        scrape.error = failure.as_ref().map(|error| error.code.to_owned());
        scrape.why = failure.as_ref().map(ToString::to_string);
        scrape.elapsed_ms = u64::try_from(started_at.elapsed().as_millis()).unwrap_or(u64::MAX);

        scrape.time = cli::rfc3339(SystemTime::now()).to_string();
        out.emit(&scrape)?;
        out.flush()?;
        if let Some(error) = failure {
            all_complete = false;
            let error_result: cli::Result = Err(error).context(format!("asking {}", machine.name));
            if machines.len() == 1 && scrape.metrics == 0 {
                return error_result;
            }
            for error in &error_result.err() {
                cli::warn(error.to_string());
            }
        }

        if out.is_closed() {
            break;
        }
    }

    Ok(Answer::from(all_complete))
}

/// Prints the values under `root`, or the value of `root` itself if it is a leaf. The inner result is that of
/// `print`.
fn walk_subtree(
    agent: &mut Agent,
    root: &Oid,
    print: &mut dyn FnMut(&VarBind) -> cli::Result<()>,
) -> Result<cli::Result<()>> {
    let mut output_result = Ok(());
    let mut walk_result = Ok(());
    let mut has_values = false;
    agent.walk(std::slice::from_ref(root), &mut |_, value| {
        match value {
            Ok(binding) => {
                has_values = true;
                output_result = print(&binding);
            }
            Err(error) => walk_result = Err(error),
        }
        if output_result.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;

    walk_result?;
    if !has_values {
        for value in agent.get(std::slice::from_ref(root))? {
            let binding = VarBind { oid: root.clone(), value: value? };
            if binding.value.is_present() {
                output_result = print(&binding);
            }
        }
    }
    Ok(output_result)
}
