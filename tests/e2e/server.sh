# shellcheck shell=bash
# A small HTTP server for the tests of commands that query one (tests/standins/server.py).

# start_http_server [FAULT…]: starts it with basic authentication. Sets URL, and LOGIN to the options with the
# credentials.
start_http_server() {
  local port
  stop_http_server
  port=$(free_port)
  URL=http://127.0.0.1:$port
  export PASSWORD=secret-of-the-tests
  LOGIN=(--user story --password env:PASSWORD)
  python3 "$ROOT/tests/standins/server.py" "$port" story "$PASSWORD" "$@" >"$WORK/server.log" 2>&1 &
  SERVER=$!
  within 20 is_listening "$port"
}

# http_server_request METHOD PATH JSON: sends a request directly, as another client would.
http_server_request() { curl -sSf -o "$WORK/answer" -u "story:$PASSWORD" -X "$1" --data "$3" "$URL$2"; }

stop_http_server() { [ -z "${SERVER:-}" ] || { kill "$SERVER" && wait_child 120 "$SERVER"; } 2>/dev/null || true; }
trap 'status=$?; stop_http_server; end_test $status' EXIT
