//! Confluent's wire format: a zero byte, the schema ID in four bytes, and for Protobuf the path to the message
//! type in the schema.

/// The maximum length of a path. Protobuf compilers refuse deeper nesting.
const MAX_INDEXES: i64 = 100;

/// Returns whether bytes start like the wire format, which no JSON does.
#[inline]
pub fn is_framed(bytes: &[u8]) -> bool {
    split(bytes).is_some()
}

/// Returns the schema ID and the bytes after it.
#[inline]
pub(crate) fn split(bytes: &[u8]) -> Option<(u32, &[u8])> {
    let (id, payload) = bytes.strip_prefix(&[0])?.split_first_chunk()?;
    Some((u32::from_be_bytes(*id), payload))
}

/// Consumes the path to a message type: a count and that many indexes, all zig-zag encoded. A count of zero stands
/// for the first type.
pub(crate) fn read_indexes(payload: &mut &[u8], indexes: &mut Vec<usize>) -> Option<()> {
    indexes.clear();
    match typed_json::avro::read_long(payload).ok()? {
        0 => indexes.push(0),
        count @ 1..=MAX_INDEXES => {
            for _ in 0..count {
                indexes.push(typed_json::avro::read_long(payload).ok()?.try_into().ok()?);
            }
        }
        _ => return None,
    }

    Some(())
}

/// Returns the bytes that precede every payload. `indexes` is empty for Avro.
pub(crate) fn prefix(id: u32, indexes: &[usize]) -> Vec<u8> {
    let mut prefix = [[0].as_slice(), &id.to_be_bytes()].concat();
    match indexes {
        [] => {}
        [0] => prefix.push(0),
        _ => [indexes.len()]
            .iter()
            .chain(indexes)
            .for_each(|number| typed_json::avro::write_count(*number, &mut prefix)),
    }
    prefix
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_message_type_has_a_short_form() {
        for (indexes, bytes) in [(&[0][..], &[0][..]), (&[1, 0], &[4, 2, 0]), (&[64], &[2, 0x80, 1])] {
            let framed = prefix(258, indexes);
            assert_eq!(framed, [&[0, 0, 0, 1, 2], bytes].concat());
            let (id, mut payload) = split(&framed).unwrap();
            let mut read = Vec::new();
            read_indexes(&mut payload, &mut read).unwrap();
            assert_eq!((id, &read[..], payload), (258, indexes, &[][..]));
        }
        assert_eq!(read_indexes(&mut &[1][..], &mut Vec::new()), None);
        assert!(!is_framed(b"\0\0\0\0") && !is_framed(b"{\"a\":1}"));
    }
}
