"""Mock of Kibana 8 and OpenSearch Dashboards 2, which no package registry has: kibana.py PORT kibana|osd [FAULT=VALUE…]

Stores and validates saved objects according to:
    elastic.co/docs/api/doc/kibana: Saved objects, Spaces
    elastic.co/guide/en/kibana/8.17/saved-objects-api-import.html, -export.html, -delete.html, -update.html
    docs.opensearch.org: Dashboards, Saved objects
    github.com/elastic/kibana and opensearch-project/OpenSearch-Dashboards: test/api_integration/apis/saved_objects

- A write without the XSRF header gets 400; an object from a newer version gets 422 (Kibana) or 400.
- An import with errors returns 200. If any error is resolvable, nothing is written, although `successResults`
  lists the other objects.
- An ID that exists in another space is imported as a copy with a new ID and the original's as `originId`. Kibana
  matches an imported object with an existing one of the same origin, and points references at that one.
- OpenSearch Dashboards has tenants, selected by a header, instead of spaces.
- Imported objects are migrated, so an export has other reference names and more fields.

Faults: with `migrating=N` the first N requests get 503; with `taken=ID` another client writes that object concurrently
(a conflict in `errors`). The users are admin and the read-only reader; their password is $PASSWORD.
"""

import base64
import datetime
import email.parser
import email.policy
import http
import json
import os
import re
import sys
import urllib.parse
import uuid

import http_stub

PORT, KIND = int(sys.argv[1]), sys.argv[2]
FAULTS = dict(arg.split("=", 1) for arg in sys.argv[3:])
NAME, XSRF, VERSION = {
    "kibana": ("Kibana", "kbn-xsrf", "8.17.0"),
    "osd": ("OpenSearch Dashboards", "osd-xsrf", "2.19.0"),
}[KIND]
LOGINS = {"Basic " + base64.b64encode(f"{user}:{os.environ['PASSWORD']}".encode()).decode(): user for user in ("admin", "reader")}
# The latest migration version of each type. Kibana 8 numbers model versions 10.N, alongside its older versions.
TYPE_VERSIONS = {
    "kibana": {"index-pattern": "8.0.0", "search": "10.5.0", "visualization": "8.5.0", "dashboard": "10.2.0", "lens": "10.1.0"},
    "osd": {"index-pattern": "7.6.0", "search": "7.9.3", "visualization": "7.10.0", "dashboard": "7.9.3"},
}[KIND]
# The attributes that Kibana's schemas allow; any other is an error.
ALLOWED_ATTRIBUTES = {
    "index-pattern": "title timeFieldName name fields fieldAttrs fieldFormatMap runtimeFieldMap sourceFilters type typeMeta allowNoIndex allowHidden",
    "search": "title description columns sort grid hideChart isTextBasedQuery kibanaSavedObjectMeta hits version",
    "visualization": "title description version kibanaSavedObjectMeta uiStateJSON visState savedSearchRefName",
    "dashboard": "title description kibanaSavedObjectMeta timeRestore timeFrom timeTo refreshInterval controlGroupInput panelsJSON optionsJSON hits version",
}
SPACES: dict[str, dict[tuple[str, str], dict]] = {}


def is_newer(left: str, right: str) -> bool:
    return [int(part) for part in left.split(".")] > [int(part) for part in right.split(".")]


def search_terms(value: object) -> set[str]:
    return set(re.findall(r"\w+", json.dumps(value).lower()))


def version_error(saved_object: dict) -> str | None:
    kind, latest = saved_object["type"], TYPE_VERSIONS.get(saved_object["type"], "0")
    version = saved_object.get("typeMigrationVersion") or saved_object.get("migrationVersion", {}).get(kind) or "0"
    if is_newer(version, latest):
        return f'Document "{saved_object["id"]}" belongs to a more recent version of {NAME} [{version}] when the last known version is [{latest}].'
    return None


def schema_error(saved_object: dict) -> str | None:
    """Returns the first violation of the schema of the object's type, if any."""
    attributes = saved_object["attributes"]
    if not isinstance(attributes.get("title"), str):
        return "[attributes.title]: expected value of type [string]"
    for name in ("visState", "uiStateJSON", "panelsJSON", "optionsJSON"):
        if name in attributes and not (isinstance(attributes[name], str) and json.loads(attributes[name]) is not None):
            return f"[attributes.{name}]: expected value of type [string]"
    allowed = ALLOWED_ATTRIBUTES.get(saved_object["type"], "").split() if KIND == "kibana" else []
    unknown = [name for name in attributes if allowed and name not in allowed]
    return f"[attributes.{unknown[0]}]: definition for this key is missing" if unknown else None


def migrate(saved_object: dict) -> dict:
    """Returns the object as it is stored: migrated to the latest version, with defaults added."""
    stored = {name: value for name, value in saved_object.items() if name != "version"}
    if KIND == "osd":
        return stored
    stored.pop("migrationVersion", None)
    attributes, references = dict(stored["attributes"]), [dict(reference) for reference in stored.get("references", [])]
    if "panelsJSON" in attributes:
        panels = json.loads(attributes["panelsJSON"])
        for panel in panels:
            panel_index, old = panel["panelIndex"], panel.get("panelRefName", "")
            panel["embeddableConfig"] = {"enhancements": {}} | panel.get("embeddableConfig", {})
            for reference in references:
                if old and reference["name"] in (old, f"{panel_index}:{old}"):
                    reference["name"], panel["type"], panel["panelRefName"] = f"{panel_index}:panel_{panel_index}", reference["type"], f"panel_{panel_index}"
        attributes["panelsJSON"] = json.dumps(panels, separators=(",", ":"))
    if "visState" in attributes:
        state = json.loads(attributes["visState"])
        state["params"] |= {"isVislibVis": True, "palette": {"type": "palette", "name": "kibana_palette"}} if state["type"] == "histogram" else {}
        state["params"] |= {"showToolbar": True} if state["type"] == "table" else {}
        attributes["visState"] = json.dumps(state, separators=(",", ":"))
    if stored["type"] == "search":
        attributes = {"grid": {}, "hideChart": False, "isTextBasedQuery": False} | attributes
    metadata = {"coreMigrationVersion": "8.8.0", "typeMigrationVersion": TYPE_VERSIONS[stored["type"]], "managed": stored.get("managed", False)}
    return stored | {"attributes": attributes, "references": references} | metadata


def find_by_origin(objects: dict, kind: str, origin: str, imported: set) -> str | None:
    """Returns the ID of the existing object that Kibana matches with this origin, if any."""
    matching_ids = (key[1] for key, saved_object in objects.items() if key[0] == kind and key not in imported and origin in (key[1], saved_object.get("originId")))
    return next(matching_ids, None) if KIND == "kibana" else None


class Handler(http_stub.Handler):
    content_type = "application/json; charset=utf-8"

    def respond_error(self, status: int, message: str, extra: dict | None = None) -> None:
        error = http.HTTPStatus(status).phrase
        self.respond(status, json.dumps({"statusCode": status, "error": error, "message": message} | (extra or {})).encode())

    def handle_request(self) -> None:
        body = self.read_body()
        if int(FAULTS.get("migrating", 0)) > 0:
            FAULTS["migrating"] = str(int(FAULTS["migrating"]) - 1)
            self.respond(503, f"{NAME} server is not ready yet".encode(), {"content-type": "text/plain; charset=utf-8"})
            return
        if self.command != "GET" and not self.headers[XSRF]:
            self.respond_error(400, f"Request must contain a {XSRF} header.")
            return
        user = LOGINS.get(self.headers["authorization"] or "")
        if not user:
            self.respond_error(401, "Unauthorized")
            return
        url = urllib.parse.urlsplit(self.path)
        space, path = re.fullmatch(r"(?:/s/([^/]+))?/api/(.*)", url.path).groups()
        objects = SPACES.setdefault((space if KIND == "kibana" else self.headers["securitytenant"]) or "default", {})
        query = dict(urllib.parse.parse_qsl(url.query))
        match self.command, path:
            case "GET", "status":
                self.respond(200, json.dumps({"name": "here", "version": {"number": VERSION}}).encode())
            case "POST", "saved_objects/_export":
                self.export(objects, json.loads(body))
            case "POST", "saved_objects/_import" if user == "reader":
                self.respond_error(403, "Unable to bulk_create dashboard,index-pattern,search,visualization")
            case "POST", "saved_objects/_import":
                self.import_objects(objects, query.get("overwrite") == "true", body)
            case (("PUT" | "DELETE"), _):
                self.update_or_delete(objects, tuple(urllib.parse.unquote(part) for part in path.split("/")[1:]), body)
            case _:
                self.respond_error(404, "Not Found")

    def update_or_delete(self, objects: dict, key: tuple, body: bytes) -> None:
        if key not in objects:
            self.respond_error(404, f"Saved object [{'/'.join(key)}] not found")
        elif self.command == "DELETE":
            del objects[key]
            self.respond(200, b"{}")
        else:
            # Attributes in the request replace the stored ones.
            objects[key]["attributes"] |= json.loads(body)["attributes"]
            self.touch(objects[key])
            self.respond(200, json.dumps(objects[key]).encode())

    @staticmethod
    def touch(saved_object: dict) -> None:
        saved_object |= {"updated_at": datetime.datetime.now(datetime.UTC).isoformat(), "version": base64.b64encode(os.urandom(6)).decode()}

    def export(self, objects: dict, request: dict) -> None:
        if "objects" in request:
            keys = [(item["type"], item["id"]) for item in request["objects"]]
            missing = [
                {"type": kind, "id": name, "error": {"statusCode": 404, "error": "Not Found", "message": f"Saved object [{kind}/{name}] not found"}}
                for kind, name in keys
                if (kind, name) not in objects
            ]
            if missing:
                self.respond_error(400, "Error fetching objects to export" if KIND == "kibana" else "Bad Request", {"attributes": {"objects": missing}})
                return
        elif unknown := [kind for kind in request["type"] if kind not in TYPE_VERSIONS]:
            self.respond_error(400, f"Trying to export non-exportable type(s): {', '.join(unknown)}")
            return
        else:
            keys = [key for key, saved_object in objects.items() if key[0] in request["type"] and search_terms(request.get("search", "")) <= search_terms(saved_object["attributes"])]
        missing_references = []
        for key in keys if request.get("includeReferencesDeep") else []:
            for reference in objects[key].get("references", []):
                target = (reference["type"], reference["id"])
                if target not in objects:
                    missing_references.append({"type": reference["type"], "id": reference["id"]})
                elif target not in keys:
                    keys.append(target)
        lines = [objects[key] for key in keys]
        if not request.get("excludeExportDetails"):
            lines.append({"exportedCount": len(keys), "missingRefCount": len(missing_references), "missingReferences": missing_references})
        self.respond(200, "\n".join(json.dumps(line, sort_keys=True) for line in lines).encode(), {"content-type": "application/ndjson"})

    def import_objects(self, objects: dict, overwrite: bool, body: bytes) -> None:
        kind = self.headers["content-type"] or ""
        if not kind.startswith("multipart/form-data"):
            self.respond_error(415, "Unsupported Media Type")
            return
        form = email.parser.BytesParser(policy=email.policy.HTTP).parsebytes(b"content-type: " + kind.encode() + b"\r\n\r\n" + body)
        file = next(part for part in form.iter_parts() if part.get_param("name", header="content-disposition") == "file")
        imported = [json.loads(line) for line in file.get_payload(decode=True).decode().splitlines() if line.strip()]
        for message in filter(None, map(version_error, imported)):
            self.respond_error(422 if KIND == "kibana" else 400, message)
            return
        keys = {(item["type"], item["id"]) for item in imported}
        errors, accepted, destinations = [], [], {}
        for item in imported:
            key, others = (item["type"], item["id"]), [other for other in SPACES.values() if other is not objects]
            if key not in objects and (copy := find_by_origin(objects, key[0], item.get("originId", key[1]), keys)):
                destinations[key] = copy
            elif KIND == "kibana" and any(key in other for other in others):
                destinations[key] = str(uuid.uuid4())
        for reference in (reference for item in imported for reference in item.get("references", [])):
            key = (reference["type"], reference["id"])
            copy = destinations.get(key) if key in keys or key in objects else find_by_origin(objects, *key, keys)
            reference["id"] = copy or reference["id"]
        keys |= {(kind, name) for (kind, _), name in destinations.items()}
        for item in imported:
            key = (item["type"], item["id"])
            missing = [
                {"type": reference["type"], "id": reference["id"]}
                for reference in item.get("references", [])
                if reference["type"] in ("index-pattern", "search") and (reference["type"], reference["id"]) not in keys | set(objects)
            ]
            summary = {"type": item["type"], "id": item["id"], "meta": {"title": item["attributes"].get("title")}}
            if item["type"] not in TYPE_VERSIONS:
                errors.append(summary | {"error": {"type": "unsupported_type"}})
            elif missing:
                errors.append(summary | {"error": {"type": "missing_references", "references": missing}})
            elif (key[0], destinations.get(key, key[1])) in objects and not overwrite:
                errors.append(summary | {"error": {"type": "conflict"}})
            else:
                accepted.append((item, summary))
        has_resolvable_error = any(error["error"]["type"] != "unsupported_type" for error in errors)
        results = []
        for item, summary in accepted:
            message = schema_error(item)
            if not has_resolvable_error and item["id"] == FAULTS.get("taken"):
                errors.append(summary | {"error": {"type": "conflict"}})
                continue
            if not has_resolvable_error and message:
                errors.append(summary | {"error": {"type": "unknown", "statusCode": 400, "error": "Bad Request", "message": message}})
                continue
            name = destinations.get((item["type"], item["id"]), item["id"])
            if name != item["id"]:
                summary, item = summary | {"destinationId": name}, {"originId": item["id"]} | item
            results.append(summary | ({"overwrite": True} if (item["type"], name) in objects else {}))
            if not has_resolvable_error:
                objects[item["type"], name] = migrate(item | {"id": name})
                self.touch(objects[item["type"], name])
        response = {"success": not errors, "successCount": len(results), "warnings": []}
        response |= {"successResults": results} if results else {}
        response |= {"errors": errors} if errors else {}
        self.respond(200, json.dumps(response).encode())


http_stub.Server(PORT, Handler).serve_forever()
