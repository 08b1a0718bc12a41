//! Chooses one type for each column from the sample.

use std::net::Ipv4Addr;
use std::ops::Range;

use super::CsvOptions;
use super::cell::{self, Class, DeclaredType, Kind, Mismatch};
use super::date::{Date, DateOrder};
use super::number::{self, DecimalMark, Notation};
use super::sample::Row;
use crate::Error;

/// The last words of the names of columns whose digits are codes, with the usual minimum of digits.
const CODE_NAMES: [(&[&str], usize); 2] = [
    (&["zip", "zipcode", "postal", "postcode", "postalcode", "plz", "postleitzahl", "cep", "npa"], 3),
    (
        &[
            "phone",
            "phonenumber",
            "telephone",
            "telefon",
            "telefonnummer",
            "telefono",
            "tel",
            "mobile",
            "fax",
            "msisdn",
            "ean",
            "gtin",
            "upc",
            "isbn",
            "barcode",
            "ssn",
            "imei",
        ],
        6,
    ),
];

/// The words in the names of columns with dates.
const DATE_NAMES: [&str; 11] =
    ["date", "datetime", "timestamp", "ts", "day", "birthday", "created", "updated", "at", "datum", "fecha"];

/// The serial numbers that spreadsheets give the days from 1927 to 2119.
const SERIAL_DAYS: Range<u32> = 10_000..80_000;

/// What the values of a column show about two conventions, such as decimal point and decimal comma.
#[derive(Clone, Copy, Debug)]
struct Evidence<'a> {
    /// Whether the convention can read all values.
    fits: [bool; 2],
    /// The line and the text of the first value that the conventions read differently.
    first_ambiguous: Option<(usize, &'a str)>,
}

impl<'a> Evidence<'a> {
    /// Reads the values with both conventions. Returns `None` if neither reads them all.
    fn collect<C: Copy, V: PartialEq>(
        values: &[(usize, &'a str)],
        conventions: [C; 2],
        read: impl Fn(&'a str, C) -> Option<V>,
    ) -> Option<Self> {
        let mut evidence = Self { fits: [true; 2], first_ambiguous: None };
        for (line, value) in values {
            let [first, second] = conventions.map(|convention| read(value, convention));
            evidence.fits = [evidence.fits[0] && first.is_some(), evidence.fits[1] && second.is_some()];
            if !evidence.fits.contains(&true) {
                return None;
            }
            if first != second {
                evidence.first_ambiguous.get_or_insert((*line, value));
            }
        }

        Some(evidence)
    }

    /// Returns the convention if only one fits.
    fn only<C: Copy>(&self, conventions: [C; 2]) -> Option<C> {
        if self.fits == [true; 2] {
            return None;
        }
        Some(conventions[usize::from(self.fits[1])])
    }
}

const MARKS: [DecimalMark; 2] = [DecimalMark::Point, DecimalMark::Comma];
const ORDERS: [DateOrder; 2] = [DateOrder::DayFirst, DateOrder::MonthFirst];

/// The type of a column before the conventions of the whole file are known.
#[derive(Clone, Copy, Debug)]
enum Candidate<'a> {
    Final(Kind),
    Number { evidence: Evidence<'a>, is_declared: bool, has_non_finite: bool },
    Date { evidence: Evidence<'a>, has_time: bool },
}

#[derive(Clone, Debug)]
pub(crate) struct Heading {
    pub(crate) name: String,
    /// Whether the name is made up, because the header has none.
    pub(crate) is_unnamed: bool,
}

/// Returns the type of each column, and adds to `notes` which columns of amounts or dates are not read as such.
///
/// `expects_point` says whether the file's dialect is one in which a point is
/// the decimal mark unless a value shows otherwise.
///
/// # Errors
/// Fails if a column has ambiguous numbers or dates that nothing in the file or the options settles.
pub(crate) fn column_kinds(
    headings: &[Heading],
    rows: &[Row],
    options: &CsvOptions,
    expects_point: bool,
    notes: &mut Vec<String>,
) -> Result<Vec<Kind>, Error> {
    let candidates: Vec<Candidate> = headings
        .iter()
        .enumerate()
        .map(|(index, heading)| candidate(heading, index, rows, options))
        .collect();
    for (index, (candidate, heading)) in candidates.iter().zip(headings).enumerate() {
        let is_text = matches!(candidate, Candidate::Final(Kind::Text))
            && options.declared_type(&heading.name).or(options.target_type(&heading.name)).is_none();
        if let Some((line, expected)) = is_text.then(|| stray_text(rows, index)).flatten() {
            notes.push(format!(
                "column {} is read as text, because line {line} is not {expected}",
                heading.name
            ));
        }

        if matches!(candidate, Candidate::Number { is_declared: false, .. })
            && holds_serial_dates(&heading.name, rows, index)
        {
            notes.push(format!(
                "column {0} is read as numbers, but may have dates that were saved without a date format; --column-type '{0}=number' confirms the numbers",
                heading.name
            ));
        }
    }

    let marks: Vec<DecimalMark> = candidates
        .iter()
        .filter_map(|candidate| match candidate {
            Candidate::Number { evidence, .. } => evidence.only(MARKS),
            _ => None,
        })
        .collect();

    let orders = candidates.iter().filter_map(|candidate| match candidate {
        Candidate::Date { evidence, .. } => evidence.only(ORDERS),
        _ => None,
    });
    let file_mark = options.decimal_mark.or_else(|| unanimous(marks.iter().copied()));
    let file_order = options.date_order.or_else(|| unanimous(orders));

    // Among numbers with a decimal point, `1,2` is a list.
    let is_point_file =
        expects_point && options.decimal_mark.is_none() && marks.contains(&DecimalMark::Point);
    let resolve = |(candidate, heading): (&Candidate, &Heading)| {
        let require_unambiguous = |evidence: &Evidence, mismatch: Mismatch| match evidence.first_ambiguous {
            Some((line, value)) => {
                let reason = format!(
                    "line {line}: column {}: {}",
                    heading.name,
                    mismatch.describe(value, options.hides_values)
                );
                Err(Error::new(reason).hint(mismatch.hint(&heading.name)))
            }
            None => Ok(()),
        };

        Ok(match *candidate {
            Candidate::Final(kind) => kind,
            Candidate::Number { evidence, is_declared: false, .. }
                if is_point_file && evidence.only(MARKS) == Some(DecimalMark::Comma) =>
            {
                Kind::Text
            }
            Candidate::Number { evidence, is_declared, has_non_finite } => {
                let has_point = evidence.first_ambiguous.is_some_and(|(_, value)| value.contains('.'));
                let expected_mark =
                    if is_point_file || expects_point && has_point { Some(DecimalMark::Point) } else { None };
                let mark = options.decimal_mark.or(evidence.only(MARKS)).or(file_mark).or(expected_mark);
                if mark.is_none() {
                    require_unambiguous(&evidence, Mismatch::AmbiguousNumber)?;
                }
                Kind::Number { mark, expects_point, is_declared, has_non_finite }
            }
            Candidate::Date { evidence, has_time } => {
                let order = options.date_order.or(evidence.only(ORDERS)).or(file_order);
                if order.is_none() {
                    require_unambiguous(&evidence, Mismatch::AmbiguousDate)?;
                }
                Kind::Date { order, has_time }
            }
        })
    };
    candidates.iter().zip(headings).map(resolve).collect()
}

/// Finds the first of the few values that keep a column of amounts or dates from having that type. Returns its line
/// and the type.
fn stray_text(rows: &[Row], index: usize) -> Option<(usize, &'static str)> {
    let cells = rows
        .iter()
        .map(|row| (row.line, row.cell(index)))
        .filter(|(_, cell)| !cell::is_null(cell.as_bytes()));

    // Integers among text are usually codes, such as house numbers.
    let typed = |(_, cell): (usize, &str)| match Class::of(cell) {
        Class::Number if cell.contains(['.', ',']) && cell.parse::<Ipv4Addr>().is_err() => {
            Some((Class::Number, "a number"))
        }
        Class::Date => Some((Class::Date, "a date")),
        _ => None,
    };
    let (class, expected) = cells.clone().take(10).find_map(typed)?;
    let strays: Vec<usize> =
        cells.clone().filter(|(_, cell)| Class::of(cell) != class).map(|(line, _)| line).collect();
    strays.first().filter(|_| strays.len() * 2 < cells.count()).map(|line| (*line, expected))
}

fn unanimous<T: PartialEq>(mut votes: impl Iterator<Item = T>) -> Option<T> {
    votes.next().filter(|first| votes.all(|vote| vote == *first))
}

fn candidate<'a>(heading: &Heading, index: usize, rows: &'a [Row], options: &CsvOptions) -> Candidate<'a> {
    let cells = rows.iter().map(|row| (row.line, row.cell(index)));
    if heading.is_unnamed && cells.clone().all(|(_, cell)| cell.is_empty()) {
        return Candidate::Final(Kind::Unused);
    }

    let values: Vec<(usize, &str)> =
        cells.filter(|(_, cell)| !cell::is_null(cell.as_bytes()) && !cell::is_formula_error(cell)).collect();
    let declared_type = options.declared_type(&heading.name);
    let guess = candidate_as(declared_type, heading, values.clone(), options);
    let target_type = if declared_type.is_none() { options.target_type(&heading.name) } else { None };

    // A guess that suits the target stays, so that the file which created a table is read the same way again.
    let is_suitable = match (target_type, guess) {
        (None, _)
        | (Some(DeclaredType::Number), Candidate::Number { .. })
        | (Some(DeclaredType::Date), Candidate::Date { .. }) => true,
        (Some(DeclaredType::Json), _) => !values.iter().all(|(_, value)| value.starts_with(['{', '['])),
        _ => false,
    };
    if is_suitable { guess } else { candidate_as(target_type, heading, values, options) }
}

/// Returns the candidate for a column of the given type, or guesses one.
fn candidate_as<'a>(
    declared_type: Option<DeclaredType>,
    heading: &Heading,
    mut values: Vec<(usize, &'a str)>,
    options: &CsvOptions,
) -> Candidate<'a> {
    let candidate = match declared_type {
        Some(DeclaredType::Text) => None,
        Some(DeclaredType::Bool) => Some(Candidate::Final(Kind::Bool)),
        Some(DeclaredType::Json) => Some(Candidate::Final(Kind::Json)),
        Some(DeclaredType::Number) => {
            values.retain(|(_, value)| Class::of(value) == Class::Number);
            // Values with both marks are judged one by one.
            numbers(&values, true).or_else(|| numbers(&[], true))
        }
        Some(DeclaredType::Date) => {
            values.retain(|(_, value)| Class::of(value) == Class::Date);
            dates(&values)
                .or(Some(Candidate::Final(Kind::Date { order: options.date_order, has_time: false })))
        }
        None if values.is_empty() || holds_codes(&heading.name, &values) => None,
        None if values.iter().all(|(_, value)| cell::parse_bool(value).is_some()) => {
            Some(Candidate::Final(Kind::Bool))
        }
        None => numbers(&values, false).or_else(|| dates(&values)),
    };
    candidate.unwrap_or(Candidate::Final(Kind::Text))
}

fn numbers<'a>(values: &[(usize, &'a str)], is_declared: bool) -> Option<Candidate<'a>> {
    let finite: Vec<_> =
        values.iter().copied().filter(|(_, value)| number::non_finite(value.as_bytes()).is_none()).collect();
    let evidence = Evidence::collect(&finite, MARKS, |value, mark| {
        let mut json = Vec::new();
        let notation = number::convert(value.as_bytes(), mark, &mut json)?;
        if is_declared || notation == Notation::Quantity { Some(json) } else { None }
    })?;

    let has_non_finite = finite.len() < values.len();
    // 192.168.100.200 has the digit groups of a number.
    let has_quantity = finite.iter().any(|(_, value)| value.parse::<Ipv4Addr>().is_err());
    if is_declared || has_quantity {
        Some(Candidate::Number { evidence, is_declared, has_non_finite })
    } else {
        None
    }
}

fn dates<'a>(values: &[(usize, &'a str)]) -> Option<Candidate<'a>> {
    let evidence = Evidence::collect(values, ORDERS, Date::parse)?;
    let has_time =
        |value| ORDERS.iter().any(|order| Date::parse(value, *order).is_some_and(|date| date.has_time()));
    Some(Candidate::Date { evidence, has_time: values.iter().any(|(_, value)| has_time(value)) })
}

/// Returns whether the name and the values of a column of numbers show a spreadsheet's serial dates.
fn holds_serial_dates(name: &str, rows: &[Row], index: usize) -> bool {
    let is_serial = |cell: &str| {
        cell.split(['.', ','])
            .next()
            .and_then(|days| days.parse().ok())
            .is_some_and(|days| SERIAL_DAYS.contains(&days))
    };
    lowercase_words(name).split(|c: char| !c.is_alphabetic()).any(|word| DATE_NAMES.contains(&word))
        && rows
            .iter()
            .map(|row| row.cell(index))
            .all(|cell| cell::is_null(cell.as_bytes()) || is_serial(cell))
}

/// Returns a name in lower case, with a space between the words of `camelCase`.
fn lowercase_words(name: &str) -> String {
    let mut spaced_name = String::new();
    for (previous, c) in std::iter::once(' ').chain(name.chars()).zip(name.chars()) {
        if previous.is_lowercase() && c.is_uppercase() {
            spaced_name.push(' ');
        }
        spaced_name.extend(c.to_lowercase());
    }
    spaced_name
}

/// Returns whether the name and the length of the values show postal codes, phone numbers or the like.
fn holds_codes(name: &str, values: &[(usize, &str)]) -> bool {
    let spaced_name = lowercase_words(name)
        .replace("post code", "postcode")
        .replace("post_code", "postcode")
        .replace('é', "e");
    let is_suffix = |word: &&str| ["", "code", "number", "no", "nr", "num"].contains(word);
    let last_word = spaced_name.rsplit(|c: char| !c.is_alphabetic()).find(|word| !is_suffix(word));
    CODE_NAMES.iter().any(|(words, min_digits)| {
        last_word.is_some_and(|word| words.contains(&word))
            && values.iter().any(|(_, value)| value.bytes().filter(u8::is_ascii_digit).count() >= *min_digits)
    })
}
