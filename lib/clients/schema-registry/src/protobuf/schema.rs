//! Compiles a file with its imports, and finds its message types.

use std::collections::HashMap;

use prost_reflect::{FieldDescriptor, FileDescriptor, Kind, MessageDescriptor};
use protox::file::{File, FileResolver, GoogleFileResolver};
use typed_json::{ColumnType, Columns, Expansion};

use crate::protobuf::builtin;
use crate::protobuf::well_known::WellKnown;

/// The name under which the main file is compiled.
const MAIN_FILE: &str = "(schema)";

/// The reason that a text is not a Protobuf schema.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a valid Protobuf schema: {0}")]
pub struct SchemaError(String);

impl From<protox::Error> for SchemaError {
    fn from(error: protox::Error) -> Self {
        // Only this form has the line and the column.
        Self(format!("{error:?}").replace(&format!("{MAIN_FILE}:"), "line "))
    }
}

/// Parses the source of a file, or a `FileDescriptorProto` in Base64, as some clients register it.
fn parse_file(name: &str, text: &str) -> Result<File, protox::Error> {
    let descriptor =
        typed_json::parse::bytes(text).and_then(|bytes| File::decode_file_descriptor_proto(&bytes[..]).ok());
    let Some(file) = descriptor else { return File::from_source(name, text) };
    let mut descriptor = file.file_descriptor_proto().clone();
    descriptor.name = Some(name.to_owned());
    Ok(File::from_file_descriptor_proto(descriptor))
}

/// Returns the names of the files that a file imports.
///
/// # Errors
/// Fails if the text has a syntax error.
pub fn imports(text: &str) -> Result<Vec<String>, SchemaError> {
    Ok(parse_file(MAIN_FILE, text)?.file_descriptor_proto().dependency.clone())
}

/// Texts by the names under which they are imported.
struct Sources(HashMap<String, String>);

impl FileResolver for Sources {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        GoogleFileResolver::new().open_file(name).or_else(|not_found| {
            parse_file(name, &self.0.get(name).cloned().or_else(|| builtin::source(name)).ok_or(not_found)?)
        })
    }
}

/// A compiled file.
#[derive(Clone, Debug)]
pub struct Schema {
    file: FileDescriptor,
    /// Whether the entry types of maps are spelled out, as in a schema that was made from a descriptor.
    declares_map_entries: bool,
}

impl Schema {
    /// Compiles a file. `imports` has the name and the text of each file that it needs, directly or not.
    ///
    /// # Errors
    /// Fails if a text is not valid, or an import is missing.
    pub fn parse(text: &str, imports: &[(&str, &str)]) -> Result<Self, SchemaError> {
        let sources = imports.iter().copied().chain([(MAIN_FILE, text)]);
        let sources = Sources(sources.map(|(name, text)| (name.to_owned(), text.to_owned())).collect());
        let pool = protox::Compiler::with_file_resolver(sources).open_file(MAIN_FILE)?.descriptor_pool();
        let file = pool.get_file_by_name(MAIN_FILE).ok_or_else(|| SchemaError("it is empty".to_owned()))?;
        let declares_map_entries =
            text.contains("option map_entry") || typed_json::parse::bytes(text).is_some();
        Ok(Self { file, declares_map_entries })
    }

    /// Returns the type at a path of indexes: one among the file's messages, then among the nested ones.
    pub fn message_at(&self, indexes: &[usize]) -> Option<MessageType> {
        let (first, nested) = indexes.split_first()?;
        let outermost = self.file.messages().nth(*first)?;
        nested
            .iter()
            .try_fold(outermost, |message, index| self.nested_messages(&message).nth(*index))
            .map(MessageType)
    }

    /// Returns the path of indexes of the type with this name, with or without its package.
    pub fn find_message(&self, name: &str) -> Option<Vec<usize>> {
        let package_prefix = format!("{}.", self.file.package_name());
        let mut candidates: Vec<MessageDescriptor> = self.file.messages().collect();
        let indexes = name.trim_prefix(&package_prefix).split('.').map(|part| {
            let index = candidates.iter().position(|message| message.name() == part)?;
            candidates = self.nested_messages(&candidates[index]).collect();
            Some(index)
        });
        indexes.collect()
    }

    /// Returns the nested types as the schema declares them, which is how Confluent's clients count: the entry
    /// type that the compiler makes for `map<K, V>` is not among them.
    fn nested_messages(&self, message: &MessageDescriptor) -> impl Iterator<Item = MessageDescriptor> {
        message.child_messages().filter(|child| self.declares_map_entries || !child.is_map_entry())
    }
}

/// The type of a message.
#[derive(Clone, Debug)]
pub struct MessageType(pub(crate) MessageDescriptor);

impl MessageType {
    /// Returns the fields with their types. For Debezium's envelope, these are those of its rows.
    pub fn columns(&self) -> Columns {
        let is_envelope =
            ["op", "before", "source"].iter().all(|name| self.0.get_field_by_name(name).is_some());
        let row = match self.0.get_field_by_name("after").map(|after| after.kind()) {
            Some(Kind::Message(row)) if is_envelope => row,
            _ => self.0.clone(),
        };
        row.fields().map(|field| column(&field, &mut Expansion::default())).collect()
    }
}

fn column(field: &FieldDescriptor, expansion: &mut Expansion<MessageDescriptor>) -> (String, ColumnType) {
    let value_type = column_type(&field.kind(), expansion);
    (
        field.name().to_owned(),
        if field.is_list() { ColumnType::List(Box::new(value_type)) } else { value_type },
    )
}

fn column_type(kind: &Kind, expansion: &mut Expansion<MessageDescriptor>) -> ColumnType {
    match kind {
        Kind::Bool => ColumnType::Bool,
        Kind::Float | Kind::Double => ColumnType::Double,
        Kind::Uint64 | Kind::Fixed64 => ColumnType::UNSIGNED_64,
        Kind::String | Kind::Bytes | Kind::Enum(_) => ColumnType::Text,
        Kind::Message(message) => match (WellKnown::of(message), message.get_field(1)) {
            (Some(WellKnown::Wrapper), Some(value)) if value.kind().as_message().is_none() => {
                column_type(&value.kind(), expansion)
            }
            (Some(WellKnown::Timestamp), _) => ColumnType::Timestamp,
            (Some(WellKnown::Date), _) => ColumnType::Date,
            (Some(WellKnown::Decimal), _) => ColumnType::UnboundedDecimal,
            (Some(WellKnown::Duration | WellKnown::TimeOfDay), _) => ColumnType::Text,
            (None, _) if message.is_map_entry() => {
                let pair = [message.map_entry_key_field(), message.map_entry_value_field()];
                ColumnType::Map(Box::new(pair.map(|field| column_type(&field.kind(), expansion))))
            }
            (None, _) => expansion.expand(message.clone(), |expansion| {
                message.fields().map(|field| column(&field, expansion)).collect()
            }),
            _ => ColumnType::Json,
        },
        _ => ColumnType::Int,
    }
}
