"""Needs a registry at $REGISTRY that has shop/api:1.4 and shop/worker:1.4."""

import os

from conformance import flatten, require

from ._files import ManifestCommand

POLICIES = ["Always", "IfNotPresent", "Never"]


def leaves(node):
    """Turns lists into maps, for `flatten`."""
    if isinstance(node, list):
        node = {str(index): item for index, item in enumerate(node)}
    return {key: leaves(value) for key, value in node.items()} if isinstance(node, dict) else node


class PullPolicy(ManifestCommand):
    """A digest is never removed, and a policy never unset, so all documents have both."""

    laws = (*ManifestCommand.laws, "unsafe_edits")
    last = None

    def clean_files(self):
        registry = os.environ["REGISTRY"]
        return {
            "pod.yaml": f"""apiVersion: v1
kind: Pod
metadata: {{name: api}}
spec:
  containers:
    - name: api
      image: &api {registry}/shop/api:1.4
      imagePullPolicy: Never
    - {{name: again, image: *api, imagePullPolicy: Always}}
""",
            "values.yaml": f"""image:
  repository: {registry}/shop/worker
  tag: "1.4"
  digest: ""
  pullPolicy: IfNotPresent
""",
        }

    def generate(self, rng):
        """Never the same twice in a row, so that an apply after another has something to write."""
        self.last = self.omit(rng, self.last)
        return self.last

    def omit(self, rng, document):
        return rng.choice([policy for policy in POLICIES if policy != document])

    def argv(self, verb, document):
        return [self.command, verb, "--policy", document, "--pin", "--plain-http", os.environ["REGISTRY"], self.directory]

    def fields(self, is_managed):
        state = flatten({name: leaves(self.load(name)[0]) for name in self.clean_files()})
        return {key: value for key, value in state.items() if key.endswith(("Policy", "/image", "/digest")) == is_managed}

    def managed_state(self):
        return self.fields(is_managed=True)

    def drift(self, rng, document):
        self.replace(rng.choice(["pod.yaml", "values.yaml"]), f"Policy: {document}", f"Policy: {self.omit(rng, document)}")

    def add_foreign(self, rng):
        self.replace("pod.yaml", "    - name: api\n", f"    - name: api # first\n      args: [--port={rng.randint(1, 999)}]\n")
        self.replace("values.yaml", "image:\n", "replicas: 3\nimage:\n")

    def foreign_state(self):
        return self.fields(is_managed=False) | {"comment": "# first" in self.text("pod.yaml")}

    def unsafe_edits(self, rng):
        """The file stays as it is, and is named."""
        repository = f"{os.environ['REGISTRY']}/shop"
        files = {
            "alias.yaml": f'image: {{repository: {repository}/api, tag: &version "1.4"}}\npodLabels: {{version: *version}}\n',
            "merge.yaml": f'a: &a {{repository: {repository}/api, tag: "1.4"}}\nb: {{<<: *a, repository: {repository}/worker}}\n',
            "tpl.yaml": f'image: {{repository: {repository}/api, tag: "1.4"}}\npodLabels: {{version: "{{{{ .Values.image.tag }}}}"}}\n',
            "version.yaml": f'api: {{image: {repository}/api, version: "1.4"}}\n',
            "unused.yaml": f'image: {{repository: {repository}/api, tag: "1.4", digest: "", useDigest: false}}\n',
            "policy.yaml": f'image: {{repository: {repository}/api, tag: "1.4", digest: "sha256:{"5e" * 32}", pullPolicy: "${{POLICY}}"}}\n',
        }
        self.reset()
        for name, text in files.items():
            (self.directory / name).write_text(text)
        applied = self.expect([1], "apply", self.generate(rng))
        named = {finding["file"].rsplit("/", 1)[-1] for finding in applied.failures()}
        require(named == set(files), f"these are not named: {set(files) ^ named}{applied}")
        require(all(self.text(name) == text for name, text in files.items()), f"an unsafe edit was made{applied}")
