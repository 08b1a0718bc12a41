//! Gives a numeric column a type that is lossless only for the numbers which it actually holds.

use std::collections::BTreeSet;
use std::fs;

use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::file::statistics::Statistics;
use parquet::schema::types::Type as Node;

use crate::log::{DataFile, Lake, Rewrite};
use crate::schema::ColumnType;
use crate::widen::{NumberRange, OutgrownColumn};
use crate::{Error, Result, decimal, rows};

/// The number of attempts at a change that other writers' commits overtake.
const MAX_ATTEMPTS: usize = 10;

/// The smallest integer with more digits than a double always stores.
const DOUBLE_LIMIT: u64 = 10_u64.pow(15);

impl Lake {
    /// Adds a column's committed numbers to `held`, changes the column to a type that holds them and its new
    /// number, and returns that type. Returns `None`, and changes nothing, if there is none.
    ///
    /// The change is a log entry of its own, so another writer cannot commit unchecked numbers in the old
    /// type afterwards.
    ///
    /// # Errors
    /// Fails if the store fails, or if other writers keep changing the topic.
    pub fn retype_numbers(
        &mut self,
        topic: &str,
        outgrown: &OutgrownColumn,
        held: &mut NumberRange,
    ) -> Result<Option<ColumnType>> {
        let column = &*outgrown.name;
        let mut checked_files = BTreeSet::new();
        for _ in 0..MAX_ATTEMPTS {
            let snapshot = self.snapshot()?;
            let schema = self.latest_commit.as_ref().and_then(|latest| latest.schema(topic));
            let committed_type = schema.as_ref().and_then(|schema| {
                let index =
                    schema.position(column).filter(|index| !schema.empty_indices().contains(index))?;
                Some(schema.columns()[index].data_type)
            });
            let (Some(schema), Some(committed_type)) = (schema, committed_type) else {
                return Ok(outgrown.type_for(*held));
            };
            for live in snapshot.live_files(topic) {
                if checked_files.insert(live.file.file.clone()) {
                    self.observe_committed(&live.file, column, held)?;
                }
            }
            let Some(new_type) = outgrown.committed_as(committed_type).type_for(*held) else {
                return Ok(None);
            };
            let schema = schema.with_type(column, new_type);
            let was_committed = self.commit_rewrite(
                topic,
                &Rewrite::default(),
                |entry| {
                    entry.schemas.insert(topic.to_owned(), schema.clone());
                    entry.outdated.insert(topic.to_owned(), entry.number);
                },
                |rival| rival.topic == topic,
            )?;
            if was_committed {
                return Ok(Some(new_type));
            }
        }
        Err(Error::SchemaConflict(topic.to_owned()))
    }

    /// Adds a committed file's numbers to `range`. The footer suffices if they are all short.
    fn observe_committed(&self, file: &DataFile, column: &str, range: &mut NumberRange) -> Result<()> {
        let Some(footer) = self.read_footer(file)? else {
            return Err(Error::Corrupt { name: file.file.clone(), reason: "not a Parquet file".to_owned() });
        };
        let chunks = footer.row_groups().iter().flat_map(|group| group.columns().iter());
        for chunk in chunks.filter(|chunk| chunk.column_descr().name() == column) {
            let bounds = match chunk.statistics() {
                Some(Statistics::Int64(numbers)) => numbers.min_opt().zip(numbers.max_opt()),
                _ => None,
            };
            let largest = bounds.map(|(min, max)| min.unsigned_abs().max(max.unsigned_abs()));
            let Some(largest) = largest.filter(|largest| *largest < DOUBLE_LIMIT) else {
                return observe_file(self.open_data_file(file)?, column, range);
            };
            let scale = u8::try_from(chunk.column_descr().type_scale()).unwrap_or_default();
            range.observe(&decimal::format_unscaled(largest.into(), scale));
        }
        Ok(())
    }
}

/// Adds the numbers of a Parquet file's column to `range`.
pub(crate) fn observe_file(file: fs::File, column: &str, range: &mut NumberRange) -> Result<()> {
    let reader = SerializedFileReader::new(file)?;
    let root = reader.metadata().file_metadata().schema();
    let Some(field) = root.get_fields().iter().find(|field| field.name() == column) else { return Ok(()) };
    let projection = Node::group_type_builder(root.name()).with_fields(vec![field.clone()]).build()?;
    for row in reader.get_row_iter(Some(projection))? {
        if let Some(text) = row?.get_column_iter().find_map(|(_, field)| rows::number_text(field)) {
            range.observe(&text);
        }
    }
    Ok(())
}
