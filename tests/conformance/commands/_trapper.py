"""A Zabbix trapper that can fail at will and, unlike Zabbix, does not hide repeated values."""

import json
import socketserver
import struct
import threading


class Trapper(socketserver.StreamRequestHandler):
    def handle(self):
        _, length, _ = struct.unpack("<5sII", self.rfile.read(13))
        values = json.loads(self.rfile.read(length))["data"]
        if self.server.failure == "connection-lost":
            return
        accepted = [value for value in values if not value["key"].startswith("unknown") and self.server.failure != "no-items"]
        reply = {"response": "failed", "info": "the server is starting"}
        if self.server.failure != "refused":
            # zbx-send probes for unknown items with entries that have no value.
            self.server.received += [value for value in accepted if "value" in value]
            info = f"processed: {len(accepted)}; failed: {len(values) - len(accepted)}; total: {len(values)}; seconds spent: 0.1"
            reply = {"response": "success", "info": info}
        body = json.dumps(reply).encode()
        self.wfile.write(struct.pack("<5sII", b"ZBXD\1", len(body), 0) + body)


def start_trapper():
    server = socketserver.TCPServer(("127.0.0.1", 0), Trapper)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server
