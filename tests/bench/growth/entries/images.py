"""The commands that build, label, copy, sign and check an image."""

import json
import tarfile

from ..entry import entry
from ..trial import Output, Trial
from .oci_images import (
    JAVA,
    JAVA_RUNTIME,
    MAIN_CLASS,
    MIB,
    WORDS,
    Files,
    Image,
    application_classes,
    class_file,
    jar,
    java_libraries,
    layout_files,
    names,
    new_repository,
    only,
    plain_http,
    program_bytes,
    pushed_digest,
    spring_boot_jar,
    tar,
    write_files,
    write_keys,
    write_layout,
)

MISSING_CLASS = "org/optional/Feature"
REVISION_LABEL = "org.opencontainers.image.revision"


def source_files(trial: Trial, count: int) -> Files:
    directories = [f"{trial.random.choice(WORDS)}/{name}" for name in names(trial, count // 10)]
    return {f"{trial.random.choice(directories)}/{name}.js": program_bytes(trial, trial.random.randrange(100, 2000)) for name in names(trial, count)}


def large_image(trial: Trial) -> Image:
    return Image([{"usr/bin/server": program_bytes(trial, trial.size * MIB)}])


@entry("img-build", "a context of small files, to a layout", size=500, unit="files")
def build_small_files(trial: Trial) -> None:
    write_files(trial, "context/app", source_files(trial, trial.size))
    trial.write("context/.dockerignore", ".git\n**/*.log\n**/test\n")
    trial.write("context/Containerfile", "FROM scratch\nCOPY app /app\n")

    built = only(trial.measure(["img-build", "--driver=builtin", "--output=oci:layout:1", "context"]).records())

    blobs = trial.directory / "layout/blobs"
    layer = only(json.loads((blobs / built["digest"].replace(":", "/")).read_text())["layers"])
    with tarfile.open(blobs / layer["digest"].replace(":", "/")) as archive:
        trial.expect(sum(member.isfile() for member in archive), trial.size, "files in the layer")


@entry("img-build", "one large file, onto a base in a registry", size=3, unit="MiB", streams=True)
def build_large_file(trial: Trial) -> None:
    repository = new_repository()
    Image([JAVA_RUNTIME]).push(repository, "base")
    trial.write("context/server", program_bytes(trial, trial.size * MIB))
    trial.write("context/Containerfile", f"FROM {repository}:base\nCOPY server /app/\n")

    built = only(trial.measure(["img-build", "--driver=builtin", plain_http(), f"--output={repository}:1", "context"]).records())

    trial.expect(pushed_digest(repository, "1"), built["digest"], "the digest in the registry")
    trial.expect(built["size_bytes"] > trial.size * MIB / 2, True, "the image has the file")


@entry("img-build", "a COPY for each module", size=10, unit="layers")
def build_many_layers(trial: Trial) -> None:
    modules = names(trial, trial.size)
    for module in modules:
        write_files(trial, f"context/{module}", source_files(trial, 30))
    trial.write("context/Containerfile", "FROM scratch\n" + "".join(f"COPY {module} /app/{module}\n" for module in modules))

    built = only(trial.measure(["img-build", "--driver=builtin", "--output=oci:layout:1", "context"]).records())

    trial.expect(len(built["layers"]), trial.size, "layers")


def measure_label(trial: Trial, image: str) -> None:
    output = trial.measure(["img-label", "apply", image, f"--set={REVISION_LABEL}={trial.random.randbytes(20).hex()}"])

    trial.expect(len(output.records("change")), 1, "changes")
    trial.run(["img-label", "check", image, f"--require={REVISION_LABEL}"])


@entry("img-label", "apply, to an archive", size=10, unit="MiB", streams=True)
def label_archive(trial: Trial) -> None:
    trial.write("image.tar", tar(layout_files({"1": large_image(trial)})))
    measure_label(trial, "oci-archive:image.tar")


@entry("img-label", "apply, to one image of a layout", size=300, unit="images")
def label_in_large_layout(trial: Trial) -> None:
    images = {name: Image([JAVA_RUNTIME], {"Labels": {"name": name}}) for name in names(trial, trial.size)}
    write_files(trial, "layout", layout_files(images))
    measure_label(trial, f"oci:layout:{trial.random.choice(list(images))}")


def measure_push(trial: Trial, image: Image, source: str, destination: str) -> None:
    pushed = only(trial.measure(["img-push", plain_http(), source, destination]).records())

    trial.expect((pushed["digest"], pushed["uploaded"]), (image.digest, len(image.blobs)), "digest and copied blobs")


@entry("img-push", "from a layout to a registry", size=10, unit="MiB", streams=True)
def push_large_image(trial: Trial) -> None:
    image = large_image(trial)
    measure_push(trial, image, write_layout(trial, image), f"{new_repository()}:1")


@entry("img-push", "from a registry to an archive", size=10, unit="layers", streams=True)
def pull_many_layers(trial: Trial) -> None:
    image = Image({f"usr/bin/{name}": program_bytes(trial, MIB // 4)} for name in names(trial, trial.size))
    repository = new_repository()
    image.push(repository, "1")
    measure_push(trial, image, f"{repository}:1", "oci-archive:image.tar:1")


def push_small_image() -> str:
    image = Image([JAVA_RUNTIME])
    repository = new_repository()
    image.push(repository, "1")
    return f"{repository}@{image.digest}"


@entry("img-sign", "sign, an image that other keys have signed", size=2, unit="signatures")
def sign_beside_others(trial: Trial) -> None:
    image = push_small_image()
    for name in names(trial, trial.size):
        write_keys(trial, name)
        trial.run(["img-sign", "sign", plain_http(), f"--key={name}.key", image])
    write_keys(trial, "own")

    trial.measure(["img-sign", "sign", plain_http(), "--key=own.key", image])

    trial.run(["img-sign", "verify", plain_http(), "--key=own.pub", image])


@entry("img-sign", "verify, by the last key of a file", size=20, unit="keys")
def verify_with_many_keys(trial: Trial) -> None:
    image = push_small_image()
    teams = names(trial, trial.size)
    trial.write("trusted-keys.pem", "".join(write_keys(trial, team) for team in teams))
    trial.run(["img-sign", "sign", plain_http(), f"--key={teams[-1]}.key", image])

    signature = only(trial.measure(["img-sign", "verify", plain_http(), "--key=trusted-keys.pem", image]).records())

    trial.expect(signature["valid"], True, "the signature is valid")


def expect_missing_class(trial: Trial, output: Output) -> None:
    """Only a check that has followed the references to their end finds that class."""
    finding = only([finding for finding in output.records() if finding["check"] == "dependencies"])
    trial.expect(finding["current"], f"missing classes: 1, such as {MISSING_CLASS.replace('/', '.')}", "dependencies")


@entry("img-check", "a directory of jars, with ten own classes for each", size=30, unit="jars")
def check_class_path(trial: Trial) -> None:
    libraries, library_classes = java_libraries(trial, trial.size)
    classes = application_classes(trial, 10 * trial.size, library_classes, MISSING_CLASS)
    layers = [
        JAVA_RUNTIME,
        {f"app/libs/{name}": content for name, content in libraries.items()},
        {f"app/classes/{name}": content for name, content in classes.items()},
    ]
    image = Image(layers, {"Entrypoint": [JAVA, "-cp", "/app/classes:/app/libs/*", MAIN_CLASS.replace("/", ".")]})

    expect_missing_class(trial, trial.measure(["img-check", write_layout(trial, image)]))


@entry("img-check", "a jar whose Class-Path names the others, with ten own classes for each", size=30, unit="jars")
def check_manifest_class_path(trial: Trial) -> None:
    libraries, library_classes = java_libraries(trial, trial.size)
    classes = application_classes(trial, 10 * trial.size, library_classes, MISSING_CLASS)
    class_path = "\n  ".join(f"libs/{name}" for name in libraries)
    manifest = f"Main-Class: {MAIN_CLASS.replace('/', '.')}\nClass-Path: {class_path}\n"
    files = {f"app/libs/{name}": content for name, content in libraries.items()}
    files["app/app.jar"] = jar({"META-INF/MANIFEST.MF": manifest.encode(), **classes})
    image = Image([JAVA_RUNTIME, files], {"Entrypoint": [JAVA, "-jar", "/app/app.jar"]})

    expect_missing_class(trial, trial.measure(["img-check", write_layout(trial, image)]))


@entry("img-check", "a jar of Spring Boot, in a registry", size=30, unit="nested jars")
def check_spring_boot(trial: Trial) -> None:
    layers = [JAVA_RUNTIME, {"app/app.jar": spring_boot_jar(trial, trial.size, MISSING_CLASS)}]
    repository = new_repository()
    Image(layers, {"Entrypoint": [JAVA, "-jar", "/app/app.jar"]}).push(repository, "1")

    expect_missing_class(trial, trial.measure(["img-check", plain_http(), f"{repository}:1"]))


@entry("img-check", "jars that the application never loads", size=8, unit="MiB", streams=True)
def check_unused_jars(trial: Trial) -> None:
    tools = {f"opt/tools/{name}.jar": jar({"nested.jar": program_bytes(trial, MIB)}) for name in names(trial, trial.size)}
    application = {f"app/{MAIN_CLASS}.class": class_file(MAIN_CLASS, [])}
    image = Image([JAVA_RUNTIME, tools, application], {"Entrypoint": [JAVA, "-cp", "/app", MAIN_CLASS.replace("/", ".")]})

    findings = trial.measure(["img-check", write_layout(trial, image)]).records()

    trial.expect([finding["status"] for finding in findings if finding["check"] == "main-class"], ["pass"], "the check of the main class")
