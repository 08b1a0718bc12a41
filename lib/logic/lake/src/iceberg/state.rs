//! The state that describes a table's rows: the offsets of its inputs, and the positions of its changes.
//!
//! Each commit stores all of it twice. The table's properties outlive the expiry of snapshots, whichever engine runs
//! it, but a rollback leaves them alone. The header of the manifest list belongs to the snapshot.

use std::collections::{BTreeMap, HashMap};

use crate::iceberg_spec::{Field, Snapshot, TableMetadata, Update};

use super::{Result, Table, corrupt};
use crate::CommittedOffsets;

pub(super) const OFFSETS_PREFIX: &str = "bareplane.offsets.";
/// The prefix of the offsets that an input had before a rollback.
pub(super) const LOST_PREFIX: &str = "bareplane.state.lost.";
pub(super) const CHANGES: &str = "bareplane.state.changes";
pub(super) const LATEST_VERSION: &str = "bareplane.state.latest-version";
pub(super) const DELETED_KEYS: &str = "bareplane.state.deleted-keys";
/// The last truncate, as earlier releases stored it.
pub(super) const LEGACY_TRUNCATE: &str = "bareplane.truncate";

/// The key of the state in a manifest list's header. The summary of its snapshot has this key too.
pub(super) const HEADER_KEY: &str = "bareplane.state";
/// The property with the sequence number of the snapshot that the other properties describe.
const SEQUENCE_NUMBER: &str = "bareplane.sequence-number";

/// The state of a table's current snapshot.
#[derive(Clone, Debug, Default)]
pub(super) struct State {
    pub(super) values: BTreeMap<String, String>,
    /// Set if the table was rolled back after the last commit.
    pub(super) rollback: Option<Rollback>,
}

#[derive(Clone, Debug)]
pub(super) struct Rollback {
    /// The sequence number of the last commit that is left; 0 if there is none.
    pub(super) sequence_number: i64,
    /// The columns that have got a new field ID since, as the stored files have them.
    pub(super) replaced_fields: Vec<Field>,
}

fn is_state_key(key: &str) -> bool {
    [OFFSETS_PREFIX, "bareplane.state.", "bareplane.position.", LEGACY_TRUNCATE]
        .iter()
        .any(|start| key.starts_with(start))
}

pub(super) fn is_own(snapshot: &Snapshot) -> bool {
    snapshot.summary.get("engine-name").is_some_and(|name| name == "bareplane")
}

/// Whether the properties were set together with this snapshot. Compactions of earlier releases left them alone.
fn has_set_state(snapshot: &Snapshot) -> bool {
    let is_rewrite = || snapshot.summary.get("operation").is_some_and(|operation| operation == "replace");
    is_own(snapshot) && (snapshot.summary.contains_key(HEADER_KEY) || !is_rewrite())
}

impl State {
    /// Returns the offsets under a prefix, by input.
    pub(super) fn offsets(&self, prefix: &str) -> Result<BTreeMap<String, CommittedOffsets>> {
        let parse = |(key, json): (&String, &String)| {
            let input = key.strip_prefix(prefix)?.to_owned();
            let offsets =
                serde_json::from_str(json).map_err(|error| corrupt(&format!("the property {key}"), error));
            Some(offsets.map(|offsets| (input, offsets)))
        };
        self.values.iter().filter_map(parse).collect()
    }

    /// Returns the updates that store the state in the properties, as that of the snapshot `sequence_number`.
    pub(super) fn updates(&self, metadata: &TableMetadata, sequence_number: i64) -> Vec<Update> {
        let stored = &metadata.properties;
        let mut updates = self.values.clone();
        updates.insert(SEQUENCE_NUMBER.to_owned(), sequence_number.to_string());
        updates.retain(|key, value| stored.get(key) != Some(value));
        let is_stale = |key: &&String| is_state_key(key) && !self.values.contains_key(*key);
        let removals: Vec<_> = stored.keys().filter(is_stale).cloned().collect();
        let set = if updates.is_empty() { None } else { Some(Update::SetProperties { updates }) };
        set.into_iter()
            .chain((!removals.is_empty()).then_some(Update::RemoveProperties { removals }))
            .collect()
    }
}

impl Table {
    /// Returns the offsets that the table holds of each input: a topic's partition, or a named source.
    ///
    /// # Errors
    /// Fails if the table's state is corrupt.
    pub fn offsets(&self) -> Result<BTreeMap<String, CommittedOffsets>> {
        self.state()?.offsets(OFFSETS_PREFIX)
    }

    /// Returns the offsets that inputs had before a rollback took rows of them away. If an input still has these
    /// offsets, it is unknown which of its rows are left.
    ///
    /// # Errors
    /// Fails if the table's state is corrupt.
    pub fn lost_offsets(&self) -> Result<BTreeMap<String, CommittedOffsets>> {
        self.state()?.offsets(LOST_PREFIX)
    }

    /// Returns the state of the current snapshot.
    ///
    /// That is the state in the properties, unless the table was rolled back. Then it is the state that the last
    /// remaining commit stored in its manifest list, and offsets that differ in the properties are recorded as lost.
    pub(super) fn state(&self) -> Result<State> {
        let metadata = self.metadata();
        let properties = metadata.properties.iter().filter(|(key, _)| is_state_key(key));
        let properties: BTreeMap<_, _> =
            properties.map(|(key, value)| (key.clone(), value.clone())).collect();
        // `described` is the sequence number of the snapshot that the properties describe. `latest` is that of the last
        // commit that has set the state, whether or not it is still an ancestor of the current snapshot.
        let described = metadata.properties.get(SEQUENCE_NUMBER).and_then(|number| number.parse().ok());
        let own_snapshots = metadata.snapshots.iter().filter(|snapshot| has_set_state(snapshot));
        let newest = own_snapshots.max_by_key(|snapshot| snapshot.sequence_number);
        let Some(latest) = described.max(newest.map(|snapshot| snapshot.sequence_number)) else {
            return Ok(State { values: properties, rollback: None });
        };

        // `base` is the current snapshot or its nearest ancestor that has set the state, or else the oldest ancestor.
        let mut base = metadata.current_snapshot();
        if base.is_some_and(|current| !has_set_state(current)) {
            let by_id: HashMap<_, _> =
                metadata.snapshots.iter().map(|snapshot| (snapshot.snapshot_id, snapshot)).collect();
            let parent = |child: &&Snapshot| {
                by_id.get(&child.parent_snapshot_id.filter(|_| !has_set_state(child))?).copied()
            };
            base = std::iter::successors(base, parent).take(by_id.len()).last();
        }

        // Without a rollback, return early. Otherwise yield the state at `base`, or `None` if that is unknown.
        let restored = match base {
            None => Some(BTreeMap::new()),
            Some(base) if base.summary.contains_key(HEADER_KEY) => {
                if base.sequence_number == latest && described == Some(latest) {
                    return Ok(State { values: properties, rollback: None });
                }
                self.stored_state(base)?
            }
            Some(base) if base.sequence_number < latest => {
                (base.sequence_number == 1 && !is_own(base)).then(BTreeMap::new)
            }
            // `CREATE OR REPLACE TABLE` keeps the properties and the snapshots, but starts a new history.
            Some(base)
                if base.parent_snapshot_id.is_none()
                    && !has_set_state(base)
                    && newest.is_some_and(|newest| !metadata.is_referenced(newest)) =>
            {
                Some(BTreeMap::new())
            }
            Some(_) => return Ok(State { values: properties, rollback: None }),
        };

        // Without a stored state, every input keeps its offsets and counts as lost.
        let is_known = restored.is_some();
        let mut values = restored.unwrap_or_else(|| properties.clone());
        for (key, value) in &properties {
            let input = if !is_known || values.get(key) != Some(value) {
                key.strip_prefix(OFFSETS_PREFIX)
            } else {
                None
            };
            if let Some(input) = input {
                values.insert(format!("{LOST_PREFIX}{input}"), value.clone());
            } else if key.starts_with(LOST_PREFIX)
                && base.is_none_or(|base| base.sequence_number < latest || !is_own(base))
            {
                values.entry(key.clone()).or_insert_with(|| value.clone());
            }
        }

        let sequence_number = base.filter(|base| has_set_state(base)).map_or(0, |base| base.sequence_number);
        if is_known && sequence_number == latest {
            // The table was rolled forward again.
            values.retain(|key, _| !key.starts_with(LOST_PREFIX));
        }

        let replaced_fields = base.map_or_default(|base| replaced_since(metadata, base));
        Ok(State { values, rollback: Some(Rollback { sequence_number, replaced_fields }) })
    }

    /// Returns the state in a snapshot's manifest list; `None` if it has none.
    pub(super) fn stored_state(&self, snapshot: &Snapshot) -> Result<Option<BTreeMap<String, String>>> {
        if !snapshot.summary.contains_key(HEADER_KEY) {
            return Ok(None);
        }
        let uri = &snapshot.manifest_list;
        let json = crate::iceberg_spec::read_header(&self.io().read(uri)?, HEADER_KEY)
            .map_err(|error| corrupt(uri, error))?;
        json.map(|json| serde_json::from_slice(&json).map_err(|error| corrupt(uri, error))).transpose()
    }
}

/// Returns the fields of a snapshot's schema whose names belong to other, newer fields now.
fn replaced_since(metadata: &TableMetadata, snapshot: &Snapshot) -> Vec<Field> {
    let current = metadata.schema();
    let Some(former) = metadata.schemas().iter().find(|schema| Some(schema.schema_id) == snapshot.schema_id)
    else {
        return Vec::new();
    };
    let is_replaced = |field: &&Field| {
        current.field(field.id).is_none()
            && current.field_named(&field.name).is_some_and(|successor| former.field(successor.id).is_none())
    };
    former.fields.iter().filter(is_replaced).cloned().collect()
}
