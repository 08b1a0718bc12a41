"""Converts values from any source or sink to a canonical form, so that they can be compared with `==`."""
import base64
import datetime
import json
import re
import struct
from decimal import Decimal, InvalidOperation

NON_FINITE = {"NaN": "NaN", "Infinity": "Infinity", "-Infinity": "-Infinity"}
EPOCH = datetime.datetime(1970, 1, 1)
MICROS_PER_DAY = 86_400_000_000


class TypeMismatch(ValueError):
    """A value does not have the type of its column."""


def number(text):
    try:
        return NON_FINITE.get(text) or Decimal(text)
    except InvalidOperation:
        raise TypeMismatch(f"{text!r} is no number") from None


def real(struct_format, text):
    # Infinity and NaN stay text, so that they compare equal to themselves.
    return NON_FINITE.get(text) or struct.unpack(struct_format, struct.pack(struct_format, float(text)))[0]


def normalize_timestamp(text):
    """Strips the UTC suffix and the trailing zeros of the fraction, and writes ISO 8601's signed years as PostgreSQL does."""
    if signed := re.fullmatch(r"([+-]\d{4,}|0000(?!-00))(-\d\d-\d\d.*)", text):
        year = int(signed[1])
        text = f"{year:04}{signed[2]}" if year > 0 else f"{1 - year:04}{signed[2]} BC"
    text, era = text.removesuffix(" BC"), " BC" * text.endswith(" BC")
    text = text.replace("T", " ").removesuffix("Z").removesuffix("+00")
    return (text.rstrip("0").removesuffix(".") if "." in text else text) + era


def timestamp_from_micros(micros):
    # Python has only the years 1 to 9999, but the calendar repeats every 400 years.
    cycles, micros = divmod(micros, 146097 * MICROS_PER_DAY)
    time = EPOCH + datetime.timedelta(microseconds=micros)
    return normalize_timestamp(f"{time.year + 400 * cycles:+05}{time.isoformat(' ')[4:]}")


def date_from_days(days):
    return timestamp_from_micros(days * MICROS_PER_DAY).replace(" 00:00:00", "")


def is_zero_date(value, column_type):
    """Whether a value is one of MariaDB's dates without a month or day."""
    return column_type.kind == "time" and value is not None and "-00" in value[4:10]


def parse_json(text):
    return json.loads(text, parse_float=Decimal, parse_int=Decimal)


def freeze(value):
    """Converts JSON to a hashable value in which true differs from 1."""
    if isinstance(value, dict):
        return ("object", tuple(sorted((key, freeze(inner)) for key, inner in value.items())))
    if isinstance(value, list):
        return ("list", tuple(map(freeze, value)))
    return (type(value).__name__, value)


def from_client_text(kind, text):
    """Converts the text that a database's client printed."""
    if text is None:
        return None
    match kind:
        case "number":
            return number(text)
        case "real":
            return real("f", text)
        case "double":
            return real("d", text)
        case "bool":
            return {"true": True, "false": False}[text]
        case "bytes":
            return bytes.fromhex(text)
        case "time":
            return normalize_timestamp(text)
        case "json":
            return freeze(parse_json(text))
    return text


def from_json_value(kind, value):
    """Converts a value from `parse_json` or from a typed column."""
    if value is None or kind == "raw":
        return value
    if kind == "json":
        return freeze(value)
    if kind == "bool":
        if not isinstance(value, bool):
            raise TypeMismatch(f"{value!r} is neither true nor false")
        return value
    if kind in ("number", "real", "double"):
        if isinstance(value, bool) or (isinstance(value, str) and value not in NON_FINITE):
            raise TypeMismatch(f"{value!r} is no number")
        return from_client_text(kind, repr(value) if isinstance(value, float) else str(value))
    if not isinstance(value, str):
        raise TypeMismatch(f"{value!r} is no text")
    if kind == "bytes":
        return base64.b64decode(value, validate=True)
    return from_client_text(kind, value)
