#!/bin/bash
# With real haproxy, lb-stats passes the conformance suite for mutating commands, and lb-apply never leaves haproxy
# running with an outdated configuration.
# Weight: 0.5
# Needs: need haproxy=haproxy
. "$(dirname "$0")/../lib.sh"
requires haproxy strace
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
export HAPROXY_SOCKET=$WORK/admin.sock

# config NAME: prints a configuration in which the server NAME tracks a server in maintenance.
config() {
  cat <<END
global
  stats socket $HAPROXY_SOCKET level admin
defaults
  timeout client 1s
  timeout connect 1s
  timeout server 1s
frontend clients
  bind 127.0.0.1:26443
  default_backend api
backend api
  server cp1 127.0.0.1:1
  server cp2 127.0.0.1:2
  server cp3 127.0.0.1:3
  server $1 127.0.0.1:4 track watched
  server watched 127.0.0.1:5 check disabled
END
}
file_record() {
  config "$1" >wanted
  jq -nc --rawfile content wanted --arg sha256 "$(sha256sum wanted | cut -c1-64)" \
    '{record: "file", node: null, path: "/haproxy.cfg", mode: "0644", sha256: $sha256, content: $content}'
}
serves() { lb-stats --socket admin.sock 2>/dev/null | grep -q "\"server\":\"$1\""; }
mkdir root
config idle >root/haproxy.cfg
haproxy -W -S "$WORK/master.sock" -f root/haproxy.cfg >haproxy.log 2>&1 &
haproxy=$!
trap 'status=$?; kill "$haproxy" || true; wait; end_test $status' EXIT
within 60 serves idle

conformance lb-stats
expect 1 lb-stats ready api/idle --socket admin.sock
assert_records 'map(.check) == ["server-state"] and .[0].current == "maint"'
proved "a server that tracks one in maintenance is not called ready"

daemon=(--root root --haproxy-master "$WORK/master.sock" --verify-timeout 1m)
is_older() { lb-stats --master master.sock workers | jq_check -s 'all(.uptime_s > 2)' >/dev/null; }
within 60 is_older
file_record second >second.json
expect 0 lb-apply apply --root root second.json
expect 0 lb-apply apply "${daemon[@]}" second.json
serves second || fail "haproxy still runs with the file from before the apply without a reload"
expect 0 lb-apply apply "${daemon[@]}" second.json
[ ! -s "$OUT" ] || fail "haproxy was reloaded needlessly"
proved "a file that was installed without a reload takes effect with the next apply"

file_record third >third.json
expect 0 lb-apply apply "${daemon[@]}" third.json
expect 137 strace -qq -f --output=/dev/null --trace=connect --inject=connect:signal=KILL lb-apply undo "${daemon[@]}"
{ grep -q 'server second' root/haproxy.cfg && serves third; } || fail "undo was not killed between the files and the reload"
expect 1 lb-apply plan --root root second.json
assert_records 'map(.check) == ["unfinished-change"]'
expect 0 lb-apply apply "${daemon[@]}" second.json
serves second || fail "haproxy still runs with the change that was undone"
expect 0 lb-apply plan --root root second.json
proved "an undo that was killed before its reload is reported, and finished by the next apply"
