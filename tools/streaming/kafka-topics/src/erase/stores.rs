//! Removes what lakes and warehouses keep of deleted rows, and searches each store for the key.

use std::time::{Duration, Instant};

use cli::{Context, Error};
use copies::Store;
use lake::iceberg::Catalog;
use lake_options::Access;
use pipeline::{Lake, Nosql, Pipeline, Sink};
use records::{Finding, Status};

use super::ERASED;
use super::key::RowKey;
use super::scope::Place;

const MIN_PAUSE: Duration = Duration::from_secs(1);
/// The pause between two searches of a store, as a multiple of the time that one takes.
const PAUSE_FACTOR: u32 = 5;
const STAYS: &str = "it stays until the table's rows are published again";

pub(super) struct Stores<'a> {
    pub(super) pipeline: &'a Pipeline,
    /// The document's path.
    pub(super) path: &'a str,
    pub(super) access: &'a Access<'a>,
    /// The time after which a snapshot without the row was published, if one was.
    pub(super) replaced_after_ms: Option<u64>,
}

impl Stores<'_> {
    pub(super) fn clean(&self, sink: &Sink, place: &Place) -> cli::Result<Vec<Finding>> {
        let target = format!("{}/{}", sink.name(), place.topic);
        if let Sink::Nosql(store) = sink {
            return self.search_key_values(store, place, &target);
        }

        let Some(store) = Store::open(sink, self.access.stop, |lake| self.access.open_step(lake))? else {
            return Ok(vec![ERASED.unknown(
                &target,
                "Redshift is not searched; it loses the row with its next load and VACUUM",
            )]);
        };
        if store.identity(&place.topic)?.is_none() {
            return Ok(Vec::new());
        }

        let has_row = self.keeps_row(sink, place, |on_row| store.read(&place.topic, None, on_row))?;
        let finding = match (&store, sink) {
            (Store::Lake(catalog), Sink::Lake(lake)) => self.clean_lake(catalog, lake, place, &target)?,
            (Store::Warehouse(_), _) if has_row => {
                ERASED.finding(&target, Status::Fail).with_current(format!("a row has the key; {STAYS}"))
            }
            (Store::Warehouse(warehouse), _) => {
                warehouse.vacuum(&place.topic)?;
                self.without_key(place, &target, "no row has the key")
            }
            (Store::Lake(_), _) => return Ok(Vec::new()),
        };
        Ok(vec![finding])
    }

    /// Whether a store has a row with the key. No consumer group shows the progress of a warehouse that loads from a
    /// lake. So after a new snapshot, such a store is searched again and again until the row is gone.
    fn keeps_row(
        &self,
        sink: &Sink,
        place: &Place,
        read: impl Fn(copies::OnRow) -> cli::Result<()>,
    ) -> cli::Result<bool> {
        let Some(key) = &place.key else { return Ok(false) };
        let follows_lake = matches!(sink, Sink::Warehouse(warehouse) if warehouse.capture.is_none());
        loop {
            let started_at = Instant::now();
            let mut has_row = false;
            read(&mut |row| has_row |= key.is_of_row(row))?;
            if !has_row || !follows_lake || self.replaced_after_ms.is_none() {
                return Ok(has_row);
            }
            if self.access.stop.sleep(MIN_PAUSE.max(started_at.elapsed() * PAUSE_FACTOR)) {
                return Err(Error::unavailable(
                    format!("waiting for {} to load {}", sink.name(), place.topic),
                    self.access.stop.reason(),
                ));
            }
        }
    }

    fn clean_lake(
        &self,
        catalog: &Catalog,
        lake: &Lake,
        place: &Place,
        target: &str,
    ) -> cli::Result<Finding> {
        // A warehouse reads the changes between the lake's snapshots, so these must stay until it has lost the row.
        // `keeps_row` waits for that.
        for reader in &place.readers {
            if let pipeline::StepKind::Sink(sink @ Sink::Warehouse(warehouse)) = reader.kind
                && warehouse.from == lake.name
                && let Some(store) = Store::open(sink, self.access.stop, |lake| self.access.open_step(lake))?
                && store.identity(&place.topic)?.is_some()
            {
                self.keeps_row(sink, place, |on_row| store.read(&place.topic, None, on_row))?;
            }
        }

        let context = format!("cleaning {target}");
        let Some(mut table) = copies::lake_table(catalog, &place.topic)? else {
            return Err(Error::unavailable(context, "the table was dropped meanwhile"));
        };

        let is_replaced = self.replaced_after_ms.is_some() && self.is_replaced_by_snapshot(lake, place);
        if !is_replaced {
            table.compact(lake.roll.size.bytes, || self.access.stop.is_requested()).context(&context)?;
        }

        let started_at_ms = capture_stream::now_ms().cast_signed();
        let replaced_after_ms = if is_replaced { self.replaced_after_ms.map(u64::cast_signed) } else { None };
        table.erase_history(replaced_after_ms).context(&context)?;

        let current_id = table.metadata().current_snapshot().map(|snapshot| snapshot.snapshot_id);
        let mut kept = table
            .metadata()
            .snapshots
            .iter()
            .filter(|it| it.timestamp_ms < started_at_ms && Some(it.snapshot_id) != current_id);
        if let Some(snapshot) = kept.next() {
            let mut finding = ERASED.finding(target, Status::Fail);
            finding.current(format!(
                "the earlier snapshot {} is kept, by a tag, a branch or min-snapshots-to-keep",
                snapshot.snapshot_id
            ));
            finding.fix("remove that, and repeat this command");
            return Ok(finding);
        }

        let files = match &place.key {
            Some(key) => table.find_in_files(|row| key.is_of_row(row)).context(context)?,
            None => Vec::new(),
        };

        Ok(match files.first() {
            Some(file) => {
                ERASED.finding(target, Status::Fail).with_current(format!("{file} has the key; {STAYS}"))
            }
            None => self.without_key(place, target, "no file has the key, and the table has no history"),
        })
    }

    /// Whether the new rows take the place of all files. Revised results are applied by their key instead.
    fn is_replaced_by_snapshot(&self, lake: &Lake, place: &Place) -> bool {
        lake.capture.is_some() || place.query.is_some() || self.pipeline.graph().has_marks(&place.topic)
    }

    /// Returns the finding for a store in which the search has found nothing, or could not be made.
    fn without_key(&self, place: &Place, target: &str, searched: &str) -> Finding {
        match (&place.key, self.replaced_after_ms) {
            (Some(_), _) => ERASED.finding(target, Status::Pass).with_current(searched),
            (None, Some(_)) => ERASED
                .finding(target, Status::Pass)
                .with_current("it has only what was written without the row"),
            (None, None) => ERASED.unknown(target, "its rows do not show the key"),
        }
    }

    fn search_key_values(&self, store: &Nosql, place: &Place, target: &str) -> cli::Result<Vec<Finding>> {
        let sink = Sink::Nosql(store.clone());
        if self.keeps_row(&sink, place, |on_row| {
            copies::dump(self.path, &store.name, self.access.stop, on_row)
        })? {
            return Ok(vec![
                ERASED.finding(target, Status::Fail).with_current(format!("a row has the key; {STAYS}")),
            ]);
        }

        // The store keeps the version of a deleted row, so that no older message brings it back.
        let fields: Vec<_> = [&store.pk].into_iter().chain(&store.sk).map(String::as_str).collect();
        let is_only_key = |key: &RowKey| fields.iter().all(|field| key.has_column(field));
        // The marker's key is more than the row's key if it has another column, whose value it then keeps.
        let is_value = place.key.as_ref().is_some_and(|key| !is_only_key(key));
        let mut marker =
            ERASED.finding(&format!("{target}/marker"), if is_value { Status::Fail } else { Status::Warn });
        marker.current(format!("the marker of a deleted row keeps its {}, for ever", fields.join(" and ")));
        marker.fix(format!("delete that key in {}; no message can bring the row back now", store.table));
        Ok(vec![self.without_key(place, target, "no row has the key"), marker])
    }
}
