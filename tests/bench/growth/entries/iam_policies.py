"""iam-lint, with each form of its input."""

import gzip
import json
import uuid
from typing import Any

from ..entry import entry
from ..trial import Output, Trial

ACCOUNT = "123456789012"
ACTIONS = ["s3:GetObject", "s3:PutObject", "s3:ListBucket", "s3:DeleteObject", "s3:GetBucketLocation", "s3:AbortMultipartUpload"]
TRUST = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"Service": "ec2.amazonaws.com"}, "Action": "sts:AssumeRole"}]}
EVENTS_OF_FILE = 200


def policy(trial: Trial, name: str) -> dict[str, Any]:
    """Returns a policy with one finding: it may pass any role."""
    statements = [
        {"Effect": "Allow", "Action": trial.random.sample(ACTIONS, 3), "Resource": [f"arn:aws:s3:::{name}", f"arn:aws:s3:::{name}/*"]},
        {"Effect": "Allow", "Action": ["sqs:SendMessage", "sqs:ReceiveMessage"], "Resource": f"arn:aws:sqs:us-east-1:{ACCOUNT}:{name}"},
        {"Effect": "Allow", "Action": "iam:PassRole", "Resource": "*"},
    ]
    return {"Version": "2012-10-17", "Statement": statements}


def service_names(trial: Trial) -> list[str]:
    return [f"service-{number}" for number in range(trial.size)]


def expect_all_findings(trial: Trial, output: Output) -> None:
    findings = [finding for finding in output.records("finding") if finding["check"] == "pass-role" and finding["status"] == "fail"]
    trial.expect(len(findings), trial.size, "policies that pass any role")


@entry("iam-lint", "check a directory of policies", size=100, unit="files")
def lint_files(trial: Trial) -> None:
    for name in service_names(trial):
        trial.write_json(f"iam/{name}.json", policy(trial, name))
    expect_all_findings(trial, trial.measure(["iam-lint", "iam"], status=1))


@entry("iam-lint", "check an account, from a pipe", size=100, unit="roles")
def lint_account(trial: Trial) -> None:
    roles, policies = [], []
    for name in service_names(trial):
        arn = f"arn:aws:iam::{ACCOUNT}:policy/{name}"
        version = {"VersionId": "v1", "IsDefaultVersion": True, "Document": policy(trial, name)}
        policies.append({"PolicyName": name, "Arn": arn, "DefaultVersionId": "v1", "AttachmentCount": 1, "PolicyVersionList": [version]})

        role = {"RoleName": name, "Arn": f"arn:aws:iam::{ACCOUNT}:role/{name}", "AssumeRolePolicyDocument": TRUST}
        roles.append(role | {"RolePolicyList": [], "AttachedManagedPolicies": [{"PolicyName": name, "PolicyArn": arn}]})

    account = trial.write_json("account.json", {"UserDetailList": [], "GroupDetailList": [], "RoleDetailList": roles, "Policies": policies})
    expect_all_findings(trial, trial.measure(["iam-lint", "-"], stdin=account, status=1))


@entry("iam-lint", "check a CloudFormation template", size=25, unit="roles")
def lint_template(trial: Trial) -> None:
    resources = {}
    for number, name in enumerate(service_names(trial)):
        resources[f"Role{number}"] = {"Type": "AWS::IAM::Role", "Properties": {"AssumeRolePolicyDocument": TRUST}}
        properties = {"PolicyDocument": policy(trial, name), "Roles": [{"Ref": f"Role{number}"}]}
        resources[f"Policy{number}"] = {"Type": "AWS::IAM::ManagedPolicy", "Properties": properties}

    template = trial.write_json("stack.json", {"AWSTemplateFormatVersion": "2010-09-09", "Resources": resources})
    expect_all_findings(trial, trial.measure(["iam-lint", template], status=1))


@entry("iam-lint", "check a Terraform state", size=100, unit="roles")
def lint_state(trial: Trial) -> None:
    def resource(kind: str, name: str, values: dict[str, str]) -> dict[str, Any]:
        return {"address": f"{kind}.{name}", "mode": "managed", "type": kind, "name": name, "values": values}

    resources = []
    for name in service_names(trial):
        arn = f"arn:aws:iam::{ACCOUNT}:policy/{name}"
        resources += [
            resource("aws_iam_role", name, {"name": name, "id": name, "assume_role_policy": json.dumps(TRUST)}),
            resource("aws_iam_policy", name, {"name": name, "arn": arn, "policy": json.dumps(policy(trial, name))}),
            resource("aws_iam_role_policy_attachment", name, {"role": name, "policy_arn": arn}),
        ]

    state = {"format_version": "1.0", "terraform_version": "1.9.0", "values": {"root_module": {"resources": resources}}}
    expect_all_findings(trial, trial.measure(["iam-lint", trial.write_json("state.json", state)], status=1))


def trail_event(trial: Trial, action: str) -> dict[str, Any]:
    session = uuid.UUID(int=trial.random.getrandbits(128))
    issuer = {"type": "Role", "userName": "deploy", "arn": f"arn:aws:iam::{ACCOUNT}:role/deploy"}
    identity = {"type": "AssumedRole", "arn": f"arn:aws:sts::{ACCOUNT}:assumed-role/deploy/{session}", "sessionContext": {"sessionIssuer": issuer}}
    time = f"2026-03-{trial.random.randint(1, 28):02}T{trial.random.randrange(24):02}:00:00Z"
    return {"eventTime": time, "eventSource": "ec2.amazonaws.com", "eventName": action, "awsRegion": "us-east-1", "userIdentity": identity}


@entry("iam-lint", "find unused actions in CloudTrail's files", size=5_000, unit="events", streams=True)
def lint_trail(trial: Trial) -> None:
    actions = [trial.random.choice(["DescribeInstances", "StartInstances"]) for _ in range(trial.size - 1)] + ["StopInstances"]
    for start in range(0, trial.size, EVENTS_OF_FILE):
        events = [trail_event(trial, action) for action in actions[start : start + EVENTS_OF_FILE]]
        trial.write(f"AWSLogs/{start:06}.json.gz", gzip.compress(json.dumps({"Records": events}).encode(), compresslevel=1))

    used = sorted({f"ec2:{action}" for action in actions})
    statement = {"Effect": "Allow", "Action": [*used, "ec2:RebootInstances"], "Resource": f"arn:aws:ec2:us-east-1:{ACCOUNT}:instance/*"}
    allowed = trial.write_json("deploy.json", {"Version": "2012-10-17", "Statement": [statement]})

    output = trial.measure(["iam-lint", allowed, "--cloudtrail", "AWSLogs", "--principal", "deploy", "--minimal"], status=1)
    trial.expect(sorted(output.records("smaller-policy")[0]["policy"]["Statement"][0]["Action"]), used, "used actions")
