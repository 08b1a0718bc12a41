//! Reads a certificate's expiry time, the only X.509 field that this crate needs.
//!
//! ```text
//! Certificate ::= SEQUENCE { tbsCertificate ::= SEQUENCE {
//!     [0] version OPTIONAL, serialNumber, signature, issuer,
//!     validity ::= SEQUENCE { notBefore, notAfter }, … } … }      RFC 5280 §4.1
//! ```

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Returns the expiry time of a DER certificate; `None` if it cannot be parsed.
pub(crate) fn not_after(der: &[u8]) -> Option<SystemTime> {
    let (_, certificate, _) = split_element(der)?;
    let (_, mut body, _) = split_element(certificate)?;
    // The version is absent in version 1.
    if body.first() == Some(&0xa0) {
        body = split_element(body)?.2;
    }
    for _ in ["serialNumber", "signature", "issuer"] {
        body = split_element(body)?.2;
    }
    let (_, validity, _) = split_element(body)?;
    let (_, _, validity) = split_element(validity)?;
    let (tag, time, _) = split_element(validity)?;
    parse_time(tag, time)
}

/// Splits off the first DER element and returns its tag, its content and the remaining bytes.
fn split_element(der: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&tag, rest) = der.split_first()?;
    let (&length_byte, rest) = rest.split_first()?;
    let (length, rest) = match length_byte {
        0..=0x7f => (usize::from(length_byte), rest),
        0x81..=0x84 => {
            let (bytes, rest) = rest.split_at_checked(usize::from(length_byte & 0x7f))?;
            (bytes.iter().fold(0, |length, &byte| length << 8 | usize::from(byte)), rest)
        }
        _ => return None,
    };
    let (content, trailing_bytes) = rest.split_at_checked(length)?;
    Some((tag, content, trailing_bytes))
}

/// Parses a `UTCTime` (tag 23, `YYMMDDhhmmssZ`, 1950 to 2049) or `GeneralizedTime` (tag 24,
/// `YYYYMMDDhhmmssZ`).
fn parse_time(tag: u8, text: &[u8]) -> Option<SystemTime> {
    let text = std::str::from_utf8(text).ok()?.strip_suffix('Z')?;
    if !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let (year, rest) = match (tag, text.len()) {
        (23, 12) => {
            let year: i64 = text[..2].parse().ok()?;
            (if year < 50 { 2000 + year } else { 1900 + year }, &text[2..])
        }
        (24, 14) => (text[..4].parse().ok()?, &text[4..]),
        _ => return None,
    };
    let digit_pair = |n: usize| rest[2 * n..2 * n + 2].parse::<i64>().ok();
    let seconds = days_since_epoch(year, digit_pair(0)?, digit_pair(1)?) * 86_400
        + digit_pair(2)? * 3600
        + digit_pair(3)? * 60
        + digit_pair(4)?;
    Some(match u64::try_from(seconds) {
        Ok(seconds) => UNIX_EPOCH + Duration::from_secs(seconds),
        Err(_) => UNIX_EPOCH,
    })
}

/// Returns the days from 1970-01-01 to a Gregorian date. The year is counted from March, so that the leap day
/// comes last.
fn days_since_epoch(year: i64, month: i64, day: i64) -> i64 {
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    // 719_468 days lie between 0000-03-01 and 1970-01-01.
    365 * year + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 + day - 1 - 719_468
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn seconds(time: Option<SystemTime>) -> u64 {
        time.unwrap().duration_since(UNIX_EPOCH).unwrap().as_secs()
    }

    #[test]
    fn parses_utc_and_generalized_time() {
        assert_eq!(seconds(parse_time(23, b"700101000000Z")), 0);
        assert_eq!(seconds(parse_time(23, b"240229120000Z")), 1_709_208_000);
        assert_eq!(seconds(parse_time(24, b"20500101000000Z")), 2_524_608_000);
        assert_eq!(parse_time(23, b"2402291200Z"), None);
        assert_eq!(parse_time(24, b"2050010100000xZ"), None);
    }

    #[test]
    fn reads_the_expiry_of_a_real_certificate() {
        let mut params = rcgen::CertificateParams::new(vec!["kubernetes".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(2031, 7, 9);
        let key_pair = rcgen::KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key_pair).unwrap();
        assert_eq!(seconds(not_after(certificate.der())), 1_941_321_600);
    }

    proptest! {
        #[test]
        fn never_panics_on_arbitrary_bytes(bytes: Vec<u8>) {
            not_after(&bytes);
            parse_time(23, &bytes);
            parse_time(24, &bytes);
        }
    }
}
