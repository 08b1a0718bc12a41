"""The HTTP server of all mocks and fault-injecting proxies.

A handler derives from `Handler`, and implements `handle_request` or single methods such as `do_GET`.
"""

import http.client
import http.server
import json
import ssl
import sys
import threading
import urllib.parse
from collections.abc import Mapping
from typing import Any, Self


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    #: The default of all responses; empty for none.
    content_type = "application/json"
    #: Whether each request is printed on standard output.
    is_logged = False

    def log_message(self, format: str, *args: Any) -> None:
        if self.is_logged:
            print(format % args, flush=True)

    def handle_request(self) -> object:
        self.send_error(501)
        return None

    def do_GET(self) -> object:
        return self.handle_request()

    do_HEAD = do_POST = do_PUT = do_PATCH = do_DELETE = do_GET

    def read_body(self) -> bytes:
        if self.headers.get("transfer-encoding") != "chunked":
            return self.rfile.read(int(self.headers.get("content-length") or 0))
        chunks = []
        while size := int(self.rfile.readline(), 16):
            chunks.append(self.rfile.read(size))
            self.rfile.readline()
        self.rfile.readline()
        return b"".join(chunks)

    def respond(self, status: int, body: object = b"", headers: Mapping[str, object] | None = None, is_truncated: bool = False) -> None:
        """Sends bytes as they are, and any other body as JSON. A truncated response ends after half of its body."""
        content = body if isinstance(body, bytes) else json.dumps(body).encode()
        fields: dict[str, object] = {"content-length": len(content)}
        if self.content_type:
            fields["content-type"] = self.content_type
        self.send_response(status)
        for name, value in (fields | {name.lower(): value for name, value in (headers or {}).items()}).items():
            self.send_header(name, str(value))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(content[: len(content) // 2] if is_truncated else content)
        self.close_connection |= is_truncated

    def respond_short(self, body: object) -> None:
        """Sends a valid document whose truncation only Content-Length reveals."""
        self.respond(200, body, {"content-length": 1000})
        self.close_connection = True

    def hang_up(self) -> None:
        """Closes the connection without a response."""
        self.close_connection = True

    def forward(self, url: str, body: bytes, headers: Mapping[str, str], tls: ssl.SSLContext | None = None) -> tuple[int, bytes, dict[str, str]]:
        """Sends the request to the server at `url`. Returns the response's status, body and headers."""
        server = urllib.parse.urlsplit(url).netloc
        upstream = http.client.HTTPSConnection(server, timeout=60, context=tls) if tls else http.client.HTTPConnection(server, timeout=60)
        try:
            upstream.request(self.command, self.path, body, headers)
            response = upstream.getresponse()
            return response.status, response.read(), {name.lower(): value for name, value in response.getheaders()}
        finally:
            upstream.close()


class Server(http.server.ThreadingHTTPServer):
    """Listens on loopback unless `address` is given; port 0 picks a free one."""

    request_queue_size = 512

    def __init__(self, port: int | str, handler: type[Handler], tls: ssl.SSLContext | None = None, address: str = "127.0.0.1") -> None:
        super().__init__((address, int(port)), handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)

    def start(self) -> Self:
        """Serves in a background thread."""
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self

    def handle_error(self, request: Any, client_address: Any) -> None:
        # A client may disconnect after its last response.
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(request, client_address)


class SerialServer(Server):
    """Serves one request at a time, each on a connection of its own."""

    def __init__(self, port: int | str, handler: type[Handler]) -> None:
        super().__init__(port, type(handler.__name__, (handler,), {"protocol_version": "HTTP/1.0"}))

    def process_request(self, request: Any, client_address: Any) -> None:
        self.process_request_thread(request, client_address)
