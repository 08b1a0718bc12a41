#!/bin/bash
# ssm-params beside moto, where every request is judged by Amazon's own model of the service: only what differs is written, secrets show nowhere, and what goes wrong on the way loses nothing.
# Weight: 0.5
# Needs: need_moto
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/e2e/amazon.sh
. "$ROOT/tests/e2e/amazon.sh"

export DB_PASSWORD=hunter2-of-the-tests
params() { ssm-params "$1" --prefix /base "${@:2}"; }
apply() { params apply --journal undo "$@"; }
writes() { amazon_requests_match "map(select(.operation == \"PutParameter\")) | length == $1"; }

cat >base.yaml <<'END'
version: 1
parameters:
  sysctl/net.ipv4.ip_forward: 1
  ssh/allowed-users: [ops, deploy]
  db/password: {secret: env:DB_PASSWORD}
  motd: {value: "Welcome\nto \"base\" é", about: What people see first}
END
for n in $(seq 12); do echo "  many/$n: value $n" >>base.yaml; done
expect 1 params plan base.yaml
assert_records 'length == 16 and all(.action == "create")'
writes 0
expect 0 apply base.yaml
assert_records 'length == 16'
writes 16
amazon_clear_requests
for verb in plan check apply; do expect 0 params $verb base.yaml; done
writes 0
proved "a tree that is as the document says gets no write, and so no new version"

sed -i 's/ops, deploy/ops/; s/many\/7: value 7/many\/7: new/' base.yaml
export DB_PASSWORD=other-of-the-tests
amazon_clear_requests
expect 1 params plan base.yaml
assert_records 'map(.target) == ["/base/ssh/allowed-users", "/base/db/password", "/base/many/7"]'
expect 0 apply base.yaml
writes 3
amazon GetParameter '{"Name": "/base/db/password", "WithDecryption": true}'
jq -e '.Parameter.Value == "other-of-the-tests" and .Parameter.Version == 2' answer >/dev/null || fail "$(cat answer)"
amazon DescribeParameters '{"ParameterFilters": [{"Key": "Name", "Values": ["/base/motd"]}]}'
jq -e '.Parameters[0].Description == "What people see first"' answer >/dev/null || fail "$(cat answer)"
expect 0 ssm-params undo --prefix /base --journal undo
assert_records 'length == 3'
amazon GetParameter '{"Name": "/base/db/password", "WithDecryption": true}'
jq -e '.Parameter.Value == "hunter2-of-the-tests"' answer >/dev/null || fail "$(cat answer)"
proved "only what differs is written, and undo brings it back, a secret too"

expect 0 apply base.yaml
amazon PutParameter '{"Name": "/base/db/password", "Value": "by-hand-of-the-tests", "Type": "SecureString", "Overwrite": true}'
expect 1 params check base.yaml
assert_records 'map(select(.status == "fail").target) == ["/base/db/password"]'
expect 1 ssm-params undo --prefix /base --journal undo
assert_stderr "changed since by another program"
proved "drift is told, and nobody's later work is undone"

expect 0 apply base.yaml
params export >exported.yaml
grep -q 'db/password: {secret: kept}' exported.yaml || fail "$(cat exported.yaml)"
expect 0 params check exported.yaml
amazon_clear_requests
expect 0 ssm-params apply --prefix /copy --journal copy <<<"$(grep -v password exported.yaml)"
expect 1 ssm-params apply --prefix /copy --journal copy exported.yaml
assert_records 'length == 1 and .[0].target == "/copy/db/password" and (.[0].current | test("does not exist"))'
expect 0 ssm-params apply --prefix /copy --journal copy <<<"$(grep -v password exported.yaml)"
writes 15
proved "what was exported is a document that changes nothing there, and makes another tree alike"

grep -v 'many/\|password' base.yaml >few.yaml
expect 0 params plan few.yaml
assert_stderr "13 parameters are not in the document"
expect 1 apply --prune few.yaml
assert_records 'map(select(.action == "delete")) | length == 12'
assert_records 'map(select(.record == "finding").target) == ["/base/db/password"]'
expect 0 apply --prune --prune-secrets few.yaml
assert_records 'length == 1'
proved "what the document does not name stays until it is told to go, and secrets longer"

cat >odd.yaml <<'END'
version: 1
parameters:
  sysctl/net.ipv4.ip_forward: [1]
  image: {value: ami-12345678, data: "aws:ec2:image"}
  large: TEXT
END
sed -i "s/TEXT/$(head -c 5000 /dev/zero | tr '\0' x)/" odd.yaml
amazon_faults PutParameter:swallowed
expect 1 apply odd.yaml
assert_records 'map(select(.record == "change").target) == ["/base/large"]'
assert_records 'any(.target == "/base/image" and (.current | test("no such image")))'
assert_records 'any(.target == "/base/sysctl/net.ipv4.ip_forward" and (.current | test("cannot change the type")))'
# An image that is not there is looked for a while.
sed -i /image:/d odd.yaml
expect 1 apply odd.yaml
amazon_requests_match 'map(select(.input.Name == "/base/large"))[-1].input.Tier == "Advanced"'
sed -i 's/large: x*/large: small/' odd.yaml
expect 1 apply odd.yaml
amazon_requests_match 'map(select(.input.Name == "/base/large"))[-1].input.Tier == "Advanced"'
proved "types and tiers never go back; one odd parameter does not stop the rest"

for wrong in throttled failed lost; do
  amazon_clear_requests
  amazon_faults "PutParameter:$wrong DescribeParameters:$wrong GetParametersByPath:$wrong"
  sed -i "s/^  motd.*/  motd: after $wrong/" few.yaml
  expect 0 apply few.yaml
  assert_records 'map(select(.record == "change")) | length == 1'
  amazon GetParameterHistory '{"Name": "/base/motd"}'
  jq -e --arg value "after $wrong" '[.Parameters[].Value] | map(select(. == $value)) | length == 1' answer >/dev/null || fail "$(cat answer)"
done
proved "throttled, failed and lost calls end in one new version each"

amazon_faults 'skewed*'
expect 3 params plan few.yaml
assert_stderr "clock"
amazon_faults 'denied*'
expect 2 params plan few.yaml
assert_stderr "not authorized"
amazon_faults 'throttled*'
expect 3 params plan --timeout 1s few.yaml
amazon_faults PutParameter:denied
sed -i "s/^  motd.*/  motd: denied/" few.yaml
expect 1 apply few.yaml
assert_records '.[0].current | test("AccessDenied")'
amazon_faults
! grep -rq 'hunter2-of\|other-of\|by-hand-of' undo copy exported.yaml "$OUT" "$ERR" || fail "a secret was written down"
proved "each refusal is called by its name, and no secret is written down"
