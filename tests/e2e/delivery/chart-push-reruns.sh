#!/bin/bash
# chart-push after earlier runs: their commits stop no timer, and their branches bring back nothing and lose nothing.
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
job python3 "$ROOT/tests/oracles/git_server.py" "$port" "$WORK/repos" oauth2 "$TOKEN" >server.log 2>&1
trap 'status=$?; end_job "$JOB"; end_test $status' EXIT
within 20 is_listening "$port"

tip() { git -C "$REPO" rev-parse "${1:-main}"; }
# holds BRANCH APP TAG
holds() { [ "$(git -C "$REPO" show "$1:$2.yaml")" = "tag: \"$3\"" ] || fail "$2 is not $3 on $1"; }
# by_hand BRANCH APP TAG
by_hand() {
  git -C person fetch -q "$REPO" "$1" && git -C person reset -q --hard FETCH_HEAD
  echo "tag: \"$3\"" >"person/$2.yaml"
  git -C person add . && git -C person commit -qm "$2 by hand" && git -C person push -q "$REPO" "HEAD:refs/heads/$1"
}
# push APP TAG [OPTION…]
push() {
  chart-push --repo "http://127.0.0.1:$port/shop/charts.git" --token env:TOKEN --branch "${TARGET:-main}" -m "$1 $2" "${@:3}" -- \
    helm-bump apply --set "tag=$2" "$1.yaml"
}
# end_request EVENT: closes or merges the newest merge request, in the API alone.
end_request() {
  local api=(curl -sSf -H "authorization: Bearer $TOKEN") url=http://127.0.0.1:$port/api/v4/projects/shop%2Fcharts/merge_requests
  "${api[@]}" -X PUT --data "{\"state_event\": \"$1\"}" "$url/$("${api[@]}" "$url?state=opened" | jq '.[0].iid')" >/dev/null
}
proposes() { [ "$(git -C "$REPO" diff --name-only "main...$1" | xargs)" = "$2" ] || fail "$1 proposes $(git -C "$REPO" diff "main...$1")"; }

expect 0 push cart 2
CI_PIPELINE_SOURCE=web CI_COMMIT_SHA=$(tip) expect 0 push cart 3
holds main cart 3
CI_PIPELINE_SOURCE=push CI_COMMIT_SHA=$(tip) expect 0 push cart 4
holds main cart 3
for tag in {10..19}; do GIT_COMMIT=$(tip) expect 0 push cart "$tag"; done
holds main cart 19
GIT_COMMIT=$(tip) expect 1 push cart 20
assert_records '.[0].error == "loop"'
GIT_COMMIT=$(tip) GIT_PREVIOUS_COMMIT=$(tip) expect 0 push cart 20
holds main cart 20
proved "a manual pipeline and Jenkins' timer push on top of an own commit; a loop ends"

expect 0 chart-push --repo "$REPO" --branch main -m own -- sh -c 'echo "tag: \"21\"" >cart.yaml && git commit -qam inner'
holds main cart 21
proved "an edit that the command commits itself is pushed"

expect 0 push cart 30 --merge-request
by_hand chart-push-main review 1
by_hand main search 1
expect 0 push search 2 --merge-request
assert_records 'last | .branch == "chart-push-main" and (.merge_request | endswith("/1"))'
proposes chart-push-main 'cart.yaml review.yaml search.yaml'
proved "an open request gets the target's new files, and keeps a reviewer's commit"

by_hand main cart 22
before=$(tip chart-push-main)
expect 1 push mail 2 --merge-request
assert_records '.[0].error == "conflict"'
assert_stderr cart.yaml
[ "$(tip chart-push-main)" = "$before" ] || fail "the branch has changed"
expect 0 push cart 31 --merge-request
holds chart-push-main cart 31
git -C "$REPO" merge-base --is-ancestor main chart-push-main || fail "the request still conflicts"
proved "a conflict is refused, unless the edit overwrites it"

end_request close
before=$(tip chart-push-main)
expect 0 push mail 2 --merge-request
assert_records 'last | .branch == "chart-push-main--2" and (.merge_request | endswith("/2"))'
proposes chart-push-main--2 mail.yaml
[ "$(tip chart-push-main)" = "$before" ] || fail "the closed request's branch has changed"
proved "a closed request comes back in no later one, and its branch stays"

# Squashed, and later rolled back.
end_request merge
by_hand main mail 2
by_hand main mail 1
expect 0 push mail 1 --merge-request
assert_records 'length == 0'
expect 0 push cart 32 --merge-request
proposes chart-push-main--3 cart.yaml
end_request merge
git -C "$REPO" update-ref refs/heads/main chart-push-main--3
by_hand main cart 22
expect 0 push cart 32 --merge-request
assert_records 'last | .branch == "chart-push-main--3" and (.merge_request | endswith("/4"))'
proposes chart-push-main--3 cart.yaml
proved "after a merge, with or without squash, the next request starts from the target"

git -C "$REPO" branch staging main
by_hand staging experiment 1
TARGET=staging expect 0 push mail 5 --merge-request=bump
expect 0 push cart 33 --merge-request=bump
proposes "$(jq -r 'select(.branch).branch' "$OUT")" cart.yaml
expect 2 push cart 34 --merge-request=main
TARGET=release/ expect 2 push cart 34
proved "the branch of another target's request is not reused"
