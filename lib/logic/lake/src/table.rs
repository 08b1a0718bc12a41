//! Maps rows to a Parquet schema and to Hive-style partition directories.

use std::fmt::Write;
use std::sync::Arc;

use ndjson::KeyOrder;
use parquet::basic::{Compression, LogicalType, Repetition, TimeUnit, Type as Physical, ZstdLevel};
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::Type as Node;
use pipeline::{Partition, PartitionSource};
use values::time;

use crate::cell::Cell;
use crate::column_chunk::ZSTD_LEVEL;
use crate::columns::RowGroupBuffer;
use crate::decimal;
use crate::schema::{ColumnType, Schema};
use crate::writer::InvalidRow;
use crate::{Error, Result};

/// The schema and partitioning with which a topic is written.
#[derive(Debug)]
pub struct Table {
    pub(crate) schema: Schema,
    pub(crate) key_order: KeyOrder,
    pub(crate) partitioning: Vec<Partition>,
    /// The column index for each directory level, or `None` if the level is the topic's name.
    source_columns: Vec<Option<usize>>,
    pub(crate) parquet_schema: Arc<Node>,
    pub(crate) properties: Arc<WriterProperties>,
}

/// The value that Hive uses for null in a directory name.
pub(crate) const NULL_PARTITION: &str = "__HIVE_DEFAULT_PARTITION__";

impl Table {
    /// Creates a table with a schema and the directory levels in `partitioning`.
    ///
    /// # Errors
    /// Fails if a level refers to a missing column, or to one whose type cannot be partitioned by.
    pub fn new(schema: Schema, partitioning: Vec<Partition>) -> Result<Self> {
        let source_columns =
            partitioning.iter().map(|level| source_column(level, &schema)).collect::<Result<_>>()?;
        let parquet_fields =
            schema.columns().iter().map(|column| parquet_field(&column.name, column.data_type));
        let parquet_fields = parquet_fields.collect::<Result<_>>()?;
        let parquet_schema = Node::group_type_builder("row").with_fields(parquet_fields).build()?;
        let mut properties = WriterProperties::builder()
            .set_compression(Compression::ZSTD(ZstdLevel::try_new(ZSTD_LEVEL)?))
            .set_statistics_enabled(EnabledStatistics::Chunk)
            .set_offset_index_disabled(true)
            .set_created_by("bareplane".to_owned());
        for field in parquet_schema.get_fields() {
            // The `parquet` crate gets these only if they have no values.
            if matches!(field.get_physical_type(), Physical::INT64 | Physical::BYTE_ARRAY) {
                properties = properties.set_column_dictionary_enabled(field.name().into(), false);
            }
        }
        Ok(Self {
            key_order: KeyOrder::new(schema.columns().iter().map(|column| &*column.name)),
            schema,
            partitioning,
            source_columns,
            parquet_schema: Arc::new(parquet_schema),
            properties: Arc::new(properties.build()),
        })
    }

    /// Returns the columns with which the table's Parquet files are written.
    pub fn schema(&self) -> &Schema {
        &self.schema
    }

    /// Encodes the valid rows as one Parquet file, regardless of their partition. Returns the file and its
    /// row count.
    ///
    /// # Errors
    /// Fails if Parquet encoding fails.
    pub fn encode<'a>(&self, rows: impl IntoIterator<Item = &'a [u8]>) -> Result<(Vec<u8>, u64)> {
        let (parquet_schema, properties) = (Arc::clone(&self.parquet_schema), Arc::clone(&self.properties));
        let mut writer = SerializedFileWriter::new(Vec::new(), parquet_schema, properties)?;
        let mut buffer = RowGroupBuffer::new(&self.parquet_schema);
        let mut directory = String::new();
        for row in rows {
            let mut cells = vec![Cell::Null; self.schema.columns().len()];
            if self.parse_row(row, &mut cells, &mut time::TimestampParser::default()).is_ok()
                && self.partition_directory("t", &cells, &mut directory).is_ok()
            {
                buffer.push(&cells);
            }
        }
        let count = buffer.rows;
        buffer.write(&mut writer)?;
        Ok((writer.into_inner()?, count))
    }

    /// Replaces the content of `out` with a row's partition directory, relative to the lake and with a
    /// trailing slash.
    pub(crate) fn partition_directory(
        &self,
        topic: &str,
        cells: &[Cell],
        out: &mut String,
    ) -> std::result::Result<(), InvalidRow> {
        out.clear();
        for (level, source) in self.partitioning.iter().zip(&self.source_columns) {
            let _ = write!(out, "{}=", level.name);
            let start = out.len();
            match source {
                None => escape(topic, out),
                Some(index) => write_partition_value(
                    &level.source,
                    &cells[*index],
                    self.schema.columns()[*index].data_type,
                    out,
                ),
            }
            // Most file systems limit a directory name to 255 bytes.
            if out.len() - start > 200 {
                let field = source.map(|index| self.schema.columns()[index].name.clone());
                return Err(InvalidRow { field, reason: "too long for the name of a folder".to_owned() });
            }
            out.push('/');
        }
        Ok(())
    }
}

fn write_partition_value(level: &PartitionSource, cell: &Cell, column_type: ColumnType, out: &mut String) {
    match (cell, column_type) {
        (Cell::Null, _) => out.push_str(NULL_PARTITION),
        (Cell::Text(text), _) if text.is_empty() => out.push_str(NULL_PARTITION),
        (Cell::Text(text), _) => escape(text, out),
        (Cell::Bool(flag), _) => out.push_str(if *flag { "true" } else { "false" }),
        (Cell::Int(days), ColumnType::Date) => write_date(*days, out),
        (Cell::Int(micros), ColumnType::Timestamp) => {
            write_date(micros.div_euclid(time::MICROS_PER_DAY), out);
            if matches!(level, PartitionSource::Hour(_)) {
                let _ = write!(out, "-{:02}", micros.rem_euclid(time::MICROS_PER_DAY) / 3_600_000_000);
            }
        }
        (Cell::Decimal(value), ColumnType::Decimal { scale, .. }) => {
            out.push_str(&decimal::format_unscaled(*value, scale));
        }
        (Cell::Int(value), _) => out.push_str(&value.to_string()),
        // `Table::new` rejects partitioning by doubles, and a decimal cell is always in a decimal column.
        (Cell::Decimal(_) | Cell::Double(_), _) => {}
    }
}

/// Writes the date that is `days` after the Unix epoch. A year before 0 has a sign, as in ISO 8601.
fn write_date(days: i64, out: &mut String) {
    let (year, month, day) = time::civil_from_days(days);
    let width = if year < 0 { 5 } else { 4 };
    let _ = write!(out, "{year:0width$}-{month:02}-{day:02}");
}

fn source_column(level: &Partition, schema: &Schema) -> Result<Option<usize>> {
    let field = match &level.source {
        PartitionSource::Topic => return Ok(None),
        PartitionSource::Field(field) | PartitionSource::Day(field) | PartitionSource::Hour(field) => field,
    };
    let partitioning_error =
        |reason: String| Err(Error::InvalidPartitioning(format!("folders by {level}: {reason}")));
    let Some(index) = schema.position(field) else {
        let names: Vec<_> = schema.columns().iter().map(|column| &*column.name).collect();
        return partitioning_error(format!("no column {field}; there are: {}", names.join(", ")));
    };
    let column_type = schema.columns()[index].data_type;
    let is_supported = match &level.source {
        PartitionSource::Hour(_) => column_type == ColumnType::Timestamp,
        PartitionSource::Day(_) => matches!(column_type, ColumnType::Timestamp | ColumnType::Date),
        // Timestamps would give one directory per row, doubles are inexact, and JSON has no canonical form.
        _ => !matches!(column_type, ColumnType::Timestamp | ColumnType::Double | ColumnType::Json),
    };
    if is_supported { Ok(Some(index)) } else { partitioning_error(format!("{field} holds {column_type}")) }
}

fn parquet_field(name: &str, column_type: ColumnType) -> Result<Arc<Node>> {
    let (physical_type, logical_type) = match column_type {
        ColumnType::Bool => (Physical::BOOLEAN, None),
        ColumnType::Int => (Physical::INT64, None),
        ColumnType::Double => (Physical::DOUBLE, None),
        ColumnType::Decimal { precision, scale } => (
            if precision > 18 { Physical::FIXED_LEN_BYTE_ARRAY } else { Physical::INT64 },
            Some(LogicalType::decimal(i32::from(scale), i32::from(precision))),
        ),
        ColumnType::Text | ColumnType::Json => (Physical::BYTE_ARRAY, Some(LogicalType::String)),
        ColumnType::Timestamp => (Physical::INT64, Some(LogicalType::timestamp(true, TimeUnit::MICROS))),
        ColumnType::Date => (Physical::INT32, Some(LogicalType::Date)),
    };
    let mut builder = Node::primitive_type_builder(name, physical_type)
        .with_repetition(Repetition::OPTIONAL)
        .with_logical_type(logical_type);
    if let ColumnType::Decimal { precision, scale } = column_type {
        builder = builder.with_precision(i32::from(precision)).with_scale(i32::from(scale));
        if precision > 18 {
            builder = builder.with_length(16);
        }
    }
    Ok(Arc::new(builder.build()?))
}

/// Escapes a value for a directory name, as Hive does.
fn escape(text: &str, out: &mut String) {
    for c in text.chars() {
        let is_special = matches!(
            c,
            '"' | '#' | '%' | '\'' | '*' | '/' | ':' | '=' | '?' | '\\' | '{' | '}' | '[' | ']' | '^'
        );
        if c.is_ascii_control() || is_special {
            let _ = write!(out, "%{:02X}", u32::from(c));
        } else {
            out.push(c);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn directory_for(columns: &str, levels: &[&str], row: &str) -> std::result::Result<String, String> {
        let schema: Schema = serde_json::from_str(columns).unwrap();
        let levels = levels.iter().map(|text| text.parse().unwrap()).collect();
        let table = Table::new(schema, levels).map_err(|error| error.to_string())?;
        let mut cells = vec![Cell::Null; table.schema.columns().len()];
        ndjson::for_each_field(row.as_bytes(), |name, value| {
            let index = table.schema.position(&name.decode()).unwrap();
            cells[index] = Cell::from_json(value, table.schema.columns()[index].data_type).unwrap();
        })
        .unwrap();
        let mut out = String::new();
        table.partition_directory("P", &cells, &mut out).map(|()| out).map_err(|invalid| invalid.reason)
    }

    #[test]
    fn names_directories_like_hive() {
        let columns =
            r#"{"ts":"timestamp","d":"date","c":"string","n":"int","x":"decimal(10,2)","b":"bool"}"#;
        for (levels, row, expected) in [
            (vec!["topic", "dt=day(ts)"], r#"{"ts":"2026-01-31T23:30:00-01:00"}"#, "topic=P/dt=2026-02-01/"),
            (vec!["h=hour(ts)"], r#"{"ts":"2026-01-31T23:30:00Z"}"#, "h=2026-01-31-23/"),
            (vec!["c"], r#"{"c":"a/b=c%é.."}"#, "c=a%2Fb%3Dc%25é../"),
            (vec!["c"], r#"{"c":""}"#, "c=__HIVE_DEFAULT_PARTITION__/"),
            (
                vec!["k=n", "x", "b", "d"],
                r#"{"n":-7,"x":1.5,"b":true,"d":"2026-01-02"}"#,
                "k=-7/x=1.50/b=true/d=2026-01-02/",
            ),
            (vec!["dt=day(d)", "n"], r"{}", "dt=__HIVE_DEFAULT_PARTITION__/n=__HIVE_DEFAULT_PARTITION__/"),
            (vec![], r"{}", ""),
        ] {
            assert_eq!(directory_for(columns, &levels, row).as_deref(), Ok(expected), "{row}");
        }
        let long_value_row = format!(r#"{{"c":"{}"}}"#, "x".repeat(201));
        assert!(directory_for(columns, &["c"], &long_value_row).is_err());
    }

    #[test]
    fn the_parquet_reader_reads_back_the_encoded_rows() {
        use parquet::file::reader::{FileReader, SerializedFileReader};
        let columns = r#"{"i":"int","x":"decimal(10,2)","w":"decimal(38,10)","f":"double","b":"bool","s":"string",
            "t":"timestamp","d":"date","j":"json"}"#;
        let table = Table::new(serde_json::from_str(columns).unwrap(), Vec::new()).unwrap();
        let rows = [
            r#"{"i":-7,"x":-1.5,"w":1234567890123456789.5,"f":1e-7,"b":true,"s":"é\n","t":"1970-01-01T00:00:00.000001Z","d":"1970-01-02","j":[1,{}]}"#,
            "{}",
            "broken",
            r#"{"i":9223372036854775807,"s":""}"#,
        ];
        let (file, count) = table.encode(rows.map(str::as_bytes)).unwrap();
        assert_eq!(count, 3);
        let reader = SerializedFileReader::new(bytes::Bytes::from(file)).unwrap();
        let decoded_rows: Vec<_> =
            reader.get_row_iter(None).unwrap().map(|row| row.unwrap().to_string()).collect();
        assert_eq!(decoded_rows.len(), 3);
        for expected in [
            "i: -7",
            "x: -1.50",
            "w: 1234567890123456789.5000000000",
            "b: true",
            "s: \"é\n\"",
            "j: \"[1,{}]\"",
        ] {
            assert!(decoded_rows[0].contains(expected), "{expected} in {}", decoded_rows[0]);
        }
        assert!(decoded_rows[1].contains("i: null, x: null"), "{}", decoded_rows[1]);
        assert!(
            decoded_rows[2].contains("i: 9223372036854775807") && decoded_rows[2].contains("s: \"\""),
            "{}",
            decoded_rows[2]
        );
    }

    #[test]
    fn rejects_partitioning_by_a_missing_or_unsuitable_column() {
        let error_for =
            |level: &str| directory_for(r#"{"ts":"timestamp","s":"string"}"#, &[level], "{}").unwrap_err();
        assert_eq!(error_for("x"), "folders by x: no column x; there are: ts, s");
        assert_eq!(error_for("dt=day(s)"), "folders by dt=day(s): s holds string");
        assert_eq!(error_for("ts"), "folders by ts: ts holds timestamp");
    }
}
