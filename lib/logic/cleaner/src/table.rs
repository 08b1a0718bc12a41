//! Cleans the batches of one table.

use std::collections::BTreeMap;

use fault::{Context, Error};
use jiff::Timestamp;
use jiff::tz::Offset;
use message::change::{Decoder, Event};
use message::json_null;
use ndjson::LineReader;
use pipeline::clean::Rule;
use streaming_records::SourceColumns;

use crate::cleaner::Cleaner;
use crate::column_trace::ColumnTrace;
use crate::hash_key::ReadSecret;
use crate::lines::{Cleaned, LineCleaner, MAX_LINE_BYTES};
use crate::redaction::redact;
use crate::warning::Warning;

const CONTEXT: &str = "applying its rules";
const NO_SOURCE: &str = r#"{"db":"","table":"","lsn":"0/0","tx":null,"seq":null,"ts":null}"#;

/// The input at the start of a batch in which misspelt field names are looked for.
const SAMPLE_BYTES: usize = 64 << 10;

/// Applies a table's rules to its plain rows or change records. Plain rows may have [`json_null::MARK`].
///
/// Each batch is checked by itself, but `dedupe` keeps its keys. A caller that reads rows again, because it could not
/// publish them or because a snapshot starts, calls [`TableCleaner::forget_keys`] first.
#[derive(Debug)]
pub struct TableCleaner {
    /// `None` without rules.
    lines: Option<LineCleaner>,
    has_jq: bool,
    /// The columns that a rejected row may show; `None` if the rules hide none.
    safe_columns: Option<Vec<String>>,
}

impl TableCleaner {
    /// Compiles the rules for a table with these columns.
    ///
    /// # Errors
    /// Fails if a rule is invalid, or its key or schema cannot be read.
    pub fn new(rules: &[Rule], columns: &SourceColumns, read_secret: ReadSecret) -> fault::Result<Self> {
        if rules.is_empty() {
            return Ok(Self { lines: None, has_jq: false, safe_columns: None });
        }

        let mut cleaner = Cleaner::new(rules, read_secret)?;
        cleaner.set_source_columns(columns);

        let trace = ColumnTrace::new(rules, columns);
        let safe_names = trace.safe_columns();
        let mut safe_columns = None;
        if safe_names.len() < columns.columns.len() {
            safe_columns = Some(safe_names.into_iter().map(str::to_owned).collect());
        }

        Ok(Self {
            lines: Some(LineCleaner::new(cleaner, CONTEXT)?),
            has_jq: rules.iter().any(|rule| matches!(rule, Rule::Jq(_))),
            safe_columns,
        })
    }

    /// Cleans a batch of lines. The rejected rows lack the columns that the rules hide, since their topic has the
    /// same readers as the cleaned ones.
    ///
    /// # Errors
    /// Fails if a rule seems to miss the field that it is meant for.
    pub fn clean(&mut self, lines: &[u8]) -> fault::Result<Cleaned> {
        let Some(cleaner) = &mut self.lines else {
            return Ok(Cleaned { lines: lines.to_vec(), rejects: Vec::new() });
        };

        let result = if self.has_jq && !lines.is_empty() {
            // An expression may recurse deeper than the caller's stack allows.
            jq::with_large_stack(|| clean_batch(cleaner, lines)).unavailable(CONTEXT)?
        } else {
            clean_batch(cleaner, lines)
        };

        // The rows of a refused batch are not published, so they are no duplicates when they come again.
        let mut cleaned = result.inspect_err(|_| self.forget_keys())?;

        if let Some(columns) = &self.safe_columns {
            for reject in &mut cleaned.rejects {
                redact(reject, columns);
            }
        }
        Ok(cleaned)
    }

    /// Gives `dedupe` the keys of earlier runs, which [`Self::take_changed_keys`] has returned, and has it track them.
    ///
    /// # Errors
    /// Fails if a part is damaged.
    pub fn restore_keys(&mut self, parts: &BTreeMap<String, String>) -> fault::Result<()> {
        let Some(lines) = &mut self.lines else { return Ok(()) };
        lines.cleaner_mut().restore_keys(parts, CONTEXT)
    }

    /// Returns the name and the text of each part of the keys that has changed. An empty one is gone.
    pub fn take_changed_keys(&mut self) -> Vec<(String, String)> {
        self.lines.as_mut().map_or_default(|lines| lines.cleaner_mut().take_changed_keys())
    }

    /// Makes `dedupe` forget all keys.
    pub fn forget_keys(&mut self) {
        if let Some(lines) = &mut self.lines {
            lines.cleaner_mut().forget_keys();
        }
    }

    /// Returns the warnings that have not been returned before.
    pub fn take_warnings(&mut self) -> Vec<Warning> {
        self.lines.as_mut().map_or_default(|lines| lines.cleaner_mut().take_warnings())
    }
}

/// Cleans a batch. Only a change record can tell a null of JSON from that of SQL, so rows that mark such nulls go
/// through the rules as change records, and are marked again afterwards.
fn clean_batch(cleaner: &mut LineCleaner, batch: &[u8]) -> fault::Result<Cleaned> {
    if !json_null::has_mark(batch) {
        return clean_lines(cleaner, batch);
    }

    let rows = String::from_utf8_lossy(batch);
    let records: String = rows.lines().map(|row| json_null::to_record('r', row, NO_SOURCE)).collect();
    let Cleaned { lines: records, rejects } = clean_lines(cleaner, records.as_bytes())?;

    let mut decoder = Decoder::default();
    let mut lines = Vec::new();
    for record in records.split(|byte| *byte == b'\n').filter(|record| !record.is_empty()) {
        let event = decoder.decode(record).map_err(|error| Error::invalid(CONTEXT, error))?;
        let Some(Event::Row(change)) = event else { continue };
        let row = change.after.as_deref().unwrap_or_default();
        lines.extend(json_null::mark(row, &change.json_nulls).as_deref().unwrap_or(row).bytes());
        lines.push(b'\n');
    }
    Ok(Cleaned { lines, rejects })
}

fn clean_lines(cleaner: &mut LineCleaner, batch: &[u8]) -> fault::Result<Cleaned> {
    cleaner.restart();
    cleaner.cleaner_mut().set_now(Offset::UTC.to_datetime(Timestamp::now()));

    let mut reader = LineReader::new(batch, MAX_LINE_BYTES);
    while reader.fill().context(CONTEXT)? {
        while let Some(line) = reader.next_line() {
            cleaner.clean_or_reject(&line);
            if cleaner.held_input_bytes() >= SAMPLE_BYTES {
                cleaner.check_field_names()?;
            }
        }
    }

    if let Some(line) = reader.unterminated_line() {
        cleaner.clean_or_reject(&line);
    }

    let mut cleaned = Cleaned::default();
    cleaner.release(&mut cleaned)?;
    cleaner.finish()?;
    Ok(cleaned)
}

#[cfg(test)]
mod tests {
    use std::io::BufRead;

    use super::*;

    #[test]
    fn a_null_of_json_follows_its_column() {
        let rules = pipeline::clean::parse("rename: {doc: body}").unwrap();
        let columns = SourceColumns::parse(r#"{"columns":{"id":"int","doc":"json"},"key":["id"]}"#).unwrap();
        let mut cleaner = TableCleaner::new(&rules, &columns, &|_| unreachable!()).unwrap();
        let rows = |name: &str| {
            format!("{{\"id\":1,\"{name}\":{}}}\n{{\"id\":2,\"{name}\":null}}\n", json_null::MARK)
        };
        assert_eq!(cleaner.clean(rows("doc").as_bytes()).unwrap().lines, rows("body").as_bytes());
    }

    #[test]
    fn dedupe_gives_the_same_rows_whether_or_not_each_batch_is_another_run() {
        let rules = pipeline::clean::parse("dedupe: {key: [id], last: 1500}").unwrap();
        let columns = SourceColumns::parse(r#"{"columns":{"id":"int"},"key":[]}"#).unwrap();
        let new_cleaner = || TableCleaner::new(&rules, &columns, &|_| unreachable!()).unwrap();
        let mut one_run = new_cleaner();
        let mut parts = BTreeMap::new();

        for (ids, new_count) in [(0..1200, 1200), (1000..2600, 1400), (1100..1200, 0), (0..100, 100)] {
            let batch = ids.map(|id| format!("{{\"id\":{id}}}\n")).collect::<Vec<_>>().concat();
            let mut next_run = new_cleaner();
            next_run.restore_keys(&parts).unwrap();
            let lines = next_run.clean(batch.as_bytes()).unwrap().lines;
            parts.extend(next_run.take_changed_keys());

            assert_eq!(lines.lines().count(), new_count);
            assert_eq!(lines, one_run.clean(batch.as_bytes()).unwrap().lines);
        }

        assert_eq!(parts.values().flat_map(|text| text.lines()).count(), 1500);
    }

    fn table_cleaner(rules: &str) -> TableCleaner {
        let columns = r#"{"columns":{"id":"int","email":"string","n":"int"},"key":["id"]}"#;
        let columns = SourceColumns::parse(columns).unwrap();
        let rules = pipeline::clean::parse(rules).unwrap();
        // The key of test case 1 in RFC 4231, and a line end.
        TableCleaner::new(&rules, &columns, &|_| Ok([&[0x0b; 20][..], b"\r\n"].concat())).unwrap()
    }

    fn clean(cleaner: &mut TableCleaner, lines: &str) -> String {
        String::from_utf8(cleaner.clean(lines.as_bytes()).unwrap().lines).unwrap()
    }

    #[test]
    fn a_key_is_read_without_its_line_end() {
        let mut cleaner = table_cleaner("hash: {fields: [email], key: 'env:KEY'}");
        let expected = "{\"email\":\"b0344c61d8db38535ca8afceaf0bf12b881dc200c9833da726e9376c2e32cff7\"}\n";
        assert_eq!(clean(&mut cleaner, r#"{"email":"Hi There"}"#), expected);
    }

    #[test]
    fn dedupe_keeps_its_keys_between_batches() {
        let mut cleaner = table_cleaner("[dedupe: {key: [id], last: 9}, jq: 'select(.id > 0)']");
        assert_eq!(clean(&mut cleaner, "{\"id\":1}\n"), "{\"id\":1}\n");
        assert_eq!(clean(&mut cleaner, "{\"id\":1}\n{\"id\":2}\n"), "{\"id\":2}\n");

        cleaner.forget_keys();
        assert_eq!(clean(&mut cleaner, "{\"id\":1}\n"), "{\"id\":1}\n");
    }

    #[test]
    fn a_rejected_row_lacks_the_hidden_columns() {
        let mut cleaner = table_cleaner("[require: [n], drop: [email]]");
        let cleaned = cleaner.clean(br#"{"id":1,"email":"ada@example.org","n":null}"#).unwrap();
        assert!(cleaned.lines.is_empty());
        assert_eq!(cleaned.rejects[0].row.as_ref().unwrap().get(), r#"{"id":1,"n":null}"#);
    }

    #[test]
    fn each_batch_must_have_the_masked_field() {
        let mut cleaner = table_cleaner("mask: {email: 0}");
        assert_eq!(clean(&mut cleaner, r#"{"id":1,"email":"a@b"}"#), "{\"id\":1,\"email\":\"***\"}\n");

        let error = cleaner.clean(br#"{"id":2,"contact":"a@b"}"#).unwrap_err();
        assert_eq!(error.to_string(), "applying its rules: mask: the rows have no field email");
        assert_eq!(clean(&mut cleaner, r#"{"id":3,"email":"a@b"}"#), "{\"id\":3,\"email\":\"***\"}\n");
    }
}
