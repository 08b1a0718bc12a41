import json
import os

from conformance import run
from conformance.process import with_file_limit

from ._streaming import _Streaming, new_topic, output, produce

READ = """import json, sys
from pyiceberg.table import StaticTable
print(json.dumps(StaticTable.from_metadata(sys.argv[1]).scan().to_arrow()["name"].to_pylist()))"""


class _Lake(_Streaming):
    examples = 1
    failures = ("full-lake",)

    def run_once(self, failure):
        return run(with_file_limit(50, self.argv()) if failure else self.argv(), cwd=self.work)

    def destination(self):
        versions = self.work.glob("lake/*/metadata/v*.metadata.json")
        newest = max(versions, key=lambda path: int(path.name[1:].split(".")[0]), default=None)
        return json.loads(output(os.environ["PYICEBERG"], "-c", READ, newest)) if newest else []


class GrowingFile(_Lake):
    laws = (*_Streaming.laws, "other_source")

    def reset(self):
        super().reset()
        self.append("rows", [])

    def add_input(self, rng):
        names = self.new_names(rng)
        self.append("rows", [{"name": name, "shop": rng.choice("ab")} for name in names])
        return names

    def switch_source(self, rng):
        rows = self.work / "rows"
        rows.write_text(rows.read_text().replace("item", "meti"))

    def argv(self):
        return ["lake-sink", "--lake", "file:lake", "--partition", "shop", "--in", "rows"]


class Topic(_Lake):
    def reset(self):
        super().reset()
        self.topic = new_topic()

    def add_input(self, rng):
        names = self.new_names(rng)
        produce(self.topic, names)
        return names

    def argv(self):
        return ["lake-sink", "--lake", "file:lake", "--brokers", os.environ["KAFKA"], "--in", f"topic:{self.topic}", "--until", "end"]
