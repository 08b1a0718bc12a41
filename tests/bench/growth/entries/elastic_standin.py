"""A stand-in for the parts of Elasticsearch that the entries use. It counts documents, and stores none."""

import json
import threading
import urllib.parse
import zlib
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler
from typing import Any

from ..servers import serve_http
from ..trial import Trial

SHARDS = {"total": 1, "successful": 1, "failed": 0}
PAGE_SIZE = 1000

type Response = tuple[int, object]
NOT_FOUND: Response = 404, {"error": {"type": "resource_not_found_exception", "reason": "not found"}, "status": 404}


@dataclass
class Elastic:
    url: str = ""
    document_count: int = 0
    #: Templates and policies, by path.
    objects: dict[str, Any] = field(default_factory=dict)
    #: The events that every search finds, as JSON.
    hits: list[str] = field(default_factory=list)
    #: The names of the backing indexes, by data stream.
    data_streams: dict[str, list[str]] = field(default_factory=dict)

    def respond(self, method: str, path: str, body: bytes) -> Response:
        match method, path.split("/")[1:]:
            case "POST", [*_, "_bulk"]:
                count = body.count(b"\n") // 2
                self.document_count += count
                return 200, {"items": [{"create": {"status": 201}}] * count}
            case "POST", [_, "_count"]:
                return 200, {"count": self.document_count, "_shards": SHARDS}
            case "POST", [_, "_search"]:
                return self._page(0)
            case "POST", ["_search", "scroll"]:
                return self._page(int(json.loads(body)["scroll_id"]))
            case "PUT", _:
                self.objects[path] = json.loads(body)
                return 200, {"acknowledged": True}
            case "GET", _:
                return self._get(path)
        return NOT_FOUND

    def _get(self, path: str) -> Response:
        match path.split("/")[1:]:
            case [""]:
                return 200, {"cluster_uuid": "bench"}
            case ["_data_stream", "*"]:
                streams = self.data_streams.items()
                return 200, {"data_streams": [{"name": name, "indices": [{"index_name": index} for index in indexes]} for name, indexes in streams]}
            case [stream, "_settings"]:
                settings = {"number_of_shards": "1", "number_of_replicas": "1"}
                return 200, {index: {"settings": {"index": settings}} for index in self.data_streams[stream]}
            case ["_index_template", "*"]:
                return self._templates("index_template", [key for key in self.objects if key.startswith("/_index_template/")])
            case [("_index_template" | "_component_template") as api, _] if path in self.objects:
                return self._templates(api.removeprefix("_"), [path])
            case ["_ilm", "policy", name] if path in self.objects:
                return 200, {name: self.objects[path]}
        return NOT_FOUND

    def _templates(self, kind: str, paths: list[str]) -> Response:
        return 200, {f"{kind}s": [{"name": path.rpartition("/")[2], kind: self.objects[path]} for path in paths]}

    def _page(self, start: int) -> Response:
        sources = [json.loads(hit) for hit in self.hits[start : start + PAGE_SIZE]]
        hits = [{"_id": source.pop("_id"), "_source": source} for source in sources]
        return 200, {"_scroll_id": str(start + PAGE_SIZE), "_shards": SHARDS, "hits": {"total": {"value": len(self.hits)}, "hits": hits}}


def start_elastic(trial: Trial) -> Elastic:
    elastic = Elastic()
    lock = threading.Lock()

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def do_GET(self) -> None:
            body = self.rfile.read(int(self.headers.get("content-length", 0)))
            if self.headers.get("content-encoding") == "gzip":
                body = zlib.decompress(body, wbits=31)

            path = urllib.parse.unquote(urllib.parse.urlsplit(self.path).path)
            with lock:
                status, response = elastic.respond(self.command, path, body)

            content = json.dumps(response, separators=(",", ":")).encode()
            self.send_response(status)
            self.send_header("content-type", "application/json")
            self.send_header("content-length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        do_POST = do_PUT = do_DELETE = do_GET

        def log_message(self, format: str, *args: Any) -> None:
            pass

    elastic.url = serve_http(trial, Handler)
    return elastic
