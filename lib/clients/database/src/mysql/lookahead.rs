//! Finds the statements that alter a table between a position and the end of the binlog.
//!
//! The catalog describes the end of the log. It applies to an earlier event only as far as these statements allow.

use futures_util::StreamExt;
use mysql_async::binlog::events::{Event, EventData};

use super::alter::Alteration;
use super::connection::{Connection, unreadable_event_error};
use super::gtid::MariadbGtidEvent;
use super::position::{BinlogPosition, current_position};
use super::statement::{Statement, TargetTable};
use super::value::Column;
use super::{compression, table};
use crate::{Error, Result};

/// The catalog's columns at the end of the log, and the statements that lead there.
#[derive(Debug)]
pub(super) struct Lookahead {
    /// Empty if the table does not exist.
    pub(super) catalog: Vec<Column>,
    pub(super) end: BinlogPosition,
    /// Each alteration, with the position after it.
    alterations: Vec<(BinlogPosition, Alteration)>,
}

/// The query, rotate and format description events, and the compressed query event of `MariaDB`.
const PARSED_EVENTS: [u8; 4] = [2, 4, 15, 165];

impl Lookahead {
    pub(super) fn read(
        connection: &mut Connection,
        target: TargetTable,
        start: &BinlogPosition,
    ) -> Result<Self> {
        let mut catalog = table::find_columns(connection, target.schema, target.table)?;
        let end = loop {
            let end = current_position(connection)?;
            let catalog_after = table::find_columns(connection, target.schema, target.table)?;
            if std::mem::replace(&mut catalog, catalog_after) == catalog {
                break end;
            }
        };
        let alterations = scan(connection, target, start.clone(), &end)?;
        Ok(Self { catalog, end, alterations })
    }

    pub(super) fn alterations_after(&self, position: &BinlogPosition) -> Vec<&Alteration> {
        let later = self.alterations.iter().filter(|(end, _)| !position.has_reached(end));
        later.map(|(_, alteration)| alteration).collect()
    }
}

fn scan(
    connection: &Connection,
    target: TargetTable,
    mut position: BinlogPosition,
    end: &BinlogPosition,
) -> Result<Vec<(BinlogPosition, Alteration)>> {
    let mut alterations = Vec::new();
    if position.has_reached(end) {
        return Ok(alterations);
    }

    // With the job's own server ID, the server would end the main stream. Tools such as mysqlbinlog use 0.
    let mut stream = connection.open_binlog(position.request(0)?.with_non_blocking(), "")?;
    let mut has_format_description = false;
    let mut is_uncommitted_alter = false;
    while !position.has_reached(end) {
        let Some(event) = connection.wait(stream.next())?.transpose()? else {
            return Err(Error::unavailable("the server ended the log").with_code("network"));
        };
        if let Some(gtid) = MariadbGtidEvent::parse(&event) {
            is_uncommitted_alter = gtid.is_uncommitted_alter;
        }

        let is_parsed = PARSED_EVENTS.contains(&event.header().event_type_raw());
        let decompressed = if is_parsed {
            compression::decompress_event(&event).map_err(unreadable_event_error)?
        } else {
            None
        };
        let event: &Event = decompressed.as_ref().unwrap_or(&event);
        let mut alteration = None;

        match if is_parsed { event.read_data().map_err(unreadable_event_error)? } else { None } {
            Some(EventData::FormatDescriptionEvent(_)) => {
                has_format_description = true;
                continue;
            }
            Some(EventData::RotateEvent(rotate)) => {
                // The first one only repeats the start.
                if has_format_description {
                    position = BinlogPosition { file: rotate.name().into_owned(), offset: rotate.position() };
                }
                continue;
            }
            Some(EventData::QueryEvent(query)) if !is_uncommitted_alter => {
                let target = TargetTable { default_schema: &query.schema(), ..target };
                alteration = Statement::classify(&query.query(), target).alteration();
            }
            _ => {}
        }

        if event.header().log_pos() > 0 {
            position.advance_to(event.header().log_pos());
        }
        alterations.extend(alteration.map(|alteration| (position.clone(), alteration)));
    }

    Ok(alterations)
}
