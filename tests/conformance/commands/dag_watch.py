import json

from standins import http_stub

from conformance import ScheduledCommand, require, run


class _Handler(http_stub.Handler):
    """The part of Airflow's API that starts runs, each of which succeeds at once."""

    def do_POST(self):
        request = json.loads(self.read_body())
        if self.server.is_down or request["dag_run_id"] in self.server.runs:
            return self.respond(503 if self.server.is_down else 409, {})
        self.server.runs[request["dag_run_id"]] = request["conf"]
        return self.respond(200, {})

    def do_GET(self):
        if "/taskInstances" in self.path:
            return self.respond(200, {"task_instances": [], "total_entries": 0})
        return self.respond(200 if self.path.rsplit("/", 1)[-1] in self.server.runs else 404, {"state": "success"})


class DagWatch(ScheduledCommand):
    """An item is a day, which is delivered when Airflow has started its run."""

    laws = (*ScheduledCommand.laws, "result_is_reported", "other_source")
    failures = ("airflow-down",)
    delivers_only_latest = True

    def __init__(self, command, work):
        super().__init__(command, work)
        self.servers = [http_stub.SerialServer(0, _Handler).start() for _ in range(2)]

    def close(self):
        for server in self.servers:
            server.shutdown()
            server.server_close()

    def reset(self):
        for server in self.servers:
            server.runs, server.is_down = {}, False
        self.airflow, self.day, self.counted = self.servers[0], 0, 1
        (self.work / "state").unlink(missing_ok=True)
        self.run_once(None)

    def add_input(self, rng):
        self.day += 1
        return [f"day{self.day}"]

    def argv_without_key(self):
        url = f"http://127.0.0.1:{self.airflow.server_port}"
        return [self.command, "--url", url, "--dag", "shop", "--trigger", "--state", "state", "--fail-after", "1"]

    def argv(self):
        return [*self.argv_without_key(), "--key", str(self.day), "--conf", json.dumps({"day": f"day{self.day}"})]

    def run_once(self, failure):
        self.airflow.is_down = failure is not None
        return super().run_once(None)

    def delivered(self, result):
        started = list(self.airflow.runs.values())[self.counted :]
        self.counted += len(started)
        return [conf["day"] for conf in started]

    def result_is_reported(self, rng):
        """Without a key, each call starts a run, unless the last one's result could not be printed."""
        self.reset()
        reported = []
        for failure in (None, "full-disk", None, rng.choice(["full-disk", "closed-pipe"]), "closed-pipe", None, None):
            result = run(self.argv_without_key(), cwd=self.work, failure=failure)
            require(result.status == (3 if failure == "full-disk" else 0), f"unexpected status{result}")
            reported += [record["run"] for record in result.records("dag-run")]
        started = list(self.airflow.runs)[1:]
        require(reported == started, f"started {started}, reported {reported}")

    def other_source(self, rng):
        """An unfinished run is not started a second time on another Airflow."""
        self.reset()
        run(self.argv_without_key(), cwd=self.work, failure="full-disk")
        self.airflow = self.servers[1]
        result = run(self.argv_without_key(), cwd=self.work)
        require(result.status == 2 and not self.airflow.runs, f"the state is continued with another server{result}")
