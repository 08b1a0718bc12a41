//! Validates the bytes between two values, and adds them to the cache of shapes.

use super::{MAX_DEPTH, Scanner};
use crate::fields::PathNode;
use crate::shape::{Edge, Position, ShapeCache, UNKNOWN_KEYS, ValueKind};
use crate::value::unescape;

/// The length of the longest edge, which bounds the memory of a cache.
const MAX_EDGE_BYTES: usize = 256;
/// See [`ShapeCache::is_plain`].
const MAX_PLAIN_DEPTH: usize = 16;

impl Scanner<'_> {
    /// Adds an edge to `state` for the bytes up to the next value. Returns `None` if they are invalid or do not fit.
    #[cold]
    pub(super) fn learn_edge(mut self, root: &PathNode, cache: &mut ShapeCache, state: u32) -> Option<()> {
        let start = self.pos;
        let mut position = cache.position_to_extend(state)?;
        // An edge ends with the line at the latest, so hide all later bytes from the scanner.
        let limit = self.bytes.len().min(start + MAX_EDGE_BYTES);
        let end = memchr::memchr(b'\n', &self.bytes[start..limit]).map_or(limit, |length| start + length);
        self.bytes = &self.bytes[..end];

        let mut keys = Vec::new();
        let mut stale_slots = Vec::new();
        // After a string, the edge starts with the closing quote.
        self.pos += usize::from(position.is_in_string);

        let (kind, slot) = self.scan_to_value(root, &mut position, &mut keys, &mut stale_slots)?;
        position.is_in_string = kind == ValueKind::String;
        let is_plain = kind != ValueKind::Container && keys.iter().all(|(depth, _)| *depth < MAX_PLAIN_DEPTH);
        let mut key_bits = if is_plain { 0 } else { UNKNOWN_KEYS };
        for bit in keys.iter().map(|(depth, name)| cache.key_bit(*depth, name)) {
            key_bits |= if key_bits & bit == 0 { bit } else { UNKNOWN_KEYS };
        }

        let edge = Edge {
            slot: slot.map_or(Some(u32::MAX), |slot| slot.try_into().ok())?,
            key_bits,
            level: position.closers.len().try_into().ok()?,
            ..Edge::new(&self.bytes[start..self.pos], kind, stale_slots)
        };
        cache.add_edge(state, edge, position)
    }

    /// Scans brackets, commas and keys. Returns the kind of the value after them, and its slot; `None` if they are
    /// invalid or need the general scanner.
    ///
    /// Moves `position` along, and adds the depth and name of each key to `keys`, and the slots below it to
    /// `stale_slots`.
    fn scan_to_value(
        &mut self,
        root: &PathNode,
        position: &mut Position,
        keys: &mut Vec<(usize, String)>,
        stale_slots: &mut Vec<usize>,
    ) -> Option<(ValueKind, Option<usize>)> {
        let Position { closers, path, .. } = position;
        let mut is_first = closers.is_empty();
        if is_first {
            self.expect_object_start().ok()?;
            closers.push(b'}');
        }

        loop {
            self.skip_whitespace();
            let Some(&closer) = closers.last() else {
                let is_at_end = matches!(self.text.as_bytes().get(self.pos), None | Some(b'\n'));
                return if is_at_end { Some((ValueKind::End, None)) } else { None };
            };

            let needs_comma = !std::mem::take(&mut is_first);
            if self.consume_if(closer) {
                closers.pop();
                path.truncate(closers.len().saturating_sub(1));
                continue;
            }

            if needs_comma && !self.consume_if(b',') {
                return None;
            }

            self.skip_whitespace();
            let mut child = None;
            if closer == b'}' {
                let start = self.pos + 1;
                if !self.consume_if(b'"') {
                    return None;
                }
                self.scan_string().ok()?;
                let name = unescape(&self.text[start..self.pos - 1]);
                self.expect_colon().ok()?;
                // A key can be selected only if `path` leads from the root all the way to this object.
                if path.len() + 1 == closers.len() {
                    let node = path.iter().fold(root, |node, index| &node.children[*index]);
                    child = node.children.iter().enumerate().find(|(_, child)| child.name == name);
                }
                keys.push((closers.len(), name));
            }

            let node = child.map(|(_, node)| node);
            for child in node.iter().flat_map(|node| &node.children) {
                child.for_each_slot(&mut |slot| stale_slots.push(slot));
            }

            let slot = node.and_then(|node| node.slot);
            let first_byte = self.peek()?;
            if !matches!(first_byte, b'{' | b'[') {
                return Some((
                    if self.consume_if(b'"') { ValueKind::String } else { ValueKind::Scalar },
                    slot,
                ));
            }

            if closers.len() >= MAX_DEPTH as usize {
                return None;
            }
            if slot.is_some() {
                // Only the general scanner selects both an object and its fields.
                return if node?.children.is_empty() { Some((ValueKind::Container, slot)) } else { None };
            }
            if first_byte == b'{' {
                path.extend(child.map(|(index, _)| index));
            }

            closers.push(if first_byte == b'{' { b'}' } else { b']' });
            self.pos += 1;
            is_first = true;
        }
    }
}
