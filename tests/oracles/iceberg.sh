# shellcheck shell=bash
# Other implementations of Apache Iceberg, and the Apache project's REST catalog.
#
#   need_pyiceberg          installs PyIceberg; PYICEBERG is its Python
#   need_iceberg_spark      installs PySpark with Iceberg's runtime
#   need_iceberg_catalog    installs the REST catalog
#   pyiceberg ARG…          runs iceberg_tables.py with PyIceberg
#   iceberg_spark ARG…      runs iceberg_tables.py with Spark
#   iceberg_catalog_up DIR  starts the catalog with its warehouse in DIR; sets CATALOG to its URL
#   iceberg_catalog_down    stops it
#   remove_dead_files URL   leaves only the current files of a lake, for a reader of whole directories
#   assert_table            compares the rows that PyIceberg and lake-query read with a file

ICEBERG_VERSION=1.11.0
# Iceberg has no runtime for the Spark of spark.sh yet.
ICEBERG_SPARK_VERSION=4.1
ICEBERG_SPARK_WHEEL=pyspark==4.1.3

need_pyiceberg() { need_wheel PYICEBERG 'pyiceberg[pyarrow,glue,pyiceberg-core,sql-sqlite]==0.12.0' pyiceberg; }

need_iceberg_spark() {
  ICEBERG_RUNTIME=$ORACLES_CACHE/iceberg-spark-$ICEBERG_VERSION
  need_debian_java && need_wheel ICEBERG_SPARK "$ICEBERG_SPARK_WHEEL" pyspark &&
    maven_jars "$ICEBERG_RUNTIME" "org.apache.iceberg:iceberg-spark-runtime-${ICEBERG_SPARK_VERSION}_2.13:$ICEBERG_VERSION"
}

need_iceberg_catalog() {
  ICEBERG_CATALOG=$ORACLES_CACHE/iceberg-catalog-$ICEBERG_VERSION
  maven_jars "$ICEBERG_CATALOG" org.apache.iceberg:iceberg-{open-api:$ICEBERG_VERSION:test-fixtures,core:$ICEBERG_VERSION{,:tests},aws:$ICEBERG_VERSION} \
    org.apache.hadoop:hadoop-client-{api,runtime}:3.4.3 org.xerial:sqlite-jdbc:3.53.2.1 org.slf4j:slf4j-simple:2.0.17 \
    org.eclipse.jetty{.ee10:jetty-ee10-servlet,.compression:jetty-compression-{server,gzip}}:12.1.12
}

pyiceberg() { "$PYICEBERG" "$ROOT/tests/oracles/iceberg_tables.py" pyiceberg "$@"; }

iceberg_spark() {
  JAVA_HOME=$DEBIAN_JAVA TZ=UTC ICEBERG_JAR=$(echo "$ICEBERG_RUNTIME"/iceberg-spark-runtime-*.jar) SPARK_LOCAL_IP=127.0.0.1 PYSPARK_PYTHON=$ICEBERG_SPARK \
    "$ICEBERG_SPARK" "$ROOT/tests/oracles/iceberg_tables.py" spark "$@"
}

iceberg_catalog_up() {
  local port
  port=$(free_port)
  CATALOG=http://127.0.0.1:$port
  mkdir -p "$1"
  job env CATALOG_REST_PORT="$port" CATALOG_WAREHOUSE="file://$1/warehouse" CATALOG_URI="jdbc:sqlite:$1/catalog.db" \
    CATALOG_IO__IMPL=org.apache.iceberg.hadoop.HadoopFileIO \
    java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$ICEBERG_CATALOG/*" org.apache.iceberg.rest.RESTCatalogServer >"$1/catalog.log" 2>&1
  ICEBERG_CATALOG_JOB=$JOB
  wait_for 60 curl -sf -o /dev/null "$CATALOG/v1/config"
}

iceberg_catalog_down() { [ -z "${ICEBERG_CATALOG_JOB:-}" ] || end_job "$ICEBERG_CATALOG_JOB" 20; }

# remove_dead_files URL: expires all earlier snapshots, and what killed runs have left.
remove_dead_files() {
  lake-sink --lake "$1" --expire --retain 0s --at "$(date -ud '4 days' +%FT%TZ)" >/dev/null || fail "the snapshots of $1 do not expire"
}

# assert_table WANT TABLE LAKE-QUERY-OPTION…: asserts that PyIceberg and lake-query read exactly the JSON lines of WANT.
assert_table() {
  local name=${2##*[/.]}
  pyiceberg json <"$1" >"$WORK/want.rows"
  pyiceberg rows "$2" >"$WORK/got.rows" 2>"$ERR" || fail "PyIceberg cannot read $2"
  diff "$WORK/want.rows" "$WORK/got.rows" | head -20 >"$OUT" || fail "PyIceberg reads other rows from $2 than $1 has"
  lake-query "${@:3}" --sql "SELECT * FROM $name" >"$WORK/query.json" 2>"$ERR" || [ $? = 1 ] || fail "lake-query cannot read $2"
  pyiceberg json <"$WORK/query.json" | diff "$WORK/want.rows" - | head -20 >"$OUT" || fail "lake-query reads other rows from $2 than $1 has"
}
