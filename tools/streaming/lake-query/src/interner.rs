//! Interns the strings of a column: assigns each distinct string an ID, in order of first appearance.
//!
//! A `StringViewArray` has a 16-byte view for each row. A short string is stored inline in its view. The view
//! of a long string points into the array's buffers, which rows from the same Parquet dictionary share. So a
//! view that was seen before usually identifies the string without a comparison of its bytes. In a
//! `DictionaryArray`, a row's key does that.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, Int32DictionaryArray, MAX_INLINE_VIEW_LEN, StringViewArray, StringViewBuilder,
};
use datafusion::arrow::buffer::Buffer;
use datafusion::arrow::datatypes::ArrowNativeType;
use foldhash::HashMap;

/// The estimated overhead per string: its map entry, the map's spare capacity, and two views.
const ENTRY_OVERHEAD_BYTES: usize = 96;
/// The number of bits of a view's hash that select its slot in the cache.
const CACHE_BITS: u32 = 16;
/// A sentinel that matches no real view: its string would be 4 GiB long.
const NO_VIEW: u128 = u128::MAX;
/// A sentinel for an entry of a dictionary that no row has used yet.
const NO_ID: usize = usize::MAX;

/// A set of distinct strings with consecutive IDs. Null counts as one of them.
#[derive(Default)]
pub(crate) struct StringInterner {
    ids: HashMap<Box<str>, usize>,
    null_id: Option<usize>,
    string_bytes: usize,
    strings: StringViewBuilder,
    /// A view that identifies each string, indexed by ID.
    views: Vec<u128>,
    /// A two-way cache from a view's hash to an ID. Its second half has the IDs that the first has evicted.
    cache: Vec<u32>,
    /// The data buffers of the previous batch.
    buffers: Vec<Buffer>,
    /// The IDs whose entry in `views` is valid only with `buffers`.
    buffer_dependent_ids: Vec<usize>,
    /// The dictionary of the previous batch.
    dictionary: Option<ArrayRef>,
    /// The ID of each of its entries.
    entry_ids: Vec<usize>,
}

impl StringInterner {
    pub(crate) fn count(&self) -> usize {
        self.views.len()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.count() * ENTRY_OVERHEAD_BYTES + 2 * self.string_bytes
    }

    /// Interns every row of `column`, and stores the ID of each row in `ids`.
    pub(crate) fn intern(&mut self, column: &StringViewArray, ids: &mut Vec<usize>) {
        let is_shared = self.track_buffers(column.data_buffers());
        let nulls = column.nulls();
        let is_null = |row| nulls.is_some_and(|nulls| nulls.is_null(row));
        self.cache.resize(2 << CACHE_BITS, 0);
        ids.resize(column.len(), 0);

        // Misses are collected without a branch, so that the processor overlaps the lookups.
        let mut missed_rows = vec![0; column.len()];
        let mut miss_count = 0;
        let cache = &self.cache[..1 << CACHE_BITS];
        let views = &self.views[..];
        for (row, (id, view)) in ids.iter_mut().zip(column.views()).enumerate() {
            *id = cache[cache_slot(*view)] as usize;
            missed_rows[miss_count] = row;
            miss_count += usize::from(is_null(row) || views.get(*id) != Some(view));
        }

        for &row in &missed_rows[..miss_count] {
            let view = column.views()[row];
            ids[row] = if is_null(row) {
                self.null_id.unwrap_or_else(|| self.insert(None))
            } else if is_shared || is_inline(view) {
                self.intern_and_cache(column.value(row), view)
            } else {
                self.get_or_insert(column.value(row))
            };
        }
    }

    /// Like [`Self::intern`], for a dictionary of the type `Utf8`. An entry that no row uses gets no ID.
    pub(crate) fn intern_dictionary(&mut self, column: &Int32DictionaryArray, ids: &mut Vec<usize>) {
        self.track_dictionary(column.values());
        let entries = column.values().as_string::<i32>();
        let nulls = column.logical_nulls();
        let mut entry_ids = std::mem::take(&mut self.entry_ids);
        ids.resize(column.len(), 0);

        for (row, (id, key)) in ids.iter_mut().zip(column.keys().values()).enumerate() {
            if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
                *id = self.null_id.unwrap_or_else(|| self.insert(None));
                continue;
            }

            let entry_id = &mut entry_ids[key.as_usize()];
            if *entry_id == NO_ID {
                *entry_id = self.get_or_insert(entries.value(key.as_usize()));
            }
            *id = *entry_id;
        }

        self.entry_ids = entry_ids;
    }

    /// Returns all strings, indexed by ID.
    pub(crate) fn finish(mut self) -> StringViewArray {
        self.strings.finish()
    }

    /// Returns whether `buffers` are those of the previous batch. If not, remembers them and invalidates the
    /// views into the old buffers.
    fn track_buffers(&mut self, buffers: &[Buffer]) -> bool {
        let is_same = buffers.len() == self.buffers.len()
            && buffers.iter().zip(&self.buffers).all(|(new, old)| new.ptr_eq(old));
        if !is_same {
            self.buffers = buffers.to_vec();
            for id in self.buffer_dependent_ids.drain(..) {
                self.views[id] = NO_VIEW;
            }
        }
        is_same
    }

    /// Looks up the entries of `dictionary`, unless it is that of the previous batch.
    fn track_dictionary(&mut self, dictionary: &ArrayRef) {
        if self.dictionary.as_ref().is_some_and(|previous| Arc::ptr_eq(previous, dictionary)) {
            return;
        }

        let find_id =
            |entry: Option<&str>| entry.and_then(|text| self.ids.get(text)).copied().unwrap_or(NO_ID);
        self.entry_ids = dictionary.as_string::<i32>().iter().map(find_id).collect();
        self.dictionary = Some(Arc::clone(dictionary));
    }

    fn intern_and_cache(&mut self, text: &str, view: u128) -> usize {
        let slots = [cache_slot(view), cache_slot(view) + (1 << CACHE_BITS)];
        let cached_ids = slots.map(|slot| self.cache[slot] as usize);
        if let Some(id) = cached_ids.into_iter().find(|id| self.views.get(*id) == Some(&view)) {
            return id;
        }

        let id = self.get_or_insert(text);
        if std::mem::replace(&mut self.views[id], view) == NO_VIEW && !is_inline(view) {
            self.buffer_dependent_ids.push(id);
        }

        self.cache[slots[1]] = self.cache[slots[0]];
        self.cache[slots[0]] = u32::try_from(id).unwrap_or_default();
        id
    }

    #[inline]
    fn get_or_insert(&mut self, text: &str) -> usize {
        self.ids.get(text).copied().unwrap_or_else(|| self.insert(Some(text)))
    }

    #[cold]
    fn insert(&mut self, text: Option<&str>) -> usize {
        let id = self.count();
        match text {
            Some(text) => _ = self.ids.insert(text.into(), id),
            None => self.null_id = Some(id),
        }
        self.views.push(NO_VIEW);
        self.strings.append_option(text);
        self.string_bytes += text.map_or(0, str::len);
        id
    }
}

/// Whether a view stores its string inline. The lowest 32 bits of a view are the string's length.
fn is_inline(view: u128) -> bool {
    view & u128::from(u32::MAX) <= u128::from(MAX_INLINE_VIEW_LEN)
}

#[expect(clippy::cast_possible_truncation, reason = "both halves are mixed")]
fn cache_slot(view: u128) -> usize {
    /// The multiplier of Fibonacci hashing: an odd number close to 2⁶⁴ divided by the golden ratio.
    const MULTIPLIER: u64 = 0x9e37_79b9_7f4a_7c15;
    let mixed_halves = ((view >> 64) as u64).wrapping_mul(MULTIPLIER).rotate_left(29) ^ view as u64;
    (mixed_halves.wrapping_mul(MULTIPLIER) >> (64 - CACHE_BITS)) as usize
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::StringArray;

    use super::*;

    fn intern_column(interner: &mut StringInterner, column: &StringViewArray) -> Vec<usize> {
        let mut ids = Vec::new();
        interner.intern(column, &mut ids);
        ids
    }

    #[test]
    fn distinguishes_null_empty_inline_and_long_strings() {
        let values = [Some(""), None, Some("twelve chars"), Some("twelve chars!"), Some("\0")];
        let mut interner = StringInterner::default();
        let column = values.iter().chain(&values).copied().collect();
        for _ in 0..3 {
            assert_eq!(intern_column(&mut interner, &column), [0, 1, 2, 3, 4, 0, 1, 2, 3, 4]);
        }
        assert_eq!(interner.finish().iter().collect::<Vec<_>>(), values);
    }

    #[test]
    fn only_the_entries_that_rows_use_get_an_id() {
        let first: ArrayRef = Arc::new(StringArray::from(vec![Some("unused"), Some("a"), Some("b"), None]));
        let second: ArrayRef = Arc::new(StringArray::from(vec!["b", "c", "a", "c"]));
        let empty: ArrayRef = Arc::new(StringArray::new_null(0));

        let mut interner = StringInterner::default();
        let mut ids = Vec::new();
        for (dictionary, keys, expected) in [
            (&first, vec![Some(1), None, Some(1)], vec![0, 1, 0]),
            (&first, vec![Some(2), Some(3), Some(1)], vec![2, 1, 0]),
            (&second, vec![Some(0), Some(1), Some(2), Some(3)], vec![2, 3, 0, 3]),
            (&empty, vec![None], vec![1]),
        ] {
            let column = Int32DictionaryArray::new(keys.into(), Arc::clone(dictionary));
            interner.intern_dictionary(&column, &mut ids);
            assert_eq!(ids, expected);
        }
        assert_eq!(interner.finish().iter().collect::<Vec<_>>(), [Some("a"), None, Some("b"), Some("c")]);
    }

    #[test]
    fn strings_that_share_a_slot_keep_their_ids() {
        let ids: Vec<usize> = (0..3 << CACHE_BITS).collect();
        let column = StringViewArray::from_iter_values(ids.iter().map(|id| format!("{id:0$}", id % 20)));
        let mut interner = StringInterner::default();
        for _ in 0..3 {
            assert_eq!(intern_column(&mut interner, &column), ids);
        }
    }

    #[test]
    fn equal_views_into_different_buffers_get_different_ids() {
        let [first_column, second_column] =
            ["web-1.example.org", "web-2.example.org"].map(|text| StringViewArray::from(vec![text]));
        assert_eq!(first_column.views(), second_column.views());

        let mut interner = StringInterner::default();
        let ids = [
            &first_column,
            &first_column,
            &second_column,
            &second_column,
            &second_column,
            &first_column,
            &first_column,
        ]
        .map(|column| intern_column(&mut interner, column)[0]);
        assert_eq!(ids, [0, 0, 1, 1, 1, 0, 0]);
    }
}
