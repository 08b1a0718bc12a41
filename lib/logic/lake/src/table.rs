//! Maps rows to a Parquet schema, and encodes them.

use std::sync::Arc;

use ndjson::KeyOrder;
use parquet::basic::{Compression, LogicalType, Repetition, TimeUnit, Type as Physical, ZstdLevel};
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::Type as Node;
use pipeline::Partition;
use values::time;

use crate::Result;
use crate::cell::Cell;
use crate::column_chunk::ZSTD_LEVEL;
use crate::columns::RowGroupBuffer;
use crate::schema::{ColumnType, Schema};

/// The columns with which rows are parsed and encoded.
#[derive(Debug)]
pub struct Table {
    pub(crate) schema: Schema,
    pub(crate) key_order: KeyOrder,
    pub(crate) parquet_schema: Arc<Node>,
    pub(crate) properties: Arc<WriterProperties>,
}

impl Table {
    #[doc(hidden)]
    pub fn new(schema: Schema, _partitioning: Vec<Partition>) -> Result<Self> {
        Self::from_schema(schema)
    }

    /// Creates a table with these columns.
    ///
    /// # Errors
    /// Fails if Parquet cannot store a column's type.
    pub fn from_schema(schema: Schema) -> Result<Self> {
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
            parquet_schema: Arc::new(parquet_schema),
            properties: Arc::new(properties.build()),
        })
    }

    /// Returns the columns with which the table's Parquet files are written.
    pub fn schema(&self) -> &Schema {
        &self.schema
    }

    /// Encodes the valid rows as one Parquet file. Returns the file and its row count.
    ///
    /// # Errors
    /// Fails if Parquet encoding fails.
    pub fn encode<'a>(&self, rows: impl IntoIterator<Item = &'a [u8]>) -> Result<(Vec<u8>, u64)> {
        let parquet_schema = Arc::clone(&self.parquet_schema);
        let properties = Arc::clone(&self.properties);
        let mut writer = SerializedFileWriter::new(Vec::new(), parquet_schema, properties)?;
        let mut buffer = RowGroupBuffer::new(&self.parquet_schema);
        for row in rows {
            let mut cells = vec![Cell::Null; self.schema.columns().len()];
            if self.parse_row(row, &mut cells, &mut time::TimestampParser::default()).is_ok() {
                buffer.push(&cells);
            }
        }

        let count = buffer.rows;
        buffer.write(&mut writer)?;
        Ok((writer.into_inner()?, count))
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parquet_reader_reads_back_the_encoded_rows() {
        use parquet::file::reader::{FileReader, SerializedFileReader};

        let columns = r#"{"i":"int","x":"decimal(10,2)","w":"decimal(38,10)","f":"double","b":"bool","s":"string",
            "t":"timestamp","d":"date","j":"json"}"#;
        let table = Table::from_schema(serde_json::from_str(columns).unwrap()).unwrap();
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
}
