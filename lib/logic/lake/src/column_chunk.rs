//! Encodes a Parquet column chunk of integers or texts, with or without a dictionary.
//!
//! The `parquet` crate needs a reference-counted handle for each text and compares every value with the
//! bounds. Here values are borrowed, and a dictionary gives the bounds. The layout is that of
//! <https://parquet.apache.org/docs/file-format/data-pages/encodings/>.

use std::hash::{Hash, Hasher};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use foldhash::{HashMap, HashMapExt};
use parquet::basic::{Compression, Encoding, ZstdLevel};
use parquet::column::page::{CompressedPage, Page, PageWriteSpec, PageWriter};
use parquet::column::writer::ColumnCloseResult;
use parquet::data_type::ByteArray;
use parquet::errors::Result;
use parquet::file::metadata::{ColumnChunkMetaData, ColumnIndexBuilder, OffsetIndexBuilder};
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::file::statistics::{Statistics, ValueStatistics};
use parquet::file::writer::{SerializedPageWriter, TrackedWrite};
use parquet::schema::types::ColumnDescPtr;

pub(crate) const ZSTD_LEVEL: i32 = 1;
/// The number of rows in a page of a key column, all of which are decoded to find one of them.
pub(crate) const KEY_PAGE_ROWS: usize = 2048;
/// The limits that the `parquet` crate has by default.
const MAX_PAGE_BYTES: usize = 1 << 20;
const MAX_BOUND_BYTES: usize = 64;
/// The size of an array of dictionary indices, in slots for each value, up to which it replaces a hash table.
const MAX_SLOTS_PER_VALUE: usize = 4;

/// The compressed pages of a column chunk, and their description.
pub(crate) type EncodedChunk = (Bytes, ColumnCloseResult);

/// A column, and what the properties of its file demand of its chunks.
pub(crate) struct ChunkFormat {
    column: ColumnDescPtr,
    max_page_rows: usize,
    has_offset_index: bool,
    /// Whether the bounds of each page are stored, which only [`encode_plain`] does.
    pub(crate) has_column_index: bool,
}

impl ChunkFormat {
    pub(crate) fn new(column: &ColumnDescPtr, properties: &WriterProperties) -> Self {
        Self {
            column: Arc::clone(column),
            max_page_rows: properties.column_data_page_row_count_limit(column.path()),
            has_offset_index: !properties.offset_index_disabled(),
            has_column_index: properties.statistics_enabled(column.path()) == EnabledStatistics::Page,
        }
    }
}

/// A text, with its first sixteen bytes as a big-endian number. That alone settles most comparisons.
#[derive(Clone, Copy, Eq, PartialOrd, Ord)]
pub(crate) struct Text<'a> {
    head: u128,
    text: &'a str,
}

impl<'a> Text<'a> {
    #[inline(always)]
    #[expect(clippy::inline_always, reason = "a call costs as much as the work")]
    fn new(buffer: &'a str, range: Range<usize>) -> Self {
        let rest = &buffer.as_bytes()[range.start..];
        let text = &buffer[range];
        let head = match rest.first_chunk() {
            Some(bytes) => {
                u128::from_be_bytes(*bytes) & !u128::MAX.unbounded_shr(8 * to_u32(text.len().min(16)))
            }
            None => ndjson::load_short(text.as_bytes()).swap_bytes(),
        };
        Self { head, text }
    }
}

/// The adjacent texts of a buffer.
#[derive(Clone)]
pub(crate) struct Texts<'a> {
    buffer: &'a str,
    start: usize,
    ends: std::slice::Iter<'a, u32>,
}

impl<'a> Texts<'a> {
    pub(crate) fn new(buffer: &'a str, ends: &'a [u32]) -> Self {
        Self { buffer, start: 0, ends: ends.iter() }
    }
}

impl<'a> Iterator for Texts<'a> {
    type Item = Text<'a>;

    #[inline(always)]
    #[expect(clippy::inline_always, reason = "a call costs as much as the work")]
    fn next(&mut self) -> Option<Text<'a>> {
        let end = *self.ends.next()? as usize;
        let start = std::mem::replace(&mut self.start, end);
        Some(Text::new(self.buffer, start..end))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.ends.size_hint()
    }
}

impl ExactSizeIterator for Texts<'_> {}

impl PartialEq for Text<'_> {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        let length = self.text.len();
        self.head == other.head && length == other.text.len() && (length <= 16 || self.text == other.text)
    }
}

impl Hash for Text<'_> {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        if self.text.len() <= 16 { self.head.hash(state) } else { self.text.hash(state) }
    }
}

/// A value of a column that is encoded here.
pub(crate) trait ChunkValue: Copy + Hash + Ord {
    fn write_plain(self, out: &mut Vec<u8>);
    fn statistics(min: Self, max: Self, null_count: u64) -> Statistics;
}

impl ChunkValue for i64 {
    fn write_plain(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.to_le_bytes());
    }

    fn statistics(min: Self, max: Self, null_count: u64) -> Statistics {
        let statistics = ValueStatistics::new(Some(min), Some(max), None, Some(null_count), false);
        statistics.with_backwards_compatible_min_max(true).into()
    }
}

impl ChunkValue for Text<'_> {
    #[inline]
    fn write_plain(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&to_u32(self.text.len()).to_le_bytes());
        out.extend_from_slice(self.text.as_bytes());
    }

    fn statistics(min: Self, max: Self, null_count: u64) -> Statistics {
        let min = min.text;
        let max = max.text;
        let lower = &min[..min.floor_char_boundary(MAX_BOUND_BYTES)];
        let upper = upper_bound(max);
        let bound = |text: &str| Some(ByteArray::from(text));
        ValueStatistics::new(bound(lower), bound(&upper), None, Some(null_count), false)
            .with_min_is_exact(lower == min)
            .with_max_is_exact(upper == max)
            .into()
    }
}

/// Returns a short text that is not less than `text`.
fn upper_bound(text: &str) -> String {
    let prefix = &text[..text.floor_char_boundary(MAX_BOUND_BYTES)];
    let increment = |(index, last): (usize, char)| {
        Some(format!("{}{}", &prefix[..index], char::from_u32(u32::from(last) + 1)?))
    };
    let shortened =
        if prefix.len() < text.len() { prefix.char_indices().rev().find_map(increment) } else { None };
    shortened.unwrap_or_else(|| text.to_owned())
}

/// The distinct values of a column chunk, and each value's index among them.
pub(crate) struct Dictionary<T> {
    page: Vec<u8>,
    entry_count: usize,
    indices: Vec<u32>,
    min: T,
    max: T,
}

impl Dictionary<i64> {
    /// Like [`Self::new`], but faster for integers in a narrow range.
    pub(crate) fn from_integers(values: &[i64]) -> Option<Self> {
        let min = *values.iter().min()?;
        let max = *values.iter().max()?;
        let slot_of = |value: i64| usize::try_from(value.abs_diff(min)).unwrap_or(usize::MAX);
        if slot_of(max) >= MAX_SLOTS_PER_VALUE * values.len() {
            return Self::new(values.iter().copied());
        }

        // A slot has the lowest index that was offered for its value, which is the first.
        let mut slots = vec![u32::MAX; slot_of(max) + 1];
        Self::with_lookup(values.iter().copied(), |value, next_index| {
            let slot = &mut slots[slot_of(value)];
            *slot = next_index.min(*slot);
            *slot
        })
    }
}

impl<T: ChunkValue> Dictionary<T> {
    /// Returns `None` if there are no values, or too many different ones.
    pub(crate) fn new(values: impl ExactSizeIterator<Item = T> + Clone) -> Option<Self> {
        let mut index_by_value = HashMap::new();
        Self::with_lookup(values, |value, next_index| {
            if let Some(index) = index_by_value.get(&value) {
                return *index;
            }
            index_by_value.insert(value, next_index);
            next_index
        })
    }

    /// `index_of` gets a value and the next unused index. It returns the value's index, and gives a new value that one.
    #[inline(never)]
    fn with_lookup(
        values: impl ExactSizeIterator<Item = T> + Clone,
        mut index_of: impl FnMut(T, u32) -> u32,
    ) -> Option<Self> {
        let mut min = values.clone().next()?;
        let mut max = min;
        let mut page = Vec::new();
        let mut indices = Vec::with_capacity(values.len());
        let mut entry_count = 0;

        for value in values {
            let index = index_of(value, entry_count);
            indices.push(index);
            if index < entry_count {
                continue;
            }

            if page.len() > MAX_PAGE_BYTES {
                return None;
            }
            value.write_plain(&mut page);
            extend_bounds(&mut min, &mut max, value);
            entry_count += 1;
        }

        Some(Self { page, entry_count: entry_count as usize, indices, min, max })
    }

    /// Encodes a column without nesting. `levels` has the definition level of each row.
    pub(crate) fn encode(&self, format: ChunkFormat, levels: &[i16]) -> Result<EncodedChunk> {
        let page_rows = format.max_page_rows;
        let mut writer = ChunkWriter::new(format, Some((&self.page, self.entry_count)))?;
        let bit_width = self.entry_count.next_power_of_two().trailing_zeros().max(1);
        let mut indices = &self.indices[..];
        for levels in levels.chunks(page_rows) {
            writer.write_data_page(levels, |count, page| {
                page.push(bit_width.to_le_bytes()[0]);
                write_run(&indices[..count], bit_width, |index| index, page);
                indices = &indices[count..];
            })?;
        }

        writer.finish(
            levels.len(),
            T::statistics(self.min, self.max, (levels.len() - self.indices.len()) as u64),
            None,
        )
    }
}

/// Encodes a column like [`Dictionary::encode`], with the values themselves, which take about `value_bytes` in all.
/// Returns `None` if there are none.
pub(crate) fn encode_plain<T: ChunkValue>(
    mut values: impl ExactSizeIterator<Item = T> + Clone,
    value_bytes: usize,
    format: ChunkFormat,
    levels: &[i16],
) -> Result<Option<EncodedChunk>> {
    let Some(first) = values.clone().next() else { return Ok(None) };
    let mut min = first;
    let mut max = first;
    let null_count = levels.len() - values.len();
    let page_rows = levels.len().div_ceil(1 + value_bytes / MAX_PAGE_BYTES).min(format.max_page_rows);
    let physical_type = format.column.physical_type();
    let mut column_index =
        if format.has_column_index { Some(ColumnIndexBuilder::new(physical_type)) } else { None };
    let mut writer = ChunkWriter::new(format, None)?;

    for levels in levels.chunks(page_rows) {
        let mut page_bounds = None;
        let mut page_nulls = 0;
        writer.write_data_page(levels, |count, page| {
            page_bounds = write_plain(values.by_ref().take(count), page);
            page_nulls = levels.len() - count;
        })?;

        if let Some((page_min, page_max)) = page_bounds {
            min = min.min(page_min);
            max = max.max(page_max);
        }
        if let Some(index) = &mut column_index {
            add_page(index, page_bounds, page_nulls.try_into()?);
        }
    }

    writer.finish(levels.len(), T::statistics(min, max, null_count as u64), column_index).map(Some)
}

/// Appends values to a page. Returns the lowest and the highest one.
fn write_plain<T: ChunkValue>(mut values: impl Iterator<Item = T>, page: &mut Vec<u8>) -> Option<(T, T)> {
    let first = values.next()?;
    first.write_plain(page);

    let mut min = first;
    let mut max = first;
    for value in values {
        extend_bounds(&mut min, &mut max, value);
        value.write_plain(page);
    }

    Some((min, max))
}

/// Unlike [`Ord::min`] and [`Ord::max`], this copies nothing for a value inside the bounds.
#[inline]
fn extend_bounds<T: ChunkValue>(min: &mut T, max: &mut T, value: T) {
    if value < *min {
        *min = value;
    } else if value > *max {
        *max = value;
    }
}

/// Adds a page to a column index. One without bounds has only nulls.
fn add_page<T: ChunkValue>(index: &mut ColumnIndexBuilder, bounds: Option<(T, T)>, null_count: i64) {
    let Some((min, max)) = bounds else {
        return index.append(true, Vec::new(), Vec::new(), null_count, None);
    };

    let statistics = T::statistics(min, max, 0);
    let lower = statistics.min_bytes_opt().unwrap_or_default().to_vec();
    let upper = statistics.max_bytes_opt().unwrap_or_default().to_vec();
    index.append(false, lower, upper, null_count, None);
}

/// Compresses and collects the pages of a chunk.
struct ChunkWriter {
    format: ChunkFormat,
    chunk: TrackedWrite<Vec<u8>>,
    compressor: zstd::bulk::Compressor<'static>,
    page: Vec<u8>,
    /// The size of the dictionary page; 0 without one.
    data_offset: usize,
    uncompressed_bytes: usize,
    offset_index: OffsetIndexBuilder,
}

impl ChunkWriter {
    /// Starts a chunk. `dictionary` has the content of its page and the number of entries.
    fn new(format: ChunkFormat, dictionary: Option<(&[u8], usize)>) -> Result<Self> {
        let chunk = TrackedWrite::new(Vec::new());
        let compressor = zstd::bulk::Compressor::new(ZSTD_LEVEL)?;
        let mut writer = Self {
            format,
            chunk,
            compressor,
            page: Vec::new(),
            data_offset: 0,
            uncompressed_bytes: 0,
            offset_index: OffsetIndexBuilder::new(),
        };
        if let Some((content, entry_count)) = dictionary {
            let buf = writer.compressor.compress(content)?.into();
            let num_values = to_u32(entry_count);
            let page = Page::DictionaryPage { buf, num_values, encoding: Encoding::PLAIN, is_sorted: false };
            writer.append(CompressedPage::new(page, content.len()))?;
            writer.data_offset = writer.chunk.bytes_written();
        }

        Ok(writer)
    }

    /// Writes the rows that have these levels. `write_values` gets the number of those that are not null.
    fn write_data_page(
        &mut self,
        levels: &[i16],
        write_values: impl FnOnce(usize, &mut Vec<u8>),
    ) -> Result<()> {
        self.page.clear();
        if self.format.column.max_def_level() > 0 {
            let mut run = Vec::new();
            write_run(levels, 1, |level| level.cast_unsigned().into(), &mut run);
            self.page.extend_from_slice(&to_u32(run.len()).to_le_bytes());
            self.page.append(&mut run);
        }

        write_values(levels.iter().filter(|level| **level > 0).count(), &mut self.page);
        let page = Page::DataPage {
            buf: self.compressor.compress(&self.page)?.into(),
            num_values: to_u32(levels.len()),
            encoding: if self.data_offset > 0 { Encoding::RLE_DICTIONARY } else { Encoding::PLAIN },
            def_level_encoding: Encoding::RLE,
            rep_level_encoding: Encoding::RLE,
            statistics: None,
        };
        let written = self.append(CompressedPage::new(page, self.page.len()))?;

        self.offset_index
            .append_offset_and_size(written.offset.try_into()?, written.compressed_size.try_into()?);
        self.offset_index.append_row_count(levels.len().try_into()?);
        Ok(())
    }

    fn append(&mut self, page: CompressedPage) -> Result<PageWriteSpec> {
        let written = SerializedPageWriter::new(&mut self.chunk).write_page(page)?;
        self.uncompressed_bytes += written.uncompressed_size;
        Ok(written)
    }

    fn finish(
        self,
        row_count: usize,
        statistics: Statistics,
        column_index: Option<ColumnIndexBuilder>,
    ) -> Result<EncodedChunk> {
        let chunk = Bytes::from(self.chunk.into_inner()?);
        let has_dictionary = self.data_offset > 0;
        let mut encodings = vec![Encoding::PLAIN, Encoding::RLE];
        if has_dictionary {
            encodings.push(Encoding::RLE_DICTIONARY);
        }

        let metadata = ColumnChunkMetaData::builder(self.format.column)
            .set_compression(Compression::ZSTD(ZstdLevel::try_new(ZSTD_LEVEL)?))
            .set_encodings(encodings)
            .set_total_compressed_size(chunk.len().try_into()?)
            .set_total_uncompressed_size(self.uncompressed_bytes.try_into()?)
            .set_num_values(row_count.try_into()?)
            .set_dictionary_page_offset(has_dictionary.then_some(0))
            .set_data_page_offset(self.data_offset.try_into()?)
            .set_statistics(statistics)
            .build()?;

        let description = ColumnCloseResult {
            bytes_written: chunk.len() as u64,
            rows_written: row_count as u64,
            metadata,
            bloom_filter: None,
            column_index: column_index.map(ColumnIndexBuilder::build).transpose()?,
            offset_index: if self.format.has_offset_index { Some(self.offset_index.build()) } else { None },
        };
        Ok((chunk, description))
    }
}

/// Appends values as one run of the hybrid encoding `RLE`: repeated if all are equal, otherwise bit-packed.
fn write_run<V: Copy + Eq>(values: &[V], bit_width: u32, number: impl Fn(V) -> u32, out: &mut Vec<u8>) {
    let Some(first) = values.first() else { return };
    if values.iter().all(|value| value == first) {
        write_varint(values.len() << 1, out);
        return out.extend_from_slice(&number(*first).to_le_bytes()[..bit_width.div_ceil(8) as usize]);
    }

    let group_count = values.len().div_ceil(8);
    write_varint(group_count << 1 | 1, out);
    let end = out.len() + group_count * bit_width as usize;
    let mut bits = 0_u64;
    let mut bit_count = 0;
    for value in values {
        bits |= u64::from(number(*value)) << bit_count;
        bit_count += bit_width;
        if bit_count >= 32 {
            out.extend_from_slice(&bits.to_le_bytes()[..4]);
            bits >>= 32;
            bit_count -= 32;
        }
    }

    out.extend_from_slice(&bits.to_le_bytes());
    out.resize(end, 0);
}

fn write_varint(mut value: usize, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push(value.to_le_bytes()[0] | 0x80);
        value >>= 7;
    }
    out.push(value.to_le_bytes()[0]);
}

#[expect(clippy::cast_possible_truncation, reason = "rows and row groups are limited to megabytes")]
pub(crate) fn to_u32(count: usize) -> u32 {
    count as u32
}

#[cfg(test)]
mod tests {
    use parquet::file::reader::{FileReader, SerializedFileReader};
    use parquet::record::Field;

    use super::*;
    use crate::Table;

    /// Writes the numbers to a column of integers and one of texts, and reads them with the `parquet` crate.
    fn check_round_trip(numbers: &[Option<i64>], has_dictionary: bool) {
        let table = Table::new(serde_json::from_str(r#"{"n":"int","s":"string"}"#).unwrap(), Vec::new());
        let text = |number: &Option<i64>| number.map(|number| format!("é{number}"));
        let rows: Vec<_> =
            numbers.iter().map(|n| serde_json::json!({"n": n, "s": text(n)}).to_string()).collect();
        let (file, _) = table.unwrap().encode(rows.iter().map(String::as_bytes)).unwrap();
        let reader = SerializedFileReader::new(Bytes::from(file)).unwrap();
        let actual: Vec<_> =
            reader.get_row_iter(None).unwrap().map(|row| row.unwrap().into_columns()).collect();
        assert_eq!(actual.len(), numbers.len());

        for (row, number) in actual.iter().zip(numbers) {
            assert_eq!(row[0].1, number.map_or(Field::Null, Field::Long));
            assert_eq!(row[1].1, text(number).map_or(Field::Null, Field::Str));
        }

        let chunks = reader.metadata().row_group(0).columns();
        let (Some(Statistics::Int64(integers)), Some(Statistics::ByteArray(texts))) =
            (chunks[0].statistics(), chunks[1].statistics())
        else {
            panic!("no statistics")
        };

        assert_eq!(integers.min_opt(), numbers.iter().flatten().min());
        assert_eq!(integers.max_opt(), numbers.iter().flatten().max());
        let bound = |bound: Option<&ByteArray>| bound.map(|bytes| bytes.as_utf8().unwrap().to_owned());
        assert_eq!(bound(texts.min_opt()), numbers.iter().filter_map(text).min());
        assert_eq!(bound(texts.max_opt()), numbers.iter().filter_map(text).max());
        assert_eq!(texts.null_count_opt(), Some(numbers.iter().filter(|n| n.is_none()).count() as u64));
        assert!(chunks.iter().all(|chunk| chunk.dictionary_page_offset().is_some() == has_dictionary));
    }

    #[test]
    fn the_parquet_reader_reads_every_bit_width_and_run_length() {
        for distinct in [1, 2, 3, 5, 9, 17, 33, 65, 129, 257, 513, 1025] {
            for extra_rows in 1..10 {
                let number = |row: i64| Some(row % distinct - 3);
                check_round_trip(&(0..distinct + extra_rows).map(number).collect::<Vec<_>>(), true);
            }
        }
    }

    #[test]
    fn pages_may_have_some_nulls_or_only_nulls() {
        let number = |row: i64| (row % 7 != 0 && !(19_000..41_000).contains(&row)).then_some(-row % 70_000);
        check_round_trip(&(0..125_001).map(number).collect::<Vec<_>>(), true);
    }

    #[test]
    fn too_many_or_no_values_get_no_dictionary() {
        check_round_trip(
            &(0..170_000).map(|row| if row % 9 != 0 { Some(-row) } else { None }).collect::<Vec<_>>(),
            false,
        );
        check_round_trip(&[None, None], false);
    }

    #[test]
    fn integers_get_the_same_dictionary_in_a_narrow_and_a_wide_range() {
        for [low, high] in [[-3, 4], [-3, 1000], [i64::MAX - 2, i64::MAX], [i64::MIN, i64::MAX]] {
            let dictionary = Dictionary::from_integers(&[high, high, low, low + 1, high, low]).unwrap();
            assert_eq!(dictionary.indices, [0, 0, 1, 2, 0, 1]);
            assert_eq!(dictionary.page, [high, low, low + 1].map(i64::to_le_bytes).concat());
            assert_eq!((dictionary.min, dictionary.max, dictionary.entry_count), (low, high, 3));
        }
    }

    #[test]
    fn texts_compare_like_strings_whatever_follows_them() {
        let endings = ["", "\0", "a", "b", "é", "ab"];
        let texts =
            [0, 3, 14, 15, 16].map(|length| endings.map(|ending| "a".repeat(length) + ending)).concat();
        for (left, right) in texts.iter().flat_map(|left| texts.iter().map(move |right| (left, right))) {
            let buffer = format!("{left}{right}");
            let [first, second] =
                [0..left.len(), left.len()..buffer.len()].map(|range| Text::new(&buffer, range));
            assert_eq!((first.cmp(&second), first == second), (left.cmp(right), left == right), "{buffer}");
        }
    }

    #[test]
    fn the_upper_bound_of_a_long_text_is_short_and_greater() {
        for text in ["a".repeat(65), format!("a{}", "é".repeat(40)), format!("a{}", "\u{10ffff}".repeat(20))]
        {
            let bound = upper_bound(&text);
            assert!(bound > text && bound.len() <= MAX_BOUND_BYTES, "{text}: {bound}");
        }
        for text in ["a".repeat(64), "\u{10ffff}".repeat(20)] {
            assert_eq!(upper_bound(&text), text);
        }
    }
}
