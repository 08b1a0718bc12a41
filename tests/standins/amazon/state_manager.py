"""Mock State Manager, and the managed instances of Systems Manager.

DIR/machines.json lists the instances: {"InstanceId", "Tags": {}, "PingStatus", "Result"}. Result is the
outcome of an association on that instance; the default is Success.
"""

import json
import time
import uuid

from model import ApiError, paginate

ASSOCIATIONS: dict[str, dict] = {}
EXECUTIONS: dict[str, list] = {}
REGIONS: dict[str, str] = {}
TAGS: dict[str, dict] = {}
# The previous state of the most recently changed association, for stale reads.
PREVIOUS: dict[str, dict | None] = {}


def load_instances(context):
    try:
        with open(f"{context['folder']}/machines.json") as file:
            instances = json.load(file)
    except FileNotFoundError:
        instances = []
    return [{"Tags": {}, "PingStatus": "Online", "Result": "Success", **instance} for instance in instances]


def matches_target(instance, key, values):
    if key in ("InstanceIds", "PingStatus"):
        return "*" in values or instance[{"InstanceIds": "InstanceId"}.get(key, key)] in values
    if key == "tag-key":
        return any(value in instance["Tags"] for value in values)
    if key.startswith("tag:"):
        return instance["Tags"].get(key.removeprefix("tag:")) in values
    raise ApiError(400, "InvalidTarget", f"{key} is no target here")


def target_instances(association, context):
    targets = association["Targets"]
    return [instance for instance in load_instances(context) if all(matches_target(instance, target["Key"], target["Values"]) for target in targets)]


def get_association(association_id):
    """Returns the association with this ID, or raises AssociationDoesNotExist."""
    if association_id not in ASSOCIATIONS:
        raise ApiError(400, "AssociationDoesNotExist", "The specified association does not exist.")
    return ASSOCIATIONS[association_id]


def run(association, context):
    results = [{"ResourceId": instance["InstanceId"], "Result": instance["Result"]} for instance in target_instances(association, context)]
    execution = {"ExecutionId": str(uuid.uuid4()), "CreatedTime": time.time(), "results": results, "looks": 0}
    execution["AssociationVersion"] = association["AssociationVersion"]
    EXECUTIONS.setdefault(association["AssociationId"], []).insert(0, execution)


def without_nulls(association):
    return {key: value for key, value in association.items() if value is not None}


def create(request, context):
    if "Targets" not in request and "InstanceId" not in request:
        raise ApiError(400, "InvalidTarget", "Targets or InstanceId is required")
    validate_schedule(request)
    association = {**request, "AssociationId": str(uuid.uuid4()), "AssociationVersion": "1", "Date": time.time()}
    TAGS[association["AssociationId"]] = {tag["Key"]: tag["Value"] for tag in association.pop("Tags", [])}
    REGIONS[association["AssociationId"]] = context["region"]
    association.setdefault("Targets", [{"Key": "InstanceIds", "Values": [request.get("InstanceId")]}])
    PREVIOUS.clear()
    PREVIOUS[association["AssociationId"]] = None
    ASSOCIATIONS[association["AssociationId"]] = association
    if not request.get("ApplyOnlyAtCronInterval"):
        run(association, context)
    return {"AssociationDescription": without_nulls(association)}


def validate_schedule(request):
    """Checks the rules that are in the documentation but not in the service model."""
    schedule = request.get("ScheduleExpression", "")
    if request.get("ApplyOnlyAtCronInterval") and not schedule.startswith("cron("):
        raise ApiError(400, "InvalidSchedule", "ApplyOnlyAtCronInterval needs a cron expression")
    if schedule and not schedule.startswith(("cron(", "rate(", "at(")):
        raise ApiError(400, "InvalidSchedule", "Invalid schedule expression")


def update(request, context):
    """Replaces the association; optional fields that the request omits are dropped."""
    old = get_association(request["AssociationId"])
    validate_schedule(request)
    preserved = {key: old[key] for key in ("AssociationId", "Date", "Name", "Targets") if key in old}
    version = str(int(old["AssociationVersion"]) + 1)
    new = {**preserved, **request, "AssociationVersion": version, "LastUpdateAssociationDate": time.time()}
    PREVIOUS.clear()
    PREVIOUS[request["AssociationId"]] = old
    ASSOCIATIONS[request["AssociationId"]] = new
    if not request.get("ApplyOnlyAtCronInterval"):
        run(new, context)
    return {"AssociationDescription": without_nulls(new)}


def visible_associations(context):
    """Returns the region's associations; for a stale read, as they were before the last change."""
    old = PREVIOUS if context["stale"] else {}
    associations = [old.get(key, association) for key, association in ASSOCIATIONS.items() if REGIONS[key] == context["region"]]
    return [association for association in associations if association]


def list_associations(request, context):
    filters = {"AssociationName": "AssociationName", "Name": "Name", "AssociationId": "AssociationId"}
    associations = visible_associations(context)
    for condition in request.get("AssociationFilterList", []):
        associations = [association for association in associations if association.get(filters[condition["key"]]) == condition["value"]]
    fields = ("Name", "AssociationId", "AssociationVersion", "DocumentVersion", "Targets", "ScheduleExpression", "AssociationName")
    summaries = [{key: association[key] for key in fields if key in association} for association in associations]
    return paginate(summaries, request, "Associations")


def describe(request, context):
    get_association(request["AssociationId"])
    return {"AssociationDescription": without_nulls(next(association for association in visible_associations(context) if association["AssociationId"] == request["AssociationId"]))}


def delete(request, context):
    get_association(request["AssociationId"])
    del ASSOCIATIONS[request["AssociationId"]]
    return {}


def start(request, context):
    for association_id in request["AssociationIds"]:
        run(get_association(association_id), context)
    return {}


def execution_status(execution):
    """Returns Pending, then InProgress, then the outcome on the instances, as the execution is polled."""
    if execution["looks"] < 3:
        return "Pending" if execution["looks"] < 2 else "InProgress"
    results = [result["Result"] for result in execution["results"]]
    return "Failed" if any(result != "Success" for result in results) else "Success"


def describe_executions(request, context):
    get_association(request["AssociationId"])
    items = []
    for execution in EXECUTIONS.get(request["AssociationId"], []):
        execution["looks"] += 1
        counts: dict[str, int] = {}
        for result in execution["results"]:
            counts[result["Result"]] = counts.get(result["Result"], 0) + 1
        counts_text = ", ".join(f"{name}={count}" for name, count in counts.items())
        record = {key: execution[key] for key in ("ExecutionId", "CreatedTime", "AssociationVersion")}
        status = {"Status": execution_status(execution), "DetailedStatus": execution_status(execution), "ResourceCountByStatus": f"{{{counts_text}}}"}
        items.append({"AssociationId": request["AssociationId"], **record, **status})
    return paginate(items, request, "AssociationExecutions")


def describe_execution_targets(request, context):
    for execution in EXECUTIONS.get(request["AssociationId"], []):
        if execution["ExecutionId"] == request["ExecutionId"]:
            kind = {"ResourceType": "ManagedInstance", "ExecutionId": execution["ExecutionId"]}
            items = [
                {**kind, "ResourceId": result["ResourceId"], "Status": "Success" if result["Result"] == "Success" else "Failed", "DetailedStatus": result["Result"]}
                for result in execution["results"]
            ]
            return paginate(items, request, "AssociationExecutionTargets")
    raise ApiError(400, "AssociationExecutionDoesNotExist", "The specified execution ID does not exist.")


def describe_instances(request, context):
    instances = load_instances(context)
    for condition in request.get("Filters", []):
        instances = [instance for instance in instances if matches_target(instance, condition["Key"], condition["Values"])]
    summaries = [{"InstanceId": instance["InstanceId"], "PingStatus": instance["PingStatus"], "PlatformType": "Linux"} for instance in instances]
    return paginate(summaries, request, "InstanceInformationList")


def add_tags(request, context):
    TAGS[get_association(request["ResourceId"])["AssociationId"]].update({tag["Key"]: tag["Value"] for tag in request["Tags"]})
    return {}


def list_tags(request, context):
    tags = TAGS[get_association(request["ResourceId"])["AssociationId"]]
    return {"TagList": [{"Key": key, "Value": value} for key, value in tags.items()]}


TAG_CALLS = {"AddTagsToResource": add_tags, "ListTagsForResource": list_tags}
CALLS = {
    ("ssm", "CreateAssociation"): create,
    ("ssm", "UpdateAssociation"): update,
    ("ssm", "ListAssociations"): list_associations,
    ("ssm", "DescribeAssociation"): describe,
    ("ssm", "DeleteAssociation"): delete,
    ("ssm", "StartAssociationsOnce"): start,
    ("ssm", "DescribeAssociationExecutions"): describe_executions,
    ("ssm", "DescribeAssociationExecutionTargets"): describe_execution_targets,
    ("ssm", "DescribeInstanceInformation"): describe_instances,
}
