//! Reads the current rows of a table as JSON.

use crate::iceberg_spec::{Field, Literal, Type};

use super::data_reader::DataReader;
use super::{Result, ScanFile, Table, corrupt};
use crate::ColumnType;
use crate::cell::Cell;
use crate::iceberg_fields::mapping::column_type;
use crate::iceberg_fields::primitive::write_json;

/// The rows whose value in a column of integers or UUIDs is greater than one bound, and at most another.
#[derive(Clone, Debug)]
pub struct RowRange<'a> {
    /// The name of the column.
    pub column: &'a str,
    /// The two bounds, as text.
    pub bounds: [Option<String>; 2],
}

/// A value of the column of a [`RowRange`], in whichever type the table stores it.
#[derive(PartialEq, PartialOrd)]
enum RangeValue {
    Integer(i128),
    Uuid(uuid::Uuid),
}

impl RangeValue {
    fn parse(text: &str) -> Option<Self> {
        match text.parse() {
            Ok(number) => Some(Self::Integer(number)),
            Err(_) => uuid::Uuid::try_parse(text).ok().map(Self::Uuid),
        }
    }

    /// Returns `None` for the bounds of a text column, which do not sort like the values that they stand for.
    fn of_bound(bound: &Literal, field_type: &Type) -> Option<Self> {
        match (bound, field_type) {
            (Literal::Long(number), _) => Some(Self::Integer((*number).into())),
            (Literal::Decimal(number), Type::Decimal { scale: 0, .. }) => Some(Self::Integer(*number)),
            (Literal::Text(text), Type::Uuid) => Self::parse(text),
            _ => None,
        }
    }

    fn of_cell(cell: &Cell, field_type: &Type) -> Option<Self> {
        match (cell, field_type) {
            (Cell::Int(number), _) => Some(Self::Integer((*number).into())),
            (Cell::Decimal(number), Type::Decimal { scale: 0, .. }) => Some(Self::Integer(*number)),
            (Cell::Text(text), _) => Self::parse(text),
            _ => None,
        }
    }
}

impl Table {
    /// Passes each row, or each one of a range, to `on_row`, as a JSON object. The null of JSON is
    /// [`message::json_null::MARK`].
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    pub fn for_each_row(&self, range: Option<&RowRange>, on_row: impl FnMut(&[u8])) -> Result<()> {
        self.for_each_row_in(self.scan()?, range, on_row)
    }

    pub(super) fn for_each_row_in(
        &self,
        files: Vec<ScanFile>,
        range: Option<&RowRange>,
        mut on_row: impl FnMut(&[u8]),
    ) -> Result<()> {
        let fields = self.readable_schema()?.fields;
        let mut row = Vec::new();
        let index = range.and_then(|range| fields.iter().position(|field| field.name == range.column));
        let [after, until] = range
            .map_or_default(|range| range.bounds.each_ref().map(|text| RangeValue::parse(text.as_ref()?)));
        let is_outside = |lower: &RangeValue, upper: &RangeValue| {
            after.as_ref().is_some_and(|after| upper <= after)
                || until.as_ref().is_some_and(|until| lower > until)
        };
        let excludes_bounds = |lower: &Literal, upper: &Literal| {
            let value_of = |bound| RangeValue::of_bound(bound, &fields[index?].field_type);
            value_of(lower).zip(value_of(upper)).is_some_and(|(lower, upper)| is_outside(&lower, &upper))
        };

        for scan in files {
            let bounds_of = |field: &Field| {
                let [lower, upper] = [&scan.file.lower_bounds, &scan.file.upper_bounds]
                    .map(|bounds| Literal::from_bytes(bounds.get(&field.id)?, &field.field_type));
                lower.zip(upper)
            };
            if index
                .and_then(|index| bounds_of(&fields[index]))
                .is_some_and(|(lower, upper)| excludes_bounds(&lower, &upper))
            {
                continue;
            }

            let reader = DataReader::open(self.io(), &scan.file)?;
            let columns = fields
                .iter()
                .map(|field| reader.column(field, self.metadata()))
                .collect::<Result<Vec<_>>>()?;
            let candidates =
                reader.candidate_rows(index.and_then(|index| columns[index]), excludes_bounds)?;

            let write_row = |position, cells: &mut [Cell<'static>]| {
                let value =
                    index.and_then(|index| RangeValue::of_cell(&cells[index], &fields[index].field_type));
                if value.is_some_and(|value| is_outside(&value, &value))
                    || scan.deleted_rows.binary_search(&position).is_ok()
                {
                    return Ok(());
                }

                row.clear();
                for (field, cell) in fields.iter().zip(&*cells) {
                    row.push(if row.is_empty() { b'{' } else { b',' });
                    ndjson::quote(&field.name, &mut row);
                    row.push(b':');
                    match cell {
                        Cell::Text(json) if column_type(field) == Some(ColumnType::Json) => {
                            let json = if json == "null" { message::json_null::MARK } else { json };
                            row.extend_from_slice(json.as_bytes());
                        }
                        _ => write_json(cell, field, &mut row)
                            .ok_or_else(|| corrupt(&scan.file.file_path, "a value is out of range"))?,
                    }
                }

                row.push(b'}');
                on_row(&row);
                Ok(())
            };
            reader.for_each_row(&columns, &candidates, write_row)?;
        }

        Ok(())
    }
}
