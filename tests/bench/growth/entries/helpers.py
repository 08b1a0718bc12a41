"""The commands of tools/helpers."""

from ..entry import entry
from ..trial import Trial
from .log_inputs import NOUNS, events, line_count, long_log, plain_lines, sentence, timestamp

PIPELINES = [
    "log-tail --until end {name}.log | log-parse | efk-ship --url https://es.lan:9200 --index logs-{name}-default",
    "log-tail --state {name} --into 'log-parse --checkpoint {name}.parsed | fluent-out --to logs.lan:24224' {name}.log",
    "retry -- es-query --url https://es.lan:9200 --index logs-{name}-default >{name}.ndjson",
    "inventory nodes {name}.yaml | page-render --title {name} --out {name}.html",
]


@entry("retry", "keep the input and the output of an attempt", size=10_000, unit="rows", streams=True)
def retry_rows(trial: Trial) -> None:
    output = trial.measure(["retry", "--stdin", "--", "cat"], stdin=events(trial, trial.size))
    trial.expect(line_count(output.path), trial.size, "rows")


@entry("retry", "repeat a command that fails", size=10, unit="attempts", streams=True)
def retry_attempts(trial: Trial) -> None:
    options = ["--attempts", str(trial.size), "--delay", "1ms", "--max-delay", "1ms", "--stream"]
    output = trial.measure(["retry", *options, "--", "sh", "-c", "echo refused; exit 3"], status=3)
    trial.expect(line_count(output.path), trial.size, "attempts")


@entry("batch-list", "print the rows of a spool", size=100_000, unit="rows", streams=True)
def batch_list_rows(trial: Trial) -> None:
    log = long_log(trial, trial.size)
    trial.run(["log-tail", "--until", "end", "--state", "state", "--into", "exit 3", log], status=3)

    output = trial.measure(["batch-list", "--rows", "state"], status=1)
    trial.expect(sum(not line.startswith("{") for line in output.text().splitlines()), trial.size, "rows")


@entry("batch-list", "list the batches of a spool", size=20, unit="batches")
def batch_list_batches(trial: Trial) -> None:
    for number in range(trial.size):
        trial.write(f"logs/app-{number}.log", plain_lines(trial, 100))
    trial.run(["log-tail", "--until", "end", "--state", "state", "--roll-bytes", "1KiB", "--into", "exit 3", "logs/*.log"], status=3)

    batches = trial.measure(["batch-list", "state"], status=1).records("waiting-batch")
    trial.expect(sum(batch["rows"] for batch in batches), 100 * trial.size, "rows")


@entry("page-render", "a table of findings, from a pipe", size=1000, unit="records")
def page_render_findings(trial: Trial) -> None:
    def finding(number: int) -> dict[str, object]:
        status = trial.random.choice(["pass"] * 8 + ["warn", "fail"])
        check = trial.random.choice(NOUNS)
        return {"record": "finding", "target": f"host{number // 20}", "check": check, "status": status, "why": sentence(trial), "current": f"value-{number}"}

    output = trial.measure(["page-render"], stdin=trial.write_records("findings", map(finding, range(trial.size))))
    # A table shows only its first rows, but counts all.
    trial.expect(f" of {trial.size}" in output.text(), True, "the count of all findings")


@entry("page-render", "a chart of eight lines, from a file", size=1000, unit="rows")
def page_render_lines(trial: Trial) -> None:
    def row(number: int) -> dict[str, object]:
        minute, series = divmod(number, len(NOUNS))
        return {"minute": timestamp(minute * 60_000), "kind": NOUNS[series], "orders": trial.random.randrange(500)}

    part = {"record": "page-part", "title": "Orders", "draw": "line"}
    page = trial.measure(["page-render", trial.write_records("rows", [part, *map(row, range(trial.size))])]).text()
    trial.expect(f"{len(NOUNS)} lines, {trial.size} rows" in page, True, "the description of the whole chart")


@entry("pipe-check", "check a script", size=100, unit="pipelines")
def pipe_check(trial: Trial) -> None:
    pipelines = [trial.random.choice(PIPELINES).format(name=f"job{number}") for number in range(trial.size)]
    # The last one has a fault, which shows that the whole script was read.
    script = trial.write("jobs.sh", "\n".join(["set -o pipefail", *pipelines, "log-parse --rules x\n"]))

    findings = trial.measure(["pipe-check", script], status=1).records("finding")
    trial.expect([finding["current"] for finding in findings if finding["status"] == "fail"], ["--rules"], "faults")
