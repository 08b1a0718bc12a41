"""Computes the windows of the example pipeline from its source tables with DuckDB, and compares the stores with them.

    shop.py SOURCES RESULTS MORNING

SOURCES has a table for each of the topics V to Y. RESULTS has files named PIPELINE/TOPIC-STORE.EXTENSION. Windows from
MORNING on may still be open. Prints a record for each file.
"""
import json
import sys
from pathlib import Path

import duckdb

# Kafka's murmur2, on unsigned 32-bit numbers.
PARTITION = """
create macro mix(k) as k::ubigint * 1540483477 % 4294967296;
create macro word(s) as list_sum([greatest(ascii(s[i + 1]), 0)::ubigint << (8 * i) for i in range(4)])::ubigint;
create macro fold(h, bits) as xor(h, h >> bits);
create macro blocks(s) as list_reduce([mix(fold(mix(word(s[4 * n + 1:])), 24)) for n in range(length(s) // 4)],
    lambda h, k: xor(mix(h), k), xor(2538058380, length(s))::ubigint);
create macro rest(h, s) as if(s = '', h, mix(xor(h, word(s))));
create macro partition_of(s) as fold(mix(fold(rest(blocks(s), s[length(s) // 4 * 4 + 1:]), 13)), 15) % 4;
"""
CLEAN = """
create table V as from (
    select id, updated_at, usr, country, try_cast(amount as decimal(12,2)) amount,
        coalesce(try_strptime(ts, '%d.%m.%Y %H:%M:%S'), to_timestamp(try_cast(ts as bigint))) ts from source_V
    where amount not like '% %')
where amount between 0 and 100000 and country in ('DE', 'FR', 'IT', 'PL')
qualify row_number() over (partition by id order by updated_at) = 1;
create table W as select id, country, amount::double amount, ts::timestamptz ts from source_W;
"""
# An order is late if its partition has passed the end of its minute by the watermark. No visit or click is that late.
ON_TIME = """(select *, time_bucket(interval 1 minute, ts) window_start from {}
    qualify max(ts) over (partition by partition_of(id) order by id::int) < window_start + interval 3 minutes)"""
# The key of each topic's windows, their query, and the comparison of expected and actual values.
WINDOWS = {
    "P": ("country", f"country, window_start, count(*) n, sum(amount) sum, count(distinct usr) customers from {ON_TIME.format('V')} group by all",
          "e.n = a.n and e.sum = a.sum::decimal(38,2) and e.customers = a.customers and abs(e.sum / e.n - a.avg) < 1e-9"),
    "Q": ("country", f"country, window_start, count(*) n, quantile_disc(amount, 0.99) high from {ON_TIME.format('W')} group by all",
          "e.n = a.n and abs(a.high / e.high - 1) <= 0.01"),
    "R": ("page", """page, time_bucket(interval 10 minutes, ts::timestamptz) - to_minutes(10 * back) window_start, count(*) n
          from source_X, range(6) t(back) group by all""", "e.n = a.n"),
    "S": ("user", """"user", min(t) window_start, max(t) + interval 15 minutes window_end, count(*) clicks,
            first(page order by t, id::int) "first", last(page order by t, id::int) "last" from (
          select *, sum(new::int) over (partition by "user" order by t) visit from (
          select *, ts::timestamptz t, coalesce(t - lag(t) over (partition by "user" order by t) >= interval 15 minutes, true) "new" from source_Y))
          group by "user", visit""", "(e.window_end, e.clicks, e.first, e.last) = (a.window_end, a.clicks, a.first, a.last)"),
}


def main(sources, results, morning):
    db = duckdb.connect()
    db.execute("set timezone = 'UTC'")
    for topic in "VWXY":
        db.execute(f"create table source_{topic} as from read_csv('{sources}/{topic}', header = true, all_varchar = true)")
    db.execute(PARTITION + CLEAN)
    wrong = 0
    for file in sorted(Path(results).glob("*/*")):
        topic, store = file.stem.split("-")
        key, query, is_equal = WINDOWS[topic]
        db.execute(f"create or replace table e as from (select {query}) where window_start < ?", [morning])
        db.execute(f"create or replace table a as from '{file}' where window_start::timestamptz < ?", [morning])
        matches = f"e semi join a on e.window_start = a.window_start::timestamptz and e.{key} = a.{key} and {is_equal}"
        expected, actual, matched = (db.execute(f"select count(*) from {rows}").fetchone()[0] for rows in ("e", "a", matches))
        print(json.dumps({"pipeline": file.parent.name, "topic": topic, "store": store, "windows": actual,
                          "missing": expected - matched, "stray": actual - matched}))
        wrong += not expected == actual == matched > 0
    return 1 if wrong else 0


sys.exit(main(*sys.argv[1:]))
