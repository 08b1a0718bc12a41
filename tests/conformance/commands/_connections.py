"""Waits for a server to finish the requests of a client that was killed."""

import time
from pathlib import Path

from conformance import require

CLOSE_WAIT = "08"


def wait_until_answered(port):
    """Returns when the server has closed all connections whose client is gone."""
    deadline = time.monotonic() + 120
    while True:
        rows = [line.split() for table in Path("/proc/net").glob("tcp*") for line in table.read_text().splitlines()[1:]]
        if not any(row[1].endswith(f":{port:04X}") and row[3] == CLOSE_WAIT for row in rows):
            return
        require(time.monotonic() < deadline, f"the server on port {port} is still busy")
        time.sleep(0.02)
