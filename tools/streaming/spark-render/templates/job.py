import argparse
import bisect
import hashlib
import json
import math
import re
import sys
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from typing import Optional

from common import DAY_US, GROUP, NAME, add_dropped, kafka_options, publish_offsets, read_sent, start_local_session, start_session, stop_local_session
from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as f
from pyspark.sql import types as t
from window_snapshots import OpenSnapshots, known_rows, without_repeats

LINE_BYTES = 1 << 20
DIGITS = 24
ONE = 10**DIGITS
END_US = 84_006 * 86_400_000_000  # 2200-01-01
FAR_US = 1 << 62
GROWTH = 1.02
BETWEEN = "\x1e"
NUMBERS = ("sum", "min", "max", "avg", "quantile")
EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
DEDUPE, JOIN = STEP.get("dedupe"), STEP.get("join")
# What open windows are made of.
PLAN = [STEP[name] for name in ("time", "unit", "size_us", "every_us", "gap_us", "keys", "inputs", "aggregates")]
PLAN += [STEP[name] for name in ("days", "dedupe", "join") if name in STEP]
PLAN = hashlib.sha256(json.dumps(PLAN, sort_keys=True).encode()).hexdigest()[:16]


# Rows: what a line says, with every digit.


class Number(str):
    """A number as it was written."""


class Bad(Exception):
    """Why a line is no row: the field, if it is one's, and the reason."""


def no_number(text):
    raise Bad(None, f"{text} is no JSON")


def read_row(value):
    """The object of a line."""
    if len(value) > LINE_BYTES:
        raise Bad(None, f"longer than {LINE_BYTES} bytes")
    try:
        text = bytes(value).decode()
        row = json.loads(text, parse_int=Number, parse_float=Number, parse_constant=no_number)
        if "\\u" in text:
            json.dumps(row, ensure_ascii=False).encode()
    except (ValueError, RecursionError) as error:
        raise Bad(None, str(error)) from None
    if not isinstance(row, dict):
        raise Bad(None, "not an object")
    return row


def find(row, path):
    for name in path:
        if not isinstance(row, dict):
            return None
        row = row.get(name)
    return row


def kind(value):
    if isinstance(value, Number):
        return "a number"
    names = {str: "a string", bool: "true or false", list: "a list", dict: "an object"}
    return names.get(type(value), "null")


def written(value):
    """A value as JSON, numbers as they came."""
    if isinstance(value, Number):
        return str(value)
    if isinstance(value, dict):
        return "{" + ",".join(f"{written(name)}:{written(below)}" for name, below in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(written, value)) + "]"
    return json.dumps(value, ensure_ascii=False)


def one_number(text):
    """A number as everybody writes it who means the same: 7 of 7.0 and 70e-1."""
    if text.isdigit() or abs(Decimal(text).adjusted()) > 400:
        return str(text)
    plain = format(Decimal(text), "f")
    plain = plain.rstrip("0").rstrip(".") if "." in plain else plain
    return "0" if plain == "-0" else plain


TIME = re.compile(
    r"(\d{4})-(\d\d)-(\d\d)(?:[Tt ](\d\d):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?(?: ?(?:[Zz]|UTC|([+-])(\d\d)(?::?(\d\d))?))?)?",
    re.ASCII,
)


def time_of(value, field):
    """Microseconds since 1970."""
    if isinstance(value, Number):
        if not STEP["unit"]:
            raise Bad(field, "a number, and nobody said what it counts")
        whole, part = number_of(value, field)
        factor = {"s": 1_000_000, "ms": 1000, "us": 1}[STEP["unit"]]
        time_us = whole * factor + (abs(part) * factor // ONE) * (-1 if part < 0 else 1)
    elif isinstance(value, str):
        time_us = time_of_text(value)
        if time_us is None:
            raise Bad(field, "not a time of RFC 3339 such as 2026-01-31T12:00:00Z")
    else:
        raise Bad(field, f"expected a time, found {kind(value)}")
    if not 0 <= time_us < END_US:
        raise Bad(field, "not between 1970 and 2199")
    return time_us


def time_of_text(text):
    found = TIME.fullmatch(text)
    if not found:
        return None
    year, month, day, hour, minute, second = (int(found[n] or 0) for n in range(1, 7))
    east = int(found[9] or 0) * 60 + int(found[10] or 0)
    if hour > 23 or minute > 59 or second > 60 or int(found[9] or 0) > 23 or int(found[10] or 0) > 59:
        return None
    try:
        date = datetime(year, month, day, tzinfo=timezone.utc) - EPOCH
    except ValueError:
        return None
    seconds = date.days * 86_400 + (hour * 60 + minute) * 60 + second
    seconds -= east * (-60 if found[8] == "-" else 60)
    return seconds * 1_000_000 + int((found[7] or "")[:6].ljust(6, "0"))


NUMBER = re.compile(r"(-?)(\d+)(?:\.(\d+))?(?:[eE]([+-]?)(\d+))?", re.ASCII)


def number_of(value, field):
    """The whole and the part, in units of 10^-24: both have its sign."""
    sign, whole, part, below, exponent = NUMBER.fullmatch(value).groups(default="")
    digits = whole + part
    # What has more digits than that is far out on either side.
    power = int((below or "+") + (exponent.lstrip("0")[:18] or "0")) - len(part)
    short = digits.rstrip("0")
    power += len(digits) - len(short)
    short = short.lstrip("0")
    if not short:
        return 0, 0
    if -power > DIGITS or len(short) + power > DIGITS:
        raise Bad(field, f"more than {DIGITS} digits before or after the point")
    whole, part = divmod(int(short) * 10 ** (DIGITS + power), ONE)
    return (-whole, -part) if sign else (whole, part)


def bin_of(whole, part):
    """The sign, and the place among those of that sign, of bins that grow by a fiftieth."""
    value = float(whole) + float(part) / float(ONE)
    if value == 0:
        return (0, 0, 1)
    place = math.ceil(math.log(abs(value)) / math.log(GROWTH))
    return (-1, -place, 1) if value < 0 else (1, place, 1)


def match_key(row: dict, rule: Optional[dict]) -> Optional[str]:
    """The values by which a row is deduplicated or joined. As in SQL, null matches nothing."""
    values = [find(row, path) for path in rule["paths"]] if rule else [None]
    if None in values:
        return None
    return BETWEEN.join(one_number(value) if isinstance(value, Number) else written(value) for value in values)


def parse(value, topic):
    """Reason, field, time, key, and what each field that is wanted holds."""
    try:
        row = read_row(value)
        time_us = time_of(find(row, STEP["time"]["path"]), STEP["time"]["field"])
        # The fields of the other side of a join are null until the rows are paired.
        joined = bool(JOIN) and topic == JOIN["topic"]
        keys = []
        for key in STEP["keys"]:
            found = find(row, key["path"]) if key.get("joined", False) == joined else None
            if isinstance(found, (list, dict)):
                raise Bad(key["field"], f"{kind(found)} cannot be a key")
            keys.append(one_number(found) if isinstance(found, Number) else written(found))
        values = []
        for wanted in STEP["inputs"]:
            found = find(row, wanted["path"]) if wanted.get("joined", False) == joined else None
            if found is None:
                values.append(None)
            elif not wanted["number"]:
                values.append(written(found))
            elif isinstance(found, Number) or isinstance(found, str) and NUMBER.fullmatch(found):
                values.append(tuple(map(str, number_of(found, wanted["field"]))))
            else:
                raise Bad(wanted["field"], f"expected a number, found {kind(found)}")
        return (None, None, time_us, BETWEEN.join(keys), None if joined else match_key(row, DEDUPE), match_key(row, JOIN), *values)
    except Bad as bad:
        field, why = bad.args
        return (why, field, None, None, None, None, *(None for _ in STEP["inputs"]))


def parsed_type():
    pair = t.StructType([t.StructField("w", t.StringType()), t.StructField("p", t.StringType())])
    fields = [t.StructField("why", t.StringType()), t.StructField("field", t.StringType())]
    fields += [t.StructField("ts", t.LongType()), t.StructField("group", t.StringType())]
    fields += [t.StructField("dedupe_key", t.StringType()), t.StructField("join_key", t.StringType())]
    for n, wanted in enumerate(STEP["inputs"]):
        fields.append(t.StructField(f"i{n}", pair if wanted["number"] else t.StringType()))
    return t.StructType(fields)


def python(function, answers):
    """The same on every executor, whether it has Arrow or not."""
    return f.udf(function, answers, useArrow=False)


# Aggregates: what one row brings, how two are put together, and what comes out.


def whole_and_part(column):
    big = "decimal(38,0)"
    return column["w"].cast(big).alias("w"), column["p"].cast(big).alias("p")


BINS = t.ArrayType(t.StructType([t.StructField(name, t.IntegerType() if name != "n" else t.LongType()) for name in "spn"]))


def begun(aggregate):
    """What one row brings for an aggregate; null if it has no value."""
    if aggregate["function"] == "count":
        return f.lit(1).cast("long")
    value = f.col(f'r.i{aggregate["input"]}')
    function = aggregate["function"]
    if function in ("sum", "avg"):
        had = f.struct(*whole_and_part(value), f.lit(1).cast("long").alias("n"))
    elif function in ("min", "max"):
        had = f.struct(*whole_and_part(value))
    elif function in ("first", "last"):
        had = f.struct(f.col("r.ts").alias("ts"), "topic", "partition", "offset", value.alias("v"))
    elif function == "distinct":
        had = f.array(value)
    else:
        had = f.array(python(lambda whole, part: whole and bin_of(int(whole), int(part)), BINS.elementType)(value["w"], value["p"]))
    return f.when(value.isNotNull(), had)


def merged(aggregate, column):
    function = aggregate["function"]
    if function == "count":
        return f.sum(column)
    if function in ("sum", "avg"):
        return f.struct(*(f.sum(column[name]).cast(kind).alias(name) for name, kind in SUMMED))
    if function in ("min", "first"):
        return f.min(column)
    if function in ("max", "last"):
        return f.max(column)
    if function == "distinct":
        return f.array_distinct(f.flatten(f.collect_set(column)))
    return python(merge_bins, BINS)(f.flatten(f.collect_list(column)))


SUMMED = (("w", "decimal(38,0)"), ("p", "decimal(38,0)"), ("n", "long"))


def merge_bins(bins):
    counts = {}
    for sign, place, count in bins:
        counts[sign, place] = counts.get((sign, place), 0) + count
    return [(*at, counts[at]) for at in sorted(counts)]


def decimal_text(units):
    """A number of units of 10^-24, without zeros at its end."""
    whole, part = divmod(abs(units), ONE)
    sign = "-" if units < 0 else ""
    return f"{sign}{whole}.{part:0{DIGITS}}".rstrip("0").rstrip(".")


def units(pair):
    return int(pair["w"]) * ONE + int(pair["p"])


def mean(total, count):
    """To 12 digits after the point, halves away from zero."""
    step = 10**12
    size = abs(total) // count
    size = (size + step // 2) // step * step
    return -size if total < 0 else size


def power(base, exponent):
    """As the compiler of stream-agg multiplies: the last bit is the same."""
    result, left = 1.0, abs(exponent)
    while left:
        if left & 1:
            result *= base
        left >>= 1
        if left:
            base *= base
    return 1 / result if exponent < 0 else result


def quantile(bins, per_mille):
    rank = max(-(-sum(count for _, _, count in bins) * per_mille // 1000), 1)
    before = 0
    for sign, place, count in bins:
        before += count
        if before >= rank:
            value = sign * 2 * power(GROWTH, sign * place) / (GROWTH + 1)
            text = format(Decimal(repr(float(f"{value:.8e}"))), "f")
            return text.rstrip("0").rstrip(".") if "." in text else text
    return "null"


def answer(aggregate, had):
    function = aggregate["function"]
    if function == "distinct":
        return str(len({value if value[0] in '"[{tf' else one_number(value) for value in had or []}))
    if function == "count":
        return str(had)
    if had is None or (function in ("sum", "avg") and not had["n"]):
        return "null"
    if function == "sum":
        return decimal_text(units(had))
    if function == "avg":
        return decimal_text(mean(units(had), had["n"]))
    if function in ("min", "max"):
        return decimal_text(units(had))
    if function in ("first", "last"):
        return had["v"]
    return quantile(had, aggregate["per_mille"])


def time_text(time_us):
    time = EPOCH + timedelta(microseconds=time_us)
    digits = time.microsecond
    part = f".{digits // 1000:03}" if digits and digits % 1000 == 0 else f".{digits:06}" if digits else ""
    return f"{time:%Y-%m-%dT%H:%M:%S}{part}Z"


def result(start_us, end_us, group, *aggregates):
    """The key and the text of a row of output."""
    keys = [f"{written(key['name'])}:{text}" for key, text in zip(STEP["keys"], group.split(BETWEEN))]
    start = f'"window_start":"{time_text(start_us)}"'
    fields = [start, f'"window_end":"{time_text(end_us)}"', *keys]
    fields += [f"{written(a['name'])}:{answer(a, had)}" for a, had in zip(STEP["aggregates"], aggregates)]
    fields += ['"rev":0', '"final":true']
    return "{" + ",".join([start, *keys]) + "}", "{" + ",".join(fields) + "}"


# A batch: what is late, what goes into which window, which windows are over.

COUNT = len(STEP["aggregates"])
NO_MARKS = {"plan": PLAN, "watermark": None, "first": None, "partitions": [], "flushed": False, "knows_rows": True}
HEADERS = "array<struct<key:string,value:binary>>"


def header(name, value):
    return f.struct(f.lit(name).alias("key"), value.cast("binary").alias("value"))


def with_headers(*more):
    """Those a message had, and more. Its marks would start a snapshot wherever it is sent from there."""
    had = f.coalesce(f.col("headers"), f.array().cast(HEADERS))
    had = f.filter(had, lambda header: ~header["key"].isin("bareplane.position", "bareplane.step"))
    return f.concat(had, f.array(*more).cast(HEADERS))


def progress(now_us: int) -> Column:
    """The time to which a row advances its partition: its own, or for a result of stream-agg, that of its header."""
    headers = f.filter("headers", lambda header: header["key"] == "bareplane.progress")
    bounds = f.from_json(f.try_element_at(headers, f.lit(1))["value"].cast("string"), "start_us long, end_us long")
    by_field = {("window_start",): bounds["start_us"], ("window_end",): bounds["end_us"]}
    time_us = f.coalesce(by_field.get(tuple(STEP["time"]["path"]), f.least(bounds["start_us"], "r.ts")), "r.ts")
    return f.when(time_us <= now_us + DAY_US, time_us).otherwise(-FAR_US)


def judged(good: DataFrame, marks: dict, snapshots: OpenSnapshots) -> DataFrame:
    """Rows with the time before which all is over for them."""
    watermark = f.lit(marks["watermark"]).cast("long")
    if STEP["judge"] == "batch":
        return good.withColumn("over", f.coalesce(watermark, f.lit(-FAR_US)))
    known = [(place[0], place[1], latest) for *place, latest, _ in marks["partitions"]]
    known = good.sparkSession.createDataFrame(known, "topic string, partition int, latest long")
    before = Window.partitionBy("topic", "partition").orderBy("offset").rowsBetween(Window.unboundedPreceding, -1)
    # The rows of a snapshot are in the order of their key.
    in_order = f.when(~f.col("topic").isin(STEP["snapshots"]) & ~snapshots.is_involved(), f.col("progress"))
    seen = f.greatest(f.max(in_order).over(before), f.col("latest")) - STEP["bound_us"]
    rows = good.join(f.broadcast(known), ["topic", "partition"], "left")
    return rows.withColumn("over", f.coalesce(f.greatest(seen, watermark), f.lit(-FAR_US))).drop("latest")


def days_around(ts):
    """From midnight to midnight, where people are."""
    count, first, zone = (STEP["days"][name] for name in ("count", "first", "zone"))
    day = f.unix_date(f.from_utc_timestamp(f.timestamp_micros(ts), zone).cast("date"))
    start = day - f.pmod(day - first, f.lit(count))

    def midnight(day):
        return f.unix_micros(f.to_utc_timestamp(f.date_from_unix_date(day).cast("timestamp"), zone))

    return midnight(start), midnight(start + count)


def placed(rows):
    """Each row with the windows it is in; none if it is late."""
    ts, lateness = f.col("r.ts"), STEP["lateness_us"]
    if STEP["gap_us"]:
        end = ts + STEP["gap_us"]
        late = ts + lateness < f.col("over") if STEP["judge"] == "row" else end + lateness <= f.col("over")
        window = f.array(f.struct(ts.alias("start"), end.alias("end")))
        return rows.withColumn("windows", f.when(~late, window).otherwise(f.slice(window, 1, 0)))
    if "days" in STEP:
        start, end = days_around(ts)
        window = f.array(f.struct(start.alias("start"), end.alias("end")))
        late = end + lateness <= f.col("over")
        return rows.withColumn("windows", f.when(~late, window).otherwise(f.slice(window, 1, 0)))
    size, every = STEP["size_us"], STEP["every_us"]
    newest = ts - ts % every
    starts = f.transform(f.sequence(f.lit(0), f.lit((size - 1) // every)), lambda n: newest - n.cast("long") * every)
    starts = f.filter(starts, lambda start: (start + size > ts) & (start + size + lateness > f.col("over")))
    return rows.withColumn("windows", f.transform(starts, lambda s: f.struct(s.alias("start"), (s + size).alias("end"))))


def first_occurrences(earlier: list[int], rows: list) -> list:
    """Of the rows of one key, in their order, those that are not too close to one that has counted."""
    times, kept = sorted(earlier), []
    for row in rows:
        index = bisect.bisect(times, row.r.ts)
        if all(abs(row.r.ts - other) >= DEDUPE["within_us"] for other in times[max(index - 1, 0):index + 1]):
            times.insert(index, row.r.ts)
            kept.append(row)
    return kept


def deduplicated(rows: DataFrame, earlier: DataFrame) -> DataFrame:
    both = rows.select("r.dedupe_key", f.struct("*").alias("row")).unionByName(earlier.select("r.dedupe_key", "r.ts"), allowMissingColumns=True)
    groups = both.where("dedupe_key is not null").groupBy("dedupe_key")
    groups = groups.agg(f.collect_list("ts").alias("times"), f.sort_array(f.collect_list("row")).alias("rows")).where("size(rows) > 0")
    kept = groups.select(f.inline(python(first_occurrences, t.ArrayType(rows.schema))("times", "rows")))
    return kept.unionByName(rows.where("r.dedupe_key is null"))


def paired(rows: DataFrame, earlier: DataFrame) -> DataFrame:
    """The pairs with at least one new row. Each has the later time and the fields of both, and is never late."""
    both = rows.withColumn("new", f.lit(True)).unionByName(earlier.withColumn("new", f.lit(False)))
    is_joined = f.col("topic") == JOIN["topic"]
    right = both.where(is_joined).select(f.col("r").alias("other"), f.col("new").alias("other_new"))
    is_near = f.abs(f.col("r.ts") - f.col("other.ts")) <= JOIN["within_us"]
    pairs = both.where(~is_joined).join(right, f.expr("r.join_key = other.join_key and (new or other_new)") & is_near)
    keys = [f.split("other.group" if key.get("joined") else "r.group", BETWEEN)[n] for n, key in enumerate(STEP["keys"])]
    values = [f.coalesce(f"r.i{n}", f"other.i{n}").alias(f"i{n}") for n in range(len(STEP["inputs"]))]
    row = f.struct(f.greatest("r.ts", "other.ts").alias("ts"), f.concat_ws(BETWEEN, *keys).alias("group"), *values)
    return pairs.withColumns({"r": row, "over": f.lit(-FAR_US)})


def unexpired(rows: DataFrame, marks: dict) -> DataFrame:
    """The rows that a later one may still repeat or join."""
    if marks["watermark"] is None:
        return rows
    length_us = (STEP["days"]["count"] + 1) * DAY_US if "days" in STEP else STEP["size_us"] or STEP["gap_us"]
    within_us = max(rule["within_us"] for rule in (DEDUPE, JOIN) if rule)
    return rows.where(f.col("r.ts") >= marks["watermark"] - STEP["lateness_us"] - within_us - (0 if JOIN else length_us))


def dropped_rows(good: DataFrame, late: DataFrame, bad: DataFrame, marks: dict, now_us: int) -> dict[str, dict[str, int]]:
    """The totals of late and rejected rows after a batch, by topic."""
    future = good.where(f.col("r.ts") > now_us + DAY_US)
    if not marks.get("knows_rows"):
        # This state has no digests of the last snapshot, so repeated rows cannot be told from late ones.
        late = late.where(~f.col("topic").isin(STEP["snapshots"]))
    rows = [frame.select("topic", f.lit(cause).alias("cause")) for cause, frame in (("late", late), ("rejected", bad), ("future", future))]

    totals = dict(marks.get("dropped", {}))
    for topic, cause, count in rows[0].union(rows[1]).union(rows[2]).groupBy("topic", "cause").count().collect():
        if cause == "future":
            print(f"{NAME}: rows more than a day ahead of the clock: {count}; they close no other windows", file=sys.stderr)
        else:
            totals[topic] = add_dropped(totals.get(topic, {}), {cause: count})
    return totals


def together(parts):
    """Parts of the same window and key, put together."""
    columns = [merged(a, f.col(f"a{n}")).alias(f"a{n}") for n, a in enumerate(STEP["aggregates"])]
    if not STEP["gap_us"]:
        return parts.groupBy("start", "end", "group").agg(*columns)
    ordered = Window.partitionBy("group").orderBy("start", "end")
    before = f.max("end").over(ordered.rowsBetween(Window.unboundedPreceding, -1))
    parts = parts.withColumn("new", f.when(f.col("start") < before, 0).otherwise(1))
    parts = parts.withColumn("session", f.sum("new").over(ordered.rowsBetween(Window.unboundedPreceding, 0)))
    ends = [f.min("start").alias("start"), f.max("end").alias("end")]
    return parts.groupBy("group", "session").agg(*ends, *columns).drop("session")


def moved(marks: dict, seen: list, snapshots: OpenSnapshots) -> dict:
    """The marks after a batch: how far each partition is, and with them the watermark."""
    known = {(topic, number): (latest, at) for topic, number, latest, at in marks["partitions"]}
    for topic, number, latest, at in seen:
        before = known.get((topic, number), (latest, at))
        known[topic, number] = (max(latest, before[0]), max(at, before[1]))
    if not known:
        return marks
    first = marks["first"] if marks["first"] is not None else min(at for _, _, _, at in seen)
    newest = max(at for _, at in known.values())
    if STEP["judge"] == "batch":
        watermark = max(latest for latest, _ in known.values()) if not snapshots.open else -FAR_US
    else:
        wanted = {(topic["name"], number) for topic in STEP["topics"] for number in range(topic["partitions"])}
        active = []
        for place in wanted | set(known):
            latest, at = known.get(place, (-FAR_US, first))
            if STEP["idle_ms"] is None or newest - at <= STEP["idle_ms"] or f"{place[0]} {place[1]}" in snapshots.open:
                active.append(latest)
        watermark = min(active)
    watermark -= STEP["bound_us"]
    if marks["watermark"] is not None:
        watermark = max(watermark, marks["watermark"])
    places = sorted([topic, number, latest, at] for (topic, number), (latest, at) in known.items())
    knows_rows = marks.get("knows_rows") or (not snapshots.open and all(snapshots.ended.get(topic) for topic in STEP["snapshots"]))
    return {**NO_MARKS, **snapshots.state(), "watermark": watermark if watermark > -FAR_US // 2 else None, "first": first,
            "partitions": places, "knows_rows": knows_rows}


def results(closed):
    """Windows that are over, as messages."""
    row = python(result, "key string, value string")
    columns = [f.col(f"a{n}") for n in range(COUNT)]
    told = closed.select(row("start", "end", "group", *columns).alias("row"), "start", "end")
    dedupe = header("dedupe", f.concat(f.lit(NAME + " "), f.col("row.key")))
    return told.select(
        f.lit("result").alias("kind"), f.lit(STEP["to"]).alias("topic"), f.col("row.key").cast("binary").alias("key"),
        f.col("row.value").cast("binary").alias("value"), f.array(dedupe).cast(HEADERS).alias("headers"),
        f.lit(None).cast("string").alias("place"), "start", "end")


def aside(rows, what, topic, *more):
    """Rows as they came, for another topic."""
    place = f.concat_ws("/", "topic", "partition", "offset")
    keeper = header("bareplane.step", f.concat(f.lit(GROUP + " "), topic))
    dedupe = header("dedupe", f.concat(f.lit(NAME + " "), place))
    return rows.select(f.lit(what).alias("kind"), topic.alias("topic"), "key", "value",
                       with_headers(*more, keeper, dedupe).alias("headers"), place.alias("place"), f.lit(0).alias("start"), f.lit(0).alias("end"))


def over(marks, parts):
    """Which parts no row can come to any more."""
    watermark = FAR_US if marks["flushed"] else marks["watermark"]
    if watermark is None:
        return parts.where(f.lit(False))
    return parts.where(f.col("end") + STEP["lateness_us"] <= watermark)


def step(messages, still_open, marks, retained, known, now_us):
    """Messages to send, windows that stay open, the marks, the rows for dedupe and join, the digests of the last snapshots' rows,
    and the cached frames, after a batch of messages."""
    snapshots = OpenSnapshots(messages, marks)
    rows = messages.where(f.col("value").isNotNull() & (f.length(f.trim(f.col("value").cast("string"))) > 0))
    rows = rows.withColumn("r", python(parse, parsed_type())("value", "topic")).persist()
    bad, good = rows.where("r.why is not null"), rows.where("r.why is null").withColumn("progress", progress(now_us))
    after = moved(marks, snapshots.advance(good, -FAR_US), snapshots)

    is_late = f.col("r.ts") + STEP["lateness_us"] < f.col("over") if JOIN else f.size("windows") == 0
    all_placed = placed(judged(good, marks, snapshots)).withColumn("late", is_late).persist()
    late = without_repeats(all_placed.where("late"), known)
    after = after | {"dropped": dropped_rows(good, late, bad, marks, now_us)}

    new, cached = all_placed.where("not late"), [rows, all_placed]
    if DEDUPE or JOIN:
        new = new.select("topic", "partition", "offset", "r", "over")
        earlier = new.limit(0) if retained is None else retained
        new = (deduplicated(new, earlier) if DEDUPE else new).persist()
        cached.append(new)
        retained = unexpired(new.unionByName(earlier), after)
        new = placed(paired(new, earlier) if JOIN else new)
    new = new.select("*", f.explode("windows").alias("window"))
    new = new.select("window.start", "window.end", f.col("r.group").alias("group"),
                     *(begun(a).alias(f"a{n}") for n, a in enumerate(STEP["aggregates"])))
    parts = together(new if still_open is None else together(new).unionByName(still_open)).persist()

    told = results(over(after, parts)).unionByName(aside(late, "late", f.lit(STEP["late"])))
    why = [header("error", f.col("r.why")), header("topic", f.col("topic"))]
    why += [header(name, f.col(name).cast("string")) for name in ("partition", "offset")]
    told = told.unionByName(aside(bad, "reject", f.concat("topic", f.lit(".reject")), *why))
    still = parts.where(f.lit(True)) if after["watermark"] is None else parts.where(f.col("end") + STEP["lateness_us"] > after["watermark"])
    return told, still, after, retained, known_rows(good, known, snapshots), [*cached, parts]


# State: what is open after each batch, beside the checkpoint. Batch N begins with what N-1 left,
# so that a batch that is run again makes the same of the same rows. What is wrong with it is no
# SystemExit: that would end this thread alone, and Spark would not hear of it.


class State:
    def __init__(self, spark, folder):
        self.spark, self.folder = spark, folder
        self.path = spark._jvm.org.apache.hadoop.fs.Path
        self.files = self.path(folder).getFileSystem(spark._jsc.hadoopConfiguration())

    def last(self):
        if not self.files.exists(self.path(self.folder)):
            return None
        names = [file.getPath().getName() for file in self.files.listStatus(self.path(self.folder))]
        numbers = [int(name) for name in names if name.isdigit()]
        numbers = [number for number in numbers if self.files.exists(self.path(f"{self.folder}/{number}/marks/_SUCCESS"))]
        return max(numbers, default=None)

    def load(self, number):
        marks = json.loads(self.spark.read.text(f"{self.folder}/{number}/marks").first()[0])
        if marks.get("plan", PLAN) != PLAN:
            raise RuntimeError(f"{self.folder}/{number} has windows of another step: it needs another --checkpoint")
        return (None if marks["flushed"] else self.spark.read.parquet(f"{self.folder}/{number}/open")), marks

    def before(self, number):
        if number == 0:
            return None, NO_MARKS
        if not self.files.exists(self.path(f"{self.folder}/{number - 1}/marks/_SUCCESS")):
            raise RuntimeError(f"{self.folder}/{number - 1} is missing: what was open before batch {number} is not known")
        return self.load(number - 1)

    def retained_before(self, number: int) -> Optional[DataFrame]:
        return self.spark.read.parquet(f"{self.folder}/{number - 1}/rows") if number and (DEDUPE or JOIN) else None

    def known_before(self, number: int) -> Optional[DataFrame]:
        folder = f"{self.folder}/{number - 1}/digests"
        return self.spark.read.parquet(folder) if self.files.exists(self.path(folder)) else None

    def keep(self, number, still_open, marks, retained=None, known=None):
        if known is not None:
            known.write.mode("overwrite").parquet(f"{self.folder}/{number}/digests")
        if retained is not None:
            retained.write.mode("overwrite").parquet(f"{self.folder}/{number}/rows")
        if still_open is not None:
            still_open.write.mode("overwrite").parquet(f"{self.folder}/{number}/open")
        text = self.spark.createDataFrame([(json.dumps(marks),)], "value string")
        text.coalesce(1).write.mode("overwrite").text(f"{self.folder}/{number}/marks")
        self.files.delete(self.path(f"{self.folder}/{number - 2}"), True)


def without_sent(messages: DataFrame, options: dict, since_ms: int) -> DataFrame:
    """Removes the messages that an interrupted attempt has written, by their last header, `dedupe`."""
    topics = ",".join(row.topic for row in messages.select("topic").distinct().collect())
    if not topics:
        return messages
    identity = f.try_element_at("headers", f.lit(-1))["value"]
    sent = read_sent(messages.sparkSession, options, topics, since_ms, identity)
    if sent is None:
        return messages
    return messages.withColumn("id", identity).join(sent, ["topic", "id"], "left_anti")


def with_progress(messages: DataFrame, still_open: DataFrame, marks: dict) -> DataFrame:
    """Sorts the results into one task, and gives them stream-agg's header for the window step that reads them."""
    open_us = still_open.agg(f.min("start")).first()[0] if STEP["gap_us"] and not marks["flushed"] else None
    later = Window.orderBy(f.desc("end"), f.desc("start"))
    bounds = f.struct(f.least(f.min("start").over(later), f.lit(open_us)).alias("start_us"), f.col("end").alias("end_us"))
    headers = f.concat(f.array(header("bareplane.progress", f.to_json(bounds))), "headers")
    messages = messages.withColumn("headers", f.when(f.col("kind") == "result", headers).otherwise(f.col("headers")))
    return messages.repartition(1).sortWithinPartitions("end", "start")


# The job.


def stream(args):
    spark = start_session({})
    options = kafka_options(args.brokers)
    state = State(spark, f'{args.checkpoint.rstrip("/")}/windows')
    # Spark logs a batch's offsets before it runs, so a batch that is there already was interrupted.
    offset_log = f'{args.checkpoint.rstrip("/")}/offsets'
    logged = state.files.listStatus(state.path(offset_log)) if state.files.exists(state.path(offset_log)) else []
    started_ms = {file.getPath().getName(): file.getModificationTime() for file in logged}

    def send(told, still_open, marks):
        told = with_progress(told, still_open, marks) if STEP.get("feeds_windows") else told
        told.select("topic", "key", "value", "headers").write.format("kafka").options(**options).save()

    def batch(rows, number):
        still_open, marks = state.before(number)
        # The log also has the time of the batch, which stays the same when it is repeated.
        settings, ends = (json.loads(line[0]) for line in spark.read.text(f"{offset_log}/{number}").collect()[-2:])
        now_us = settings["batchTimestampMs"] * 1000
        told, still, after, retained, known, kept = step(rows, still_open, marks, state.retained_before(number), state.known_before(number), now_us)
        send(without_sent(told, options, started_ms[str(number)]) if str(number) in started_ms else told, still, after)
        state.keep(number, still, after, retained, known)
        publish_offsets(spark, options, ends, lambda topic, _: after["dropped"].get(topic, {}), args.once, {"checkpoint": state.files.makeQualified(state.path(args.checkpoint)).toString()})
        for frame in kept:
            frame.unpersist()

    source = spark.readStream.format("kafka").options(**options).option("includeHeaders", "true")
    source = source.option("subscribe", ",".join(topic["name"] for topic in STEP["topics"]))
    source = source.option("startingOffsets", args.begin).option("kafka.isolation.level", "read_committed")
    if args.max_offsets:
        source = source.option("maxOffsetsPerTrigger", args.max_offsets)
    rows = source.load().withColumn("at", f.unix_millis("timestamp"))
    writer = rows.writeStream.foreachBatch(batch).option("checkpointLocation", args.checkpoint)
    writer = writer.trigger(availableNow=True) if args.once else writer.trigger(processingTime=args.every)
    writer.start().awaitTermination()
    last = state.last()
    if args.flush and last is not None:
        still_open, marks = state.load(last)
        if still_open is not None:
            marks["flushed"] = True
            send(results(over(marks, still_open)), still_open, marks)
            state.keep(last, None, {**marks, "watermark": FAR_US})
    spark.stop()


def sample(args):
    """The same on the lines of a file, as one batch: what would be sent comes out as lines."""
    spark = start_local_session({})
    topic = STEP["topics"][0]["name"]
    STEP["topics"] = [{"name": topic, "partitions": 1}]
    STEP["snapshots"] = STEP["marked"] = []
    with open(args.sample, "rb") as lines:
        rows = [(topic, 0, number, 0, None, line.rstrip(b"\r\n"), None) for number, line in enumerate(lines, 1)]
    columns = f"topic string, partition int, offset long, at long, key binary, value binary, headers {HEADERS}"
    now_us = (datetime.now(timezone.utc) - EPOCH) // timedelta(microseconds=1)
    told, still, marks, *_ = step(spark.createDataFrame(rows, columns), None, NO_MARKS, None, None, now_us)
    marks["flushed"] = True
    for row in told.unionByName(results(over(marks, still))).orderBy("kind", "place", "value").toLocalIterator():
        line = row.place and int(row.place.rsplit("/", 1)[1])
        text = None if line else bytes(row.value).decode()
        print(json.dumps({"kind": row.kind, "line": line, "row": text}, ensure_ascii=False), flush=True)
    stop_local_session(spark)


def main():
    parser = argparse.ArgumentParser(description=f"Windows of {NAME}")
    parser.add_argument("--brokers", default=STEP["brokers"], help="HOST:PORT,...")
    parser.add_argument("--checkpoint", help="a folder all executors can write to")
    parser.add_argument("--begin", default="earliest", help="where to begin the first time: earliest or latest")
    parser.add_argument("--every", default="10 seconds", help="how often there is a batch")
    parser.add_argument("--max-offsets", type=int, help="how many messages a batch has at most")
    parser.add_argument("--once", action="store_true", help="stop where the topics end now")
    parser.add_argument("--flush", action="store_true", help="then close all windows: nothing may come afterwards")
    parser.add_argument("--sample", metavar="FILE", help="compute the lines of a file instead, and print")
    args = parser.parse_args()
    if args.sample:
        return sample(args)
    if not args.checkpoint or not args.brokers or (args.flush and not args.once):
        parser.error("--checkpoint and --brokers are needed; --flush goes with --once")
    return stream(args)


if __name__ == "__main__":
    main()
