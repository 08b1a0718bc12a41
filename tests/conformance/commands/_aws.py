"""Code shared by the plug-ins of the AWS commands: the simulated account at $AWS_ENDPOINT_URL."""

import json
import os
import urllib.error
import urllib.parse
import urllib.request
import uuid
from xml.etree import ElementTree

from conformance import ChangeCommand, require

QUERY_VERSIONS = {"ec2": "2016-11-15", "autoscaling": "2011-01-01"}
OWNER_TAGS = [("aws:cloudformation:stack-name", "theirs"), ("ManagedBy", "Terraform")]


def some(rng, settings):
    """Returns a random selection of a map's entries."""
    return {key: value for key, value in settings.items() if rng.random() < 0.7}


def without_some(rng, settings, keys):
    """Returns a map without one or more of these keys."""
    present = [key for key in keys if key in settings]
    omitted = rng.sample(present, rng.randint(1, len(present))) if present else []
    return {key: value for key, value in settings.items() if key not in omitted}


def from_xml(element):
    children = [(child.tag.rpartition("}")[2], from_xml(child)) for child in element]
    if children and all(tag in ("item", "member") for tag, _ in children):
        return [value for _, value in children]
    return dict(children) if children else element.text or ""


class _AwsCommand(ChangeCommand):
    """A clean target is a new name, which is quicker than emptying the account. The copy is in another region."""

    examples = 2

    def reset(self):
        for journal in self.work.glob("journal.json*"):
            journal.unlink()
        self.name = f"c{uuid.uuid4().hex[:12]}"
        self.region = "us-east-1"
        self.prepare()

    def prepare(self):
        """Creates what a clean target has."""

    def options(self, verb):
        return ["--region", self.region, *(["--journal", "journal.json"] if verb in ("apply", "undo") else [])]

    def write_document(self, verb, document):
        (self.work / "document.json").write_text(json.dumps({"version": 1, **document}))
        return [] if verb == "undo" else ["document.json"]

    def switch_to_copy(self, document):
        journal = (self.work / "journal.json").read_bytes()
        self.region = "eu-west-1"
        self.prepare()
        self.expect([0], "apply", document)
        (self.work / "journal.json").write_bytes(journal)

    def request(self, service, body, path="/", method="POST", headers=None):
        credential = f"observer/20260101/{self.region}/{service}/aws4_request"
        headers = {"Authorization": f"AWS4-HMAC-SHA256 Credential={credential}, SignedHeaders=host, Signature=0", **(headers or {})}
        request = urllib.request.Request(os.environ["AWS_ENDPOINT_URL"] + path, body.encode(), headers, method=method)
        try:
            with urllib.request.urlopen(request, timeout=120) as response:
                return response.read()
        except urllib.error.HTTPError as error:
            return require(False, f"{service} refused {path} {body}: {error.read()}")

    def ssm(self, operation, **body):
        headers = {"X-Amz-Target": f"AmazonSSM.{operation}", "Content-Type": "application/x-amz-json-1.1"}
        return json.loads(self.request("ssm", json.dumps(body), headers=headers) or "{}")

    def ssm_tags(self, kind, name):
        return {tag["Key"]: tag["Value"] for tag in self.ssm("ListTagsForResource", ResourceType=kind, ResourceId=name)["TagList"]}

    def query(self, service, action, form):
        reply = self.request(service, urllib.parse.urlencode({"Action": action, "Version": QUERY_VERSIONS[service], **form}))
        reply = from_xml(ElementTree.fromstring(reply))
        return reply.get(f"{action}Result", reply)
