//! Scans the tokens of JSON: strings, numbers, keywords and whitespace.

use super::{ScanErrorKind, ScanFailed, Scanner};
use crate::simd::find_special_byte;
use crate::value::ESCAPED_BYTES;

impl Scanner<'_> {
    #[inline]
    pub(super) fn skip_scalar(&mut self, first: u8) -> Result<(), ScanFailed> {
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
    pub(super) fn scan_string(&mut self) -> Result<bool, ScanFailed> {
        self.pos = find_special_byte(self.bytes, self.pos);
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
                Some(_) => return self.fail(ScanErrorKind::ControlCharacter),
                None => return self.fail(ScanErrorKind::UnexpectedEnd),
            }

            self.pos = find_special_byte(self.bytes, self.pos);
        }
    }

    /// Validates an escape sequence, starting at its backslash.
    fn skip_escape(&mut self) -> Result<(), ScanFailed> {
        let start = self.pos;
        self.pos += 1;
        match self.peek() {
            Some(letter) if ESCAPED_BYTES[usize::from(letter)] != 0 => self.pos += 1,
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
    pub(super) fn skip_whitespace(&mut self) {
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
    pub(super) fn peek(&self) -> Option<u8> {
        self.bytes.get(self.pos).copied()
    }

    /// Consumes the next byte if it equals `byte`, and returns whether it did.
    #[inline]
    pub(super) fn consume_if(&mut self, byte: u8) -> bool {
        let is_match = self.peek() == Some(byte);
        self.pos += usize::from(is_match);
        is_match
    }

    /// Fails with `kind`, or with `UnexpectedEnd` if the scanner is at the end of the line.
    #[cold]
    pub(super) fn fail_expected<T>(&mut self, kind: ScanErrorKind) -> Result<T, ScanFailed> {
        self.fail(if self.pos < self.bytes.len() { kind } else { ScanErrorKind::UnexpectedEnd })
    }

    #[cold]
    pub(super) fn fail<T>(&mut self, kind: ScanErrorKind) -> Result<T, ScanFailed> {
        self.error_kind = kind;
        Err(ScanFailed)
    }
}

/// Loads the eight bytes at `pos` as a little-endian word.
#[inline]
fn load_word(bytes: &[u8], pos: usize) -> Option<u64> {
    bytes.get(pos..).and_then(|rest| rest.first_chunk()).map(|chunk| u64::from_le_bytes(*chunk))
}

/// Counts the leading ASCII digits in a word of eight bytes.
#[inline]
pub(super) fn leading_digits(word: u64) -> usize {
    const HIGH_BITS: u64 = 0xf0f0_f0f0_f0f0_f0f0;
    const DIGIT_NIBBLES: u64 = 0x3030_3030_3030_3030;
    // The digits 0x30 to 0x39 have the high nibble 3, also after adding 6. A carry into the next byte is
    // harmless: it comes from a non-digit, and only the first non-digit matters.
    let plus_six = word.wrapping_add(0x0606_0606_0606_0606);
    let non_digits = ((word & HIGH_BITS) ^ DIGIT_NIBBLES) | ((plus_six & HIGH_BITS) ^ DIGIT_NIBBLES);
    (non_digits.trailing_zeros() / 8) as usize
}
