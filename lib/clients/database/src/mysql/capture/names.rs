//! Maps the names under which tables are followed to those in the binlog.

use crate::Result;
use crate::mysql::log::BinlogReader;
use crate::mysql::table;
use crate::url::Server;

pub(super) struct Names {
    /// The URL's database.
    schema: String,
    /// The tables that the binlog has in another database, or in another spelling.
    aliases: Vec<Alias>,
}

struct Alias {
    name: String,
    schema: String,
    table: String,
}

impl Names {
    pub(super) fn new(schema: &str) -> Self {
        Self { schema: schema.to_owned(), aliases: Vec::new() }
    }

    /// Looks up a name, before its table is followed.
    pub(super) fn add(&mut self, name: &str, server: &Server, log: &mut BinlogReader) -> Result<()> {
        let (schema, table) = table::resolve_name(&mut log.connection, server, name)?;
        let alias =
            Alias { name: name.to_owned(), schema: log.logged_name(&schema), table: log.logged_name(&table) };

        self.aliases.retain(|alias| alias.name != name);
        if alias.schema != self.schema || alias.table != name {
            self.aliases.push(alias);
        }
        Ok(())
    }

    /// Returns the database and the table of a name.
    pub(super) fn logged<'a>(&'a self, name: &'a str) -> [&'a str; 2] {
        match self.aliases.iter().find(|alias| alias.name == name) {
            Some(alias) => [&alias.schema, &alias.table],
            None => [&self.schema, name],
        }
    }

    /// Returns the name under which a table of the binlog would be followed.
    pub(super) fn followed<'a>(&'a self, schema: &str, table: &'a str) -> Option<&'a str> {
        match self.aliases.iter().find(|alias| alias.schema == schema && alias.table == table) {
            Some(alias) => Some(&alias.name),
            None => {
                if self.logged(table) == [schema, table] {
                    Some(table)
                } else {
                    None
                }
            }
        }
    }
}
