//! Reads a table's columns from a table map event that was logged with `binlog_row_metadata=FULL`.

use std::collections::HashMap;
use std::io;

use mysql_async::binlog::events::{Event, OptionalMetaExtractor, OptionalMetadataField, TableMapEvent};
use mysql_async::consts::ColumnType;

use super::compression;
use super::connection::{Connection, quote_identifier, quote_literal, unreadable_event_error};
use super::value::{self, Charset, Column, ValueType};
use crate::{Error, Result};

/// The columns of a table map. Their SQL types lack what the log omits, such as display widths.
pub(super) struct LoggedTable {
    pub(super) columns: Vec<Column>,
    pub(super) primary_key: Vec<String>,
}

#[derive(Clone, Debug)]
struct CharacterSet {
    name: String,
    max_char_bytes: usize,
}

/// The character sets of the collation IDs that were looked up on the server.
#[derive(Debug, Default)]
pub(super) struct Collations(HashMap<u16, CharacterSet>);

impl Collations {
    fn character_set(&mut self, connection: &mut Connection, id: u16) -> Result<CharacterSet> {
        if let Some(cached) = self.0.get(&id) {
            return Ok(cached.clone());
        }

        // `MariaDB` lists the IDs of collations that serve several character sets only in the second view.
        for view in ["collations", "collation_character_set_applicability"] {
            let sql = format!(
                "SELECT character_set_name, maxlen FROM information_schema.{view}
                JOIN information_schema.character_sets USING (character_set_name) WHERE id = {id}"
            );
            if let Some([Some(name), Some(bytes)]) = connection.query_rows(&sql)?.first().map(Vec::as_slice) {
                let found = CharacterSet { name: name.clone(), max_char_bytes: bytes.parse().unwrap_or(1) };
                self.0.insert(id, found.clone());
                return Ok(found);
            }
        }

        Err(Error::invalid(format!("the log has the collation {id}, which the server does not list")))
    }
}

/// Returns the type of each column, as far as every table map has it.
pub(super) fn column_types(map: &TableMapEvent) -> Result<Vec<ColumnType>> {
    let column_type = |index| map.get_column_type(index).ok().flatten();
    let types: Option<_> =
        (0..usize::try_from(map.columns_count()).unwrap_or_default()).map(column_type).collect();
    types.ok_or_else(|| {
        Error::invalid("the log has a column of an unknown type, such as a compressed one")
            .with_hint("use --mode incremental")
    })
}

/// Returns the table map by which the driver is to decode rows.
///
/// `mysql_common` 0.37 overflows on a negative `TIME(1)` or `TIME(2)` with a fraction. Such a column is declared a
/// `TIMESTAMP(0)`, which has the same size, so that its four bytes reach [`value::write_binlog_value`] as a number.
pub(super) fn for_decoding(event: &Event, map: &TableMapEvent) -> io::Result<TableMapEvent<'static>> {
    let column_count = usize::try_from(map.columns_count()).unwrap_or_default();
    let metadata: Vec<_> =
        (0..column_count).map(|index| map.get_column_metadata(index).unwrap_or_default()).collect();
    let length_bytes = |length: usize| if length < 251 { 1 } else { 3 };

    // The types follow the ID, the flags, two names with length and terminator, and the number of columns.
    let types_offset =
        12 + map.database_name_raw().len() + map.table_name_raw().len() + length_bytes(column_count);
    let mut offset =
        types_offset + column_count + length_bytes(metadata.iter().map(|bytes| bytes.len()).sum());
    let mut data = event.data().to_vec();
    for (index, bytes) in metadata.into_iter().enumerate() {
        if matches!((map.get_column_type(index), bytes), (Ok(Some(ColumnType::MYSQL_TYPE_TIME2)), [1 | 2]))
            && let Ok([column_type, digits]) = data.get_disjoint_mut([types_offset + index, offset])
        {
            *column_type = ColumnType::MYSQL_TYPE_TIMESTAMP2 as u8;
            *digits = 0;
        }
        offset += bytes.len();
    }

    let event = compression::rebuild_event(event, event.header().event_type_raw(), &[&data])?;
    event.read_event().map(TableMapEvent::into_owned)
}

/// Returns the columns of a table map, or `None` if it has no names.
pub(super) fn read(
    map: &TableMapEvent,
    is_mariadb: bool,
    collations: &mut Collations,
    connection: &mut Connection,
) -> Result<Option<LoggedTable>> {
    let metadata = OptionalMetaExtractor::new(map.iter_optional_meta()).map_err(unreadable_event_error)?;
    let names = metadata.iter_column_name().map(|name| name.map(|name| name.name().into_owned()));
    let names = names.collect::<io::Result<Vec<_>>>().map_err(unreadable_event_error)?;
    if names.is_empty() {
        return Ok(None);
    }

    let [mut enum_labels, mut set_labels] =
        raw_labels(map).map_err(unreadable_event_error)?.map(Vec::into_iter);
    let mut signedness = metadata.iter_signedness();
    let mut text_collations = metadata.iter_charset();
    let mut label_collations = metadata.iter_enum_and_set_charset();
    let mut columns = Vec::new();
    for (index, (name, column_type)) in names.iter().zip(column_types(map)?).enumerate() {
        // The lists of collations have an entry only for some types, and `MariaDB` counts geometry as text.
        let collation = match column_type {
            ColumnType::MYSQL_TYPE_ENUM | ColumnType::MYSQL_TYPE_SET => label_collations.next(),
            ColumnType::MYSQL_TYPE_GEOMETRY if is_mariadb => text_collations.next(),
            other if other.is_character_type() || other.is_vector_type() => text_collations.next(),
            _ => None,
        };
        let character_set = match collation.transpose().map_err(unreadable_event_error)? {
            Some(id) => collations.character_set(connection, id)?,
            None => CharacterSet { name: "binary".into(), max_char_bytes: 1 },
        };

        let labels = match column_type {
            ColumnType::MYSQL_TYPE_ENUM => enum_labels.next(),
            ColumnType::MYSQL_TYPE_SET => set_labels.next(),
            _ => None,
        };

        let column_metadata = map.get_column_metadata(index).unwrap_or_default();
        let mut sql_type = sql_type(column_type, column_metadata, &character_set);
        if let Some(labels) = labels {
            let labels = decode_labels(&labels, &character_set.name, connection)?;
            sql_type = format!("{sql_type}({})", labels.join(","));
        }
        if column_type.is_numeric_type() && signedness.next() == Some(true) && sql_type != "year" {
            sql_type += " unsigned";
        }

        let value_type = value::parse_type(&sql_type, Charset::from_name(&character_set.name));
        columns.push(Column { name: name.clone(), sql_type, value_type, not_null: false });
    }

    let key_indexes =
        metadata.iter_primary_key().collect::<io::Result<Vec<_>>>().map_err(unreadable_event_error)?;
    let key_name = |index: &u64| names.get(usize::try_from(*index).ok()?).cloned();
    Ok(Some(LoggedTable { columns, primary_key: key_indexes.iter().filter_map(key_name).collect() }))
}

/// The labels of one ENUM or SET column, in its character set.
type RawLabels = Vec<Vec<u8>>;

/// Returns the labels of the ENUM columns, and those of the SET columns.
fn raw_labels(map: &TableMapEvent) -> io::Result<[Vec<RawLabels>; 2]> {
    let mut enums = Vec::new();
    let mut sets = Vec::new();
    for field in map.iter_optional_meta() {
        match field? {
            OptionalMetadataField::EnumStrValue(columns) => {
                for labels in columns.iter_values() {
                    enums.push(labels?.values().iter().map(|label| label.value_raw().to_vec()).collect());
                }
            }
            OptionalMetadataField::SetStrValue(columns) => {
                for labels in columns.iter_values() {
                    sets.push(labels?.values().iter().map(|label| label.value_raw().to_vec()).collect());
                }
            }
            _ => {}
        }
    }

    Ok([enums, sets])
}

/// Converts labels to SQL literals in UTF-8. The server converts those of other character sets.
fn decode_labels(
    labels: &[Vec<u8>],
    character_set: &str,
    connection: &mut Connection,
) -> Result<Vec<String>> {
    if character_set == "binary" || Charset::from_name(character_set) == Charset::Utf8 {
        return Ok(labels.iter().map(|label| quote_literal(&String::from_utf8_lossy(label))).collect());
    }

    let character_set = quote_identifier(character_set);
    let convert = |label: &Vec<u8>| {
        format!(
            "CONVERT(CONVERT(x'{}' USING {character_set}) USING utf8mb4)",
            data_encoding::HEXLOWER.encode(label)
        )
    };

    let mut literals = Vec::new();
    // A result has at most 4096 columns.
    for chunk in labels.chunks(1000) {
        let sql = format!("SELECT {}", chunk.iter().map(convert).collect::<Vec<_>>().join(","));
        let row = connection.query_rows(&sql)?.into_iter().flatten();
        literals.extend(row.map(|label| quote_literal(&label.unwrap_or_default())));
    }
    Ok(literals)
}

/// Writes a logged type as the catalog does, without signedness and labels.
fn sql_type(column_type: ColumnType, metadata: &[u8], character_set: &CharacterSet) -> String {
    let [first, second] = [0, 1].map(|index| usize::from(metadata.get(index).copied().unwrap_or_default()));
    let is_binary = character_set.name == "binary";
    let with_length = |prefix: &str, bytes: usize| {
        let name = if is_binary { "binary" } else { "char" };
        format!("{prefix}{name}({})", bytes / character_set.max_char_bytes.max(1))
    };
    let with_fraction = |name: &str| if first == 0 { name.to_owned() } else { format!("{name}({first})") };

    match column_type {
        ColumnType::MYSQL_TYPE_TINY => "tinyint".into(),
        ColumnType::MYSQL_TYPE_SHORT => "smallint".into(),
        ColumnType::MYSQL_TYPE_INT24 => "mediumint".into(),
        ColumnType::MYSQL_TYPE_LONG => "int".into(),
        ColumnType::MYSQL_TYPE_LONGLONG => "bigint".into(),
        ColumnType::MYSQL_TYPE_NEWDECIMAL => format!("decimal({first},{second})"),
        ColumnType::MYSQL_TYPE_BIT => format!("bit({})", second * 8 + first),
        ColumnType::MYSQL_TYPE_NEWDATE => "date".into(),
        ColumnType::MYSQL_TYPE_TIME2 => with_fraction("time"),
        ColumnType::MYSQL_TYPE_DATETIME2 => with_fraction("datetime"),
        ColumnType::MYSQL_TYPE_TIMESTAMP2 => with_fraction("timestamp"),
        ColumnType::MYSQL_TYPE_VARCHAR | ColumnType::MYSQL_TYPE_VAR_STRING => {
            with_length("var", second << 8 | first)
        }
        // The two high bits of the length are stored, inverted, in the byte of the real type.
        ColumnType::MYSQL_TYPE_STRING => with_length("", (!first & 0x30) << 4 | second),
        ColumnType::MYSQL_TYPE_BLOB => {
            let size = ["", "tiny", "", "medium", "long"].get(first).copied().unwrap_or_default();
            format!("{size}{}", if is_binary { "blob" } else { "text" })
        }
        // The other types have their SQL name in the protocol: float, year, json, enum, geometry and so on.
        other => format!("{other:?}").trim_start_matches("MYSQL_TYPE_").to_lowercase(),
    }
}

/// Returns `known` with the labels of `logged`, if both describe the same column.
///
/// A column of the catalog or the state has what the log omits: the spelling of its type, and whether a text
/// of `MariaDB` is JSON or its bytes are a UUID. Only the log has labels outside Unicode's basic plane.
pub(super) fn merge(logged: &Column, known: &Column) -> Option<Column> {
    if logged.name != known.name {
        return None;
    }

    let as_in_catalog = |label: &String| label.replace(|c| c > '\u{ffff}', "?");
    let has_same_arguments = || {
        crate::column_types::arguments(&logged.sql_type) == crate::column_types::arguments(&known.sql_type)
    };
    let is_same = match (&logged.value_type, &known.value_type) {
        (ValueType::Enum(left), ValueType::Enum(right)) | (ValueType::Set(left), ValueType::Set(right)) => {
            let is_same = left.iter().map(as_in_catalog).eq(right.iter().map(as_in_catalog));
            return if is_same {
                Some(Column { value_type: logged.value_type.clone(), ..known.clone() })
            } else {
                None
            };
        }
        (ValueType::Text(Charset::Utf8), ValueType::Json) => logged.sql_type == known.sql_type,
        (ValueType::Bytes(Some(_)) | ValueType::Other(_), ValueType::Other(_)) => true,
        (left, right) if left != right => false,
        (ValueType::Decimal | ValueType::Bit, _) => has_same_arguments(),
        (ValueType::Text(_) | ValueType::Bytes(_), _) if logged.sql_type != "geometry" => {
            logged.sql_type == known.sql_type
        }
        _ => true,
    };
    if is_same { Some(known.clone()) } else { None }
}
