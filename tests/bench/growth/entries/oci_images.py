"""Images of any size, their contents, and the registry that holds them, for the entries of several areas."""

import gzip
import hashlib
import http.client
import io
import itertools
import json
import struct
import tarfile
import zipfile
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from ..servers import from_kit
from ..trial import Failure, Trial

type Files = Mapping[str, bytes]

MIB = 1 << 20
MEDIA_TYPE = "application/vnd.oci.image."
MANIFEST_TYPE = MEDIA_TYPE + "manifest.v1+json"
WORDS = ["auth", "basket", "cache", "client", "codec", "core", "event", "json", "log", "mail", "order", "parse", "price", "search", "stock", "web"]
JAVA_RUNTIME = {"opt/java/bin/java": b"\x7fELF", "opt/java/release": b'JAVA_VERSION="25.0.1"\n'}
JAVA = "/opt/java/bin/java"
MAIN_CLASS = "com/shop/Main"

_repository_numbers = itertools.count()


def digest_of(content: bytes) -> str:
    return "sha256:" + hashlib.sha256(content).hexdigest()


def names(trial: Trial, count: int) -> list[str]:
    """Returns different names, such as order-cache7."""
    return ["-".join(trial.random.sample(WORDS, 2)) + str(number) for number in range(count)]


def program_bytes(trial: Trial, length: int) -> bytes:
    """Returns content that gzip shrinks to a little more than half."""
    return trial.random.randbytes(length // 2).hex().encode()


def tar(files: Files) -> bytes:
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w") as archive:
        for name, data in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(data)
            member.mode = 0o755
            archive.addfile(member, io.BytesIO(data))
    return content.getvalue()


class Image:
    def __init__(self, layers: Iterable[Files], config: Mapping[str, object] | None = None, created: str = "2026-01-01T00:00:00.5Z") -> None:
        self.blobs: dict[str, bytes] = {}
        descriptors = []
        diff_ids = []
        for files in layers:
            archive = tar(files)
            diff_ids.append(digest_of(archive))
            descriptors.append(self._add_blob(gzip.compress(archive, 1), "layer.v1.tar+gzip"))

        root = {"type": "layers", "diff_ids": diff_ids}
        document = {"architecture": "amd64", "os": "linux", "created": created, "config": config or {}, "rootfs": root}
        config_descriptor = self._add_blob(json.dumps(document).encode(), "config.v1+json")

        self.manifest = json.dumps({"schemaVersion": 2, "mediaType": MANIFEST_TYPE, "config": config_descriptor, "layers": descriptors}).encode()
        self.digest = digest_of(self.manifest)

    def _add_blob(self, content: bytes, kind: str) -> dict[str, object]:
        digest = digest_of(content)
        self.blobs[digest] = content
        return {"mediaType": MEDIA_TYPE + kind, "digest": digest, "size": len(content)}

    def push(self, repository: str, tag: str) -> None:
        host, path = repository.split("/", 1)
        for digest, content in self.blobs.items():
            upload = _request(host, "POST", f"/v2/{path}/blobs/uploads/").headers["location"]
            _request(host, "PUT", f"{upload}&digest={digest}", content)
        _request(host, "PUT", f"/v2/{path}/manifests/{tag}", self.manifest, MANIFEST_TYPE)


def layout_files(images: Mapping[str, Image]) -> Files:
    """Returns the files of a layout that has each image under its name."""
    files = {"oci-layout": b'{"imageLayoutVersion":"1.0.0"}'}
    descriptors = []
    for name, image in images.items():
        for digest, content in (image.blobs | {image.digest: image.manifest}).items():
            files["blobs/" + digest.replace(":", "/")] = content
        annotations = {"org.opencontainers.image.ref.name": name}
        descriptors.append({"mediaType": MANIFEST_TYPE, "digest": image.digest, "size": len(image.manifest), "annotations": annotations})

    files["index.json"] = json.dumps({"schemaVersion": 2, "manifests": descriptors}).encode()
    return files


def write_files(trial: Trial, directory: str, files: Files) -> None:
    for name, content in files.items():
        trial.write(f"{directory}/{name}", content)


def write_layout(trial: Trial, image: Image) -> str:
    """Returns the name by which the commands find the image."""
    write_files(trial, "layout", layout_files({"1": image}))
    return "oci:layout:1"


def registry() -> str:
    """Returns the address of Debian's registry."""
    return from_kit("registry", 'mkdir "$DIR" && registry_plain "$DIR"', "$PLAIN_REGISTRY", 'registry_down "$DIR"')


def plain_http() -> str:
    return f"--plain-http={registry()}"


def new_repository() -> str:
    """Returns a repository that no trial has used, so that no blob is skipped."""
    return f"{registry()}/shop/app{next(_repository_numbers)}"


def pushed_digest(repository: str, tag: str) -> str:
    host, path = repository.split("/", 1)
    return _request(host, "HEAD", f"/v2/{path}/manifests/{tag}").headers["docker-content-digest"]


def _request(host: str, method: str, url: str, body: bytes = b"", content_type: str = "application/octet-stream") -> http.client.HTTPResponse:
    connection = http.client.HTTPConnection(host, timeout=60)
    try:
        connection.request(method, url.removeprefix(f"http://{host}"), body, {"content-type": content_type, "accept": MANIFEST_TYPE})
        response = connection.getresponse()
        response.read()
    finally:
        connection.close()

    if response.status >= 300:
        raise Failure(f"the registry answers {method} {url} with {response.status}")
    return response


def write_keys(trial: Trial, name: str) -> str:
    """Writes NAME.key and NAME.pub, and returns the public key."""
    trial.run(["openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", f"{name}.key"])
    trial.run(["openssl", "pkey", "-in", f"{name}.key", "-pubout", "-out", f"{name}.pub"])
    return (trial.directory / f"{name}.pub").read_text()


def jar(files: Files) -> bytes:
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        for name, data in files.items():
            # Spring Boot needs its libraries uncompressed.
            archive.writestr(name, data, zipfile.ZIP_STORED if name.endswith(".jar") else zipfile.ZIP_DEFLATED)
    return content.getvalue()


def class_file(name: str, references: Sequence[str]) -> bytes:
    """Returns a class of Java 21 without members, whose constant pool names these classes."""
    classes = [name, "java/lang/Object", *references]
    pool = b""
    for number, text in enumerate(classes):
        pool += struct.pack(">BH", 1, len(text)) + text.encode()
        pool += struct.pack(">BH", 7, 2 * number + 1)
    return struct.pack(">IHHH", 0xCAFEBABE, 0, 65, 2 * len(classes) + 1) + pool + struct.pack(">7H", 0x21, 2, 4, 0, 0, 0, 0)


def java_libraries(trial: Trial, count: int) -> tuple[Files, list[str]]:
    """Returns jars with 30 classes and Maven's metadata, and the names of all classes."""
    jars = {}
    all_classes = []
    for name in names(trial, count):
        classes = [f"org/{name.replace('-', '/')}/Type{number}" for number in range(30)]
        files = {f"{own}.class": class_file(own, trial.random.sample(classes, 3)) for own in classes}
        files[f"META-INF/maven/org.example/{name}/pom.properties"] = f"groupId=org.example\nartifactId={name}\nversion=1.2.3\n".encode()
        jars[f"{name}-1.2.3.jar"] = jar(files)
        all_classes += classes
    return jars, all_classes


def application_classes(trial: Trial, count: int, library_classes: Sequence[str], missing_class: str | None = None) -> Files:
    """Returns classes that the main class uses, directly or not. One of the last also uses `missing_class`."""
    classes = [MAIN_CLASS, *(f"com/shop/{trial.random.choice(WORDS)}/Type{number}" for number in range(1, count))]
    references = {name: trial.random.sample(library_classes, 3) for name in classes}
    for number in range(1, count):
        references[classes[trial.random.randrange(number)]].append(classes[number])
    if missing_class is not None:
        references[classes[-1]].append(missing_class)
    return {f"{name}.class": class_file(name, used) for name, used in references.items()}


def spring_boot_jar(trial: Trial, library_count: int, missing_class: str | None = None) -> bytes:
    """Returns an application with ten classes of its own for each library."""
    libraries, library_classes = java_libraries(trial, library_count)
    classes = application_classes(trial, 10 * library_count, library_classes, missing_class)
    launcher = "org/springframework/boot/loader/launch/JarLauncher"

    files = {"META-INF/MANIFEST.MF": f"Main-Class: {launcher}\nStart-Class: {MAIN_CLASS}\n".replace("/", ".").encode()}
    files[f"{launcher}.class"] = class_file(launcher, [])
    files |= {f"BOOT-INF/classes/{name}": content for name, content in classes.items()}
    files |= {f"BOOT-INF/lib/{name}": content for name, content in libraries.items()}
    return jar(files)


def node_modules(package_names: Iterable[str]) -> Files:
    """Returns installed packages, all of version 1.2.3."""
    files = {}
    for name in package_names:
        files[f"app/node_modules/{name}/package.json"] = json.dumps({"name": name, "version": "1.2.3", "license": "MIT"}).encode()
        files[f"app/node_modules/{name}/index.js"] = f"module.exports = require('./lib/{name}');\n".encode()
    return files


def debian_system(package_names: Sequence[str]) -> Files:
    """Returns Debian 13 with these packages, all of version 1.2.3-1, and dpkg's list of the files of each."""
    entries = (f"Package: {name}\nStatus: install ok installed\nArchitecture: amd64\nVersion: 1.2.3-1\n" for name in package_names)
    files = {"etc/os-release": b'ID=debian\nVERSION_ID="13"\nVERSION_CODENAME=trixie\n', "var/lib/dpkg/status": "\n".join(entries).encode()}
    for name in package_names:
        files[f"var/lib/dpkg/info/{name}.list"] = f"/usr/bin/{name}\n/usr/share/doc/{name}/copyright\n".encode()
    return files


def only(records: Sequence[Any]) -> Any:
    if len(records) != 1:
        raise Failure(f"{len(records)} records instead of one")
    return records[0]
