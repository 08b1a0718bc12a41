"""Runs seeded histories against a captured database, and compares the copies with what a superuser reads.

    capture_histories.py SOURCE WAREHOUSE prepare      a table that stays, since `bareplane init` needs one
    capture_histories.py SOURCE WAREHOUSE migrations   every form of ALTER TABLE (alter_forms.py), in rounds
    capture_histories.py SOURCE WAREHOUSE rebuild      pg_repack or pt-online-schema-change
    capture_histories.py SOURCE WAREHOUSE create       a table of each kind of privacy
    capture_histories.py SOURCE WAREHOUSE write NAME   random writes to all tables; NAME varies the seed
    capture_histories.py SOURCE WAREHOUSE serve        the steps as services, until a signal
    capture_histories.py SOURCE WAREHOUSE check NAME [--wait] [--allow-outage]
    capture_histories.py SOURCE WAREHOUSE repair NAME

SOURCE and WAREHOUSE are the directories of servers. The working directory has the lake, and initial.yaml, from which
pipeline.yaml is written. Three laws are checked, and each violation is printed as `fault:` before the status is 1:

- A copy equals its source, or kafka-lag names its table with a failure.
- After the causes are removed and the stopped tables copied again, all copies are equal and nothing fails.
- No topic has a value of a private column.

SEED chooses the history. MINUTES repeats the migrations for that long. FORMS is a regular expression that selects forms.
"""
import argparse
import contextlib
import itertools
import json
import os
import random
import re
import subprocess
import sys
import time
import uuid
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from alter_forms import MARIADB, MARIADB_SETUP, POSTGRES, POSTGRES_SETUP, CancelledDetach, Form, Step, Write
from captured_tables import canonical, lake_rows, parse

SEED = os.environ.get("SEED", "1")
PATIENCE_SECONDS = 90 * int(os.environ.get("TIMEOUT_FACTOR", "1"))
ROUNDS = 4
PILES = 8
# The second word of a table's name tells what the document hides of it.
PRIVACIES = ("masked", "partial", "excluded")
STEPS = {
    "database": ("db-capture run --pipeline pipeline.yaml", "--until now", ""),
    "copy": ("lake-sink --pipeline pipeline.yaml --step copy --in topics", "--until end", "--roll-age 2s"),
    "warehouse": ("warehouse-load apply --pipeline pipeline.yaml --step warehouse", "--until end", ""),
}
UNAVAILABLE = 3

Row = dict[str, Any]


class RefusedError(Exception):
    """A server has refused a statement."""


class Column(NamedTuple):
    name: str
    type: str
    is_nullable: bool
    has_default: bool
    is_generated: bool


def wait_until(condition: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f"timed out waiting for {what}")
        time.sleep(0.1)


class Database:
    """A server's own client, as the superuser."""

    client: list[str]
    # Restores the settings of a session.
    reset: str
    # Makes the capture's user the owner of new objects.
    as_owner = ""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.session: subprocess.Popen[str] | None = None

    def query(self, sql: str) -> list[str]:
        """Runs statements with the default settings. The client stays for the next call, since a history has thousands."""
        if not self.session or self.session.poll() is not None:
            self.session = subprocess.Popen(self.client, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        assert self.session.stdin and self.session.stdout
        with contextlib.suppress(BrokenPipeError):
            print(f"{sql};\n{self.reset}\nSELECT 'end of response';", file=self.session.stdin, flush=True)
        lines: list[str] = []
        for line in self.session.stdout:
            if line == "end of response\n":
                return lines
            lines.append(line.removesuffix("\n"))
        self.session.wait()
        raise RefusedError(f"{sql:.300}: {' '.join(lines)[-400:]}")

    def describe(self, sql: str) -> list[Column]:
        fields = (line.split("\t") for line in self.query(sql))
        return [Column(name, kind, *(flag in ("t", "1") for flag in flags)) for name, kind, *flags in fields]

    def tables(self) -> list[str]:
        raise NotImplementedError

    def columns(self, table: str) -> list[Column]:
        raise NotImplementedError

    def rows(self, table: str) -> list[Row]:
        raise NotImplementedError

    def drop(self, tables: list[str]) -> None:
        raise NotImplementedError

    def unlogged_columns(self, table: str) -> list[str]:
        """Returns the columns that db-extract(1) allows a copy to lack."""
        return []


class Postgres(Database):
    as_owner = "SET ROLE app; "
    reset = "DISCARD ALL;"

    def __init__(self, directory: Path, database: str = "postgres") -> None:
        super().__init__(directory)
        self.address = ["-h", str(directory), "-p", (directory / "port").read_text().strip(), "-U", "postgres", "-d", database]
        self.client = ["psql", "-XqAt", "-F", "\t", "-v", "ON_ERROR_STOP=1", *self.address]

    def tables(self) -> list[str]:
        return self.query(r"SELECT oid::regclass FROM pg_class WHERE relname ~ '^t\d' AND relkind IN ('r', 'p') AND NOT relispartition ORDER BY 1")

    def columns(self, table: str) -> list[Column]:
        return self.describe(f"""SELECT attname, atttypid::regtype, NOT attnotnull, atthasdef, attgenerated <> '' OR attidentity = 'a'
            FROM pg_attribute WHERE attrelid = '{table}'::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum""")

    def rows(self, table: str) -> list[Row]:
        return [parse(line) for line in self.query(f"SELECT to_jsonb(whole) FROM {table} whole")]

    def drop(self, tables: list[str]) -> None:
        self.query(f"DROP TABLE {', '.join(tables)} CASCADE")

    def unlogged_columns(self, table: str) -> list[str]:
        return self.query(f"SELECT attname FROM pg_attribute WHERE attrelid = '{table}'::regclass AND attgenerated <> ''")

    @contextlib.contextmanager
    def open_transaction(self, query: str) -> Iterator[None]:
        with subprocess.Popen(self.client, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as session:
            assert session.stdin and session.stdout
            print(f"BEGIN; {query};", file=session.stdin, flush=True)
            session.stdout.readline()
            yield

    def cancel_detach(self, table: str, partition: str) -> None:
        detach = f"ALTER TABLE {table} DETACH PARTITION {partition} CONCURRENTLY"
        pending = f"SELECT 1 FROM pg_inherits WHERE inhrelid = '{partition}'::regclass AND inhdetachpending"
        with self.open_transaction(f"SELECT count(*) FROM {table}"), subprocess.Popen([*self.client, "-c", detach], stderr=subprocess.DEVNULL):
            wait_until(lambda: self.query(pending), detach)
            self.query(f"SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query = '{detach}'")


class Mariadb(Database):
    reset = "SET time_zone = DEFAULT, sql_mode = DEFAULT, foreign_key_checks = DEFAULT, system_versioning_alter_history = DEFAULT;"

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.client = ["mariadb", "--no-defaults", "--default-character-set=utf8mb4", "-BNnr", "-S", str(directory / "s.sock"), "-uroot", "shop"]

    def tables(self) -> list[str]:
        return sorted(self.query("SHOW TABLES LIKE 't%'"))

    def columns(self, table: str) -> list[Column]:
        return self.describe(f"""SELECT column_name, data_type, is_nullable = 'YES', coalesce(column_default, 'NULL') <> 'NULL',
            is_generated <> 'NEVER' FROM information_schema.columns WHERE table_schema = 'shop' AND table_name = '{table}'
            ORDER BY ordinal_position""")

    def rows(self, table: str) -> list[Row]:
        formats = {"varbinary": "to_base64({})", "point": "to_base64({})", "timestamp": "concat({}, '+00:00')"}
        fields = (f"'{column.name}', {formats.get(column.type, 'convert({} USING utf8mb4)' if is_text(column) else '{}').format(column.name)}"
                  for column in self.columns(table))
        return [parse(line) for line in self.query(f"SET time_zone = '+00:00'; SELECT json_object({', '.join(fields)}) FROM {table}")]

    def drop(self, tables: list[str]) -> None:
        self.query(f"SET foreign_key_checks = 0; DROP TABLE {', '.join(tables)}")


def is_text(column: Column) -> bool:
    return "text" in column.type or "char" in column.type


def privacy_of(table: str) -> str:
    return table.split("_")[1]


def is_secret(column: str) -> bool:
    return column.startswith("secret")


def random_value(rng: random.Random, table: str, column: Column) -> str:
    if column.name.endswith("_ref"):
        return str(rng.randint(1, 3))
    if is_secret(column.name):
        return f"'{'private' if privacy_of(table) in PRIVACIES else 'public'}-{table.split('.')[-1].split('_')[0]}-{rng.randrange(10**6)}'"
    if column.is_nullable and rng.random() < 0.2:
        return "NULL"
    if column.has_default and rng.random() < 0.3:
        return "DEFAULT"
    if column.name == "note" and rng.random() < 0.4:
        # Too long for a row of PostgreSQL, and incompressible, so it is stored out of line.
        return f"'{rng.randbytes(1300).hex()}'"
    # Values from so wide a range satisfy the unique constraints.
    number, day = rng.randrange(10, 7 * 10**8), f"20{rng.randint(10, 30)}-0{rng.randint(1, 9)}-1{rng.randrange(10)}"
    by_type = {
        "int4range": f"[{number},{number + 1})",
        "smallint": number % 30000,
        "int|bigint": number,
        "numeric|decimal": number % 99999 / 100,
        "real|double": number % 4000 / 4,
        "timestamp|datetime": f"{day} 08:15:30.{number % 10**6:06}",
        "date": day,
        "json": f'{{"n": [{number}]}}',
        "enum": rng.choice("ab"),
    }
    return "'{}'".format(next((value for pattern, value in by_type.items() if re.match(pattern, column.type)), f"é {number}"))


def write_rows(source: Database, rng: random.Random, table: str, first_id: int = 1, only_inserts: bool = False) -> None:
    """Inserts, updates and deletes rows, in one transaction or several. Most updates leave a long value as it is."""
    columns = [column for column in source.columns(table) if not column.is_generated and not column.name.endswith("_fixed")]
    key = next(column.name for column in columns if column.name.startswith("id"))
    others = [column for column in columns if column.name != key]
    ids = sorted(map(int, source.query(f"SELECT {key} FROM {table}")))
    unused = rng.sample(sorted(set(range(first_id, first_id + 999)) - set(ids)), 16)
    kinds = ["insert"] * (2 if len(ids) > 8 else 10) + ([] if only_inserts else rng.sample(["update", "update", "key", "delete", "many"], 4))
    statements = []
    for kind in kinds:
        if kind == "insert":
            ids.append(unused.pop())
            values = ", ".join(random_value(rng, table, column) for column in others)
            statements.append(f"INSERT INTO {table} ({key}, {', '.join(column.name for column in others)}) VALUES ('{ids[-1]}', {values})")
            continue
        chosen, column = ids.pop(rng.randrange(len(ids))), rng.choice(others)
        statements.append({
            "update": f"UPDATE {table} SET {column.name} = {random_value(rng, table, column)} WHERE {key} = '{chosen}'",
            "key": f"UPDATE {table} SET {key} = '{unused.pop()}' WHERE {key} = '{chosen}'",
            "delete": f"DELETE FROM {table} WHERE {key} = '{chosen}'",
            "many": f"UPDATE {table} SET n = n / 2 WHERE {key} > '{chosen}'",
        }[kind])
    source.query("; ".join(["BEGIN", *statements, "COMMIT"] if rng.random() < 0.5 else statements))


@dataclass
class Case:
    """A table, and the forms that it goes through."""

    number: int
    privacy: str
    forms: list[Form]

    def __str__(self) -> str:
        return " THEN ".join(
            str(form) + "".join(f" [{part}]" for part in (form.column, form.options, "" if form.key else "no key") if part) for form in self.forms)

    @property
    def table(self) -> str:
        return f"t{self.number}_{self.privacy}"

    @property
    def final_table(self) -> str:
        return self.forms[-1].becomes.format(t=self.table)

    @property
    def has_secret(self) -> bool:
        return self.privacy in PRIVACIES or any("{secret}" in str(form) for form in self.forms)


class Pipeline:
    """The document, its steps, and the laws about their results."""

    def __init__(self, source: Database, warehouse: Postgres) -> None:
        self.source, self.warehouse = source, warehouse
        self.services: dict[str, subprocess.Popen[bytes]] = {}
        self.cases: dict[int, Case] = {}
        self.faults: list[str] = []
        # A topic or table is reported once.
        self.leaks: set[str] = set()
        self.wrong_tables: set[str] = set()

    def report(self, stage: str, problem: str, table: str = "") -> None:
        number = re.search(r"\bt(\d+)", table)
        case = self.cases.get(int(number[1])) if number else None
        self.faults.append(problem)
        print(f"fault: {stage}: {table and table + ': '}{problem}" + (f"\n    form: {case}" if case else ""), flush=True)

    def write_document(self) -> None:
        """Hides the private columns under their current names, as an administrator would after a migration."""
        rules: dict[str, Row] = {}
        patterns = ["*"]
        for table in self.source.tables():
            names = [column.name for column in self.source.columns(table)] if privacy_of(table) in PRIVACIES else []
            if not (secrets := [name for name in names if is_secret(name)]):
                continue
            if privacy_of(table) == "excluded":
                patterns.append(f"!{table}")
            elif privacy_of(table) == "masked":
                rules[table] = {"columns": names, "clean": [{"mask": dict.fromkeys(secrets, 0)}]}
            else:
                rules[table] = {"columns": [name for name in names if name not in secrets]}
        # A service copies the tables without a complete log after `every`.
        keys = f"    tables: {json.dumps(patterns)}\n    rules: {json.dumps(rules)}\n    every: 15s"
        Path("pipeline.yaml").write_text(re.sub(r"(?m)^    tables: .*", keys, Path("initial.yaml").read_text()))

    def expected_rows(self) -> dict[str, list[Row]]:
        """Returns the rows of the source, after the document's rules."""
        document = Path("pipeline.yaml").read_text()
        patterns, rules = (json.loads(re.findall(rf"(?m)^    {key}: (.*)", document)[0]) for key in ("tables", "rules"))
        expected = {table: self.source.rows(table) for table in self.source.tables() if f"!{table}" not in patterns}
        for table in expected.keys() & rules.keys():
            expected[table] = [{name: "*" * len(value) if value and is_secret(name) else value for name, value in row.items()
                                if name in rules[table]["columns"]} for row in expected[table]]
        return expected

    def run(self, stage: str) -> None:
        """Runs each step to the end of its input, with the retries of a scheduler."""
        for name, (command, bound, _) in STEPS.items():
            for _ in range(3):
                result = subprocess.run(f"{command} {bound}".split(), capture_output=True, text=True, check=False, timeout=10 * PATIENCE_SECONDS)
                with Path(f"{name}.log").open("a") as log:
                    log.write(result.stderr)
                if result.returncode != UNAVAILABLE:
                    break
            if result.returncode:
                self.report(stage, f"the step {name} ends with status {result.returncode}: {result.stderr[-600:]}")

    def start_ended_services(self) -> None:
        for name, (command, _, options) in STEPS.items():
            if name not in self.services or self.services[name].poll() is not None:
                with Path(f"{name}.log").open("a") as log:
                    self.services[name] = subprocess.Popen(f"{command} {options}".split(), stdout=subprocess.DEVNULL, stderr=log)

    @contextlib.contextmanager
    def serving(self) -> Iterator[None]:
        try:
            self.start_ended_services()
            yield
        finally:
            for service in self.services.values():
                service.terminate()
            while self.services:
                self.services.popitem()[1].wait()

    def failures(self) -> dict[str, str]:
        """Returns the failed findings of the health check, by target."""
        result = subprocess.run(["kafka-lag", "pipeline.yaml"], capture_output=True, text=True, check=False)
        if result.returncode > 1:
            sys.exit(result.stderr)
        findings = map(json.loads, result.stdout.splitlines())
        return {finding["target"]: f"{finding['check']}: {finding['current']}" for finding in findings if finding.get("status") == "fail"}

    def difference(self, sink: str, table: str, rows: list[Row]) -> str | None:
        name = table.replace(".", "_")
        try:
            copied = self.warehouse.rows(name) if sink == "warehouse" else list(lake_rows(f"lake/{name}"))
        except (OSError, RefusedError):
            return "there is no copy"
        expected, found = Counter(map(canonical, rows)), Counter(map(canonical, copied))
        if expected != found:
            absent = {name for name in self.source.unlogged_columns(table) if all(row.get(name) is None for row in copied)}
            expected = Counter(canonical(row | dict.fromkeys(absent)) for row in rows)
        if expected == found:
            return None
        lacking, surplus = expected - found, found - expected
        first = [min((sorted(row) for row in side), key=lambda row: str(dict(row).get("id")), default=[]) for side in (lacking, surplus)]
        lacks, has = (", ".join(f"{name}={value!s:.32}" for name, value in row) for row in first)
        return f"lacks {lacking.total()} of {len(rows)} rows, first ({lacks}); has {surplus.total()} others, first ({has})"

    def check(self, stage: str, *, allows_alarms: bool, waits: bool = False, allows_outage: bool = False) -> None:
        """Reports each copy that differs without an alarm. With `waits`, services get time to catch up."""
        expected = self.expected_rows()
        assert any(expected.values()), "the source has no rows"
        deadline = time.monotonic() + (PATIENCE_SECONDS if waits else 0)
        pending = dict.fromkeys(itertools.product(("copy", "warehouse"), expected.keys() - self.wrong_tables), "")
        while True:
            failures = self.failures()
            alarms = failures if allows_alarms else {}
            pending = {(sink, table): difference for sink, table in pending
                       if not {f"database/{table}", f"{sink}/{table}"} & alarms.keys() and not (allows_outage and "database" in alarms)
                       and (difference := self.difference(sink, table, expected[table]))}
            if not pending or time.monotonic() > deadline:
                break
            time.sleep(2)
            if self.services:
                self.start_ended_services()
        for table in sorted({table for _, table in pending}):
            self.wrong_tables.add(table)
            by_sink = {sink: difference for (sink, other), difference in pending.items() if other == table}
            problems = (f"{' and '.join(sink for sink in by_sink if by_sink[sink] == text)}: {text}" for text in sorted(set(by_sink.values())))
            self.report(stage, "\n    ".join(problems), table)
        if not allows_alarms:
            for target, failure in failures.items():
                self.report(stage, f"kafka-lag still fails with {failure}", target)
        print(f"{stage}: {len(expected)} tables, {sum(map(len, expected.values()))} rows, {len(failures)} alarms", flush=True)

    def check_topics(self, stage: str) -> None:
        """Reads all topics, also the aborted transactions."""
        kcat = ["kcat", "-b", os.environ["KAFKA"]]
        topics = [topic["topic"] for topic in json.loads(subprocess.check_output([*kcat, "-LJ"]))["topics"] if not topic["topic"].startswith("__")]
        messages = subprocess.check_output(
            [*kcat, "-eq", "-X", "isolation.level=read_uncommitted", "-X", "auto.offset.reset=earliest", "-f", r"%t %h %k %s\n",
             "-G", f"oracle-{uuid.uuid4()}", *topics], text=True, errors="replace", timeout=PATIENCE_SECONDS)
        assert re.search(r'"secret_\d+":"\*+"', messages), "the topics lack the masked values"
        for topic, table in re.findall(r"(?m)^(\S+) .*?private-(t\d+)-", messages):
            if topic not in self.leaks:
                self.leaks.add(topic)
                self.report(stage, f"a private value is in the topic {topic}", table)

    def repair(self, stage: str) -> None:
        self.write_document()
        subprocess.run(["db-capture", "resnapshot", "--pipeline", "pipeline.yaml", "--stopped"], capture_output=True, check=True)
        self.run(stage)
        self.check(stage, allows_alarms=False)


class History:
    def __init__(self, pipeline: Pipeline, name: str) -> None:
        self.pipeline, self.source = pipeline, pipeline.source
        self.rng = random.Random(f"{SEED} {name}")
        self.completed: set[Form] = set()

    def new_case(self, privacy: str, *forms: Form) -> Case:
        case = Case(len(self.pipeline.cases) + 1, privacy, list(forms))
        self.pipeline.cases[case.number] = case
        return case

    def expand(self, text: str, case: Case, index: int) -> str:
        return text.format(t=case.table, alter=f"ALTER TABLE {case.table}", c=f"c{index}", x=f"{case.table}_x{index}",
                           secret=f"secret_{case.number}", data=self.source.directory / "data")

    def execute(self, step: Step, case: Case, index: int) -> None:
        if isinstance(step, Write):
            write_rows(self.source, self.rng, self.expand(step.table, case, index), step.first_id)
        elif isinstance(step, CancelledDetach):
            assert isinstance(self.source, Postgres)
            self.source.cancel_detach(case.table, self.expand(step.partition, case, index))
        else:
            self.source.query(self.source.as_owner + self.expand(step, case, index))

    def create(self, case: Case) -> None:
        first = case.forms[0]
        parts = ["id int NOT NULL, n int, note text", "{secret} varchar(40)" * case.has_secret,
                 *(self.expand(form.column, case, index) for index, form in enumerate(case.forms)), first.key]
        self.execute(f"CREATE TABLE {{t}} ({', '.join(filter(None, parts))}) {first.options}", case, 0)
        for index, form in enumerate(case.forms):
            for step in form.before:
                self.execute(step, case, index)
        write_rows(self.source, self.rng, case.table)

    def migrate(self, case: Case) -> Iterator[None]:
        """Takes one step at a time. Sometimes no row follows a step, so that only the catalog shows it."""
        write_rows(self.source, self.rng, case.table)
        for index, form in enumerate(case.forms):
            for step in form.steps:
                yield
                self.execute(step, case, index)
                if self.rng.random() < 0.8:
                    write_rows(self.source, self.rng, case.final_table, only_inserts=form.loses_identity)
            self.completed.add(form)

    def interleave(self, cases: list[Case]) -> None:
        running = [self.migrate(case) for case in cases]
        while running:
            chosen = self.rng.choice(running)
            try:
                next(chosen)
            except StopIteration:
                running.remove(chosen)
            if self.pipeline.services:
                self.pipeline.start_ended_services()
                # Spreads the steps over several of the source's looks at the catalog.
                time.sleep(self.rng.uniform(0, 0.3))

    def write(self, stage: str, tables: list[str]) -> None:
        for table in tables:
            try:
                write_rows(self.source, self.rng, table)
            except RefusedError as error:
                self.pipeline.report(stage, f"the source refuses a write: {str(error)[-300:]}", table)

    def start_round(self, name: str, cases: list[Case]) -> None:
        for case in cases:
            self.create(case)
        self.pipeline.write_document()
        self.pipeline.run(f"{name}, first copies")
        self.pipeline.check(f"{name}, first copies", allows_alarms=False)

    def finish_round(self, name: str, cases: list[Case]) -> None:
        for case in cases:
            if case.forms[0].repair:
                self.execute(case.forms[0].repair, case, 0)
        self.pipeline.repair(f"{name}, repaired")
        self.write(name, [case.final_table for case in cases])
        self.pipeline.run(f"{name}, later writes")
        self.pipeline.check(f"{name}, later writes", allows_alarms=False)
        self.pipeline.check_topics(name)
        self.source.drop(self.source.tables())

    def run_round(self, name: str, cases: list[Case], has_services: bool) -> None:
        self.start_round(name, cases)
        with self.pipeline.serving() if has_services else contextlib.nullcontext():
            self.interleave(cases)
            if not has_services:
                self.pipeline.run(f"{name}, migrated")
            self.pipeline.check(f"{name}, migrated{' under services' * has_services}", allows_alarms=True, waits=has_services)
        self.finish_round(name, cases)

    def run_migrations(self) -> None:
        forms, setup = (POSTGRES, POSTGRES_SETUP) if isinstance(self.source, Postgres) else (MARIADB, MARIADB_SETUP)
        self.source.query(self.source.as_owner + setup)
        selected = [form for form in forms.stackable + forms.solitary if re.search(os.environ.get("FORMS", ""), str(form))]
        assert selected, "FORMS selects nothing"
        stackable = [form for form in selected if form in forms.stackable]
        rounds, piles = (1, 0) if os.environ.get("FORMS") else (ROUNDS, PILES)
        deadline = time.monotonic() + 60 * float(os.environ.get("MINUTES", "30" if os.environ.get("SOAK") else "0"))
        numbers = itertools.count(1)
        while True:
            # Each form gets a table of its own, since the snapshot that another one causes would hide a fault.
            cases = [self.new_case("public", form) for form in selected]
            cases += [self.new_case(privacy, form) for form in selected if form.may_expose for privacy in PRIVACIES]
            cases += [self.new_case(self.rng.choice(("public", *PRIVACIES)), *self.rng.sample(stackable, 4)) for _ in range(piles)]
            self.rng.shuffle(cases)
            with_services = self.rng.randrange(max(rounds, 2))
            for index in range(rounds):
                self.run_round(f"round {next(numbers)}", [self.new_case("masked", Form()), *cases[index::rounds]], index == with_services)
            if time.monotonic() > deadline:
                break
        missed = [str(form) for form in selected if form not in self.completed]
        assert not missed, f"these forms have not run: {missed}"
        print(f"{len(selected)} forms on {len(self.pipeline.cases)} tables")
        for form, reason in forms.left_out.items():
            print(f"left out: {form}: {reason}")

    @contextlib.contextmanager
    def rebuilding(self, cases: list[Case]) -> Iterator[None]:
        """Starts the tool for each table, and holds it before the swap, while its shadow table is full."""
        source = self.source
        with contextlib.ExitStack() as hold:
            if isinstance(source, Postgres):
                # pg_repack waits for the transactions that are older than its copy.
                hold.enter_context(source.open_transaction("SELECT 1"))
                commands = [["pg_repack", *source.address, "--no-kill-backend", "--table", case.table] for case in cases]
                held = r"SELECT relname FROM pg_class WHERE relnamespace = 'repack'::regnamespace AND relname ~ '^table_\d+$'"
            else:
                source.query("CREATE DATABASE IF NOT EXISTS control; CREATE OR REPLACE TABLE control.held (pid int)")
                hold.callback(source.query, "DELETE FROM control.held")
                commands = [["pt-online-schema-change", "--no-version-check", "--recursion-method=none", "--execute",
                             f"--plugin={Path(__file__).with_name('hold_before_swap.pl')}", f"--alter={self.expand(str(case.forms[0]), case, 0)}",
                             f"S={source.directory}/s.sock,u=root,D=shop,t={case.table}"] for case in cases]
                held = "SELECT pid FROM control.held"
            tools = []
            for command in commands:
                tools.append(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True))
                wait_until(lambda: len(source.query(held)) == len(tools) or tools[-1].poll() is not None, command[0])
            assert all(tool.poll() is None for tool in tools), [tool.communicate()[0] for tool in tools if tool.poll() is not None]
            yield
        for tool in tools:
            output = tool.communicate(timeout=PATIENCE_SECONDS)[0]
            assert tool.returncode == 0, output

    def run_rebuilds(self) -> None:
        forms = [Form("(pg_repack)")] if isinstance(self.source, Postgres) else [Form("ADD {c} int DEFAULT 7"), Form("DROP {c}", column="{c} int")]
        for has_services in (False, True):
            name = "rebuild under services" if has_services else "rebuild"
            cases = [self.new_case(privacy, form) for form in forms for privacy in ("public", *PRIVACIES)]
            self.start_round(name, cases)

            def write_and_check(stage: str, has_services: bool = has_services) -> None:
                self.write(stage, self.source.tables())
                if not has_services:
                    self.pipeline.run(stage)
                self.pipeline.check(stage, allows_alarms=True, waits=has_services)

            with contextlib.ExitStack() as services:
                with self.rebuilding(cases):
                    # A source lists the tables when it starts, so it is sure to see the shadows.
                    if has_services:
                        services.enter_context(self.pipeline.serving())
                    write_and_check(f"{name}, before the swap")
                    write_and_check(f"{name}, still before the swap")
                write_and_check(f"{name}, after the swap")
            self.finish_round(name, cases)


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("source", type=lambda path: Path(path).resolve())
    parser.add_argument("warehouse", type=lambda path: Path(path).resolve())
    parser.add_argument("verb", choices=["prepare", "migrations", "rebuild", "create", "write", "serve", "check", "repair"])
    parser.add_argument("name", nargs="?", default="")
    parser.add_argument("--wait", action="store_true", help="services are running; otherwise the steps are run first")
    parser.add_argument("--allow-outage", action="store_true", help="a failure of the whole source counts for each table")
    args = parser.parse_args()
    source = Mariadb(args.source) if (args.source / "flags").exists() else Postgres(args.source)
    pipeline = Pipeline(source, Postgres(args.warehouse, "warehouse"))
    history = History(pipeline, args.name)
    match args.verb:
        case "prepare":
            source.query(source.as_owner + "CREATE TABLE permanent (id int PRIMARY KEY)")
        case "migrations":
            history.run_migrations()
        case "rebuild":
            history.run_rebuilds()
        case "create":
            history.start_round("start", [history.new_case(privacy, Form()) for privacy in ("public", "public", *PRIVACIES)])
        case "write":
            history.write(args.name, source.tables())
        case "serve":
            while True:
                pipeline.start_ended_services()
                time.sleep(2)
        case "check":
            if not args.wait:
                pipeline.run(args.name)
            pipeline.check(args.name, allows_alarms=True, waits=args.wait, allows_outage=args.allow_outage)
        case "repair":
            pipeline.repair(f"{args.name}, repaired")
            pipeline.check_topics(args.name)
    if pipeline.faults:
        sys.exit(f"{len(pipeline.faults)} faults with SEED={SEED}")


main()
