//! Encodes JSON for one subject.

use std::collections::HashMap;
use std::path::{Component, Path};

use fault::{FailureReason, Fault};
use typed_json::{ValueError, parse};

use crate::registry::{Codec, MAX_REFERENCES, Reference, Registry, SchemaText, SchemaType};
use crate::{frame, protobuf};

/// A valid .avsc or .proto file, with the files that it imports.
#[derive(Debug)]
pub struct SchemaFile {
    schema_type: SchemaType,
    text: String,
    /// The name and the text of each import, each before its users.
    imports: Vec<(String, String)>,
    codec: Codec,
}

impl SchemaFile {
    /// Reads a file. It is Protobuf if its name ends with .proto, and otherwise Avro. An import is looked for in the
    /// file's directory, then in each directory above it.
    ///
    /// # Errors
    /// Fails if a file cannot be read or is not a valid schema.
    pub fn read(path: &Path) -> Result<Self, FailureReason> {
        let text = read_text(path)?;
        let mut imports = Vec::new();
        let is_protobuf = path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("proto"));
        if is_protobuf {
            read_imports(path, &text, &mut Vec::new(), &mut imports)?;
        }
        let schema_type = if is_protobuf { SchemaType::Protobuf } else { SchemaType::Avro };
        let codec =
            Codec::compile(schema_type, &text, &imports).map_err(|reason| invalid_file(path, &reason))?;
        Ok(Self { schema_type, text, imports, codec })
    }

    /// Returns the ID of the schema in a subject. Imports have the subject of their name, as with Confluent's clients.
    fn resolve(&self, registry: &Registry, subject: &str, may_register: bool) -> Result<u32, FailureReason> {
        let absent = |subject: &str| {
            FailureReason::invalid("absent", format!("subject {subject} does not have this schema"))
                .hint("register it first, or use the subject's latest schema")
        };
        let mut versions: HashMap<&str, i64> = HashMap::new();
        for (name, text) in &self.imports {
            let text = self.with_references(text, &versions);
            let mut version = registry.look_up(name, &text)?;
            if version.is_none() && may_register {
                registry.register(name, &text)?;
                version = registry.look_up(name, &text)?;
            }
            versions.insert(name, version.ok_or_else(|| absent(name))?.number);
        }

        let text = self.with_references(&self.text, &versions);
        // Looking first lets a client without the right to write use a schema that exists.
        match registry.look_up(subject, &text)? {
            Some(version) => Ok(version.id),
            None if may_register => registry.register(subject, &text),
            None => Err(absent(subject)),
        }
    }

    fn with_references(&self, text: &str, versions: &HashMap<&str, i64>) -> SchemaText {
        let is_protobuf = self.schema_type == SchemaType::Protobuf;
        let reference = |name: String| {
            Some(Reference { version: *versions.get(name.as_str())?, subject: name.clone(), name })
        };
        let references =
            || protobuf::imports(text).unwrap_or_default().into_iter().filter_map(reference).collect();
        SchemaText {
            schema: text.to_owned(),
            schema_type: if is_protobuf { Some(self.schema_type) } else { None },
            references: is_protobuf.then(references),
        }
    }
}

fn invalid_file(path: &Path, reason: &dyn std::fmt::Display) -> FailureReason {
    FailureReason::invalid("schema", format!("{}: {reason}", path.display()))
}

fn read_text(path: &Path) -> Result<String, FailureReason> {
    let text = std::fs::read_to_string(path)
        .map_err(|error| FailureReason { kind: Fault::kind(&error), ..invalid_file(path, &error) })?;
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

fn read_imports(
    path: &Path,
    text: &str,
    seen: &mut Vec<String>,
    imports: &mut Vec<(String, String)>,
) -> Result<(), FailureReason> {
    for name in protobuf::imports(text).map_err(|error| invalid_file(path, &error))? {
        if protobuf::is_builtin(&name) || seen.contains(&name) {
            continue;
        }

        let is_relative = Path::new(&name).components().all(|part| matches!(part, Component::Normal(_)));
        let absolute_path = std::path::absolute(path).map_err(|error| invalid_file(path, &error))?;
        let found = absolute_path
            .ancestors()
            .skip(1)
            .map(|directory| directory.join(&name))
            .find(|file| is_relative && file.is_file());
        let found = found.ok_or_else(|| {
            invalid_file(path, &format!("the import {name} is not in its directory or one above it"))
        })?;

        seen.push(name.clone());
        if seen.len() > MAX_REFERENCES {
            return Err(invalid_file(path, &format!("more than {MAX_REFERENCES} imports")));
        }

        let text = read_text(&found)?;
        read_imports(&found, &text, seen, imports)?;
        imports.push((name, text));
    }

    Ok(())
}

/// The schema with which to encode.
#[derive(Debug)]
pub enum SchemaSource {
    /// The latest version of the subject.
    Latest,
    /// A file, which is added to the subject unless it is there.
    Register(SchemaFile),
    /// A file that the subject must already have.
    LookUp(SchemaFile),
}

#[derive(Clone, Debug)]
enum Writer {
    Avro(typed_json::avro::Schema),
    Protobuf(protobuf::MessageType),
}

/// An encoder with a fixed schema. It needs the registry only when it is created.
#[derive(Clone, Debug)]
pub struct Encoder {
    id: u32,
    prefix: Vec<u8>,
    writer: Writer,
}

impl Encoder {
    /// Creates an encoder for a subject. `message_type` names a message of a Protobuf schema; the default is the first.
    ///
    /// # Errors
    /// Fails if the registry cannot be asked, lacks or refuses the schema, or the schema has no such message.
    pub fn new(
        registry: &Registry,
        subject: &str,
        source: SchemaSource,
        message_type: Option<&str>,
    ) -> Result<Self, FailureReason> {
        let may_register = matches!(source, SchemaSource::Register(_));
        let (id, (writer, indexes)) = match source {
            SchemaSource::Latest => {
                let version = registry.latest(subject)?.ok_or_else(|| {
                    FailureReason::invalid("absent", format!("the registry has no subject {subject}"))
                        .hint("name an .avsc or .proto file to register it")
                })?;
                (
                    version.id,
                    select_writer(&registry.compile(version.id, &version.text)?, subject, message_type)?,
                )
            }
            SchemaSource::Register(file) | SchemaSource::LookUp(file) => {
                // This comes first, so that a wrong option registers nothing.
                let selected = select_writer(&file.codec, subject, message_type)?;
                (file.resolve(registry, subject, may_register)?, selected)
            }
        };
        Ok(Self { id, prefix: frame::prefix(id, &indexes), writer })
    }

    /// Returns the ID of the schema.
    pub fn schema_id(&self) -> u32 {
        self.id
    }

    /// Replaces `out` by the framed value for a JSON text.
    ///
    /// # Errors
    /// Fails with the reason if the JSON does not fit the schema.
    pub fn encode(&self, json: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
        out.clone_from(&self.prefix);
        let result = match &self.writer {
            // Confluent's serializers write plain bytes without Avro's length.
            Writer::Avro(schema) if schema.is_bytes() => parse::document(json, |value| {
                let bytes = value.text().and_then(|text| parse::bytes(&text));
                bytes
                    .map(|bytes| out.extend(bytes))
                    .ok_or_else(|| ValueError::expected("bytes in Base64", value))
            }),
            Writer::Avro(schema) => schema.encode(json, out),
            Writer::Protobuf(message_type) => message_type.encode(json, out),
        };
        result.map_err(|error| format!("it does not fit schema {}: {error}", self.id))
    }

    /// Like [`Encoder::encode`], for a key as [`crate::Decoder`] returns it: a string has no quotes. A plain value
    /// also fits a schema with a single field.
    ///
    /// # Errors
    /// As [`Encoder::encode`].
    pub fn encode_key(&self, key: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
        let (columns, is_string) = match &self.writer {
            Writer::Avro(schema) if key.starts_with(b"{") && schema.is_record() => {
                return self.encode(key, out);
            }
            Writer::Protobuf(_) if key.starts_with(b"{") => return self.encode(key, out),
            Writer::Avro(schema) => (schema.columns(), schema.is_string()),
            Writer::Protobuf(message_type) => (message_type.columns(), false),
        };

        let mut json = Vec::new();
        match &columns[..] {
            [(name, _)] => {
                json.push(b'{');
                json.extend(typed_json::write::key(name));
                typed_json::write::text(key, &mut json);
                json.push(b'}');
            }
            _ if is_string => typed_json::write::text(key, &mut json),
            _ => typed_json::write::json(key, &mut json),
        }

        self.encode(&json, out).map_err(|reason| format!("the key: {reason}"))
    }
}

/// Returns the writer, and for Protobuf the path to its message type.
fn select_writer(
    codec: &Codec,
    subject: &str,
    message_type: Option<&str>,
) -> Result<(Writer, Vec<usize>), FailureReason> {
    let invalid =
        |reason: &str| FailureReason::invalid("schema", format!("the schema for {subject} {reason}"));
    match (codec, message_type) {
        (Codec::Avro(schema), None) => Ok((Writer::Avro(schema.clone()), Vec::new())),
        (Codec::Avro(_), Some(_)) => Err(invalid("is Avro, which has no message types")),
        (Codec::Json, _) => Err(invalid("is a JSON Schema; only Avro and Protobuf can be written")),
        (Codec::Protobuf(schema), name) => {
            let indexes = name.map_or(Some(vec![0]), |name| schema.find_message(name));
            let selected =
                indexes.and_then(|indexes| Some((Writer::Protobuf(schema.message_at(&indexes)?), indexes)));
            selected.ok_or_else(|| invalid(format!("has no message {}", name.unwrap_or_default()).trim_end()))
        }
    }
}
