#!/bin/bash
# chart-push after earlier runs, with real Git and a GitLab stand-in: its own commits do not block scheduled pipelines,
# and its old branches neither reintroduce nor lose changes.
# Weight: 0.75
# Needs: need git=git
. "$(dirname "$0")/../lib.sh"
PATH=$BAREPLANE_BIN:$PATH
requires git
export GIT_CONFIG_GLOBAL=/dev/null GIT_{AUTHOR,COMMITTER}_NAME=person GIT_{AUTHOR,COMMITTER}_EMAIL=person@lan TOKEN=token-of-the-tests
unset "${!CI_@}" GIT_COMMIT GIT_PREVIOUS_COMMIT BUILD_CAUSE TAG_NAME
cd "$WORK"
REPO=$WORK/repos/shop/charts.git
git init -q --bare -b main "$REPO"
git -C "$REPO" config http.receivepack true
git -C "$REPO" config receive.denyNonFastForwards true
git init -q -b main person
for app in cart mail; do echo 'tag: "1"' >person/$app.yaml; done
git -C person add . && git -C person commit -qm start && git -C person push -q "$REPO" main
port=$(free_port)
job python3 "$ROOT/tests/standins/git_server.py" "$port" "$WORK/repos" oauth2 "$TOKEN" >server.log 2>&1
trap 'status=$?; end_job "$JOB"; end_test $status' EXIT
within 20 is_listening "$port"

tip() { git -C "$REPO" rev-parse "${1:-main}"; }
# assert_tag BRANCH APP TAG
assert_tag() { [ "$(git -C "$REPO" show "$1:$2.yaml")" = "tag: \"$3\"" ] || fail "$2 is not $3 on $1"; }
# commit_manually BRANCH APP TAG: pushes a change as another user.
commit_manually() {
  git -C person fetch -q "$REPO" "$1" && git -C person reset -q --hard FETCH_HEAD
  echo "tag: \"$3\"" >"person/$2.yaml"
  git -C person add . && git -C person commit -qm "$2 by hand" && git -C person push -q "$REPO" "HEAD:refs/heads/$1"
}
# push APP TAG [OPTION…]
push() {
  chart-push --repo "http://127.0.0.1:$port/shop/charts.git" --token env:TOKEN --branch "${TARGET:-main}" -m "$1 $2" "${@:3}" -- \
    helm-bump apply --set "tag=$2" "$1.yaml"
}
# end_request EVENT: closes or merges the newest merge request in the API, without changing the repository.
end_request() {
  local api=(curl -sSf -H "authorization: Bearer $TOKEN") url=http://127.0.0.1:$port/api/v4/projects/shop%2Fcharts/merge_requests
  "${api[@]}" -X PUT --data "{\"state_event\": \"$1\"}" "$url/$("${api[@]}" "$url?state=opened" | jq '.[0].iid')" >/dev/null
}
assert_proposed_files() { [ "$(git -C "$REPO" diff --name-only "main...$1" | xargs)" = "$2" ] || fail "$1 proposes $(git -C "$REPO" diff "main...$1")"; }

expect 0 push cart 2
CI_PIPELINE_SOURCE=web CI_COMMIT_SHA=$(tip) expect 0 push cart 3
assert_tag main cart 3
CI_PIPELINE_SOURCE=push CI_COMMIT_SHA=$(tip) expect 0 push cart 4
assert_tag main cart 3
for tag in {10..19}; do GIT_COMMIT=$(tip) expect 0 push cart "$tag"; done
assert_tag main cart 19
GIT_COMMIT=$(tip) expect 1 push cart 20
assert_records '.[0].error == "loop"'
GIT_COMMIT=$(tip) GIT_PREVIOUS_COMMIT=$(tip) expect 0 push cart 20
assert_tag main cart 20
proved "a manual pipeline and a Jenkins timer can push on top of chart-push's own commit; a trigger loop is stopped"

expect 0 chart-push --repo "$REPO" --branch main -m own -- sh -c 'echo "tag: \"21\"" >cart.yaml && git commit -qam inner'
assert_tag main cart 21
proved "an edit that the command commits itself is pushed"

expect 0 push cart 30 --merge-request
commit_manually chart-push-main review 1
commit_manually main search 1
expect 0 push search 2 --merge-request
assert_records 'last | .branch == "chart-push-main" and (.merge_request | endswith("/1"))'
assert_proposed_files chart-push-main 'cart.yaml review.yaml search.yaml'
proved "an open request gets the target's new files, and keeps a reviewer's commit"

commit_manually main cart 22
before=$(tip chart-push-main)
expect 1 push mail 2 --merge-request
assert_records '.[0].error == "conflict"'
assert_stderr cart.yaml
[ "$(tip chart-push-main)" = "$before" ] || fail "the branch has changed"
expect 0 push cart 31 --merge-request
assert_tag chart-push-main cart 31
git -C "$REPO" merge-base --is-ancestor main chart-push-main || fail "the request still conflicts"
proved "a conflict is refused, unless the edit overwrites it"

end_request close
before=$(tip chart-push-main)
expect 0 push mail 2 --merge-request
assert_records 'last | .branch == "chart-push-main--2" and (.merge_request | endswith("/2"))'
assert_proposed_files chart-push-main--2 mail.yaml
[ "$(tip chart-push-main)" = "$before" ] || fail "the closed request's branch has changed"
proved "the changes of a closed request appear in no later request, and its branch is kept"

# GitLab keeps the commits of a closed request, even if its branch is deleted.
git -C "$REPO" update-ref refs/keep-around/closed chart-push-main
git -C "$REPO" branch -qD chart-push-main
commit_manually main cart 23
before=$(git -C "$REPO" for-each-ref)
expect 1 push cart 31 --merge-request
assert_records 'length == 1 and (.[0] | .error == "closed" and .commit == null and (.merge_request | endswith("/1")))'
expect 1 push search 2 --merge-request --plan
assert_stderr 'merge_requests/1, which was closed'
[ "$(git -C "$REPO" for-each-ref)" = "$before" ] || fail "a rejected edit was pushed"
expect 1 push cart 31 --merge-request --allow-closed --plan
assert_records '.[0].path == "cart.yaml"'
expect 1 chart-push --repo "http://127.0.0.1:$port/shop/charts.git" --token env:TOKEN --branch main -m both --merge-request --plan -- \
  helm-bump apply --set tag=31 cart.yaml mail.yaml
assert_records 'length == 2'
assert_stderr 'cart.yaml: repeats a change'
proved "the edit of a closed request is not proposed again, also after the target has moved"

# The request is squash-merged, and its change is later reverted.
end_request merge
commit_manually main mail 2
commit_manually main mail 1
expect 0 push mail 1 --merge-request
assert_records 'length == 0'
expect 0 push cart 32 --merge-request
assert_proposed_files chart-push-main--3 cart.yaml
end_request merge
git -C "$REPO" update-ref refs/heads/main chart-push-main--3
commit_manually main cart 22
expect 0 push cart 32 --merge-request
assert_records 'last | .branch == "chart-push-main--3" and (.merge_request | endswith("/4"))'
assert_proposed_files chart-push-main--3 cart.yaml
proved "after a merge, with or without squash, the next request starts from the target"

git -C "$REPO" branch staging main
commit_manually staging experiment 1
TARGET=staging expect 0 push mail 5 --merge-request=bump
expect 0 push cart 33 --merge-request=bump
assert_proposed_files "$(jq -r 'select(.branch).branch' "$OUT")" cart.yaml
expect 2 push cart 34 --merge-request=main
TARGET=release/ expect 2 push cart 34
proved "the branch of another target's request is not reused"

git -C person fetch -q "$REPO" main && git -C person reset -q --hard FETCH_HEAD
printf 'apiVersion: v2\nname: cart\nversion: 0.1.0\n' >person/Chart.yaml
git -C person add . && git -C person commit -qm chart && git -C person push -q "$REPO" HEAD:main
# release TAG [OPTION…]
release() {
  chart-push --repo "http://127.0.0.1:$port/shop/charts.git" --token env:TOKEN --branch main -m "cart $1" "${@:2}" -- \
    helm-bump apply --set "tag=$1" --bump patch cart.yaml Chart.yaml
}
expect 0 release 40 --merge-request=release
end_request close
expect 1 release 41 --merge-request=release --plan
[ ! -s "$ERR" ] || fail "the same chart version counts as a repeated change"
expect 0 release 24
expect 1 release 40 --merge-request=release
assert_records '.[0].error == "closed"'
proved "the raised chart version does not decide whether an edit was rejected"

message=$'#7 serve /items/{id} and {files}\n\n---\n/merge\n\nChart-Push: 0123\n\n# last'
GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=commit.cleanup GIT_CONFIG_VALUE_0=strip expect 0 chart-push --repo "http://127.0.0.1:$port/shop/charts.git" \
  --token env:TOKEN --branch main --merge-request=text --literal-message -m "$message" -- helm-bump apply --set tag=50 cart.yaml
[[ $(git -C "$REPO" log -1 --format=%B text) = "$message"$'\n\nChart-Push: '* ]] || fail "the message has changed: $(git -C "$REPO" log -1 text)"
expect 0 curl -sSf -H "authorization: Bearer $TOKEN" "http://127.0.0.1:$port/api/v4/projects/shop%2Fcharts/merge_requests?source_branch=text"
assert_records '.[0][0] | .title == "#7 serve /items/{id} and {files}" and (.description | startswith("---\n\\/merge\n"))'
proved "a message stays text in the commit and in the merge request"
