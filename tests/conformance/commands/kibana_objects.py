"""Needs KIBANA, the URL of tests/standins/kibana.py, and admin's PASSWORD."""

import copy
import json
import os
import re

from conformance import ChangeCommand, flatten, require, run

from ._json_api import JsonApi

TYPES = ["index-pattern", "search", "visualization", "dashboard", "lens"]
SPACES = ("default", "team", "other")


def decoded(value):
    """Parses the JSON that attributes hold as text."""
    if isinstance(value, dict):
        return {key: decoded(item) for key, item in value.items()}
    return json.loads(value) if isinstance(value, str) and value.startswith(("{", "[")) else value


class _Kibana(ChangeCommand):
    kills = 3
    # Attributes that users may add to managed objects.
    users_attributes = ("fieldFormatMap",)

    def __init__(self, command, work):
        super().__init__(command, work)
        self.api = JsonApi(os.environ["KIBANA"], "admin", os.environ["PASSWORD"], {"kbn-xsrf": "true"})
        self.space = "team"

    def objects(self, space):
        text = self.api.send("POST", f"/s/{space}/api/saved_objects/_export", json.dumps({"type": TYPES, "excludeExportDetails": True}))
        return [json.loads(line) for line in text.splitlines()]

    def import_objects(self, space, objects):
        lines = "\n".join(map(json.dumps, objects))
        form = f'--b\r\ncontent-disposition: form-data; name="file"; filename="o.ndjson"\r\n\r\n{lines}\r\n--b--\r\n'
        report = self.api.send("POST", f"/s/{space}/api/saved_objects/_import?overwrite=true", form, "multipart/form-data; boundary=b")
        assert json.loads(report)["success"], report

    def edit(self, saved, method, attributes=None):
        self.api.call(method, f"/s/{self.space}/api/saved_objects/{saved['type']}/{saved['id']}", attributes and {"attributes": attributes})

    def reset(self):
        for self.space in SPACES:
            for saved in self.objects(self.space):
                self.edit(saved, "DELETE")
        self.space = "team"
        (self.work / "journal.json").unlink(missing_ok=True)

    def command_line(self, verb, text, *options):
        (self.work / "input").write_text(text)
        server = ["--url", self.api.url, "--space", self.space, "--user", "admin", "--password", "env:PASSWORD"]
        journal = ["--journal", "journal.json"] if verb in ("apply", "undo") else []
        return [self.command, verb, *server, *journal, *([] if verb == "undo" else [*options, "input"])]

    def managed(self):
        return [saved for saved in self.objects(self.space) if not saved["id"].startswith("user-")]

    def managed_state(self):
        state = {}
        for saved in self.managed():
            attributes = {key: value for key, value in decoded(saved["attributes"]).items() if key not in self.users_attributes}
            state |= flatten(attributes | {"references": saved["references"]}, f"{saved['type']}/{saved['id']}")
        return state

    def foreign_state(self):
        state = {f"{space}/{saved['id']}": saved for space in SPACES for saved in self.objects(space) if saved["id"].startswith("user-") or space != self.space}
        views = [saved for saved in self.managed() if "fieldFormatMap" in saved["attributes"]]
        return state | {saved["id"]: saved["attributes"]["fieldFormatMap"] for saved in views}

    def is_in_plan(self, key, plan):
        """The server adds attributes as it migrates an object, so this looks for the object."""
        return any(key.startswith(change["target"] + "/") for change in plan.records("change"))

    def drift(self, rng, document):
        saved = rng.choice(self.managed())
        if rng.random() < 0.3:
            self.edit(saved, "DELETE")
        else:
            self.edit(saved, "PUT", {"title": "by hand"})

    def add_foreign(self, rng):
        """A format in the data view, a copy of everything in another space, and dashboards that a user saved as new."""
        managed = self.managed()
        self.import_objects("other", managed)
        for number, saved in enumerate(managed):
            if saved["type"] == "index-pattern":
                self.edit(saved, "PUT", {"fieldFormatMap": '{"bytes":{"id":"bytes"}}'})
            elif saved["type"] == "dashboard":
                attributes = saved["attributes"] | {"title": "Mine", "panelsJSON": "[]"}
                self.import_objects(self.space, [saved | {"id": f"user-{number}", "attributes": attributes, "references": []}])

    def switch_to_copy(self, document):
        objects = self.managed()
        for saved in objects:
            self.edit(saved, "DELETE")
        self.space = "other"
        self.import_objects(self.space, objects)


class Document(_Kibana):
    def generate(self, rng):
        def some(**settings):
            return {key: value for key, value in settings.items() if rng.random() < 0.7}

        def panels():
            charts = [
                {"title": "Events", "show": "count"} | some(by="log.level"),
                {"title": "Pages", "show": "top", "by": "url.original"} | some(size=rng.randint(3, 9)),
                {"title": "Total", "show": "number"},
            ]
            charts = [chart | some(query=f"status:{rng.randint(200, 599)}", measure="max(app.ms)", width="third") for chart in charts]
            return rng.sample([*charts, {"show": "lines", "search": "errors"}], rng.randint(2, 4))

        dashboards = {name: {"title": name, "panels": panels()} | some(about="For on-call.", since="90m") for name in rng.sample("abc", 2)}
        search = {"title": "Errors"} | some(query="log.level:error", columns=["host.name", "message"])
        return {"version": 1, "name": "shop", "views": {"logs": "logs-*"}, "searches": {"errors": search}, "dashboards": dashboards}

    def omit(self, rng, document):
        def thinned(settings):
            required = ("title", "show", "search", "panels", "by" if settings.get("show") == "top" else "")
            return {key: value for key, value in settings.items() if key in required or rng.random() < 0.5}

        dashboards = list(document["dashboards"].items())[:rng.randint(1, 2)]
        dashboards = {name: thinned(one) | {"panels": [thinned(panel) for panel in one["panels"][1:]]} for name, one in dashboards}
        return document | {"searches": {"errors": thinned(document["searches"]["errors"])}, "dashboards": dashboards}

    def argv(self, verb, document):
        return self.command_line(verb, json.dumps(document), "--prune")

    def apply_as_other_owner(self, document):
        """Edited copies of the document's objects, which are kept as an export."""
        self.argv("apply", document)
        rendered = self.output_of([self.command, "render", "--space", self.space, "input"])
        edited = re.sub(r'"attributes":\{"title":"(?!logs-)', '"attributes":{"title":"Their ', rendered)
        self.output_of(self.command_line("apply", edited))

    def output_of(self, argv):
        result = run(argv, cwd=self.work)
        require(result.status == 0, f"unexpected status{result}")
        return result.stdout


class Export(_Kibana):
    """A file of saved objects as Kibana 8 exports them. It cannot prune, so every file has the same objects."""

    def generate(self, rng):
        def some(**attributes):
            return {key: value for key, value in attributes.items() if rng.random() < 0.7}

        def saved(kind, name, version, attributes, references):
            return {"type": kind, "id": name, "attributes": attributes, "references": references, "typeMigrationVersion": version}

        view = saved("index-pattern", "view", "8.0.0", {"title": "logs-*"}, [])
        layer = {"name": "layer", "type": "index-pattern", "id": "view"}
        lenses = [
            saved("lens", name, "10.1.0", {"title": name, "state": {"shape": "pie"} | some(limit=rng.randint(1, 9), query={"query": "a"})}, [layer])
            for name in ("left", "right")
        ]
        panels = [{"panelIndex": name, "type": "lens", "panelRefName": f"panel_{name}", "embeddableConfig": {"enhancements": {}} | some(title="Shown")}
                  for name in rng.sample(["left", "right"], 2)]
        attributes = {"title": "Stock", "panelsJSON": json.dumps(panels)} | some(timeRestore=True, timeFrom="now-2h", optionsJSON='{"useMargins":false}')
        references = [{"name": f"{panel['panelIndex']}:{panel['panelRefName']}", "type": "lens", "id": panel["panelIndex"]} for panel in panels]
        return [saved("dashboard", "stock", "10.2.0", attributes, references), view, *lenses]

    def omit(self, rng, document):
        dashboard, _, *lenses = document = copy.deepcopy(document)
        attributes, panels = dashboard["attributes"], json.loads(dashboard["attributes"]["panelsJSON"])
        if rng.random() < 0.3:
            del panels[-1], dashboard["references"][-1]
        for holder, keys in [(attributes, ["timeRestore", "timeFrom", "optionsJSON"]), (panels[0]["embeddableConfig"], ["title"]),
                             *((lens["attributes"]["state"], ["limit", "query"]) for lens in lenses)]:
            holder.pop(rng.choice(keys), None)
        attributes["panelsJSON"] = json.dumps(panels)
        return document

    def argv(self, verb, document):
        return self.command_line(verb, "\n".join(map(json.dumps, document)))

    def apply_as_other_owner(self, document):
        """The originals are in the default space, and the team has changed its copies of them."""
        self.import_objects("default", document)
        self.import_objects(self.space, [saved | {"attributes": saved["attributes"] | {"title": "The team's"}} for saved in document])
