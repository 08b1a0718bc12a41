#!/bin/bash
# lake-query returns the same results as DuckDB on the same lake, locally and in S3 (SeaweedFS). It reads only committed
# files, and respects its memory and time limits.
# Weight: 0.75
# Needs: need_duckdb, need_seaweedfs
. "$(dirname "$0")/../lib.sh"
uses oracles s3 seaweedfs
need_duckdb || skip "DuckDB is missing"
need_seaweedfs || skip "SeaweedFS is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
# An interrupted query may leave spill files behind.
export TMPDIR=$WORK
trap 'status=$?; s3_down "$WORK"; end_test $status' EXIT
seaweedfs_up "$WORK"
"$DUCKDB" "$ROOT/tests/oracles/lake.py" make rows 16000
python3 -c 'for n in range(1000): print("{\"user\":\"user%d\",\"Region\":\"%s\"}" % (n, "NSEW"[n % 4]))' >users

sink() {
  lake-sink --lake "$1" --topic rows --partition 'topic,dt=hour(ts)' --row-schema rows.schema --roll-bytes 256KiB --spool "$WORK" --reject reject --in rows &&
    lake-sink --lake "$1" --topic users --partition topic --spool "$WORK" --in users
}
expect 0 sink file:lake
expect 0 sink s3://lake/place

# These queries are valid in both SQL dialects.
cat >queries <<'END'
SELECT count(*) AS n, count(amount) AS amounts, count(DISTINCT "user") AS users FROM rows
SELECT * FROM rows WHERE id % 997 = 3 AND dt IS NOT NULL ORDER BY id
SELECT dt, count(*) AS n, sum(amount) AS total, min(big) AS least, max(big) AS most FROM rows GROUP BY dt ORDER BY dt
SELECT ok, sum(id * 1000) AS total, min(ts) AS first, max(ts) AS last, min(day) AS day, max(note) AS note FROM rows GROUP BY ok ORDER BY ok NULLS FIRST
SELECT id, amount, ratio FROM rows WHERE amount BETWEEN -1000000.00 AND 1000000.00 AND dt = '2026-01-01-02' ORDER BY amount, id
SELECT date_trunc('hour', ts) AS hour, avg(ratio) AS ratio, count(*) AS n FROM rows GROUP BY 1 ORDER BY 1
SELECT region, count(*) AS n, sum(amount) AS total FROM rows JOIN users ON rows."user" = users."user" GROUP BY region ORDER BY region
SELECT "user", total, rank() OVER (ORDER BY total DESC) AS place FROM (SELECT "user", sum(amount) AS total FROM rows GROUP BY "user") t WHERE total IS NOT NULL ORDER BY place, "user" LIMIT 20
WITH big AS (SELECT dt, max(amount) AS amount FROM rows GROUP BY dt) SELECT r.id, r.dt, r.amount FROM rows r JOIN big b ON r.dt = b.dt AND r.amount = b.amount ORDER BY r.id
SELECT id, upper(note) AS note, length(note) AS long, CASE WHEN ok THEN 'yes' ELSE 'no' END AS said FROM rows WHERE note LIKE '%u%' ORDER BY id LIMIT 50
SELECT id FROM rows WHERE ts >= TIMESTAMP '2026-01-01 02:00:00' AND ts < TIMESTAMP '2026-01-01 02:10:00' ORDER BY ts, id
SELECT sum(9223372036854775807 - id) AS total, sum(CAST(big AS decimal(38,10)) / 1000) AS shares FROM rows WHERE id < 100
SELECT region FROM users EXCEPT SELECT 'N' ORDER BY 1
SELECT lower(region) AS region, count(*) AS n FROM users GROUP BY 1 ORDER BY 1
END
# run_queries URL FILE: appends each query and its result to FILE.
run_queries() {
  local query
  while IFS= read -r -u 3 query; do
    lake-query --lake "$1" --sql "$query" >answer 2>"$ERR" || fail "status $? of $query"
    jq -Rsc --arg query "$query" '[$query, .]' answer >>"$2"
  done 3<queries
}
run_queries file:lake answered
expect 0 "$DUCKDB" "$ROOT/tests/oracles/queries.py" lake rows users <answered
proved "DuckDB gives the same results for $(wc -l <queries) queries: $(cat "$OUT")"
run_queries s3://lake/place from-s3
cmp -s answered from-s3 || fail "the results from S3 differ"
proved "S3 gives the same, byte by byte"

count() { lake-query --lake file:lake --sql 'SELECT count(*) AS n FROM rows' | jq .n; }
total=$(count)
[ "$total" = "$(wc -l <rows.good)" ] || fail "$total rows, not $(wc -l <rows.good)"
data_file=$(find lake/rows/data -name '*.parquet' | sort | head -1)
cp "$data_file" "${data_file%.parquet}-left-over.parquet"
[ "$(count)" = "$total" ] || fail "a file that no commit knows is counted"
rm "$data_file"
expect 2 lake-query --lake file:lake --sql 'SELECT sum(amount) FROM rows'
assert_stderr "lake-sink --check"
mv "${data_file%.parquet}-left-over.parquet" "$data_file"
[ "$(count)" = "$total" ] || fail "the row count changed"
proved "uncommitted files are ignored, and a missing committed file is an error"

# Partition pruning: a directory is read only if the query needs it.
mkdir aside
mv "lake/rows/data/dt=2026-01-01-03" aside/
expect 0 lake-query --lake file:lake --sql "SELECT count(*) AS n, max(amount) AS most FROM rows WHERE dt = '2026-01-01-02'"
expect 2 lake-query --lake file:lake --sql "SELECT max(amount) FROM rows WHERE dt >= '2026-01-01-02'"
mv aside/* lake/rows/data/
expect 0 lake-query --lake file:lake --sql "SELECT max(amount) FROM rows WHERE dt >= '2026-01-01-02'"
proved "an hour's rows are read from that hour's folder alone"

# Far more groups than fit in memory: they spill to disk, and the result is the same.
wide="SELECT count(*) AS groups, sum(n) AS n FROM (SELECT value, repeat(CAST(value AS varchar), 8) AS text, count(*) AS n FROM generate_series(1, 400000) GROUP BY 1, 2)"
expect 0 lake-query --lake file:lake --max-memory 32MiB --sql "$wide"
assert_records '.[0] == {"groups": 400000, "n": 400000}'
expect 2 lake-query --lake file:lake --max-memory 1MiB --sql "$wide"
assert_stderr "the query needs more than 1 MiB of memory"
proved "a query that exceeds the memory limit spills to disk, or is refused"

endless='SELECT count(*) FROM generate_series(1, 1000000000000000)'
expect 3 lake-query --lake file:lake --timeout 300ms --sql "$endless"
assert_stderr "deadline"
lake-query --lake file:lake --sql "$endless" >"$OUT" 2>"$ERR" &
pid=$!
# Wait until the process handles SIGTERM (bit 15 of SigCgt).
within 30 grep -q '^SigCgt:.*[4-7c-f]...$' "/proc/$pid/status"
sleep 0.5
kill "$pid"
status=0
wait "$pid" || status=$?
[ "$status" = 3 ] || fail "status $status, not 3, after a signal"
assert_stderr "interrupted"
expect 0 bash -c 'set -o pipefail; lake-query --lake file:lake --sql "SELECT * FROM rows" | head -1'
mkdir spilled
expect 3 env TMPDIR="$WORK/spilled" lake-query --lake file:lake --max-memory 32MiB --timeout 3s --sql "${wide/400000/400000000}"
[ -z "$(files_in spilled)" ] || fail "a query that is cut off leaves $(files_in spilled)"
proved "a timeout, a signal and a closed output pipe each end a query"

expect 0 lake-query --lake file:lake --plot heat --format html --sql "SELECT date_trunc('hour', ts) AS hour, ok, count(*) AS \"rows\" FROM rows GROUP BY 1, 2"
python3 - "$OUT" <<'END' || fail "the page is not complete in itself"
import html.parser, re, sys
text = open(sys.argv[1]).read()
class Page(html.parser.HTMLParser):
    tags = set()
    def handle_starttag(self, tag, attributes):
        self.tags.add(tag)
        for name, value in attributes:
            assert not name.startswith("on") and (name == "xmlns" or "://" not in (value or "")), (tag, name, value)
page = Page()
page.feed(text)
assert {"svg", "table", "style"} <= page.tags and not {"script", "link", "img", "iframe", "object"} & page.tags, page.tags
assert not re.search(r"@import|url\((?!#)", text)
END
proved "a plot is a self-contained page without scripts or external resources"
