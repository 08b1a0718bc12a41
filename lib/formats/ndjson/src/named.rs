//! Fields that somebody named: whether rows have them at all.
//!
//! A slip in a name hides nothing, filters nothing, counts nothing, and nobody hears of it. So the
//! first rows are looked at before anybody gets them, and what no row had is known at the end.

use fault::{Fault, FaultKind};
use memchr::memmem::Finder;

use crate::{PathError, Value, each, names};

/// More than enough to know their fields by.
const FIRST_ROWS: usize = 1000;

/// Fields that were named, each with what named it.
#[derive(Clone, Debug, Default)]
pub struct Named {
    fields: Vec<Field>,
    /// Whether rows were there.
    begun: bool,
    /// The first ones, of those that come one by one.
    first: Vec<Vec<u8>>,
}

#[derive(Clone, Debug)]
struct Field {
    by: String,
    path: String,
    names: Vec<String>,
    seen: bool,
    /// The last of the names as rows write it.
    written: Finder<'static>,
}

/// The first rows do not have a field, but one that is called nearly so.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{by}: the rows have no field {path}")]
pub struct Mistaken {
    /// What named it, such as `mask` or `--key`.
    pub by: String,
    /// As it was named.
    pub path: String,
    /// What they have.
    pub near: String,
}

impl Fault for Mistaken {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }

    fn hint(&self) -> Option<String> {
        let Self { path, near, .. } = self;
        let insists = if path.starts_with('/') {
            path.clone()
        } else {
            self::path(&names(path).unwrap_or_default(), true)
        };
        Some(format!("did you mean {near}? if {path} is just rare, use {insists}"))
    }
}

/// What a row has of a field.
enum Has {
    It,
    /// One that is called nearly so, by the names on the way to it.
    Near(Vec<String>),
    Nothing,
}

impl Named {
    /// None yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// One more, named by an option or a rule.
    ///
    /// # Errors
    /// Fails if the path makes no sense.
    pub fn add(&mut self, by: &str, path: &str) -> Result<(), PathError> {
        let names = names(path)?;
        let last = names.last().map(String::as_str).unwrap_or_default();
        let written = Finder::new(&format!("\"{last}\"")).into_owned();
        self.fields.push(Field { by: by.to_owned(), path: path.to_owned(), names, seen: false, written });
        Ok(())
    }

    /// The same where rows are the value of a field.
    ///
    /// # Errors
    /// As [`Named::add`].
    pub fn add_below(&mut self, by: &str, field: &str, path: &str) -> Result<(), PathError> {
        self.add(
            by,
            &if path.starts_with('/') { format!("/{field}{path}") } else { format!("{field}.{path}") },
        )
    }

    /// Whether the first rows were there.
    pub(crate) fn has_begun(&self) -> bool {
        self.begun
    }

    /// Looks at the next lines; of the last one the end may be missing, unless that is all.
    ///
    /// # Errors
    /// Fails at the first rows if a field is mistaken. A path that begins with a slash insists: the
    /// field is called so, and rare.
    pub fn look(&mut self, lines: &[u8], is_all: bool) -> Result<(), Mistaken> {
        if self.fields.iter().all(|field| field.seen) {
            return Ok(());
        }
        if self.begun {
            // A value that reads like the name passes for it: that is one word less at the end.
            let unseen = self.fields.iter_mut().filter(|field| !field.seen);
            unseen.for_each(|field| field.seen = field.written.find(lines).is_some());
            return Ok(());
        }
        let end = if is_all { Some(lines.len()) } else { memchr::memrchr(b'\n', lines) };
        let Some(end) = end else { return Ok(()) };
        self.first(lines[..end].split(|byte| *byte == b'\n'))
    }

    fn first<'a>(&mut self, rows: impl Iterator<Item = &'a [u8]> + Clone) -> Result<(), Mistaken> {
        let rows = rows.filter(|row| !row.trim_ascii().is_empty());
        self.begun = rows.clone().any(|row| each(row, |_, _| ()).is_ok());
        for at in 0..self.fields.len() {
            let mut near = None;
            for row in rows.clone() {
                match self.fields[at].of(row) {
                    Has::It => self.fields[at].seen = true,
                    // What is named itself is meant itself.
                    Has::Near(names) if !self.fields.iter().any(|field| field.names == names) => {
                        near = Some(names);
                    }
                    _ => {}
                }
                if self.fields[at].seen {
                    break;
                }
            }
            let field = &mut self.fields[at];
            if let Some(near) = near.filter(|_| !field.seen && !field.path.starts_with('/')) {
                return Err(Mistaken {
                    by: field.by.clone(),
                    path: field.path.clone(),
                    near: path(&near, false),
                });
            }
            // Others may write such a name with escapes: it is not looked for.
            field.seen |= field.names.iter().any(|name| !name.is_ascii() || name.contains(['"', '\\']));
        }
        Ok(())
    }

    /// Looks at a row that comes by itself, such as a message; [`Named::judge`] says what the first
    /// ones lack.
    pub fn take(&mut self, row: &[u8]) {
        if self.begun {
            // Once they were judged no row is mistaken.
            let _ = self.look(row, false);
        } else if !self.fields.is_empty() && self.first.len() < FIRST_ROWS {
            self.first.push(row.to_vec());
        }
    }

    /// Judges the rows that were taken so far, before anything comes of them.
    ///
    /// # Errors
    /// As [`Named::look`].
    pub fn judge(&mut self) -> Result<(), Mistaken> {
        let rows = std::mem::take(&mut self.first);
        if self.begun || rows.is_empty() { Ok(()) } else { self.first(rows.iter().map(Vec::as_slice)) }
    }

    /// Those no row had, each with what named it; none if there were no rows.
    pub fn missing(&self) -> impl Iterator<Item = (&str, &str)> {
        let missing = self.fields.iter().filter(|field| self.begun && !field.seen);
        missing.map(|field| (field.by.as_str(), field.path.as_str()))
    }
}

impl Field {
    fn of(&self, row: &[u8]) -> Has {
        let mut object = row;
        for (depth, name) in self.names.iter().enumerate() {
            let (mut found, mut near) = (Value::Missing, None);
            let read = each(object, |other, value| match &*other.plain() {
                other if other == name => found = value,
                other if is_near(name, other) => near = Some(other.to_owned()),
                _ => {}
            });
            match (read, found) {
                (Ok(()), Value::Missing) => {
                    let near = near.map(|near| [&self.names[..depth], &[near]].concat());
                    return near.map_or(Has::Nothing, Has::Near);
                }
                (Ok(()), _) if depth + 1 == self.names.len() => return Has::It,
                (Ok(()), Value::Object(below)) => object = below.as_bytes(),
                _ => return Has::Nothing,
            }
        }
        Has::Nothing
    }
}

/// A path as people write it, or with a slash before each name.
fn path(names: &[String], insists: bool) -> String {
    if insists || names.iter().any(|name| name.contains('.')) {
        return names.iter().map(|name| format!("/{}", name.replace('~', "~0").replace('/', "~1"))).collect();
    }
    names.join(".")
}

/// Whether one name is a slip for the other: the same but for case and hyphens, or with one letter
/// missing, doubled, changed or swapped. `fax` is none for `tax`, nor `address2` for `address1`:
/// data has such neighbours.
fn is_near(one: &str, other: &str) -> bool {
    let plain =
        |name: &str| name.chars().filter(|c| !"_- ".contains(*c)).flat_map(char::to_lowercase).collect();
    let (one, other): (Vec<char>, Vec<char>) = (plain(one), plain(other));
    if one == other {
        return true;
    }
    let (short, long) = if one.len() <= other.len() { (one, other) } else { (other, one) };
    let same = short.iter().zip(&long).take_while(|(a, b)| a == b).count();
    let (short, long) = (&short[same..], &long[same..]);
    let is_digit = [short, long].iter().any(|rest| rest.first().is_some_and(char::is_ascii_digit));
    let total = same + long.len();
    match long.len() - short.len() {
        _ if is_digit || total < 4 => false,
        0 => {
            let swapped =
                short.len() > 1 && short[0] == long[1] && short[1] == long[0] && short[2..] == long[2..];
            swapped || (total > 4 && short[1..] == long[1..])
        }
        1 => short == &long[1..],
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn look(paths: &[&str], lines: &str) -> Result<Vec<String>, String> {
        let mut named = Named::new();
        paths.iter().for_each(|path| named.add("mask", path).unwrap());
        named.look(lines.as_bytes(), true).map_err(|mistaken| mistaken.near)?;
        Ok(named.missing().map(|(_, path)| path.to_owned()).collect())
    }

    #[test]
    fn a_slip_is_told_at_the_first_rows() {
        let rows = "{\"id\":1,\"email\":\"a\",\"m\":{\"country\":\"DE\"}}\n{\"id\":2}\n";
        assert_eq!(look(&["e_mail"], rows), Err("email".into()));
        assert_eq!(look(&["m.contry"], rows), Err("m.country".into()));
        assert_eq!(look(&["M.country"], rows), Err("m".into()));
        assert_eq!(look(&["/e_mail"], rows), Ok(vec!["/e_mail".into()]), "it insists");
        assert_eq!(look(&["email", "m.country", "id"], rows), Ok(vec![]));
        assert_eq!(look(&["emial", "email"], rows), Ok(vec!["emial".into()]), "both are named");
    }

    #[test]
    fn a_rare_field_stops_nothing_and_is_named_if_no_row_had_it() {
        let mut named = Named::new();
        named.add("--key", "note").unwrap();
        named.add("--key", "gone").unwrap();
        assert_eq!(named.look(b"{\"id\":", false), Ok(()));
        assert_eq!(named.missing().count(), 0, "there was no row yet");
        named.look(b"{\"id\":1,\"name\":\"x\"}\n{\"id\":2", false).unwrap();
        assert_eq!(named.missing().count(), 2);
        named.look(b"{\"id\":3,\"note\":null}\n", false).unwrap();
        assert_eq!(named.missing().collect::<Vec<_>>(), [("--key", "gone")]);
    }

    #[test]
    fn rows_that_come_one_by_one_are_judged_together() {
        let mut named = Named::new();
        named.add("key", "contry").unwrap();
        assert_eq!(named.judge(), Ok(()));
        named.take(b"{\"id\":1}");
        named.take(b"{\"country\":\"DE\"}");
        assert_eq!(named.judge().unwrap_err().near, "country");
    }

    #[test]
    fn what_data_calls_apart_is_apart() {
        for (one, other) in [
            ("e_mail", "E-Mail"),
            ("contry", "country"),
            ("knd", "kind"),
            ("ammount", "amount"),
            ("nmae", "name"),
            ("custumer", "customer"),
        ] {
            assert!(is_near(one, other) && is_near(other, one), "{one} {other}");
        }
        for (one, other) in [
            ("fax", "tax"),
            ("address1", "address2"),
            ("address", "address2"),
            ("updated_at", "created_at"),
            ("id", "uid"),
            ("lat", "lon"),
            ("", "a"),
            ("first", "last"),
        ] {
            assert!(!is_near(one, other) && !is_near(other, one), "{one} {other}");
        }
    }
}
