#!/bin/bash
# argo-wait finishes only when the requested commit is synced, and reports syncs that cannot succeed. The server replays
# responses recorded from a real Argo CD.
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
python3 "$ROOT/tests/standins/argocd.py" "$port" server &
server=$!
trap 'status=$?; kill "$server" 2>/dev/null || true; end_test $status' EXIT
within 20 is_listening "$port"
export TOKEN=of-the-tests
wait_for_shop() { argo-wait shop --url "http://127.0.0.1:$port" --token env:TOKEN "$@"; }
# set_app FIXTURE FILTER: makes the server return the recorded application FIXTURE, edited by the jq FILTER.
set_app() { jq -c "$2" "$RECORDED/$1.json" >server/next && mv server/next server/now; }
old=$(jq -r .status.sync.revision "$RECORDED/synced.json")
new=9e8d7c6b5a4f3e2d1c0b9a8f7e6d5c4b3a2f1e0d

# An idle application sends no watch event (argo-cd#12211).
echo 2 >server/busy
expect 0 wait_for_shop --revision "$old"
assert_records 'length == 1 and (.[0] | .sync == "synced" and .health == "healthy" and .operation == "succeeded")'
expect 0 wait_for_shop --revision "${old:0:8}" --sync
proved "an already synced revision is reported at once, although the server was busy at first"

PASSWORD=of-the-admin expect 0 argo-wait shop --url "http://127.0.0.1:$port" --user admin --password env:PASSWORD
PASSWORD=wrong expect 2 argo-wait shop --url "http://127.0.0.1:$port" --user admin --password env:PASSWORD
proved "a user logs in with a password"

# The completed sync belongs to the previous commit (argo-cd#542).
wait_for_shop --revision $new >later 2>"$ERR" &
wait_pid=$!
wait_output_matches() { jq_check -s "$1" later >/dev/null; }
within 20 wait_output_matches 'length == 1'
set_app out-of-sync ".status.sync.revision = \"$new\""
within 20 wait_output_matches 'last.sync == "out-of-sync"'
set_app synced ".status.sync.revision = \"$new\" | .status.health.status = \"Healthy\" | .status.operationState.phase = \"Running\" | .status.operationState.finishedAt = null
  | .status.operationState.syncResult.revision = \"$new\""
within 20 wait_output_matches 'last.operation == "running"'
touch server/cut
set_app synced ".status.sync.revision = \"$new\" | .status.operationState.syncResult.revision = \"$new\""
wait $wait_pid || fail "it does not see the commit: $(cat later "$ERR")"
wait_output_matches "last | .revisions == [\"$new\"] and .error == null" || fail "it ended too early: $(cat later)"
rm server/cut
proved "the sync of an older commit does not end the wait, and a dropped stream is resumed"

set_app degraded .
expect 1 wait_for_shop --fail-on-degraded 0s
assert_records 'last | .error == "degraded" and .bad_resources[0].kind == "Deployment" and .bad_resources[0].name == "api"'
assert_stderr 'Deployment api'
set_app synced '.status.operationState.phase = "Failed" | .status.operationState.message = "one or more objects failed to apply"'
expect 1 wait_for_shop --revision "$old"
assert_records 'last.error == "failed"'
assert_stderr 'one or more objects failed to apply'
expect 1 argo-wait shopp --url "http://127.0.0.1:$port" --token env:TOKEN
assert_records '. == [{record: "app", target: "shopp", sync: null, health: null, revisions: [], operation: null, bad_resources: [], error: "not_found"}]'
proved "a failed sync, a degraded application and an unknown name each give status 1, with the reason"

# Another commit lands before Argo CD polls, so Argo CD never reports the awaited commit.
git init --quiet charts
commit() {
  mkdir -p "charts/$1" && echo "$RANDOM$SECONDS" >>"charts/$1/values.yaml"
  git -C charts add --all && git -C charts -c user.name=story -c user.email=story@tests.lan commit --quiet --message "$1"
  git -C charts rev-parse HEAD
}
shop_commit=$(commit shop)
git clone --quiet --bare charts clone
web_commit=$(commit web)
set_synced_at() { set_app synced "(.status.sync, .status.operationState.syncResult).revision = \"$1\" | $2"; }
set_synced_at "$web_commit" .
expect 0 wait_for_shop --revision "$shop_commit" --clone clone
assert_records "last.revisions == [\"$web_commit\"]"
expect 3 wait_for_shop --revision "$shop_commit" --timeout 1s
set_synced_at "$shop_commit" .
expect 3 wait_for_shop --revision "$web_commit" --clone clone --timeout 1s
set_synced_at "$shop_commit" '.metadata.annotations["argocd.argoproj.io/manifest-generate-paths"] = "."'
expect 0 wait_for_shop --revision "$web_commit" --clone clone
later_shop_commit=$(commit shop)
set_synced_at "$later_shop_commit" .
expect 1 wait_for_shop --revision "$shop_commit" --clone clone
assert_records 'last.error == "replaced"'
assert_stderr "$later_shop_commit has changed the files again"
expect 2 wait_for_shop --revision $new --clone clone
assert_stderr "no commit $new in the repository"
proved "with --clone, an equivalent commit ends the wait, and a commit that replaced the change is reported"

set_app synced .
expect 3 wait_for_shop --revision $new --timeout 5s
assert_records 'last.error == "timeout"'
assert_stderr "it is synced with $old"
expect 2 wait_for_shop --revision main
assert_stderr 'main is not a commit'
TOKEN=other expect 2 wait_for_shop
assert_stderr 'answered 401'
proved "a timeout reports the current revision; a branch name or a wrong token is rejected"

set_app synced ".status.sync += {status: \"OutOfSync\", revision: \"$new\"} | .status.health.status = \"Degraded\""
wait_for_shop --revision $new --start-sync --fail-on-degraded 0s >later 2>"$ERR" &
wait_pid=$!
within 20 test -s server/syncs
set_synced_at $new .
wait $wait_pid || fail "the sync is not awaited: $(cat later "$ERR")"
expect 0 wait_for_shop --revision $new --start-sync
jq_check -s ". == [{prune: false, revision: \"$new\"}]" server/syncs >/dev/null || fail "sync requests: $(cat server/syncs)"
proved "--start-sync syncs the revision once, although the previous release is degraded"

wait_for_labels() { argo-wait --url "http://127.0.0.1:$port" --token env:TOKEN --selector "$@"; }
expect 0 wait_for_labels team=shop --revision $new
assert_records 'map(.target) == ["shop"]'
expect 1 wait_for_labels team=blog --wait 1s
assert_records 'last.error == "not_found"'
expect 3 argo-wait blog --url "http://127.0.0.1:$port" --token env:TOKEN --wait 1h --timeout 3s
assert_stderr 'it was not found'
proved "applications are selected by label, and --wait waits for one that is missing"
