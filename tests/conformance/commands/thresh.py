"""The item that thresh delivers once is the end of an alarm; a standing alarm is reported by every run."""

import itertools
import json

from conformance import ScheduledCommand, require, run


class Thresh(ScheduledCommand):
    def reset(self):
        (self.work / "state").unlink(missing_ok=True)
        (self.work / "limits.yaml").write_text("version: 1\nlimits: [{above: {warning: 30, critical: 35}, margin: 2}]\n")
        self.sensors = [f"sensor {number}" for number in range(60)]
        self.unused = iter(self.sensors)
        self.values = dict.fromkeys(self.sensors, 33)
        require(self.run_once(None).status == 0, "the warnings were not raised")
        # Within the margin: only the state keeps these alarms standing.
        self.values = dict.fromkeys(self.sensors, 29)

    def add_input(self, rng):
        cooled = list(itertools.islice(self.unused, rng.randint(1, 3)))
        self.values |= dict.fromkeys(cooled, 20)
        return [f"cp1/{name}" for name in cooled]

    def argv(self):
        return [self.command, "limits.yaml", "--state", "state"]

    def run_once(self, failure):
        metric = {"record": "metric", "name": "temperature_celsius", "target": "cp1", "time": "2026-01-01T00:00:00Z"}
        lines = [json.dumps(metric | {"value": value, "labels": {"name": name}}) + "\n" for name, value in self.values.items()]
        return run(self.argv(), cwd=self.work, stdin="".join(lines), failure=failure)

    def delivered(self, result):
        return [finding["target"] for finding in result.records("finding") if finding["status"] == "pass"]
