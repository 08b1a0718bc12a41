//! Rows of a lake's files, as lines of JSON again.

use std::path::Path;

use parquet::file::reader::SerializedFileReader;
use parquet::record::Field;
use parquet::record::reader::RowIter;
use values::time;

use crate::decimal;
use crate::error::at;
use crate::schema::{Schema, Type};
use crate::{Error, File, Lake, Result};

/// The rows of a file.
pub struct Rows {
    schema: Schema,
    name: String,
    reader: RowIter<'static>,
    sha256: String,
}

impl Lake {
    /// The rows of a file of a topic.
    ///
    /// # Errors
    /// Fails if it cannot be read, or does not hold what its entry says.
    pub fn read(&self, topic: &str, file: &File) -> Result<Rows> {
        let wrong = |why: String| Error::Log { name: file.file.clone(), why };
        let Some((schema, _)) = self.table(topic)? else {
            return Err(wrong(format!("no topic {topic} in the lake")));
        };
        let there = self.store.open(&file.file, file.bytes)?;
        let content = there.ok_or_else(|| wrong("it no longer exists".to_owned()))?;
        let path = Path::new(&file.file);
        let bytes = content.metadata().map_err(at(path))?.len();
        if bytes != file.bytes {
            return Err(wrong(format!("it has {bytes} bytes, not {}", file.bytes)));
        }
        let sha256 = files::sha256_hex_reader(&content).map_err(at(path))?;
        let reader = SerializedFileReader::new(content).map_err(|why| wrong(why.to_string()))?;
        let reader = RowIter::from_file_into(Box::new(reader));
        Ok(Rows { schema, name: file.file.clone(), reader, sha256 })
    }
}

impl Rows {
    /// The SHA-256 of the file, in hex.
    pub fn sha256(&self) -> &str {
        &self.sha256
    }

    /// Writes the next row; false if there is none.
    ///
    /// # Errors
    /// Fails if the file is broken.
    pub fn next(&mut self, line: &mut Vec<u8>) -> Result<bool> {
        let wrong = |why: String| Error::Log { name: self.name.clone(), why };
        let row = self.reader.next().transpose().map_err(|why| wrong(why.to_string()))?;
        let Some(row) = row else { return Ok(false) };
        line.clear();
        line.push(b'{');
        for (name, field) in row.get_column_iter() {
            let of = self.schema.position(name).map(|at| self.schema.columns()[at].of);
            if line.len() > 1 {
                line.push(b',');
            }
            text(name, line);
            line.push(b':');
            write(of, field, line)
                .ok_or_else(|| wrong(format!("column {name} has another type than the lake's log says")))?;
        }
        line.push(b'}');
        Ok(true)
    }
}

impl std::fmt::Debug for Rows {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Rows").field("name", &self.name).finish_non_exhaustive()
    }
}

fn text(text: &str, line: &mut Vec<u8>) {
    line.extend_from_slice(serde_json::Value::from(text).to_string().as_bytes());
}

/// A value as the row had it; `None` if the column holds something else. An older file may hold what the
/// column held before it was widened.
fn write(of: Option<Type>, field: &Field, line: &mut Vec<u8>) -> Option<()> {
    if let (Type::Text, Field::Long(_) | Field::Decimal(_) | Field::Date(_)) = (of?, field) {
        let mut value = Vec::new();
        let was = match field {
            Field::Long(_) => Type::Int,
            Field::Date(_) => Type::Date,
            _ => Type::Decimal { precision: 38, scale: 0 },
        };
        write(Some(was), field, &mut value)?;
        text(String::from_utf8_lossy(&value).trim_matches('"'), line);
        return Some(());
    }
    match (of?, field) {
        (_, Field::Null) => line.extend_from_slice(b"null"),
        (Type::Bool, Field::Bool(yes)) => line.extend_from_slice(if *yes { b"true" } else { b"false" }),
        (Type::Int | Type::Decimal { .. }, Field::Long(value)) => {
            line.extend_from_slice(value.to_string().as_bytes());
        }
        (Type::Double, Field::Double(value)) => line.extend_from_slice(format!("{value:?}").as_bytes()),
        (Type::Decimal { .. }, Field::Decimal(value)) => {
            let scale = u8::try_from(value.scale()).ok()?;
            let bytes = value.data();
            let negative = bytes.first().is_some_and(|byte| *byte >= 0x80);
            let start = if negative { -1 } else { 0 };
            let value = bytes.iter().fold(start, |value: i128, byte| (value << 8) | i128::from(*byte));
            line.extend_from_slice(decimal::written(value, scale).as_bytes());
        }
        (Type::Text, Field::Str(value)) => text(value, line),
        (Type::Json, Field::Str(value)) => line.extend_from_slice(value.as_bytes()),
        (Type::Timestamp, Field::TimestampMicros(micros)) => {
            let mut moment = String::new();
            time::write_rfc3339(*micros, &mut moment);
            text(&moment, line);
        }
        (Type::Date, Field::Date(days)) => {
            let mut moment = String::new();
            time::write_rfc3339(i64::from(*days) * time::MICROS_PER_DAY, &mut moment);
            text(moment.split('T').next().unwrap_or_default(), line);
        }
        _ => return None,
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;
    use std::sync::Arc;

    use bytes::Bytes;
    use fault::{Fault, FaultKind};

    use super::*;
    use crate::{Limits, Store, Stream, Table};

    /// A lake with one file of one row.
    fn lake(folder: &Path) -> (Lake, File) {
        let url = format!("file:{}", folder.display());
        let mut lake = Lake::open(Store::of(&url, None).unwrap()).unwrap();
        let table = Table::new(serde_json::from_str(r#"{"a":"int"}"#).unwrap(), Vec::new()).unwrap();
        let limits = Limits { files_bytes: 1 << 20, rows_bytes: 1 << 20, folders: 64, keeps_last: false };
        let mut stream = Stream::open(&lake, "P", "0", 0, Arc::new(table), limits).unwrap();
        stream.push(0, br#"{"a":1}"#).unwrap();
        let file = stream.commit(&mut lake, 1).unwrap().unwrap().files.remove(0);
        (lake, file)
    }

    #[test]
    fn a_file_of_any_size_is_read() {
        let folder = tempfile::tempdir().unwrap();
        let (lake, mut file) = lake(folder.path());
        // A hole before the footer, which says where everything else is.
        let path = folder.path().join(&file.file);
        let content = std::fs::read(&path).unwrap();
        let length = u32::from_le_bytes(content[content.len() - 8..][..4].try_into().unwrap());
        let footer = &content[content.len() - 8 - usize::try_from(length).unwrap()..];
        file.bytes = 300 << 20;
        let large = std::fs::OpenOptions::new().write(true).open(&path).unwrap();
        large.write_all_at(footer, file.bytes - footer.len() as u64).unwrap();
        let mut line = Vec::new();
        assert!(lake.read("P", &file).unwrap().next(&mut line).unwrap());
        assert_eq!(line, br#"{"a":1}"#);
    }

    #[test]
    fn a_broken_file_is_not_better_next_time() {
        let folder = tempfile::tempdir().unwrap();
        let (lake, file) = lake(folder.path());
        assert!(lake.read("P", &file).is_ok());
        let length = usize::try_from(file.bytes).unwrap();
        std::fs::write(folder.path().join(&file.file), vec![b'x'; length]).unwrap();
        assert_eq!(lake.read("P", &file).unwrap_err().kind(), FaultKind::Invalid);
    }

    #[test]
    fn rows_come_back_as_they_were() {
        let schema: Schema = serde_json::from_str(
            r#"{"i":"int","x":"decimal(10,2)","w":"decimal(38,10)","f":"double","b":"bool","s":"string",
            "t":"timestamp","d":"date","j":"json"}"#,
        )
        .unwrap();
        let row = r#"{"i":-7,"x":-1.50,"w":-1234567890123456789.5000000000,"f":1e-7,"b":true,"s":"é\n","t":"1970-01-01T00:00:00.000001Z","d":"1970-01-02","j":[1,{}]}"#;
        let empty = r#"{"i":null,"x":null,"w":null,"f":null,"b":null,"s":null,"t":null,"d":null,"j":null}"#;
        let table = Table::new(schema.clone(), Vec::new()).unwrap();
        let (file, _) = table.encode([row.as_bytes(), b"{}"]).unwrap();
        let reader = RowIter::from_file_into(Box::new(SerializedFileReader::new(Bytes::from(file)).unwrap()));
        let mut rows = Rows { schema, name: String::new(), reader, sha256: String::new() };
        let mut line = Vec::new();
        for want in [row, empty] {
            assert!(rows.next(&mut line).unwrap());
            assert_eq!(std::str::from_utf8(&line).unwrap(), want);
        }
        assert!(!rows.next(&mut line).unwrap());
    }
}
