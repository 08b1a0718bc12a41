//! Numbers for the texts of a column, in the order in which they first come.
//!
//! A column keeps a view of 16 bytes for each row. A short text is all in it. Of a long one it says
//! where it lies in the column's buffers, and rows from one dictionary of a file share these. So
//! a view that was seen before mostly tells the text, without a look at its letters.

use datafusion::arrow::array::{Array, MAX_INLINE_VIEW_LEN, StringViewArray, StringViewBuilder};
use datafusion::arrow::buffer::Buffer;
use foldhash::HashMap;

/// What a text takes beside its letters: its entry in the map with the room around it, and two views.
const ENTRY_BYTES: usize = 96;
/// So many bits of a view's hash choose its place among the guesses.
const GUESS_BITS: u32 = 16;
/// No text has this view: it would be four gigabytes long.
const NO_VIEW: u128 = u128::MAX;

/// Different texts; null is one of them.
#[derive(Default)]
pub(crate) struct Texts {
    numbers: HashMap<Box<str>, usize>,
    null: Option<usize>,
    letters: usize,
    all: StringViewBuilder,
    /// By number, a view that stands for the text.
    views: Vec<u128>,
    /// By a view's hash, the number it had last. A good guess costs one comparison.
    guesses: Vec<u32>,
    /// The buffers of the last rows, and the numbers whose views hold only with them.
    buffers: Vec<Buffer>,
    passing: Vec<usize>,
}

impl Texts {
    pub(crate) fn count(&self) -> usize {
        self.views.len()
    }

    /// About how much memory they take.
    pub(crate) fn bytes(&self) -> usize {
        self.count() * ENTRY_BYTES + 2 * self.letters
    }

    /// The number of each row's text.
    pub(crate) fn number(&mut self, column: &StringViewArray, numbers: &mut Vec<usize>) {
        let is_shared = self.shares(column.data_buffers());
        let nulls = column.nulls();
        self.guesses.resize(1 << GUESS_BITS, 0);
        numbers.resize(column.len(), 0);
        for (row, (number, view)) in numbers.iter_mut().zip(column.views()).enumerate() {
            *number = if nulls.is_some_and(|nulls| nulls.is_null(row)) {
                self.null.unwrap_or_else(|| self.add(None))
            } else if is_shared || is_short(*view) {
                let guess = self.guesses[place(*view)] as usize;
                if self.views.get(guess) == Some(view) { guess } else { self.learn(column.value(row), *view) }
            } else {
                self.look_up(column.value(row))
            };
        }
    }

    /// All of them, each at its number.
    pub(crate) fn finish(mut self) -> StringViewArray {
        self.all.finish()
    }

    /// Whether these are the buffers of the last rows. If not, views into those are forgotten.
    fn shares(&mut self, buffers: &[Buffer]) -> bool {
        let same = buffers.len() == self.buffers.len()
            && buffers.iter().zip(&self.buffers).all(|(one, other)| one.ptr_eq(other));
        if !same {
            self.buffers = buffers.to_vec();
            self.passing.drain(..).for_each(|number| self.views[number] = NO_VIEW);
        }
        same
    }

    #[inline(never)]
    fn learn(&mut self, text: &str, view: u128) -> usize {
        let number = self.look_up(text);
        if std::mem::replace(&mut self.views[number], view) == NO_VIEW && !is_short(view) {
            self.passing.push(number);
        }
        self.guesses[place(view)] = u32::try_from(number).unwrap_or_default();
        number
    }

    #[inline]
    fn look_up(&mut self, text: &str) -> usize {
        self.numbers.get(text).copied().unwrap_or_else(|| self.add(Some(text)))
    }

    #[cold]
    fn add(&mut self, text: Option<&str>) -> usize {
        let number = self.count();
        match text {
            Some(text) => _ = self.numbers.insert(text.into(), number),
            None => self.null = Some(number),
        }
        self.views.push(NO_VIEW);
        self.all.append_option(text);
        self.letters += text.map_or(0, str::len);
        number
    }
}

/// The lowest 32 bits of a view are the length of its text.
fn is_short(view: u128) -> bool {
    view & u128::from(u32::MAX) <= u128::from(MAX_INLINE_VIEW_LEN)
}

#[expect(clippy::cast_possible_truncation, reason = "both halves are mixed")]
fn place(view: u128) -> usize {
    /// Odd, and 2⁶⁴ by the golden ratio.
    const SPREAD: u64 = 0x9e37_79b9_7f4a_7c15;
    let mixed = ((view >> 64) as u64).wrapping_mul(SPREAD).rotate_left(29) ^ view as u64;
    (mixed.wrapping_mul(SPREAD) >> (64 - GUESS_BITS)) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    fn numbers(texts: &mut Texts, column: &StringViewArray) -> Vec<usize> {
        let mut numbers = Vec::new();
        texts.number(column, &mut numbers);
        numbers
    }

    #[test]
    fn null_is_not_the_empty_text_and_twelve_letters_are_not_thirteen() {
        let all = [Some(""), None, Some("twelve chars"), Some("twelve chars!"), Some("\0")];
        let (mut texts, column) = (Texts::default(), all.iter().chain(&all).copied().collect());
        for _ in 0..3 {
            assert_eq!(numbers(&mut texts, &column), [0, 1, 2, 3, 4, 0, 1, 2, 3, 4]);
        }
        assert_eq!(texts.finish().iter().collect::<Vec<_>>(), all);
    }

    #[test]
    fn the_same_view_into_other_buffers_is_another_text() {
        let [one, other] =
            ["web-1.example.org", "web-2.example.org"].map(|text| StringViewArray::from(vec![text]));
        assert_eq!(one.views(), other.views());
        let mut texts = Texts::default();
        let all =
            [&one, &one, &other, &other, &other, &one, &one].map(|column| numbers(&mut texts, column)[0]);
        assert_eq!(all, [0, 0, 1, 1, 1, 0, 0]);
    }
}
