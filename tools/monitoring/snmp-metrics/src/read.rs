//! One machine, asked for what profiles name.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use metric_options::Reading;
use monitoring_records::Metric;
use snmp::Oid;
use snmp_agent::{Agent, Result};

use crate::profile::{Column, Group, Profile};
use crate::row::{self, Cells};

/// More rows than this a table of a machine does not have.
const ROWS: usize = 100_000;

/// Reads what these profiles name; without any, what those of the others name that the machine has
/// something of.
pub(crate) fn read(
    agent: &mut Agent,
    named: &[Profile],
    others: &[Profile],
    reading: &mut Reading,
) -> Result<()> {
    for profile in named {
        one(agent, profile, reading)?;
    }
    if named.is_empty() {
        let found = of_it(agent, others)?;
        if found.is_empty() {
            let why = "no bundled profile fits this machine; --walk 1.3.6.1 shows its values";
            reading.record_missed("profiles", "absent", why);
        }
        for profile in found {
            one(agent, profile, reading)?;
        }
    }
    Ok(())
}

/// The profiles that a machine has something of, by one question.
fn of_it<'a>(agent: &mut Agent, profiles: &'a [Profile]) -> Result<Vec<&'a Profile>> {
    let trees: BTreeSet<_> =
        profiles.iter().flat_map(|one| [Some(&one.below), one.unless.as_ref()]).flatten().collect();
    let trees: Vec<_> = trees.into_iter().cloned().collect();
    let next = agent.get_next(&trees)?;
    let there: BTreeSet<_> = trees
        .iter()
        .zip(next)
        .filter(|(tree, next)| {
            next.as_ref().is_ok_and(|next| next.value.is_present() && next.oid.strip_prefix(tree).is_some())
        })
        .map(|(tree, _)| tree)
        .collect();
    let has = |tree: &Oid| there.contains(tree);
    Ok(profiles.iter().filter(|one| has(&one.below) && !one.unless.as_ref().is_some_and(has)).collect())
}

fn one(agent: &mut Agent, profile: &Profile, reading: &mut Reading) -> Result<()> {
    for group in &profile.groups {
        let wanted = columns(group);
        let names: Vec<_> = wanted.keys().map(|name| (*name).clone()).collect();
        let (rows, mut failed) = if group.is_table { table(agent, &names)? } else { single(agent, &names)? };
        for (name, is_optional) in &wanted {
            let is_there = rows.values().any(|cells| cells.contains_key(name));
            if !is_optional && !is_there && !failed.iter().any(|(failed, ..)| failed == *name) {
                let why =
                    format!("no such value, but the profile {} names it for {}", profile.name, group.name);
                failed.push(((*name).clone(), "absent", why));
            }
        }
        let mut odd = Vec::new();
        reading.metrics.extend(told(profile, group, &rows, &mut odd));
        failed.extend(odd.into_iter().map(|(name, why)| (name, "unknown", why)));
        failed.iter().for_each(|(name, word, why)| reading.record_missed(name, word, why));
    }
    Ok(())
}

/// All columns of a group, and whether a machine need not have them.
fn columns(group: &Group) -> BTreeMap<&Oid, bool> {
    let mut columns = BTreeMap::new();
    let mut add = |oid, is_optional| *columns.entry(oid).or_insert(true) &= is_optional;
    let labels = group.labels.iter().map(|(_, column)| column);
    labels.chain(&group.state).for_each(|Column { oid, is_optional, .. }| add(oid, *is_optional));
    for measure in &group.measures {
        let is_optional = measure.column.is_optional;
        add(&measure.column.oid, is_optional);
        measure.times.iter().for_each(|oid| add(oid, is_optional));
        // A machine that has no limits has none.
        measure.limits.iter().flatten().for_each(|oid| add(oid, true));
    }
    group.only.iter().for_each(|only| add(&only.oid, true));
    columns
}

/// Rows by their index, and the columns that could not be read to their end.
type Found<'a> = (BTreeMap<Vec<u32>, Cells<'a>>, Vec<(Oid, &'static str, String)>);

fn table<'a>(agent: &mut Agent, names: &'a [Oid]) -> Result<Found<'a>> {
    let (mut rows, mut failed) = Found::default();
    agent.walk(names, &mut |at, found| {
        match found {
            Ok(binding) => {
                let index = binding.oid.strip_prefix(&names[at]).unwrap_or_default().to_vec();
                rows.entry(index).or_default().insert(&names[at], binding.value);
            }
            Err(error) => failed.push((names[at].clone(), error.code, error.message)),
        }
        if rows.len() <= ROWS {
            return ControlFlow::Continue(());
        }
        failed.push((names[at].clone(), "too-big", format!("its table has more than {ROWS} rows")));
        ControlFlow::Break(())
    })?;
    Ok((rows, failed))
}

fn single<'a>(agent: &mut Agent, names: &'a [Oid]) -> Result<Found<'a>> {
    let (mut cells, mut failed) = (Cells::new(), Vec::new());
    for (name, found) in names.iter().zip(agent.get(names)?) {
        match found {
            Ok(value) if value.is_present() => drop(cells.insert(name, value)),
            Ok(_) => {}
            Err(error) => failed.push((name.clone(), error.code, error.message)),
        }
    }
    let is_there = !cells.is_empty();
    Ok((is_there.then_some((Vec::new(), cells)).into_iter().collect(), failed))
}

/// The metrics of all rows, each with an id that no other row of any profile has.
fn told(
    profile: &Profile,
    group: &Group,
    rows: &BTreeMap<Vec<u32>, Cells>,
    odd: &mut Vec<row::Odd>,
) -> Vec<Metric> {
    let rows: Vec<_> = rows
        .iter()
        .map(|(index, cells)| {
            let index = index.iter().map(u32::to_string).collect::<Vec<_>>().join(".");
            row::metrics(group, &index, cells, odd)
        })
        .collect();
    let called = |row: &Vec<Metric>| row.first()?.labels.get(group.key.as_ref()?).cloned();
    let mut names = BTreeMap::<_, usize>::new();
    rows.iter().filter_map(called).for_each(|name| *names.entry(name).or_default() += 1);
    let mut metrics = Vec::new();
    for mut row in rows {
        let own = called(&row).filter(|name| names[name] == 1);
        for metric in &mut row {
            let id = metric.labels.entry("id".to_owned()).or_default();
            let above = format!("{}/{}", profile.name, group.name);
            let last = own.as_ref().unwrap_or(id);
            *id = if last.is_empty() { above } else { format!("{above}/{last}") };
        }
        metrics.append(&mut row);
    }
    metrics
}
