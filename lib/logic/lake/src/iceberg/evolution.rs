//! Derives a table's schema and partition spec, and their later versions.

use std::collections::HashMap;

use crate::iceberg_spec::{Field, PartitionField, PartitionSpec, TableMetadata, Transform, Type, Update};
use ndjson::Value;
use pipeline::{Partition, PartitionSource};

use super::layout::Layout;
use super::properties::TOPIC_PROPERTY;
use super::{Result, unsupported};
use crate::iceberg_fields::logical_type::{self, assign_ids};
use crate::iceberg_fields::mapping::{column_type, new_field};
use crate::iceberg_fields::shred;
use crate::{Column, Schema, SourceTypes};

/// The columns, key and partitioning of a new table.
#[derive(Clone, Debug)]
pub struct TableDefinition<'a> {
    /// The columns.
    pub schema: &'a Schema,
    /// The key columns; empty for a table to which rows are only appended.
    pub key: &'a [String],
    /// The partitioning. A level by topic is ignored, since each topic has its own table.
    pub partitioning: &'a [Partition],
    /// The types that the source declares, after [`SourceTypes::observe_row`] for the first rows.
    pub source_types: &'a SourceTypes,
}

impl TableDefinition<'_> {
    pub(super) fn initial_layout(&self) -> Result<(crate::iceberg_spec::Schema, PartitionSpec)> {
        let field = |column: &Column| {
            let field = declared_field(column, self.source_types);
            let is_json_key = field.field_type.is_nested() && self.key.contains(&column.name);
            if is_json_key { new_field(0, column) } else { field }
        };
        let fields = self.schema.columns().iter().map(field).collect();
        let mut schema = crate::iceberg_spec::Schema { fields, ..crate::iceberg_spec::Schema::default() };
        assign_ids(&mut schema.fields, true, &mut 0);

        schema.identifier_field_ids = key_field_ids(&schema, self.key)?;
        for field in &mut schema.fields {
            field.required = schema.identifier_field_ids.contains(&field.id);
        }

        let mut fields = partition_fields(&schema, self.partitioning)?;
        for (id, field) in (1000..).zip(&mut fields) {
            field.field_id = id;
        }
        Ok((schema, PartitionSpec { spec_id: 0, fields }))
    }
}

/// Returns the field for a new column, without IDs. It has the source's logical type if the values agree with that.
fn declared_field(column: &Column, source_types: &SourceTypes) -> Field {
    let declared = source_types.logical_field(&column.name);
    let declared = declared.filter(|field| column_type(field) == Some(column.data_type));
    declared.cloned().unwrap_or_else(|| new_field(0, column))
}

fn find_field<'a>(schema: &'a crate::iceberg_spec::Schema, name: &str, purpose: &str) -> Result<&'a Field> {
    schema.field_named(name).ok_or_else(|| {
        let names: Vec<_> = schema.fields.iter().map(|field| &*field.name).collect();
        unsupported(format!("no column {name} for the {purpose}"))
            .hint(format!("there are: {}", names.join(", ")))
            .into()
    })
}

/// Like [`key_field_ids`], but also accepts doubles. Iceberg forbids those only among a schema's identifier fields,
/// not in a key that is stored elsewhere.
pub(super) fn loose_key_field_ids(schema: &crate::iceberg_spec::Schema, key: &[String]) -> Result<Vec<i32>> {
    let mut field_ids = Vec::new();
    for name in key {
        match find_field(schema, name, "key")? {
            Field { id, field_type: Type::Double, .. } => field_ids.push(*id),
            _ => field_ids.extend(key_field_ids(schema, std::slice::from_ref(name))?),
        }
    }
    Ok(field_ids)
}

pub(super) fn key_field_ids(schema: &crate::iceberg_spec::Schema, key: &[String]) -> Result<Vec<i32>> {
    let field_id = |name: &String| match find_field(schema, name, "key")? {
        Field { field_type, .. }
            if field_type.is_nested()
                || matches!(field_type, Type::Float | Type::Double | Type::Other(_)) =>
        {
            Err(unsupported(format!("the column {name} is a {field_type}, which cannot be a key")).into())
        }
        field => Ok(field.id),
    };
    key.iter().map(field_id).collect()
}

/// Returns the partition fields, without their IDs.
fn partition_fields(
    schema: &crate::iceberg_spec::Schema,
    partitioning: &[Partition],
) -> Result<Vec<PartitionField>> {
    let mut fields: Vec<PartitionField> = Vec::new();
    for level in partitioning {
        let (source, transform) = match &level.source {
            PartitionSource::Topic => continue,
            PartitionSource::Field(source) => (source, Transform::Identity),
            PartitionSource::Day(source) => (source, Transform::Day),
            PartitionSource::Hour(source) => (source, Transform::Hour),
        };
        let source_id = find_field(schema, source, "partitioning")?.id;
        let mut field = PartitionField { source_id, field_id: 0, name: level.name.clone(), transform };
        field.result_type(schema)?;

        // Iceberg lets a partition field have a column's name only if it is the identity of that column.
        let is_own_name = field.transform == Transform::Identity && level.name == *source;
        while !is_own_name && schema.field_named(&field.name).is_some() {
            field.name.push_str("_partition");
        }

        // Iceberg allows one time partition for a column. The hour wins, since it also serves queries by day.
        let is_time = |field: &PartitionField| field.transform != Transform::Identity;
        let is_similar =
            |other: &&mut PartitionField| other.source_id == source_id && is_time(other) == is_time(&field);
        if let Some(similar) = fields.iter_mut().find(is_similar) {
            if field.transform == Transform::Hour {
                *similar = field;
            }
            continue;
        }
        fields.push(field);
    }

    Ok(fields)
}

/// Returns the spec for a partitioning: an existing one if it is equivalent. Without levels, the table keeps
/// its partitioning.
pub(super) fn spec_for(metadata: &TableMetadata, partitioning: &[Partition]) -> Result<PartitionSpec> {
    if partitioning.iter().all(|level| level.source == PartitionSource::Topic) {
        return Ok(metadata.default_spec().clone());
    }
    exact_spec(metadata, metadata.schema(), partitioning)
}

/// Returns the spec that has just these levels, of the columns in `schema`.
pub(super) fn exact_spec(
    metadata: &TableMetadata,
    schema: &crate::iceberg_spec::Schema,
    partitioning: &[Partition],
) -> Result<PartitionSpec> {
    let mut fields = partition_fields(schema, partitioning)?;
    let is_equivalent = |left: &PartitionField, right: &PartitionField| {
        (left.source_id, &left.transform) == (right.source_id, &right.transform)
    };
    let matches = |spec: &&PartitionSpec| {
        spec.fields.len() == fields.len()
            && spec.fields.iter().zip(&fields).all(|(left, right)| is_equivalent(left, right))
    };

    let mut candidates = std::iter::once(metadata.default_spec()).chain(&metadata.partition_specs);
    if let Some(spec) = candidates.find(matches) {
        return Ok(spec.clone());
    }

    let mut last_id = metadata.last_partition_id;
    for field in &mut fields {
        let mut earlier_fields = metadata.partition_specs.iter().flat_map(|spec| &spec.fields);
        if let Some(earlier) = earlier_fields.clone().find(|earlier| is_equivalent(earlier, field)) {
            field.clone_from(earlier);
            continue;
        }

        last_id += 1;
        // Engines show the fields of all specs side by side.
        if earlier_fields.any(|earlier| earlier.name == field.name) {
            field.name = format!("{}_{last_id}", field.name);
        }
        field.field_id = last_id;
    }

    let spec_id = metadata.partition_specs.iter().map(|spec| spec.spec_id + 1).max().unwrap_or(0);
    Ok(PartitionSpec { spec_id, fields })
}

/// Returns the schema that also holds `columns`, and the nested values of `row`. A column whose type Iceberg cannot
/// promote gets a new field ID, and its old files must be rewritten. Returns the reason if a column cannot change.
pub(super) fn widened(
    layout: &Layout,
    columns: &Schema,
    source_types: &SourceTypes,
    row: &[u8],
    key_ids: &[i32],
    metadata: &TableMetadata,
    last_column_id: &mut i32,
) -> std::result::Result<crate::iceberg_spec::Schema, String> {
    let mut schema = layout.schema.clone();
    let partition_fields =
        || metadata.partition_specs.iter().chain([&layout.spec]).flat_map(|spec| &spec.fields);
    let is_key_or_partition = |id: i32| {
        let is_source = |source_id| layout.schema.path_to(source_id).is_some_and(|path| path[0].id == id);
        key_ids.contains(&id) || partition_fields().any(|partition| is_source(partition.source_id))
    };
    let mut fitting_types = source_types.clone();

    let mut values = HashMap::new();
    fitting_types.observe_row(row);

    // An invalid row is reported when it is written.
    let _ = ndjson::for_each_field(row, |name, value| _ = values.insert(name.decode(), value));
    for column in columns.columns() {
        let name = &column.name;
        let Some(field) = schema.fields.iter_mut().find(|field| field.name == *name) else {
            if partition_fields().any(|field| field.name == *name) {
                return Err(format!("the new column {name} has the name of a partition field"));
            }
            let field = declared_field(column, &fitting_types);
            let value = values.get(&**name).copied().unwrap_or_default();
            let mut fields = [logical_type::widened(&field, value, None)
                .filter(|_| field.field_type.is_nested())
                .unwrap_or(field)];
            assign_ids(&mut fields, true, last_column_id);
            schema.fields.extend(fields);
            continue;
        };

        let current_type = column_type(field)
            .ok_or_else(|| format!("{name} is a {}, which cannot be written here", field.field_type))?;
        let wider = new_field(*last_column_id + 1, column);
        if current_type == column.data_type {
            let may_replace =
                metadata.properties.contains_key(TOPIC_PROPERTY) && !is_key_or_partition(field.id);
            if let Some(value) = values.get(&**name) {
                fit_value(field, column, *value, source_types, may_replace, last_column_id);
            }
            continue;
        }

        if field.field_type != wider.field_type && field.field_type.is_promotable_to(&wider.field_type) {
            field.field_type = wider.field_type;
        } else if is_key_or_partition(field.id) {
            return Err(format!(
                "{name} is a key or partition column, so it cannot become {}",
                column.data_type
            ));
        } else {
            *last_column_id += 1;
            *field = Field {
                required: field.required,
                doc: wider
                    .doc
                    .clone()
                    .or(field.doc.take().filter(|_| current_type != crate::ColumnType::Json)),
                ..wider
            };
        }
    }

    Ok(schema)
}

/// Changes a nested or UUID column for a value that does not fit: a struct gains members, and a number digits. If
/// that does not suffice, the column follows its source to JSON or to text. An array in PostgreSQL, for example, may
/// have any number of dimensions in each row.
fn fit_value(
    field: &mut Field,
    column: &Column,
    value: Value,
    source_types: &SourceTypes,
    may_replace: bool,
    last_column_id: &mut i32,
) {
    let is_nested = field.field_type.is_nested();
    if !is_nested && field.field_type != Type::Uuid || shred::validate(field, value).is_ok() {
        return;
    }

    let is_from_source = source_types.get(&column.name) == Some(column.data_type)
        && match value {
            Value::Array(_) | Value::Object(_) => is_nested,
            Value::Null => false,
            _ => !source_types.has_logical_type(&column.name),
        };
    let plain = || {
        if is_from_source { Some(Field { required: field.required, ..new_field(0, column) }) } else { None }
    };

    let Some(wider) =
        logical_type::widened(field, value, source_types.logical_field(&column.name)).or_else(plain)
    else {
        return;
    };
    let is_promotable = field.field_type.is_promotable_to(&wider.field_type);
    if is_promotable || may_replace {
        *field = wider;
        assign_ids(std::slice::from_mut(field), !is_promotable, last_column_id);
    }
}

/// Returns the updates that make a schema, if there is a new one, and a spec the table's current ones.
pub(super) fn updates_for(
    schema: Option<&crate::iceberg_spec::Schema>,
    spec: &PartitionSpec,
    metadata: &TableMetadata,
    last_column_id: i32,
) -> Vec<Update> {
    let mut updates = Vec::new();
    if let Some(new) = schema {
        // Catalogs reuse the ID of an equal schema, and otherwise take the next one.
        let equal = metadata.schemas().iter().find(|schema| {
            (&schema.fields, &schema.identifier_field_ids) == (&new.fields, &new.identifier_field_ids)
        });
        let next_id = metadata.schemas().iter().map(|schema| schema.schema_id + 1).max().unwrap_or(0);
        if equal.is_none() {
            let schema = crate::iceberg_spec::Schema { schema_id: next_id, ..new.clone() };
            updates.push(Update::AddSchema { schema, last_column_id });
        }
        updates
            .push(Update::SetCurrentSchema { schema_id: equal.map_or(next_id, |schema| schema.schema_id) });
    }

    // A spec that another engine has made the default in the meantime stays the default.
    if metadata.spec(spec.spec_id).is_none() {
        updates.push(Update::AddSpec { spec: spec.clone() });
        updates.push(Update::SetDefaultSpec { spec_id: spec.spec_id });
    }
    updates
}
