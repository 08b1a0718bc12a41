"""Column types of each database, with generators of values up to their limits."""
import json
from collections.abc import Callable
from dataclasses import dataclass

LETTERS = ["a", "B", " ", "0", "é", "漢", "😀", "\n", "\t", "\r", '"', "'", "\\", "\\N", "\x01", "\x7f", ",", "{", "}", "null", "\u2028", "ß"]


@dataclass
class Type:
    """A column type and its value generator."""

    sql: str
    # The comparison rule for its values (values.py).
    kind: str
    # The PostgreSQL type that holds its values in the warehouse.
    warehouse_type: str
    # Generates a value as text from a random number generator.
    generate: Callable
    # The value of the first row, from which sinks can infer the type whatever the other values are.
    first_value: str


def integers(low, high):
    return lambda rng: str(rng.choice([low, high, 0, 1, high - 1, rng.randint(low, high), rng.randint(max(low, -100), 100)]))


def decimals(digits, scale):
    """Returns a generator of decimals with precision `digits` and the given scale."""

    def generate(rng):
        digit_count = rng.choice([1, 2, digits - scale, digits])
        unscaled = rng.choice([0, 10**digits - 1, rng.randrange(10**digit_count)])
        text = f"{unscaled:0{scale + 1}d}"
        return rng.choice(["", "", "-"] if unscaled else [""]) + (f"{text[:-scale]}.{text[-scale:]}" if scale else text)

    return generate


def floats(smallest, largest, digits):
    def generate(rng):
        return repr(rng.choice([0.0, 0.5, -1.0, 0.1, smallest, largest, -largest, float(f"{rng.uniform(-1e6, 1e6):.{digits}g}"), float(f"{rng.random():.{digits}g}")]))

    return generate


def strings(max_length):
    def generate(rng):
        if max_length > 2000 and rng.random() < 0.05:
            # Long and incompressible, so that PostgreSQL stores it out of line (TOAST).
            return "".join(rng.choices("abcdefghijklmnopqrstuvwxyz0123456789", k=rng.randint(3000, 9000)))
        plain = ["", " ", "a ", "null", "NaN", "007", "1e5", "true", "2026-01-01", "2026-01-01T00:00:00Z", '{"a":1}', "[]", "\\N", "\\."]
        return rng.choice([rng.choice(plain), "".join(rng.choices(LETTERS, k=rng.randrange(8)))])[:max_length]

    return generate


def random_bytes(rng):
    return rng.choice([b"", b"\0", b"\xff\xfe", rng.randbytes(rng.randrange(40))]).hex()


def random_date(rng):
    return rng.choice(["1000-01-01", "9999-12-31", "1970-01-01", "2024-02-29", f"{rng.randint(1900, 2100)}-{rng.randint(1, 12):02}-{rng.randint(1, 28):02}"])


def random_time(rng):
    return f"{rng.randrange(24):02}:{rng.randrange(60):02}:{rng.randrange(60):02}" + rng.choice(["", ".5", ".000001", ".999999", f".{rng.randrange(10**6):06}"])


def random_timestamp(rng):
    return f"{random_date(rng)} {random_time(rng)}"


def recent_timestamp(rng):
    return f"{rng.randint(1971, 2037)}-{rng.randint(1, 12):02}-{rng.randint(1, 28):02} {random_time(rng)}"


def random_json(rng, depth=2):
    """Generates JSON of any shape; its strings are never valid JSON themselves."""

    def value(depth):
        shape = rng.randrange(8 if depth else 6)
        match shape:
            case 0:
                return rng.choice([True, False])
            case 1:
                return rng.choice([0, -1, 9007199254740993, rng.randint(-(10**18), 10**18)])
            case 2:
                return rng.choice([0.5, 1e-7, 12345.678])
            case 3 | 4:
                return "x" + "".join(rng.choices(LETTERS, k=rng.randrange(5)))
            case 5:
                return None if depth < 2 else "x"
            case 6:
                return [value(depth - 1) for _ in range(rng.randrange(4))]
        return {rng.choice(["a", "é", "a b", "x.y", ""]): value(depth - 1) for _ in range(rng.randrange(4))}

    return json.dumps(value(depth), ensure_ascii=rng.random() < 0.5)


def random_int_array(rng):
    return "{" + ",".join(rng.choice(["NULL", "0", "-2147483648", "2147483647"]) for _ in range(rng.randrange(4))) + "}"


UUID = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"
TYPES = {
    "postgres": [
        Type("smallint", "number", "smallint", integers(-(2**15), 2**15 - 1), "1"),
        Type("bigint", "number", "bigint", integers(-(2**63), 2**63 - 1), "1"),
        Type("numeric(12,2)", "number", "numeric(12,2)", decimals(12, 2), "1234567890.12"),
        Type("numeric(38,10)", "number", "numeric", decimals(38, 10), "1234567890123456789012345678.0123456789"),
        Type("real", "real", "real", floats(1e-37, 3e38, 6), "1e-30"),
        Type("double precision", "double", "double precision", floats(5e-324, 1.7976931348623157e308, 17), "1e-300"),
        Type("boolean", "bool", "boolean", lambda rng: rng.choice(["true", "false"]), "true"),
        Type("text", "text", "text", strings(10000), "some text"),
        Type("varchar(40)", "text", "varchar(40)", strings(40), "some text"),
        Type("timestamp", "time", "timestamp", random_timestamp, "2026-01-01 00:00:00"),
        Type("timestamptz", "time", "timestamptz", lambda rng: recent_timestamp(rng) + "+00", "2026-01-01 00:00:00+00"),
        Type("date", "text", "date", random_date, "2026-01-01"),
        Type("jsonb", "json", "jsonb", random_json, '{"a": 1}'),
        Type("json", "json", "json", random_json, '{"a": 1}'),
        Type("bytea", "bytes", "bytea", random_bytes, "00ff"),
        Type("uuid", "text", "uuid", lambda rng: UUID[:-2] + f"{rng.randrange(256):02x}", UUID),
        Type("int[]", "json", "int[]", random_int_array, "{1}"),
    ],
    "mariadb": [
        Type("tinyint", "number", "smallint", integers(-128, 127), "1"),
        Type("bigint", "number", "bigint", integers(-(2**63), 2**63 - 1), "1"),
        Type("bigint unsigned", "number", "numeric", integers(0, 2**64 - 1), "18446744073709551615"),
        Type("decimal(12,2)", "number", "numeric(12,2)", decimals(12, 2), "1234567890.12"),
        Type("decimal(38,10)", "number", "numeric", decimals(38, 10), "1234567890123456789012345678.0123456789"),
        Type("float", "real", "real", floats(1e-37, 3e38, 6), "1e-30"),
        Type("double", "double", "double precision", floats(1e-300, 1.7976931348623157e308, 17), "1e-300"),
        Type("longtext", "text", "text", strings(10000), "some text"),
        Type("varchar(40)", "text", "varchar(40)", strings(40), "some text"),
        Type("datetime(6)", "time", "timestamp", random_timestamp, "2026-01-01 00:00:00"),
        Type("timestamp(6) NULL", "time", "timestamptz", recent_timestamp, "2026-01-01 00:00:00"),
        Type("date", "text", "date", random_date, "2026-01-01"),
        Type("json", "json", "jsonb", random_json, '{"a": 1}'),
        Type("blob", "bytes", "bytea", random_bytes, "00ff"),
    ],
    "sqlite": [
        Type("INTEGER", "number", "bigint", integers(-(2**63), 2**63 - 1), "1"),
        Type("REAL", "double", "double precision", floats(5e-324, 1.7976931348623157e308, 17), "1e-300"),
        Type("TEXT", "text", "text", strings(10000), "some text"),
        Type("JSON", "json", "jsonb", random_json, '{"a": 1}'),
        Type("BLOB", "bytes", "bytea", random_bytes, "00ff"),
    ],
}


def one_of(*texts):
    return lambda rng: rng.choice(texts)


# Values that only a column of the same type, or text, can hold.
EDGE_TYPES = {
    "postgres": [
        Type("numeric", "number", "numeric", one_of("NaN", "0.1", "9" * 100, "-0." + "0" * 50 + "1", "1e20", "12.50"), "1.5"),
        Type("timestamp(6)", "time", "timestamp", one_of("infinity", "-infinity", "0044-03-15 01:02:03 BC", "294276-12-31 23:59:59.999999", "0001-01-01 00:00:00"), "2026-01-01 00:00:00"),
        Type("timestamptz(6)", "time", "timestamptz", one_of("infinity", "0044-03-15 01:02:03+00 BC", "20000-01-01 00:00:00+00"), "2026-01-01 00:00:00+00"),
        Type("interval", "text", "interval", one_of("1 year 2 mons 3 days 04:05:06.789", "-1 days", "00:00:00", "-00:00:01"), "1 day"),
        Type("time", "text", "time", lambda rng: random_time(rng), "12:00:00"),
        Type("text[]", "json", "text[]", one_of("{}", '{"a,b","\\"q\\"","NULL",NULL,"{}",""}', '{" ",é,"back\\\\slash"}'), "{a}"),
        Type("char(4)", "json", "char(4)", one_of("", "a", "ab c", "é"), "abcd"),
        Type("inet", "json", "inet", one_of("10.0.0.0/8", "::1", "192.168.0.1"), "10.0.0.1"),
        Type("int4range", "text", "int4range", one_of("[1,5)", "empty", "(,7)"), "[1,2)"),
        Type("bit(5)", "text", "bit(5)", one_of("00000", "10101"), "11111"),
    ],
    "mariadb": [
        Type("time(6)", "time", "interval", one_of("23:59:59.999999", "00:00:00"), "12:00:00.000001"),
        Type("year", "number", "smallint", one_of("1901", "2155"), "2026"),
        Type("enum('a','it''s','漢')", "text", "text", one_of("a", "it's", "漢"), "a"),
        Type("set('x','y','z')", "text", "text", one_of("", "x", "x,z"), "x"),
        Type("char(4)", "text", "varchar(4)", one_of("a", "ab c", "é"), "abcd"),
        Type("decimal(65,30)", "number", "numeric", decimals(65, 30), "1.5"),
        Type("mediumint unsigned", "number", "int", integers(0, 2**24 - 1), "1"),
    ],
    "sqlite": [],
}

def long_text(rng):
    """Generates hexadecimal digits; often so many that PostgreSQL stores them out of line (TOAST)."""
    return rng.randbytes(rng.choice([2, 2500])).hex()


# An update that leaves a long value alone does not write it to PostgreSQL's log.
LONG_TYPES = [
    Type("varchar", "text", "varchar", lambda rng: "x" + long_text(rng), "some text"),
    Type("bytea", "bytes", "bytea", long_text, "00ff"),
    Type("jsonb", "json", "jsonb", lambda rng: json.dumps({"a": long_text(rng)}), '{"a": 1}'),
    Type("int[]", "json", "int[]", lambda rng: str({rng.randrange(2**31) for _ in range(rng.choice([1, 700]))}), "{1}"),
]
# More types, and values that are no number or no day of the calendar. Only the differential test uses them.
SPECIAL_TYPES = {
    "postgres": [
        Type("integer", "number", "integer", integers(-(2**31), 2**31 - 1), "1"),
        Type("numeric(9,3)", "number", "numeric(9,3)", one_of("NaN", "999999.999", "-0.001"), "123456.125"),
        Type("float8", "double", "float8", one_of("NaN", "Infinity", "-Infinity", "0.25"), "1e-300"),
        Type("pg_catalog.date", "time", "date", one_of("infinity", "-infinity", "0001-01-01", "0044-03-15 BC", "5874897-12-31"), "2026-01-01"),
        Type("timestamp(3)", "time", "timestamp(3)", one_of("infinity", "-infinity", "1969-12-31 23:59:59.999"), "2026-01-01 00:00:00"),
        Type("timestamptz(0)", "time", "timestamptz(0)", one_of("infinity", "-infinity", "1969-12-31 23:59:59+00"), "2026-01-01 00:00:00+00"),
        Type("time(3)", "text", "time(3)", one_of("00:00:00", "24:00:00", "23:59:59.999"), "12:00:00"),
        Type("bigint[]", "json", "bigint[]", one_of("{}", "{NULL}", "{-9223372036854775808,9223372036854775807}"), "{1}"),
        Type("boolean[]", "json", "boolean[]", one_of("{}", "{t,NULL,f}"), "{t}"),
        Type("numeric(5,2)[]", "json", "numeric(5,2)[]", one_of("{}", "{999.99,NULL,-0.01}"), "{1.25}"),
        Type("uuid[]", "json", "uuid[]", one_of("{}", f"{{{UUID},NULL}}"), f"{{{UUID}}}"),
        Type("smallint[][]", "json", "smallint[][]", one_of("{}", "{1}", "{{1,2},{3,NULL}}"), "{{1}}"),
        Type("varbit", "text", "varbit", one_of("", "0", "0010", "1" * 70), "101"),
        Type("cidr", "text", "cidr", one_of("0.0.0.0/0", "2001:db8::/32"), "10.0.0.0/8"),
        Type("macaddr", "text", "macaddr", one_of("00:00:00:00:00:00", "ff:ff:ff:ff:ff:ff"), "08:00:2b:01:02:03"),
        Type("xml", "text", "xml", one_of("<a/>", "<a b='&amp;'>é</a>", "text"), "<a/>"),
        Type("point", "text", "point", one_of("(0,0)", "(-1.5,1e+300)"), "(1,2)"),
        Type("tsvector", "text", "tsvector", one_of("", "a:1 b:2"), "a"),
        *2 * LONG_TYPES,
    ],
    "mariadb": [
        Type("smallint unsigned", "number", "int", integers(0, 2**16 - 1), "1"),
        Type("int", "number", "int", integers(-(2**31), 2**31 - 1), "1"),
        Type("int unsigned", "number", "bigint", integers(0, 2**32 - 1), "1"),
        Type("date NULL", "time", "date", one_of("0000-00-00", "2026-00-00", "9999-12-31"), "2026-01-01"),
        Type("datetime", "time", "timestamp", one_of("0000-00-00 00:00:00", "9999-12-31 23:59:59"), "2026-01-01 00:00:00"),
        Type("timestamp NULL", "time", "timestamptz", one_of("0000-00-00 00:00:00", "1970-01-01 00:00:01", "2038-01-19 03:14:07"), "2026-01-01 00:00:00"),
        Type("time", "time", "interval", one_of("-838:59:59", "838:59:59", "-00:00:01"), "12:00:00"),
        Type("varbinary(40)", "bytes", "bytea", random_bytes, "00ff"),
        Type("binary(4)", "bytes", "bytea", one_of("00000000", "61000000", "ffffffff"), "00ff00ff"),
        Type("tinytext CHARACTER SET latin1", "text", "text", one_of("", "é", "ß€"), "some text"),
    ],
}
