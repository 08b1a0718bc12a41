"""Requests the page five times a second until it is stopped, each time with a new connection, two seconds and no retry.

    page_client.py ADDRESS

Prints `NAME RESULT` for each request. The name is also its path, and so becomes a line in the application's log.
"""

import http.client
import os
import ssl
import sys
import threading
import time

DEADLINE_SECONDS = 2


def request(address: str, context: ssl.SSLContext) -> None:
    start = time.time()
    name = f"soakline/page/{start:.6f}"
    connection = http.client.HTTPSConnection(address, timeout=DEADLINE_SECONDS, context=context)
    try:
        connection.request("GET", f"/{name}")
        response = connection.getresponse()
        result = "ok" if response.status == 200 and b"basket" in response.read() else f"status-{response.status}"
    except (OSError, http.client.HTTPException) as error:
        result = type(error).__name__
    connection.close()
    if result == "ok" and time.time() - start > DEADLINE_SECONDS:
        result = "late"
    os.write(1, f"{name} {result}\n".encode())


def main() -> None:
    context = ssl.create_default_context()
    while True:
        threading.Thread(target=request, args=(sys.argv[1], context)).start()
        time.sleep(0.2)


if __name__ == "__main__":
    main()
