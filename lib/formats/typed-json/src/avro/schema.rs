//! Compiles the JSON form of a schema (Avro 1.12, "Schema Declaration").

use std::collections::HashMap;

use crate::{ColumnType, Columns, Expansion};
use serde_json::Value as Json;

use crate::avro::MAX_DEPTH;

const MILLI: i128 = 1_000_000;
const MICRO: i128 = 1000;

/// The reason that a text is not an Avro schema.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a valid Avro schema: {0}")]
pub struct SchemaError(String);

/// A compiled schema.
#[derive(Clone, Debug)]
pub struct Schema {
    pub(crate) types: Vec<Type>,
    pub(crate) root: TypeId,
}

/// An index into [`Schema::types`], through which a type can contain itself.
pub(crate) type TypeId = usize;

#[derive(Clone, Debug)]
pub(crate) enum Type {
    Null,
    Boolean,
    Integer {
        is_long: bool,
        meaning: IntegerMeaning,
    },
    Float,
    Double,
    /// `bytes`, or `fixed` if it has a size.
    Bytes {
        size: Option<usize>,
        meaning: BytesMeaning,
    },
    String(StringMeaning),
    Enum(Symbols),
    Array(TypeId),
    Map(TypeId),
    Union(Vec<TypeId>),
    Record(Record),
    /// Debezium's record of a `scale` and an unscaled `value`.
    VariableDecimal,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IntegerMeaning {
    Plain,
    Date,
    Time { unit_nanos: i128 },
    Timestamp { unit_nanos: i128, is_utc: bool },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BytesMeaning {
    Plain,
    Decimal {
        precision: i64,
        scale: i64,
    },
    /// An unscaled value and its scale.
    BigDecimal,
    Uuid,
    Duration,
    /// Little-endian bits, with their number if it is fixed.
    Bits(Option<usize>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StringMeaning {
    Plain,
    Json,
    Uuid,
    Timestamp,
    /// ISO 8601 with a `Z`, although the column has no zone.
    Zoneless(Temporal),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Temporal {
    Date,
    Time,
    Timestamp,
}

#[derive(Clone, Debug)]
pub(crate) struct Symbols {
    pub(crate) names: Vec<String>,
    pub(crate) indexes: HashMap<String, usize>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Record {
    pub(crate) fields: Vec<Field>,
    pub(crate) indexes: HashMap<String, usize>,
}

#[derive(Clone, Debug)]
pub(crate) struct Field {
    pub(crate) name: String,
    /// The name in quotes, with a colon.
    pub(crate) key: Vec<u8>,
    pub(crate) type_id: TypeId,
    pub(crate) default: Option<Json>,
}

impl Schema {
    /// Compiles a schema. `references` define the named types that it uses, each before its users.
    ///
    /// # Errors
    /// Fails if a text is not a schema, or uses a name that is not defined.
    pub fn parse(text: &str, references: &[&str]) -> Result<Self, SchemaError> {
        let mut compiler = Compiler::default();
        let mut root = 0;
        for text in references.iter().chain([&text]) {
            let json = serde_json::from_str(text).map_err(|error| SchemaError(error.to_string()))?;
            root = compiler.compile(&json, "", 0).map_err(SchemaError)?;
        }
        Ok(Self { types: compiler.types, root })
    }

    /// Returns whether a datum is an object, or null.
    pub fn is_record(&self) -> bool {
        matches!(self.without_null(self.root), Type::Record(_))
    }

    /// Returns whether the schema is just `bytes`.
    pub fn is_bytes(&self) -> bool {
        matches!(self.types[self.root], Type::Bytes { size: None, meaning: BytesMeaning::Plain })
    }

    /// Returns whether a datum is a string, or null.
    pub fn is_string(&self) -> bool {
        matches!(self.without_null(self.root), Type::String(_) | Type::Enum(_))
    }

    /// Returns the fields of a record with their types. For Debezium's envelope, these are those of its rows.
    pub fn columns(&self) -> Columns {
        let Type::Record(root) = self.without_null(self.root) else { return Vec::new() };
        let is_envelope = ["op", "before", "source"].iter().all(|name| root.indexes.contains_key(*name));
        let row = match root.indexes.get("after").map(|index| self.without_null(root.fields[*index].type_id))
        {
            Some(Type::Record(row)) if is_envelope => row,
            _ => root,
        };
        let column =
            |field: &Field| (field.name.clone(), self.column_type(field.type_id, &mut Expansion::default()));
        row.fields.iter().map(column).collect()
    }

    /// Returns the other branch of a union with null, or else the type itself.
    fn without_null(&self, id: TypeId) -> &Type {
        let Type::Union(branches) = &self.types[id] else { return &self.types[id] };
        let mut others =
            branches.iter().map(|id| &self.types[*id]).filter(|branch| !matches!(branch, Type::Null));
        match (others.next(), others.next()) {
            (Some(only_branch), None) => only_branch,
            _ => &self.types[id],
        }
    }

    fn column_type(&self, id: TypeId, expansion: &mut Expansion<*const Record>) -> ColumnType {
        match self.without_null(id) {
            Type::Boolean => ColumnType::Bool,
            Type::Integer { meaning: IntegerMeaning::Plain, .. } => ColumnType::Int,
            Type::Integer { meaning: IntegerMeaning::Date, .. }
            | Type::String(StringMeaning::Zoneless(Temporal::Date)) => ColumnType::Date,
            Type::Integer { meaning: IntegerMeaning::Timestamp { is_utc: false, .. }, .. }
            | Type::String(StringMeaning::Zoneless(Temporal::Timestamp)) => ColumnType::LocalTimestamp,
            Type::Integer { meaning: IntegerMeaning::Timestamp { .. }, .. }
            | Type::String(StringMeaning::Timestamp) => ColumnType::Timestamp,
            Type::Float | Type::Double => ColumnType::Double,
            Type::Bytes { meaning: BytesMeaning::Decimal { precision, scale }, .. } => {
                ColumnType::decimal(*precision, *scale)
            }
            Type::Bytes { meaning: BytesMeaning::BigDecimal, .. } | Type::VariableDecimal => {
                ColumnType::UnboundedDecimal
            }
            Type::Bytes { meaning: BytesMeaning::Uuid, .. } | Type::String(StringMeaning::Uuid) => {
                ColumnType::Uuid
            }
            Type::Integer { .. }
            | Type::Bytes { .. }
            | Type::String(StringMeaning::Plain | StringMeaning::Zoneless(Temporal::Time))
            | Type::Enum(_) => ColumnType::Text,
            Type::Array(items) => ColumnType::List(Box::new(self.column_type(*items, expansion))),
            Type::Map(values) => {
                ColumnType::Map(Box::new([ColumnType::Text, self.column_type(*values, expansion)]))
            }
            Type::Record(record) => expansion.expand(record, |expansion| {
                let member = |field: &Field| (field.name.clone(), self.column_type(field.type_id, expansion));
                record.fields.iter().map(member).collect()
            }),
            _ => ColumnType::Json,
        }
    }
}

#[derive(Default)]
struct Compiler {
    types: Vec<Type>,
    named_types: HashMap<String, TypeId>,
}

impl Compiler {
    fn compile(&mut self, json: &Json, namespace: &str, depth: usize) -> Result<TypeId, String> {
        if depth > MAX_DEPTH {
            return Err(format!("it is nested more than {MAX_DEPTH} levels deep"));
        }

        let type_name = match (json, &json["type"]) {
            (Json::String(name), _) | (_, Json::String(name)) => name.as_str(),
            (Json::Array(branches), _) => {
                let branches = branches.iter().map(|branch| self.compile(branch, namespace, depth + 1));
                let branches = branches.collect::<Result<Vec<_>, _>>()?;
                if branches.iter().any(|id| matches!(self.types[*id], Type::Union(_))) {
                    return Err("a union contains a union".to_owned());
                }
                return Ok(self.add(Type::Union(branches)));
            }
            (_, inner @ (Json::Object(_) | Json::Array(_))) => {
                return self.compile(inner, namespace, depth + 1);
            }
            _ => return Err("a type is missing".to_owned()),
        };

        let compiled = match type_name {
            "null" => Type::Null,
            "boolean" => Type::Boolean,
            "int" | "long" => {
                let is_long = type_name == "long";
                Type::Integer { is_long, meaning: integer_meaning(json, is_long) }
            }
            "float" => Type::Float,
            "double" => Type::Double,
            "bytes" => Type::Bytes { size: None, meaning: bytes_meaning(json, None) },
            "string" => Type::String(string_meaning(json)),
            "array" => Type::Array(self.compile(&json["items"], namespace, depth + 1)?),
            "map" => Type::Map(self.compile(&json["values"], namespace, depth + 1)?),
            "record" | "error" | "enum" | "fixed" if json.is_object() => {
                return self.define(json, type_name, namespace, depth);
            }
            name => {
                let found =
                    self.named_types.get(&full_name(name, namespace)).or_else(|| self.named_types.get(name));
                return found.copied().ok_or_else(|| format!("the type {name} is not defined"));
            }
        };
        Ok(self.add(compiled))
    }

    /// Compiles the definition of a named type.
    fn define(&mut self, json: &Json, kind: &str, namespace: &str, depth: usize) -> Result<TypeId, String> {
        let name = json["name"].as_str().ok_or_else(|| format!("a {kind} has no name"))?;
        let name = full_name(name, json["namespace"].as_str().unwrap_or(namespace));
        let list = |key: &str| json[key].as_array().ok_or_else(|| format!("{name} has no {key}"));

        // Register the name with a placeholder first, so that the type's own fields can refer to it. A name that is
        // defined already is no error: two references may both contain the definition of a third type.
        let id = self.add(Type::Record(Record::default()));
        self.named_types.insert(name.clone(), id);
        self.types[id] = match kind {
            "enum" => {
                let names = list("symbols")?.iter().map(|symbol| symbol.as_str().map(str::to_owned));
                let names: Vec<String> = names.collect::<Option<_>>().ok_or("a symbol is not a string")?;
                Type::Enum(Symbols { indexes: names.iter().cloned().zip(0..).collect(), names })
            }
            "fixed" => {
                let size = integer(&json["size"])
                    .and_then(|size| usize::try_from(size).ok())
                    .filter(|size| *size <= 1 << 24);
                let size = Some(size.ok_or_else(|| format!("{name} has no size of up to 16 MiB"))?);
                Type::Bytes { size, meaning: bytes_meaning(json, size) }
            }
            _ => {
                let inner_namespace = name.rsplit_once('.').unwrap_or_default().0;
                let mut record = Record::default();
                for field in list("fields")? {
                    let field_name =
                        field["name"].as_str().ok_or_else(|| format!("a field of {name} has no name"))?;
                    if record.indexes.insert(field_name.to_owned(), record.fields.len()).is_some() {
                        return Err(format!("{name} has two fields {field_name}"));
                    }
                    record.fields.push(Field {
                        name: field_name.to_owned(),
                        key: crate::write::key(field_name),
                        type_id: self.compile(&field["type"], inner_namespace, depth + 1)?,
                        default: field.get("default").cloned(),
                    });
                }

                let types: Vec<&Type> =
                    record.fields.iter().map(|field| &self.types[field.type_id]).collect();
                let is_decimal = name == "io.debezium.data.VariableScaleDecimal"
                    && matches!(types[..], [Type::Integer { .. }, Type::Bytes { size: None, .. }]);
                if is_decimal { Type::VariableDecimal } else { Type::Record(record) }
            }
        };
        Ok(id)
    }

    fn add(&mut self, compiled: Type) -> TypeId {
        self.types.push(compiled);
        self.types.len() - 1
    }
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.trim_start_matches('.').to_owned()
    } else {
        format!("{namespace}.{name}")
    }
}

fn integer(json: &Json) -> Option<i64> {
    json.as_i64().or_else(|| json.as_str()?.parse().ok())
}

/// Returns the logical type, or else the name of Debezium's type without its package. The specification lets a
/// reader ignore a logical type that it does not know or that does not fit.
fn logical_type(json: &Json) -> &str {
    let connect_name = json["connect.name"].as_str().unwrap_or_default();
    let packages = ["io.debezium.time.", "io.debezium.data.", "org.apache.kafka.connect.data."];
    let connect_type = || packages.iter().find_map(|package| connect_name.strip_prefix(package));
    json["logicalType"].as_str().or_else(connect_type).unwrap_or_default()
}

fn integer_meaning(json: &Json, is_long: bool) -> IntegerMeaning {
    let timestamp = |unit_nanos, is_utc| IntegerMeaning::Timestamp { unit_nanos, is_utc };
    match (logical_type(json), is_long) {
        ("date" | "Date", false) => IntegerMeaning::Date,
        ("time-millis" | "Time", false) => IntegerMeaning::Time { unit_nanos: MILLI },
        ("time-micros" | "MicroTime" | "MicroDuration", true) => IntegerMeaning::Time { unit_nanos: MICRO },
        ("NanoTime" | "NanoDuration", true) => IntegerMeaning::Time { unit_nanos: 1 },
        ("timestamp-millis", true) => timestamp(MILLI, true),
        ("timestamp-micros", true) => timestamp(MICRO, true),
        ("timestamp-nanos", true) => timestamp(1, true),
        ("local-timestamp-millis" | "Timestamp", true) => timestamp(MILLI, false),
        ("local-timestamp-micros" | "MicroTimestamp", true) => timestamp(MICRO, false),
        ("local-timestamp-nanos" | "NanoTimestamp", true) => timestamp(1, false),
        _ => IntegerMeaning::Plain,
    }
}

fn bytes_meaning(json: &Json, size: Option<usize>) -> BytesMeaning {
    let parameter = |name: &str| integer(&json[name]).or_else(|| integer(&json["connect.parameters"][name]));
    match (logical_type(json), size) {
        ("decimal" | "Decimal", _) => BytesMeaning::Decimal {
            precision: parameter("precision").unwrap_or(i64::MAX),
            scale: parameter("scale").unwrap_or_default(),
        },
        ("big-decimal", None) => BytesMeaning::BigDecimal,
        ("uuid", Some(16)) => BytesMeaning::Uuid,
        ("duration", Some(12)) => BytesMeaning::Duration,
        ("Bits", None) => {
            let length = parameter("length").and_then(|length| usize::try_from(length).ok());
            BytesMeaning::Bits(length.filter(|length| *length <= 1 << 16))
        }
        _ => BytesMeaning::Plain,
    }
}

fn string_meaning(json: &Json) -> StringMeaning {
    match logical_type(json) {
        "Json" => StringMeaning::Json,
        "uuid" | "Uuid" => StringMeaning::Uuid,
        "ZonedTimestamp" => StringMeaning::Timestamp,
        "IsoDate" => StringMeaning::Zoneless(Temporal::Date),
        "IsoTime" => StringMeaning::Zoneless(Temporal::Time),
        "IsoTimestamp" => StringMeaning::Zoneless(Temporal::Timestamp),
        _ => StringMeaning::Plain,
    }
}
