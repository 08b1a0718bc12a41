#!/bin/bash
# ssm-params writes only parameters that differ, never reveals secrets, and loses nothing after API faults. The server
# is moto, behind a proxy that validates each request against the AWS service model.
# Weight: 0.5
# Needs: need_moto
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/e2e/amazon.sh
. "$ROOT/tests/e2e/amazon.sh"

export DB_PASSWORD=hunter2-of-the-tests
params() { ssm-params "$1" --prefix /base "${@:2}"; }
apply() { params apply --journal undo "$@"; }
assert_writes() { amazon_requests_match "map(select(.operation == \"PutParameter\")) | length == $1"; }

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
assert_writes 0
expect 0 apply base.yaml
assert_records 'length == 16'
assert_writes 16
amazon_clear_requests
for verb in plan check apply; do expect 0 params $verb base.yaml; done
assert_writes 0
proved "parameters that match the document are not written, so they get no new version"

sed -i 's/ops, deploy/ops/; s/many\/7: value 7/many\/7: new/' base.yaml
export DB_PASSWORD=other-of-the-tests
amazon_clear_requests
expect 1 params plan base.yaml
assert_records 'map(.target) == ["/base/ssh/allowed-users", "/base/db/password", "/base/many/7"]'
expect 0 apply base.yaml
assert_writes 3
amazon GetParameter '{"Name": "/base/db/password", "WithDecryption": true}'
jq_check '.Parameter.Value == "other-of-the-tests" and .Parameter.Version == 2' answer >/dev/null || fail "$(cat answer)"
amazon DescribeParameters '{"ParameterFilters": [{"Key": "Name", "Values": ["/base/motd"]}]}'
jq_check '.Parameters[0].Description == "What people see first"' answer >/dev/null || fail "$(cat answer)"
expect 0 ssm-params undo --prefix /base --journal undo
assert_records 'length == 3'
amazon GetParameter '{"Name": "/base/db/password", "WithDecryption": true}'
jq_check '.Parameter.Value == "hunter2-of-the-tests"' answer >/dev/null || fail "$(cat answer)"
proved "only changed parameters are written, and undo restores them, including a secret"

expect 0 apply base.yaml
amazon PutParameter '{"Name": "/base/db/password", "Value": "by-hand-of-the-tests", "Type": "SecureString", "Overwrite": true}'
expect 1 params check base.yaml
assert_records 'map(select(.status == "fail").target) == ["/base/db/password"]'
expect 1 ssm-params undo --prefix /base --journal undo
assert_stderr "changed since by another program"
proved "drift is reported, and undo does not overwrite a later change"

expect 0 apply base.yaml
params export >exported.yaml
grep -q 'db/password: {secret: kept}' exported.yaml || fail "$(cat exported.yaml)"
expect 0 params check exported.yaml
amazon_clear_requests
expect 0 ssm-params apply --prefix /copy --journal copy <<<"$(grep -v password exported.yaml)"
expect 1 ssm-params apply --prefix /copy --journal copy exported.yaml
assert_records 'length == 1 and .[0].target == "/copy/db/password" and (.[0].current | test("does not exist"))'
expect 0 ssm-params apply --prefix /copy --journal copy <<<"$(grep -v password exported.yaml)"
assert_writes 15
proved "an exported document matches its source, and copies the parameters to another prefix"

grep -v 'many/\|password' base.yaml >few.yaml
expect 0 params plan few.yaml
assert_stderr "13 parameters are not in the document"
expect 1 apply --prune few.yaml
assert_records 'map(select(.action == "delete")) | length == 12'
assert_records 'map(select(.record == "finding").target) == ["/base/db/password"]'
expect 0 apply --prune --prune-secrets few.yaml
assert_records 'length == 1'
proved "parameters missing from the document are deleted only with --prune, and secrets only with --prune-secrets"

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
# Remove the missing image, because each apply would wait for it.
sed -i /image:/d odd.yaml
expect 1 apply odd.yaml
amazon_requests_match 'map(select(.input.Name == "/base/large"))[-1].input.Tier == "Advanced"'
sed -i 's/large: x*/large: small/' odd.yaml
expect 1 apply odd.yaml
amazon_requests_match 'map(select(.input.Name == "/base/large"))[-1].input.Tier == "Advanced"'
proved "types are never changed and tiers never downgraded; one invalid parameter does not stop the rest"

for fault in throttled failed lost; do
  amazon_clear_requests
  amazon_faults "PutParameter:$fault DescribeParameters:$fault GetParametersByPath:$fault"
  sed -i "s/^  motd.*/  motd: after $fault/" few.yaml
  expect 0 apply few.yaml
  assert_records 'map(select(.record == "change")) | length == 1'
  amazon GetParameterHistory '{"Name": "/base/motd"}'
  jq_check --arg value "after $fault" '[.Parameters[].Value] | map(select(. == $value)) | length == 1' answer >/dev/null || fail "$(cat answer)"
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
! grep -rq 'hunter2-of\|other-of\|by-hand-of' undo copy exported.yaml "$OUT" "$ERR" || fail "a secret was leaked"
proved "each API error is reported by name, and no secret appears in files or output"
