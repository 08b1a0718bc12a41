# shellcheck shell=bash
# A stand-in for Amazon Redshift on loopback. tests/standins/redshift_data.py implements the Data API, COPY and
# manifests; a real PostgreSQL runs all other SQL. Requires running servers from databases.sh and s3.sh.
#
#   redshift_up DIR PG         starts it; sets AWS_ENDPOINT_URL_REDSHIFT_DATA to its URL
#   redshift_faults DIR MODE…  sets the faults to inject; no MODE clears them
#   redshift_batch_count DIR   prints how many batches were run
#   redshift_down DIR

redshift_up() {
  local dir=$1/redshift port
  mkdir -p "$dir"
  # Redshift's types, functions and system views that PostgreSQL lacks.
  postgres_do "$2" <<'END'
CREATE DOMAIN super AS jsonb;
CREATE FUNCTION json_parse(text) RETURNS super LANGUAGE sql AS 'SELECT $1::jsonb::super';
CREATE FUNCTION getdate() RETURNS timestamp LANGUAGE sql AS 'SELECT now()::timestamp';
CREATE VIEW svv_columns AS SELECT table_schema, table_name, column_name, ordinal_position, column_default, is_nullable, numeric_precision,
  numeric_scale, CASE WHEN domain_name = 'super' THEN 'super' ELSE data_type END AS data_type FROM information_schema.columns;
CREATE TABLE sys_load_error_detail(query_id bigint, start_time timestamp, file_name char(256), line_number bigint, column_name char(127),
  error_code int, error_message char(512));
GRANT SELECT ON svv_columns, sys_load_error_detail TO app;
END
  port=$(free_port)
  export AWS_ENDPOINT_URL_REDSHIFT_DATA=http://127.0.0.1:$port
  PGHOST=$(realpath "$2") PGPORT=$(cat "$2/port") PGUSER=app PGDATABASE=postgres \
    "$DUCKDB" "$ROOT/tests/standins/redshift_data.py" "$port" "$S3" "$dir" >"$dir/out" 2>&1 &
  echo $! >"$dir/pid"
  s3_wait "$AWS_ENDPOINT_URL_REDSHIFT_DATA"
}

redshift_faults() {
  echo "${*:2}" >"$1/redshift/mode"
}

redshift_batch_count() { jq -s 'map(select(.batch > 1)) | length' "$1/redshift/log"; }

redshift_down() {
  [ -e "$1/redshift/pid" ] || return 0
  kill "$(cat "$1/redshift/pid")" 2>/dev/null || true
  wait_child 120 "$(cat "$1/redshift/pid")" 2>/dev/null || true
  rm -f "$1/redshift/pid"
}
