#!/bin/bash
# One windows step gives the same rows, including late ones, in stream-agg, in the rendered job on a real Spark and
# Kafka, and in DuckDB.
# Weight: 1.25
# Needs: need_duckdb, need_kafka, need_spark
# Shares: kafka
. "$(dirname "$0")/../lib.sh"
uses oracles kafka spark
need_duckdb || skip "DuckDB is missing"
need_kafka || skip "Kafka is missing"
need_spark || skip "Spark is missing"
PATH=$BAREPLANE_BIN:$PATH
trap 'status=$?; kafka_down "$WORK/kafka"; end_test $status' EXIT
cd "$WORK"
ROWS=${ROWS:-20000}
"$DUCKDB" "$ROOT/tests/oracles/windows.py" make rows "$ROWS"
kafka_shared "$WORK/kafka"
# A row's partition is its field `seven`. Malformed rows are produced later.
put() { # put FILE: produces the file's well-formed rows
  for n in 0 1 2 3 4 5 6; do
    { grep -a "\"seven\": $n," "$1" || true; } | grep -a '}$' | kcat -b "$KAFKA" -P -t V -p "$n"
  done
}

document() { # document NAME: prints the pipeline, with NAME as prefix of its output topics
  cat <<YAML
version: 1
name: shop
kafka: {brokers: ["$KAFKA"]}
topics: {V: {partitions: 7}, $1.P: {partitions: 2}, $1.late: {partitions: 2}}
windows:
  - {name: minutes, from: [V], to: $1.P, time: {field: ts, watermark: 5s, late: $1.late}, window: {tumbling: 1m}, by: [country],
     aggregates: {n: count, sum: sum(amount), min: min(amount), max: max(amount), avg: avg(amount), high: "quantile(amount,0.99)",
                  first: first(ts), last: last(ts), sevens: distinct(seven)}}
YAML
}
for name in once spark batch; do
  document $name >$name.yaml
  kafka-topics apply --pipeline $name.yaml >"$OUT" || fail "no topics"
done
spark-render --pipeline spark.yaml --step minutes --out job
spark-render --pipeline spark.yaml --step minutes --out again
diff -r job again || fail "a second rendering differs"
spark-render --pipeline batch.yaml --step minutes --late batch --out batch
spark_submit "$WORK/submit"
# Also run the step with Spark's own lateness rule (--late batch). Use the same Spark process, because its startup
# dominates the run time.
cat >both.py <<'PY'
import runpy, sys
job, *args = sys.argv[1:]
for path, more in ((job, []), ("batch/shop.minutes.py", ["--checkpoint", f"{args[-1]}.batch"])):
    sys.argv = [path, *args[:-2], "--checkpoint", args[-1], *more]
    runpy.run_path(path, run_name="__main__")
PY
cat >both <<SH
#!/bin/bash
for arg; do
  shift
  [[ \$arg != */shop.minutes.py ]] || set -- "\$@" "$WORK/both.py"
  set -- "\$@" "\$arg"
done
exec "$WORK/submit" "\$@"
SH
chmod +x both
export SPARK_SUBMIT=$WORK/both
run_job() { sh job/shop.minutes.sh --once "$@" --checkpoint "file:$WORK/checkpoint" >"$OUT" 2>"$ERR" || fail "the job fails"; }

half=$((ROWS / 2))
head -n "$half" rows >first
tail -n "+$((half + 1))" rows >second
put first
run_job
{ grep -av '}$' rows || true; } | kcat -b "$KAFKA" -P -t V -p 0
put second
run_job --flush
stream-agg --pipeline once.yaml --step minutes --kafka --until end --at-eof flush 2>"$ERR" || fail "stream-agg fails"

read_topic() { kcat -b "$KAFKA" -C -t "$1" -e -q -X isolation.level=read_committed; }
for output in P late; do
  for engine in once spark; do read_topic "$engine.$output" | LC_ALL=C sort >"$engine.$output.rows"; done
  cmp once.$output.rows spark.$output.rows || fail "Spark's $output differs: $(diff once.$output.rows spark.$output.rows | head -4)"
done
[ -s spark.late.rows ] || fail "nothing was late"
proved "stream-agg and the job on Kafka, in two runs, send the same bytes: $(wc -l <spark.P.rows) windows, $(wc -l <spark.late.rows) late rows"
"$DUCKDB" "$ROOT/tests/oracles/windows.py" judge rows spark.P.rows spark.late.rows partitions >"$OUT" 2>&1 || fail "the results differ from DuckDB"
proved "DuckDB has the same groups, sums and late rows: $(cat "$OUT")"

read_headers() { kcat -b "$KAFKA" -C -t "$1" -e -q -f '%h\n'; }
for output in P late; do
  [ "$(read_headers spark.$output | grep -c '^dedupe=shop.minutes \|,dedupe=shop.minutes ')" = "$(wc -l <spark.$output.rows)" ] || fail "messages of $output without a key for deduplication"
  [ -z "$(read_headers spark.$output | sort | uniq -d)" ] || fail "two messages of $output have one key"
done
proved "every message has a unique deduplication key"

for output in P late; do read_topic "batch.$output" >"batch.$output.rows"; done
"$DUCKDB" "$ROOT/tests/oracles/windows.py" judge rows batch.P.rows batch.late.rows "$half" >"$OUT" 2>&1 || fail "--late batch: the results differ from DuckDB"
proved "--late batch takes the watermark from earlier batches, and keeps late rows: $(cat "$OUT")"

spark-render --pipeline spark.yaml --step minutes >settings.py
"$SPARK" - >"$OUT" 2>"$ERR" <<'PY' || fail "loading the state failed unexpectedly"
import json, settings
from types import SimpleNamespace as Stub
left = Stub(first=lambda: [json.dumps({**settings.NO_MARKS, "plan": "another"})])
try:
    settings.State.load(Stub(folder="windows", spark=Stub(read=Stub(text=lambda path: left))), 3)
except Exception as error:
    print(error)
PY
grep -q "windows/3 has windows of another step" "$OUT" || fail "the state of another step was accepted"
proved "open windows are not merged with those of a changed step"

# Use hostile names as fields, keys, aggregates and values. With Spark's lateness rule, only line 3 differs.
cat >hostile.yaml <<'YAML'
version: 1
name: shop
topics: {V: {}, P: {}}
windows:
  - {name: hostile, from: [V], to: P, time: {field: "t\"\"\"s", watermark: 1s}, window: {tumbling: 1m},
     by: ["a'; drop table x; --", "/__import__('os').system('touch owned')", "$(touch owned)`touch owned`"],
     aggregates: {"n\"\"\"\\": count, "{{ 1/0 }}": "sum(/x~1y/z)"}}
YAML
python3 - >hostile.rows <<'PY'
import json
for ts, amount in (("00:00:01", 1), ("00:01:10", 2), ("00:00:02", 5)):
    print(json.dumps({'t"""s': f"2026-01-01T{ts}Z", "a'; drop table x; --": '"""); import os; os.system("touch owned") #', "x/y": {"z": amount},
                      "__import__('os').system('touch owned')": "$(touch owned)", "$(touch owned)`touch owned`": "é\u2028{{ 1/0 }}"}))
PY
export JAVA_TOOL_OPTIONS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
expect 1 spark-render --pipeline hostile.yaml --step hostile --late batch --check-run hostile.rows --python "$SPARK"
assert_records 'map([.before, .after]) | sort == ([["1", "2"], ["1", "6"], ["late", null]] | sort)'
[ -z "$(find . -name owned)" ] || fail "a name became code"
proved "--check-run reports exactly the differences, and hostile names and values stay data in a real Spark"
