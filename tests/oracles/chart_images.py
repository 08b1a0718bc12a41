"""Checks helm-bump --image with Helm: chart_images.py DIRECTORY

DIRECTORY holds one unpacked chart per subdirectory. Each image that a chart's containers run by default gets a later
tag, and a new digest if it had one: once with helm-bump's own rendering, once with --render never. An edit is right if
`helm template` then shows that version in all containers of the image, and all other images as before. It is wrong if
the status is 0 and that does not hold, or if the status is not 0 and the file changed.

Three kinds of refusal are counted apart: a template spells the image out (literal), the edit is right together with
the images of the same tag (shared), or it is right with --app-version (appVersion).
Prints each result that is not right, then the counts. Exits 1 if a verified edit is wrong, or if under 99 % of the
other images are right.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import yaml

LOADER = getattr(yaml, "CBaseLoader", yaml.BaseLoader)
MODES = ("auto", "never")
REFERENCE = re.compile(r"(?P<name>[^@\s]+?)(?::(?P<tag>[^/:@\s]+))?(?:@(?P<digest>\S+))?")
NEW_DIGEST = "sha256:" + "b" * 64


def container_images(node: object) -> Iterator[str]:
    if isinstance(node, dict):
        for key, value in node.items():
            if key == "image" and isinstance(value, str) and value:
                yield value
            else:
                yield from container_images(value)
    elif isinstance(node, list):
        for item in node:
            yield from container_images(item)


def render(chart: Path) -> list[str] | None:
    """Returns the images of all containers, or None if Helm fails."""
    result = subprocess.run(["helm", "template", "--skip-tests", "release", chart], capture_output=True, check=False)
    if result.returncode:
        return None
    documents = re.split(rb"(?m)^---$", result.stdout)
    documents = [text for text in documents if b"\nkind: CustomResourceDefinition" not in text]
    return sorted(container_images([yaml.load(text, LOADER) for text in documents]))


def split(image: str) -> tuple[str, str, str]:
    match = REFERENCE.fullmatch(image)
    return (match["name"], match["tag"] or "", match["digest"] or "") if match else (image, "", "")


def next_tag(tag: str) -> str:
    """Raises the second number, or the only one, and keeps the text around it."""
    numbers = list(re.finditer(r"\d+", tag))
    if not numbers:
        return "9.8.7"
    number = numbers[min(1, len(numbers) - 1)]
    return f"{tag[: number.start()]}{int(number[0]) + 1}{tag[number.end() :]}"


def is_literal(chart: Path, image: str) -> bool:
    pattern = re.compile(rf"""(?m)image: *["']?{re.escape(image)}["']? *$""")
    templates = (path for path in chart.rglob("*") if "templates" in path.parts and path.is_file())
    return any(pattern.search(path.read_text(errors="replace")) for path in templates if "test" not in path.name)


def is_expected(before: list[str], after: list[str] | None, requests: dict[str, str]) -> bool:
    """Checks the rendered images. `requests` has the requested reference for each old one."""
    remaining = Counter(after or [])
    for old in before:
        name, tag, _ = split(old)
        accepted = [old]
        for running, wanted in requests.items():
            if name != split(running)[0]:
                continue
            # With a digest, a chart may leave out the tag.
            accepted = [wanted, f"{name}@{split(wanted)[2]}"]
            # Another variant of the same version keeps its suffix: 1.4-jobs beside 1.4-web.
            if tag != split(running)[1] and tag.partition("-")[0] == split(running)[1].partition("-")[0]:
                accepted = [f"{name}:{next_tag(tag)}", old]
        match = next((image for image in accepted if remaining[image] > 0), None)
        if match is None:
            return False
        remaining[match] -= 1
    return remaining.total() == 0


def next_image(image: str) -> str:
    name, tag, digest = split(image)
    return f"{name}:{next_tag(tag)}" + (f"@{NEW_DIGEST}" if digest else "")


class Chart:
    """A copy of a chart, which is restored after each edit."""

    def __init__(self, directory: Path, images: list[str]) -> None:
        self.directory, self.images = directory, images
        self.files = [directory / "values.yaml", directory / "Chart.yaml"]
        self.original = self.read()
        self.renderings: dict[tuple[bytes, ...], list[str] | None] = {self.original: images}

    def read(self) -> tuple[bytes, ...]:
        return tuple(file.read_bytes() for file in self.files)

    def bump(self, images: list[str], *options: str) -> tuple[str, str]:
        """Returns right, refused or wrong, and the first message."""
        requests = {image: next_image(image) for image in images}
        command = ["helm-bump", "apply", "--all", *options, *(f"--image={image}" for image in requests.values())]
        run = subprocess.run([*command, *self.files], capture_output=True, text=True, check=False)
        edited = self.read()
        if edited not in self.renderings:
            self.renderings[edited] = render(self.directory)
        for file, content in zip(self.files, self.original, strict=True):
            file.write_bytes(content)
        if run.returncode == 0:
            result = "right" if is_expected(self.images, self.renderings[edited], requests) else "wrong"
        else:
            result = "refused" if run.returncode == 2 and edited == self.original else "wrong"
        return result, run.stderr.partition("\n")[0]

    def explain_refusal(self, image: str) -> str:
        """Returns the reason why no value can set this image alone, or `refused` if none is found."""
        if is_literal(self.directory, image):
            return "literal"
        tag = split(image)[1]
        group = sorted({other for other in self.images if split(other)[1] == tag})
        if len(group) > 1 and self.bump(group)[0] == "right":
            return "shared"
        result, _ = self.bump([image], "--app-version", next_tag(tag).partition("-")[0])
        return "appVersion" if result == "right" else "refused"


def main() -> int:
    counts: Counter[tuple[str, str]] = Counter()
    chart_count = 0
    for source in sorted(path.parent for path in Path(sys.argv[1]).glob("*/values.yaml")):
        with tempfile.TemporaryDirectory() as work:
            directory = Path(shutil.copytree(source, Path(work, "chart"), ignore_dangling_symlinks=True))
            images = render(directory)
            if not images:
                print(f"{source.name}: {'no images' if images == [] else 'does not render with its defaults'}")
                continue
            chart, chart_count = Chart(directory, images), chart_count + 1
            for image in {split(image)[0]: image for image in images}.values():
                for mode in MODES:
                    result, message = chart.bump([image], "--render", mode)
                    if result == "refused" and mode == "auto":
                        result = chart.explain_refusal(image)
                    counts[mode, result] += 1
                    if result != "right":
                        print(f"{source.name}: {image}: --render {mode}: {result} {message}", flush=True)
    for mode in MODES:
        summary = ", ".join(f"{count} {result}" for (own_mode, result), count in counts.items() if own_mode == mode)
        print(f"{chart_count} charts, --render {mode}: {summary}")
    right, refused = counts["auto", "right"], counts["auto", "refused"]
    return int(counts["auto", "wrong"] > 0 or right == 0 or right < 0.99 * (right + refused))


if __name__ == "__main__":
    sys.exit(main())
