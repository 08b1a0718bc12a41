import unittest
from pathlib import Path

from shell_lint import inputs, vacuous_assertions

SCRIPT, LIB, KIT, OTHER = map(Path, ["e2e/area/test.sh", "e2e/lib.sh", "tests/kit.sh", "scripts/other.sh"])
DIRECTIVE = '# shellcheck source=tests/kit.sh\n. "$KIT"\n'
CALLED = "called() {\n  nested\n}\n"
UNUSED = "# Names called and orphan.\nunused() (\n  orphan\n)\n"
TRAPPED = "trap 'trapped' EXIT\ntrapped() { :; }\n"
TEXTS = {
    SCRIPT: '. "$(dirname "$0")/../lib.sh"\n# Not unused.\nown() { :; }\ncalled other.sh\n',
    LIB: DIRECTIVE + CALLED + UNUSED + TRAPPED,
    KIT: "set -e\norphan() { :; }\nnested() { :; }\ntrue && source e2e/lib.sh\n",
    OTHER: ". tests/kit.sh\n",
}


class Inputs(unittest.TestCase):
    def test_has_the_whole_script_first_and_only_the_files_that_it_sources(self):
        files = inputs(SCRIPT, TEXTS)
        self.assertEqual(list(files), [SCRIPT, LIB, KIT])
        self.assertEqual(files[SCRIPT], TEXTS[SCRIPT])

    def test_keeps_top_level_commands_and_reachable_functions(self):
        files = inputs(SCRIPT, TEXTS)
        self.assertEqual(files[LIB], DIRECTIVE + CALLED + TRAPPED)
        self.assertEqual(files[KIT], "set -e\nnested() { :; }\ntrue && source e2e/lib.sh\n")


class VacuousAssertions(unittest.TestCase):
    def test_a_negated_pipe_into_an_early_reader_is_found(self):
        for line in [
            "! ids | grep -qFf old || fail same",
            '  ! { zcat "$blob" | grep -a -q secret; } || fail secret',
            "ready && ! logs | grep -m1 error",
            "logs | grep -q error && fail error",
            "if logs | grep -q error; then fail error; fi",
        ]:
            with self.subTest(line):
                self.assertEqual(vacuous_assertions(f"true\n{line}\n"), [2])

    def test_other_searches_are_accepted(self):
        for line in ["! grep -q error log || fail error", "logs | grep -q ready || fail idle", "# ! a | grep -q b", "! a || b | grep -q c"]:
            with self.subTest(line):
                self.assertEqual(vacuous_assertions(line), [])
