//! Encodes and decodes ASCII armour (RFC 9580, section 6).

use data_encoding::BASE64;

use crate::openpgp::Error;

const BEGIN_PUBLIC_KEY: &str = "-----BEGIN PGP PUBLIC KEY BLOCK-----";
const END_PUBLIC_KEY: &str = "-----END PGP PUBLIC KEY BLOCK-----";

/// Decodes every armoured block, ignoring the text around them.
pub(crate) fn decode_blocks(bytes: &[u8]) -> Result<Vec<Vec<u8>>, Error> {
    let armoured_text = str::from_utf8(bytes).map_err(|_| Error::NotAKey)?.trim_start_matches('\u{feff}');
    let mut lines = (1..).zip(armoured_text.lines().map(str::trim_end));
    let mut blocks = Vec::new();
    while let Some((line_number, line)) = lines.next() {
        match line {
            // Also those of other formats: callers install the file as it is.
            _ if line.contains("-----BEGIN ") && line.contains("PRIVATE KEY") => {
                return Err(Error::SecretKey);
            }
            BEGIN_PUBLIC_KEY => blocks.push(decode_block(line_number, &mut lines)?),
            _ => {}
        }
    }

    if blocks.is_empty() { Err(Error::NotAKey) } else { Ok(blocks) }
}

pub(crate) fn encode_block(content: &[u8]) -> String {
    let base64_text = BASE64.encode(content);
    let lines: Vec<&str> =
        base64_text.as_bytes().chunks(64).filter_map(|line| str::from_utf8(line).ok()).collect();
    let checksum = BASE64.encode(&crc24(content).to_be_bytes()[1..]);
    format!("{BEGIN_PUBLIC_KEY}\n\n{}\n={checksum}\n{END_PUBLIC_KEY}\n", lines.join("\n"))
}

/// Decodes a block whose BEGIN line was just read.
fn decode_block<'a>(
    begin_line: u32,
    lines: &mut impl Iterator<Item = (u32, &'a str)>,
) -> Result<Vec<u8>, Error> {
    let armour_error = |line, reason| Err(Error::Armour { line, reason });
    let mut in_headers = true;
    let mut base64_text = String::new();
    let mut checksum = None;
    for (line_number, line) in lines {
        if line == END_PUBLIC_KEY {
            let Ok(content) = BASE64.decode(base64_text.as_bytes()) else {
                return armour_error(line_number, "not base64");
            };
            return match checksum {
                Some((line_number, expected)) if expected != crc24(&content) => {
                    armour_error(line_number, "the checksum does not match")
                }
                _ => Ok(content),
            };
        }

        if in_headers {
            if line.is_empty() {
                in_headers = false;
            } else if !line.contains(": ") && !line.ends_with(':') {
                return armour_error(line_number, "an empty line is missing before the data");
            }
        } else if let Some(crc) = line.strip_prefix('=') {
            let crc = BASE64.decode(crc.as_bytes()).ok().and_then(|crc| <[u8; 3]>::try_from(crc).ok());
            let Some(crc) = crc else { return armour_error(line_number, "the checksum is invalid") };
            checksum = Some((line_number, u32::from_be_bytes([0, crc[0], crc[1], crc[2]])));
        } else if checksum.is_some() && !line.is_empty() {
            return armour_error(line_number, "data after the checksum");
        } else {
            base64_text.push_str(line);
        }
    }

    armour_error(begin_line, "the block has no end")
}

/// Computes the armour checksum (RFC 9580, section 6.1).
fn crc24(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0x00B7_04CE, |crc, byte| {
        (0..8).fold(crc ^ (u32::from(*byte) << 16), |crc, _| {
            let shifted_crc = crc << 1;
            (if shifted_crc & 0x0100_0000 == 0 { shifted_crc } else { shifted_crc ^ 0x0186_4CFB })
                & 0x00FF_FFFF
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn armour_block(body: &str) -> String {
        format!("{BEGIN_PUBLIC_KEY}\n{body}\n{END_PUBLIC_KEY}\n")
    }

    #[test]
    fn decodes_the_content_between_the_markers() {
        assert_eq!(decode_blocks(armour_block("\naGVs\nbG8=").as_bytes()).unwrap(), [b"hello"]);
        let armoured_text = format!(
            "Release.key\r\n{}",
            armour_block("Version: x\nComment:\n\naGVsbG8=\n=R/WK").replace('\n', "\r\n")
        );
        assert_eq!(decode_blocks(armoured_text.as_bytes()).unwrap(), [b"hello"]);
        assert_eq!(decode_blocks(armour_block("\naGVsbG8=").repeat(2).as_bytes()).unwrap().len(), 2);
    }

    #[test]
    fn armour_round_trips() {
        let content: Vec<u8> = (0..=255).collect();
        assert_eq!(decode_blocks(encode_block(&content).as_bytes()).unwrap(), [content]);
        let armoured_text = include_str!("../../tests/key.asc");
        assert_eq!(encode_block(&decode_blocks(armoured_text.as_bytes()).unwrap()[0]), armoured_text);
    }

    #[test]
    fn a_malformed_block_reports_its_line() {
        let error_line = |body: &str| match decode_blocks(body.as_bytes()) {
            Err(Error::Armour { line, .. }) => line,
            other => panic!("{other:?}"),
        };
        assert_eq!(error_line(&armour_block("aGVsbG8=")), 2, "no empty line");
        assert_eq!(error_line(&armour_block("\naGVsbG8=\n=AAAA")), 4, "wrong checksum");
        assert_eq!(error_line(&armour_block("\naGVsbG8=\n=R/W")), 4, "half a checksum");
        assert_eq!(error_line(&armour_block("\na GVsbG8")), 4, "not base64");
        assert_eq!(error_line(&format!("{BEGIN_PUBLIC_KEY}\n\naGVsbG8=\n")), 1, "no end");
    }

    #[test]
    fn rejects_other_text_and_private_keys() {
        assert_eq!(decode_blocks(b"<html>404</html>"), Err(Error::NotAKey));
        for label in ["PGP PRIVATE KEY BLOCK", "PRIVATE KEY"] {
            assert_eq!(
                decode_blocks(format!("-----BEGIN {label}-----\n\n").as_bytes()),
                Err(Error::SecretKey)
            );
        }
    }
}
