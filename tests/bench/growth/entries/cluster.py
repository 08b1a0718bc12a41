"""The cluster's single commands."""

from ..entry import entry
from ..trial import Trial
from .documents import platform


@entry("inventory", "list the hosts of the document", size=50, unit="hosts")
def inventory_nodes(trial: Trial) -> None:
    document = trial.write_json("platform.yaml", platform(trial, trial.size))
    output = trial.measure(["inventory", "nodes", document])
    trial.expect(len(output.records()), trial.size, "hosts")
