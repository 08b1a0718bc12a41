#!/bin/bash
# One document of windows through stream-agg, through the rendered job on a real broker, and through DuckDB: equal rows, late ones included.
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
# A row's partition is its field seven; what is broken comes in last.
put() { # put FILE: its rows
  for n in 0 1 2 3 4 5 6; do
    { grep -a "\"seven\": $n," "$1" || true; } | grep -a '}$' | kcat -b "$KAFKA" -P -t V -p "$n"
  done
}

document() { # document NAME: the step, its topics of that name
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
diff -r job again || fail "rendered again, it is another"
spark-render --pipeline batch.yaml --step minutes --late batch --out batch
spark_submit "$WORK/submit"
# The same step by Spark's rule comes after it in the same Spark, whose start takes longest.
cat >both.py <<'PY'
import runpy, sys
job, *words = sys.argv[1:]
for path, more in ((job, []), ("batch/shop.minutes.py", ["--checkpoint", f"{words[-1]}.batch"])):
    sys.argv = [path, *words[:-2], "--checkpoint", words[-1], *more]
    runpy.run_path(path, run_name="__main__")
PY
cat >both <<SH
#!/bin/bash
for word; do
  shift
  [[ \$word != */shop.minutes.py ]] || set -- "\$@" "$WORK/both.py"
  set -- "\$@" "\$word"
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
for what in P late; do
  for who in once spark; do read_topic "$who.$what" | LC_ALL=C sort >"$who.$what.rows"; done
  cmp once.$what.rows spark.$what.rows || fail "Spark's $what differs: $(diff once.$what.rows spark.$what.rows | head -4)"
done
[ -s spark.late.rows ] || fail "nothing was late"
proved "stream-agg and the job on Kafka, in two runs, send the same bytes: $(wc -l <spark.P.rows) windows, $(wc -l <spark.late.rows) late rows"
"$DUCKDB" "$ROOT/tests/oracles/windows.py" judge rows spark.P.rows spark.late.rows partitions >"$OUT" 2>&1 || fail "not what DuckDB says"
proved "DuckDB has the same groups, sums and late rows: $(cat "$OUT")"

dedupe() { kcat -b "$KAFKA" -C -t "$1" -e -q -f '%h\n'; }
for what in P late; do
  [ "$(dedupe spark.$what | grep -c '^dedupe=shop.minutes \|,dedupe=shop.minutes ')" = "$(wc -l <spark.$what.rows)" ] || fail "messages of $what without a key for deduplication"
  [ -z "$(dedupe spark.$what | sort | uniq -d)" ] || fail "two messages of $what have one key"
done
proved "every message has a key for deduplication of its own"

for what in P late; do read_topic "batch.$what" >"batch.$what.rows"; done
"$DUCKDB" "$ROOT/tests/oracles/windows.py" judge rows batch.P.rows batch.late.rows "$half" >"$OUT" 2>&1 || fail "--late batch: not what DuckDB says"
proved "--late batch judges by the batches before, and keeps what is late: $(cat "$OUT")"

echo certificates >ca
printf 'ssl.ca.location=%s\nssl.key.password=a"b\n' "$WORK/ca" >security
sed "s|^kafka: .*|kafka: {brokers: [\"b:1\"], security: \"file:$WORK/security\", config: {ssl.endpoint.identification.algorithm: none}}|" spark.yaml |
  spark-render --pipeline - --step minutes >settings.py
"$SPARK" -c 'import json, settings; print(json.dumps(settings.kafka_options("b:1")))' >"$OUT" 2>"$ERR" || fail "the settings cannot be read"
assert_records '.[0] == {"kafka.bootstrap.servers": "b:1", "kafka.ssl.truststore.type": "PEM", "kafka.ssl.truststore.certificates": "certificates\n",
  "kafka.ssl.key.password": "a\"b", "kafka.ssl.endpoint.identification.algorithm": ""}'
proved "settings of TLS are what the Java client makes the same of, on every executor"
"$SPARK" - >"$OUT" 2>"$ERR" <<'PY' || fail "an error that Spark does not hear of"
import json, settings
from types import SimpleNamespace as Some
left = Some(first=lambda: [json.dumps({**settings.NO_MARKS, "plan": "another"})])
try:
    settings.State.load(Some(folder="windows", spark=Some(read=Some(text=lambda path: left))), 3)
except Exception as error:
    print(error)
PY
grep -q "windows/3 has windows of another step" "$OUT" || fail "open windows go on as others"
proved "windows that are open are not put together with those of a step that was changed"

# Names that are code to somebody, as fields, keys, aggregates and values; by Spark's rule, so that line 3 alone is another.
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
proved "--check-run tells what differs and nothing else, and hostile names and values are data in a real Spark"
