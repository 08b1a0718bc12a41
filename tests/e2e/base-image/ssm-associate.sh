#!/bin/bash
# ssm-associate keeps exactly one association despite API faults, and delivers its script unchanged. The State Manager
# stand-in validates each request against the AWS service model, and drops fields that an update omits.
# Weight: 0.5
# Needs: need_moto
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/e2e/amazon.sh
. "$ROOT/tests/e2e/amazon.sh"

cat >base.yaml <<'END'
version: 1
name: base-hardening
targets: {"tag:Role": [web, db]}
schedule: rate(1 day)
at_once: 50%
errors: 1
END
cat >harden.sh <<'END'
#!/bin/bash -e
# Systems Manager would take {{ this }} for a parameter of its own.
[[ é == é ]] && printf '%s\n' 'a "b" $c \ {{.Id}}' "$BASH_VERSION"
exit 7
END
status=0
bash -e harden.sh >want || status=$?
expect 0 ssm-associate render --script harden.sh base.yaml
! grep -q '{{' "$OUT" || fail "Systems Manager would expand a template in the script"
jq -r '.mainSteps[0].inputs.runCommand[]' "$OUT" >packed
(sh packed >got) && fail "status 0" || [ $? = "$status" ] || fail "another status"
cmp want got || fail "another script"
proved "a script that contains template syntax runs unchanged"

machines() { printf '[{"InstanceId":"i-00000001","Tags":{"Role":"web"}},{"InstanceId":"i-00000002","Tags":{"Role":"db"}%s},{"InstanceId":"i-00000003"}]' "$1" >"$AMAZON/machines.json"; }
machines ''
associate() { ssm-associate "$1" --script harden.sh "${@:2}" base.yaml; }
apply() { associate apply --journal undo "$@"; }
# assert_mutations FILTER: the jq FILTER is true for the list of mutating operations that were called.
assert_mutations() { amazon_requests_match "map(select(.operation | test(\"^(Create|Update|Delete|Start)\")).operation) | $1"; }
describe_only_association() {
  amazon ListAssociations '{}'
  jq_check '.Associations | length == 1' answer >/dev/null || fail "not one association: $(cat answer)"
  ID=$(jq -r '.Associations[0].AssociationId' answer)
  amazon DescribeAssociation "{\"AssociationId\": \"$ID\"}"
}

expect 1 associate plan
assert_stderr "runs on 2 machines as soon as this is applied"
assert_mutations 'length == 0'
expect 0 apply
assert_records 'map(.action) == ["create", "create"]'
assert_mutations '. == ["CreateDocument", "CreateAssociation"]'
amazon_clear_requests
for verb in apply check plan; do
  expect 0 associate $verb
  [ ! -s "$ERR" ] || fail "stderr is not empty"
done
assert_mutations 'length == 0'
describe_only_association
expect 0 ssm-associate status base.yaml
assert_records 'map("\(.target) \(.status)") == ["i-00000001 pass", "i-00000002 pass"]'
proved "a second apply leaves one association and makes no mutating call"

amazon UpdateAssociation "$(jq -c '.AssociationDescription | {AssociationId, Name, AssociationName, Targets, ScheduleExpression, MaxConcurrency, MaxErrors, DocumentVersion,
  Parameters: {extra: ["kept"]}, CalendarNames: ["arn:aws:ssm:us-east-1:123456789012:document/quiet"]}' answer)"
expect 0 associate check
sed -i 's/errors: 1/errors: 0/' base.yaml
echo 'echo more' >>harden.sh
machines ',"Result":"Failed"'
amazon_clear_requests
expect 0 apply
assert_mutations '. == ["UpdateDocument", "UpdateAssociation"]'
describe_only_association
jq_check '.AssociationDescription | .MaxErrors == "0" and .DocumentVersion == "2" and .ScheduleExpression == "rate(1 day)"
  and .Parameters.extra == ["kept"] and (.CalendarNames | length == 1)' answer >/dev/null || fail "$(cat answer)"
expect 1 ssm-associate status base.yaml
assert_records 'map("\(.target) \(.status)") == ["i-00000001 pass", "i-00000002 fail"]'
proved "an update keeps unmanaged fields, and a failed instance is reported"

expect 0 ssm-associate undo --journal undo
describe_only_association
jq_check '.AssociationDescription | .MaxErrors == "1" and .DocumentVersion == "1" and .Parameters.extra == ["kept"]' answer >/dev/null || fail "$(cat answer)"
head -4 harden.sh >former.sh
expect 0 ssm-associate check --script former.sh <(sed 's/errors: 0/errors: 1/' base.yaml)
proved "undo restores the previous script"

for fault in UpdateAssociation:lost UpdateAssociation:throttled UpdateDocument:lost UpdateDocument:failed UpdateAssociation:unready; do
  echo "echo $fault" >>harden.sh
  amazon_faults "$fault"
  expect 0 apply
  describe_only_association
  expect 0 associate check
done
sed /schedule/d base.yaml >once.yaml
unscheduled() { ssm-associate "$1" --script harden.sh "${@:2}" once.yaml; }
expect 1 unscheduled check
expect 0 unscheduled apply --journal undo
describe_only_association
jq_check '.AssociationDescription | has("ScheduleExpression") | not' answer >/dev/null || fail "it still runs every day: $(cat answer)"
expect 0 ssm-associate undo --journal undo
expect 0 associate check
proved "an association without a schedule runs once, and undo restores the daily schedule"

amazon DeleteAssociation "{\"AssociationId\": \"$ID\"}"
amazon_faults CreateAssociation:lost ListAssociations:stale ListAssociations:stale
expect 0 apply
describe_only_association
expect 0 associate plan
proved "lost responses, throttling and stale reads still give one association, which runs the newest script"

amazon CreateAssociation '{"Name": "base-hardening", "AssociationName": "base-hardening", "Targets": [{"Key": "InstanceIds", "Values": ["*"]}]}'
amazon_clear_requests
expect 1 apply
assert_records 'any(.current | test("2 associations have this name"))'
assert_mutations 'length == 0'
amazon_faults 'skewed*'
expect 3 associate plan
assert_stderr "clock"
amazon_faults 'denied*'
expect 2 associate plan
amazon_faults
echo '[]' >"$AMAZON/machines.json"
sed -i 's/base-hardening/base-nobody/' base.yaml
expect 0 apply
assert_stderr "runs on 0 machines"
expect 1 ssm-associate status base.yaml
assert_records '.[0].status == "unknown"'
proved "associations with a duplicate name are left unchanged, and the status is unknown if no instance ran the script"
