//! The JSON scanner: validates a line and extracts the selected fields in a single pass.

mod error;
mod learn;
mod shapes;
mod tokens;

pub use error::{ScanError, ScanErrorKind};

use crate::fields::PathNode;
use crate::value::{RawString, Value};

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
        match simdutf8::compat::from_utf8(line) {
            Ok(text) => Ok(Self { text, bytes: line, pos: 0, error_kind: ScanErrorKind::UnexpectedEnd }),
            Err(error) => Err(ScanError { column: error.valid_up_to() + 1, kind: ScanErrorKind::NotUtf8 }),
        }
    }

    pub(crate) fn from_text(text: &'a str) -> Self {
        Self { text, bytes: text.as_bytes(), pos: 0, error_kind: ScanErrorKind::UnexpectedEnd }
    }

    pub(crate) fn scan_line(mut self, root: &PathNode, slots: &mut [Value<'a>]) -> Result<(), ScanError> {
        self.scan_root(root, slots)
            .map_err(|ScanFailed| ScanError { column: self.pos + 1, kind: self.error_kind })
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

        loop {
            self.scan_field(node, level, slots)?;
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
        // A duplicate key replaces the earlier value.
        node.for_each_slot(&mut |slot| slots[slot] = Value::Missing);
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
}

#[cfg(test)]
mod tests;
