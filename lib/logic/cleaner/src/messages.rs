//! Cleans the messages of a topic.

use std::borrow::Cow;
use std::collections::BTreeMap;

use fault::Context;
use jiff::civil::DateTime;
use ndjson::FieldNameChecker;
use streaming_records::{Marks, SourceColumns, WindowProgress};

use crate::cleaner::Cleaner;
use crate::columns::RuleScope;
use crate::dedupe::Origin;
use crate::key_and_headers::KEY_HEADERS;
use crate::marks::ColumnsHeader;
use crate::row::Row;
use crate::step::Verdict;
use crate::violation::Violation;
use crate::warning::Warning;

/// The name and the value of a header.
pub type Header = (Vec<u8>, Option<Vec<u8>>);

/// A message that has been read from a topic.
#[derive(Debug, Default)]
pub struct InputMessage<'a> {
    /// Its partition.
    pub partition: i32,
    /// Its offset.
    pub offset: i64,
    /// Its key.
    pub key: Option<&'a [u8]>,
    /// Its value; `None` for a tombstone or a bare mark.
    pub value: Option<&'a [u8]>,
    /// Its headers.
    pub headers: Vec<(&'a [u8], Option<&'a [u8]>)>,
}

/// A message to be written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OutputMessage {
    /// Its key.
    pub key: Option<Vec<u8>>,
    /// Its value; `None` for a tombstone or a bare mark.
    pub value: Option<Vec<u8>>,
    /// Its headers.
    pub headers: Vec<Header>,
}

/// The effect of the rules on a message.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It has passed.
    Passed,
    /// It is no row, so no rule applies.
    BareMark,
    /// A rule has removed it.
    Filtered,
    /// It breaks a rule.
    Rejected(Violation),
}

/// The result of cleaning a message.
#[derive(Debug)]
pub struct CleanedMessage {
    /// The effect of the rules.
    pub outcome: Outcome,
    /// The cleaned message, or the bare mark that takes its place.
    pub output: Option<OutputMessage>,
}

/// Applies the rules to the value, the key and the headers of messages.
#[derive(Debug)]
pub struct MessageCleaner {
    cleaner: Cleaner,
    columns: ColumnsHeader,
    expected_fields: FieldNameChecker,
    max_value_bytes: usize,
}

impl InputMessage<'_> {
    /// Returns the value of a header.
    pub fn header(&self, wanted: &[u8]) -> Option<&[u8]> {
        self.headers.iter().rfind(|(name, _)| *name == wanted)?.1
    }

    fn marks(&self) -> Option<Marks> {
        Marks::parse(self.header(Marks::HEADER)?).map(|(_, marks)| marks)
    }
}

impl OutputMessage {
    /// Returns a bare mark with the marks of this message, if it starts or ends a snapshot.
    pub fn to_bare_mark(&self) -> Option<Self> {
        let (_, position) = self.headers.iter().find(|(name, _)| name == Marks::HEADER)?;
        let (_, marks) = Marks::parse(position.as_deref()?)?;
        if !marks.position.starts_snapshot() && !marks.ends_snapshot {
            return None;
        }

        let headers = self.headers.iter().filter(|(name, _)| is_mark_header(name));
        Some(Self { headers: headers.cloned().collect(), ..bare_mark() })
    }
}

impl MessageCleaner {
    /// Creates a cleaner that rejects a row if it is longer than `max_value_bytes` after the rules.
    pub fn new(cleaner: Cleaner, max_value_bytes: usize) -> Self {
        Self {
            columns: ColumnsHeader::new(&cleaner),
            expected_fields: cleaner.expected_fields(),
            cleaner,
            max_value_bytes,
        }
    }

    /// Returns the rules.
    pub fn cleaner_mut(&mut self) -> &mut Cleaner {
        &mut self.cleaner
    }

    /// Cleans a message. Call [`Self::check_fields`] before the output is written.
    pub fn clean(&mut self, message: &InputMessage) -> CleanedMessage {
        let marks = message.marks();
        self.cleaner
            .set_origin(Origin { partition: message.partition, offset: message.offset }, marks.as_ref());

        let columns_header = message.header(SourceColumns::HEADER);
        if columns_header.is_some() {
            self.cleaner.expect_table_rows();
        }
        let columns = columns_header.and_then(|header| self.columns.rewrite(header, RuleScope::Row));

        let (outcome, mut output) = if Marks::is_bare(message.key, message.value) {
            (Outcome::BareMark, Some(bare_mark()))
        } else {
            match self.apply_rules(message) {
                Ok(Some(cleaned)) => (Outcome::Passed, Some(cleaned)),
                Ok(None) => (Outcome::Filtered, None),
                Err(violation) => (Outcome::Rejected(violation), None),
            }
        };

        if output.is_none()
            && marks.is_some_and(|marks| self.columns.needs_bare_mark(&marks, columns.as_deref()))
        {
            output = Some(bare_mark());
        }

        if let Some(OutputMessage { headers, .. }) = &mut output {
            self.columns.set_written(columns.as_deref());
            if let Some(position) = message.header(Marks::HEADER) {
                headers.push((Marks::HEADER.to_vec(), Some(position.to_vec())));
            }
            if columns.is_some() {
                headers.push((SourceColumns::HEADER.to_vec(), columns));
            }
        }
        CleanedMessage { outcome, output }
    }

    /// Makes `dedupe` remember a message that an earlier run has written.
    pub fn replay(&mut self, message: &InputMessage) {
        let origin = Origin { partition: message.partition, offset: message.offset };
        self.cleaner.set_origin(origin, message.marks().as_ref());
        if Marks::is_bare(message.key, message.value) {
            return;
        }

        // `purge` let the row pass when it was written, whatever its age is by now.
        let now = std::mem::replace(&mut self.cleaner.now, DateTime::MIN);
        _ = self.apply_rules(message);
        self.cleaner.now = now;
        self.take_key_rejects();
    }

    /// Returns for each partition the offset of the oldest message whose key `dedupe` remembers.
    pub fn oldest_remembered_offsets(&self) -> BTreeMap<i32, i64> {
        self.cleaner.oldest_remembered_offsets()
    }

    /// Learns from a message which columns the keys of tombstones consist of. Returns false if it has no row.
    pub fn learn_key(&mut self, message: &InputMessage) -> bool {
        let Some(value) = message.value else { return false };
        let line = key_and_headers(message.key, message.headers.iter().copied());
        let Ok(record) = Row::parse(&line) else { return false };
        let Ok(row) = Row::parse(value) else { return false };

        self.cleaner.learn_key(&record, &row);
        // A snapshot starts with a truncate, which has no key.
        message::change::read(value).is_none_or(|change| change.row().is_some())
    }

    /// Checks that the messages so far have the fields that the rules are meant for.
    ///
    /// # Errors
    /// Fails if a field seems to be misspelt, or a mask to miss it.
    pub fn check_fields(&mut self, context: &str) -> fault::Result<()> {
        self.expected_fields.check_sample().context(context)?;
        self.cleaner.require_masks_matched(context)?;
        self.cleaner.collect_warnings();
        Ok(())
    }

    /// Returns the number of messages that were rejected for their key since the last call, and the last reason.
    pub fn take_key_rejects(&mut self) -> Option<(u64, String)> {
        self.cleaner.key_guard.as_mut()?.rejected.take()
    }

    /// Ends the run, with a warning for each field that no row had.
    pub fn finish(&mut self) {
        for (rule, field) in self.expected_fields.missing_fields() {
            self.cleaner.warn(Warning::missing_field(rule, field));
        }
    }

    /// Returns a message as the reject topic gets it. It has no marks, which would start a snapshot wherever it is sent
    /// from there.
    pub fn rejected_message(&self, message: &InputMessage) -> OutputMessage {
        let has_masks = self.cleaner.has_masks();
        let mut headers = Vec::new();
        for (name, value) in &message.headers {
            let is_safe = !has_masks || *name == WindowProgress::HEADER;
            if is_safe && *name != Marks::HEADER {
                headers.push((name.to_vec(), value.map(<[u8]>::to_vec)));
            }
        }

        let key = if has_masks { None } else { message.key.map(<[u8]>::to_vec) };
        OutputMessage { key, value: message.value.map(<[u8]>::to_vec), headers }
    }

    /// Returns the message without its marks; `None` if it is filtered.
    fn apply_rules(&mut self, message: &InputMessage) -> Result<Option<OutputMessage>, Violation> {
        let mut row = None;
        if let Some(value) = message.value {
            self.expected_fields.observe_row(value);
            // The parser's message quotes the input.
            row = Some(
                Row::parse(value).map_err(|_| Violation::in_row("not a JSON object with unique names"))?,
            );
        }

        let headers = message.headers.iter().copied().filter(|(name, _)| self.is_cleaned_header(name));
        let line = key_and_headers(message.key, headers);
        let mut record = Row::parse(&line)?;
        if self.cleaner.clean_message(&mut record, row.as_mut())? == Verdict::Filtered {
            return Ok(None);
        }

        let value = row.map(|row| row.json().into_bytes());
        if value.as_ref().is_some_and(|json| json.len() > self.max_value_bytes) {
            return Err(Violation::in_row("too large for the topic's max.message.bytes"));
        }

        let line = record.json();
        let cleaned = message::read(line.as_bytes()).map_err(|error| Violation::in_row(error.to_string()))?;
        let headers =
            cleaned.headers.into_iter().map(|(name, value)| (name.into_owned(), value.map(Cow::into_owned)));
        Ok(Some(OutputMessage { key: cleaned.key.map(Cow::into_owned), value, headers: headers.collect() }))
    }

    /// Whether a header goes through the rules to the output.
    fn is_cleaned_header(&self, name: &[u8]) -> bool {
        if is_mark_header(name) {
            return false;
        }
        // Any other header may have a masked value in a form that the rules do not recognize.
        let is_known =
            name == WindowProgress::HEADER || KEY_HEADERS.iter().any(|header| header.as_bytes() == name);
        is_known || !self.cleaner.has_masks()
    }
}

fn is_mark_header(name: &[u8]) -> bool {
    name == Marks::HEADER || name == SourceColumns::HEADER
}

fn bare_mark() -> OutputMessage {
    OutputMessage { key: Some(Marks::BARE_KEY.to_vec()), value: None, headers: Vec::new() }
}

/// Returns a message without its value as a record.
fn key_and_headers<'a>(
    key: Option<&[u8]>,
    headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
) -> Vec<u8> {
    let mut line = Vec::new();
    message::Writer::default().write(&message::MessageRef { key, ..Default::default() }, headers, &mut line);
    line
}
