//! Everything a machine has below a name, as it is.

use std::ops::ControlFlow;
use std::time::{Instant, SystemTime};

use cli::{Answer, Context, Out};
use metric_options::ScrapeTarget;
use monitoring_records::{Scrape, SnmpValue};
use snmp::{Oid, VarBind};
use snmp_agent::{Agent, AgentConfig, Result};

/// Walks one machine after the other, and prints values as they come. Yes if all were read to the end.
pub(crate) fn walk(
    machines: &[ScrapeTarget],
    below: &Oid,
    access: &AgentConfig,
    out: &mut Out,
) -> cli::Result {
    let mut well = true;
    for machine in machines {
        let began = Instant::now();
        let mut scrape = Scrape { target: machine.name.clone(), source: "snmp".into(), ..Scrape::default() };
        let read = Agent::open(&machine.address, access).and_then(|mut agent| {
            let read = one(&mut agent, below, &mut |binding| {
                scrape.metrics += 1;
                out.emit(&SnmpValue { target: machine.name.clone(), variable: binding.into() })
            });
            scrape.requests = agent.requests();
            read
        });
        let failure = match read {
            Ok(printed) => printed.map(|()| None)?,
            Err(error) => Some(error),
        };
        scrape.complete = failure.is_none();
        scrape.error = failure.as_ref().map(|error| error.code.to_owned());
        scrape.why = failure.as_ref().map(ToString::to_string);
        scrape.elapsed_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
        scrape.time = cli::rfc3339(SystemTime::now()).to_string();
        out.emit(&scrape)?;
        out.flush()?;
        if let Some(error) = failure {
            well = false;
            let told: cli::Result = Err(error).context(format!("asking {}", machine.name));
            if machines.len() == 1 && scrape.metrics == 0 {
                return told;
            }
            told.err().iter().for_each(|error| cli::warn(error.to_string()));
        }
        if out.is_closed() {
            break;
        }
    }
    Ok(Answer::from(well))
}

/// The values below a name, or the one it has itself. What printing says comes back inside.
fn one(
    agent: &mut Agent,
    below: &Oid,
    print: &mut dyn FnMut(&VarBind) -> cli::Result<()>,
) -> Result<cli::Result<()>> {
    let (mut printed, mut ended, mut found) = (Ok(()), Ok(()), false);
    agent.walk(std::slice::from_ref(below), &mut |_, value| {
        match value {
            Ok(binding) => {
                found = true;
                printed = print(&binding);
            }
            Err(error) => ended = Err(error),
        }
        if printed.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    ended?;
    if !found {
        for value in agent.get(std::slice::from_ref(below))? {
            let binding = VarBind { oid: below.clone(), value: value? };
            if binding.value.is_present() {
                printed = print(&binding);
            }
        }
    }
    Ok(printed)
}
