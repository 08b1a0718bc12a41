import json
from types import MappingProxyType

from conformance import require, run
from conformance.process import trace_steps

from ._registry import _RegistryCommand

BUNDLE = "application/vnd.dev.sigstore.bundle.v0.3+json"


class ImgSign(_RegistryCommand):
    """An item is an image that another key has signed; it is delivered by each signature that is added to it."""

    laws = (*_RegistryCommand.laws, "interruption")
    failures = ("missing-key",)
    examples = 1
    exempt = MappingProxyType({"overlap": "it keeps no state, and a registry has no lock: two runs may both sign"})

    def reset(self):
        for key in ("ours", "theirs"):
            run(["openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", key], cwd=self.work)
        self.new_repository()
        self.add_input(None)
        require(self.run_once(None).status == 0, "the first signature failed")
        self.signatures = self.read_signatures()

    def add_input(self, rng):
        self.digest = self.write_image()
        for argv in (["img-push", "oci:image:built", f"{self.repository}:nightly"], self.argv("theirs")):
            result = run(argv, cwd=self.work)
            require(result.status == 0, f"preparing the image failed{result}")
        self.signatures = self.read_signatures()
        return [self.digest]

    def argv(self, key="ours"):
        return [self.command, "sign", "--key", key, f"{self.repository}@{self.digest}"]

    def run_once(self, failure):
        return run(self.argv("missing" if failure else "ours"), cwd=self.work)

    def read_signatures(self):
        """Returns the signatures under the tag, and the bundles in the index of referrers."""
        tag = self.digest.replace(":", "-")
        tagged = json.loads(self.get(f"manifests/{tag}.sig"))["layers"]
        referrers = json.loads(self.get(f"manifests/{tag}"))["manifests"]
        listed = [json.loads(self.get(f"manifests/{it['digest']}"))["layers"] for it in referrers if it["artifactType"] != BUNDLE]
        require(tagged in listed, "the index of referrers lacks the newest signatures")
        return tagged, [it["digest"] for it in referrers if it["artifactType"] == BUNDLE]

    def delivered(self, result):
        before, self.signatures = self.signatures, self.read_signatures()
        require(all(item in new for old, new in zip(before, self.signatures) for item in old), f"a signature was dropped{result}")
        tagged, bundled = (len(new) - len(old) for old, new in zip(before, self.signatures))
        require(tagged == bundled, f"the two formats differ{result}")
        return [self.digest] * tagged

    def interruption(self, rng):
        """After SIGKILL at any request, the next run leaves one signature in each format."""
        self.reset()
        self.add_input(rng)
        with trace_steps() as (prefix, steps):
            run([*prefix, *self.argv()], cwd=self.work)
        requests = [step for step in steps if step.call in ("sendto", "writev")]
        require(requests, "no request was traced")
        # The manifests are written last.
        for step in requests[-7:]:
            added = self.add_input(rng)
            run([*step.killing_prefix(), *self.argv()], cwd=self.work)
            resumed = self.run_once(None)
            require(resumed.status == 0 and self.delivered(resumed) == added, f"killed at {step}, the next run does not sign once{resumed}")
