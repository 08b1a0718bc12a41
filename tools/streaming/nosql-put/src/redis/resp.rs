//! Encodes commands and decodes replies in RESP2, the Redis serialization protocol.

use std::io::{self, BufRead, ErrorKind, Read};

/// Limits on a reply. All are far above any reply to the commands that nosql-put sends.
const MAX_LINE_BYTES: u64 = 4096;
const MAX_BULK_BYTES: usize = 1 << 20;
const MAX_ARRAY_LEN: usize = 64;
const MAX_ARRAY_DEPTH: usize = 4;

/// A reply of the server. Its `Debug` form appears in the message about an unexpected reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    /// A RESP integer (`:`), such as a count that the Lua script returns.
    Number(i64),
    /// A simple string or a bulk string; `None` is the null bulk string.
    Text(Option<Vec<u8>>),
    /// A RESP array (`*`), such as the result of the Lua script.
    List(Vec<Reply>),
    /// A simple error, which starts with its error code.
    Error(String),
}

fn write_header(kind: u8, len: usize, out: &mut Vec<u8>) {
    out.push(kind);
    out.extend_from_slice(len.to_string().as_bytes());
    out.extend_from_slice(b"\r\n");
}

/// Starts an array of `len` elements.
pub(super) fn write_array_header(len: usize, out: &mut Vec<u8>) {
    write_header(b'*', len, out);
}

/// Writes one bulk string that is the concatenation of `chunks`.
pub(super) fn write_bulk_chunks(chunks: &[&[u8]], out: &mut Vec<u8>) {
    write_header(b'$', chunks.iter().map(|chunk| chunk.len()).sum(), out);
    chunks.iter().for_each(|chunk| out.extend_from_slice(chunk));
    out.extend_from_slice(b"\r\n");
}

pub(super) fn write_bulk(bytes: &[u8], out: &mut Vec<u8>) {
    write_bulk_chunks(&[bytes], out);
}

/// Writes a command as an array of bulk strings.
pub(super) fn write_command(args: &[&str], out: &mut Vec<u8>) {
    write_array_header(args.len(), out);
    args.iter().for_each(|arg| write_bulk(arg.as_bytes(), out));
}

/// Reads one reply. Input that is not RESP2 or exceeds a limit fails with `InvalidData`.
pub(super) fn read_reply(reader: &mut impl BufRead) -> io::Result<Reply> {
    read_nested(reader, MAX_ARRAY_DEPTH)
}

/// Reads a reply with at most `depth` levels of arrays.
fn read_nested(reader: &mut impl BufRead, depth: usize) -> io::Result<Reply> {
    let protocol_error = || io::Error::new(ErrorKind::InvalidData, "not a Redis server");
    let mut line = Vec::new();
    reader.take(MAX_LINE_BYTES).read_until(b'\n', &mut line)?;
    if line.is_empty() {
        return Err(ErrorKind::UnexpectedEof.into());
    }
    let line = line
        .strip_suffix(b"\r\n")
        .and_then(|line| std::str::from_utf8(line).ok())
        .ok_or_else(protocol_error)?;
    let (kind, payload) = line.split_at_checked(1).ok_or_else(protocol_error)?;
    let parse_number = || payload.parse::<i64>().map_err(|_| protocol_error());
    match kind {
        "+" => Ok(Reply::Text(Some(payload.as_bytes().to_vec()))),
        "-" => Ok(Reply::Error(payload.to_owned())),
        ":" => Ok(Reply::Number(parse_number()?)),
        "$" => match usize::try_from(parse_number()?) {
            Err(_) => Ok(Reply::Text(None)),
            Ok(length) if length > MAX_BULK_BYTES => Err(protocol_error()),
            Ok(length) => {
                let mut bulk_bytes = vec![0; length + 2];
                reader.read_exact(&mut bulk_bytes)?;
                bulk_bytes.truncate(length);
                Ok(Reply::Text(Some(bulk_bytes)))
            }
        },
        "*" => {
            let count = usize::try_from(parse_number()?).unwrap_or_default();
            if count > MAX_ARRAY_LEN || depth == 0 {
                return Err(protocol_error());
            }
            (0..count).map(|_| read_nested(reader, depth - 1)).collect::<Result<_, _>>().map(Reply::List)
        }
        _ => Err(protocol_error()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_replies_and_rejects_invalid_input() {
        let read = |text: &str| read_reply(&mut text.as_bytes());
        let array_reply = read("*2\r\n:1\r\n$2\r\nab\r\n").unwrap();
        assert_eq!(array_reply, Reply::List(vec![Reply::Number(1), Reply::Text(Some(b"ab".to_vec()))]));
        assert_eq!(read("-ERR no\r\n").unwrap(), Reply::Error("ERR no".into()));
        assert_eq!(read("$-1\r\n").unwrap(), Reply::Text(None));
        assert_eq!(read("").unwrap_err().kind(), ErrorKind::UnexpectedEof);
        let deeply_nested = "*1\r\n".repeat(1_000_000);
        for bad in ["HTTP/1.1 400\r\n", "*9999\r\n", "$99999999999\r\n", ":x\r\n", &deeply_nested] {
            let start = &bad[..bad.len().min(32)];
            assert_eq!(read(bad).unwrap_err().kind(), ErrorKind::InvalidData, "{start}");
        }
    }
}
