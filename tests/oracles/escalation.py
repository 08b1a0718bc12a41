"""Compares privilege-escalation findings with Cloudsplaining's: python escalation.py FINDINGS FOLDER

Cloudsplaining skips statements that have a condition or name resources, and treats a conditional Deny as
unconditional. So FINDINGS must include everything that it finds, and it must find the rest once conditions,
resources and Deny statements are removed.
"""

import json
import pathlib
import sys

from cloudsplaining.scan.policy_document import PolicyDocument

# Escalation methods that Cloudsplaining does not detect.
UNSUPPORTED_METHODS = ("ssm:StartAutomationExecution", "ec2:AssociateIam", "imagebuilder:", "states:", "autoscaling:", "cloudformation:UpdateStack")

definite_methods: dict[str, set] = {}
flagged_policies = set()
for line in open(sys.argv[1]):
    record = json.loads(line)
    if record["check"] in ("escalation", "full-access"):
        name = pathlib.Path(record["file"]).stem
        flagged_policies.add(name)
        if record["status"] == "fail":
            methods = record["current"].partition(" (by ")[0].split("; ")
            definite_methods.setdefault(name, set()).update(method for method in methods if not any(prefix in method for prefix in UNSUPPORTED_METHODS))

mismatches = []
for path in sorted(pathlib.Path(sys.argv[2]).iterdir()):
    document = json.loads(path.read_text())
    reference_methods = [method["type"] for method in PolicyDocument(document).allows_privilege_escalation]
    if reference_methods and path.stem not in flagged_policies:
        mismatches.append(f"{path.stem}: only Cloudsplaining finds {reference_methods}")
    if definite_methods.get(path.stem) and not reference_methods:
        statements = document["Statement"]
        document["Statement"] = [
            {"Effect": "Allow", "Resource": "*", **{key: statement[key] for key in ("Action", "NotAction") if key in statement}}
            for statement in ([statements] if isinstance(statements, dict) else statements)
            if statement["Effect"] == "Allow"
        ]
        if not PolicyDocument(document).allows_privilege_escalation:
            mismatches.append(f"{path.stem}: Cloudsplaining does not find {definite_methods[path.stem]}")
print("\n".join(mismatches))
sys.exit(bool(mismatches))
