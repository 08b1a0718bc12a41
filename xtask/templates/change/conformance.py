import base64
import json
import os
import urllib.error
import urllib.request

from conformance import ChangeCommand, flatten

NAMES = ["a", "b", "c"]


class Objects(ChangeCommand):
    """URL and OTHER_URL name two servers (tests/standins/server.py)."""

    url = ""

    def request(self, method, name, body=None):
        login = base64.b64encode(f"story:{os.environ['PASSWORD']}".encode()).decode()
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"{self.url}/objects/{name}", data, {"authorization": f"Basic {login}"}, method=method)
        try:
            return json.load(urllib.request.urlopen(request))
        except urllib.error.HTTPError as error:
            if error.code != 404:
                raise
            return None

    def generate(self, rng):
        return {name: {field: rng.randrange(1000) for field in rng.sample(["size", "ttl", "weight"], 2)} for name in NAMES}

    def omit(self, rng, document):
        return {name: rng.choice([None, dict([*fields.items()][:1])]) for name, fields in document.items()}

    def reset(self):
        for self.url in (os.environ["OTHER_URL"], os.environ["URL"]):
            for name in [*NAMES, "foreign"]:
                self.request("DELETE", name)
        (self.work / "journal.json").unlink(missing_ok=True)

    def argv(self, verb, document):
        (self.work / "document.json").write_text(json.dumps(document))
        journal = ["--journal", "journal.json"] if verb in ("apply", "undo") else []
        file = [] if verb == "undo" else ["document.json"]
        return [self.command, verb, "--url", self.url, "--user", "story", "--password", "env:PASSWORD", *journal, *file]

    def managed_state(self):
        return flatten({name: found for name in NAMES if (found := self.request("GET", name))})

    def drift(self, rng, document):
        self.request("PUT", rng.choice(NAMES), {"size": -1})

    def add_foreign(self, rng):
        self.request("PUT", "foreign", {"size": rng.randrange(1000)})

    def foreign_state(self):
        return flatten(self.request("GET", "foreign"))

    def apply_as_other_owner(self, document):
        self.request("PUT", NAMES[0], {"size": -1, "owner": "another team"})

    def switch_to_copy(self, document):
        self.url = os.environ["OTHER_URL"]
        for name, fields in document.items():
            self.request("PUT", name, fields)
