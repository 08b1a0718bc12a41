#!/bin/bash
# iam-lint combines the policies of each identity in CloudFormation templates and Terraform plans, weighs the values of
# conditions, and names every file that it leaves out.
# Weight: 0.25
. "$(dirname "$0")/../lib.sh"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
failures='map(select(.status == "fail" or .status == "unknown") | "\(.check) \(.target)") | sort'

mkdir stacks
cat >stacks/build.yaml <<'END'
Resources:
  Build:
    Type: AWS::IAM::Role
    Properties:
      AssumeRolePolicyDocument:
        Statement: {Effect: Allow, Action: sts:AssumeRole, Principal: {Service: ec2.amazonaws.com}}
      ManagedPolicyArns: [!Ref Start]
      Policies:
        - PolicyName: pass
          PolicyDocument:
            Version: 2012-10-17
            Statement:
              - Effect: Allow
                Action: iam:PassRole
                Resource: !Join ["", ["arn:", !Ref AWS::Partition, ":iam::", !Ref AWS::AccountId, ":role/*"]]
                Condition: {StringEquals: {iam:PassedToService: !Sub "ec2.${AWS::URLSuffix}"}}
  Start:
    Type: AWS::IAM::ManagedPolicy
    Properties:
      PolicyDocument:
        Statement: {Effect: Allow, Action: ec2:RunInstances, Resource: !Sub "arn:aws:ec2:${AWS::Region}:*:*"}
  Endpoint:
    Type: AWS::EC2::VPCEndpoint
    Properties: {PolicyDocument: {Statement: {Effect: Allow, Principal: "*", Action: "*", Resource: "*"}}}
  Operator:
    Type: AWS::IAM::User
    Properties: {ManagedPolicyArns: [arn:aws:iam::aws:policy/AdministratorAccess]}
END
expect 1 iam-lint stacks
assert_records "$failures"' == ["escalation role Build", "full-access user Operator"]'
assert_records 'map(select(.check == "escalation").line) == [13]'
proved "a template in YAML is read, and the policies of a role add up"

terraform=$ROOT/tests/fixtures/terraform
expect 1 iam-lint "$terraform" --skip pass-role
assert_records 'map(select(.check == "escalation").target) == ["role aws_iam_role.job[\"build\"]"]'
assert_records 'map(select(.check == "full-access").target) == ["user ops"]'
assert_records 'map(select(.check == "not-read").why) == ["could not be determined: the policy is known only after the apply"]'
assert_stderr "main.tf: the Terraform plan or state is checked instead"
everything='{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}'
jq -n --arg old "$everything" '($old | fromjson | .Statement.Action = "ec2:DescribeImages" | tojson) as $new
  | {resource_changes: [{address: "aws_iam_policy.a", type: "aws_iam_policy", change: {before: {policy: $old}, after: {policy: $new}}}]}' >fix.json
expect 0 iam-lint fix.json
proved "in a plan, attachments are followed by their references, and a policy that is being replaced does not count"

mkdir mixed
jq '.Statement.Action = "ec2:DescribeImages"' <<<"$everything" >mixed/narrow.json
echo 'a: {{- .Values.a }}' >mixed/chart.yaml
echo "$everything" >mixed/notes.md
expect 0 iam-lint mixed
assert_stderr "skipping mixed/chart.yaml"
assert_stderr "skipping mixed/notes.md"
cp "$terraform/team/main.tf" mixed
printf 'Statement:\n- {Effect: Allow, Action: "*", Resource: "*"}\n' >mixed/admin.YML
expect 1 iam-lint mixed
assert_records "$failures"' == ["full-access mixed/admin.YML#/Statement/0/Action", "not-read mixed/main.tf"]'
rm mixed/main.tf && echo '- [' >>mixed/admin.YML
expect 2 iam-lint mixed
proved "each file of a folder is checked or named, and an unreadable policy never passes"

# allow STATUS FIELDS: checks a policy with one Allow statement, whose other fields are in jq's syntax.
allow() {
  jq -n "{Version: \"2012-10-17\", Statement: [{Effect: \"Allow\", $2}]}" >policy.json
  expect "$1" iam-lint policy.json
}
# shellcheck disable=SC2016
own_user='Resource: "arn:aws:iam::111122223333:user/${aws:username}"'
allow 0 "Action: \"iam:CreateAccessKey\", $own_user"
allow 1 "Action: \"iam:AttachUserPolicy\", $own_user"
proved "users may create their own keys, but not attach their own policies"

bucket='Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::invoices/*", Condition:'
allow 0 "$bucket"' {IpAddress: {"aws:SourceIp": "203.0.113.0/24"}}'
allow 1 "$bucket"' {IpAddress: {"aws:SourceIp": ["203.0.113.0/24", "0.0.0.0/0"]}}'
allow 1 "$bucket"' {ArnLike: {"aws:PrincipalArn": "arn:aws:iam::*:role/reader"}}'
allow 1 'Principal: {Federated: "cognito-identity.amazonaws.com"}, Action: "sts:AssumeRoleWithWebIdentity"'
proved "a condition that matches every caller does not count"

jq -n '{eventTime: "2026-03-01T10:00:00Z", eventSource: "ec2.amazonaws.com", eventName: "RunInstances",
  requestParameters: {tagSpecificationSet: {items: [{tags: [{key: "Role", value: "web"}]}]}}}' >tagged.json
jq 'del(.requestParameters)' tagged.json >untagged.json
allow 1 'Action: ["ec2:RunInstances", "ec2:CreateTags", "ec2:DeleteVolume", "ses:SendEmail"], Resource: "*"'
expect 1 iam-lint policy.json --cloudtrail tagged.json --minimal
assert_records 'map(.denied // empty) == [["ec2:DeleteVolume"]]'
expect 1 iam-lint policy.json --cloudtrail untagged.json --minimal
assert_records 'map(.denied // empty) == [["ec2:CreateTags", "ec2:DeleteVolume"]]'
proved "the smaller policy keeps the actions that have no event of their own"

jq -n '{Policies: [("aws", "111122223333") | {Arn: "arn:aws:iam::\(.):policy/long", PolicyVersionList: [{Document:
  {Statement: {Effect: "Allow", Action: [range(400) | "ec2:DescribeImages"], Resource: "*"}}}]}]}' >account.json
expect 1 iam-lint account.json
assert_records "$failures"' == ["size account.json#/Policies/1/PolicyVersionList/0/Document"]'
proved "the size quota does not apply to the policies of AWS"
