#!/bin/bash
# A job of spark-render reads secrets as people save them, passes on only the certificates of a CA file, and prints no
# secret when a real Spark refuses its query.
# Weight: 1.25
# Needs: need_spark
. "$(dirname "$0")/../lib.sh"
uses oracles spark
need_spark || skip "Spark is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=client -keyout key -out certificate 2>/dev/null
cat key certificate >both
openssl x509 -in certificate -outform DER -out der
cat >pipeline.yaml <<END
version: 1
name: shop
kafka: {brokers: ["127.0.0.1:1"], security: "file:$WORK/security", config: {ssl.endpoint.identification.algorithm: none}}
topics: {sales: {}, totals: {key: [shop]}}
queries:
  - {name: totals, from: {sales: {columns: "shop int, amount int"}}, emit: update, to: totals,
     sql: "SELECT shop, count(DISTINCT amount) AS n FROM sales GROUP BY shop"}
END
spark-render --pipeline pipeline.yaml --step totals >job.py
# call EXPRESSION: prints its value in the job as JSON.
call() { "$SPARK" -B -c "import json; from job import *; print(json.dumps($1))"; }

printf 'pä ss\n' >plain
printf '\xef\xbb\xbfpä ss\r\n' >marked
printf '\xef\xbb\xbfpä ss\r\n' | iconv -f UTF-8 -t UTF-16LE >little
printf '\xef\xbb\xbfpä ss' | iconv -f UTF-8 -t UTF-16BE >big
printf 'pä ss\n\n' >two-lines
P=$'\xef\xbb\xbfpä ss\n' expect 0 call '[password_of(place) for place in "env:P file:plain file:marked file:little file:big file:two-lines".split()]'
assert_records '.[0] == [(range(5) | "pä ss"), "pä ss\n"]'
echo >empty
expect 0 call 'password_of("file:empty")' && assert_stderr 'the file empty is empty'
P='' expect 0 call 'password_of("env:P")' && assert_stderr 'the variable P is empty'
for file in der key; do expect 1 call "pem_blocks('$file', 'CERTIFICATE')" && assert_stderr "the file $file .*PEM"; done
proved "a byte order mark, UTF-16 and one line end are no part of a secret, and an empty one is named"

printf '%s\n' security.protocol=SASL_SSL ssl.{ca,certificate,key}.location="$WORK/both" ssl.key.password='marker"1' \
  sasl.mechanism=PLAIN sasl.username=app sasl.password=marker2 marker3== >security
expect 0 call 'kafka_options("b:1")'
jq_check --rawfile certificate certificate --rawfile key key '.["kafka.ssl.truststore.certificates"] == $certificate
  and .["kafka.ssl.keystore.certificate.chain"] == $certificate and .["kafka.ssl.keystore.key"] == $key
  and .["kafka.ssl.key.password"] == "marker\"1" and .["kafka.ssl.endpoint.identification.algorithm"] == ""' "$OUT" >/dev/null ||
  fail "the Java client gets other settings"
proved "TLS settings are translated for the Java client, and a key is only in the option for it"

cat >refused.py <<'END'
import runpy, sys
from pyspark.errors import AnalysisException
job = runpy.run_path("job.py")
spark = job["start_session"]({})
def print_endpoint(): print("endpoint", spark._jsparkSession.sessionState().newHadoopConf().get("fs.s3a.endpoint"))
print_endpoint()
job["use_endpoint"](spark, "http://127.0.0.1:2")
print_endpoint()
options = {"spark.sql.catalog.lake.credential": "id:marker4", "spark.sql.catalog.lake.token": "marker5"}
print(spark._jsparkSession.sessionState().conf().redactOptions(spark._jvm.PythonUtils.toScalaMap(options)).toString())
# The job asks the brokers before it starts its query, and there are none. So the query is started apart.
kafka = job["kafka_options"]("127.0.0.1:1")
rows = job["stream_results"](spark, lambda topic: spark.readStream.format("kafka").options(**kafka, subscribe=topic).load(), None)
try:
    job["as_messages"](rows).writeStream.outputMode("update").format("kafka").options(**kafka, checkpointLocation="refused").start()
except AnalysisException as error:
    print(error)
# The Java client refuses a password for a key that is not encrypted.
sys.argv[1:] = ["--once", "--checkpoint", "checkpoint"]
job["main"]()
END
spark_submit submit
AWS_ENDPOINT_URL=http://127.0.0.1:1 expect 1 ./submit --conf spark.log.level=INFO refused.py
cat "$OUT" "$ERR" >messages
for text in 'Distinct aggregations are not supported' kafka.ssl.keystore.key lake.credential 'Invalid PEM keystore'; do
  grep -qF "$text" messages || fail "Spark has not printed: $text"
done
expect 1 grep -cF -e "$(sed -n 2p key)" -e marker messages
proved "Spark prints the plan of a refused query, and the Java client its settings, without the key, the passwords and a catalog's login"

[ "$(grep -cx 'endpoint http://127.0.0.1:1' messages)" = 2 ] || fail "the endpoints are: $(grep ^endpoint messages)"
grep -q "uses Spark's fs.s3a.endpoint" messages || fail "an ignored variable is not named"
proved "AWS_ENDPOINT_URL applies only if Spark has no endpoint of its own"
