"""Pushes empty images to a registry: push_empty_images.py REGISTRY REPOSITORY [--reproducible] <LINES

Each line has a tag, a creation time and one or more platforms: `1.4 2026-01-31T12:00:00Z linux/amd64 linux/arm64`.
"""

import functools
import hashlib
import http.client
import json
import sys

REGISTRY, REPOSITORY = sys.argv[1:3]
CONNECTION = http.client.HTTPConnection(REGISTRY, timeout=60)
MEDIA_TYPE_PREFIX = "application/vnd.oci.image."


def call(method: str, path: str, body: bytes = b"", media_type: str = "application/octet-stream") -> str:
    CONNECTION.request(method, path, body, {"content-type": media_type})
    response = CONNECTION.getresponse()
    text = response.read()
    if response.status >= 300:
        sys.exit(f"{method} {path}: {response.status} {text!r}")
    return response.getheader("location") or ""


def make_descriptor(media_type: str, content: bytes) -> dict:
    return {"mediaType": MEDIA_TYPE_PREFIX + media_type, "digest": f"sha256:{hashlib.sha256(content).hexdigest()}", "size": len(content)}


def put_manifest(reference: str, media_type: str, document: dict) -> dict:
    content = json.dumps({"schemaVersion": 2, "mediaType": MEDIA_TYPE_PREFIX + media_type, **document}).encode()
    descriptor = make_descriptor(media_type, content)
    call("PUT", f"/v2/{REPOSITORY}/manifests/{reference or descriptor['digest']}", content, MEDIA_TYPE_PREFIX + media_type)
    return descriptor


@functools.cache
def config(created: str, platform: str) -> dict:
    system, architecture = platform.split("/")
    history = {"history": [{"created": created, "empty_layer": True}]} if "--reproducible" in sys.argv else {}
    content = json.dumps({"created": created, "os": system, "architecture": architecture, "rootfs": {"type": "layers", "diff_ids": []}, **history}).encode()
    descriptor = make_descriptor("config.v1+json", content)
    location = call("POST", f"/v2/{REPOSITORY}/blobs/uploads/").split(REGISTRY)[-1]
    call("PUT", f"{location}{'&' if '?' in location else '?'}digest={descriptor['digest']}", content)
    return descriptor


for line in sys.stdin:
    tag, created, *platforms = line.split()
    manifests = [{"config": config(created, platform), "layers": []} for platform in platforms]
    if len(manifests) == 1:
        put_manifest(tag, "manifest.v1+json", manifests[0])
        continue
    platform_specs = [dict(zip(("os", "architecture"), platform.split("/"), strict=True)) for platform in platforms]
    descriptors = [{**put_manifest("", "manifest.v1+json", manifest), "platform": spec} for manifest, spec in zip(manifests, platform_specs, strict=True)]
    put_manifest(tag, "index.v1+json", {"manifests": descriptors})
