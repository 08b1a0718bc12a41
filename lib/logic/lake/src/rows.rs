//! Reads a lake's Parquet files back as JSON lines.

use std::fs;
use std::path::Path;

use parquet::data_type::Decimal;
use parquet::file::reader::SerializedFileReader;
use parquet::record::Field;
use parquet::record::reader::RowIter;
use values::time;

use crate::cell::Cell;
use crate::decimal;
use crate::error::io_error;
use crate::schema::{ColumnType, Schema};
use crate::{DataFile, Error, Lake, Result};

/// Reads the rows of one data file as JSON lines.
pub struct RowReader {
    schema: Schema,
    name: String,
    reader: RowIter<'static>,
    sha256: String,
}

impl Lake {
    /// Opens a data file of a topic for reading.
    ///
    /// # Errors
    /// Fails if the file cannot be read or does not match its log entry.
    pub fn open_rows(&self, topic: &str, file: &DataFile) -> Result<RowReader> {
        let corrupt = |reason: String| Error::Corrupt { name: file.file.clone(), reason };
        let Some((schema, _)) = self.table_layout(topic)? else {
            return Err(corrupt(format!("no topic {topic} in the lake")));
        };
        self.open_rows_as(schema, file)
    }

    /// Opens a data file whose rows have these columns, or earlier ones.
    ///
    /// # Errors
    /// As [`Self::open_rows`].
    pub fn open_rows_as(&self, schema: Schema, file: &DataFile) -> Result<RowReader> {
        let content = self.open_data_file(file)?;
        let sha256 = files::sha256_hex_reader(&content).map_err(io_error(Path::new(&file.file)))?;
        let reader = SerializedFileReader::new(content)
            .map_err(|error| Error::Corrupt { name: file.file.clone(), reason: error.to_string() })?;
        let reader = RowIter::from_file_into(Box::new(reader));
        Ok(RowReader { schema, name: file.file.clone(), reader, sha256 })
    }

    /// Opens a committed file, and checks its size.
    pub(crate) fn open_data_file(&self, file: &DataFile) -> Result<fs::File> {
        let open =
            |name: &str| self.store.open(name, file.bytes)?.ok_or_else(|| Error::Missing(name.to_owned()));
        let content = self.read_data_file(&file.file, open)?;
        let size = content.metadata().map_err(io_error(Path::new(&file.file)))?.len();
        if size != file.bytes {
            let reason = format!("it has {size} bytes, not {}", file.bytes);
            return Err(Error::Corrupt { name: file.file.clone(), reason });
        }
        Ok(content)
    }
}

impl RowReader {
    /// Returns the file's SHA-256 in hex.
    pub fn sha256(&self) -> &str {
        &self.sha256
    }

    /// Replaces the content of `line` with the next row. Returns `false` at the end of the file.
    ///
    /// # Errors
    /// Fails if the file is corrupt.
    pub fn read_row(&mut self, line: &mut Vec<u8>) -> Result<bool> {
        let corrupt = |reason: String| Error::Corrupt { name: self.name.clone(), reason };
        let row = self.reader.next().transpose().map_err(|error| corrupt(error.to_string()))?;
        let Some(row) = row else { return Ok(false) };
        line.clear();
        line.push(b'{');

        for (name, field) in row.get_column_iter() {
            let column_type = self.schema.position(name).map(|index| self.schema.columns()[index].data_type);
            if line.len() > 1 {
                line.push(b',');
            }
            write_json_string(name, line);
            line.push(b':');
            write_json_value(column_type, field, line)
                .ok_or_else(|| corrupt(format!("column {name} has another type than the lake's log says")))?;
        }

        line.push(b'}');
        Ok(true)
    }
}

impl std::fmt::Debug for RowReader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Rows").field("name", &self.name).finish_non_exhaustive()
    }
}

fn write_json_string(text: &str, line: &mut Vec<u8>) {
    line.extend_from_slice(serde_json::Value::from(text).to_string().as_bytes());
}

/// Returns a numeric field as a JSON number.
pub(crate) fn number_text(field: &Field) -> Option<String> {
    match field {
        Field::Long(number) => Some(number.to_string()),
        Field::Double(number) if number.is_finite() => Some(format!("{number:?}")),
        Field::Decimal(number) => {
            Some(decimal::format_unscaled(unscaled(number), number.scale().try_into().ok()?))
        }
        _ => None,
    }
}

fn non_finite_text(number: f64) -> &'static str {
    match number {
        f64::INFINITY => "Infinity",
        f64::NEG_INFINITY => "-Infinity",
        _ => "NaN",
    }
}

/// Decodes the big-endian two's complement of a decimal.
fn unscaled(number: &Decimal) -> i128 {
    let is_negative = number.data().first().is_some_and(|byte| *byte >= 0x80);
    number.data().iter().fold(-i128::from(is_negative), |value, byte| (value << 8) | i128::from(*byte))
}

fn time_text(micros: i64) -> String {
    let mut time_of_day = String::new();
    time::write_rfc3339(micros.rem_euclid(time::MICROS_PER_DAY), &mut time_of_day);
    with_date(micros.div_euclid(time::MICROS_PER_DAY), &time_of_day["1970-01-01".len()..])
}

fn date_text(days: i64) -> String {
    with_date(days, "")
}

/// Formats a date and what follows it. Years before 1 are written as db-extract does.
fn with_date(days: i64, time_of_day: &str) -> String {
    let (year, month, day) = time::civil_from_days(days);
    let (year, era) = if year < 1 { (1 - year, " BC") } else { (year, "") };
    format!("{year:04}-{month:02}-{day:02}{time_of_day}{era}")
}

/// Converts a field to its column's type. An older file may hold the type that the column had before it was
/// widened. Returns `None` if the column cannot have had the field's type.
pub(crate) fn to_cell(field: &Field, column_type: ColumnType) -> Option<Cell<'_>> {
    Some(match (column_type, field) {
        (_, Field::Null) => Cell::Null,
        (ColumnType::Bool, Field::Bool(flag)) => Cell::Bool(*flag),
        (ColumnType::Int, Field::Long(number)) | (ColumnType::Timestamp, Field::TimestampMicros(number)) => {
            Cell::Int(*number)
        }
        (ColumnType::Date, Field::Date(days)) => Cell::Int((*days).into()),
        (ColumnType::Timestamp, Field::Date(days)) => {
            Cell::Int(i64::from(*days).saturating_mul(time::MICROS_PER_DAY))
        }
        (ColumnType::Double, Field::Double(number)) => Cell::Double(*number),
        // Parsing the digits rounds correctly, which dividing by a power of ten does not.
        (ColumnType::Double, _) => Cell::Double(number_text(field)?.parse().ok()?),
        (ColumnType::Decimal { precision, scale }, Field::Decimal(number))
            if (number.precision(), number.scale()) == (precision.into(), scale.into()) =>
        {
            Cell::Decimal(unscaled(number))
        }
        (ColumnType::Decimal { precision, scale }, _) => {
            Cell::Decimal(decimal::parse_unscaled(&number_text(field)?, precision, scale)?)
        }
        (ColumnType::Text | ColumnType::Json, Field::Str(text)) => Cell::Text(text.into()),
        (ColumnType::Text, Field::Date(days)) => Cell::Text(date_text((*days).into()).into()),
        (ColumnType::Text, Field::TimestampMicros(micros)) => Cell::Text(time_text(*micros).into()),
        (ColumnType::Text, Field::Bool(flag)) => Cell::Text(flag.to_string().into()),
        (ColumnType::Text, Field::Double(number)) if !number.is_finite() => {
            Cell::Text(non_finite_text(*number).into())
        }
        (ColumnType::Text, _) => Cell::Text(number_text(field)?.into()),
        _ => return None,
    })
}

/// Writes a field as JSON. Returns `None` if the field does not match the column's type.
fn write_json_value(column_type: Option<ColumnType>, field: &Field, line: &mut Vec<u8>) -> Option<()> {
    let column_type = column_type?;
    // A number keeps the decimal places with which it was stored.
    if matches!(column_type, ColumnType::Decimal { .. }) && *field != Field::Null {
        line.extend_from_slice(number_text(field)?.as_bytes());
        return Some(());
    }

    match (to_cell(field, column_type)?, column_type) {
        (Cell::Null, _) => line.extend_from_slice(b"null"),
        (Cell::Bool(flag), _) => line.extend_from_slice(if flag { b"true" } else { b"false" }),
        (Cell::Int(micros), ColumnType::Timestamp) => write_json_string(&time_text(micros), line),
        (Cell::Int(days), ColumnType::Date) => write_json_string(&date_text(days), line),
        (Cell::Double(number), _) if !number.is_finite() => write_json_string(non_finite_text(number), line),
        (Cell::Double(number), _) => line.extend_from_slice(format!("{number:?}").as_bytes()),
        (Cell::Int(_) | Cell::Decimal(_), _) => line.extend_from_slice(number_text(field)?.as_bytes()),
        (Cell::Text(text), ColumnType::Json) => line.extend_from_slice(text.as_bytes()),
        (Cell::Text(text), _) => write_json_string(&text, line),
    }

    Some(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;

    use bytes::Bytes;
    use fault::{Fault, FaultKind};

    use super::*;
    use crate::{Store, Table};

    /// Creates a lake with one file of one row.
    fn lake(directory: &Path) -> (Lake, DataFile) {
        let url = format!("file:{}", directory.display());
        let table = Table::from_schema(serde_json::from_str(r#"{"a":"int"}"#).unwrap()).unwrap();
        let (content, rows) = table.encode([&br#"{"a":1}"#[..]]).unwrap();
        let file = DataFile { file: "P-0-0-0.parquet".to_owned(), rows, bytes: content.len() as u64 };
        fs::write(directory.join(&file.file), content).unwrap();

        let mut lake = Lake::open(Store::from_url(&url, None).unwrap()).unwrap();
        let schemas = [("P".to_owned(), table.schema().clone())].into();
        lake.latest_commit = Some(crate::Commit { schemas, ..crate::Commit::default() });
        (lake, file)
    }

    #[test]
    fn reads_a_file_larger_than_the_buffer_limit() {
        let directory = tempfile::tempdir().unwrap();
        let (lake, mut file) = lake(directory.path());

        // Make the file sparse, with a hole before the footer. The footer's offsets stay valid.
        let path = directory.path().join(&file.file);
        let content = std::fs::read(&path).unwrap();
        let length = u32::from_le_bytes(content[content.len() - 8..][..4].try_into().unwrap());
        let footer = &content[content.len() - 8 - usize::try_from(length).unwrap()..];
        file.bytes = 300 << 20;

        let sparse_file = std::fs::OpenOptions::new().write(true).open(&path).unwrap();
        sparse_file.write_all_at(footer, file.bytes - footer.len() as u64).unwrap();
        let mut line = Vec::new();
        assert!(lake.open_rows("P", &file).unwrap().read_row(&mut line).unwrap());
        assert_eq!(line, br#"{"a":1}"#);
    }

    #[test]
    fn a_corrupt_file_is_a_permanent_error() {
        let directory = tempfile::tempdir().unwrap();
        let (lake, file) = lake(directory.path());
        assert!(lake.open_rows("P", &file).is_ok());
        let length = usize::try_from(file.bytes).unwrap();
        std::fs::write(directory.path().join(&file.file), vec![b'x'; length]).unwrap();
        assert_eq!(lake.open_rows("P", &file).unwrap_err().kind(), FaultKind::Invalid);
    }

    #[test]
    fn rows_round_trip_through_parquet() {
        let schema: Schema = serde_json::from_str(
            r#"{"i":"int","x":"decimal(10,2)","w":"decimal(38,10)","f":"double","b":"bool","s":"string",
            "t":"timestamp","d":"date","j":"json"}"#,
        )
        .unwrap();

        let row = r#"{"i":-7,"x":-1.50,"w":-1234567890123456789.5000000000,"f":1e-7,"b":true,"s":"é\n","t":"1970-01-01T00:00:00.000001Z","d":"1970-01-02","j":[1,{}]}"#;
        let null_row =
            r#"{"i":null,"x":null,"w":null,"f":null,"b":null,"s":null,"t":null,"d":null,"j":null}"#;
        let table = Table::from_schema(schema.clone()).unwrap();
        let (file, _) = table.encode([row.as_bytes(), b"{}"]).unwrap();
        let reader = RowIter::from_file_into(Box::new(SerializedFileReader::new(Bytes::from(file)).unwrap()));
        let mut rows = RowReader { schema, name: String::new(), reader, sha256: String::new() };
        let mut line = Vec::new();
        for expected in [row, null_row] {
            assert!(rows.read_row(&mut line).unwrap());
            assert_eq!(std::str::from_utf8(&line).unwrap(), expected);
        }

        assert!(!rows.read_row(&mut line).unwrap());
    }
}
