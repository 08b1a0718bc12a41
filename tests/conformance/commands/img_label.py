import hashlib
import io
import json
import shutil
import tarfile
from types import MappingProxyType

from conformance import ChangeCommand, require, run

LABELS = ("team", "org.opencontainers.image.version")
ANNOTATIONS = ("example.org/build",)
MEDIA_TYPE = "application/vnd.oci.image.{}.v1+json"
NAME = "org.opencontainers.image.ref.name"


class Layout(ChangeCommand):
    """An image for two platforms. A key that the document omits is passed to `--remove`."""

    laws = (*ChangeCommand.laws, "empty_value")
    verbs = ("plan", "apply")
    exempt = MappingProxyType({"undo_target": "there is no undo", "other_owner": "an image has no owner; `ownership` covers its other names"})

    def image(self):
        return "oci:layout:app"

    def read(self, path):
        return (self.work / "layout" / path).read_bytes()

    def write(self, files):
        for path, content in files.items():
            (self.work / "layout" / path).parent.mkdir(parents=True, exist_ok=True)
            (self.work / "layout" / path).write_bytes(content)

    def put(self, kind, document):
        content = json.dumps(document).encode()
        digest = hashlib.sha256(content).hexdigest()
        self.write({f"blobs/sha256/{digest}": content})
        return {"mediaType": MEDIA_TYPE.format(kind), "digest": f"sha256:{digest}", "size": len(content)}

    def get(self, descriptor):
        content = self.read("blobs/" + descriptor["digest"].replace(":", "/"))
        require(hashlib.sha256(content).hexdigest() in descriptor["digest"], f"{descriptor} is damaged")
        return json.loads(content)

    def reset(self):
        shutil.rmtree(self.work / "layout", ignore_errors=True)
        (self.work / "image.tar").unlink(missing_ok=True)
        manifests = []
        for architecture in ("amd64", "arm64"):
            platform = {"os": "linux", "architecture": architecture}
            config = self.put("config", {**platform, "config": {"Cmd": ["/app"], "Labels": {"vendor": "x"}}, "rootfs": {"diff_ids": []}})
            manifests.append(self.put("manifest", {"schemaVersion": 2, "config": config, "layers": []}) | {"platform": platform})
        index = self.put("index", {"schemaVersion": 2, "manifests": manifests}) | {"annotations": {NAME: "app"}}
        self.write({"oci-layout": b'{"imageLayoutVersion":"1.0.0"}', "index.json": json.dumps({"schemaVersion": 2, "manifests": [index]}).encode()})

    def generate(self, rng):
        keys = [*LABELS, *ANNOTATIONS]
        return {key: rng.choice(["1.10", "a=b", "Büro"]) for key in rng.sample(keys, rng.randint(1, len(keys)))}

    def omit(self, rng, document):
        omitted = rng.choice(list(document))
        return {key: value for key, value in document.items() if key != omitted}

    def argv(self, verb, document):
        pairs = [f"--{'set' if key in LABELS else 'annotation'}={key}={value}" for key, value in document.items()]
        return [self.command, verb, self.image(), *pairs, *(f"--remove={key}" for key in (*LABELS, *ANNOTATIONS) if key not in document)]

    def entries(self):
        for named in json.loads(self.read("index.json"))["manifests"]:
            name = named["annotations"][NAME]
            for descriptor in self.get(named)["manifests"]:
                manifest = self.get(descriptor)
                config = self.get(manifest["config"])["config"]
                for key, value in {"Cmd": config["Cmd"], **config["Labels"], **manifest.get("annotations", {})}.items():
                    yield name == "app" and key in (*LABELS, *ANNOTATIONS), f"{name}/{descriptor['platform']['architecture']}/{key}", value

    def managed_state(self):
        return {key: value for is_managed, key, value in self.entries() if is_managed}

    def drift(self, rng, document):
        run([self.command, "apply", self.image(), "--platform=linux/arm64", f"--set={rng.choice(LABELS)}=other"], cwd=self.work)

    def add_foreign(self, rng):
        """A second name for the same image."""
        index = json.loads(self.read("index.json"))
        index["manifests"].append(index["manifests"][0] | {"annotations": {NAME: f"v{rng.randint(1, 9)}"}})
        self.write({"index.json": json.dumps(index).encode()})

    def foreign_state(self):
        return {key: value for is_managed, key, value in self.entries() if not is_managed}

    def empty_value(self, rng):
        self.reset()
        command = [self.command, "apply", self.image(), rng.choice(["--set", "--annotation"]), "team="]
        warned = run(command, cwd=self.work)
        require(warned.status == 0 and "--allow-empty" in warned.stderr, f"an empty value gets no warning{warned}")
        require(set(self.managed_state().values()) == {""}, f"an empty value is not set{warned}")
        allowed = run([*command, "--allow-empty"], cwd=self.work)
        require(allowed.status == 0 and "--allow-empty" not in allowed.stderr, f"--allow-empty still warns{allowed}")


class Archive(Layout):
    def image(self):
        return "oci-archive:image.tar:app"

    def members(self):
        if not (self.work / "image.tar").exists():
            return {}
        with tarfile.open(self.work / "image.tar") as archive:
            return {member.name: archive.extractfile(member).read() for member in archive if member.isfile()}

    def read(self, path):
        return self.members()[path]

    def write(self, files):
        members = self.members() | files
        with tarfile.open(self.work / "image.tar", "w", format=tarfile.USTAR_FORMAT) as archive:
            for name, content in members.items():
                member = tarfile.TarInfo(name)
                member.size = len(content)
                archive.addfile(member, io.BytesIO(content))
