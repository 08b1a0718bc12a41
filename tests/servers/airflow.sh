# shellcheck shell=bash
# A real Airflow on loopback, with SQLite: API server, scheduler and DAG processor.
#
#   need_airflow                  installs it into the cache; AIRFLOW is its bin directory
#   airflow_home DIR              exports its configuration; AIRFLOW_URL is the URL of its API
#   airflow_up DIR                starts it; DAG files go into DIR/dags, and DIR/token holds an API token
#   airflow_kill DIR COMPONENT…   kill -9 of api-server, scheduler or dag-processor, with their children
#   airflow_start DIR COMPONENT…  starts these components
#   airflow_down DIR              stops all components; the directory stays

AIRFLOW_WHEEL=apache-airflow==3.4.1

need_airflow() {
  local venv=$ORACLES_CACHE/$AIRFLOW_WHEEL+kubernetes
  AIRFLOW=$venv/bin
  [ ! -e "$venv/airflow.db" ] || return 0
  say "installing $AIRFLOW_WHEEL from PyPI into $venv (some hundred megabytes)"
  # Each test copies this database, since migrating one takes as long as the rest of the startup.
  { install_wheels "$venv" "${AIRFLOW_WHEEL/==/[cncf-kubernetes]==}" &&
    AIRFLOW_HOME=$venv/home "$AIRFLOW/airflow" db migrate >/dev/null && mv "$venv/home/airflow.db" "$venv"; } >&2 || {
    say "Airflow could not be installed"
    rm -rf "$venv"
    return 1
  }
}

airflow_home() {
  local port
  mkdir -p "$1/dags"
  port=$(free_port)
  AIRFLOW_URL=http://127.0.0.1:$port
  export AIRFLOW_HOME=$1 AIRFLOW__CORE__LOAD_EXAMPLES=False AIRFLOW__CORE__DAGS_FOLDER=$1/dags
  export AIRFLOW__CORE__PARALLELISM=2 AIRFLOW__API__WORKERS=1 AIRFLOW__API__PORT=$port AIRFLOW__API__HOST=127.0.0.1
  export AIRFLOW__API__BASE_URL=$AIRFLOW_URL AIRFLOW__CORE__EXECUTION_API_SERVER_URL=$AIRFLOW_URL/execution/
  export AIRFLOW__CORE__DAGS_ARE_PAUSED_AT_CREATION=False AIRFLOW__DAG_PROCESSOR__MIN_FILE_PROCESS_INTERVAL=600
  export AIRFLOW__DAG_PROCESSOR__REFRESH_INTERVAL=1 AIRFLOW__DAG_PROCESSOR__BUNDLE_REFRESH_CHECK_INTERVAL=1
  export AIRFLOW__SCHEDULER__SCHEDULER_HEARTBEAT_SEC=1 AIRFLOW__LOGGING__LOGGING_LEVEL=WARNING
  export AIRFLOW__CORE__SIMPLE_AUTH_MANAGER_USERS=ops:admin AIRFLOW__CORE__SIMPLE_AUTH_MANAGER_PASSWORDS_FILE=$1/passwords
  echo '{"ops": "password-of-the-tests"}' >"$1/passwords"
  # Components that start together would each generate a different secret.
  AIRFLOW__API_AUTH__JWT_SECRET=$(head -c 48 /dev/urandom | base64 -w 0)
  export AIRFLOW__API_AUTH__JWT_SECRET
}

airflow_up() { airflow_home "$1" && airflow_serve "$1"; }

airflow_serve() {
  [ -e "$1/airflow.db" ] || cp "$AIRFLOW/../airflow.db" "$1"
  airflow_start "$1" api-server scheduler dag-processor
  wait_for 120 airflow_token "$1" || {
    tail -n 5 "$1"/*.log >&2
    return 1
  }
}

airflow_start() {
  local dir=$1 component
  shift
  for component in "$@"; do
    setsid "$AIRFLOW/airflow" "$component" >>"$dir/$component.log" 2>&1 </dev/null &
    echo $! >"$dir/$component.pid"
  done
}

airflow_token() {
  curl -sf --max-time 10 -H 'content-type: application/json' "$AIRFLOW_URL/auth/token" \
    -d '{"username":"ops","password":"password-of-the-tests"}' | jq_check -r .access_token >"$1/token.new" && mv "$1/token.new" "$1/token"
}

# airflow_api PATH [CURL ARGUMENT…]: prints the response of the REST API.
airflow_api() {
  curl -sf --max-time 20 -H "authorization: Bearer $(cat "$AIRFLOW_HOME/token")" -H 'content-type: application/json' "$AIRFLOW_URL/api/v2/$1" "${@:2}"
}

# airflow_has DAG…: whether Airflow has loaded these DAGs.
airflow_has() {
  local dag
  for dag; do airflow_api "dags/$dag" >/dev/null || return 1; done
}

airflow_kill() {
  local dir=$1 component pid
  shift
  for component in "$@"; do
    pid=$(cat "$dir/$component.pid")
    # Each component leads its own process group. The redirection hides the shell's "Killed" message.
    { kill -KILL -- "-$pid" && wait_child 120 "$pid"; } 2>/dev/null || true
    rm -f "$dir/$component.pid"
  done
}

airflow_down() {
  local file
  for file in "$1"/*.pid; do
    [ ! -e "$file" ] || airflow_kill "$1" "$(basename "$file" .pid)"
  done
}
