//! Numbers as spreadsheets format them, rewritten as JSON numbers with the same digits.

/// The character between the integer and the fraction. The other one groups digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecimalMark {
    /// `1,234.5`
    Point,
    /// `1.234,5`
    Comma,
}

/// Integers with more digits are identifiers: neither a spreadsheet nor a double holds them exactly.
const MAX_QUANTITY_DIGITS: usize = 15;

/// The number of digits from which an integer with a plus sign is a phone number.
const MIN_PHONE_DIGITS: usize = 7;

/// How strongly the notation of a number shows that it is a quantity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Notation {
    Quantity,
    /// It may be a code, such as `(1)`, `12E3` or a long integer, but loses nothing among other numbers.
    Doubtful,
    /// It would lose a part as a number, such as `01067` or `+4930123456`.
    Code,
}

/// Returns whether the text is a JSON number without an exponent, and without a fraction unless `has_point`.
#[inline]
pub(crate) fn is_plain(text: &[u8], has_point: bool) -> bool {
    let unsigned = text.trim_prefix(b"-");
    let (integer, rest) = split_digits(unsigned);
    matches!(integer, [_] | [b'1'..=b'9', ..])
        && match rest {
            [] => true,
            [b'.', fraction @ ..] => {
                has_point && !fraction.is_empty() && fraction.iter().all(u8::is_ascii_digit)
            }
            _ => false,
        }
}

/// Appends the number in `text` to `out`. If it is none, returns `None` and leaves `out` unchanged.
pub(crate) fn convert(text: &[u8], mark: DecimalMark, out: &mut Vec<u8>) -> Option<Notation> {
    let start = out.len();
    let notation = append(text, mark, out);
    if notation.is_none() {
        out.truncate(start);
    }
    notation
}

fn append(text: &[u8], mark: DecimalMark, out: &mut Vec<u8>) -> Option<Notation> {
    let (is_negative, is_accounting, unsigned) = match text {
        // The second is U+2212, the typographic minus.
        [b'-', rest @ ..] | [0xe2, 0x88, 0x92, rest @ ..] => (true, false, rest),
        [b'(', rest @ .., b')'] | [rest @ .., b'-'] => (true, true, rest),
        [b'+', rest @ ..] | rest => (false, false, rest),
    };
    if is_negative {
        out.push(b'-');
    }

    let integer_start = out.len();
    let rest = append_integer(unsigned, mark, out)?;
    let integer_digits = out.len() - integer_start;
    let zeros = out[integer_start..].iter().take_while(|digit| **digit == b'0').count();
    let extra_zeros = zeros.min(integer_digits.saturating_sub(1));
    out.drain(integer_start..integer_start + extra_zeros);

    let (fraction, rest) = match (rest, mark) {
        ([b'.', rest @ ..], DecimalMark::Point) | ([b',', rest @ ..], DecimalMark::Comma) => {
            let (fraction, rest) = split_digits(rest);
            if fraction.is_empty() {
                return None;
            }
            (fraction, rest)
        }
        _ if integer_digits == 0 => return None,
        _ => (&[][..], rest),
    };
    if !fraction.is_empty() {
        out.extend_from_slice(if integer_digits == 0 { b"0." } else { b"." });
        out.extend_from_slice(fraction);
    }

    // An exponent is bare if it has no sign, as in the code `12E3`. It must be in the range of a double.
    let has_bare_exponent = match rest {
        [] => false,
        [b'e' | b'E', exponent @ ..] => {
            str::from_utf8(exponent)
                .ok()?
                .parse::<i16>()
                .ok()
                .filter(|power| (-400..=308).contains(power))?;
            out.extend_from_slice(rest);
            exponent[0].is_ascii_digit()
        }
        _ => return None,
    };

    let is_integer = fraction.is_empty();
    Some(if extra_zeros > 0 || is_integer && text[0] == b'+' && integer_digits >= MIN_PHONE_DIGITS {
        Notation::Code
    } else if is_integer
        && (is_accounting || integer_digits > MAX_QUANTITY_DIGITS || has_bare_exponent && integer_digits > 1)
    {
        Notation::Doubtful
    } else {
        Notation::Quantity
    })
}

/// Appends the digits before the decimal mark, and returns the rest. Groups have three digits, or two before
/// the last one as in India.
fn append_integer<'a>(text: &'a [u8], mark: DecimalMark, out: &mut Vec<u8>) -> Option<&'a [u8]> {
    let (first_group, mut rest) = split_digits(text);
    out.extend_from_slice(first_group);
    let other_mark = if mark == DecimalMark::Point { "," } else { "." };
    let group_marks = [other_mark, " ", "'", "\u{a0}", "\u{202f}", "\u{2009}", "\u{2019}"];
    let Some(group_mark) = group_marks.into_iter().find(|candidate| rest.starts_with(candidate.as_bytes()))
    else {
        return Some(rest);
    };

    let mut group_digits = 0;
    while let Some(after_mark) = rest.strip_prefix(group_mark.as_bytes()) {
        let group;
        (group, rest) = split_digits(after_mark);
        let is_indian = group.len() == 2 && group_mark == "," && group_digits != 3 && first_group.len() < 3;
        if group.len() != 3 && !is_indian {
            return None;
        }
        group_digits = group.len();
        out.extend_from_slice(group);
    }

    if group_digits != 3 || first_group.len() > 3 || !matches!(first_group, [b'1'..=b'9', ..]) {
        return None;
    }
    Some(rest)
}

#[inline]
fn split_digits(text: &[u8]) -> (&[u8], &[u8]) {
    text.split_at(text.iter().position(|byte| !byte.is_ascii_digit()).unwrap_or(text.len()))
}

/// Returns the JSON form of NaN or an infinity.
pub(crate) fn non_finite(text: &[u8]) -> Option<&'static [u8]> {
    let is_any = |words: &[&str]| words.iter().any(|word| text.eq_ignore_ascii_case(word.as_bytes()));
    if is_any(&["nan"]) {
        Some(b"\"NaN\"")
    } else if is_any(&["inf", "+inf", "infinity", "+infinity"]) {
        Some(b"\"Infinity\"")
    } else if is_any(&["-inf", "-infinity"]) {
        Some(b"\"-Infinity\"")
    } else {
        None
    }
}
