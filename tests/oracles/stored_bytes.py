"""Prints what the files below these paths hold, decompressed: all records of a broker's segments, whether committed, aborted or
before the start of their log, the values and statistics of Parquet files, the blocks of Avro files, and any other file as it is.

    stored_bytes.py PATTERN PATH…

Each match of the pattern is printed once for a file, after its path.
"""
import gzip
import io
import re
import struct
import sys
import zlib
from pathlib import Path

import pyarrow
import pyarrow.parquet
import zstandard

BATCH_HEADER_BYTES = 61


def unpack_zstd(data):
    return zstandard.ZstdDecompressor().stream_reader(io.BytesIO(data), read_across_frames=True).read()


def unpack_lz4(data):
    return pyarrow.CompressedInputStream(pyarrow.BufferReader(data), "lz4").read()


def segment_contents(data):
    codecs = {0: bytes, 1: gzip.decompress, 3: unpack_lz4, 4: unpack_zstd}
    while len(data) >= BATCH_HEADER_BYTES:
        (length,) = struct.unpack_from(">i", data, 8)
        (attributes,) = struct.unpack_from(">h", data, 21)
        yield codecs[attributes & 7](data[BATCH_HEADER_BYTES:12 + length])
        data = data[12 + length:]


def parquet_contents(data):
    yield data
    yield repr(pyarrow.parquet.read_table(pyarrow.BufferReader(data)).to_pylist()).encode()


def read_avro_number(file):
    number, shift = 0, 0
    while True:
        byte = file.read(1)[0]
        number |= (byte & 127) << shift
        shift += 7
        if byte < 128:
            return (number >> 1) ^ -(number & 1)


def avro_contents(data):
    file = io.BytesIO(data[4:])
    header = {}
    while count := read_avro_number(file):
        for _ in range(count):
            name = file.read(read_avro_number(file))
            header[name] = file.read(read_avro_number(file))
    yield repr(header).encode()

    codecs = {b"null": bytes, b"deflate": lambda block: zlib.decompress(block, -15), b"zstandard": unpack_zstd}
    while file.read(16) and file.tell() < len(data) - 4:
        read_avro_number(file)
        yield codecs[header.get(b"avro.codec", b"null")](file.read(read_avro_number(file)))


def contents(path):
    data = path.read_bytes()
    if re.fullmatch(r"\d{20}\.log.*", path.name):
        return segment_contents(data)
    if data.startswith(b"PAR1"):
        return parquet_contents(data)
    if data.startswith(b"Obj\x01"):
        return avro_contents(data)
    return [gzip.decompress(data) if data.startswith(b"\x1f\x8b") else data]


def main(pattern, *roots):
    for root in map(Path, roots):
        for path in [root] if root.is_file() else sorted(root.rglob("*")):
            try:
                matches = {match for part in contents(path) for match in re.findall(pattern.encode(), part)} if path.is_file() else []
            except FileNotFoundError:
                # The broker has just deleted it.
                continue
            for match in sorted(matches):
                print(path, match.decode())


if __name__ == "__main__":
    main(*sys.argv[1:])
