//! Writes the rows of a load to Parquet files in the directory `_load` of the lake's table.
//!
//! A file has the table's columns, and then the place of the row: its number, or 0 for a removed key. Its name starts
//! with the warehouse table and the number of the load, so that a later load removes what a killed run has left.

use cli::{Context, Error};
use lake::iceberg::{RowValues, SideFiles, Table};
use lake::{Column, ColumnType, Schema};
use serde_json::json;

use crate::iceberg::{Scope, Step};

/// The size of the rows in one file.
const FILE_BYTES: usize = 32 << 20;

/// The files of a load.
#[derive(Debug, Default)]
pub(super) struct StagedFiles {
    /// The URL of the manifest, and its SHA-256.
    pub(super) manifest: String,
    pub(super) sha256: String,
    /// The number of rows in the files, and of those that are no removed keys.
    pub(super) rows: u64,
    pub(super) added_rows: u64,
}

pub(super) struct Stage {
    context: String,
    directory: SideFiles,
    /// The start of the names for this warehouse table, and the number of the load.
    prefix: String,
    number: u64,
    /// False during a plan, which only validates the rows.
    should_write: bool,
    encoder: lake::Table,
    rows: Vec<Vec<u8>>,
    row_bytes: usize,
    /// The names and sizes of the written files.
    files: Vec<(String, usize)>,
}

impl Stage {
    pub(super) fn new(table: &Table, step: &Step, target: &str, should_write: bool) -> cli::Result<Self> {
        let context = format!("staging the rows of {} for Redshift", step.cursor.topic);

        // JSON is staged as its text, in which its null differs from SQL's.
        let file_type = |data_type| if data_type == ColumnType::Json { ColumnType::Text } else { data_type };
        let types = step.columns.iter().map(|column| file_type(column.data_type)).chain([ColumnType::Int]);
        let columns =
            types.enumerate().map(|(index, data_type)| Column { name: format!("c{index}"), data_type });
        let schema = Schema::new(columns.collect()).map_err(|reason| Error::invalid(&context, reason))?;

        Ok(Self {
            directory: table.side_files().context(&context)?,
            prefix: name_prefix(target),
            number: step.cursor.number,
            should_write,
            encoder: lake::Table::from_schema(schema).context(&context)?,
            rows: Vec::new(),
            row_bytes: 0,
            files: Vec::new(),
            context,
        })
    }

    /// Writes the removed keys and the added rows of a step, and their manifest.
    pub(super) fn write(&mut self, step: &Step) -> cli::Result<StagedFiles> {
        let mut staged = StagedFiles::default();

        if step.scope == Scope::Changes {
            let position = |name: &String| step.columns.iter().position(|column| column.name == *name);
            let indices: Vec<_> = step.key.iter().filter_map(position).collect();
            let push_key = |key: &RowValues| {
                staged.rows += 1;
                self.push(step, &indices, key, 0)
            };
            step.for_each_removed_key(push_key)?;
        }

        let indices: Vec<_> = (0..step.columns.len()).collect();
        let push_row = |row: &RowValues| {
            staged.rows += 1;
            staged.added_rows += 1;
            self.push(step, &indices, row, staged.added_rows)
        };
        step.for_each_added(push_row)?;
        self.finish_file(step)?;

        let entry = |(name, bytes): &(String, usize)| json!({"url": self.directory.uri(name), "mandatory": true, "meta": {"content_length": bytes}});
        let manifest = json!({"entries": self.files.iter().map(entry).collect::<Vec<_>>()}).to_string();
        staged.sha256 = files::sha256_hex(manifest.as_bytes());
        if staged.rows > 0 {
            let name = self.store(manifest.as_bytes(), "manifest")?;
            staged.manifest = self.directory.uri(&name);
        }
        Ok(staged)
    }

    /// Adds a row whose values are those of the columns `indices`.
    fn push(&mut self, step: &Step, indices: &[usize], row: &RowValues, place: u64) -> cli::Result<()> {
        let mut json = format!("{{\"c{}\":{place}", step.columns.len()).into_bytes();
        for (index, value) in indices.iter().zip(row.values()) {
            let Some(value) = value else { continue };
            json.extend_from_slice(format!(",\"c{index}\":").as_bytes());
            if step.columns[*index].data_type == ColumnType::Json {
                ndjson::quote(&String::from_utf8_lossy(value), &mut json);
            } else {
                json.extend_from_slice(value);
            }
        }

        json.push(b'}');

        self.row_bytes += json.len();
        self.rows.push(json);
        if self.row_bytes >= FILE_BYTES { self.finish_file(step) } else { Ok(()) }
    }

    fn finish_file(&mut self, step: &Step) -> cli::Result<()> {
        let rows = std::mem::take(&mut self.rows);
        self.row_bytes = 0;
        if rows.is_empty() {
            return Ok(());
        }

        let (content, count) = self.encoder.encode(rows.iter().map(Vec::as_slice)).context(&self.context)?;
        if count < rows.len() as u64 {
            let column =
                rows.iter().find_map(|row| self.invalid_column(row)).map(|index| &step.columns[index].name);
            let reason = format!(
                "{}: a value is out of the range of its type",
                column.map_or("a column", |name| name)
            );
            return Err(Error::invalid(&self.context, reason));
        }

        self.store(&content, "rows").map(drop)
    }

    /// Returns the index of the first column whose value cannot be written.
    fn invalid_column(&self, row: &[u8]) -> Option<usize> {
        let is_valid = |json: &[u8]| self.encoder.encode([json]).is_ok_and(|(_, count)| count == 1);
        if is_valid(row) {
            return None;
        }

        let mut invalid = None;
        let _ = ndjson::for_each_field(row, |name, value| {
            let field = format!("{{{}:{}}}", name.quoted(), message::change::json_text(value));
            if invalid.is_none() && !is_valid(field.as_bytes()) {
                invalid = name.decode()[1..].parse().ok();
            }
        });
        invalid
    }

    /// Writes a file, and returns its name. That follows from its content, so overlapping runs do not change each other's.
    fn store(&mut self, content: &[u8], extension: &str) -> cli::Result<String> {
        let name =
            format!("{}{:012}-{}.{extension}", self.prefix, self.number, &files::sha256_hex(content)[..32]);
        if self.should_write {
            self.directory.write(&name, content).context(&self.context)?;
        }

        self.files.push((name.clone(), content.len()));
        Ok(name)
    }

    pub(super) fn remove_own(&self) -> lake::iceberg::Result<()> {
        for (name, _) in &self.files {
            self.directory.remove(name)?;
        }
        Ok(())
    }
}

fn name_prefix(target: &str) -> String {
    format!("{}-", &files::sha256_hex(target.as_bytes())[..16])
}

/// Removes the files of all loads into `target`, up to one that is in the ledger.
pub(super) fn remove_through(table: &Table, target: &str, last_number: u64) -> lake::iceberg::Result<()> {
    let directory = table.side_files()?;
    for name in directory.list(&name_prefix(target))? {
        let number = name.split('-').nth(1).and_then(|digits| digits.parse::<u64>().ok());
        if number.is_some_and(|number| number <= last_number) {
            directory.remove(&name)?;
        }
    }
    Ok(())
}
