"""A soak that cannot fail proves nothing: each verdict must notice a broken promise."""

import contextlib
import io
import itertools
import json
import tempfile
import unittest
from pathlib import Path

import timetable
import verdict

SOURCES = ["page", *itertools.chain(*timetable.HOSTS.values())]
LINES = [f"soakline/{source}/1100" for source in SOURCES]


def mail(time, subject):
    return json.dumps({"time": time, "to": "", "subject": subject, "body": ""})


def problems(name, **records):
    records = {"faults": ["1000 break cable w1", "1400 mend cable w1"], "mails": [], "requests": [], "journal_lines": LINES} | records
    records.setdefault("logged_lines", LINES + records["journal_lines"])
    with tempfile.TemporaryDirectory() as directory, contextlib.redirect_stdout(io.StringIO()):
        for file, lines in records.items():
            Path(directory, file.replace("_", "-")).write_text("\n".join(lines))
        return len(list(getattr(verdict.Soak(Path(directory)), name)()))


class Verdicts(unittest.TestCase):
    def test_a_lost_host_may_fail_three_requests(self):
        for times, expected in [([1000] * 3, 0), ([1000] * 4, 1), ([900], 1)]:
            requests = ["soakline/page/1 ok"] * 2000 + [f"soakline/page/{time} late" for time in times]
            self.assertEqual(problems("page", requests=requests), expected)

    def test_a_line_is_stored_once_or_counted_by_its_own_host(self):
        self.assertEqual(problems("logs", stored_lines=LINES), 0)
        self.assertEqual(problems("logs", stored_lines=LINES + LINES[:1]), 1)
        lost = ["soakline/w1/1200", "soakline/w1/1201"]
        for report, expected in [
            ("w1: 2 entries of the journal were lost", 0),
            ("w2: 2 entries of the journal were lost", 1),
            ("w1: 1 entries of the journal were lost", 1),
            ("w1: entries of the journal may have been lost", 1),
        ]:
            mails = [mail(1500, f"Problem: {report}")]
            self.assertEqual(problems("logs", stored_lines=LINES, journal_lines=lost, mails=mails), expected)

    def test_a_full_disk_excuses_only_lines_that_never_reached_the_log(self):
        full = {"faults": ["1000 break space w1", "1400 mend space w1"], "stored_lines": LINES, "journal_lines": ["soakline/w1/1200"]}
        mails = [mail(1100, "Problem: w1: / uses 100 %; new log lines may be lost")]
        self.assertEqual(problems("logs", **full, mails=mails, logged_lines=LINES), 0)
        self.assertEqual(problems("logs", **full, mails=mails), 1)
        self.assertEqual(problems("logs", **full, logged_lines=LINES), 1)

    def test_a_witness_that_sees_nothing_excuses_nothing(self):
        self.assertEqual(problems("logs", stored_lines=LINES, logged_lines=[]), 1)

    def test_an_earlier_problem_that_has_ended_is_no_message(self):
        mails = [mail(500, "Problem: w1 is not ready"), mail(600, "Resolved: w1 is not ready")]
        self.assertEqual(problems("alarms", mails=mails), 1)
        self.assertEqual(problems("alarms", mails=[*mails, mail(1100, "Problem: w1 is not ready")]), 0)

    def test_a_step_that_was_already_down_is_no_message_about_kafka(self):
        faults = ["1000 break kafka ", "1600 mend kafka "]
        for time, expected in [(900, 1), (1100, 0)]:
            self.assertEqual(problems("alarms", faults=faults, mails=[mail(time, "Problem: shop/shop-copy is down")]), expected)

    def test_each_figure_is_limited(self):
        before, after = ([json.dumps({f"{kind}: w1": value for kind in verdict.GROWTH_LIMITS})] for value in (9000, 18000))
        self.assertEqual(problems("growth", footprint_before=before, footprint_after=after), 5)

    def test_an_hour_has_each_kind_and_two_faults_at_once(self):
        for seed in range(50):
            faults, changes = timetable.plan(seed, 3600, ["elasticsearch", "zabbix", "registry", "git"])
            self.assertEqual(len(changes), 3)
            self.assertFalse([fault for fault in faults for time in changes if fault.start <= time <= fault.end])
            self.assertEqual(len({fault.kind for fault in faults if fault.end - fault.start > 300}), 7)
            self.assertEqual(max(sum(other.start <= fault.start < other.end for other in faults) for fault in faults), 2)
