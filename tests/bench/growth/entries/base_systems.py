"""The commands that audit and harden a system, and that compare images with their base. All work on trees of their own."""

import hashlib
import io
import json
import os
import tarfile
from pathlib import Path
from typing import Any

from ..entry import entry
from ..trial import Output, Trial

FILES_OF_PACKAGE = 25
#: Fewer than os-audit lists one by one.
WRITABLE_FILES = 40
FIRST_USER_ID = 1000
OS_RELEASE = 'ID=debian\nVERSION_ID="13"\nVERSION_CODENAME=trixie\n'
MEDIA_TYPE = "application/vnd.oci.image"


def package_status(versions: dict[str, str]) -> str:
    paragraph = "Package: {}\nStatus: install ok installed\nArchitecture: amd64\nVersion: {}\n\n"
    return "".join(paragraph.format(name, version) for name, version in versions.items())


def write_system(trial: Trial, file_count: int) -> Path:
    """Writes a Debian with packages of that many files. Anyone may write to some of them."""
    trial.write("tree/etc/os-release", OS_RELEASE)
    trial.write("tree/etc/login.defs", "ENCRYPT_METHOD MD5\nUMASK 022\n")
    trial.write("tree/etc/passwd", "root:x:0:0::/root:/bin/bash\n")
    trial.write("tree/etc/group", "root:x:0:\n")
    trial.write("tree/etc/shadow", "root:*:20000:0:99999:7:::\n")

    packages = [f"lib{trial.random.getrandbits(40):x}" for _ in range(file_count // FILES_OF_PACKAGE)]
    trial.write("tree/var/lib/dpkg/status", package_status(dict.fromkeys(packages, "1.0-1")))
    files = []
    for package in packages:
        paths = [f"/usr/share/{package}/part-{number}" for number in range(FILES_OF_PACKAGE)]
        trial.write(f"tree/var/lib/dpkg/info/{package}.list", "\n".join(paths))
        files += [trial.write(f"tree{path}", "") for path in paths]

    for file in trial.random.sample(files, min(WRITABLE_FILES, file_count)):
        file.chmod(0o666)
    return trial.directory / "tree"


def add_users(trial: Trial, tree: Path) -> list[Path]:
    """Adds users whose directory .ssh is open to others. Returns those directories."""
    directories = []
    with (tree / "etc/passwd").open("a") as passwd, (tree / "etc/group").open("a") as group, (tree / "etc/shadow").open("a") as shadow:
        for user_id in range(FIRST_USER_ID, FIRST_USER_ID + trial.size):
            name = f"u{trial.random.getrandbits(40):x}"
            passwd.write(f"{name}:x:{user_id}:{user_id}::/home/{name}:/bin/bash\n")
            group.write(f"{name}:x:{user_id}:\n")
            shadow.write(f"{name}:*:20000:0:99999:7:::\n")

            keys = trial.write(f"tree/home/{name}/.ssh/authorized_keys", "")
            for path, mode in (keys, 0o600), (keys.parent, 0o755), (keys.parent.parent, 0o750):
                os.chown(path, user_id, user_id)
                path.chmod(mode)
            directories.append(keys.parent)

    return directories


def failures(output: Output, check: str) -> list[Any]:
    return [finding for finding in output.records("finding") if finding["check"] == check and finding["status"] == "fail"]


def expect_writable_files(trial: Trial, output: Output) -> None:
    trial.expect(len(failures(output, "world-writable")), WRITABLE_FILES, "files that anyone may write")


@entry("os-audit", "audit a tree", size=5_000, unit="files")
def audit_tree(trial: Trial) -> None:
    tree = write_system(trial, trial.size)
    expect_writable_files(trial, trial.measure(["os-audit", "--root", tree, "--profile", "kubernetes-node"], status=1))


@entry("os-audit", "audit an image", size=1_000, unit="files")
def audit_image(trial: Trial) -> None:
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.add(write_system(trial, trial.size), ".")

    layout = Layout(trial, "image")
    layout.add_image("system", [archive.getvalue()])
    layout.write_index()
    expect_writable_files(trial, trial.measure(["os-audit", "--image", "oci:image:system", "--profile", "container"], status=1))


@entry("os-audit", "audit a tree", size=50, unit="users")
def audit_users(trial: Trial) -> None:
    tree = write_system(trial, 0)
    add_users(trial, tree)

    output = trial.measure(["os-audit", "--root", tree], status=1)
    trial.expect(len(failures(output, "ssh-folder-access")), trial.size, "open directories")


@entry("os-harden", "apply to a tree, from a pipe", size=50, unit="users")
def harden_users(trial: Trial) -> None:
    tree = write_system(trial, 0)
    directories = add_users(trial, tree)
    findings = trial.run(["os-audit", "--root", tree], status=1)

    trial.measure(["os-harden", "apply", "--root", tree], stdin=findings.path)
    trial.expect({directory.stat().st_mode & 0o777 for directory in directories}, {0o700}, "modes")


@entry("os-harden", "plan as a script, from a file", size=50, unit="users")
def harden_by_script(trial: Trial) -> None:
    tree = write_system(trial, 0)
    directories = add_users(trial, tree)
    findings = trial.run(["os-audit", "--root", tree], status=1)

    script = trial.measure(["os-harden", "plan", "--root", tree, "--as", "shell", findings.path]).text()
    trial.expect(sum(directory.parent.name in script for directory in directories), trial.size, "directories in the script")


class Layout:
    """An OCI image layout."""

    def __init__(self, trial: Trial, name: str) -> None:
        self.trial = trial
        self.name = name
        self.manifests: list[dict[str, Any]] = []

    def add_blob(self, kind: str, content: bytes) -> dict[str, Any]:
        digest = hashlib.sha256(content).hexdigest()
        self.trial.write(f"{self.name}/blobs/sha256/{digest}", content)
        return {"mediaType": f"{MEDIA_TYPE}.{kind}", "digest": f"sha256:{digest}", "size": len(content)}

    def add_image(self, tag: str, archives: list[bytes]) -> None:
        layers = [self.add_blob("layer.v1.tar", archive) for archive in archives]
        history = [{"created_by": f"COPY layer {number} to the root"} for number in range(len(layers))]
        rootfs = {"type": "layers", "diff_ids": [layer["digest"] for layer in layers]}
        config = {"architecture": "amd64", "os": "linux", "config": {}, "rootfs": rootfs, "history": history}

        manifest = {"schemaVersion": 2, "config": self.add_blob("config.v1+json", json.dumps(config).encode()), "layers": layers}
        descriptor = self.add_blob("manifest.v1+json", json.dumps(manifest).encode())
        self.manifests.append(descriptor | {"annotations": {"org.opencontainers.image.ref.name": tag}})

    def write_index(self) -> None:
        self.trial.write_json(f"{self.name}/oci-layout", {"imageLayoutVersion": "1.0.0"})
        self.trial.write_json(f"{self.name}/index.json", {"schemaVersion": 2, "manifests": self.manifests})


def layer(files: dict[str, str]) -> bytes:
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for name, text in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(text)
            tar.addfile(member, io.BytesIO(text.encode()))
    return archive.getvalue()


def base_layer(versions: dict[str, str]) -> bytes:
    return layer({"etc/os-release": OS_RELEASE, "var/lib/dpkg/status": package_status(versions)})


def write_image(trial: Trial, name: str, layers: list[bytes]) -> str:
    layout = Layout(trial, name)
    layout.add_image("1", layers)
    layout.write_index()
    return f"oci:{name}:1"


@entry("base-check", "check OCI layouts", size=100, unit="images")
def check_bases(trial: Trial) -> None:
    old_base, new_base = base_layer({"openssl": "3.5.1-1"}), base_layer({"openssl": "3.5.4-1"})
    bases = [trial.random.choice([old_base, new_base]) for _ in range(trial.size)]
    images = [write_image(trial, f"app-{number}", [base, layer({"app": str(number)})]) for number, base in enumerate(bases)]

    output = trial.measure(["base-check", "--base", write_image(trial, "base", [new_base]), *images], status=1)
    states = [record["state"] for record in output.records()]
    trial.expect(states, ["stale"] * bases.count(old_base) + ["current"] * bases.count(new_base), "states")


@entry("base-check", "list the updates of an image", size=500, unit="packages")
def list_updates(trial: Trial) -> None:
    old_versions = {f"lib{trial.random.getrandbits(40):x}": "1.0-1" for _ in range(trial.size)}
    updates = dict.fromkeys(trial.random.sample(list(old_versions), trial.size // 5), "1.0-2")
    image = write_image(trial, "app", [base_layer(old_versions), layer({"app": "1"})])
    base = write_image(trial, "base", [base_layer(old_versions | updates)])

    output = trial.measure(["base-check", "--packages", "--base", base, image], status=1)
    trial.expect(len(output.records()[0]["updates"]), len(updates), "updates")
