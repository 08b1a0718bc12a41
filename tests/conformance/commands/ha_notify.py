from conformance import ScheduledCommand, require, run


class HaNotify(ScheduledCommand):
    """An item is an instance that becomes master. The sender repeats its lines until a run succeeds."""

    laws = (*ScheduledCommand.laws, "hooks_after_failure")
    # The state file mirrors keepalived for the hooks and for vip-status, so a reader that has left does not stop it.
    failures = ("full-disk",)

    def reset(self):
        self.count, self.lines = 0, ""
        for name in ("state.json", "hooks.log"):
            (self.work / name).unlink(missing_ok=True)
        (self.work / "hook").write_text('echo "$VRRP_NAME" >>hooks.log\n')

    def add_input(self, rng):
        names = [f"VI_{self.count + number}" for number in range(rng.randint(1, 3))]
        self.count += len(names)
        self.lines += "".join(f'INSTANCE "{name}" MASTER 100\n' for name in names)
        return names

    def argv(self):
        return [self.command, "--state", "state.json", "--hook", "MASTER=sh hook"]

    def run_once(self, failure):
        result = run(self.argv(), cwd=self.work, stdin=self.lines, failure=failure)
        if result.status == 0:
            self.lines = ""
        return result

    def delivered(self, result):
        return [event["name"] for event in result.records("vrrp-event") if event["from"] != event["to"]]

    def hooks_after_failure(self, rng):
        """keepalived never repeats an event, so its hook runs once whatever happens to the output."""
        for failure, status in (("full-disk", 3), ("closed-pipe", 0)):
            self.reset()
            names = self.add_input(rng)
            result = self.run_once(failure)
            log = self.work / "hooks.log"
            require(result.status == status and log.exists() and log.read_text().split() == names, f"hooks were lost{result}")
