#!/bin/bash
# argo-wait beside what a real Argo CD answered: only the commit that was asked for ends the wait, and what will not come is told.
# Weight: 0.5
# Needs: need git=git
. "$(dirname "$0")/../lib.sh"
PATH=$BAREPLANE_BIN:$PATH
requires python3 jq git
cd "$WORK"
RECORDED=$ROOT/tests/fixtures/argocd
port=$(free_port)
mkdir server
cp "$RECORDED/synced.json" server/now
python3 "$ROOT/tests/oracles/argocd.py" "$port" server &
server=$!
trap 'status=$?; kill "$server" 2>/dev/null || true; end_test $status' EXIT
within 20 is_listening "$port"
export TOKEN=of-the-tests
wait_for_shop() { argo-wait shop --url "http://127.0.0.1:$port" --token env:TOKEN "$@"; }
# now RECORDED JQ: how the application is from now on.
now() { jq -c "$2" "$RECORDED/$1.json" >server/next && mv server/next server/now; }
old=$(jq -r .status.sync.revision "$RECORDED/synced.json")
new=9e8d7c6b5a4f3e2d1c0b9a8f7e6d5c4b3a2f1e0d

# Of an application that is quiet no event ever comes (argo-cd#12211).
echo 2 >server/busy
expect 0 wait_for_shop --revision "$old"
assert_records 'length == 1 and (.[0] | .sync == "synced" and .health == "healthy" and .operation == "succeeded")'
expect 0 wait_for_shop --revision "${old:0:8}" --sync
proved "what is there already is told at once, though the server was busy at first"

# The sync that is done is that of the commit before (argo-cd#542).
wait_for_shop --revision $new >later 2>"$ERR" &
waits=$!
told() { jq -es "$1" later >/dev/null; }
within 20 told 'length == 1'
now out-of-sync ".status.sync.revision = \"$new\""
within 20 told 'last.sync == "out-of-sync"'
now synced ".status.sync.revision = \"$new\" | .status.health.status = \"Healthy\" | .status.operationState.phase = \"Running\" | .status.operationState.finishedAt = null
  | .status.operationState.syncResult.revision = \"$new\""
within 20 told 'last.operation == "running"'
touch server/cut
now synced ".status.sync.revision = \"$new\" | .status.operationState.syncResult.revision = \"$new\""
wait $waits || fail "it does not see the commit: $(cat later "$ERR")"
told "last | .revisions == [\"$new\"] and .error == null" || fail "it ended too early: $(cat later)"
rm server/cut
proved "an older sync proves nothing; a stream that breaks off costs nothing"

now degraded .
expect 1 wait_for_shop --fail-on-degraded 0s
assert_records 'last | .error == "degraded" and .bad_resources[0].kind == "Deployment" and .bad_resources[0].name == "api"'
assert_stderr 'Deployment api'
now synced '.status.operationState.phase = "Failed" | .status.operationState.message = "one or more objects failed to apply"'
expect 1 wait_for_shop --revision "$old"
assert_records 'last.error == "failed"'
assert_stderr 'one or more objects failed to apply'
expect 1 argo-wait shopp --url "http://127.0.0.1:$port" --token env:TOKEN
assert_records '. == [{record: "app", target: "shopp", sync: null, health: null, revisions: [], operation: null, bad_resources: [], error: "not_found"}]'
proved "a sync that failed, a release that is ill and a name that is wrong are each a no, with the reason"

# Somebody else's commit is there before Argo CD has looked: it never tells of the one that is waited for.
git init --quiet charts
commit() {
  mkdir -p "charts/$1" && echo "$RANDOM$SECONDS" >>"charts/$1/values.yaml"
  git -C charts add --all && git -C charts -c user.name=story -c user.email=story@tests.lan commit --quiet --message "$1"
  git -C charts rev-parse HEAD
}
ours=$(commit shop)
git clone --quiet --bare charts clone
theirs=$(commit web)
at() { now synced "(.status.sync, .status.operationState.syncResult).revision = \"$1\" | $2"; }
at "$theirs" .
expect 0 wait_for_shop --revision "$ours" --clone clone
assert_records "last.revisions == [\"$theirs\"]"
expect 3 wait_for_shop --revision "$ours" --timeout 1s
at "$ours" .
expect 3 wait_for_shop --revision "$theirs" --clone clone --timeout 1s
at "$ours" '.metadata.annotations["argocd.argoproj.io/manifest-generate-paths"] = "."'
expect 0 wait_for_shop --revision "$theirs" --clone clone
again=$(commit shop)
at "$again" .
expect 1 wait_for_shop --revision "$ours" --clone clone
assert_records 'last.error == "replaced"'
assert_stderr "$again has changed the files again"
expect 2 wait_for_shop --revision $new --clone clone
assert_stderr "no commit $new in the repository"
proved "a clone tells which other commit will do, and which one has replaced what was waited for"

now synced .
expect 3 wait_for_shop --revision $new --timeout 5s
assert_records 'last.error == "timeout"'
assert_stderr "it is synced with $old"
expect 2 wait_for_shop --revision main
assert_stderr 'main is not a commit'
TOKEN=other expect 2 wait_for_shop
assert_stderr 'answered 401'
proved "what does not come in time is told with what is there; a branch or a wrong token is refused"
