from conformance import flatten

from ._aws import OWNER_TAGS, _AwsCommand, some, without_some

DEFAULTS = {"Description": "", "AllowedPattern": "", "KeyId": "alias/aws/ssm", "DataType": "text", "Tier": "Standard"}
FOREIGN = ("theirs", "nested/theirs")


class SsmParams(_AwsCommand):
    def generate(self, rng):
        def described():
            return some(rng, {"about": rng.choice(["first", 'it\'s "ours"']), "pattern": rng.choice([".+", "^[^!]+$"])})

        return {
            "plain": str(rng.randint(1, 999)),
            "costly": {"value": str(rng.randint(1, 9)), "tier": "advanced"},
            "secret": {"secret": f"env:SECRET_{rng.randint(1, 2)}", **described(), **some(rng, {"key": "alias/ours"})},
            "image": {"value": f"ami-0aaaaaaaaaaaaaaa{rng.randint(1, 2)}", **some(rng, {"data": "aws:ec2:image"})},
            **some(rng, {"list": {"value": rng.sample("abc", 2), **described()}, "deep/text": {"value": "a: b\n", **described()}}),
        }

    def omit(self, rng, document):
        keys = ["about", "pattern", "key", "data", *(["tier"] if rng.random() < 0.3 else [])]
        retained = {name: item for name, item in document.items() if name != "deep/text"}
        return {name: without_some(rng, item, keys) if isinstance(item, dict) else item for name, item in retained.items()}

    def is_reachable(self, old, new):
        return "tier" in new["costly"]

    def argv(self, verb, document):
        self.env = {"SECRET_1": "one", "SECRET_2": "two"}
        file = self.write_document(verb, {"parameters": document})
        return [self.command, verb, "--prefix", f"/{self.name}", "--prune", *self.options(verb), *file]

    def parameters(self):
        path = f"/{self.name}"
        described = self.ssm("DescribeParameters", ParameterFilters=[{"Key": "Path", "Option": "Recursive", "Values": [path]}], MaxResults=50)
        values = self.ssm("GetParametersByPath", Path=path, Recursive=True, WithDecryption=True)["Parameters"]
        found = {one["Name"]: {"Type": one["Type"], "Value": one["Value"]} for one in values}
        for one in described["Parameters"]:
            found[one["Name"]] |= {field: one[field] for field, default in DEFAULTS.items() if one.get(field, default) != default}
        return {name.removeprefix(f"{path}/"): fields for name, fields in found.items()}

    def managed_state(self):
        parameters = self.parameters()
        parameters.get("plain", {}).pop("Description", None)
        return flatten({name: fields for name, fields in parameters.items() if name not in FOREIGN})

    def is_in_plan(self, key, plan):
        return super().is_in_plan("Version" if key == "secret/Value" else key, plan)

    def put(self, name, **fields):
        self.ssm("PutParameter", **{"Name": f"/{self.name}/{name}", "Type": "String", "Value": "by hand", **fields})

    def drift(self, rng, document):
        name, kind = rng.choice([("plain", "String"), ("secret", "SecureString")])
        self.put(name, Type=kind, Overwrite=True)

    def add_foreign(self, rng):
        self.put("plain", Value=self.parameters()["plain"]["Value"], Description="by hand", Overwrite=True)
        self.ssm("AddTagsToResource", ResourceType="Parameter", ResourceId=f"/{self.name}/secret", Tags=[{"Key": "team", "Value": "db"}])
        for name, (key, value) in zip(FOREIGN, [rng.choice(OWNER_TAGS), ("bareplane-owner", f"/{self.name}/nested")]):
            self.put(name, Tags=[{"Key": key, "Value": value}])

    def foreign_state(self):
        parameters = self.parameters()
        tag = self.ssm_tags("Parameter", f"/{self.name}/secret").get("team")
        return {name: parameters.get(name) for name in FOREIGN} | {"description": parameters["plain"].get("Description"), "tag": tag}

    def apply_as_other_owner(self, document):
        for name, (key, value) in zip(["plain", "image", "costly"], [*OWNER_TAGS, ("bareplane-owner", "/other")]):
            self.put(name, Tags=[{"Key": key, "Value": value}])
