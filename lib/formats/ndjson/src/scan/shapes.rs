//! Learns the shape of a line, and matches later lines against it without scanning their keys.

use super::{MAX_DEPTH, ScanError, ScanFailed, Scanner, UNSELECTED_NODE};
use crate::fields::PathNode;
use crate::shape::{Literal, Shape, ShapeStep};
use crate::simd::{CHUNK_BYTES, load_chunk, non_digit_mask, special_mask};
use crate::value::{RawString, Value};

impl<'a> Scanner<'a> {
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
}

/// Returns the end offset of the most common kinds of value: a string without escapes, a short number without
/// exponent, or a keyword. `None` only means that the caller must use the general scanner.
#[inline]
pub(super) fn simple_value_end(bytes: &[u8], start: usize) -> Option<usize> {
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
pub(super) fn simple_value(json: &str) -> Value<'_> {
    match json.as_bytes().first() {
        Some(b'"') => Value::Text(RawString { quoted: json, has_escapes: false }),
        Some(..=b'9') => Value::Number(json),
        Some(b't') => Value::Bool(true),
        Some(b'f') => Value::Bool(false),
        _ => Value::Null,
    }
}
