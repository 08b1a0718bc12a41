//! Fetches the OIDs of the profiles from one agent.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use metric_options::Reading;
use monitoring_records::{Metric, PART_HEALTH, PART_INFO};
use snmp::Oid;
use snmp::agent::{Agent, Result};

use crate::profile::{Column, Group, Profile};
use crate::row::{self, Cells};

/// A table walk stops with an error beyond this many rows.
const MAX_ROWS: usize = 100_000;

/// Reads the `requested` profiles. If there are none, reads those of `bundled` that match the agent.
pub(crate) fn read_profiles(
    agent: &mut Agent,
    requested: &[Profile],
    bundled: &[Profile],
    reading: &mut Reading,
) -> Result<()> {
    for profile in requested {
        read_profile(agent, profile, reading)?;
    }

    if requested.is_empty() {
        let mut has_profile = false;
        for profile in matching_profiles(agent, bundled)? {
            has_profile |= try_profile(agent, profile, reading)?;
        }
        if !has_profile {
            let reason = "no bundled profile fits this machine; --walk 1.3.6.1 shows its values";
            reading.record_missed("profiles", "absent", reason);
        }

        let is_hardware = |metric: &Metric| {
            metric.name == PART_HEALTH
                || ["_celsius", "_rpm", "_volts", "_watts"].iter().any(|unit| metric.name.ends_with(unit))
        };
        if !reading.metrics.is_empty() && !reading.metrics.iter().any(is_hardware) {
            reading.notes.push(
                "no profile reads its hardware; write one, or name the others with --profile".to_owned(),
            );
        }
    }

    let count = |name| reading.metrics.iter().filter(|metric| metric.name == name).count();
    if count("link_up") > 0 && count("interface_received_bytes") == 0 {
        reading.notes.push("its interfaces have no traffic counters".to_owned());
    }
    Ok(())
}

/// Reads a profile, and returns whether it applies. It does not if nothing was measured and its values are absent;
/// what was read is then discarded. An agent can have a profile's subtree without its values, because vendors put
/// other devices below the same OID, and agents have stubs of MIBs.
fn try_profile(agent: &mut Agent, profile: &Profile, reading: &mut Reading) -> Result<bool> {
    let metric_count = reading.metrics.len();
    let missed_count = reading.missed_items.len();
    read_profile(agent, profile, reading)?;

    let is_measured = |metric: &Metric| metric.value.is_some() && metric.name != PART_INFO;
    let missed_items = &reading.missed_items[missed_count..];
    let applies = reading.metrics[metric_count..].iter().any(is_measured)
        || missed_items.is_empty()
        || missed_items.iter().any(|missed| missed.error != "absent");
    if !applies {
        reading.metrics.truncate(metric_count);
        reading.missed_items.truncate(missed_count);
    }
    Ok(applies)
}

/// Returns the profiles whose subtree the agent has, using one `GetNext` request.
fn matching_profiles<'a>(agent: &mut Agent, profiles: &'a [Profile]) -> Result<Vec<&'a Profile>> {
    let subtrees: BTreeSet<_> = profiles
        .iter()
        .flat_map(|profile| [Some(&profile.root), profile.superseded_by.as_ref()])
        .flatten()
        .collect();
    let subtrees: Vec<_> = subtrees.into_iter().cloned().collect();
    let next_bindings = agent.get_next(&subtrees)?;
    let present_subtrees: BTreeSet<_> = subtrees
        .iter()
        .zip(next_bindings)
        .filter(|(subtree, next)| {
            next.as_ref()
                .is_ok_and(|next| next.value.is_present() && next.oid.strip_prefix(subtree).is_some())
        })
        .map(|(subtree, _)| subtree)
        .collect();

    let has_subtree = |subtree: &Oid| present_subtrees.contains(subtree);
    Ok(profiles
        .iter()
        .filter(|profile| {
            has_subtree(&profile.root) && !profile.superseded_by.as_ref().is_some_and(has_subtree)
        })
        .collect())
}

fn read_profile(agent: &mut Agent, profile: &Profile, reading: &mut Reading) -> Result<()> {
    for group in &profile.groups {
        let columns = group_columns(group);
        let oids: Vec<_> = columns.keys().map(|oid| (*oid).clone()).collect();
        let (mut rows, mut failed_columns) =
            if group.table.is_some() { fetch_table(agent, &oids)? } else { fetch_scalars(agent, &oids)? };
        inherit_cells(group, &oids, &mut rows);

        for (oid, is_optional) in &columns {
            let is_present = rows.values().any(|cells| cells.contains_key(oid));
            if !is_optional
                && !is_present
                && !failed_columns.iter().any(|(failed_oid, ..)| failed_oid == *oid)
            {
                let reason =
                    format!("no such value, but the profile {} names it for {}", profile.name, group.name);
                failed_columns.push(((*oid).clone(), "absent", reason));
            }
        }

        let mut unknown_values = Vec::new();
        reading.metrics.extend(rows_to_metrics(profile, group, &rows, &mut unknown_values));
        failed_columns.extend(unknown_values.into_iter().map(|(oid, reason)| (oid, "unknown", reason)));
        for (oid, code, reason) in &failed_columns {
            reading.record_missed(oid, code, reason);
        }
    }

    Ok(())
}

/// Returns all columns of a group, each with whether it is optional.
fn group_columns(group: &Group) -> BTreeMap<&Oid, bool> {
    let mut columns = BTreeMap::new();
    // A column that is used several times is optional only if every use is.
    let mut add_column = |oid, is_optional| *columns.entry(oid).or_insert(true) &= is_optional;
    let labels = group.labels.iter().chain(&group.info_labels).map(|(_, column)| column);
    for Column { oid, is_optional, .. } in labels.chain(&group.state_column) {
        add_column(oid, *is_optional);
    }

    for spec in &group.metrics {
        let is_optional = spec.column.is_optional;
        add_column(&spec.column.oid, is_optional);
        for oid in [&spec.multiplier, &spec.decimals, &spec.si_prefix].into_iter().flatten() {
            add_column(oid, is_optional);
        }
        if let Some(oid) = &spec.fallback {
            add_column(oid, true);
        }

        for filter in spec.filter.iter().chain(&spec.fahrenheit) {
            add_column(&filter.oid, true);
        }

        // Threshold columns are always optional: many devices have none.
        for oid in spec.limits.iter().flatten() {
            add_column(oid, true);
        }
    }

    if let Some(only) = &group.filter {
        add_column(&only.oid, true);
    }
    columns
}

/// Joins the columns that a group takes from outside its table, such as labels and limits, to the table's rows.
/// A row gets the value whose index is the longest prefix of its own. A scalar, whose only index is 0, applies to
/// all rows.
fn inherit_cells<'a>(group: &Group, oids: &'a [Oid], rows: &mut BTreeMap<Vec<u32>, Cells<'a>>) {
    let Some(table) = &group.table else { return };
    let is_reading = |oid: &Oid| group.metrics.iter().any(|spec| spec.column.oid == *oid);
    for oid in oids.iter().filter(|oid| oid.strip_prefix(table).is_none() && !is_reading(oid)) {
        let values: BTreeMap<_, _> =
            rows.iter().filter_map(|(index, cells)| Some((index.clone(), cells.get(oid)?.clone()))).collect();
        let scalar = if values.len() == 1 { values.get([0].as_slice()) } else { None };
        for (index, cells) in rows.iter_mut() {
            if let Some(value) =
                (1..=index.len()).rev().find_map(|length| values.get(&index[..length])).or(scalar)
            {
                cells.insert(oid, value.clone());
            }
        }
    }
}

/// Rows by index, and the OID, error code and message of each column that could not be read completely.
type FetchedRows<'a> = (BTreeMap<Vec<u32>, Cells<'a>>, Vec<(Oid, &'static str, String)>);

fn fetch_table<'a>(agent: &mut Agent, oids: &'a [Oid]) -> Result<FetchedRows<'a>> {
    let (mut rows, mut failed_columns) = FetchedRows::default();
    agent.walk(oids, &mut |column, result| {
        match result {
            Ok(binding) => {
                let index = binding.oid.strip_prefix(&oids[column]).unwrap_or_default().to_vec();
                rows.entry(index).or_default().insert(&oids[column], binding.value);
            }
            Err(error) => failed_columns.push((oids[column].clone(), error.code, error.message)),
        }
        if rows.len() <= MAX_ROWS {
            return ControlFlow::Continue(());
        }

        failed_columns.push((
            oids[column].clone(),
            "too-big",
            format!("its table has more than {MAX_ROWS} rows"),
        ));
        ControlFlow::Break(())
    })?;
    Ok((rows, failed_columns))
}

fn fetch_scalars<'a>(agent: &mut Agent, oids: &'a [Oid]) -> Result<FetchedRows<'a>> {
    let mut cells = Cells::new();
    let mut failed_columns = Vec::new();
    for (oid, result) in oids.iter().zip(agent.get(oids)?) {
        match result {
            Ok(value) if value.is_present() => drop(cells.insert(oid, value)),
            Ok(_) => {}
            Err(error) => failed_columns.push((oid.clone(), error.code, error.message)),
        }
    }

    // The scalars form a single row, whose index is empty.
    let mut rows = BTreeMap::new();
    if !cells.is_empty() {
        rows.insert(Vec::new(), cells);
    }
    Ok((rows, failed_columns))
}

/// Converts all rows to metrics. Each row gets an `id` label that is unique across profiles.
fn rows_to_metrics(
    profile: &Profile,
    group: &Group,
    rows: &BTreeMap<Vec<u32>, Cells>,
    unknown_values: &mut Vec<row::UnknownValue>,
) -> Vec<Metric> {
    let rows: Vec<_> = rows
        .iter()
        .map(|(index, cells)| {
            let index = index.iter().map(u32::to_string).collect::<Vec<_>>().join(".");
            row::metrics(group, &index, cells, unknown_values)
        })
        .collect();

    let row_key = |row: &Vec<Metric>| row.first()?.labels.get(group.key_label.as_ref()?).cloned();
    let mut key_counts = BTreeMap::<_, usize>::new();
    for key in rows.iter().filter_map(row_key) {
        *key_counts.entry(key).or_default() += 1;
    }

    let mut metrics = Vec::new();
    for mut row in rows {
        let unique_key = row_key(&row).filter(|key| key_counts[key] == 1);
        for metric in &mut row {
            let id = metric.labels.entry("id".to_owned()).or_default();
            let prefix = format!("{}/{}", profile.name, group.name);
            let suffix = unique_key.as_ref().unwrap_or(id);
            *id = if suffix.is_empty() { prefix } else { format!("{prefix}/{suffix}") };
        }
        metrics.append(&mut row);
    }

    metrics
}
