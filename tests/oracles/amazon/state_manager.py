"""State Manager, and the machines that Systems Manager knows.

DIR/machines.json lists them: {"InstanceId", "Tags": {}, "PingStatus", "Result"}; Result is how an
association ends there, Success if it is missing.
"""

import json
import time
import uuid

from model import Refused, page

ASSOCIATIONS: dict[str, dict] = {}
EXECUTIONS: dict[str, list] = {}
REGIONS: dict[str, str] = {}
TAGS: dict[str, dict] = {}
# What was changed last, as it was before.
BEFORE: dict[str, dict | None] = {}


def machines(known):
    try:
        with open(f"{known['folder']}/machines.json") as file:
            found = json.load(file)
    except FileNotFoundError:
        found = []
    return [{"Tags": {}, "PingStatus": "Online", "Result": "Success", **machine} for machine in found]


def fits(machine, key, values):
    if key in ("InstanceIds", "PingStatus"):
        return "*" in values or machine[{"InstanceIds": "InstanceId"}.get(key, key)] in values
    if key == "tag-key":
        return any(value in machine["Tags"] for value in values)
    if key.startswith("tag:"):
        return machine["Tags"].get(key.removeprefix("tag:")) in values
    raise Refused(400, "InvalidTarget", f"{key} is no target here")


def targeted(association, known):
    targets = association["Targets"]
    return [one for one in machines(known) if all(fits(one, target["Key"], target["Values"]) for target in targets)]


def see(association_id):
    """An association somebody names."""
    if association_id not in ASSOCIATIONS:
        raise Refused(400, "AssociationDoesNotExist", "The specified association does not exist.")
    return ASSOCIATIONS[association_id]


def run(association, known):
    results = [{"ResourceId": one["InstanceId"], "Result": one["Result"]} for one in targeted(association, known)]
    execution = {"ExecutionId": str(uuid.uuid4()), "CreatedTime": time.time(), "results": results, "looks": 0}
    execution["AssociationVersion"] = association["AssociationVersion"]
    EXECUTIONS.setdefault(association["AssociationId"], []).insert(0, execution)


def described(association):
    return {key: value for key, value in association.items() if value is not None}


def create(asked, known):
    if "Targets" not in asked and "InstanceId" not in asked:
        raise Refused(400, "InvalidTarget", "Targets or InstanceId is required")
    judge(asked)
    made = {**asked, "AssociationId": str(uuid.uuid4()), "AssociationVersion": "1", "Date": time.time()}
    TAGS[made["AssociationId"]] = {tag["Key"]: tag["Value"] for tag in made.pop("Tags", [])}
    REGIONS[made["AssociationId"]] = known["region"]
    made.setdefault("Targets", [{"Key": "InstanceIds", "Values": [asked.get("InstanceId")]}])
    BEFORE.clear()
    BEFORE[made["AssociationId"]] = None
    ASSOCIATIONS[made["AssociationId"]] = made
    if not asked.get("ApplyOnlyAtCronInterval"):
        run(made, known)
    return {"AssociationDescription": described(made)}


def judge(asked):
    """What the documentation says and the model does not."""
    schedule = asked.get("ScheduleExpression", "")
    if asked.get("ApplyOnlyAtCronInterval") and not schedule.startswith("cron("):
        raise Refused(400, "InvalidSchedule", "ApplyOnlyAtCronInterval needs a cron expression")
    if schedule and not schedule.startswith(("cron(", "rate(", "at(")):
        raise Refused(400, "InvalidSchedule", "Invalid schedule expression")


def update(asked, known):
    """What is not repeated is gone."""
    old = see(asked["AssociationId"])
    judge(asked)
    kept = {key: old[key] for key in ("AssociationId", "Date", "Name", "Targets") if key in old}
    version = str(int(old["AssociationVersion"]) + 1)
    new = {**kept, **asked, "AssociationVersion": version, "LastUpdateAssociationDate": time.time()}
    BEFORE.clear()
    BEFORE[asked["AssociationId"]] = old
    ASSOCIATIONS[asked["AssociationId"]] = new
    if not asked.get("ApplyOnlyAtCronInterval"):
        run(new, known)
    return {"AssociationDescription": described(new)}


def seen(known):
    """All of them, or all as they were before the last change."""
    old = BEFORE if known["stale"] else {}
    found = [old.get(key, association) for key, association in ASSOCIATIONS.items() if REGIONS[key] == known["region"]]
    return [association for association in found if association]


def listed(asked, known):
    filters = {"AssociationName": "AssociationName", "Name": "Name", "AssociationId": "AssociationId"}
    found = seen(known)
    for one in asked.get("AssociationFilterList", []):
        found = [association for association in found if association.get(filters[one["key"]]) == one["value"]]
    fields = ("Name", "AssociationId", "AssociationVersion", "DocumentVersion", "Targets", "ScheduleExpression", "AssociationName")
    short = [{key: one[key] for key in fields if key in one} for one in found]
    return page(short, asked, "Associations")


def describe(asked, known):
    see(asked["AssociationId"])
    return {"AssociationDescription": described(next(one for one in seen(known) if one["AssociationId"] == asked["AssociationId"]))}


def delete(asked, known):
    see(asked["AssociationId"])
    del ASSOCIATIONS[asked["AssociationId"]]
    return {}


def start(asked, known):
    for association_id in asked["AssociationIds"]:
        run(see(association_id), known)
    return {}


def state(execution):
    """Pending, then at work, then as its machines ended."""
    if execution["looks"] < 3:
        return "Pending" if execution["looks"] < 2 else "InProgress"
    results = [one["Result"] for one in execution["results"]]
    return "Failed" if any(result != "Success" for result in results) else "Success"


def executions(asked, known):
    see(asked["AssociationId"])
    found = []
    for one in EXECUTIONS.get(asked["AssociationId"], []):
        one["looks"] += 1
        counts: dict[str, int] = {}
        for result in one["results"]:
            counts[result["Result"]] = counts.get(result["Result"], 0) + 1
        counted = ", ".join(f"{name}={count}" for name, count in counts.items())
        record = {key: one[key] for key in ("ExecutionId", "CreatedTime", "AssociationVersion")}
        status = {"Status": state(one), "DetailedStatus": state(one), "ResourceCountByStatus": f"{{{counted}}}"}
        found.append({"AssociationId": asked["AssociationId"], **record, **status})
    return page(found, asked, "AssociationExecutions")


def execution_targets(asked, known):
    for one in EXECUTIONS.get(asked["AssociationId"], []):
        if one["ExecutionId"] == asked["ExecutionId"]:
            kind = {"ResourceType": "ManagedInstance", "ExecutionId": one["ExecutionId"]}
            found = [
                {**kind, "ResourceId": it["ResourceId"], "Status": "Success" if it["Result"] == "Success" else "Failed", "DetailedStatus": it["Result"]}
                for it in one["results"]
            ]
            return page(found, asked, "AssociationExecutionTargets")
    raise Refused(400, "AssociationExecutionDoesNotExist", "The specified execution ID does not exist.")


def information(asked, known):
    found = machines(known)
    for one in asked.get("Filters", []):
        found = [machine for machine in found if fits(machine, one["Key"], one["Values"])]
    short = [{"InstanceId": one["InstanceId"], "PingStatus": one["PingStatus"], "PlatformType": "Linux"} for one in found]
    return page(short, asked, "InstanceInformationList")


def add_tags(asked, known):
    TAGS[see(asked["ResourceId"])["AssociationId"]].update({tag["Key"]: tag["Value"] for tag in asked["Tags"]})
    return {}


def list_tags(asked, known):
    tags = TAGS[see(asked["ResourceId"])["AssociationId"]]
    return {"TagList": [{"Key": key, "Value": value} for key, value in tags.items()]}


TAG_CALLS = {"AddTagsToResource": add_tags, "ListTagsForResource": list_tags}
CALLS = {
    ("ssm", "CreateAssociation"): create,
    ("ssm", "UpdateAssociation"): update,
    ("ssm", "ListAssociations"): listed,
    ("ssm", "DescribeAssociation"): describe,
    ("ssm", "DeleteAssociation"): delete,
    ("ssm", "StartAssociationsOnce"): start,
    ("ssm", "DescribeAssociationExecutions"): executions,
    ("ssm", "DescribeAssociationExecutionTargets"): execution_targets,
    ("ssm", "DescribeInstanceInformation"): information,
}
