import hashlib
import json

from conformance import require, run

from ._registry import _RegistryCommand


class ImgPush(_RegistryCommand):
    """An item is an image; it is delivered when the tag moves to it."""

    failures = ("missing-blob", "tag-taken")

    def reset(self):
        self.new_repository()
        self.tagged = self.write_image()
        require(self.run_once(None).status == 0, "the first push failed")

    def add_input(self, rng):
        self.digest = self.write_image()
        return [self.digest]

    def argv(self):
        return [self.command, "oci:image:built", f"{self.repository}:nightly"]

    def run_once(self, failure):
        if failure != "missing-blob":
            return run([*self.argv(), *(["--if-absent"] if failure else [])], cwd=self.work)
        blobs = self.work / "image/blobs/sha256"
        layer = blobs / json.loads((blobs / self.digest[7:]).read_text())["layers"][0]["digest"][7:]
        layer.rename(self.work / "hidden")
        result = run(self.argv(), cwd=self.work)
        (self.work / "hidden").rename(layer)
        return result

    def delivered(self, result):
        manifest = self.get("manifests/nightly")
        parts = [json.loads(manifest)["config"], *json.loads(manifest)["layers"]]
        require(all(self.get(f"blobs/{part['digest']}") for part in parts), f"the tag names half an image{result}")
        previous, self.tagged = self.tagged, f"sha256:{hashlib.sha256(manifest).hexdigest()}"
        require(self.get(f"manifests/{previous}"), f"the previous image is gone{result}")
        uploaded = sum(push["uploaded"] for push in result.records("push"))
        return [self.tagged] if self.tagged != previous or (uploaded and result.status == 0) else []
