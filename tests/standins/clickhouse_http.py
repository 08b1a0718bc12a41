"""Puts ClickHouse's own engine, from the package chdb-core, behind HTTP: clickhouse_http.py PORT

All requests share one session, so a SET stands for a setting of the user's profile.
"""

import sys
import threading

import http_stub
from chdb.session import Session

SESSION = Session()
LOCK = threading.Lock()


class Handler(http_stub.Handler):
    def do_POST(self) -> None:
        sql = self.read_body().decode()
        try:
            with LOCK:
                result = SESSION.query(sql, "TabSeparated")
        except RuntimeError as error:
            self.respond(500, str(error).encode())
        else:
            self.respond(200, b"" if result is None else result.bytes())


http_stub.Server(sys.argv[1], Handler).serve_forever()
