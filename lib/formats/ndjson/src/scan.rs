//! The JSON scanner: validates a line and extracts the selected fields in a single pass.

use crate::fields::PathNode;
use crate::shape::{Literal, Shape, ShapeStep};
use crate::simd::{CHUNK_BYTES, load_chunk, non_digit_mask, special_mask};
use crate::value::{RawString, Value};

/// The error for a line that is not a valid JSON object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("column {column}: {kind}")]
pub struct ScanError {
    /// The byte position in the line, starting at 1.
    pub column: usize,
    /// The syntax problem that the scanner found at `column`.
    pub kind: ScanErrorKind,
}

/// The syntax problem that makes a line invalid as a JSON object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScanErrorKind {
    /// The line is not valid UTF-8.
    #[error("not UTF-8")]
    NotUtf8,
    /// The top-level value is not an object.
    #[error("not an object")]
    NotAnObject,
    /// The line ends too early.
    #[error("the line is cut off")]
    UnexpectedEnd,
    /// Text follows the object.
    #[error("extra text after the object")]
    TrailingText,
    /// A quoted key was expected.
    #[error("expected a name in quotes")]
    ExpectedKey,
    /// A colon was expected after a key.
    #[error("expected a colon")]
    ExpectedColon,
    /// A comma or the end of the object was expected.
    #[error("expected a comma or the end of the object")]
    ExpectedCommaInObject,
    /// A comma or the end of the array was expected.
    #[error("expected a comma or the end of the list")]
    ExpectedCommaInArray,
    /// A JSON value was expected.
    #[error("not a JSON value")]
    ExpectedValue,
    /// A digit was expected in a number.
    #[error("expected a digit")]
    ExpectedDigit,
    /// A number exceeds the range of `f64`.
    #[error("a number out of range")]
    NumberOutOfRange,
    /// A string contains an unescaped control character.
    #[error("a control character in a string")]
    ControlCharacter,
    /// A string contains an invalid escape sequence.
    #[error("invalid escape")]
    InvalidEscape,
    /// A string contains an unpaired UTF-16 surrogate.
    #[error("half a surrogate pair")]
    LoneSurrogate,
    /// Values are nested more than 127 levels deep.
    #[error("nested more than 127 levels deep")]
    TooDeep,
}

/// The path node for an object in which no field is selected.
static UNSELECTED_NODE: PathNode = PathNode::EMPTY;

/// The nesting limit, the same as in `serde_json`.
const MAX_DEPTH: u32 = 127;

/// A cursor over one line of JSON.
pub(crate) struct Scanner<'a> {
    text: &'a str,
    bytes: &'a [u8],
    pos: usize,
    error_kind: ScanErrorKind,
}

/// Calls `visit` with the key and value of each top-level field, in order. Keys may repeat.
///
/// # Errors
/// Fails if the line is not exactly one JSON object. The caller must then discard the visited fields.
#[inline]
pub fn for_each_field<'a>(
    line: &'a [u8],
    mut visit: impl FnMut(RawString<'a>, Value<'a>),
) -> Result<(), ScanError> {
    let mut scanner = Scanner::new(line)?;
    scanner
        .visit_fields(&mut visit)
        .map_err(|ScanFailed| ScanError { column: scanner.pos + 1, kind: scanner.error_kind })
}

/// Parses a JSON array into its items.
///
/// # Errors
/// Fails if the text is not exactly one array.
pub fn array_items(array: &str) -> Result<Vec<Value<'_>>, ScanError> {
    let mut scanner = Scanner::from_text(array);
    let mut items = Vec::new();
    scanner
        .scan_items(&mut items)
        .map_err(|ScanFailed| ScanError { column: scanner.pos + 1, kind: scanner.error_kind })?;
    Ok(items)
}

/// Signals that the scan failed at `pos` with `error_kind`. It carries no data, so that the result of every
/// step fits in a register.
struct ScanFailed;

impl<'a> Scanner<'a> {
    pub(crate) fn new(line: &'a [u8]) -> Result<Self, ScanError> {
        match std::str::from_utf8(line) {
            Ok(text) => Ok(Self { text, bytes: line, pos: 0, error_kind: ScanErrorKind::UnexpectedEnd }),
            Err(error) => Err(ScanError { column: error.valid_up_to() + 1, kind: ScanErrorKind::NotUtf8 }),
        }
    }

    pub(crate) fn from_text(text: &'a str) -> Self {
        Self { text, bytes: text.as_bytes(), pos: 0, error_kind: ScanErrorKind::UnexpectedEnd }
    }

    pub(crate) fn scan_line(self, root: &PathNode, slots: &mut [Value<'a>]) -> Result<(), ScanError> {
        self.scan_from(0, root, slots)
    }

    fn scan_root(&mut self, root: &PathNode, slots: &mut [Value<'a>]) -> Result<(), ScanFailed> {
        self.expect_object_start()?;
        self.scan_object(root, 1, slots)?;
        self.expect_end()
    }

    /// Consumes the opening brace of the top-level object.
    fn expect_object_start(&mut self) -> Result<(), ScanFailed> {
        self.skip_whitespace();
        match self.peek() {
            Some(b'{') => {
                self.pos += 1;
                Ok(())
            }
            Some(_) => self.fail(ScanErrorKind::NotAnObject),
            None => self.fail(ScanErrorKind::UnexpectedEnd),
        }
    }

    /// Checks that only whitespace remains.
    fn expect_end(&mut self) -> Result<(), ScanFailed> {
        self.skip_whitespace();
        if self.pos < self.bytes.len() { self.fail(ScanErrorKind::TrailingText) } else { Ok(()) }
    }

    /// Matches the first line of the text against a cached shape, filling `slots` along the way. Returns `Ok`
    /// with the line's length if all of it matches, otherwise `Err` with the end offset of the last top-level
    /// field that matched.
    #[inline]
    pub(crate) fn match_shape(&mut self, shape: &Shape, slots: &mut [Value<'a>]) -> Result<usize, usize> {
        let (text, bytes) = (self.text, self.bytes);
        let (mut pos, mut matched_len) = (0, 0);
        for step in &shape.steps {
            if !step.prefix.is_prefix_of(&bytes[pos..]) {
                return Err(matched_len);
            }
            let start = pos + step.prefix.len();
            if let Some(end) = simple_value_end(bytes, start) {
                if let Some(target) = slots.get_mut(step.slot) {
                    *target = simple_value(&text[start..end]);
                }
                pos = end;
            } else {
                self.pos = start;
                if !self.match_step_value(step, slots) {
                    return Err(matched_len);
                }
                pos = self.pos;
            }
            if step.level == 1 {
                matched_len = pos;
            }
        }
        let unread_bytes = &bytes[pos..];
        if shape.suffix.is_prefix_of(unread_bytes) || shape.suffix.equals_without_last_byte(unread_bytes) {
            Ok(pos + shape.suffix.len() - 1)
        } else {
            Err(matched_len)
        }
    }

    /// Matches an object whose keys are some of `keys`, in their order, and passes each key's value to `visit`.
    #[inline]
    pub(crate) fn match_keys(
        mut self,
        keys: &[Literal],
        mut visit: impl FnMut(usize, Value<'a>) -> bool,
    ) -> bool {
        let (text, bytes) = (self.text, self.bytes);
        let skip_space = |pos: usize| pos + usize::from(bytes.get(pos) == Some(&b' '));
        let (mut pos, mut is_closed) = (1, false);
        if bytes.first() != Some(&b'{') {
            return false;
        }
        for (index, key) in keys.iter().enumerate() {
            let mut value = Value::Missing;
            if !is_closed && key.is_prefix_of(&bytes[pos..]) {
                let start = skip_space(pos + key.len());
                if let Some(end) = simple_value_end(bytes, start) {
                    (value, pos) = (simple_value(&text[start..end]), end);
                } else {
                    self.pos = start;
                    let Ok(scanned_value) = self.scan_value(1) else { return false };
                    (value, pos) = (scanned_value, self.pos);
                }
                match bytes.get(pos) {
                    Some(b',') => pos = skip_space(pos + 1),
                    Some(b'}') => is_closed = true,
                    _ => return false,
                }
            }
            if !visit(index, value) {
                return false;
            }
        }
        is_closed && matches!(bytes[pos + 1..], [] | [b'\r'])
    }

    /// Scans a value that the fast path cannot handle. Returns whether the line still matches the shape.
    fn match_step_value(&mut self, step: &ShapeStep, slots: &mut [Value<'a>]) -> bool {
        let start = self.pos;
        let first_byte = self.peek();
        if first_byte == Some(b'{') {
            return false;
        }
        let scan_result = match slots.get_mut(step.slot) {
            None => self.skip_value(step.level),
            Some(target) => self.scan_value(step.level).map(|value| *target = value),
        };
        // Skipping an array treats a newline as whitespace, so it may have run into the next line.
        let crosses_newline =
            || first_byte == Some(b'[') && memchr::memchr(b'\n', &self.bytes[start..self.pos]).is_some();
        scan_result.is_ok() && !crosses_newline()
    }

    /// Scans the rest of a line whose first `matched_len` bytes are already processed.
    pub(crate) fn scan_from(
        mut self,
        matched_len: usize,
        root: &PathNode,
        slots: &mut [Value<'a>],
    ) -> Result<(), ScanError> {
        let mut scan_rest = || {
            if matched_len == 0 {
                return self.scan_root(root, slots);
            }
            self.pos = matched_len;
            self.scan_remaining_fields(root, 1, slots)?;
            self.expect_end()
        };
        scan_rest().map_err(|ScanFailed| ScanError { column: self.pos + 1, kind: self.error_kind })
    }

    /// Derives the shape of a line. Unselected values that `other_line` has too become part of it. Returns
    /// `None` if a selected field is an object or occurs twice.
    pub(crate) fn learn_shape(mut self, root: &PathNode, other_line: &str) -> Option<Shape> {
        let mut shape = Shape::default();
        self.expect_object_start().ok()?;
        let end = self.learn_object_shape(root, 1, 0, other_line, &mut shape)?;
        self.expect_end().ok()?;
        shape.suffix = Literal::new(&[&self.bytes[end..], b"\n"].concat());
        Some(shape)
    }

    /// Adds an object to `shape`, starting after its opening brace. `prev_end` is the end offset of the
    /// previous value; returns the end offset of the last value.
    fn learn_object_shape(
        &mut self,
        node: &PathNode,
        level: u32,
        mut prev_end: usize,
        other_line: &str,
        shape: &mut Shape,
    ) -> Option<usize> {
        let mut visited_nodes: Vec<*const PathNode> = Vec::new();
        self.skip_whitespace();
        if self.consume_if(b'}') {
            return Some(prev_end);
        }
        loop {
            if !self.consume_if(b'"') {
                return None;
            }
            let start = self.pos;
            let has_escapes = self.scan_string().ok()?;
            let child = node.child(&self.text[start..self.pos - 1], has_escapes);
            self.expect_colon().ok()?;
            if let Some(child) = child {
                if visited_nodes.contains(&std::ptr::from_ref(child)) {
                    return None;
                }
                visited_nodes.push(child);
            }
            let slot = child.and_then(|child| child.slot);
            if self.peek() == Some(b'{') {
                if slot.is_some() || level == MAX_DEPTH {
                    return None;
                }
                self.pos += 1;
                let child = child.unwrap_or(&UNSELECTED_NODE);
                prev_end = self.learn_object_shape(child, level + 1, prev_end, other_line, shape)?;
            } else {
                let prefix = &self.bytes[prev_end..self.pos];
                self.skip_value(level).ok()?;
                // The field includes the byte after its value, so that 1 differs from 10.
                if slot.is_some() || !other_line.contains(self.text.get(start - 1..=self.pos)?) {
                    let (prefix, slot) = (Literal::new(prefix), slot.unwrap_or(usize::MAX));
                    shape.steps.push(ShapeStep { prefix, slot, level });
                    prev_end = self.pos;
                }
            }
            self.skip_whitespace();
            match self.peek()? {
                b',' => self.pos += 1,
                b'}' => {
                    self.pos += 1;
                    return Some(prev_end);
                }
                _ => return None,
            }
            self.skip_whitespace();
        }
    }

    /// Scans an object that may contain selected fields, starting after its opening brace.
    fn scan_object(
        &mut self,
        node: &PathNode,
        level: u32,
        slots: &mut [Value<'a>],
    ) -> Result<(), ScanFailed> {
        self.skip_whitespace();
        if self.consume_if(b'}') {
            return Ok(());
        }
        self.scan_field(node, level, slots)?;
        self.scan_remaining_fields(node, level, slots)
    }

    /// Scans the rest of an object, starting after one of its fields.
    fn scan_remaining_fields(
        &mut self,
        node: &PathNode,
        level: u32,
        slots: &mut [Value<'a>],
    ) -> Result<(), ScanFailed> {
        loop {
            self.skip_whitespace();
            match self.peek() {
                Some(b',') => self.pos += 1,
                Some(b'}') => {
                    self.pos += 1;
                    return Ok(());
                }
                _ => return self.fail_expected(ScanErrorKind::ExpectedCommaInObject),
            }
            self.skip_whitespace();
            self.scan_field(node, level, slots)?;
        }
    }

    #[inline]
    fn scan_field(&mut self, node: &PathNode, level: u32, slots: &mut [Value<'a>]) -> Result<(), ScanFailed> {
        if !self.consume_if(b'"') {
            return self.fail_expected(ScanErrorKind::ExpectedKey);
        }
        let start = self.pos;
        let has_escapes = self.scan_string()?;
        let name = &self.text[start..self.pos - 1];
        self.expect_colon()?;
        match node.child(name, has_escapes) {
            None => self.skip_value(level),
            Some(child) => self.scan_selected(child, level, slots),
        }
    }

    /// Skips an unselected key and its colon.
    #[inline]
    fn skip_key(&mut self) -> Result<(), ScanFailed> {
        if !self.consume_if(b'"') {
            return self.fail_expected(ScanErrorKind::ExpectedKey);
        }
        self.scan_string()?;
        self.expect_colon()
    }

    /// Consumes a colon and the whitespace around it.
    #[inline]
    fn expect_colon(&mut self) -> Result<(), ScanFailed> {
        self.skip_whitespace();
        if !self.consume_if(b':') {
            return self.fail_expected(ScanErrorKind::ExpectedColon);
        }
        self.skip_whitespace();
        Ok(())
    }

    fn scan_selected(
        &mut self,
        node: &PathNode,
        level: u32,
        slots: &mut [Value<'a>],
    ) -> Result<(), ScanFailed> {
        node.clear_slots(slots);
        let start = self.pos;
        let value = if self.peek() == Some(b'{') && !node.children.is_empty() {
            if level == MAX_DEPTH {
                return self.fail(ScanErrorKind::TooDeep);
            }
            self.pos += 1;
            self.scan_object(node, level + 1, slots)?;
            Value::Object(&self.text[start..self.pos])
        } else {
            self.scan_value(level)?
        };
        if let Some(slot) = node.slot {
            slots[slot] = value;
        }
        Ok(())
    }

    /// Scans and returns a complete value.
    #[inline]
    fn scan_value(&mut self, level: u32) -> Result<Value<'a>, ScanFailed> {
        let start = self.pos;
        if self.consume_if(b'"') {
            let has_escapes = self.scan_string()?;
            return Ok(Value::Text(RawString { quoted: &self.text[start..self.pos], has_escapes }));
        }
        let first_byte = self.peek();
        self.skip_value(level)?;
        let raw_value = &self.text[start..self.pos];
        Ok(match first_byte {
            Some(b'{') => Value::Object(raw_value),
            Some(b'[') => Value::Array(raw_value),
            Some(b't') => Value::Bool(true),
            Some(b'f') => Value::Bool(false),
            Some(b'n') => Value::Null,
            _ => Value::Number(raw_value),
        })
    }

    /// Calls `visit` for each field of the top-level object.
    fn visit_fields(&mut self, visit: &mut impl FnMut(RawString<'a>, Value<'a>)) -> Result<(), ScanFailed> {
        self.expect_object_start()?;
        self.skip_whitespace();
        if !self.consume_if(b'}') {
            loop {
                let start = self.pos;
                if !self.consume_if(b'"') {
                    return self.fail_expected(ScanErrorKind::ExpectedKey);
                }
                let has_escapes = self.scan_string()?;
                let name = RawString { quoted: &self.text[start..self.pos], has_escapes };
                self.expect_colon()?;
                visit(name, self.scan_value(1)?);
                self.skip_whitespace();
                match self.peek() {
                    Some(b',') => self.pos += 1,
                    Some(b'}') => {
                        self.pos += 1;
                        break;
                    }
                    _ => return self.fail_expected(ScanErrorKind::ExpectedCommaInObject),
                }
                self.skip_whitespace();
            }
        }
        self.expect_end()
    }

    /// Scans text that is exactly one array and collects its items.
    fn scan_items(&mut self, items: &mut Vec<Value<'a>>) -> Result<(), ScanFailed> {
        self.skip_whitespace();
        if !self.consume_if(b'[') {
            return self.fail_expected(ScanErrorKind::ExpectedValue);
        }
        self.skip_whitespace();
        if !self.consume_if(b']') {
            loop {
                items.push(self.scan_value(1)?);
                self.skip_whitespace();
                if self.consume_if(b']') {
                    break;
                }
                if !self.consume_if(b',') {
                    return self.fail_expected(ScanErrorKind::ExpectedCommaInArray);
                }
                self.skip_whitespace();
            }
        }
        self.expect_end()
    }

    /// Validates and skips a value. Nested containers are tracked in a bit stack, without recursion.
    #[inline]
    fn skip_value(&mut self, level: u32) -> Result<(), ScanFailed> {
        match self.peek() {
            Some(b'{' | b'[') => self.skip_container(level),
            Some(first) => self.skip_scalar(first),
            None => self.fail(ScanErrorKind::UnexpectedEnd),
        }
    }

    fn skip_container(&mut self, level: u32) -> Result<(), ScanFailed> {
        // A bit stack of the open containers, the innermost in the lowest bit: 1 is an object, 0 an array.
        let mut container_stack = 0_u128;
        let mut depth = 0;
        loop {
            // At the start of a value.
            let Some(first_byte) = self.peek() else { return self.fail(ScanErrorKind::UnexpectedEnd) };
            if first_byte == b'{' || first_byte == b'[' {
                if level + depth == MAX_DEPTH {
                    return self.fail(ScanErrorKind::TooDeep);
                }
                self.pos += 1;
                depth += 1;
                container_stack = container_stack << 1 | u128::from(first_byte == b'{');
                self.skip_whitespace();
                if !self.consume_if(if first_byte == b'{' { b'}' } else { b']' }) {
                    if first_byte == b'{' {
                        self.skip_key()?;
                    }
                    continue;
                }
                container_stack >>= 1;
                depth -= 1;
            } else {
                self.skip_scalar(first_byte)?;
            }
            // At the end of a value.
            loop {
                if depth == 0 {
                    return Ok(());
                }
                self.skip_whitespace();
                let is_object = container_stack & 1 == 1;
                if self.consume_if(b',') {
                    self.skip_whitespace();
                    if is_object {
                        self.skip_key()?;
                    }
                    break;
                }
                if !self.consume_if(if is_object { b'}' } else { b']' }) {
                    return self.fail_expected(if is_object {
                        ScanErrorKind::ExpectedCommaInObject
                    } else {
                        ScanErrorKind::ExpectedCommaInArray
                    });
                }
                container_stack >>= 1;
                depth -= 1;
            }
        }
    }

    #[inline]
    fn skip_scalar(&mut self, first: u8) -> Result<(), ScanFailed> {
        match first {
            b'"' => {
                self.pos += 1;
                self.scan_string().map(|_| ())
            }
            b'-' | b'0'..=b'9' => self.skip_number(),
            b't' => self.expect_keyword("true"),
            b'f' => self.expect_keyword("false"),
            b'n' => self.expect_keyword("null"),
            _ => self.fail(ScanErrorKind::ExpectedValue),
        }
    }

    #[inline]
    fn expect_keyword(&mut self, keyword: &str) -> Result<(), ScanFailed> {
        if self.bytes[self.pos..].starts_with(keyword.as_bytes()) {
            self.pos += keyword.len();
            return Ok(());
        }
        for expected in keyword.bytes() {
            if !self.consume_if(expected) {
                return self.fail_expected(ScanErrorKind::ExpectedValue);
            }
        }
        Ok(())
    }

    #[inline]
    fn skip_number(&mut self) -> Result<(), ScanFailed> {
        let start = self.pos;
        if self.peek() == Some(b'-') {
            self.pos += 1;
        }
        if self.peek() == Some(b'0') {
            self.pos += 1;
        } else {
            self.skip_digits()?;
        }
        if self.peek() == Some(b'.') {
            self.pos += 1;
            self.skip_digits()?;
        }
        let has_exponent = matches!(self.peek(), Some(b'e' | b'E'));
        if has_exponent {
            self.pos += 1;
            let _sign = self.consume_if(b'+') || self.consume_if(b'-');
            self.skip_digits()?;
        }
        if has_exponent || self.pos - start > 300 { self.check_number_range(start) } else { Ok(()) }
    }

    /// Rejects a number beyond the range of `f64` (1.8e308), as `serde_json` does. `serde_json` also rejects
    /// the last few values below that limit if they are written without an exponent.
    #[cold]
    fn check_number_range(&mut self, start: usize) -> Result<(), ScanFailed> {
        if self.text[start..self.pos].parse::<f64>().is_ok_and(f64::is_finite) {
            return Ok(());
        }
        self.pos = start;
        self.fail(ScanErrorKind::NumberOutOfRange)
    }

    #[inline]
    fn skip_digits(&mut self) -> Result<(), ScanFailed> {
        let start = self.pos;
        while let Some(word) = self.peek_word() {
            let digit_count = leading_digits(word);
            self.pos += digit_count;
            if digit_count < 8 {
                return if self.pos == start {
                    self.fail_expected(ScanErrorKind::ExpectedDigit)
                } else {
                    Ok(())
                };
            }
        }
        while self.peek().is_some_and(|byte| byte.is_ascii_digit()) {
            self.pos += 1;
        }
        if self.pos == start { self.fail_expected(ScanErrorKind::ExpectedDigit) } else { Ok(()) }
    }

    /// Scans a string from after its opening quote to after its closing quote. Returns whether it has
    /// escapes.
    #[inline]
    fn scan_string(&mut self) -> Result<bool, ScanFailed> {
        self.skip_plain_bytes();
        if self.consume_if(b'"') { Ok(false) } else { self.scan_string_slow() }
    }

    /// Scans the rest of a string on the slow path, which handles escapes and errors.
    fn scan_string_slow(&mut self) -> Result<bool, ScanFailed> {
        let mut has_escapes = false;
        loop {
            match self.peek() {
                Some(b'"') => {
                    self.pos += 1;
                    return Ok(has_escapes);
                }
                Some(b'\\') => {
                    has_escapes = true;
                    self.skip_escape()?;
                }
                Some(0..=0x1f) => return self.fail(ScanErrorKind::ControlCharacter),
                Some(_) => self.pos += 1,
                None => return self.fail(ScanErrorKind::UnexpectedEnd),
            }
            self.skip_plain_bytes();
        }
    }

    /// Skips ordinary string bytes, sixteen at a time. May stop early within the last seven bytes of the text.
    #[inline]
    fn skip_plain_bytes(&mut self) {
        while let Some(chunk) = load_chunk(self.bytes, self.pos) {
            let mask = special_mask(chunk);
            if mask != 0 {
                self.pos += mask.trailing_zeros() as usize;
                return;
            }
            self.pos += CHUNK_BYTES;
        }
        if let Some(word) = self.peek_word() {
            let mask = special_byte_mask(word);
            if mask != 0 {
                self.pos += (mask.trailing_zeros() / 8) as usize;
                return;
            }
            self.pos += 8;
        }
    }

    /// Validates an escape sequence, starting at its backslash.
    fn skip_escape(&mut self) -> Result<(), ScanFailed> {
        let start = self.pos;
        self.pos += 1;
        match self.peek() {
            Some(b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't') => self.pos += 1,
            Some(b'u') => {
                self.pos += 1;
                let code_unit = self.scan_hex4()?;
                let is_valid = match code_unit {
                    0xd800..=0xdbff => {
                        self.consume_if(b'\\')
                            && self.consume_if(b'u')
                            && (0xdc00..=0xdfff).contains(&self.scan_hex4()?)
                    }
                    0xdc00..=0xdfff => false,
                    _ => true,
                };
                if !is_valid {
                    self.pos = start;
                    return self.fail(ScanErrorKind::LoneSurrogate);
                }
            }
            _ => return self.fail_expected(ScanErrorKind::InvalidEscape),
        }
        Ok(())
    }

    fn scan_hex4(&mut self) -> Result<u32, ScanFailed> {
        let mut code_unit = 0;
        for _ in 0..4 {
            let Some(digit) = self.peek().and_then(|byte| char::from(byte).to_digit(16)) else {
                return self.fail_expected(ScanErrorKind::InvalidEscape);
            };
            code_unit = code_unit << 4 | digit;
            self.pos += 1;
        }
        Ok(code_unit)
    }

    #[inline]
    fn skip_whitespace(&mut self) {
        // Fast path: most lines have no whitespace between tokens.
        if self.peek().is_some_and(|byte| byte > b' ') {
            return;
        }
        while let Some(b' ' | b'\t' | b'\r' | b'\n') = self.peek() {
            self.pos += 1;
        }
    }

    #[inline]
    fn peek_word(&self) -> Option<u64> {
        load_word(self.bytes, self.pos)
    }

    #[inline]
    fn peek(&self) -> Option<u8> {
        self.bytes.get(self.pos).copied()
    }

    /// Consumes the next byte if it equals `byte`, and returns whether it did.
    #[inline]
    fn consume_if(&mut self, byte: u8) -> bool {
        let is_match = self.peek() == Some(byte);
        self.pos += usize::from(is_match);
        is_match
    }

    /// Fails with `kind`, or with `UnexpectedEnd` if the scanner is at the end of the line.
    #[cold]
    fn fail_expected<T>(&mut self, kind: ScanErrorKind) -> Result<T, ScanFailed> {
        self.fail(if self.pos < self.bytes.len() { kind } else { ScanErrorKind::UnexpectedEnd })
    }

    #[cold]
    fn fail<T>(&mut self, kind: ScanErrorKind) -> Result<T, ScanFailed> {
        self.error_kind = kind;
        Err(ScanFailed)
    }
}

/// Returns the end offset of the most common kinds of value: a string without escapes, a short number without
/// exponent, or a keyword. `None` only means that the caller must use the general scanner.
#[inline]
fn simple_value_end(bytes: &[u8], start: usize) -> Option<usize> {
    let chunk = load_chunk(bytes, start)?;
    if chunk[0] == b'"' {
        let (mut pos, mut mask) = (start, special_mask(chunk) & !1);
        while mask == 0 {
            pos += CHUNK_BYTES;
            mask = special_mask(load_chunk(bytes, pos)?);
        }
        pos += mask.trailing_zeros() as usize;
        return (bytes.get(pos) == Some(&b'"')).then_some(pos + 1);
    }
    let mut mask = non_digit_mask(chunk);
    let mut first_digit = 0;
    if mask & 1 == 1 {
        match chunk {
            [b't', b'r', b'u', b'e', ..] | [b'n', b'u', b'l', b'l', ..] => return Some(start + 4),
            [b'f', b'a', b'l', b's', b'e', ..] => return Some(start + 5),
            [b'-', b'0'..=b'9', ..] => (mask, first_digit) = (mask - 1, 1),
            _ => return None,
        }
    }
    let mut length = mask.trailing_zeros() as usize;
    if chunk[first_digit] == b'0' && length > first_digit + 1 {
        return None;
    }
    if *chunk.get(length)? == b'.' {
        let point = length;
        length = (mask & (mask - 1)).trailing_zeros() as usize;
        if length == point + 1 {
            return None;
        }
    }
    (!matches!(chunk.get(length)?, b'e' | b'E')).then_some(start + length)
}

/// Returns the value of a text that [`simple_value_end`] has accepted.
#[inline]
fn simple_value(json: &str) -> Value<'_> {
    match json.as_bytes().first() {
        Some(b'"') => Value::Text(RawString { quoted: json, has_escapes: false }),
        Some(..=b'9') => Value::Number(json),
        Some(b't') => Value::Bool(true),
        Some(b'f') => Value::Bool(false),
        _ => Value::Null,
    }
}

/// Loads the eight bytes at `pos` as a little-endian word.
#[inline]
fn load_word(bytes: &[u8], pos: usize) -> Option<u64> {
    bytes.get(pos..).and_then(|rest| rest.first_chunk()).map(|chunk| u64::from_le_bytes(*chunk))
}

/// Counts the leading ASCII digits in a word of eight bytes.
#[inline]
fn leading_digits(word: u64) -> usize {
    const HIGH_BITS: u64 = 0xf0f0_f0f0_f0f0_f0f0;
    const DIGIT_NIBBLES: u64 = 0x3030_3030_3030_3030;
    // The digits 0x30 to 0x39 have the high nibble 3, also after adding 6. A carry into the next byte is
    // harmless: it comes from a non-digit, and only the first non-digit matters.
    let plus_six = word.wrapping_add(0x0606_0606_0606_0606);
    let non_digits = ((word & HIGH_BITS) ^ DIGIT_NIBBLES) | ((plus_six & HIGH_BITS) ^ DIGIT_NIBBLES);
    (non_digits.trailing_zeros() / 8) as usize
}

/// Returns the index of the first quote, backslash or control character.
#[inline]
pub(crate) fn find_special_byte(bytes: &[u8]) -> Option<usize> {
    let mut pos = 0;
    while let Some(chunk) = load_chunk(bytes, pos) {
        let mask = special_mask(chunk);
        if mask != 0 {
            return Some(pos + mask.trailing_zeros() as usize);
        }
        pos += CHUNK_BYTES;
    }
    if let Some(chunk) = bytes[pos..].first_chunk() {
        let mask = special_byte_mask(u64::from_le_bytes(*chunk));
        if mask != 0 {
            return Some(pos + (mask.trailing_zeros() / 8) as usize);
        }
        pos += 8;
    }
    if pos == bytes.len() {
        return None;
    }
    // Check the last eight bytes. The overlap is safe, because no byte before `pos` is special.
    if let Some(last_word) = bytes.last_chunk() {
        let mask = special_byte_mask(u64::from_le_bytes(*last_word));
        return (mask != 0).then(|| bytes.len() - 8 + (mask.trailing_zeros() / 8) as usize);
    }
    bytes.iter().position(|byte| *byte < 0x20 || matches!(byte, b'"' | b'\\'))
}

/// Returns a mask with the high bit set in each byte that is a quote, backslash or control character. Only
/// the lowest set bit is reliable: higher bytes may be false positives.
#[inline]
fn special_byte_mask(word: u64) -> u64 {
    const ONES: u64 = 0x0101_0101_0101_0101;
    const HIGH_BITS: u64 = 0x8080_8080_8080_8080;
    let quote = word ^ (ONES * u64::from(b'"'));
    let backslash = word ^ (ONES * u64::from(b'\\'));
    let quote = quote.wrapping_sub(ONES) & !quote;
    let backslash = backslash.wrapping_sub(ONES) & !backslash;
    let control = word.wrapping_sub(ONES * 0x20) & !word;
    (quote | backslash | control) & HIGH_BITS
}

#[cfg(test)]
mod tests;
