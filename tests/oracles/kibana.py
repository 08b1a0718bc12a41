"""A stand-in for Kibana 8 and OpenSearch Dashboards 2, which no registry has. kibana.py PORT kibana|osd [FAULT=VALUE…]

Keeps saved objects as the documentation has it, and refuses what they refuse:

    elastic.co/docs/api/doc/kibana: Saved objects, Spaces
    elastic.co/guide/en/kibana/8.17/saved-objects-api-import.html, -export.html, -delete.html, -update.html
    docs.opensearch.org: Dashboards, Saved objects
    github.com/elastic/kibana and opensearch-project/OpenSearch-Dashboards: test/api_integration/apis/saved_objects

That is: no change without a header of their own (400); an import with errors answers 200, and while one
of them can be resolved nothing is written, though `successResults` has the others; an identifier that
another space has leads to a copy under a new one; what a newer version has made is refused (422, 400).
Such a copy has the original's identifier as `originId`. Kibana takes an object of the same origin for the
imported one, and points references at it. OpenSearch Dashboards has tenants, chosen by a header, instead.
What they take they migrate, so that it comes back with other names of references and more fields.

Faults: `migrating=N`: the first N requests find it not ready (503). `taken=ID`: somebody else writes this
object at the same time (409 in `errors`). Users are admin, and reader, who may only read; their password is $PASSWORD.
"""

import base64
import datetime
import email.parser
import email.policy
import http.server
import json
import os
import re
import sys
import urllib.parse
import uuid

PORT, KIND = int(sys.argv[1]), sys.argv[2]
FAULTS = dict(word.split("=", 1) for word in sys.argv[3:])
NAME, XSRF, VERSION = {
    "kibana": ("Kibana", "kbn-xsrf", "8.17.0"),
    "osd": ("OpenSearch Dashboards", "osd-xsrf", "2.19.0"),
}[KIND]
LOGINS = {"Basic " + base64.b64encode(f"{user}:{os.environ['PASSWORD']}".encode()).decode(): user for user in ("admin", "reader")}
# The newest form of each type that it knows: Kibana 8 counts 10.N beside its old versions.
FORMS = {
    "kibana": {"index-pattern": "8.0.0", "search": "10.5.0", "visualization": "8.5.0", "dashboard": "10.2.0", "lens": "10.1.0"},
    "osd": {"index-pattern": "7.6.0", "search": "7.9.3", "visualization": "7.10.0", "dashboard": "7.9.3"},
}[KIND]
# The attributes that Kibana's schemas know; any other is an error.
KNOWN = {
    "index-pattern": "title timeFieldName name fields fieldAttrs fieldFormatMap runtimeFieldMap sourceFilters type typeMeta allowNoIndex allowHidden",
    "search": "title description columns sort grid hideChart isTextBasedQuery kibanaSavedObjectMeta hits version",
    "visualization": "title description version kibanaSavedObjectMeta uiStateJSON visState savedSearchRefName",
    "dashboard": "title description kibanaSavedObjectMeta timeRestore timeFrom timeTo refreshInterval controlGroupInput panelsJSON optionsJSON hits version",
}
SPACES: dict[str, dict[tuple[str, str], dict]] = {}


def newer(one: str, other: str) -> bool:
    return [int(part) for part in one.split(".")] > [int(part) for part in other.split(".")]


def words(value: object) -> set[str]:
    return set(re.findall(r"\w+", json.dumps(value).lower()))


def too_new(found: dict) -> str | None:
    kind, known = found["type"], FORMS.get(found["type"], "0")
    form = found.get("typeMigrationVersion") or found.get("migrationVersion", {}).get(kind) or "0"
    if newer(form, known):
        return f'Document "{found["id"]}" belongs to a more recent version of {NAME} [{form}] when the last known version is [{known}].'
    return None


def invalid(found: dict) -> str | None:
    """What the schema of its type says of an object."""
    attributes = found["attributes"]
    if not isinstance(attributes.get("title"), str):
        return "[attributes.title]: expected value of type [string]"
    for name in ("visState", "uiStateJSON", "panelsJSON", "optionsJSON"):
        if name in attributes and not (isinstance(attributes[name], str) and json.loads(attributes[name]) is not None):
            return f"[attributes.{name}]: expected value of type [string]"
    known = KNOWN.get(found["type"], "").split() if KIND == "kibana" else []
    unknown = [name for name in attributes if known and name not in known]
    return f"[attributes.{unknown[0]}]: definition for this key is missing" if unknown else None


def migrated(found: dict) -> dict:
    """As it is stored: brought up to date, and with more than was sent."""
    kept = {name: value for name, value in found.items() if name != "version"}
    if KIND == "osd":
        return kept
    kept.pop("migrationVersion", None)
    attributes, references = dict(kept["attributes"]), [dict(one) for one in kept.get("references", [])]
    if "panelsJSON" in attributes:
        panels = json.loads(attributes["panelsJSON"])
        for panel in panels:
            place, old = panel["panelIndex"], panel.get("panelRefName", "")
            panel["embeddableConfig"] = {"enhancements": {}} | panel.get("embeddableConfig", {})
            for one in references:
                if old and one["name"] in (old, f"{place}:{old}"):
                    one["name"], panel["type"], panel["panelRefName"] = f"{place}:panel_{place}", one["type"], f"panel_{place}"
        attributes["panelsJSON"] = json.dumps(panels, separators=(",", ":"))
    if "visState" in attributes:
        state = json.loads(attributes["visState"])
        state["params"] |= {"isVislibVis": True, "palette": {"type": "palette", "name": "kibana_palette"}} if state["type"] == "histogram" else {}
        state["params"] |= {"showToolbar": True} if state["type"] == "table" else {}
        attributes["visState"] = json.dumps(state, separators=(",", ":"))
    if kept["type"] == "search":
        attributes = {"grid": {}, "hideChart": False, "isTextBasedQuery": False} | attributes
    more = {"coreMigrationVersion": "8.8.0", "typeMigrationVersion": FORMS[kept["type"]], "managed": kept.get("managed", False)}
    return kept | {"attributes": attributes, "references": references} | more


def same_origin(objects: dict, kind: str, origin: str, imported: set) -> str | None:
    """The identifier of the object that Kibana takes for one of this origin."""
    alike = (key[1] for key, found in objects.items() if key[0] == kind and key not in imported and origin in (key[1], found.get("originId")))
    return next(alike, None) if KIND == "kibana" else None


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, form: str, *more: object) -> None:
        pass

    def answer(self, status: int, body: bytes, kind: str = "application/json; charset=utf-8") -> None:
        self.send_response(status)
        self.send_header("content-type", kind)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def told(self, status: int, message: str, more: dict | None = None) -> None:
        error = http.HTTPStatus(status).phrase
        self.answer(status, json.dumps({"statusCode": status, "error": error, "message": message} | (more or {})).encode())

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers["content-length"] or 0))
        if int(FAULTS.get("migrating", 0)) > 0:
            FAULTS["migrating"] = str(int(FAULTS["migrating"]) - 1)
            self.answer(503, f"{NAME} server is not ready yet".encode(), "text/plain; charset=utf-8")
            return
        if self.command != "GET" and not self.headers[XSRF]:
            self.told(400, f"Request must contain a {XSRF} header.")
            return
        user = LOGINS.get(self.headers["authorization"] or "")
        if not user:
            self.told(401, "Unauthorized")
            return
        url = urllib.parse.urlsplit(self.path)
        space, path = re.fullmatch(r"(?:/s/([^/]+))?/api/(.*)", url.path).groups()
        objects = SPACES.setdefault((space if KIND == "kibana" else self.headers["securitytenant"]) or "default", {})
        query = dict(urllib.parse.parse_qsl(url.query))
        match self.command, path:
            case "GET", "status":
                self.answer(200, json.dumps({"name": "here", "version": {"number": VERSION}}).encode())
            case "POST", "saved_objects/_export":
                self.export(objects, json.loads(body))
            case "POST", "saved_objects/_import" if user == "reader":
                self.told(403, "Unable to bulk_create dashboard,index-pattern,search,visualization")
            case "POST", "saved_objects/_import":
                self.take(objects, query.get("overwrite") == "true", body)
            case (("PUT" | "DELETE"), _):
                self.one(objects, tuple(urllib.parse.unquote(part) for part in path.split("/")[1:]), body)
            case _:
                self.told(404, "Not Found")

    do_POST = do_PUT = do_DELETE = do_GET

    def one(self, objects: dict, key: tuple, body: bytes) -> None:
        if key not in objects:
            self.told(404, f"Saved object [{'/'.join(key)}] not found")
        elif self.command == "DELETE":
            del objects[key]
            self.answer(200, b"{}")
        else:
            # Attributes that are sent replace those that are there.
            objects[key]["attributes"] |= json.loads(body)["attributes"]
            self.touch(objects[key])
            self.answer(200, json.dumps(objects[key]).encode())

    @staticmethod
    def touch(found: dict) -> None:
        found |= {"updated_at": datetime.datetime.now(datetime.UTC).isoformat(), "version": base64.b64encode(os.urandom(6)).decode()}

    def export(self, objects: dict, asked: dict) -> None:
        if "objects" in asked:
            keys = [(one["type"], one["id"]) for one in asked["objects"]]
            missing = [
                {"type": kind, "id": name, "error": {"statusCode": 404, "error": "Not Found", "message": f"Saved object [{kind}/{name}] not found"}}
                for kind, name in keys
                if (kind, name) not in objects
            ]
            if missing:
                self.told(400, "Error fetching objects to export" if KIND == "kibana" else "Bad Request", {"attributes": {"objects": missing}})
                return
        elif unknown := [kind for kind in asked["type"] if kind not in FORMS]:
            self.told(400, f"Trying to export non-exportable type(s): {', '.join(unknown)}")
            return
        else:
            keys = [key for key, found in objects.items() if key[0] in asked["type"] and words(asked.get("search", "")) <= words(found["attributes"])]
        gone = []
        for key in keys if asked.get("includeReferencesDeep") else []:
            for one in objects[key].get("references", []):
                there = (one["type"], one["id"])
                if there not in objects:
                    gone.append({"type": one["type"], "id": one["id"]})
                elif there not in keys:
                    keys.append(there)
        lines = [objects[key] for key in keys]
        if not asked.get("excludeExportDetails"):
            lines.append({"exportedCount": len(keys), "missingRefCount": len(gone), "missingReferences": gone})
        self.answer(200, "\n".join(json.dumps(line, sort_keys=True) for line in lines).encode(), "application/ndjson")

    def take(self, objects: dict, overwrite: bool, body: bytes) -> None:
        kind = self.headers["content-type"] or ""
        if not kind.startswith("multipart/form-data"):
            self.told(415, "Unsupported Media Type")
            return
        form = email.parser.BytesParser(policy=email.policy.HTTP).parsebytes(b"content-type: " + kind.encode() + b"\r\n\r\n" + body)
        file = next(part for part in form.iter_parts() if part.get_param("name", header="content-disposition") == "file")
        found = [json.loads(line) for line in file.get_payload(decode=True).decode().splitlines() if line.strip()]
        for why in filter(None, map(too_new, found)):
            self.told(422 if KIND == "kibana" else 400, why)
            return
        keys = {(one["type"], one["id"]) for one in found}
        errors, made, destinations = [], [], {}
        for one in found:
            key, others = (one["type"], one["id"]), [other for other in SPACES.values() if other is not objects]
            if key not in objects and (copy := same_origin(objects, key[0], one.get("originId", key[1]), keys)):
                destinations[key] = copy
            elif KIND == "kibana" and any(key in other for other in others):
                destinations[key] = str(uuid.uuid4())
        for to in (to for one in found for to in one.get("references", [])):
            key = (to["type"], to["id"])
            copy = destinations.get(key) if key in keys or key in objects else same_origin(objects, *key, keys)
            to["id"] = copy or to["id"]
        keys |= {(kind, name) for (kind, _), name in destinations.items()}
        for one in found:
            key = (one["type"], one["id"])
            missing = [
                {"type": to["type"], "id": to["id"]}
                for to in one.get("references", [])
                if to["type"] in ("index-pattern", "search") and (to["type"], to["id"]) not in keys | set(objects)
            ]
            about = {"type": one["type"], "id": one["id"], "meta": {"title": one["attributes"].get("title")}}
            if one["type"] not in FORMS:
                errors.append(about | {"error": {"type": "unsupported_type"}})
            elif missing:
                errors.append(about | {"error": {"type": "missing_references", "references": missing}})
            elif (key[0], destinations.get(key, key[1])) in objects and not overwrite:
                errors.append(about | {"error": {"type": "conflict"}})
            else:
                made.append((one, about))
        resolvable = any(error["error"]["type"] != "unsupported_type" for error in errors)
        results = []
        for one, about in made:
            why = invalid(one)
            if not resolvable and one["id"] == FAULTS.get("taken"):
                errors.append(about | {"error": {"type": "conflict"}})
                continue
            if not resolvable and why:
                errors.append(about | {"error": {"type": "unknown", "statusCode": 400, "error": "Bad Request", "message": why}})
                continue
            name = destinations.get((one["type"], one["id"]), one["id"])
            if name != one["id"]:
                about, one = about | {"destinationId": name}, {"originId": one["id"]} | one
            results.append(about | ({"overwrite": True} if (one["type"], name) in objects else {}))
            if not resolvable:
                objects[one["type"], name] = migrated(one | {"id": name})
                self.touch(objects[one["type"], name])
        answer = {"success": not errors, "successCount": len(results), "warnings": []}
        answer |= {"successResults": results} if results else {}
        answer |= {"errors": errors} if errors else {}
        self.answer(200, json.dumps(answer).encode())


class Server(http.server.ThreadingHTTPServer):
    daemon_threads = True

    def handle_error(self, request: object, client_address: object) -> None:
        # A client may be killed at any time.
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(request, client_address)


Server(("127.0.0.1", PORT), Handler).serve_forever()
