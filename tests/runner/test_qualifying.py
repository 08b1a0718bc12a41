"""Tests of the ledger and of planning, and the life of one commit in small checkouts."""

import itertools
import json
import math
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from datetime import UTC, datetime, timedelta
from pathlib import Path

import gate
import header
import inputs
import planning
from header import ROOT, Test


class Planning(unittest.TestCase):
    def test_shards_have_each_test_once_and_keep_stages_together(self):
        tests, durations = header.load(header.E2E, []), planning.read_durations()
        for count in (1, 2, 5):
            shards = [planning.shard(tests, number + 1, count, durations) for number in range(count)]
            self.assertCountEqual(itertools.chain(*shards), tests)
            for shard in shards:
                self.assertLessEqual({test.after for test in shard} - {None}, {test.name for test in shard})

    def test_shards_take_the_same_time(self):
        durations = {"a": 50, "b": 30, "c": 20}
        tests = [Test(name, math.inf) for name in durations]
        self.assertEqual([[test.name for test in planning.shard(tests, number, 2, durations)] for number in (1, 2)], [["a"], ["b", "c"]])

    def test_the_shortest_tests_that_fit_are_chosen(self):
        durations = {"slow": 100, "quick": 10, "light": 60, "middle": 40}
        tests = [Test(name, 0.5 if name == "light" else math.inf) for name in durations]
        self.assertEqual([test.name for test in planning.shortest_within(tests, 70, durations)], ["quick", "middle", "light"])

    def test_the_fixed_part_of_the_gate_fits_into_two_hours(self):
        durations = planning.read_durations()
        tests = gate.fixed_tests(header.load(header.E2E, []), durations)
        self.assertLessEqual(sum(planning.cost(test, durations) for test in tests), 7200)


class Inputs(unittest.TestCase):
    def test_a_change_affects_the_tests_that_use_it(self):
        sources = {"img-label": [ROOT / "lib/formats/oci/src/lib.rs"], "ssh-fan": [ROOT / "lib/clients/ssh/src/lib.rs"]}
        sources["dag-render"] = [ROOT / "tools/streaming/dag-render/src/main.rs"]
        for test, path, expected in [
            ("delivery/java-guide", "docs/delivery.md", True),
            ("platform/whole-3-status", "docs/whole-platform.md", True),
            ("streaming/guide-machine", "docs/streaming.md", True),
            ("streaming/guide-cluster", "tools/streaming/dag-render/src/main.rs", True),
            ("platform/whole-3-status", "tests/e2e/platform/whole-1-cluster.sh", True),
            ("delivery/java-guide", "tests/servers/ci_site.sh", True),
            ("platform/keys", "tests/keys/platform.txt", True),
            ("images/img-label", "lib/formats/oci/src/lib.rs", True),
            ("cluster/cluster-up-second-run", "lib/clients/ssh/src/lib.rs", True),
            ("images/img-label", "tests/e2e/lib.sh", True),
            ("images/img-label", "lib/formats/oci/Cargo.toml", True),
            ("images/img-label", "lib/clients/ssh/Cargo.toml", False),
            ("images/img-label", "docs/delivery.md", False),
            ("cluster/cert-expiry", "lib/formats/oci/src/lib.rs", False),
            ("cluster/cert-expiry", "tests/e2e/images/img-label.sh", False),
            ("platform/whole-1-cluster", "docs/benchmarks/cluster.md", False),
            ("platform/whole-1-cluster", "docs/support.md", False),
            ("platform/whole-2-delivery", "tests/e2e/platform/whole-3-status.sh", False),
        ]:
            with self.subTest(f"{test} {path}"):
                self.assertEqual(inputs.is_affected(inputs.inputs_of(test), [path], sources), expected)

    def test_a_path_in_an_error_message_is_an_input_only_if_a_command_reads_it(self):
        self.assertEqual(inputs.named_paths('die 2 "no $name.sh in tests/labs"'), [])
        self.assertEqual(inputs.named_paths('die 2 "one of $(ls tests/labs)"'), [ROOT / "tests/labs"])

    def test_a_guide_in_a_variable_stands_for_all_pages(self):
        self.assertEqual(inputs.named_paths("guide_step streaming 1"), [ROOT / "docs/streaming.md"])
        self.assertEqual(inputs.named_paths('guide_step "$guide" 1'), [ROOT / "docs"])


class Checkouts(unittest.TestCase):
    """Each test is a script that logs its run, and then obeys the files in the directory `control`."""

    def setUp(self):
        self.top = Path(self.enterContext(tempfile.TemporaryDirectory()))
        first = self.top / "first"
        shutil.copytree(ROOT / "tests/runner", first / "tests/runner", ignore=shutil.ignore_patterns("__pycache__"))
        for directory in ("control", "first/tests/e2e/a", "first/tests/oracles", "first/docs", "first/tools/a/tool", "first.bin", "second.bin"):
            (self.top / directory).mkdir(parents=True)
        (first / "tests/oracles/fetch").symlink_to(shutil.which("true"))
        (first / "docs/guide.md").write_text("true\n")
        (first / "tools/a/tool/main.rs").write_text("")
        for name, last_line in [("one", "bash $(dirname $0)/../../../docs/guide.md"), ("two", ": tool"), ("three", "")]:
            (first / f"tests/e2e/a/{name}.sh").write_text(
                f"# Weight: all\nset -e\necho {name} >>{self.top}/runs\n[ ! -e {self.top}/control/hang-{name} ] || sleep 600\n"
                f"[ ! -e {self.top}/control/fail-{name} ]\n{last_line}\n"
            )
        self.git("first", "init")
        self.git("first", "add", ".")
        self.git("first", "commit", "-m", "tests")
        self.git(".", "clone", "first", "second")

    def git(self, directory, *arguments):
        identity = ["-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"]
        subprocess.run(["git", "-C", self.top / directory, *identity, *arguments], capture_output=True, check=True)

    def start(self, checkout, *arguments):
        variables = {"PATH": os.environ["PATH"], "CACHE": self.top / f"{checkout}.cache", "BAREPLANE_BIN": self.top / f"{checkout}.bin"}
        (self.top / "runs").write_text("")
        command = [sys.executable, "-B", self.top / checkout / "tests/runner/main.py", *arguments]
        return subprocess.Popen(command, env=variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def run_in(self, checkout, *arguments):
        """Returns the status, and the tests that have run."""
        process = self.start(checkout, *arguments)
        self.output = process.communicate()[0]
        return process.returncode, (self.top / "runs").read_text().split()

    def ledger(self, checkout):
        return self.top / f"{checkout}.cache/ledger.ndjson"

    def test_an_interrupted_run_is_resumed_on_another_checkout(self):
        (self.top / "control/hang-three").touch()
        process = self.start("first", "--resume")
        while "three" not in (self.top / "runs").read_text() and process.poll() is None:
            time.sleep(0.05)
        process.send_signal(signal.SIGTERM)
        process.communicate()
        self.assertEqual(process.returncode, 130)
        self.assertEqual(self.run_in("first", "--verdict"), (1, []))
        self.assertIn("1 passed, 0 failed, 0 flaky, 2 not run", self.output)

        (self.top / "control/hang-three").unlink()
        self.ledger("second").parent.mkdir()
        self.ledger("second").write_text(self.ledger("first").read_text() + '{"at": "cut')
        self.assertEqual(self.run_in("second", "--resume", "--for", "0s"), (3, []))
        self.assertEqual(self.run_in("second", "--resume"), (0, ["three", "two"]))
        with self.ledger("first").open("a") as merged:
            merged.write(self.ledger("second").read_text())
        self.assertEqual(self.run_in("first", "--verdict"), (0, []))
        self.assertIn("line 3 is no entry", self.output)

        self.git("first", "commit", "--allow-empty", "-m", "next")
        self.assertEqual(self.run_in("first", "--verdict"), (0, []))

    def test_a_pass_after_a_failure_is_flaky_on_a_later_commit_too(self):
        (self.top / "control/fail-two").touch()
        self.assertEqual(self.run_in("first", "--resume"), (1, ["one", "three", "two", "two"]))
        self.assertEqual(json.loads(self.ledger("first").read_text().splitlines()[-1])["retries"], 1)
        self.assertEqual(self.run_in("first", "--verdict")[0], 1)
        (self.top / "control/fail-two").unlink()
        with (self.top / "first/tests/e2e/a/three.sh").open("a") as script:
            script.write(": edited\n")
        self.git("first", "commit", "-am", "another test")
        self.assertEqual(self.run_in("first", "--resume"), (0, ["three", "two"]))
        self.assertEqual(self.run_in("first", "--verdict")[0], 0)
        self.assertIn("flaky: a/two", self.output)

    def test_a_late_time_is_named_and_fails_nothing(self):
        (self.top / "first/docs/guide.md").write_text("echo 'timed: mail: 301 s, promised 300 s'; echo 'timed: page: 0.5 s, promised 1 s'\n")
        self.git("first", "commit", "-am", "times")
        self.assertEqual(self.run_in("first", "--resume")[0], 0)
        self.assertEqual(json.loads(self.ledger("first").read_text().splitlines()[0])["timings"], [["mail", 301, 300], ["page", 0.5, 1]])
        self.assertEqual(self.run_in("first", "--verdict")[0], 0)
        self.assertEqual([line for line in self.output.splitlines() if "late" in line], ["late: a/one (mail: 301 s, promised 300 s)"])

    def test_uncommitted_changes_and_old_commands_qualify_nothing(self):
        (self.top / "first/new").touch()
        self.run_in("first", "--resume")
        (self.top / "first/new").unlink()
        self.assertEqual(self.run_in("first", "--verdict")[0], 1)
        self.assertIn("a/one (only with uncommitted changes)", self.output)

        self.build(built_at=0)
        self.run_in("first", "--resume")
        self.assertEqual(self.run_in("first", "--verdict")[0], 1)
        self.assertIn("a/two (only with commands of other sources)", self.output)
        self.build(built_at=time.time() + 60)
        self.assertEqual(self.run_in("first", "--resume"), (0, ["two"]))
        self.assertEqual(self.run_in("first", "--verdict")[0], 0)

    def build(self, built_at):
        program = self.top / "first.bin/tool"
        program.touch()
        os.utime(program, (built_at, built_at))
        program.with_suffix(".d").write_text(f"{program}: {self.top}/first/tools/a/tool/main.rs\n")

    def edit(self, path, text):
        (self.top / "first" / path).parent.mkdir(parents=True, exist_ok=True)
        (self.top / "first" / path).write_text(text)
        self.git("first", "add", ".")
        self.git("first", "commit", "-m", path)

    def test_a_pass_stands_until_the_product_or_a_helper_changes(self):
        self.build(built_at=time.time() + 60)
        self.run_in("first", "--resume")
        self.edit("docs/guide.md", ": edited\n")
        self.assertEqual(self.run_in("first", "--verdict")[0], 1)
        self.assertEqual(self.run_in("first", "--resume"), (0, ["one"]))
        self.assertEqual(self.run_in("first", "--verdict")[0], 0)

        self.edit("tools/a/tool/main.rs", "changed")
        self.assertEqual(self.run_in("first", "--verdict")[0], 1)
        self.assertEqual(self.run_in("first", "--resume"), (0, ["one", "three", "two"]))

    def test_only_a_change_of_the_product_or_the_script_excuses_a_failure(self):
        self.build(built_at=time.time() + 60)
        (self.top / "control/fail-one").touch()
        self.run_in("first", "--resume")
        (self.top / "control/fail-one").unlink()
        self.edit("docs/guide.md", ": edited\n")
        self.run_in("first", "--resume")
        self.run_in("first", "--verdict")
        self.assertIn("flaky: a/one\n", self.output)

        self.edit("tools/a/tool/main.rs", "repaired")
        self.run_in("first", "--resume")
        self.run_in("first", "--verdict")
        self.assertIn("3 passed, 0 failed, 0 flaky, 0 not run", self.output)

    def release_with_a_long_test(self):
        """Commits a ledger in which `two` has taken three hours, 40 days ago. Then changes a file that no test covers."""
        self.build(built_at=time.time() + 60)
        self.assertEqual(self.run_in("first", "--release", "--resume"), (0, ["one", "three", "two"]))
        entries = [json.loads(line) for line in self.ledger("first").read_text().splitlines()]
        entries[2] |= {"seconds": 3 * 3600, "at": (datetime.now(UTC) - timedelta(days=40)).isoformat()}
        self.ledger("first").unlink()
        self.edit("releases/1.0/ledger.ndjson", "".join(json.dumps(entry) + "\n" for entry in entries))
        self.assertEqual(self.run_in("first", "--release", "--verdict")[0], 0)
        self.edit("scripts/other", "new")

    def test_a_long_test_joins_the_gate_when_its_code_changes(self):
        self.release_with_a_long_test()
        self.assertEqual(self.run_in("first", "--release", "--resume"), (0, ["one", "three"]))
        self.assertEqual(self.run_in("first", "--release", "--verdict")[0], 0)
        self.assertIn("not due: a/two (passed 40 days ago", self.output)

        self.edit("tools/a/tool/main.rs", "changed")
        self.assertEqual(self.run_in("first", "--release", "--resume"), (0, ["one", "three", "two"]))

    def test_a_long_test_that_has_failed_stays_in_the_gate(self):
        self.release_with_a_long_test()
        (self.top / "control/fail-two").touch()
        self.run_in("first", "--resume")
        self.assertEqual(self.run_in("first", "--release", "--verdict")[0], 1)
        self.assertIn("failed: a/two\n", self.output)

        self.edit("scripts/other", "changed")
        self.run_in("first", "--release", "--list", "tests")
        self.assertIn("a/two", self.output.split())

    def test_a_build_from_another_checkout_hides_no_change(self):
        (self.top / "first/tools/a/other").mkdir()
        (self.top / "first.bin/other.d").write_text(f"other: {self.top}/first/tools/a/other/main.rs\n")
        self.release_with_a_long_test()
        self.edit("tools/a/tool/main.rs", "changed")
        (self.top / "first.bin/tool.d").write_text(f"tool: {self.top}/second/tools/a/tool/main.rs\n")
        self.run_in("first", "--release", "--list", "tests")
        self.assertIn("a/two", self.output.split())
        self.run_in("first", "--affected", "HEAD~", "--list", "tests")
        self.assertEqual(self.output.split(), ["a/two"])

    def test_a_broken_guide_loses_its_cached_pass_and_selects_its_test(self):
        self.build(built_at=time.time())
        self.assertEqual(self.run_in("first"), (0, ["one", "three", "two"]))
        self.assertEqual(self.run_in("first"), (0, []))
        (self.top / "first/docs/guide.md").write_text("false\n")
        self.assertEqual(self.run_in("first"), (1, ["one", "one"]))
        (self.top / "first/tools/a/tool/main.rs").write_text("changed")
        self.run_in("first", "--affected", "HEAD", "--list", "tests")
        self.assertEqual(self.output.split(), ["a/one", "a/two"])
