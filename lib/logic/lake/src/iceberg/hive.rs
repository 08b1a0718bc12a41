//! Names Iceberg's types as Hive does, for the columns that Glue shows.

use crate::iceberg_spec::{Field, Type};

/// Returns a type's name in Hive; `None` for a type of a later format version.
pub(super) fn hive_type(field_type: &Type) -> Option<String> {
    let member = |member: &Field| Some(format!("{}:{}", member.name, hive_type(&member.field_type)?));
    Some(match field_type {
        Type::Long => "bigint".to_owned(),
        Type::Timestamptz => "timestamp".to_owned(),
        Type::Time | Type::Uuid => "string".to_owned(),
        Type::Fixed(_) => "binary".to_owned(),
        Type::Struct(members) => {
            format!("struct<{}>", members.iter().map(member).collect::<Option<Vec<_>>>()?.join(","))
        }
        Type::List(element) => format!("array<{}>", hive_type(&element.field_type)?),
        Type::Map(pair) => {
            format!("map<{},{}>", hive_type(&pair[0].field_type)?, hive_type(&pair[1].field_type)?)
        }
        Type::Other(_) => return None,
        same_name => same_name.to_string().replace(' ', ""),
    })
}
