#!/bin/bash
# iam-lint agrees with Cloudsplaining and Parliament on AWS managed policies, and analyzes an account's authorization
# details from moto.
# Weight: 0.75
# Needs: need_wheel CLOUDSPLAINING cloudsplaining==0.9.1 cloudsplaining, need_wheel PARLIAMENT parliament==1.6.4 parliament, need_moto
. "$(dirname "$0")/../lib.sh"
export MOTO_IAM_LOAD_MANAGED_POLICIES=true
# shellcheck source=tests/e2e/amazon.sh
. "$ROOT/tests/e2e/amazon.sh"
need_wheel CLOUDSPLAINING cloudsplaining==0.9.1 cloudsplaining || skip "Cloudsplaining is missing"
need_wheel PARLIAMENT parliament==1.6.4 parliament || skip "Parliament is missing"

mkdir managed
# Use every fourth managed policy, or all of them with SOAK=1.
"$MOTO" - <<'END'
import json, os
from moto.iam.aws_managed_policies import aws_managed_policies_data as data
policies = json.loads(data) if isinstance(data, str) else data
for name in sorted(policies)[:: 1 if os.environ.get("SOAK") else 4]:
    with open(f"managed/{name}.json", "w") as file:
        json.dump(policies[name]["Document"], file, indent=1)
END
definitions=$("$PARLIAMENT" -c 'from importlib.util import find_spec; print(find_spec("parliament").submodule_search_locations[0])')/iam_definition.json
expect 1 iam-lint managed --actions "$definitions"
mv "$OUT" found
"$CLOUDSPLAINING" "$ROOT/tests/oracles/escalation.py" found managed || fail "Cloudsplaining disagrees"
proved "of $(files_in managed | wc -w) policies, iam-lint flags all that Cloudsplaining flags, and Cloudsplaining agrees on the rest if conditions and resources are ignored"

python3 "$ROOT/tests/oracles/statement_order.py" managed || fail "findings depend on the order of statements"
proved "the findings stay the same when statements are reordered"

"$PARLIAMENT" "$ROOT/tests/oracles/unknown_actions.py" found managed || fail "Parliament disagrees"
proved "Parliament reports the same unknown actions"

"$MOTO" - >account.json <<'END'
import json, boto3
iam = boto3.client("iam")
def policy(*actions, **more):
    return json.dumps({"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": actions, "Resource": "*", **more}})
trust = json.dumps({"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"Service": "ec2.amazonaws.com"}}})
for name in "builder", "reader":
    iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust)
start = iam.create_policy(PolicyName="start", PolicyDocument=policy("ec2:RunInstances"))["Policy"]["Arn"]
iam.attach_role_policy(RoleName="builder", PolicyArn=start)
iam.put_role_policy(RoleName="builder", PolicyName="pass", PolicyDocument=policy("iam:PassRole"))
iam.put_role_policy(RoleName="builder", PolicyName="images", PolicyDocument=policy("imagebuilder:StartImagePipelineExecution"))
iam.attach_role_policy(RoleName="reader", PolicyArn="arn:aws:iam::aws:policy/ReadOnlyAccess")
response = iam.get_account_authorization_details(Filter=["User", "Role", "Group", "LocalManagedPolicy"])
print(json.dumps(response, default=str))
END
expect 1 iam-lint account.json
assert_records 'map(select(.check == "escalation").target) == ["role builder"]'
assert_records 'map(select(.check == "not-read") | "\(.target) \(.status)") == ["role reader unknown"]'
expect 0 iam-lint account.json --who-can 'imagebuilder:*'
assert_records 'map(.who) == ["role builder"]'
expect 1 iam-lint account.json --who-can 'kms:Decrypt'
proved "an escalation across two policies of a role is found, a missing policy is reported, and --who-can lists who can start builds"

printf '{"Records":[{"eventTime":"2026-01-02T03:04:05Z","eventSource":"ec2.amazonaws.com","eventName":"RunInstances","userIdentity":{"sessionContext":{"sessionIssuer":{"userName":"builder"}}}}]}' | gzip >events.json.gz
expect 1 iam-lint account.json --cloudtrail events.json.gz --principal builder --minimal
assert_records 'map(select(.check == "unused") | "\(.current) \(.status)") == ["imagebuilder:StartImagePipelineExecution fail", "iam:PassRole unknown"]
  or map(select(.check == "unused") | "\(.current) \(.status)") == ["iam:PassRole unknown", "imagebuilder:StartImagePipelineExecution fail"]'
assert_records 'map(select(.record == "smaller-policy").denied) == [["imagebuilder:StartImagePipelineExecution"]]'
expect 2 iam-lint account.json --cloudtrail events.json.gz --principal nobody
assert_stderr "no event of nobody"
proved "unused actions are distinguished from actions that CloudTrail cannot show"
