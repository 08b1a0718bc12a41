"""Code shared by the plug-ins of the commands that read a BMC's event log."""

from conformance import ScheduledCommand, require, run

# Outputs that cannot hold log entries.
PAGES = {"page-on-stdout": ["--format", "openmetrics"], "page-in-file": ["--out", "bmc.prom"]}


class _HardwareLog(ScheduledCommand):
    laws = (*ScheduledCommand.laws, "pages_consume_nothing")

    def delivered(self, result):
        return [event[self.field] for event in result.records("hardware-event")]

    def pages_consume_nothing(self, rng):
        """Entries are still new after a run that writes a page of metrics."""
        self.reset()
        for options in PAGES.values():
            added = self.add_input(rng)
            page = run([*self.argv(), *options], cwd=self.work, env=self.env)
            require(page.status == 0 and "log entries are not read" in page.stderr, f"a page drops entries silently{page}")
            records = self.run_once(None)
            require(self.delivered(records) == added, f"after a page, {added} are not delivered{records}")
