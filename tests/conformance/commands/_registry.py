"""Code shared by the plug-ins of img-push and img-sign: small images, and the registry at $PLAIN_REGISTRY."""

import hashlib
import json
import os
import urllib.error
import urllib.request
import uuid

from conformance import ScheduledCommand

MANIFEST = "application/vnd.oci.image.manifest.v1+json"
INDEX = "application/vnd.oci.image.index.v1+json"


class _RegistryCommand(ScheduledCommand):
    delivers_only_latest = True
    examples = 2

    def new_repository(self):
        self.name = f"conformance/{uuid.uuid4().hex}"
        self.repository = f"{os.environ['PLAIN_REGISTRY']}/{self.name}"

    def write_image(self):
        """Writes a new image to `oci:image:built`, and returns its digest."""
        blobs = self.work / "image/blobs/sha256"
        blobs.mkdir(parents=True, exist_ok=True)

        def blob(media_type, content):
            data = json.dumps(content).encode()
            digest = hashlib.sha256(data).hexdigest()
            (blobs / digest).write_bytes(data)
            return {"mediaType": media_type, "digest": f"sha256:{digest}", "size": len(data)}

        layer = blob("application/vnd.oci.image.layer.v1.tar", uuid.uuid4().hex)
        rootfs = {"type": "layers", "diff_ids": [layer["digest"]]}
        config = blob("application/vnd.oci.image.config.v1+json", {"architecture": "amd64", "os": "linux", "rootfs": rootfs})
        manifest = blob(MANIFEST, {"schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": [layer]})
        named = manifest | {"annotations": {"org.opencontainers.image.ref.name": "built"}}
        (self.work / "image/index.json").write_text(json.dumps({"schemaVersion": 2, "manifests": [named]}))
        (self.work / "image/oci-layout").write_text('{"imageLayoutVersion": "1.0.0"}')
        return manifest["digest"]

    def get(self, path):
        """Returns a manifest or blob of the repository, or None."""
        url = f"http://{os.environ['PLAIN_REGISTRY']}/v2/{self.name}/{path}"
        try:
            with urllib.request.urlopen(urllib.request.Request(url, headers={"Accept": f"{MANIFEST}, {INDEX}"}), timeout=60) as response:
                return response.read()
        except urllib.error.HTTPError as error:
            if error.code != 404:
                raise
            return None
