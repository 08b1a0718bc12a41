import json

from conformance import ScheduledCommand, require, run
from conformance.process import Step


class VulndbBuild(ScheduledCommand):
    """An item is an advisory; it is delivered when a scan with the database first finds it."""

    failures = ("broken-entry", "cut-download", "killed")
    examples = 2

    def reset(self):
        (self.work / "db").unlink(missing_ok=True)
        package = {"type": "library", "name": "app", "version": "1.0.0", "purl": "pkg:npm/app@1.0.0"}
        (self.work / "sbom.json").write_text(json.dumps({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": [package]}))
        self.ids = [f"OLD-{number}" for number in range(40)]
        self.found = set(self.ids)
        require(self.run_once(None).status == 0, "the first build failed")

    def add_input(self, rng):
        added = [f"NEW-{len(self.ids) + number}" for number in range(rng.randint(1, 3))]
        self.ids += added
        self.kill_step = rng.choice([Step("fsync", 1), Step("write", 1), Step("?rename,renameat,renameat2", 1)])
        return added

    def argv(self):
        return [self.command, "-o", "db", "--osv", "feed.ndjson", "--as-of", "2026-06-01"]

    def run_once(self, failure):
        affected = [{"package": {"ecosystem": "npm", "name": "app"}, "versions": ["1.0.0"]}]
        lines = [json.dumps({"id": name, "affected": affected}) for name in self.ids]
        lines = {"broken-entry": [*lines, '{"id":'], "cut-download": lines[:20]}.get(failure, lines)
        (self.work / "feed.ndjson").write_text("\n".join(lines))
        return run([*(self.kill_step.killing_prefix() if failure == "killed" else []), *self.argv()], cwd=self.work)

    def delivered(self, result):
        scan = run(["img-scan", "--db", "db", "--sbom", "sbom.json", "--at", "2026-06-02T00:00:00Z"], cwd=self.work)
        require(scan.status == 0, f"the database is unusable{result}{scan}")
        found = [finding["check"] for finding in scan.records("finding")]
        require(self.found <= set(found), f"advisories were lost: {self.found - set(found)}{result}")
        new = [name for name in found if name not in self.found]
        self.found.update(new)
        return new
