"""Checks helm-bump --image with Helm: chart_images.py DIRECTORY

DIRECTORY holds one unpacked chart per subdirectory. Each image that a chart's containers run by default gets a later
tag, and a new digest if it had one: once with helm-bump's own rendering, once with --render never. An edit is right if
`helm template` then shows that version in all containers of the image, and all other images as before. It is wrong if
the status is 0 and that does not hold, or if the status is not 0 and the file changed.

An image that a template spells out has no value to edit. It is counted apart, and must be refused.
Prints each result that is not right, then the counts. Exits 1 if a verified edit is wrong, or under 99 % are right.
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


def is_expected(before: list[str], after: list[str] | None, wanted: str) -> bool:
    name, _, digest = split(wanted)
    # With a digest, a chart may leave out the tag.
    spellings = [wanted, f"{name}@{digest}"]
    return any(after == sorted(new if split(old)[0] == name else old for old in before) for new in spellings)


def bump(chart: Path, before: list[str], image: str) -> Iterator[tuple[str, str, str]]:
    """Yields the mode, result and message of each way to bump the image."""
    name, tag, digest = split(image)
    wanted = f"{name}:{next_tag(tag)}" + (f"@{NEW_DIGEST}" if digest else "")
    values = chart / "values.yaml"
    original = values.read_bytes()
    renderings: dict[bytes, list[str] | None] = {original: before}
    for mode in MODES:
        command = ["helm-bump", "apply", "--all", "--render", mode, "--image", wanted, str(values)]
        run = subprocess.run(command, capture_output=True, text=True, check=False)
        edited = values.read_bytes()
        if edited not in renderings:
            renderings[edited] = render(chart)
        values.write_bytes(original)
        if run.returncode == 0:
            result = "right" if is_expected(before, renderings[edited], wanted) else "wrong"
        elif run.returncode != 2 or edited != original:
            result = "wrong"
        else:
            result = "literal" if is_literal(chart, image) else "refused"
        yield mode, result, run.stderr.partition("\n")[0]


def main() -> int:
    counts: Counter[tuple[str, str]] = Counter()
    chart_count = 0
    for source in sorted(path.parent for path in Path(sys.argv[1]).glob("*/values.yaml")):
        with tempfile.TemporaryDirectory() as work:
            chart = Path(shutil.copytree(source, Path(work, "chart"), ignore_dangling_symlinks=True))
            before = render(chart)
            if not before:
                print(f"{source.name}: {'no images' if before == [] else 'does not render with its defaults'}")
                continue
            chart_count += 1
            for image in {split(image)[0]: image for image in before}.values():
                for mode, result, message in bump(chart, before, image):
                    counts[mode, result] += 1
                    if result != "right":
                        print(f"{source.name}: {image}: --render {mode}: {result} {message}", flush=True)
    for mode in MODES:
        summary = ", ".join(f"{counts[mode, result]} {result}" for result in ("right", "refused", "wrong", "literal"))
        print(f"{chart_count} charts, --render {mode}: {summary}")
    right, refused = counts["auto", "right"], counts["auto", "refused"]
    return int(counts["auto", "wrong"] > 0 or right == 0 or right < 0.99 * (right + refused))


if __name__ == "__main__":
    sys.exit(main())
