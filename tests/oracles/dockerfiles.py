"""Builds Dockerfiles with img-build alone and with BuildKit, and compares files and configuration: dockerfiles.py BASE DIR

BASE is an OCI layout with one image, which a registry serves under every name. Each Dockerfile below DIR is built in a
copy of its directory, where the sources that it names are created if they are missing. Prints a line for each file that
is not built alike, and the counts; exits with 1 if one differs.
"""

import glob
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections import Counter
from pathlib import Path
from typing import Any

import http_stub

BASE = Path(sys.argv[1]).resolve()
SETTINGS = ["User", "Env", "Entrypoint", "Cmd", "WorkingDir", "Labels", "ExposedPorts", "Volumes", "StopSignal", "Healthcheck", "Shell", "OnBuild"]


def blob_path(layout: Path, digest: str) -> Path:
    return layout / "blobs" / digest.replace(":", "/")


def manifest_descriptor(layout: Path) -> dict[str, Any]:
    descriptor: dict[str, Any] = json.loads((layout / "index.json").read_text())["manifests"][0]
    return descriptor


class Registry(http_stub.Handler):
    def handle_request(self) -> None:
        kind, name = self.path.partition("?")[0].split("/")[-2:]
        manifest = manifest_descriptor(BASE)
        digest = name if name.startswith("sha256:") else manifest["digest"]
        if kind == "v2":
            self.respond(200, {})
        elif blob_path(BASE, digest).exists():
            self.respond(200, blob_path(BASE, digest).read_bytes(), {"content-type": manifest["mediaType"], "docker-content-digest": digest})
        else:
            self.respond(404, {"errors": [{"code": "MANIFEST_UNKNOWN"}]})


def describe(layout: Path) -> dict[str, Any]:
    """Returns each setting, and the type, mode, owner, capabilities and content of each path."""
    manifest = json.loads(blob_path(layout, manifest_descriptor(layout)["digest"]).read_text())
    files: dict[str, Any] = {}
    for layer in manifest["layers"] or []:
        with tarfile.open(blob_path(layout, layer["digest"])) as archive:
            for member in archive:
                path = os.path.normpath("/" + member.name.lstrip("/"))
                directory, name = os.path.split(path)
                if name.startswith(".wh.") or not member.isdir():
                    hidden = directory if name == ".wh..wh..opq" else os.path.join(directory, name.removeprefix(".wh."))
                    files = {other: entry for other, entry in files.items() if not other.startswith(hidden + "/") and (other != hidden or hidden == directory)}
                if name and not name.startswith(".wh."):
                    reader = archive.extractfile(member) if member.isfile() or member.islnk() else None
                    content = hashlib.sha256(reader.read()).hexdigest() if reader else member.linkname
                    capabilities = member.pax_headers.get("SCHILY.xattr.security.capability")
                    files[path] = (member.isdir(), member.issym() or oct(member.mode & 0o7777), member.uid, member.gid, capabilities, content)
    config = json.loads(blob_path(layout, manifest["config"]["digest"]).read_text())
    settings = {key: config["config"].get(key) for key in SETTINGS} | {key: config.get(key) for key in ("architecture", "os", "author")}
    settings["WorkingDir"] = settings["WorkingDir"] or "/"
    settings["Env"] = sorted(settings["Env"] or [])
    return files | {key: value for key, value in settings.items() if value}


def create_sources(text: str, context: Path, build_args: dict[str, str]) -> None:
    """Stands in for the project's own build, which makes files such as target/app.jar."""
    defaults = dict(re.findall(r'(?im)^\s*(?:ARG|ENV)\s+(\w+)[= ]"?([^\s"]+)', text)) | build_args
    for arguments in re.findall(r"(?im)^\s*(?:COPY|ADD)\s+(.*)", text.replace("\\\n", " ")):
        words = [word for word in re.findall(r'[^\s",\[\]]+', arguments) if not word.startswith("--")]
        for word in [] if "--from" in arguments else words[:-1]:
            pattern = re.sub(r"\$\{?(\w+)\}?", lambda match: str(defaults.get(match[1], "")), word)
            path = context / os.path.normpath("/" + re.sub(r"[*?]", "x", pattern)).lstrip("/")
            if not glob.glob(f"{context}/{pattern}") and not os.path.lexists(path) and not any(parent.is_file() or parent.is_symlink() for parent in path.parents):
                path = path / "file" if word.endswith("/") else path
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(word)


def compare(dockerfile: Path, address: str, work: Path) -> tuple[str, str]:
    """Returns the outcome, and its reason."""
    text = dockerfile.read_text(errors="replace")
    if re.search(r"(?im)^\s*RUN\b", text):
        return "with RUN", ""
    subprocess.run(["cp", "-a", dockerfile.parent, work / "context"], check=True)
    required = re.findall(r"(?im)^\s*ARG\s+(?!TARGET|BUILD)(\w+)\s*$", text)
    build_args = {name: "1" for name in required if f"{name}=" not in text}
    create_sources(text, work / "context", build_args | {"TARGETARCH": "amd64", "TARGETOS": "linux"})
    hosts = {"docker.io", *re.findall(r"(?<![\w./-])([a-z0-9-]+(?:\.[a-z0-9-]+)+(?::\d+)?)/", text)}

    rule = {"action": "CONVERT", "selector": {"identifier": "docker-image://*"}, "updates": {"identifier": f"docker-image://{address}/base:1"}}
    (work / "policy.json").write_text(json.dumps({"rules": [rule]}))

    def build(driver: str, *more: str) -> subprocess.CompletedProcess[str]:
        options = [f"--build-arg={name}={value}" for name, value in build_args.items()]
        argv = ["img-build", "--driver", driver, "--tries=1", "--timeout=2m", *options, f"--file=context/{dockerfile.name}", f"--output=oci:{driver}:1", "context", *more]
        return subprocess.run(argv, cwd=work, check=False, capture_output=True, text=True, errors="replace")

    ours = build("builtin", *(f"--registry-mirror={host}=http://{address}" for host in hosts))
    if "building without a builder" in ours.stderr:
        return "left to a builder", ours.stderr.splitlines()[0]
    theirs = build("buildkit", "--", "--source-policy-file=policy.json")
    if theirs.returncode != 0:
        return ("refused by both", ours.stderr) if ours.returncode != 0 else ("refused by BuildKit alone", theirs.stderr[-400:])
    if ours.returncode != 0:
        return "different", ours.stderr
    actual, expected = describe(work / "builtin"), describe(work / "buildkit")
    differences = [f"{key}: {actual.get(key)}, BuildKit: {expected.get(key)}" for key in sorted(actual | expected) if actual.get(key) != expected.get(key)]
    return ("different", "\n  ".join(differences[:5])) if differences else ("equal", "")


def main() -> None:
    server = http_stub.Server(0, Registry).start()
    counts: Counter[str] = Counter()
    for dockerfile in sorted(Path(sys.argv[2]).rglob("*")):
        if dockerfile.is_file() and re.search("(Docker|Container)file", dockerfile.name) and not dockerfile.name.endswith("ignore"):
            work = Path(tempfile.mkdtemp())
            outcome, reason = compare(dockerfile, f"127.0.0.1:{server.server_port}", work)
            shutil.rmtree(work)
            counts[outcome] += 1
            if reason:
                print(f"{dockerfile}: {outcome}: {reason.strip()}", flush=True)
    print(json.dumps(counts))
    sys.exit(1 if counts["different"] else 0)


if __name__ == "__main__":
    main()
