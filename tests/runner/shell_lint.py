"""Runs ShellCheck on each script that has changed since it passed.

    shell_lint.py PASSED SCRIPT…    PASSED is the file that remembers the passes

ShellCheck analyses every sourced file again for each script, which takes most of its time. So it gets a copy of those
files without the functions that the script never names, directly or through other functions. A change of such a
function does not count as a change of the script. Each sourced file is also a script, and is checked whole.
"""

import hashlib
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

# The rest of a line after `.`, `source` or ShellCheck's directive.
SOURCE = re.compile(r"(?m)(?:(?:^|[\s;&|({])(?:\.|source)\s|\bsource=)(.*)")
# A top-level function, of several lines or of one, with the comments and directives above it.
FUNCTION = re.compile(r"(?m)^(?:#.*\n)*(?P<name>\w+)\(\) (?:[{(]\n(?:(?![})]).*\n)*[})]|\{ .* \})\n")
# A comment that is no directive.
COMMENT = re.compile(r"(?m)^ *#(?! *shellcheck ).*\n")
# A pipe whose reader may end early, where its success means a failed test. The writer then dies of SIGPIPE, and under
# pipefail the match counts as no match.
EARLY_READER = r"(?<!\|)\| *(?:grep(?: -\w+)* -\w*[qm]|head\b)"
VACUOUS_ASSERTION = re.compile(
    rf"(?m)^(?! *#).*(?:(?:^|[;&|{{(]|\bif) *! (?:(?!&&|\|\||\$\().)*{EARLY_READER}|{EARLY_READER}[^|;)\n]*(?:&&|; then) +fail\b)"
)


def vacuous_assertions(text: str) -> list[int]:
    """Returns the numbers of the lines that assert the absence of something in a way that cannot fail."""
    return [text.count("\n", 0, match.start()) + 1 for match in VACUOUS_ASSERTION.finditer(text)]


def words(text: str) -> set[str]:
    return set(re.findall(r"\w+", COMMENT.sub("", text)))


def sourced_files(script: Path, texts: Mapping[Path, str]) -> list[Path]:
    """Returns all that ShellCheck may follow from the script. Files are matched by name alone."""
    found = [script]
    for path in found:
        names = set(re.findall(r"[\w.-]+", " ".join(SOURCE.findall(COMMENT.sub("", texts[path])))))
        found += [other for other in texts if other.name in names and other not in found]
    return found[1:]


def inputs(script: Path, texts: Mapping[Path, str]) -> dict[Path, str]:
    """Returns the script, and the parts of its sourced files that it can reach."""
    sourced = {path: texts[path] for path in sourced_files(script, texts)}
    functions = [function for text in sourced.values() for function in FUNCTION.finditer(text)]
    used = words(texts[script]).union(*(words(FUNCTION.sub("", text)) for text in sourced.values()))
    while reached := [function for function in functions if function["name"] in used]:
        functions = [function for function in functions if function not in reached]
        used = used.union(*(words(function[0]) for function in reached))
    return {script: texts[script]} | {
        path: FUNCTION.sub(lambda function: function[0] if function["name"] in used else "", text) for path, text in sourced.items()
    }


def check(files: Mapping[Path, str]) -> bool:
    """Checks the first file, in a directory with only these."""
    with tempfile.TemporaryDirectory() as directory:
        for path, text in files.items():
            Path(directory, path).parent.mkdir(parents=True, exist_ok=True)
            Path(directory, path).write_text(text, encoding="utf-8")
        result = subprocess.run(["shellcheck", next(iter(files))], cwd=directory, capture_output=True, text=True, check=False)
    print(result.stdout + result.stderr, end="")
    return result.returncode == 0


def main(passed_file: Path, scripts: list[Path]) -> int:
    version = subprocess.run(["shellcheck", "--version"], capture_output=True, text=True, check=True).stdout
    settings = {Path(".shellcheckrc"): Path(".shellcheckrc").read_text(encoding="utf-8")}
    texts = {script: script.read_text(encoding="utf-8") for script in sorted(scripts)}
    checks = [inputs(script, texts) | settings for script in texts]
    by_key = {hashlib.sha256(f"{version}{files}".encode()).hexdigest(): files for files in checks}
    passed = by_key.keys() & (passed_file.read_text(encoding="ascii").split() if passed_file.exists() else [])
    changed = [key for key in by_key if key not in passed]
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        passed |= {key for key, is_clean in zip(changed, pool.map(check, map(by_key.__getitem__, changed)), strict=True) if is_clean}
    passed_file.write_text("".join(f"{key}\n" for key in passed), encoding="ascii")
    vacuous = [f"{script}:{line}" for script, text in texts.items() for line in vacuous_assertions(text)]
    for place in vacuous:
        print(f"{place}: under pipefail a match can count as none; save the output first, and search that")
    return int(len(passed) < len(by_key) or bool(vacuous))


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), [Path(name) for name in sys.argv[2:]]))
