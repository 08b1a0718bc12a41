import json
import urllib.parse
import uuid

from conformance import flatten

from ._aws import _AwsCommand, some, without_some

KINDS = {"pipeline": "ImagePipeline", "infrastructure": "InfrastructureConfiguration", "distribution": "DistributionConfiguration"}
READ_ONLY = ("arn", "name", "tags", "dateCreated", "dateUpdated")
FOREIGN = ("pipeline/description", "pipeline/tags/cost-centre", "infrastructure/keyPair", "infrastructure/tags/cost-centre")


def field_name(kind):
    return kind[0].lower() + kind[1:]


class ImagebuilderRender(_AwsCommand):
    examples = 3

    def generate(self, rng):
        network = rng.choice([{}, {"subnet": "subnet-1", "security_groups": rng.sample(["sg-1", "sg-2", "sg-3"], 2)}])
        distribute = {"regions": rng.sample(["us-east-1", "us-west-2", "eu-west-1"], 2), **some(rng, {"accounts": ["210987654321"]})}
        optional = {
            "disk": {"size": rng.choice(["20GiB", "30GiB"]), **some(rng, {"type": "gp2", "device": "/dev/sda1", "encrypted": False})},
            "distribute": distribute,
            "schedule": rng.choice(["cron(0 4 ? * mon *)", "rate(1 day)"]),
            "tags": {"team": rng.choice(["web", "db"]), **some(rng, {"stage": "live", "ManagedBy": "terraform"})},
        }
        return {
            "parent": rng.choice(["ami-1", "ssm:/base/image"]),
            "components": [{"name": name, "script": f"{rng.randint(1, 2)}.sh"} for name in rng.sample("abc", 2)],
            "build": {"profile": rng.choice(["one", "two"]), **network, **some(rng, {"types": ["t3.small"], "logs": "logs"})},
            **some(rng, optional),
        }

    def omit(self, rng, document):
        omitted = without_some(rng, document, ["disk", "distribute", "schedule", "tags"])
        for key, keys in {"tags": ["stage", "ManagedBy"], "distribute": ["accounts"]}.items():
            if key in omitted:
                omitted[key] = without_some(rng, omitted[key], keys)
        return omitted | {"components": document["components"][:1], "build": {"profile": document["build"]["profile"]}}

    def argv(self, verb, document):
        for number in (1, 2):
            (self.work / f"{number}.sh").write_text(f"echo {number}\n")
        components = [component | {"name": f"{self.name}-{component['name']}"} for component in document["components"]]
        identity = {"name": self.name, "account": "123456789012", "region": self.region, "components": components}
        return [self.command, verb, *self.options(verb), *self.write_document(verb, document | identity)]

    def call(self, method, path, body):
        return json.loads(self.request("imagebuilder", json.dumps(body), path, method))

    def get(self, kind, arn, parameter=None):
        query = urllib.parse.urlencode({parameter or f"{field_name(kind)}Arn": arn})
        return self.call("GET", f"/Get{kind}?{query}", {})[field_name(kind)]

    def resources(self):
        found = {}
        for word, kind in KINDS.items():
            (listed,) = self.call("POST", f"/List{kind}s", {"filters": [{"name": "name", "values": [self.name]}]}).values()
            if listed:
                found[word] = self.get(kind, listed[0]["arn"])
        return found

    def whole_state(self):
        state = {}
        for word, resource in self.resources().items():
            state[word] = {key: value for key, value in resource.items() if key not in READ_ONLY and not key.endswith("Arn")}
            state[word] |= {f"tags/{key}": value for key, value in resource["tags"].items()}
            if "imageRecipeArn" in resource:
                recipe = self.get("ImageRecipe", resource["imageRecipeArn"])
                scripts = [self.get("Component", one["componentArn"], "componentBuildVersionArn")["data"] for one in recipe["components"]]
                state[word]["imageRecipeArn"] = [recipe["parentImage"], recipe.get("blockDeviceMappings"), scripts]
        return flatten(json.loads(json.dumps(state).replace(self.name, "NAME")))

    def managed_state(self):
        return {key: value for key, value in self.whole_state().items() if key not in FOREIGN}

    def foreign_state(self):
        return {key: value for key, value in self.whole_state().items() if key in FOREIGN}

    def is_in_plan(self, key, plan):
        """The name of a long list can be outside the diff's context."""
        return super().is_in_plan("amiDistributionConfiguration" if key.endswith("/distributions") else key, plan)

    def update(self, word, **fields):
        kind, resource = KINDS[word], self.resources()[word]
        settings = {key: value for key, value in resource.items() if key not in READ_ONLY}
        self.call("PUT", f"/Update{kind}", {f"{field_name(kind)}Arn": resource["arn"], "clientToken": uuid.uuid4().hex, **settings, **fields})

    def tag(self, word, tags):
        self.call("POST", f"/tags/{urllib.parse.quote(self.resources()[word]['arn'], safe='')}", {"tags": tags})

    def drift(self, rng, document):
        if "tags" in document and rng.random() < 0.5:
            self.tag(rng.choice(list(KINDS)), {"team": "other"})
        elif rng.random() < 0.5:
            self.update("pipeline", schedule={"scheduleExpression": "rate(2 days)"})
        else:
            self.update("infrastructure", instanceTypes=["m5.large"])

    def add_foreign(self, rng):
        self.update("pipeline", description="by hand")
        self.update("infrastructure", keyPair="ops")
        for word in ("pipeline", "infrastructure"):
            self.tag(word, {"cost-centre": "7"})

    def apply_as_other_owner(self, document):
        """Either it was made by hand, or it has taken over ours."""
        if "schedule" in document:
            self.expect([0], "apply", document)
            self.update("infrastructure", instanceProfileName="theirs")
            self.tag("infrastructure", {"Terraform": "true"})
        else:
            body = {"name": self.name, "instanceProfileName": "theirs", "clientToken": uuid.uuid4().hex}
            self.call("PUT", "/CreateInfrastructureConfiguration", body)
