"""Tests of the runner, with small scripts in the place of end-to-end tests."""

import math
import re
import tempfile
import time
import unittest
from pathlib import Path

import gate
import header
import planning
from admission import in_start_order, next_admitted
from header import HeaderError, Test
from sandbox import TIMED_OUT
from schedule import Scheduler, read_skipped_parts


class Headers(unittest.TestCase):
    def test_all_fields_are_read(self):
        script = "#!/bin/bash\n# About.\n# Weight: 1.5\n# Needs: root, need_kafka, need a=b\n# Shares: kafka\n# Suite: smoke\nneed_kafka\n"
        self.assertEqual(header.parse("a/b", script), Test("a/b", 1.5, ("need_kafka", "need a=b"), True, "kafka", "smoke"))

    def test_invalid_headers_are_rejected(self):
        for script in ["true\n# Weight: 1\n", "# Weight: 0\n", "# Weight: 1\n# Shares: redis\n", "# Weight: 1\nneed_kafka\n"]:
            with self.subTest(script), self.assertRaises(HeaderError):
                header.parse("a/b", script)

    def test_each_stage_names_the_one_whose_disks_it_loads(self):
        for test in header.load(header.E2E, []):
            loaded = re.search(r"platform_lab (\d)", (header.E2E / f"{test.name}.sh").read_text())
            expected = header.load(header.E2E, [f"platform/whole-{loaded[1]}-*"])[0].name if loaded else None
            self.assertEqual(test.after, expected, test.name)

    def test_every_gate_has_every_command_and_stage_that_others_need(self):
        tests = header.load(header.E2E, [])
        release = gate.fixed_tests(tests, planning.read_durations())
        self.assertLess(len(release), len(tests))
        self.assertLessEqual({test.after for test in release} - {None}, {test.name for test in release})
        commands = {path.name for path in header.ROOT.glob("tools/*/*")}

        def named_commands(selected):
            scripts = " ".join((header.E2E / f"{test.name}.sh").read_text(encoding="utf-8") for test in selected)
            return commands & set(re.findall(r"[\w-]+", scripts))

        self.assertEqual(named_commands(release), named_commands(tests))

    def test_every_area_has_a_smoke_test(self):
        areas = {test.name.split("/")[0] for test in header.load(header.E2E, []) if test.suite == "smoke"}
        self.assertEqual(areas, {path.name for path in (header.ROOT / "tools").iterdir()})


class SkippedParts(unittest.TestCase):
    def test_a_name_may_have_several_words(self):
        with tempfile.TemporaryDirectory() as directory:
            log = Path(directory, "log")
            log.write_text("skipped part: fluentd: A is not set\nproved: x\nskipped part: the pod network: B is not set\n")
            self.assertEqual(read_skipped_parts(log), [("fluentd", "A is not set"), ("the pod network", "B is not set")])


class Admission(unittest.TestCase):
    def test_a_light_test_fills_the_gap_beside_a_heavy_one(self):
        waiting = [Test("heavy", 1.5), Test("light", 0.5)]
        self.assertEqual(next_admitted(waiting, [Test("running", 1.5)], 2), waiting[1])
        self.assertIsNone(next_admitted(waiting, [Test("running", 1.75)], 2))

    def test_an_exclusive_test_comes_last_and_runs_alone(self):
        alone, light = Test("alone", math.inf), Test("light", 0.25)
        self.assertEqual(in_start_order([alone, light]), [light, alone])
        self.assertIsNone(next_admitted([alone], [light], 64))
        self.assertIsNone(next_admitted([light], [alone], 64))
        self.assertEqual(next_admitted([alone], [], 1), alone)

    def test_a_shared_server_serves_one_test_at_a_time(self):
        self.assertIsNone(next_admitted([Test("b", 1, shares="kafka")], [Test("a", 1, shares="kafka")], 64))


class Scheduling(unittest.TestCase):
    def run_scripts(self, scripts, retries=True, timeout=60):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, script in scripts.items():
            (directory / f"{name}.sh").write_text(f'cd "{directory}"\n{script}\n')
        scheduler = Scheduler(directory, directory, capacity=2, max_running=8, timeout=timeout, retries=retries)
        return {result.test.name: result for result in scheduler.run([Test(name, 1) for name in scripts])}

    FAILS_ONCE = "[ -e tried ] || { touch tried; echo first attempt; exit 1; }"

    def test_a_failure_is_retried_after_all_other_tests_and_its_log_is_kept(self):
        results = self.run_scripts({"a": f"{self.FAILS_ONCE}\n[ -e done ]", "b": "exit 1", "c": "exit 77", "d": "sleep 0.3; touch done"})
        self.assertEqual({name: result.outcome for name, result in results.items()}, {"a": "flaky", "b": "failed", "c": "skipped", "d": "passed"})
        self.assertEqual(results["a"].log.read_text(), "first attempt\n")

    def test_without_retries_the_first_failure_counts(self):
        self.assertEqual(self.run_scripts({"a": self.FAILS_ONCE}, retries=False)["a"].outcome, "failed")

    def test_no_more_tests_run_at_once_than_the_capacity_allows(self):
        script = 'mkdir "on.$$"; sleep 0.2; set -- on.*; rmdir "on.$$"; [ $# -le 2 ]'
        results = self.run_scripts(dict.fromkeys("abcde", script), retries=False)
        self.assertEqual([result.outcome for result in results.values()], ["passed"] * 5)

    def test_a_test_that_hangs_times_out(self):
        result = self.run_scripts({"a": "sleep 600"}, retries=False, timeout=0.2)["a"]
        self.assertEqual((result.outcome, result.exit.status), ("failed", TIMED_OUT))


class Stages(unittest.TestCase):
    """Stage N needs the file that stage N - 1 saves. Each logs its runs."""

    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.directory / "s").mkdir()
        for number in (1, 2, 3):
            after = f"# After: s/{number - 1}\n" if number > 1 else ""
            needs = f"[ -e saved{number - 1} ] || exit 78" if number > 1 else ""
            script = f'# Weight: 1\n{after}cd "{self.directory}"\n{needs}\necho {number} >>runs\n[ ! -e broken{number} ] && touch saved{number}\n'
            (self.directory / f"s/{number}.sh").write_text(script)

    def run_stages(self, *names, deadline=math.inf):
        scheduler = Scheduler(self.directory, self.directory, capacity=8, max_running=8, timeout=60, retries=True, deadline=deadline)
        results = {result.test.name: result.outcome for result in scheduler.run(header.load(self.directory, names))}
        runs = self.directory / "runs"
        return results, "".join(runs.read_text().split()) if runs.exists() else ""

    def test_stages_run_in_order(self):
        self.assertEqual(self.run_stages("s/3", "s/2", "s/1"), (dict.fromkeys(["s/1", "s/2", "s/3"], "passed"), "123"))

    def test_a_broken_stage_runs_twice_and_blocks_the_later_ones(self):
        (self.directory / "broken1").touch()
        self.assertEqual(self.run_stages("s"), ({"s/1": "failed", "s/2": "blocked", "s/3": "blocked"}, "11"))

    def test_predecessors_run_only_if_their_disks_are_missing(self):
        (self.directory / "saved1").touch()
        self.assertEqual(self.run_stages("s/3"), ({"s/2": "passed", "s/3": "passed"}, "23"))

    def test_a_predecessor_that_saves_nothing_is_not_repeated(self):
        (self.directory / "s/1.sh").write_text("# Weight: 1\n")
        self.assertEqual(self.run_stages("s/2"), ({"s/1": "passed", "s/2": "failed"}, ""))

    def test_no_test_starts_after_the_deadline(self):
        self.assertEqual(self.run_stages("s", deadline=time.monotonic()), (dict.fromkeys(["s/1", "s/2", "s/3"], "postponed"), ""))
