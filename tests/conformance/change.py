"""The laws of commands that change a target, and the plug-in through which they see a command."""

import json
import os
from abc import abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from random import Random
from typing import Any, ClassVar

from .plugin import Plugin, require
from .process import Result, run, trace_steps

Document = Any
# Flat, so that a difference names a field: {"host cp1/snmp version": 3}.
State = Mapping[str, Any]


def changed_keys(a: State, b: State) -> list[str]:
    return sorted(key for key in {*a, *b} if key not in a or key not in b or a[key] != b[key])


def require_equal(got: State, want: State, message: str) -> None:
    lines = [f"\n  {key}: got {got.get(key, 'nothing')!r:.600}, want {want.get(key, 'nothing')!r:.600}" for key in changed_keys(got, want)]
    require(not lines, message + "".join(lines[:10]))


def flatten(value: Any, prefix: str = "") -> dict[str, Any]:
    """Turns nested maps into a state whose keys are paths."""
    if not isinstance(value, Mapping) or not value:
        return {prefix: value} if prefix else {}
    return {key: leaf for name, item in value.items() for key, leaf in flatten(item, f"{prefix}/{name}" if prefix else name).items()}


class ChangeCommand(Plugin):
    """A generator of documents and a target. State is read from the target itself, never through the command."""

    laws = ("convergence", "no_silent_difference", "ownership", "other_owner", "undo_target", "interruption")
    # The subcommands that exist.
    verbs: ClassVar[tuple[str, ...]] = ("check", "plan", "apply", "undo")
    # Kills in each example of `interruption`, spread over the steps of an apply; SOAK=1 kills at every step.
    kills: ClassVar[int] = 4

    @abstractmethod
    def generate(self, rng: Random) -> Document:
        """Returns a document that changes a clean target, with a random selection of all optional settings."""

    @abstractmethod
    def omit(self, rng: Random, document: Document) -> Document:
        """Returns a copy without some of the document's settings or objects."""

    @abstractmethod
    def reset(self) -> None:
        """Makes the target clean, and deletes the journal."""

    @abstractmethod
    def argv(self, verb: str, document: Document) -> Sequence[str | Path]:
        """Writes the document to a file and returns the command line; undo gets the last document applied."""

    @abstractmethod
    def managed_state(self) -> State:
        """Reads all that the command manages, as it is in effect, without IDs and times that the server assigns."""

    @abstractmethod
    def drift(self, rng: Random, document: Document) -> None:
        """Changes something that the applied document manages, as an administrator would by hand."""

    @abstractmethod
    def add_foreign(self, rng: Random) -> None:
        """Adds objects and files of other users, and foreign fields or lines within the managed ones."""

    @abstractmethod
    def foreign_state(self) -> State:
        """Reads what `add_foreign` may add."""

    def apply_as_other_owner(self, document: Document) -> None:
        """Creates objects with the document's names and other content, owned by another cluster or document."""
        raise NotImplementedError

    def switch_to_copy(self, document: Document) -> None:
        """Points the command and the readers, until `reset`, at another target with the same content. The journal stays."""
        raise NotImplementedError

    def downgrade_journal(self) -> None:
        """Removes the target from the journal. The default edits `journal.json` in the work directory."""
        path = self.work / "journal.json"
        journal = json.loads(path.read_text())
        del journal["target"]
        for operation in journal["moves"]:
            operation.pop("read_back", None)
        path.write_text(json.dumps(journal))

    def is_reachable(self, old: Document, new: Document) -> bool:
        """False if the server cannot go from one to the other, as with fewer partitions; a finding is then required."""
        return True

    def is_in_plan(self, key: str, plan: Result) -> bool:
        """Whether the plan shows this key of the managed state; by default, its last path segment."""
        return key.rsplit("/", 1)[-1] in plan.stdout

    def invoke(self, verb: str, document: Document, prefix: Iterable[str] = ()) -> Result:
        return run([*prefix, *self.argv(verb, document)], cwd=self.work, env=self.env)

    def expect(self, statuses: Iterable[int], verb: str, document: Document, message: str = "unexpected status") -> Result:
        result = self.invoke(verb, document)
        require(result.status in statuses, f"{message}{result}")
        return result

    def _state_after_clean_apply(self, document: Document) -> State:
        self.reset()
        self.expect([0], "apply", document)
        return self.managed_state()

    def _expect_from_checks(self, statuses: Sequence[int], document: Document, message: str) -> None:
        for verb in ("check", "plan"):
            if verb in self.verbs:
                self.expect(statuses, verb, document, message)

    def _apply_as_planned(self, document: Document) -> Result:
        """Applies, and requires that the plan changed nothing and showed all that apply changed."""
        before = self.managed_state()
        if "plan" not in self.verbs:
            return self.invoke("apply", document)
        plan = self.expect([0, 1], "plan", document)
        require_equal(self.managed_state(), before, "plan changed the target")
        applied = self.invoke("apply", document)
        written = changed_keys(before, self.managed_state())
        require(not written or plan.status == 1, f"plan found nothing to do, but apply changed {written}{plan}")
        hidden = [key for key in written if not self.is_in_plan(key, plan)]
        require(not hidden, f"apply changed what the plan does not show: {hidden}{plan}")
        return applied

    def convergence(self, rng: Random) -> None:
        """`apply A; apply B` equals `apply B` on a clean target, also if B omits what A had."""
        first = self.generate(rng)
        for second in (self.omit(rng, first), self.generate(rng)):
            want = self._state_after_clean_apply(second)
            if self._state_after_clean_apply(first) != want:
                self._expect_from_checks([1], second, "the target has the earlier document's state, and passes")
            applied = self._apply_as_planned(second)
            if not self.is_reachable(first, second):
                require(applied.status == 1 and applied.failures(), f"an impossible change is not a finding{applied}")
                self._expect_from_checks([1], second, "an impossible change passes")
                continue
            require(applied.status == 0, f"the second apply failed{applied}")
            require_equal(self.managed_state(), want, f"the earlier document left traces{applied}")
            self._expect_from_checks([0], second, "the target was just applied, and does not pass")
            repeated = self.expect([0], "apply", second)
            require(not repeated.records("change"), f"a repeated apply reports changes{repeated}")
            require_equal(self.managed_state(), want, "a repeated apply changed the target")

    def no_silent_difference(self, rng: Random) -> None:
        """After an edit by hand, check fails, and apply either repairs it or reports it with status 1."""
        document = self.generate(rng)
        want = self._state_after_clean_apply(document)
        self.drift(rng, document)
        drifted = changed_keys(self.managed_state(), want)
        require(drifted, "the plug-in's drift changed no managed state")
        self._expect_from_checks([1], document, f"an edit of {drifted} goes unnoticed")
        applied = self._apply_as_planned(document)
        if applied.status == 0:
            require_equal(self.managed_state(), want, f"apply succeeded and left a difference{applied}")
        else:
            require(applied.status == 1 and applied.failures(), f"apply does not say what is left{applied}")
            self._expect_from_checks([1], document, "apply left a difference, which passes")

    def ownership(self, rng: Random) -> None:
        """Foreign objects, fields and files survive apply and undo, whether they came before or after the apply."""
        first = self.generate(rng)
        second = rng.choice([self.omit(rng, first), self.generate(rng)])
        self._state_after_clean_apply(first)
        self.add_foreign(rng)
        foreign, before = self.foreign_state(), self.managed_state()
        require(foreign, "the plug-in added nothing foreign")
        applied = self._apply_as_planned(second)
        require(applied.status in (0, 1), f"foreign content broke apply{applied}")
        require_equal(self.foreign_state(), foreign, f"apply changed foreign content{applied}")
        if "undo" not in self.verbs:
            return
        if self.managed_state() != before:
            undone = self.expect([0], "undo", second)
            require_equal(self.managed_state(), before, f"undo did not restore the target{undone}")
            require_equal(self.foreign_state(), foreign, f"undo changed foreign content{undone}")

        self._state_after_clean_apply(first)
        self.add_foreign(rng)
        foreign = self.foreign_state()
        undone = self.expect([0, 1], "undo", first)
        require_equal(self.foreign_state(), foreign, f"undo destroyed what was added after the apply{undone}")

    def other_owner(self, rng: Random) -> None:
        """An object of another cluster or document is refused, not taken over."""
        document = self.generate(rng)
        self.reset()
        self.apply_as_other_owner(document)
        other_state = self.managed_state()
        require(other_state, "the plug-in's other owner created nothing")
        self._expect_from_checks([1, 2], document, "another owner's objects pass")
        applied = self.expect([1, 2], "apply", document, "another owner's objects are not refused")
        after = self.managed_state()
        require_equal({key: after[key] for key in other_state if key in after}, other_state, f"another owner's objects changed{applied}")

    def undo_target(self, rng: Random) -> None:
        """undo refuses a copy of its target, and still works with a journal that names no target."""
        document = self.generate(rng)
        self._state_after_clean_apply(document)
        self.switch_to_copy(document)
        copy = self.managed_state()
        refused = self.expect([1], "undo", document, "undo does not refuse another target")
        require_equal(self.managed_state(), copy, f"undo changed another target{refused}")

        self.reset()
        clean = self.managed_state()
        self.expect([0], "apply", document)
        self.downgrade_journal()
        undone = self.expect([0], "undo", document, "an old journal does not open")
        require_equal(self.managed_state(), clean, f"undo with an old journal did not restore the target{undone}")

    def interruption(self, rng: Random) -> None:
        """After SIGKILL at any step, nothing half done passes, and the next apply finishes or reports."""
        second = self.generate(rng)
        first = rng.choice([None, self.generate(rng)])

        def prepare() -> State:
            self.reset()
            if first is not None and self.is_reachable(first, second):
                self.expect([0], "apply", first)
            return self.managed_state()

        while True:
            before = prepare()
            with trace_steps() as (prefix, steps):
                traced = self.invoke("apply", second, prefix)
            require(traced.status == 0, f"unexpected status{traced}")
            want = self.managed_state()
            if first is None or want != before:
                break
            # Both documents give the same state, so there would be nothing to interrupt.
            first = None
        if len(steps) > self.kills and not os.environ.get("SOAK"):
            # One step from each of `kills` equal parts of the run.
            steps = [steps[int((part + rng.random()) * len(steps) / self.kills)] for part in range(self.kills)]
        killed = 0
        for step in steps:
            before = prepare()
            killed += self.invoke("apply", second, step.killing_prefix()).was_killed
            if self.managed_state() != want:
                self._expect_from_checks([1], second, f"killed at {step}, a half-done change passes")
            resumed = self.invoke("apply", second)
            if resumed.status != 0:
                require(resumed.status == 1 and resumed.failures(), f"killed at {step}, the next apply neither finishes nor reports{resumed}")
                continue
            require_equal(self.managed_state(), want, f"killed at {step}, the next apply left it half done{resumed}")
            if "undo" in self.verbs and before != want:
                undone = self.expect([0], "undo", second, f"killed at {step} and resumed, undo fails")
                require_equal(self.managed_state(), before, f"killed at {step} and resumed, undo restores only a part{undone}")
        require(killed, "no run was killed")
