import shutil
from types import MappingProxyType

import yaml

from conformance import ChangeCommand

from . import _charts


class HelmBump(ChangeCommand):
    verbs = ("plan", "apply")
    examples = 5
    exempt = MappingProxyType({
        "other_owner": "a values file has no owner: the user names each value",
        "undo_target": "there is no undo: Git has the history",
    })

    def generate(self, rng):
        return _charts.generate_options(rng)

    def omit(self, rng, document):
        """The options are edits, so a value that they omit stays, as `ownership` checks. This sets one in another way."""
        return [["--set", f"api.image.tag=3.{rng.randint(0, 9)}.0"], *document[1:]]

    def reset(self):
        shutil.rmtree(self.work)
        self.work.mkdir()
        (self.work / "values.yaml").write_text(_charts.VALUES)
        (self.work / "Chart.yaml").write_text(_charts.CHART)

    def read(self, name):
        return (self.work / name).read_text()

    def argv(self, verb, document):
        return _charts.bump_argv(verb, document)

    def managed_state(self):
        return _charts.managed_values(self.read)

    def drift(self, rng, document):
        (self.work / "values.yaml").write_text(_charts.with_other_replicas(self.read("values.yaml")))

    def add_foreign(self, rng):
        (self.work / "values.yaml").write_text(_charts.with_foreign_lines(rng, self.read("values.yaml")))

    def foreign_state(self):
        return _charts.foreign_lines(self.read)


class HelmBumpWithChartVersion(HelmBump):
    """The version counts the releases, so it depends on the history; a killed run must raise it exactly once."""

    laws = ("interruption",)
    kills = 30

    def generate(self, rng):
        return [*_charts.generate_options(rng)[: rng.choice([5, 6])], ["--bump", rng.choice(["patch", "minor", "major"])]]

    def managed_state(self):
        return super().managed_state() | {"version": yaml.safe_load(self.read("Chart.yaml"))["version"]}
