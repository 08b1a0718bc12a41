#!/bin/bash
# Against moto, `ssm-params undo` runs only in the account, region and endpoint of its apply, also without STS or with
# an old journal. Parameters that another tool owns need --adopt.
# Weight: 0.5
# Needs: need_moto
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/e2e/amazon.sh
. "$ROOT/tests/e2e/amazon.sh"

echo '{version: 1, parameters: {stage: {value: live, about: Ours}, port: 443}}' >web.yaml
params() { ssm-params "$1" --prefix /web "${@:2}"; }
apply() { params apply --journal journal "$@"; }
undo() { params undo --journal journal "$@"; }
# assert_undo_refused TEXT OPTION…: undo fails with TEXT on stderr and changes nothing.
assert_undo_refused() {
  expect 1 undo "${@:2}"
  assert_records '.[0].error == "other-target"'
  assert_stderr "$1"
  expect 0 params check web.yaml "${@:2}"
}

expect 0 params apply --journal first web.yaml
AWS_ACCESS_KEY_ID=account-210987654321 expect 0 params apply --region eu-west-1 --journal second web.yaml
expect 0 apply --region eu-west-1 web.yaml
assert_undo_refused "region eu-west-1, not account 123456789012"
AWS_ACCESS_KEY_ID=account-210987654321 assert_undo_refused "not account 210987654321" --region eu-west-1
assert_undo_refused "endpoint $S3" --region eu-west-1 --endpoint "$S3"
amazon_faults 'GetCallerIdentity:denied*'
AWS_ACCESS_KEY_ID=account-210987654321 assert_undo_refused "not access key hash" --region eu-west-1
amazon_faults
AWS_ACCESS_KEY_ID=colleague expect 0 undo --region eu-west-1 --endpoint "$AWS_ENDPOINT_URL/"
assert_records 'map(.action) == ["delete", "delete"]'
proved "undo refuses another region, account or endpoint, but accepts another user of the account"

amazon_faults 'GetCallerIdentity:failed*' 'ListTagsForResource:denied*' PutParameter:denied
expect 0 apply --region eu-west-1 web.yaml
assert_stderr "ssm:AddTagsToResource"
expect 0 undo --region eu-west-1
amazon_faults
proved "apply and undo work without STS and without tagging permissions"

expect 0 apply --region eu-west-1 web.yaml
jq 'del(.target, .moves[].read_back, .moves[].after.Tags)' journal >old
cp -p old journal
for shift in '1 hour ago' '1 hour'; do
  touch -d "$shift" journal
  assert_undo_refused "was last modified at"
done
cp -p old journal
expect 0 undo --region eu-west-1
proved "with an old journal, undo keeps parameters that were written before or after its apply"

amazon PutParameter '{"Name": "/web/stack", "Type": "String", "Value": "theirs", "Tags": [{"Key": "aws:cloudformation:stack-name", "Value": "network"}]}'
echo '{version: 1, parameters: {stage: live, stack: ours}}' >web.yaml
expect 1 apply web.yaml
assert_records 'any(.target == "/web/stack" and .current == "it belongs to the CloudFormation stack network")'
assert_records 'any(.target == "/web/port" and .check == "in-document" and .status == "warn")'
expect 0 apply --adopt web.yaml
sed -i s/ours/later/ web.yaml
expect 0 apply web.yaml
proved "another owner's parameter needs --adopt once, and a parameter removed from the document is reported"
