"""The helpers on which a pass depends: they must not let an empty output, a crash or an unshifted clock through."""

import os
import subprocess
import sys
import tempfile
import time
import unittest

import header
from header import ROOT


def holds(*arguments, text=""):
    command = ["bash", "-c", '. tests/kit.sh && jq_check "$@"', "-", *arguments]
    return subprocess.run(command, cwd=ROOT, input=text, text=True, capture_output=True, check=False).returncode == 0


class Assertions(unittest.TestCase):
    def test_nothing_passes_by_being_empty(self):
        for arguments in [[".ok"], ["select(.ok)"], ["-s", "all(.ok)"], ["-s", "all(.[]; .ok)"], ["-s", "map(select(.ok)) | all"]]:
            with self.subTest(arguments):
                self.assertEqual([holds(*arguments, text=text) for text in ['{"ok":true}', '{"ok":false}', ""]], [True, False, False])

    def test_emptiness_can_be_asked_for(self):
        for condition in ["length == 0", "none(.ok)"]:
            self.assertEqual([holds("-s", condition, text=text) for text in ["", '{"ok":true}']], [True, False])

    def test_a_script_may_not_use_the_lenient_jq(self):
        self.assertRaisesRegex(header.HeaderError, "jq_check", header.parse, "a/b", "# Weight: 1\njq -se .ok out")


class Launchers(unittest.TestCase):
    def test_a_crash_in_the_middle_of_a_line_is_reported(self):
        with tempfile.TemporaryDirectory() as slots:
            command = [ROOT / "tests/runner/overlap", "sh", "-c", "printf ...; kill -9 $$"]
            output = subprocess.run(command, env=os.environ | {"SLOTS": slots}, text=True, capture_output=True, check=True).stdout
        self.assertRegex(output, "(?m)^error: test failed")

    def test_the_clock_and_new_files_are_shifted_but_old_files_are_not(self):
        program = "import os, tempfile, time; new = tempfile.TemporaryFile(); print(time.time(), *map(os.path.getmtime, [new.fileno(), '/bin/sh']))"
        output = subprocess.check_output([ROOT / "tests/runner/shifted", sys.executable, "-c", program], env=os.environ | {"DAYS_AHEAD": "400"})
        real = [time.time(), time.time(), os.path.getmtime("/bin/sh")]
        self.assertEqual([round((float(seen) - actual) / 86400) for seen, actual in zip(output.split(), real, strict=True)], [400, 400, 0])
