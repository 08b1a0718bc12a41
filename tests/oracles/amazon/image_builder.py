"""EC2 Image Builder: what is made, read, listed, changed and removed, by the names its model has."""

import datetime

from model import Refused, Service, page

KEPT: dict[str, dict] = {}
TOKENS: dict[str, dict] = {}
MODEL = Service.of("imagebuilder")
# Versions of these stay as they are.
VERSIONED = ("Component", "ContainerRecipe", "ImageRecipe")
KINDS = (*VERSIONED, "DistributionConfiguration", "ImagePipeline", "InfrastructureConfiguration")


def members(operation, side):
    return MODEL.shapes[MODEL.operations[operation][side]["shape"]]["members"]


def fitting(record, name):
    """As much of a record as a shape has."""
    return {key: record[key] for key in MODEL.shapes[name]["members"] if key in record}


def now():
    return datetime.datetime.now(datetime.UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def create(kind):
    answer_arn = next(key for key in members(f"Create{kind}", "output") if key.endswith("Arn"))

    def made(asked, known):
        if asked["clientToken"] in TOKENS:
            return TOKENS[asked["clientToken"]]
        slug = "".join(f"-{c.lower()}" if c.isupper() else c for c in kind).lstrip("-")
        arn = f"arn:aws:imagebuilder:{known['region']}:123456789012:{slug}/{asked['name'].lower().replace(' ', '-').replace('_', '-')}"
        if kind in VERSIONED:
            arn += f"/{asked['semanticVersion']}" + ("/1" if kind == "Component" else "")
        if arn in KEPT:
            raise Refused(400, "ResourceAlreadyExistsException", f"The following resource '{arn}' already exists.")
        if asked.get("dryRun"):
            raise Refused(400, "DryRunOperationException", "The dry run operation of the resource was successful")
        KEPT[arn] = {**asked, "arn": arn, "kind": kind, "version": asked.get("semanticVersion"), "tags": asked.get("tags", {})}
        KEPT[arn]["dateCreated"] = now()
        TOKENS[asked["clientToken"]] = {"clientToken": asked["clientToken"], answer_arn: arn}
        return TOKENS[asked["clientToken"]]

    return made


def arn_of(asked):
    arn = next(value for key, value in asked.items() if key.endswith("Arn"))
    if arn not in KEPT:
        raise Refused(404, "ResourceNotFoundException", f"The following resource '{arn}' does not exist.")
    return arn


def get(kind):
    key, member = next((key, it) for key, it in members(f"Get{kind}", "output").items() if "Arn" not in key and key != "requestId")
    return lambda asked, known: {key: fitting(KEPT[arn_of(asked)], member["shape"])}


def update(asked, known):
    arn = arn_of(dict(sorted(asked.items(), key=lambda item: item[0] != "imagePipelineArn")))
    # What is not repeated is gone.
    old = {key: KEPT[arn][key] for key in ("arn", "kind", "name", "tags", "version", "dateCreated")}
    KEPT[arn] = {**asked, **old, "dateUpdated": now()}
    return {key: value for key, value in asked.items() if key == "clientToken" or key.endswith("Arn")}


def listed(kind):
    key, member = next((key, it) for key, it in members(f"List{kind}s", "output").items() if MODEL.shapes[it["shape"]]["type"] == "list")
    one = MODEL.shapes[member["shape"]]["member"]["shape"]

    def found(asked, known):
        records = [record for record in KEPT.values() if record["kind"] == kind and record["arn"].split(":")[3] == known["region"]]
        for given in asked.get("filters", []):
            records = [record for record in records if record.get(given["name"]) in given["values"]]
        return page([fitting(record, one) for record in records], asked, key, "nextToken", 25)

    return found


def delete(asked, known):
    arn = arn_of(asked)
    del KEPT[arn]
    return {key: arn for key in asked if key.endswith("Arn")}


def tag(asked, known):
    KEPT[arn_of(asked)]["tags"].update(asked["tags"])
    return {}


def untag(asked, known):
    for key in asked["tagKeys"]:
        KEPT[arn_of(asked)]["tags"].pop(key, None)
    return {}


CALLS = {
    ("imagebuilder", "UntagResource"): untag,
    ("imagebuilder", "TagResource"): tag,
    ("imagebuilder", "ListTagsForResource"): lambda asked, known: {"tags": KEPT[arn_of(asked)]["tags"]},
}
for KIND in KINDS:
    CALLS["imagebuilder", f"Create{KIND}"] = create(KIND)
    CALLS["imagebuilder", f"Get{KIND}"] = get(KIND)
    CALLS["imagebuilder", f"List{KIND}s"] = listed(KIND)
    CALLS["imagebuilder", f"Delete{KIND}"] = delete
    if KIND not in VERSIONED:
        CALLS["imagebuilder", f"Update{KIND}"] = update
