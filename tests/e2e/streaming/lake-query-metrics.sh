#!/bin/bash
# lake-query gives the same results as SQLite where the metrics of the files spare it work: it reads no column whose
# condition they prove, and groups by the files' dictionaries. The table has nulls, deleted rows and a later column.
# Weight: 0.5
. "$(dirname "$0")/../lib.sh"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"

# Three hours, and some rows without a time. `level` has nulls in one hour only. The padding makes the table large
# enough to be scanned in parallel. The later rows replace every tenth one, among them all of the user "gone".
python3 - <<'END'
import json, random
dice = random.Random(1)
def row(number, user):
    hour = number // 2000
    return {
        "id": number,
        "ts": f"2026-01-01T{hour:02}:{number % 60:02}:00Z" if hour < 3 else None,
        "user": user,
        "level": None if hour == 1 and number % 7 == 0 else hour,
        "padding": dice.randbytes(300).hex(),
    }
users = [None, "", "ann", "a name that is too long for a view", "Łódź"]
with open("first", "w") as file:
    for number in range(6100):
        print(json.dumps(row(number, "gone" if number % 100 == 0 else dice.choice(users))), file=file)
with open("later", "w") as file:
    for number in range(0, 6100, 10):
        print(json.dumps(row(number, dice.choice(users)) | {"shop": dice.choice(["a", "b", None]), "score": 5}), file=file)
END
for input in first later; do
  expect 0 lake-sink --lake file:lake --topic events --key id --partition 'dt=hour(ts)' --append --in "$input"
done

cat >queries <<'END'
SELECT count(*) AS n, sum(id) AS total FROM events WHERE ts >= '2026-01-01T01:00:00Z' AND ts < '2026-01-01T02:00:00Z'
SELECT count(*) AS n, sum(id) AS total FROM events WHERE ts >= '2026-01-01T00:30:00Z' AND ts < '2026-01-01T02:00:00Z'
SELECT count(*) AS n FROM events WHERE ts >= '2026-01-01T00:00:00Z'
SELECT count(*) AS n FROM events WHERE ts > '2026-01-01T00:00:00Z'
SELECT count(*) AS n FROM events WHERE ts < '2025-01-01T00:00:00Z'
SELECT count(*) AS n FROM events WHERE dt <> '2026-01-01-01'
SELECT count(*) AS n FROM events WHERE level >= 0
SELECT count(*) AS n FROM events WHERE level = 1
SELECT count(*) AS n FROM events WHERE level = 2 AND "user" = 'ann'
SELECT count(*) AS n FROM events WHERE score = 5
SELECT count(*) AS n FROM (SELECT id FROM events WHERE dt = '2026-01-01-02' LIMIT 1900) t
SELECT (SELECT sum(id) FROM events WHERE dt = '2026-01-01-00') AS a, (SELECT sum(id) FROM events WHERE dt = '2026-01-01-02') AS b
SELECT "user", count(*) AS n, sum(level) AS total FROM events GROUP BY 1 ORDER BY 1 NULLS FIRST
SELECT "user", count(*) AS n FROM events WHERE dt >= '2026-01-01-01' GROUP BY 1 ORDER BY 1 NULLS FIRST
SELECT "user", max("user") AS same FROM events GROUP BY 1 ORDER BY 1 NULLS FIRST
SELECT shop, count(*) AS n FROM events GROUP BY 1 ORDER BY 1 NULLS FIRST
END
python3 - >expected <<'END'
import json, sqlite3
columns = ["id", "ts", "user", "level", "shop", "score"]
db = sqlite3.connect(":memory:")
db.row_factory = sqlite3.Row
db.execute("CREATE TABLE events(id PRIMARY KEY, ts, user, level, shop, score, dt AS (strftime('%Y-%m-%d-%H', ts)))")
for line in [*open("first"), *open("later")]:
    db.execute("REPLACE INTO events VALUES (?, ?, ?, ?, ?, ?)", list(map(json.loads(line).get, columns)))
for query in open("queries"):
    print(query, end="")
    for row in db.execute(query):
        print(json.dumps(dict(row), ensure_ascii=False, separators=(",", ":")))
END
while IFS= read -r -u 3 query; do
  expect 0 lake-query --lake file:lake --sql "$query"
  echo "$query" | cat - "$OUT" >>actual
done 3<queries
diff expected actual >"$OUT" || fail "SQLite gives other results"
proved "SQLite gives the same results for $(wc -l <queries) queries"

# assert_plan TEXT QUERY
assert_plan() {
  expect 0 lake-query --lake file:lake --format csv --sql "EXPLAIN $2"
  grep -qF "$1" "$OUT" || fail "the plan lacks $1: $2"
}
assert_plan 'projection=[id], file_type' "$(sed -n 1p queries)"
assert_plan 'projection=[id, ts], file_type' "$(sed -n 2p queries)"
proved "the times are read only for a range that cuts through a file"

# One thread has no partial aggregation.
if [ "$(nproc)" -gt 1 ]; then
  assert_plan 'Tally by dictionary' 'SELECT "user", count(*) FROM events GROUP BY 1'
  proved "rows are grouped by their dictionary"
fi
