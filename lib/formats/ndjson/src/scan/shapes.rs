//! Matches lines against known keys, without scanning these.

#![expect(clippy::inline_always, reason = "the caller selects the instructions")]

use super::Scanner;
use crate::fields::PathNode;
use crate::literal::Literal;
use crate::shape::{Edge, ShapeCache, UNKNOWN_KEYS, ValueKind};
use crate::simd::{BLOCK_BYTES, Baseline, Block, Instructions, load_chunk, non_digit_mask};
use crate::value::{RawString, Value};

impl<'a> Scanner<'a> {
    /// Matches the first line of the text against the cached shapes, which it extends, and fills `slots`. Returns the
    /// line's length; `None` if it is invalid or the cache is full.
    #[inline]
    pub(crate) fn match_shapes(
        text: &'a str,
        root: &PathNode,
        cache: &mut ShapeCache,
        slots: &mut [Value<'a>],
    ) -> Option<usize> {
        let mut walk = Walk { pos: 0, state: 0, key_union: UNKNOWN_KEYS, key_sum: UNKNOWN_KEYS };
        cache.is_plain = false;
        while !walk.follow(text, cache, slots) {
            Scanner { pos: walk.pos, ..Scanner::from_text(text) }.learn_edge(root, cache, walk.state)?;
        }
        cache.is_plain = walk.key_union == walk.key_sum;
        Some(walk.pos)
    }

    /// Matches an object whose keys are some of `keys`, in their order, and passes each key's value to `visit`.
    /// An absent key has [`Value::Missing`]. Returns false if the object does not match, or if `visit` returns false.
    #[inline]
    pub(crate) fn match_keys(
        mut self,
        keys: &[Literal],
        mut visit: impl FnMut(usize, Value<'a>) -> bool,
    ) -> bool {
        let text = self.text;
        let bytes = self.bytes;
        let skip_space = |pos: usize| pos + usize::from(bytes.get(pos) == Some(&b' '));
        let mut pos = 1;
        let mut is_closed = false;
        if bytes.first() != Some(&b'{') {
            return false;
        }

        for (index, key) in keys.iter().enumerate() {
            let mut value = Value::Missing;
            if !is_closed && key.is_prefix_of(&bytes[pos..]) {
                let start = skip_space(pos + key.len());
                if bytes.get(start) == Some(&b'"') {
                    self.pos = start + 1;
                    let Ok(has_escapes) = self.scan_string() else { return false };
                    value = Value::Text(RawString { quoted: &text[start..self.pos], has_escapes });
                    pos = self.pos;
                } else if let Some(end) = simple_scalar_end(bytes, start) {
                    value = simple_value(&text[start..end]);
                    pos = end;
                } else {
                    self.pos = start;
                    let Ok(scanned_value) = self.scan_value(1) else { return false };
                    value = scanned_value;
                    pos = self.pos;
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
}

/// The progress of one line through the state machine of a [`ShapeCache`].
#[derive(Clone, Copy)]
struct Walk {
    pos: usize,
    state: u32,
    /// The bitwise or and the sum of the `key_bits` of the edges so far. They differ once a bit has occurred twice,
    /// which means that the line may have a duplicate key.
    key_union: u64,
    key_sum: u64,
}

impl Walk {
    /// Follows edges. Returns true at the end of the line, and false in a state in which none matches.
    #[inline]
    fn follow<'a>(&mut self, text: &'a str, cache: &ShapeCache, slots: &mut [Value<'a>]) -> bool {
        #[cfg(target_arch = "x86_64")]
        if let Some(avx2) = cache.avx2 {
            return avx2.run(
                #[inline(always)]
                |avx2| self.follow_with(avx2, text, &cache.edges, slots),
            );
        }
        self.follow_with(Baseline, text, &cache.edges, slots)
    }

    #[inline(always)]
    fn follow_with<'a>(
        &mut self,
        instructions: impl Instructions,
        text: &'a str,
        edges: &[Edge],
        slots: &mut [Value<'a>],
    ) -> bool {
        let mut rest = &text.as_bytes()[self.pos..];
        let mut index = self.state;
        let mut padded = [0; BLOCK_BYTES];
        let Self { mut state, mut key_union, mut key_sum, .. } = *self;
        let mut is_done = false;
        // `index` is the next edge to try, so `continue` tries the alternative, and a match goes on to the edge's
        // target. The loop ends where there is no such edge.
        while let Some(edge) = edges.get(index as usize) {
            index = edge.alternative;
            if !edge.literal.matches_block(instructions, first_block(rest, &mut padded))
                || !edge.is_simple && !enter_edge(edge, rest, slots)
            {
                continue;
            }

            let Some(value) = rest.get(edge.literal.len()..) else { continue };
            let start = || text.len() - value.len();
            if edge.kind == ValueKind::String {
                let mut content = value;
                let (specials, quotes) = loop {
                    let block = first_block(content, &mut padded);
                    let specials = instructions.special_mask(block);
                    if specials != 0 {
                        break (specials, instructions.equal_mask(block, &[b'"'; BLOCK_BYTES]));
                    }
                    content = &content[BLOCK_BYTES..];
                };

                // The string is simple if its first special byte, the lowest bit of `specials`, is a quote. Its end is
                // then taken from `quotes`, because the processor has that mask sooner and the next edge waits for it.
                let has_escapes = quotes & specials & specials.wrapping_neg() == 0;
                rest = if has_escapes {
                    let start = text.len() - content.len() + specials.trailing_zeros() as usize;
                    let Some(end) = escaped_string_end(text, start) else { break };
                    &text.as_bytes()[end..]
                } else {
                    &content[quotes.trailing_zeros() as usize..]
                };

                if let Some(slot) = slots.get_mut(edge.slot as usize) {
                    let quoted = &text[start() - 1..=text.len() - rest.len()];
                    *slot = Value::Text(RawString { quoted, has_escapes });
                }
            } else if edge.kind == ValueKind::End {
                if !matches!(value.first(), None | Some(b'\n')) {
                    continue;
                }
                rest = value;
                is_done = true;
            } else {
                let mut length =
                    if edge.kind == ValueKind::Scalar { simple_scalar_end(value, 0) } else { None };
                if length.is_none() {
                    length = other_value_length(text, start(), edge);
                }
                let Some(length) = length else { continue };
                rest = &value[length..];
                if let Some(slot) = slots.get_mut(edge.slot as usize) {
                    *slot = simple_value(&text[start()..start() + length]);
                }
            }

            state = edge.target;
            index = edge.target;
            key_union |= edge.key_bits;
            key_sum = key_sum.wrapping_add(edge.key_bits);
        }

        *self = Self { pos: text.len() - rest.len(), state, key_union, key_sum };
        is_done
    }
}

/// Returns the first block of the bytes, filled up with zeros if they are fewer.
#[inline(always)]
fn first_block<'b>(bytes: &'b [u8], padded: &'b mut Block) -> &'b Block {
    #[cold]
    #[inline(never)]
    fn pad<'b>(bytes: &[u8], padded: &'b mut Block) -> &'b Block {
        padded.fill(0);
        padded[..bytes.len()].copy_from_slice(bytes);
        padded
    }
    bytes.first_chunk().unwrap_or_else(|| pad(bytes, padded))
}

/// Checks all of the edge's literal, and clears its stale slots.
#[cold]
#[inline(never)]
fn enter_edge(edge: &Edge, bytes: &[u8], slots: &mut [Value]) -> bool {
    let is_match = edge.literal.is_prefix_of(bytes);
    if is_match {
        for slot in &edge.stale_slots {
            slots[*slot] = Value::Missing;
        }
    }
    is_match
}

/// Returns the offset of the closing quote of the string that `start` is in.
#[cold]
#[inline(never)]
fn escaped_string_end(text: &str, start: usize) -> Option<usize> {
    let mut scanner = Scanner { pos: start, ..Scanner::from_text(text) };
    scanner.scan_string().ok().map(|_| scanner.pos - 1)
}

#[cold]
#[inline(never)]
fn other_value_length(text: &str, start: usize, edge: &Edge) -> Option<usize> {
    let mut scanner = Scanner { pos: start, ..Scanner::from_text(text) };
    match (edge.kind, scanner.peek()?) {
        (ValueKind::Container, b'{' | b'[') => {
            scanner.skip_value(edge.level.into()).ok()?;
            // To the scanner a newline is whitespace.
            if memchr::memchr(b'\n', &scanner.bytes[start..scanner.pos]).is_some() {
                return None;
            }
        }
        (ValueKind::Scalar, first) if first != b'"' => scanner.skip_scalar(first).ok()?,
        _ => return None,
    }

    Some(scanner.pos - start)
}

/// Returns the end offset of a keyword, or of a short number without exponent. `None` only means that the caller must
/// use the general scanner.
#[inline(always)]
pub(super) fn simple_scalar_end(bytes: &[u8], start: usize) -> Option<usize> {
    let chunk = load_chunk(bytes, start)?;
    let mut mask = non_digit_mask(chunk);
    let mut first_digit = 0;
    if mask & 1 == 1 {
        if !matches!(chunk, [b'-', b'0'..=b'9', ..]) {
            // No branch tells true from false, since the processor cannot predict it.
            let length = 4 * usize::from(chunk.starts_with(b"true"))
                + 4 * usize::from(chunk.starts_with(b"null"))
                + 5 * usize::from(chunk.starts_with(b"false"));
            return (length > 0).then_some(start + length);
        }
        // Clear the bit of the minus sign.
        mask -= 1;
        first_digit = 1;
    }

    let mut length = mask.trailing_zeros() as usize;
    // JSON allows no leading zero.
    if chunk[first_digit] == b'0' && length > first_digit + 1 {
        return None;
    }
    if *chunk.get(length)? == b'.' {
        let point = length;
        // The fraction ends at the next byte after the point that is not a digit.
        length = (mask & (mask - 1)).trailing_zeros() as usize;
        if length == point + 1 {
            return None;
        }
    }

    (!matches!(chunk.get(length)?, b'e' | b'E')).then_some(start + length)
}

/// Returns the value of a text that is valid JSON, and no string.
#[inline]
pub(super) fn simple_value(json: &str) -> Value<'_> {
    match json.as_bytes().first() {
        Some(..=b'9') => Value::Number(json),
        Some(b'{') => Value::Object(json),
        Some(b'[') => Value::Array(json),
        Some(b'n') => Value::Null,
        _ => Value::Bool(json.len() == "true".len()),
    }
}
