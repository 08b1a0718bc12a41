//! Checks that the field names that the user specified occur in the rows.
//!
//! A misspelled name would silently mask, filter or count nothing. The first rows are therefore checked for
//! typos before the caller processes them, and fields that no row had can be listed at the end.

use fault::{Fault, FaultKind};
use memchr::memmem::Finder;

use crate::{PathError, Value, for_each_field, path_segments};

/// The maximum number of individually observed rows that are buffered for the typo check.
const MAX_SAMPLE_ROWS: usize = 1000;

/// Tracks whether user-specified fields occur in the input, and detects typos in their names.
#[derive(Clone, Debug, Default)]
pub struct FieldNameChecker {
    fields: Vec<ExpectedField>,
    /// Set once the typo check has seen a valid row.
    has_checked_rows: bool,
    /// The first rows given to [`FieldNameChecker::observe_row`], buffered for the typo check.
    sample_rows: Vec<Vec<u8>>,
}

#[derive(Clone, Debug)]
struct ExpectedField {
    /// The option or rule that specified the field.
    origin: String,
    path: String,
    segments: Vec<String>,
    is_seen: bool,
    /// Searches for the last path segment in quotes, as it appears in a row.
    key_finder: Finder<'static>,
}

/// The error for a field that the first rows lack, although they have one with a similar name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{origin}: the rows have no field {path}")]
pub struct MisspelledField {
    /// The option or rule that specified the field, such as `mask` or `--key`.
    pub origin: String,
    /// The path as the user wrote it.
    pub path: String,
    /// The similar path that the rows have.
    pub suggestion: String,
}

impl Fault for MisspelledField {
    fn kind(&self) -> FaultKind {
        FaultKind::Invalid
    }

    fn hint(&self) -> Option<String> {
        let Self { path, suggestion, .. } = self;
        let json_pointer = if path.starts_with('/') {
            path.clone()
        } else {
            self::format_path(&path_segments(path).unwrap_or_default(), true)
        };
        Some(format!("did you mean {suggestion}? if {path} is just rare, use {json_pointer}"))
    }
}

/// The result of looking up a field in a row.
enum FieldLookup {
    Present,
    /// The row has only a field with a similar name, at these path segments.
    Similar(Vec<String>),
    Absent,
}

impl FieldNameChecker {
    /// Creates a field name checker that expects no fields yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a field. `origin` is the option or rule that specified it.
    ///
    /// # Errors
    /// Fails if the path is invalid.
    pub fn add_field(&mut self, origin: &str, path: &str) -> Result<(), PathError> {
        let segments = path_segments(path)?;
        let last_segment = segments.last().map_or_default(String::as_str);
        let key_finder = Finder::new(&format!("\"{last_segment}\"")).into_owned();
        self.fields.push(ExpectedField {
            origin: origin.to_owned(),
            path: path.to_owned(),
            segments,
            is_seen: false,
            key_finder,
        });
        Ok(())
    }

    /// Adds a field of rows that are nested as the value of `parent`.
    ///
    /// # Errors
    /// Fails if the path is invalid.
    pub fn add_nested_field(&mut self, origin: &str, parent: &str, path: &str) -> Result<(), PathError> {
        self.add_field(
            origin,
            &if path.starts_with('/') { format!("/{parent}{path}") } else { format!("{parent}.{path}") },
        )
    }

    /// Returns whether the typo check has seen a valid row.
    pub(crate) fn has_checked_rows(&self) -> bool {
        self.has_checked_rows
    }

    /// Checks the next chunk of lines. The last line may be incomplete unless `is_eof` is set.
    ///
    /// # Errors
    /// Fails on the first rows if a field name is misspelled. A path that starts with a slash is exempt: with
    /// that form the user confirms that the name is right and the field is just rare.
    pub fn check_lines(&mut self, lines: &[u8], is_eof: bool) -> Result<(), MisspelledField> {
        if self.fields.iter().all(|field| field.is_seen) {
            return Ok(());
        }

        if self.has_checked_rows {
            // A string value equal to the name also matches. At worst, that suppresses one final warning.
            let unseen_fields = self.fields.iter_mut().filter(|field| !field.is_seen);
            for field in unseen_fields {
                field.is_seen = field.key_finder.find(lines).is_some();
            }
            return Ok(());
        }

        let end = if is_eof { Some(lines.len()) } else { memchr::memrchr(b'\n', lines) };
        let Some(end) = end else { return Ok(()) };
        self.check_first_rows(lines[..end].split(|byte| *byte == b'\n'))
    }

    fn check_first_rows<'a>(
        &mut self,
        rows: impl Iterator<Item = &'a [u8]> + Clone,
    ) -> Result<(), MisspelledField> {
        let rows = rows.filter(|row| !row.trim_ascii().is_empty());
        self.has_checked_rows = rows.clone().any(|row| for_each_field(row, |_, _| ()).is_ok());
        for index in 0..self.fields.len() {
            let mut similar_path = None;
            for row in rows.clone() {
                match self.fields[index].lookup_in(row) {
                    FieldLookup::Present => self.fields[index].is_seen = true,
                    // A similar field that the user also specified is no evidence of a typo.
                    FieldLookup::Similar(segments)
                        if !self.fields.iter().any(|field| field.segments == segments) =>
                    {
                        similar_path = Some(segments);
                    }
                    _ => {}
                }

                if self.fields[index].is_seen {
                    break;
                }
            }

            let field = &mut self.fields[index];
            if !field.is_seen
                && !field.path.starts_with('/')
                && let Some(similar_path) = similar_path
            {
                return Err(MisspelledField {
                    origin: field.origin.clone(),
                    path: field.path.clone(),
                    suggestion: format_path(&similar_path, false),
                });
            }

            // Producers may write such a name with escapes, which the substring search would miss.
            field.is_seen |= field.segments.iter().any(|name| !name.is_ascii() || name.contains(['"', '\\']));
        }

        Ok(())
    }

    /// Observes a single row, such as a message. The first rows are buffered until
    /// [`FieldNameChecker::check_sample`] is called.
    pub fn observe_row(&mut self, row: &[u8]) {
        if self.has_checked_rows {
            // Cannot fail: only the first rows are checked for typos.
            let _ = self.check_lines(row, false);
        } else if !self.fields.is_empty() && self.sample_rows.len() < MAX_SAMPLE_ROWS {
            self.sample_rows.push(row.to_vec());
        }
    }

    /// Checks the buffered rows for typos. Call this before producing any output from them.
    ///
    /// # Errors
    /// Same as [`FieldNameChecker::check_lines`].
    pub fn check_sample(&mut self) -> Result<(), MisspelledField> {
        let rows = std::mem::take(&mut self.sample_rows);
        if self.has_checked_rows || rows.is_empty() {
            Ok(())
        } else {
            self.check_first_rows(rows.iter().map(Vec::as_slice))
        }
    }

    /// Returns the origin and path of each field that no row had. Empty if there were no rows.
    pub fn missing_fields(&self) -> impl Iterator<Item = (&str, &str)> {
        let missing_fields = self.fields.iter().filter(|field| self.has_checked_rows && !field.is_seen);
        missing_fields.map(|field| (field.origin.as_str(), field.path.as_str()))
    }
}

impl ExpectedField {
    fn lookup_in(&self, row: &[u8]) -> FieldLookup {
        self.lookup_from(row, 0)
    }

    /// Looks up the path from its segment with the index `first_depth` on.
    fn lookup_from(&self, mut object: &[u8], first_depth: usize) -> FieldLookup {
        for (depth, name) in self.segments.iter().enumerate().skip(first_depth) {
            let mut matched_value = Value::Missing;
            let mut similar_name = None;
            let scan_result = for_each_field(object, |key, value| match &*key.decode() {
                key if key == name => matched_value = value,
                key if is_likely_typo(name, key) => similar_name = Some(key.to_owned()),
                _ => {}
            });

            // If this object is a change record, the rest of the path may be inside its row.
            if matched_value == Value::Missing
                && let Some(row) = changed_row(object)
                && let found @ (FieldLookup::Present | FieldLookup::Similar(_)) = self.lookup_from(row, depth)
            {
                return found;
            }

            match (scan_result, matched_value) {
                (Ok(()), Value::Missing) => {
                    let similar_name =
                        similar_name.map(|similar_name| [&self.segments[..depth], &[similar_name]].concat());
                    return similar_name.map_or(FieldLookup::Absent, FieldLookup::Similar);
                }
                (Ok(()), _) if depth + 1 == self.segments.len() => return FieldLookup::Present,
                (Ok(()), Value::Object(nested)) => object = nested.as_bytes(),
                _ => return FieldLookup::Absent,
            }
        }

        FieldLookup::Absent
    }
}

/// Returns the newest row of a change record, in which commands also look for their fields.
fn changed_row(object: &[u8]) -> Option<&[u8]> {
    let mut has_op = false;
    let mut row = None;
    let mut payload = None;
    for_each_field(object, |key, value| match (&*key.decode(), value) {
        ("op", Value::Text(_)) => has_op = true,
        ("after", Value::Object(after)) => row = Some(after),
        ("before", Value::Object(before)) => row = row.or(Some(before)),
        ("payload", Value::Object(envelope)) => payload = Some(envelope),
        _ => {}
    })
    .ok()?;
    if has_op { row.map(str::as_bytes) } else { changed_row(payload?.as_bytes()) }
}

/// Formats a path with dots, or as a JSON Pointer if `force_pointer` is set or a segment contains a dot.
fn format_path(segments: &[String], force_pointer: bool) -> String {
    if force_pointer || segments.iter().any(|name| name.contains('.')) {
        return segments
            .iter()
            .map(|name| format!("/{}", name.replace('~', "~0").replace('/', "~1")))
            .collect();
    }
    segments.join(".")
}

/// Returns whether two names differ only in case, separators, number or one letter.
pub fn is_similar_name(left: &str, right: &str) -> bool {
    let singular = |name: &str| {
        let name = name.to_lowercase();
        match name.strip_suffix("ies") {
            Some(stem) => format!("{stem}y"),
            None => name.trim_end_matches(['e', 's']).to_owned(),
        }
    };
    is_likely_typo(left, right) || is_likely_typo(&singular(left), &singular(right))
}

/// Returns whether one name is a likely typo of the other: equal except for case and separators, or with one
/// letter missing, doubled, changed or swapped. Short names (`fax`, `tax`) and numbered names (`address1`,
/// `address2`) do not match, because real data has such pairs.
pub fn is_likely_typo(left: &str, right: &str) -> bool {
    let normalize =
        |name: &str| name.chars().filter(|c| !"_- ".contains(*c)).flat_map(char::to_lowercase).collect();
    let left: Vec<char> = normalize(left);
    let right: Vec<char> = normalize(right);
    if left == right {
        return true;
    }

    let (shorter_name, longer_name) = if left.len() <= right.len() { (left, right) } else { (right, left) };
    let prefix_len = shorter_name.iter().zip(&longer_name).take_while(|(a, b)| a == b).count();
    let shorter_tail = &shorter_name[prefix_len..];
    let longer_tail = &longer_name[prefix_len..];
    let differs_at_digit =
        [shorter_tail, longer_tail].iter().any(|rest| rest.first().is_some_and(char::is_ascii_digit));
    let longer_len = prefix_len + longer_tail.len();

    match longer_tail.len() - shorter_tail.len() {
        _ if differs_at_digit || longer_len < 4 => false,
        0 => {
            let is_transposition = shorter_tail.len() > 1
                && shorter_tail[0] == longer_tail[1]
                && shorter_tail[1] == longer_tail[0]
                && shorter_tail[2..] == longer_tail[2..];
            is_transposition || (longer_len > 4 && shorter_tail[1..] == longer_tail[1..])
        }
        1 => shorter_tail == &longer_tail[1..],
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_paths(paths: &[&str], lines: &str) -> Result<Vec<String>, String> {
        let mut checker = FieldNameChecker::new();
        for path in paths {
            checker.add_field("mask", path).unwrap();
        }
        checker.check_lines(lines.as_bytes(), true).map_err(|error| error.suggestion)?;
        Ok(checker.missing_fields().map(|(_, path)| path.to_owned()).collect())
    }

    #[test]
    fn reports_a_typo_on_the_first_rows() {
        let rows = "{\"id\":1,\"email\":\"a\",\"m\":{\"country\":\"DE\"}}\n{\"id\":2}\n";
        assert_eq!(check_paths(&["e_mail"], rows), Err("email".into()));
        assert_eq!(check_paths(&["m.contry"], rows), Err("m.country".into()));
        assert_eq!(check_paths(&["M.country"], rows), Err("m".into()));
        assert_eq!(check_paths(&["/e_mail"], rows), Ok(vec!["/e_mail".into()]), "a JSON Pointer is exempt");
        assert_eq!(check_paths(&["email", "m.country", "id"], rows), Ok(vec![]));
        assert_eq!(check_paths(&["emial", "email"], rows), Ok(vec!["emial".into()]), "both were specified");
    }

    #[test]
    fn finds_fields_and_typos_in_the_row_of_a_change_record() {
        let change = r#"{"op":"c","before":null,"after":{"amount":1},"source":{}}"#;
        assert_eq!(check_paths(&["amount", "op", "id"], change), Ok(vec!["id".into()]));
        let message = format!(r#"{{"value":{{"schema":{{}},"payload":{change}}}}}"#);
        assert_eq!(check_paths(&["value.ammount"], &message), Err("value.amount".into()));
    }

    #[test]
    fn a_rare_field_is_accepted_and_listed_if_no_row_had_it() {
        let mut checker = FieldNameChecker::new();
        checker.add_field("--key", "note").unwrap();
        checker.add_field("--key", "gone").unwrap();
        assert_eq!(checker.check_lines(b"{\"id\":", false), Ok(()));
        assert_eq!(checker.missing_fields().count(), 0, "there was no row yet");
        checker.check_lines(b"{\"id\":1,\"name\":\"x\"}\n{\"id\":2", false).unwrap();
        assert_eq!(checker.missing_fields().count(), 2);
        checker.check_lines(b"{\"id\":3,\"note\":null}\n", false).unwrap();
        assert_eq!(checker.missing_fields().collect::<Vec<_>>(), [("--key", "gone")]);
    }

    #[test]
    fn checks_individually_observed_rows_together() {
        let mut checker = FieldNameChecker::new();
        checker.add_field("key", "contry").unwrap();
        assert_eq!(checker.check_sample(), Ok(()));
        checker.observe_row(b"{\"id\":1}");
        checker.observe_row(b"{\"country\":\"DE\"}");
        assert_eq!(checker.check_sample().unwrap_err().suggestion, "country");
    }

    #[test]
    fn distinguishes_typos_from_different_names() {
        for (left, right) in [
            ("e_mail", "E-Mail"),
            ("contry", "country"),
            ("knd", "kind"),
            ("ammount", "amount"),
            ("nmae", "name"),
            ("custumer", "customer"),
        ] {
            assert!(is_likely_typo(left, right) && is_likely_typo(right, left), "{left} {right}");
        }

        for (left, right) in [
            ("fax", "tax"),
            ("address1", "address2"),
            ("address", "address2"),
            ("updated_at", "created_at"),
            ("id", "uid"),
            ("lat", "lon"),
            ("", "a"),
            ("first", "last"),
        ] {
            assert!(!is_likely_typo(left, right) && !is_likely_typo(right, left), "{left} {right}");
        }
    }
}
