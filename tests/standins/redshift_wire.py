"""A stand-in for the SQL endpoint of Amazon Redshift: a proxy before PostgreSQL that refuses what Redshift lacks.

    redshift_wire.py PORT POSTGRES_PORT

The limits are those of "Unsupported PostgreSQL features", "Configuration reference" and "FETCH" in its developer guide.
The client must not ask for TLS.
"""

import re
import socket
import socketserver
import struct
import sys
import threading

SETTINGS = {"application_name", "client_encoding", "datestyle", "extra_float_digits", "search_path", "statement_timeout", "timezone"}
UNSUPPORTED = re.compile(
    r"\bTO STDOUT\b|\bE'|\bARRAY\b|\bunnest\b|\bpg_is_in_recovery\b|\bformat_type\b|\bto_regclass\b|\bLATERAL\b|\bCOLLATE\b|\bSAVEPOINT\b",
    re.IGNORECASE,
)
MAX_FETCH_ROWS = 1000


def refusal(sql):
    if found := UNSUPPORTED.search(sql):
        return f"{found[0]} is not supported"
    for name in re.findall(r"(?:^|;)\s*(?:SET|SHOW) (?:LOCAL )?(\w+)", sql, re.IGNORECASE):
        if name.lower() not in SETTINGS:
            return f"unrecognized configuration parameter {name}"
    if any(int(rows) > MAX_FETCH_ROWS for rows in re.findall(r"FETCH FORWARD (\d+)", sql, re.IGNORECASE)):
        return "the fetch size exceeds the limit of a single node"
    return None


def message(kind, body):
    return kind + struct.pack("!i", len(body) + 4) + body


class Session(socketserver.StreamRequestHandler):
    def read_body(self):
        return self.rfile.read(struct.unpack("!i", self.rfile.read(4))[0] - 4)

    def fail(self, text):
        self.wfile.write(message(b"E", f"SFATAL\0C0A000\0M{text}\0\0".encode()))

    def relay_answers(self, server):
        while data := server.recv(65536):
            self.wfile.write(data)

    def handle(self):
        startup = self.read_body()
        for name in startup[4:].decode().rstrip("\0").split("\0")[::2]:
            if name.lower() not in SETTINGS | {"user", "database"}:
                self.fail(f"unrecognized configuration parameter {name}")
                return
        # A backslash escapes in each literal.
        startup = startup[:-1] + b"standard_conforming_strings\0off\0escape_string_warning\0off\0\0"
        with socket.create_connection(("127.0.0.1", int(sys.argv[2]))) as server:
            server.sendall(message(b"", startup))
            threading.Thread(target=self.relay_answers, args=(server,), daemon=True).start()
            while kind := self.rfile.read(1):
                body = self.read_body()
                if kind in b"QP" and (reason := refusal(body.decode(errors="replace").lstrip("\0"))):
                    self.fail(reason)
                    return
                server.sendall(message(kind, body))


socketserver.ThreadingTCPServer(("127.0.0.1", int(sys.argv[1])), Session).serve_forever()
