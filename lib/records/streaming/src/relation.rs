//! The entries of a database's catalog, with which the table names of a document are compared.

/// A table, a partition or a view.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Relation {
    /// The name by which commands list it: with its schema only if the database needs that to find it.
    pub name: String,
    /// Its schema; in `MySQL` its database, and in `SQLite` `main`.
    pub schema: String,
    /// Its name in that schema.
    pub local_name: String,
    /// False for a partition, a view or a foreign table, which no pattern selects.
    pub is_table: bool,
    /// The names of the tables of which it is a partition, or from which it inherits. They show its rows too.
    pub parents: Vec<String>,
    /// A text that a rename does not change: the OID, or else one made of the column names, which other tables may share.
    pub id: String,
    /// Whether `id` is an OID.
    pub has_oid: bool,
}

impl Relation {
    /// Describes a relation of the only schema that is listed.
    pub fn in_schema(schema: &str, name: String, is_table: bool, id: String) -> Self {
        Self {
            local_name: name.clone(),
            name,
            schema: schema.to_owned(),
            is_table,
            parents: Vec::new(),
            id,
            has_oid: false,
        }
    }
}
