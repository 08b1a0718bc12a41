//! Caches the shapes of lines: everything except their scalar values.
//!
//! A few producers write all rows, so the bytes between two values recur, whatever fields are optional and however
//! long a list is. The cache is a state machine that has these bytes on its edges. They are validated once, when an edge
//! is learned, and then only compared.

use std::collections::HashMap;

use crate::literal::Literal;
#[cfg(target_arch = "x86_64")]
use crate::simd::Avx2;
use crate::simd::BLOCK_BYTES;

/// Ends a list of edges.
pub(crate) const NO_EDGE: u32 = u32::MAX;
/// The bit in [`Edge::key_bits`] of an edge that keeps its line from being plain (see [`ShapeCache::is_plain`]).
/// Every line starts with this bit set, so such an edge counts as a duplicate key. The bits below it stand for keys.
pub(crate) const UNKNOWN_KEYS: u64 = 1 << 47;
/// The longest list of edges that is worth searching.
const MAX_EDGES_PER_STATE: usize = 32;
/// A full cache starts over after this many misses for each edge, in case the producers have changed.
const MISSES_PER_EDGE: usize = 32;

/// The shapes of earlier lines, for [`FieldSelector::extract_first_line`](crate::FieldSelector::extract_first_line)
/// of one selector.
#[derive(Clone, Debug)]
pub struct ShapeCache {
    /// A state is the index of its first edge. Lines start in state 0.
    pub(crate) edges: Vec<Edge>,
    /// For each state, what its edges are learned from.
    origins: HashMap<u32, Origin>,
    /// The state for each origin and the bytes of the edge before that.
    states: HashMap<(Origin, Box<[u8]>), u32>,
    key_numbers: HashMap<(usize, String), usize>,
    max_edges: usize,
    miss_count: usize,
    pub(crate) is_plain: bool,
    #[cfg(target_arch = "x86_64")]
    pub(crate) avx2: Option<Avx2>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Origin {
    position: Position,
    /// The bytes of the edge that leads to the state.
    bytes: Box<[u8]>,
}

/// A position in the grammar, at the start of a line or after a value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Position {
    /// The closing brackets of the open containers, the outermost first.
    pub(crate) closers: Vec<u8>,
    /// The open objects that have selected fields, each as its index among the children of the one before.
    pub(crate) path: Vec<usize>,
    /// Whether the value is a string, whose closing quote is still to come.
    pub(crate) is_in_string: bool,
}

/// The bytes from the end of one value to the start of the next.
#[derive(Clone, Debug)]
#[repr(align(128))]
pub(crate) struct Edge {
    pub(crate) literal: Literal,
    pub(crate) kind: ValueKind,
    /// The number of containers around the value.
    pub(crate) level: u8,
    /// The slot of the value; `u32::MAX` if it is not selected.
    pub(crate) slot: u32,
    /// The state after the value.
    pub(crate) target: u32,
    /// The edge to try if this one does not match.
    pub(crate) alternative: u32,
    /// A bit for each key in the literal. Equal keys at the same depth have the same bit; other keys may share it.
    pub(crate) key_bits: u64,
    /// The slots below its keys, which an earlier key of the same name may have filled.
    pub(crate) stale_slots: Box<[usize]>,
    /// Whether it has no stale slots, and its literal fits a block.
    pub(crate) is_simple: bool,
}

/// The kind of value that follows an edge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueKind {
    /// The edge includes its opening quote.
    String,
    /// A number or a keyword.
    Scalar,
    /// A selected object or array, which the general scanner reads.
    Container,
    /// None: the line ends.
    End,
    /// The placeholder of a state without edges.
    Unknown,
}

impl Edge {
    pub(crate) fn new(bytes: &[u8], kind: ValueKind, stale_slots: Vec<usize>) -> Self {
        Self {
            literal: Literal::new(bytes),
            kind,
            level: 0,
            slot: u32::MAX,
            target: NO_EDGE,
            alternative: NO_EDGE,
            key_bits: 0,
            is_simple: stale_slots.is_empty() && bytes.len() <= BLOCK_BYTES,
            stale_slots: stale_slots.into(),
        }
    }
}

impl Default for ShapeCache {
    fn default() -> Self {
        Self::with_max_edges(4096)
    }
}

impl ShapeCache {
    /// Creates a cache of a limited size. An edge takes about 400 bytes, and each key of a line needs a few.
    pub fn with_max_edges(max_edges: usize) -> Self {
        Self {
            edges: Vec::new(),
            origins: HashMap::new(),
            states: HashMap::new(),
            key_numbers: HashMap::new(),
            max_edges,
            miss_count: 0,
            is_plain: false,
            #[cfg(target_arch = "x86_64")]
            avx2: Avx2::detect(),
        }
    }

    /// Whether the last line is known to have no key twice in an object, and at most 16 nested objects.
    pub fn is_plain(&self) -> bool {
        self.is_plain
    }

    /// Returns the position of a state that has room for another edge.
    pub(crate) fn position_to_extend(&mut self, state: u32) -> Option<Position> {
        if self.edges.is_empty() {
            self.add_state(Origin::default());
        }
        if self.edges.len() < self.max_edges && self.edges_of(state).count() < MAX_EDGES_PER_STATE {
            return Some(self.origins.get(&state)?.position.clone());
        }

        self.miss_count += 1;
        if self.miss_count > MISSES_PER_EDGE * self.max_edges {
            *self = Self::with_max_edges(self.max_edges);
        }
        None
    }

    /// Returns the bit of a key. Keys are numbered as they appear, and take turns on the bits below [`UNKNOWN_KEYS`].
    pub(crate) fn key_bit(&mut self, depth: usize, name: &str) -> u64 {
        let count = self.key_numbers.len();
        1 << (*self.key_numbers.entry((depth, name.to_owned())).or_insert(count)
            % UNKNOWN_KEYS.ilog2() as usize)
    }

    /// Adds an edge that leads to `position`. Returns `None` if the state has that edge already: then it was the
    /// value after the edge that did not match, and learning cannot help.
    pub(crate) fn add_edge(&mut self, state: u32, edge: Edge, position: Position) -> Option<()> {
        let is_same = |other: &Edge| other.kind == edge.kind && other.literal.bytes() == edge.literal.bytes();
        if self.edges_of(state).any(|index| is_same(&self.edges[index])) {
            return None;
        }

        // A state is identified by its position and the bytes of the last two edges before it. These differ between
        // producers, so each producer gets its own states, whose first edge usually matches.
        let origin = Origin { position, bytes: edge.literal.bytes().into() };
        let identity = (origin.clone(), self.origins.get(&state)?.bytes.clone());
        let mut target = NO_EDGE;
        if edge.kind != ValueKind::End {
            target = self.states.get(&identity).copied().unwrap_or_else(|| self.add_state(origin));
            self.states.insert(identity, target);
        }

        let last = self.edges_of(state).last()?;
        let edge = Edge { target, ..edge };
        if self.edges[last].kind == ValueKind::Unknown {
            self.edges[last] = edge;
        } else {
            self.edges[last].alternative = self.push(edge);
        }
        Some(())
    }

    fn add_state(&mut self, origin: Origin) -> u32 {
        let state = self.push(Edge::new(b"", ValueKind::Unknown, Vec::new()));
        self.origins.insert(state, origin);
        state
    }

    fn push(&mut self, edge: Edge) -> u32 {
        self.edges.push(edge);
        u32::try_from(self.edges.len() - 1).unwrap_or(NO_EDGE)
    }

    fn edges_of(&self, state: u32) -> impl Iterator<Item = usize> {
        let next = |index: &usize| self.edges.get(*index).map(|edge| edge.alternative as usize);
        std::iter::successors(Some(state as usize), next).take_while(|index| *index < self.edges.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FieldSelector;

    fn is_plain(cache: &mut ShapeCache, line: &str) -> bool {
        _ = FieldSelector::new().extract_first_line(line, cache, &mut []);
        cache.is_plain()
    }

    #[test]
    fn longer_lists_and_invalid_values_add_no_edges() {
        let line = |count| format!(r#"{{"a":[{}{{"b":"x"}}],"c":1}}"#, r#"{"b":"x"},"#.repeat(count));
        let mut cache = ShapeCache::default();
        is_plain(&mut cache, &line(3));
        let edge_count = cache.edges.len();
        for line in [line(4), line(50), line(3).replace('1', "x"), line(3).replace('x', "\\x")] {
            is_plain(&mut cache, &line);
            assert_eq!(cache.edges.len(), edge_count, "{line}");
        }
    }

    #[test]
    fn a_line_with_a_repeated_key_or_deep_objects_is_not_plain() {
        let deep = format!("{}1{}", r#"{"a":"#.repeat(17), "}".repeat(17));
        let mut cache = ShapeCache::default();
        for line in [r#"{"a":1,"b":2,"a":3}"#, r#"{"a":{},"\u0061":1}"#, r#"{"b":[{"a":1,"a":2}]}"#, &deep] {
            assert!(is_plain(&mut cache, r#"{"a":1,"b":{"a":[2]}}"#));
            assert!(!is_plain(&mut cache, line) && !is_plain(&mut cache, line), "{line}");
        }
    }

    #[test]
    fn keys_without_end_do_not_grow_the_cache() {
        let mut cache = ShapeCache::with_max_edges(8);
        for number in 0..1000 {
            is_plain(&mut cache, &format!(r#"{{"a{number}":1,"b{number}":2}}"#));
            assert!(cache.edges.len() <= 10 && cache.key_numbers.len() <= 10);
        }
    }
}
