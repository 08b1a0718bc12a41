"""Adds the rules of hosted registries to a real one: registry_rules.py PORT UPSTREAM_URL

Each line of the file `rules` switches one on:

    signed-only   Harbor: reading an unsigned image gets 412
    scanned-only  Harbor: reading any image gets 412, as before its first scan
    known-types   GitLab: a manifest with a media type that is not on its list gets 400
    immutable     ECR, and with other statuses both of them: moving a tag gets 400
    writes=N      the connection is lost for good after N writes, as if the client had been killed
"""

import json
import re
import sys
from pathlib import Path

import http_stub

KNOWN_TYPES = re.compile(r"application/(octet-stream|vnd\.(oci|docker|unknown|dev\.cosign)\.)")
manifests: dict[str, bytes] = {}
signed: set[str] = set()


class Handler(http_stub.Handler):
    def refuse(self, status: int, code: str) -> None:
        self.respond(status, {"errors": [{"code": code}]})

    def handle_request(self) -> None:
        body, rules = self.read_body(), Path("rules").read_text()
        if (budget := re.search(r"writes=(\d+)", rules)) and self.command == "PUT":
            if budget[1] == "0":
                return self.hang_up()
            Path("rules").write_text(f"writes={int(budget[1]) - 1}")
        repository, _, version = self.path.partition("/manifests/")
        # These registries need no tag for the index of referrers.
        is_ruled = version and not re.fullmatch("sha256-[0-9a-f]+", version)
        if is_ruled and self.command == "PUT":
            types = re.findall(r'"(?:media|artifact)Type": *"([^"]+)"', body.decode())
            if "known-types" in rules and not all(map(KNOWN_TYPES.match, types)):
                return self.refuse(400, "MANIFEST_INVALID")
            if "immutable" in rules and manifests.get(self.path, body) != body:
                return self.refuse(400, "TAG_INVALID")
            manifests[self.path] = body
            if is_signature(body):
                signed.add(repository + json.loads(body).get("subject", {}).get("digest", version.removesuffix(".sig").replace("-", ":")))
        status, content, headers = self.forward(sys.argv[2], body, dict(self.headers))
        if is_ruled and self.command != "PUT" and status == 200 and not is_signature(content or manifests.get(self.path, b"")):
            is_unsigned = repository + headers["docker-content-digest"] not in signed
            if "scanned-only" in rules or ("signed-only" in rules and is_unsigned):
                return self.refuse(412, "PROJECTPOLICYVIOLATION")
        return self.respond(status, content, headers)


def is_signature(manifest: bytes) -> bool:
    return b"dev.cosign" in manifest or b"dev.sigstore" in manifest


http_stub.Server(sys.argv[1], Handler).serve_forever()
