#!/bin/bash
# lake-query --athena against moto, and against a stand-in that throttles, fails, hangs, and truncates or loses
# responses. The QuickSight data set passes boto3's validation.
# Weight: 0.5
# Needs: need_moto
. "$(dirname "$0")/../lib.sh"
uses oracles s3
need_moto || skip "moto is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; s3_down "$WORK"; end_test $status' EXIT
s3_up "$WORK"
s3_bucket answers

query() { lake-query --athena "$@"; }
curl -sf "$S3/moto-api/static/athena/query-results" -H 'content-type: application/json' -d '{"results": [{
  "rows": [{"Data": [{"VarCharValue": "country"}, {"VarCharValue": "n"}]}, {"Data": [{"VarCharValue": "SE"}, {"VarCharValue": "9007199254740993"}]}, {"Data": [{}, {"VarCharValue": "1"}]}],
  "column_info": [{"Name": "country", "Type": "varchar"}, {"Name": "n", "Type": "bigint"}]}]}'
expect 0 query --database lakedb --output s3://answers/ --param country=SE --sql 'SELECT country, count(*) AS n FROM p WHERE country = $country GROUP BY country'
printf '{"country":"SE","n":9007199254740993}\n{"country":null,"n":1}\n' | cmp - "$OUT" || fail "other rows"
assert_stderr "Athena scanned 0 bytes"
expect 1 query --sql 'SELECT 1 AS nothing'
assert_stderr "no rows"
proved "moto's rows are printed unchanged, and an empty result gives status 1"

# From here on, use the faulty stand-in.
port=$(free_port)
export AWS_ENDPOINT_URL_ATHENA=http://127.0.0.1:$port
"$MOTO" "$ROOT/tests/standins/athena.py" "$port" >requests 2>requests.err &
echo $! >faults.pid
s3_wait "$AWS_ENDPOINT_URL_ATHENA"
expect 0 query --database lakedb --workgroup reports --output s3://answers/x/ --param a=1.50 --param "b=it's" --sql "SELECT 'pages' WHERE 1 = \$a AND 'x' = \$b AND 2 = \$a"
assert_records 'length == 2500 and .[1].country == null and .[2].country == "" and (.[2499] | .at == "2026-01-31T12:00:00Z" and .ok)'
grep -q '"n":9007199254743491,"total":2499.50,' "$OUT" || fail "digits are lost: $(tail -1 "$OUT")"
assert_stderr "Athena scanned 12345 bytes"
sed -n 's/^started //p' requests | jq_check '.QueryString == "SELECT '\''pages'\'' WHERE 1 = ? AND '\''x'\'' = ? AND 2 = ?"
  and .ExecutionParameters == ["1.50", "'\''it'\'''\''s'\''", "1.50"] and .WorkGroup == "reports" and .QueryExecutionContext.Database == "lakedb"' >requests.ok || fail "unexpected requests: $(cat requests)"
proved "2500 rows in three pages arrive once each, and parameters are sent separately from the SQL"
expect 0 query --sql "SELECT 'lost'"
[ "$(grep -c "^started.*'lost'" requests) $(grep -c "^known.*'lost'" requests)" = "1 1" ] || fail "it was started twice"
proved "a lost response to StartQueryExecution does not start the query twice"
expect 2 query --sql "SELECT 'wrong'"
assert_stderr "Column 'x' cannot be resolved"
expect 3 query --sql "SELECT 'passing'"
expect 2 query --sql "SELECT 'denied'"
assert_stderr AccessDeniedException
expect 2 query --sql "DROP TABLE p"
! grep -q "DROP" requests || fail "Athena was asked to drop a table"
expect 3 query --timeout 5s --sql "SELECT 'forever'"
assert_stderr "deadline"
assert_stderr "was asked to stop"
grep -q '^stopped' requests || fail "the query is still running"
: >requests
lake-query --athena --sql "SELECT 'forever' AS again" >"$OUT" 2>"$ERR" &
pid=$!
within 30 grep -q '^started' requests
kill "$pid"
status=0
wait "$pid" || status=$?
[ "$status" = 3 ] || fail "status $status, not 3, after a signal"
grep -q '^stopped' requests || fail "the query is still running after a signal"
proved "permanent errors give status 2, transient ones give 3, and an abandoned query is stopped"
expect 0 query --sql "SELECT 'cut'"
expect 0 query --sql "SELECT 'busy'"
assert_records 'length == 2500'
expect 3 query --tries 1 --sql "SELECT 'busy'"
proved "truncated responses and throttling are retried, up to --tries"

printf '{"ts":"2026-01-01T00:00:00Z","Country":"SE","amount":1.5,"ok":true,"n":1}\n' |
  lake-sink --lake file:lake --topic my_topic.P --partition 'topic,dt=day(ts)' >files
expect 0 lake-query dataset --lake file:lake --database lakedb --source arn:aws:quicksight:us-east-1:123456789012:datasource/athena
"$MOTO" - "$OUT" "$S3" <<'END' || fail "QuickSight's model does not take $(cat "$OUT")"
import boto3, json, sys
client = boto3.client("quicksight", endpoint_url=sys.argv[2])
response = client.create_data_set(**json.load(open(sys.argv[1])))
assert response["DataSetId"] == "lakedb-my-topic-p", response
END
proved "boto3's QuickSight model accepts the data set"
