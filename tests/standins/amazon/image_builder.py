"""Mock EC2 Image Builder: create, get, list, update and delete, driven by the names in its service model."""

import datetime

from model import ApiError, Service, paginate

RESOURCES: dict[str, dict] = {}
RESPONSES_BY_TOKEN: dict[str, dict] = {}
MODEL = Service.load("imagebuilder")
# Resource types whose versions are immutable.
VERSIONED = ("Component", "ContainerRecipe", "ImageRecipe")
KINDS = (*VERSIONED, "DistributionConfiguration", "ImagePipeline", "InfrastructureConfiguration")


def members(operation, direction):
    return MODEL.shapes[MODEL.operations[operation][direction]["shape"]]["members"]


def project(record, name):
    """Returns the fields of `record` that are members of the shape `name`."""
    return {key: record[key] for key in MODEL.shapes[name]["members"] if key in record}


def now():
    return datetime.datetime.now(datetime.UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def create(kind):
    arn_key = next(key for key in members(f"Create{kind}", "output") if key.endswith("Arn"))

    def handler(request, context):
        if request["clientToken"] in RESPONSES_BY_TOKEN:
            return RESPONSES_BY_TOKEN[request["clientToken"]]
        slug = "".join(f"-{c.lower()}" if c.isupper() else c for c in kind).lstrip("-")
        arn = f"arn:aws:imagebuilder:{context['region']}:123456789012:{slug}/{request['name'].lower().replace(' ', '-').replace('_', '-')}"
        if kind in VERSIONED:
            arn += f"/{request['semanticVersion']}" + ("/1" if kind == "Component" else "")
        if arn in RESOURCES:
            raise ApiError(400, "ResourceAlreadyExistsException", f"The following resource '{arn}' already exists.")
        if request.get("dryRun"):
            raise ApiError(400, "DryRunOperationException", "The dry run operation of the resource was successful")
        RESOURCES[arn] = {**request, "arn": arn, "kind": kind, "version": request.get("semanticVersion"), "tags": request.get("tags", {})}
        RESOURCES[arn]["dateCreated"] = now()
        RESPONSES_BY_TOKEN[request["clientToken"]] = {"clientToken": request["clientToken"], arn_key: arn}
        return RESPONSES_BY_TOKEN[request["clientToken"]]

    return handler


def existing_arn(request):
    arn = next(value for key, value in request.items() if key.endswith("Arn"))
    if arn not in RESOURCES:
        raise ApiError(404, "ResourceNotFoundException", f"The following resource '{arn}' does not exist.")
    return arn


def get(kind):
    key, member = next((key, member) for key, member in members(f"Get{kind}", "output").items() if "Arn" not in key and key != "requestId")
    return lambda request, context: {key: project(RESOURCES[existing_arn(request)], member["shape"])}


def update(request, context):
    arn = existing_arn(dict(sorted(request.items(), key=lambda item: item[0] != "imagePipelineArn")))
    # An update drops the fields that the request omits.
    old = {key: RESOURCES[arn][key] for key in ("arn", "kind", "name", "tags", "version", "dateCreated")}
    RESOURCES[arn] = {**request, **old, "dateUpdated": now()}
    return {key: value for key, value in request.items() if key == "clientToken" or key.endswith("Arn")}


def list_resources(kind):
    key, member = next((key, member) for key, member in members(f"List{kind}s", "output").items() if MODEL.shapes[member["shape"]]["type"] == "list")
    item_shape = MODEL.shapes[member["shape"]]["member"]["shape"]

    def handler(request, context):
        records = [record for record in RESOURCES.values() if record["kind"] == kind and record["arn"].split(":")[3] == context["region"]]
        for condition in request.get("filters", []):
            records = [record for record in records if record.get(condition["name"]) in condition["values"]]
        return paginate([project(record, item_shape) for record in records], request, key, "nextToken", 25)

    return handler


def delete(request, context):
    arn = existing_arn(request)
    del RESOURCES[arn]
    return {key: arn for key in request if key.endswith("Arn")}


def tag(request, context):
    RESOURCES[existing_arn(request)]["tags"].update(request["tags"])
    return {}


def untag(request, context):
    for key in request["tagKeys"]:
        RESOURCES[existing_arn(request)]["tags"].pop(key, None)
    return {}


CALLS = {
    ("imagebuilder", "UntagResource"): untag,
    ("imagebuilder", "TagResource"): tag,
    ("imagebuilder", "ListTagsForResource"): lambda request, context: {"tags": RESOURCES[existing_arn(request)]["tags"]},
}
for KIND in KINDS:
    CALLS["imagebuilder", f"Create{KIND}"] = create(KIND)
    CALLS["imagebuilder", f"Get{KIND}"] = get(KIND)
    CALLS["imagebuilder", f"List{KIND}s"] = list_resources(KIND)
    CALLS["imagebuilder", f"Delete{KIND}"] = delete
    if KIND not in VERSIONED:
        CALLS["imagebuilder", f"Update{KIND}"] = update
