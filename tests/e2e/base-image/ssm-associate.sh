#!/bin/bash
# ssm-associate beside a stand-in for State Manager that judges every request by Amazon's own model and forgets what an update does not repeat: one association, whatever goes wrong, and the script arrives as it was.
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
! grep -q '{{' "$OUT" || fail "Systems Manager would change it"
jq -r '.mainSteps[0].inputs.runCommand[]' "$OUT" >packed
(sh packed >got) && fail "status 0" || [ $? = "$status" ] || fail "another status"
cmp want got || fail "another script"
proved "a script that looks like a template runs on a machine as it does here"

machines() { printf '[{"InstanceId":"i-00000001","Tags":{"Role":"web"}},{"InstanceId":"i-00000002","Tags":{"Role":"db"}%s},{"InstanceId":"i-00000003"}]' "$1" >"$AMAZON/machines.json"; }
machines ''
keep() { ssm-associate "$1" --script harden.sh "${@:2}" base.yaml; }
apply() { keep apply --journal undo "$@"; }
# changes FILTER: it holds for the names of the calls that changed something.
changes() { amazon_requests_match "map(select(.operation | test(\"^(Create|Update|Delete|Start)\")).operation) | $1"; }
association() {
  amazon ListAssociations '{}'
  jq -e '.Associations | length == 1' answer >/dev/null || fail "not one association: $(cat answer)"
  ID=$(jq -r '.Associations[0].AssociationId' answer)
  amazon DescribeAssociation "{\"AssociationId\": \"$ID\"}"
}

expect 1 keep plan
assert_stderr "runs on 2 machines as soon as this is applied"
changes 'length == 0'
expect 0 apply
assert_records 'map(.action) == ["create", "create"]'
changes '. == ["CreateDocument", "CreateAssociation"]'
amazon_clear_requests
for verb in apply check plan; do
  expect 0 keep $verb
  [ ! -s "$ERR" ] || fail "it is not quiet"
done
changes 'length == 0'
association
expect 0 ssm-associate status base.yaml
assert_records 'map("\(.target) \(.status)") == ["i-00000001 pass", "i-00000002 pass"]'
proved "applied twice there is one association, and no call that changes anything"

amazon UpdateAssociation "$(jq -c '.AssociationDescription | {AssociationId, Name, AssociationName, Targets, ScheduleExpression, MaxConcurrency, MaxErrors, DocumentVersion,
  Parameters: {extra: ["kept"]}, CalendarNames: ["arn:aws:ssm:us-east-1:123456789012:document/quiet"]}' answer)"
expect 0 keep check
sed -i 's/errors: 1/errors: 0/' base.yaml
echo 'echo more' >>harden.sh
machines ',"Result":"Failed"'
amazon_clear_requests
expect 0 apply
changes '. == ["UpdateDocument", "UpdateAssociation"]'
association
jq -e '.AssociationDescription | .MaxErrors == "0" and .DocumentVersion == "2" and .ScheduleExpression == "rate(1 day)"
  and .Parameters.extra == ["kept"] and (.CalendarNames | length == 1)' answer >/dev/null || fail "$(cat answer)"
expect 1 ssm-associate status base.yaml
assert_records 'map("\(.target) \(.status)") == ["i-00000001 pass", "i-00000002 fail"]'
proved "an update takes nothing away, and a machine that failed is told"

expect 0 ssm-associate undo --journal undo
association
jq -e '.AssociationDescription | .MaxErrors == "1" and .DocumentVersion == "1" and .Parameters.extra == ["kept"]' answer >/dev/null || fail "$(cat answer)"
head -4 harden.sh >former.sh
expect 0 ssm-associate check --script former.sh <(sed 's/errors: 0/errors: 1/' base.yaml)
proved "undo runs the script that was there before"

for wrong in UpdateAssociation:lost UpdateAssociation:throttled UpdateDocument:lost UpdateDocument:failed UpdateAssociation:unready; do
  echo "echo $wrong" >>harden.sh
  amazon_faults "$wrong"
  expect 0 apply
  association
  expect 0 keep check
done
sed /schedule/d base.yaml >once.yaml
once() { ssm-associate "$1" --script harden.sh "${@:2}" once.yaml; }
expect 1 once check
expect 0 once apply --journal undo
association
jq -e '.AssociationDescription | has("ScheduleExpression") | not' answer >/dev/null || fail "it still runs every day: $(cat answer)"
expect 0 ssm-associate undo --journal undo
expect 0 keep check
proved "without a schedule it runs once, and undo lets it run every day again"

amazon DeleteAssociation "{\"AssociationId\": \"$ID\"}"
amazon_faults CreateAssociation:lost ListAssociations:stale ListAssociations:stale
expect 0 apply
association
expect 0 keep plan
proved "calls that are lost, throttled or too early still make one association, and it runs the newest script"

amazon CreateAssociation '{"Name": "base-hardening", "AssociationName": "base-hardening", "Targets": [{"Key": "InstanceIds", "Values": ["*"]}]}'
amazon_clear_requests
expect 1 apply
assert_records 'any(.current | test("2 associations have this name"))'
changes 'length == 0'
amazon_faults 'skewed*'
expect 3 keep plan
assert_stderr "clock"
amazon_faults 'denied*'
expect 2 keep plan
amazon_faults
echo '[]' >"$AMAZON/machines.json"
sed -i 's/base-hardening/base-nobody/' base.yaml
expect 0 apply
assert_stderr "runs on 0 machines"
expect 1 ssm-associate status base.yaml
assert_records '.[0].status == "unknown"'
proved "two of a name stay as they are, and where no machine ran it nothing has passed"
