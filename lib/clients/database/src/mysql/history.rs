//! Tracks a table's definition along the binlog, so that each event is decoded by the columns of its own moment.
//!
//! With `binlog_row_metadata=FULL`, the table map has that definition. Otherwise it is the one in the state, as
//! altered by the statements since. The type of a new or changed column then comes from the catalog, unless a later
//! statement has changed it again.

use mysql_async::binlog::events::TableMapEvent;
use mysql_async::consts::ColumnType;
use streaming_records::LogColumn;

use super::alter::Alteration;
use super::connection::Connection;
use super::definition::Definition;
use super::lookahead::Lookahead;
use super::position::BinlogPosition;
use super::statement::TargetTable;
use super::table;
use super::table_map::{self, Collations, LoggedTable};
use super::value::Column;
use crate::{Error, Result, is_same_key};

/// The name of the hidden columns in which `MariaDB` keeps the hash of a long unique key, without their number.
const HASH_COLUMN_PREFIX: &str = "DB_ROW_HASH_";

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct History {
    is_mariadb: bool,
    /// The definition at the stream's position; `None` if not even the names are known.
    definition: Option<Definition>,
    /// Whether the table was dropped or renamed away. The state then has a definition without columns.
    was_dropped: bool,
    /// Whether the catalog was already consulted for this definition.
    has_looked_ahead: bool,
    /// Whether a statement has changed the primary key since it was last resolved.
    was_key_altered: bool,
    lookahead: Option<Lookahead>,
    collations: Collations,
}

/// The server, the table and the stream's position.
pub(super) struct Context<'a> {
    pub(super) connection: &'a mut Connection,
    pub(super) target: TargetTable<'a>,
    pub(super) position: &'a BinlogPosition,
}

impl History {
    pub(super) fn new(is_mariadb: bool, stored: Option<&[LogColumn]>) -> Self {
        let was_dropped = stored.is_some_and(<[_]>::is_empty);
        let definition = if was_dropped { None } else { stored.map(Definition::from_stored) };
        Self { is_mariadb, definition, was_dropped, ..Self::default() }
    }

    fn start_at(&mut self, columns: &[Column]) {
        self.definition = Some(Definition::new(columns));
    }

    pub(super) fn to_stored(&self) -> Option<Vec<LogColumn>> {
        self.definition.as_ref().map(Definition::to_stored).or(self.was_dropped.then(Vec::new))
    }

    pub(super) fn mark_dropped(&mut self) {
        self.was_dropped = true;
    }

    /// Returns whether the table was dropped or renamed away, and no successor has been seen since.
    pub(super) fn is_absent(&self) -> bool {
        self.was_dropped && self.definition.is_none()
    }

    pub(super) fn apply(&mut self, alteration: &Alteration) {
        // An earlier drop no longer counts once a table of this name has been seen again.
        self.was_dropped = self.is_absent();
        self.definition = self.definition.take().and_then(|definition| definition.altered(alteration));
        self.has_looked_ahead = false;
        self.was_key_altered |= alteration.has_key_edit();
    }

    /// Completes the definition from the catalog, as far as that is possible.
    pub(super) fn complete(&mut self, context: &mut Context) -> Result<()> {
        if self.has_looked_ahead || self.definition.as_ref().is_some_and(Definition::is_complete) {
            return Ok(());
        }

        let lookahead = self.take_lookahead(context)?;
        let later = lookahead.alterations_after(context.position);
        if later.is_empty() && !lookahead.catalog.is_empty() {
            self.start_at(&lookahead.catalog);
        } else if let Some(definition) = &mut self.definition {
            definition.complete(&later, &lookahead.catalog);
        }

        // A table that is missing now may be created later.
        self.has_looked_ahead = !lookahead.catalog.is_empty() || !later.is_empty();
        self.lookahead = Some(lookahead);
        Ok(())
    }

    /// Returns the catalog together with the statements that the binlog has after the stream's position. The last scan
    /// is reused until the stream reaches its end, so that many migrations take linear time. The caller puts it back.
    fn take_lookahead(&mut self, context: &mut Context) -> Result<Lookahead> {
        match self.lookahead.take() {
            Some(lookahead) if !context.position.has_reached(&lookahead.end) => Ok(lookahead),
            _ => Lookahead::read(context.connection, context.target, context.position),
        }
    }

    /// Returns the key for the rows after a table map, or `None` if it is still the `last` one. `logged` is the table
    /// map's primary key, which is empty without `binlog_row_metadata=FULL`. `describe` returns a key as records have it.
    pub(super) fn resolve_key(
        &mut self,
        logged: &[String],
        last: &[String],
        describe: impl Fn(&[String]) -> Vec<String>,
        context: &mut Context,
    ) -> Result<Option<Vec<String>>> {
        let was_altered = std::mem::take(&mut self.was_key_altered);
        let is_last = |key: &[String]| is_same_key(last, &describe(key));
        if !logged.is_empty() && is_last(logged) {
            return Ok(None);
        }

        let catalog = table::unique_key(context.connection, context.target.schema, context.target.table)?;
        if logged.is_empty() && is_last(&catalog) && !was_altered {
            return Ok(None);
        }

        let lookahead = self.take_lookahead(context)?;
        let later = lookahead.alterations_after(context.position);
        let is_catalog_valid = !later.iter().any(|alteration| alteration.may_change_key())
            && catalog.iter().all(|name| self.has_column(name));
        self.lookahead = Some(lookahead);

        Ok(match logged {
            // The log may name another of several unique indexes than the catalog's query.
            _ if is_catalog_valid && is_last(&catalog) => None,
            [_, ..] => Some(describe(logged)),
            [] if is_catalog_valid => Some(describe(&catalog)),
            // Neither the log nor the catalog has the key between two statements that change it.
            [] => was_altered.then(Vec::new),
        })
    }

    fn has_column(&self, name: &str) -> bool {
        self.definition.iter().flat_map(|definition| &definition.0).any(|(column, _)| column == name)
    }

    /// Returns the definition for the rows after a table map, and the primary key if the log has it.
    pub(super) fn resolve(
        &mut self,
        map: &TableMapEvent,
        context: &mut Context,
    ) -> Result<(&Definition, Vec<String>)> {
        if let Some(LoggedTable { columns, primary_key }) =
            table_map::read(map, self.is_mariadb, &mut self.collations, context.connection)?
        {
            let columns = self.merge_with_known(columns, context)?;
            return Ok((self.definition.insert(Definition::new(&columns)), primary_key));
        }

        let types = table_map::column_types(map)?;
        self.complete(context)?;
        if self.definition.is_some() && !self.matches(&types) {
            // A statement is missing from the log, as with `sql_log_bin=0`.
            self.apply(&Alteration::Unknown);
            self.complete(context)?;
        }

        match &self.definition {
            Some(definition) if self.matches(&types) => Ok((definition, Vec::new())),
            Some(_) => Err(unknown_definition_error(
                "the columns",
                "a statement that is not in the log changed them",
            )),
            None => Err(unknown_definition_error("the columns", "the table was changed again afterwards")),
        }
    }

    /// Adds what the state or the catalog knows about the logged columns, and removes hidden ones.
    fn merge_with_known(&self, logged: Vec<Column>, context: &mut Context) -> Result<Vec<Column>> {
        let mut catalog = None;
        let mut columns = Vec::new();
        for column in logged {
            let mut stored = self.definition.iter().flat_map(Definition::known_columns);
            let mut merged = stored.find_map(|known| table_map::merge(&column, known));
            if merged.is_none() {
                if catalog.is_none() {
                    let TargetTable { schema, table, .. } = context.target;
                    catalog = Some(table::find_columns(context.connection, schema, table)?);
                }
                merged = catalog.iter().flatten().find_map(|known| table_map::merge(&column, known));
            }
            let is_hidden = self.is_mariadb && column.name.starts_with(HASH_COLUMN_PREFIX);
            columns.extend(merged.or((!is_hidden).then_some(column)));
        }

        Ok(columns)
    }

    /// Returns whether the definition fits the types of a table map. Hash columns follow all others.
    pub(super) fn matches(&self, types: &[ColumnType]) -> bool {
        let Some(Definition(columns)) = &self.definition else { return false };
        let Some((types, surplus)) = types.split_at_checked(columns.len()) else { return false };
        surplus.iter().all(|logged| self.is_mariadb && *logged == ColumnType::MYSQL_TYPE_LONGLONG)
            && columns.iter().zip(types).all(|((_, column), logged)| {
                column.as_ref().is_none_or(|column| column.value_type.is_logged_as(*logged))
            })
    }
}

/// Returns the error for changes whose columns neither the log, the state nor the catalog describes.
pub(super) fn unknown_definition_error(what: &str, reason: &str) -> Error {
    Error::invalid(format!(
        "{what} of the next change cannot be known: {reason}, and binlog_row_metadata was not FULL"
    ))
    .with_code("schema_changed")
    .with_hint("--resnapshot reads all rows again; SET GLOBAL binlog_row_metadata = 'FULL' prevents this")
}
