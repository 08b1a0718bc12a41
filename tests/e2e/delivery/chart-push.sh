#!/bin/bash
# chart-push with concurrent writers and real Git, over files and HTTP: no edit is lost, and a push that the server
# rejects is not retried.
# Weight: 0.75
# Needs: need git=git gpg=gpg ssh-keygen=openssh-client
# Suite: smoke
. "$(dirname "$0")/../lib.sh"
PATH=$BAREPLANE_BIN:$PATH
requires git jq ssh-keygen
export GIT_CONFIG_GLOBAL=$WORK/gitconfig TMPDIR=$WORK/tmp TOKEN=secret-of-the-tests
unset "${!GIT_AUTHOR_@}" "${!GIT_COMMITTER_@}" EMAIL CI_COMMIT_SHA GIT_COMMIT
mkdir "$TMPDIR" && cd "$WORK"
ssh-keygen -q -t ed25519 -N '' -f key
git config --global gpg.format ssh
git config --global user.signingKey "$WORK/key"
git config --global user.useConfigOnly true

REPO=$WORK/repos/shop/charts.git
git init -q --bare -b main "$REPO"
git -C "$REPO" config http.receivepack true
git init -q -b main seed
for n in 1 2 3; do mkdir seed/app$n && printf 'image: {tag: "1"}  # now\n' >seed/app$n/values.yaml; done
git -C seed add . && git -C seed -c user.name=a -c user.email=a@lan commit -qm seed && git -C seed push -q "$REPO" main

hook() { printf '#!/bin/sh\n%s\n' "$1" >"$REPO/hooks/pre-receive" && chmod +x "$REPO/hooks/pre-receive"; }
in_repo() { git -C "$REPO" "$@"; }
tag() { in_repo show "${2:-main}:app$1/values.yaml"; }
# push URL APP TAG [OPTION…]
push() { chart-push --repo "$1" --branch main --message '{changes}' "${@:4}" -- helm-bump apply --set "image.tag=$3" "app$2/values.yaml"; }
restart_server() {
  [ -z "${SERVER:-}" ] || { kill "$SERVER" && wait "$SERVER"; } 2>/dev/null || true
  PORT=$(free_port)
  python3 "$ROOT/tests/standins/git_server.py" "$PORT" "$WORK/repos" oauth2 "$TOKEN" "$@" >server.log 2>&1 &
  SERVER=$!
  URL=http://127.0.0.1:$PORT/shop/charts.git
  within 20 is_listening "$PORT"
}
trap 'status=$?; [ -z "${SERVER:-}" ] || kill "$SERVER"; end_test $status' EXIT

expect 1 push "$REPO" 1 2 --plan
assert_records 'length == 1 and .[0].record == "change" and (.[0].diff | test("\\+image: .tag: \"2\"}  # now"))'
[ "$(in_repo rev-list --count main)" = 1 ] || fail "a plan was pushed"
expect 0 push "$REPO" 1 2 --sign --skip-ci
assert_records '.[-1] | .record == "chart-push" and .tries == 1 and .error == null'
[ "$(in_repo log -1 --format=%s main)" = "image.tag 2" ] || fail "the message says something else"
in_repo cat-file commit main | grep -q 'BEGIN SSH SIGNATURE' || fail "it is not signed"
in_repo log -1 --format=%b main | grep -qxF '[skip ci]' || fail "a pipeline would start"
expect 0 push "$REPO" 1 2
assert_records 'length == 0'
proved "a plan pushes nothing, and an edit is committed once, signed"

# Run a nondeterministic command in the pipeline that its own commit triggered.
stamp() { chart-push --repo "$REPO" --branch main --message stamp -- sh -c 'date +%N >stamp'; }
expect 0 stamp
CI_COMMIT_SHA=$(in_repo rev-parse main) expect 0 stamp
assert_stderr "this pipeline was started by a commit"
assert_records 'length == 0'
GIT_COMMIT=$(in_repo rev-parse main) expect 0 push "$REPO" 1 3
assert_records 'length == 2'
proved "chart-push's own commit does not trigger the same edit again, but may trigger a different one"

# push_concurrently URL TAG [OPTION…]: runs three pushes. A hook holds them until all three have arrived, so they race.
push_concurrently() {
  local n jobs=() before
  before=$(in_repo rev-list --count main)
  : >arrived
  hook "echo >>'$WORK/arrived'; for n in \$(seq 600); do [ \$(wc -l <'$WORK/arrived') -lt 3 ] || exit 0; sleep 0.05; done"
  for n in 1 2 3; do push "$1" $n "$2" "${@:3}" >out$n 2>err$n & jobs+=($!); done
  for n in "${jobs[@]}"; do wait "$n" || fail "a concurrent push exited with $?: $(cat err*)"; done
  for n in 1 2 3; do tag $n | grep -q "\"$2\"" || fail "the edit of app$n is lost"; done
  [ "$(in_repo rev-list --count main)" = $((before + 3)) ] || fail "expected three new commits"
  [ "$(in_repo rev-list --count --merges main)" = 0 ] || fail "the history is not linear"
  jq_check -s 'map(.tries // empty) | max > 1 and max <= 8' out? >"$OUT" || fail "no push was retried, or one was retried more than seven times"
}
push_concurrently "$REPO" 4
restart_server
push_concurrently "$URL" 5 --token env:TOKEN
! grep -rqF "$TOKEN" out? err? "$REPO" || fail "the token leaked"
proved "three concurrent pushes, over files and HTTP: nothing is lost, and the history is linear"

restart_server 503 late
expect 0 push "$URL" 1 6 --token env:TOKEN
assert_records '.[-1].tries == 3'
[ "$(in_repo log --format=%s main | grep -c 'image.tag 6')" = 1 ] || fail "the commit is duplicated"
proved "503 is retried; a push whose response was lost is not repeated"

hook 'echo "GitLab: You are not allowed to push code to protected branches on this project."; exit 1'
expect 1 push "$URL" 1 7 --token env:TOKEN
assert_records '.[-1] | .tries == 1 and .error == "refused"'
assert_stderr "not allowed to push code to protected branches"
hook true
restart_server 403
expect 2 push "$URL" 1 7 --token env:TOKEN
assert_records '.[-1] | .tries == 1 and .error == "auth"'
TOKEN=wrong expect 2 push "$URL" 1 7 --token env:TOKEN
assert_records '.[-1] | .tries == 1 and .error == "auth"'
expect 2 push "$URL" 1 7
proved "a rejected or unauthorized push is not retried"

# Another client opens the merge request at the same time as chart-push.
restart_server race
expect 0 push "$URL" 1 8 --token env:TOKEN --merge-request
assert_records '.[-1] | .branch == "chart-push-main" and (.merge_request | endswith("/merge_requests/1"))'
expect 0 push "$URL" 2 8 --token env:TOKEN --merge-request
assert_records '.[-1].merge_request | endswith("/merge_requests/1")'
expect 0 push "$URL" 2 8 --token env:TOKEN --merge-request
assert_records 'length == 0'
{ tag 1 chart-push-main && tag 2 chart-push-main; } | grep -c '"8"' | grep -qx 2 || fail "the branch lacks an edit"
tag 1 | grep -q '"6"' || fail "main was touched"
# The restarted server has no merge requests, as if a run had been killed between its push and its request.
restart_server
expect 0 push "$URL" 2 8 --token env:TOKEN --merge-request
assert_records 'length == 1 and (.[0].merge_request | endswith("/merge_requests/1"))'
proved "an open merge request collects the edits, and a missing one is opened"

# After a kill at any moment the branch has either the complete edit or none, and the next run finishes the job.
hook 'sleep 0.1'
kill_repeatedly chart-push 600 push "$REPO" 3 "$RANDOM"
in_repo fsck --strict >"$OUT" 2>&1 || fail "the repository is damaged"
expect 0 push "$REPO" 3 9
tag 3 | grep -q '"9"' || fail "the next run does not complete it"
hook "touch '$WORK/pushing'; sleep 60"
push "$REPO" 3 10 >"$OUT" 2>"$ERR" & JOB=$!
within 20 test -e pushing
before=$(files_in "$TMPDIR")
kill "$(pgrep -P $JOB -x chart-push || echo $JOB)"
status=0 && wait $JOB || status=$?
[ "$status" = 3 ] || fail "status $status after SIGTERM"
[ "$(files_in "$TMPDIR" | wc -w)" -lt "$(wc -w <<<"$before")" ] || fail "the clone is still there"
proved "$KILLED kills leave no partial change, and SIGTERM leaves no clone behind"
