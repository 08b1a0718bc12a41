//! Names the collations of a source's columns in its header `avro.schema`, so that a query compares text as the
//! database does.
//!
//! NiFi's standard processors cannot add the result of a second query to a `FlowFile`. So the reader selects the
//! collations as the first column of each row, and further processors move them from the rows to the schema.

use database::collation_sql;
use nifi::{Processor, component_type};
use pipeline::Source;

use super::{ProcessorChain, attribute_updater, line_replacer, new_processor};
use crate::connection::DatabaseKind;

const COLUMN: &str = "bareplane_collations";
/// A regex for the content of a JSON string.
const STRING_CONTENT: &str = r#"(?:[^"\\]++|\\.)*+"#;
/// The size of the buffer in which `ExtractText` searches.
const MAX_BYTES: usize = 1 << 20;

/// Whether the catalog of such a database is known to name collations.
pub(super) fn are_known(kind: DatabaseKind) -> bool {
    matches!(kind, DatabaseKind::Postgres | DatabaseKind::Mysql)
}

/// Returns the SQL of the column. The caller has checked that the source's names need no escapes.
pub(super) fn column(kind: DatabaseKind, source: &Source, quoted_table: &str) -> String {
    let (object, query) = if kind == DatabaseKind::Postgres {
        let oid = format!("'{quoted_table}'::regclass");
        ("json_object_agg(column_name, compared_by)::text", collation_sql::postgres(&oid))
    } else {
        let (schema, table) = match source.table.split_once('.') {
            Some((schema, table)) => (format!("'{schema}'"), table),
            None => ("DATABASE()".to_owned(), source.table.as_str()),
        };
        (
            "CAST(JSON_OBJECTAGG(column_name, compared_by) AS CHAR)",
            collation_sql::mysql(&schema, &format!("'{table}'")),
        )
    };

    let filter = if source.columns.is_empty() {
        String::new()
    } else {
        format!(" WHERE column_name IN ('{}')", source.columns.join("','"))
    };
    format!("(SELECT {object} FROM ({query}) found{filter}) AS {COLUMN}")
}

/// Adds the processors that move the column into the schema, as its property `collations`.
pub(super) fn move_to_schema(chain: &mut ProcessorChain) {
    let start = format!(r#"^\{{"{COLUMN}":"#);
    let finder = Processor {
        dynamic_properties: vec![("collations".to_owned(), format!(r#"{start}"({STRING_CONTENT})""#))],
        ..new_processor(
            &component_type::EXTRACT_TEXT,
            "Find the collations",
            vec![("Maximum Capture Group Length", MAX_BYTES.to_string())],
        )
    };
    chain.push(finder, &["matched", "unmatched"], &[]);

    let before_fields = r#"${'avro.schema':substringBefore('"fields"')}"#;
    let collations = "${collations:replaceEmpty('{}'):unescapeJson()}";
    let other_fields = format!(r#"${{'avro.schema':substringAfter('"{COLUMN}"'):substringAfter('}},')}}"#);
    let schema = format!(r#"{before_fields}"collations":{collations},"fields":[{other_fields}"#);
    chain.push(attribute_updater("Name the collations", vec![("avro.schema", schema)]), &["success"], &[]);

    let field = format!(r#"{start}(?:null|"{STRING_CONTENT}"),"#);
    chain.push(line_replacer("Remove the collations", field, "{".to_owned()), &["success"], &["failure"]);
}
