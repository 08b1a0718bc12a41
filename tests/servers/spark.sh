# shellcheck shell=bash
# PySpark with its Kafka connector. SPARK is a Python that has PySpark; SPARK_JARS lists the connector's jars.
#
#   need_spark           installs it into the cache
#   spark_submit FILE    writes a spark-submit wrapper that runs spark-render's jobs in local mode

SPARK_WHEEL=pyspark==4.2.0
SPARK_CONNECTOR=4.2.0

need_spark() {
  local venv=$ORACLES_CACHE/$SPARK_WHEEL jars
  SPARK=$venv/bin/python jars=$venv/kafka
  need java=default-jre-headless || return 1
  if [ ! -e "$jars/complete" ]; then
    say "installing $SPARK_WHEEL and its Kafka connector into $venv (some hundred megabytes)"
    { need mvn=maven && spark_install "$venv" "$jars"; } >&2 || {
      say "Spark could not be installed"
      rm -rf "$venv"
      return 1
    }
  fi
  export SPARK_JARS
  SPARK_JARS=$(printf '%s\n' "$jars"/*.jar | paste -sd,)
}

# Excludes the dependencies that PySpark already bundles.
spark_install() {
  install_wheels "$1" "$SPARK_WHEEL" || return 1
  rm -rf "$2" && mkdir -p "$2" || return 1
  cat >"$2/pom.xml" <<END
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>bareplane</groupId><artifactId>spark-kafka</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.spark</groupId><artifactId>spark-sql-kafka-0-10_2.13</artifactId><version>$SPARK_CONNECTOR</version>
      <exclusions>
        <exclusion><groupId>org.apache.hadoop</groupId><artifactId>*</artifactId></exclusion>
        <exclusion><groupId>org.scala-lang</groupId><artifactId>*</artifactId></exclusion>
        <exclusion><groupId>org.slf4j</groupId><artifactId>*</artifactId></exclusion>
        <exclusion><groupId>org.lz4</groupId><artifactId>*</artifactId></exclusion>
        <exclusion><groupId>org.xerial.snappy</groupId><artifactId>*</artifactId></exclusion>
        <exclusion><groupId>com.github.luben</groupId><artifactId>*</artifactId></exclusion>
      </exclusions></dependency>
  </dependencies>
</project>
END
  mvn -q -B -f "$2/pom.xml" dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory="$2" && touch "$2/complete"
}

# The wrapper drops the arguments before the first --conf: they name the connector, which is already installed.
spark_submit() {
  cat >"$1" <<END
#!/bin/sh
while [ "\$1" != --conf ]; do shift; done
export PYSPARK_PYTHON="$SPARK"
exec "$(dirname "$SPARK")/spark-submit" --master 'local[2]' --jars "$SPARK_JARS" --driver-java-options "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC" \\
  --conf spark.driver.host=127.0.0.1 --conf spark.driver.bindAddress=127.0.0.1 --conf spark.ui.enabled=false \\
  --conf spark.sql.shuffle.partitions=2 --conf spark.log.level=WARN "\$@"
END
  chmod +x "$1"
}

# run_spark_jobs FILE…: runs rendered jobs to the end of their topics, in one JVM, since its start takes most of the time.
run_spark_jobs() {
  spark_submit "$WORK/submit"
  cat >"$WORK/jobs.py" <<'END'
import os, runpy, sys
for path in sys.argv[1:]:
    sys.argv = [path, "--once", "--checkpoint", f"file:{os.path.abspath(path)}.checkpoint"]
    runpy.run_path(path, run_name="__main__")
END
  "$WORK/submit" --conf spark.log.level=ERROR "$WORK/jobs.py" "$@"
}

# need_spark_jars NAME: fetches what spark-render names for `jdbc`, for `s3`, or for the Spark of `iceberg`.
need_spark_jars() {
  local -A packages=([jdbc]="org.postgresql:postgresql:42.7.5 org.mariadb.jdbc:mariadb-java-client:3.5.3" [s3]=org.apache.hadoop:hadoop-aws:3.5.0
    [iceberg]=org.apache.spark:spark-sql-kafka-0-10_2.13:4.1.4)
  # shellcheck disable=SC2086 # one word per package
  maven_jars "$ORACLES_CACHE/spark-$1" ${packages[$1]}
}
jars_in() { find "$@" -name '*.jar' | paste -sd,; }

# spark_server_up: starts one JVM for many jobs, since its start takes most of the time. $WORK/spark-client stands for spark-submit.
# shellcheck disable=SC2120 # a benchmark passes options
spark_server_up() {
  mkfifo "$WORK"/{requests,statuses}
  cat >"$WORK/spark-server.py" <<'END'
import contextlib, runpy, sys, traceback
while True:
    sys.argv, status = open("requests").read().split(), 0
    with open("job.log", "w") as log, contextlib.redirect_stderr(log):
        try:
            runpy.run_path(sys.argv[0], run_name="__main__")
        except (SystemExit, Exception):
            status = 1
            traceback.print_exc(limit=-2)
    with open("statuses", "w") as file:
        print(status, file=file)
END
  install /dev/stdin "$WORK/spark-client" <<END
#!/bin/sh
while [ "\${1%.py}" = "\$1" ]; do shift; done
exec 9>$WORK/client.lock && flock 9
echo "\$@" >$WORK/requests
status=\$(timeout ${SPARK_JOB_SECONDS:-600} cat $WORK/statuses)
cut -c1-600 $WORK/job.log | head -n 30 >&2
exit "\${status:-3}"
END
  spark_submit "$WORK/submit" && job env -C "$WORK" ./submit --conf spark.log.level=ERROR "$@" spark-server.py >"$WORK/spark.log" 2>&1 && SPARK_JOB=$JOB
}
spark_server_down() { [ -z "${SPARK_JOB:-}" ] || end_job "$SPARK_JOB"; }
