# shellcheck shell=bash
# A small real server for the stories of commands that ask one over HTTP (tests/oracles/server.py).

# small_server [FAULT…]: one that wants a login; $URL is where it is, $LOGIN the options that say who we are.
small_server() {
  local port
  end_server
  port=$(free_port)
  URL=http://127.0.0.1:$port
  export PASSWORD=secret-of-the-tests
  LOGIN=(--user story --password env:PASSWORD)
  python3 "$ROOT/tests/oracles/server.py" "$port" story "$PASSWORD" "$@" >"$WORK/server.log" 2>&1 &
  SERVER=$!
  within 20 listens "$port"
}

# on_server METHOD PATH JSON: what somebody else does there.
on_server() { curl -sSf -o "$WORK/answer" -u "story:$PASSWORD" -X "$1" --data "$3" "$URL$2"; }

end_server() { [ -z "${SERVER:-}" ] || { kill "$SERVER" && wait_child 120 "$SERVER"; } 2>/dev/null || true; }
trap 'status=$?; end_server; story_end $status' EXIT
