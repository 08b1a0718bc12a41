import json

from conformance import flatten

from ._aws import OWNER_TAGS, _AwsCommand, some, without_some

MANAGED = ("Targets", "ScheduleExpression", "ApplyOnlyAtCronInterval", "MaxConcurrency", "MaxErrors", "ComplianceSeverity", "OutputLocation")
FOREIGN = {"Parameters": {"extra": ["kept"]}, "CalendarNames": ["freeze"], "SyncCompliance": "MANUAL"}


class SsmAssociate(_AwsCommand):
    examples = 3

    def generate(self, rng):
        optional = {
            "schedule": rng.choice(["cron(0 2 ? * SUN *)", "cron(0 3 ? * * *)", "rate(1 day)"]),
            "at_once": rng.choice(["10%", "3"]),
            "errors": rng.choice([0, "5%"]),
            "severity": rng.choice(["high", "low"]),
            "output": rng.choice(["s3://logs", "s3://logs/hardening"]),
            "timeout": rng.choice(["5m", "2h"]),
        }
        document = some(rng, optional)
        if document.get("schedule", "").startswith("cron"):
            document |= some(rng, {"now": False})
        targets = rng.choice(["all", {"tag:Role": ["web", "db"]}, {"tag:Role": "web", "tag:Stage": "live"}])
        return document | {"targets": targets, "script": f"echo {rng.randint(1, 3)}\n"}

    def omit(self, rng, document):
        omitted = without_some(rng, document, ["schedule", "now", "at_once", "errors", "severity", "output", "timeout"])
        return {key: value for key, value in omitted.items() if key != "now" or "schedule" in omitted}

    def argv(self, verb, document):
        return [self.command, verb, *self.options(verb), *self.write_document(verb, {"name": self.name, **document})]

    def association(self):
        listed = self.ssm("ListAssociations", AssociationFilterList=[{"key": "AssociationName", "value": self.name}])["Associations"]
        assert len(listed) <= 1, listed
        return self.ssm("DescribeAssociation", AssociationId=listed[0]["AssociationId"])["AssociationDescription"] if listed else {}

    def managed_state(self):
        association = self.association()
        state = {field: association[field] for field in MANAGED if association.get(field) not in (None, False, "100%")}
        if association:
            document = self.ssm("GetDocument", Name=self.name, DocumentVersion=association["DocumentVersion"], DocumentFormat="JSON")
            state["DocumentVersion"] = json.loads(document["Content"])["mainSteps"]
        return flatten(state)

    def is_in_plan(self, key, plan):
        """The name of a long list can be outside the diff's context."""
        return super().is_in_plan("Values" if key == "Targets" else key, plan)

    def update(self, **fields):
        repeated = (*MANAGED, *FOREIGN, "AssociationId", "AssociationName", "Name", "DocumentVersion")
        self.ssm("UpdateAssociation", **{key: value for key, value in self.association().items() if key in repeated} | fields)

    def drift(self, rng, document):
        targets = [{"Key": "tag:Role", "Values": ["other"]}]
        self.update(**rng.choice([{"MaxConcurrency": "7"}, {"MaxErrors": "7"}, {"ComplianceSeverity": "CRITICAL"}, {"Targets": targets}]))

    def add_foreign(self, rng):
        self.update(**some(rng, FOREIGN))
        tags = [{"Key": "team", "Value": "db"}]
        self.ssm("AddTagsToResource", ResourceType="Association", ResourceId=self.association()["AssociationId"], Tags=tags)

    def foreign_state(self):
        association = self.association()
        return {field: association.get(field) for field in FOREIGN} | self.ssm_tags("Association", association["AssociationId"])

    def apply_as_other_owner(self, document):
        """Either the document is another one, or both look like ours and have an owner's tag."""
        is_tagged = "errors" in document
        step = {"action": "aws:runShellScript", "name": "run", "inputs": {"runCommand": ["theirs"]}}
        content = {"schemaVersion": "2.2", "description": f"{self.name}, kept as code" if is_tagged else "theirs", "mainSteps": [step]}
        self.ssm("CreateDocument", Name=self.name, Content=json.dumps(content), DocumentType="Command", DocumentFormat="JSON")
        tags = [{"Key": key, "Value": value} for key, value in OWNER_TAGS if is_tagged]
        targets = [{"Key": "tag:Role", "Values": ["theirs"]}]
        self.ssm("CreateAssociation", Name=self.name, AssociationName=self.name, DocumentVersion="1", Targets=targets, Tags=tags)
