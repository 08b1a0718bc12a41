from conformance import require, run

from ._files import ManifestCommand

LABELS = ("team", "app.kubernetes.io/version")
ANNOTATION = "example.org/contact"
FILES = {
    "api.yaml": """apiVersion: apps/v1
kind: Deployment
metadata:
  name: api
  labels: {app: api}
spec:
  selector:
    matchLabels: {app: api}
  template:
    metadata:
      labels:
        app: api
    spec:
      containers: [{name: api, image: "api:1"}]
""",
    "config.yaml": "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: api\ndata:\n  team: none\n",
    "nightly.yaml": """apiVersion: batch/v1
kind: CronJob
metadata: {name: nightly}
spec:
  jobTemplate:
    spec:
      template:
        metadata:
        spec:
          containers: [{name: report, image: "report:1"}]
""",
}
# Objects on which `--set team=shop` would break something, or be undone by another reader.
UNSAFE = [
    "metadata:\n  name: a\n  labels: {{ toYaml .Values.labels }}\n",
    'metadata:\n  name: a\n  labels:\n    team: "{{ .Values.team }}"\n',
    "metadata:\n  name: a\n  labels:\n    team: ${TEAM}\n",
    "metadata:\n  name: a\n  labels:\n    {{- include \"labels\" . | nindent 4 }}\n    app: a\n",
    "x: &shared {labels: {app: a}}\nmetadata:\n  <<: *shared\n  name: a\n",
    "metadata:\n  name: &name a\n  labels: {team: *name}\n",
    "metadata:\n  labels: {team: &name a}\n  name: *name\n",
    "metadata:\n  name: a\n  annotations: {cosign.sigstore.dev/signature: MEUCIQ==}\n",
    "metadata:\n  name: a\n  labels: {team: shop}\n---\nresources: [a.yaml]\ncommonLabels: {team: other}\n",
]


def metadata_of(node, path=""):
    """Yields each `metadata` below a node, with its path."""
    if isinstance(node, dict):
        for key, value in node.items():
            yield from [(path, value or {})] if key == "metadata" else metadata_of(value, f"{path}/{key}")


class K8sLabel(ManifestCommand):
    """The command manages only the keys that it is given, so all documents have the same keys."""

    laws = (*ManifestCommand.laws, "unsafe_edits", "empty_value")
    examples = 5

    def clean_files(self):
        return FILES

    def generate(self, rng):
        values = ["shop", "1.10", "true", "012", "v2_build-7", "null"]
        return {key: rng.choice(values) for key in LABELS} | {ANNOTATION: rng.choice(["a: b # c", "'x'", "{y}"])}

    def omit(self, rng, document):
        return document | {"team": ""}

    def argv(self, verb, document):
        pairs = [f"--{'set' if key in LABELS else 'annotation'}={key}={value}" for key, value in document.items()]
        return [self.command, verb, "--template", "--allow-empty", *pairs, self.directory]

    def entries(self):
        for name in FILES:
            for path, metadata in metadata_of(self.load(name)[0]):
                for key, value in {**metadata.get("labels", {}), **metadata.get("annotations", {})}.items():
                    yield key in (*LABELS, ANNOTATION), f"{name}{path}/{key}", value

    def managed_state(self):
        return {key: value for is_managed, key, value in self.entries() if is_managed}

    def drift(self, rng, document):
        self.replace(rng.choice(list(FILES)), "team: ", "former-team: ")

    def add_foreign(self, rng):
        self.replace("api.yaml", "        app: api\n", f"        app: api # selected\n        tier: t{rng.randint(1, 9)}\n")
        (self.directory / "values.yaml").write_text("team: none\n")

    def foreign_state(self):
        state = {key: value for is_managed, key, value in self.entries() if not is_managed}
        selector = self.load("api.yaml")[0]["spec"]["selector"]
        return state | {"selector": selector, "comment": "# selected" in self.text("api.yaml"), "values": self.text("values.yaml")}

    def apply_as_other_owner(self, document):
        self.expect([0], "apply", dict.fromkeys(document, "theirs"))
        super().apply_as_other_owner(document)

    def unsafe_edits(self, rng):
        """The file stays as it is, and is named; the other files are edited."""
        self.reset()
        files = {f"unsafe{number}.yaml": f"apiVersion: v1\nkind: ConfigMap\n{text}" for number, text in enumerate(UNSAFE)}
        files |= {"signed.yaml": FILES["config.yaml"]}
        for name, text in {**files, "signed.yaml.sig": "MEUCIQ==\n"}.items():
            (self.directory / name).write_text(text)
        applied = self.expect([1], "apply", {"team": "shop"})
        named = {finding["file"].rsplit("/", 1)[-1] for finding in applied.failures()}
        require(named == set(files), f"these are not named: {set(files) ^ named}{applied}")
        require(all(self.text(name) == text for name, text in files.items()), f"an unsafe edit was made{applied}")
        require(self.load("config.yaml")[0]["metadata"]["labels"] == {"team": "shop"}, f"a safe edit was left out{applied}")

    def empty_value(self, rng):
        self.reset()
        warned = run([self.command, "apply", rng.choice(["--set", "--annotation"]), "team=", self.directory])
        require(warned.status == 0 and "--allow-empty" in warned.stderr, f"an empty value gets no warning{warned}")
        require(set(self.managed_state().values()) == {""}, f"an empty value is not set{warned}")
