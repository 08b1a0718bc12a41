"""Sends events with PyPI's fluent-logger, which requests no acknowledgements.

fluent_send.py PORT COUNT
"""

import sys

from fluent import sender

port, count = map(int, sys.argv[1:])
logger = sender.FluentSender("py", port=port, nanosecond_precision=True)
for number in range(count):
    assert logger.emit_with_time("app", 1769860800.5 if number % 2 else 1769860800, {"n": number, "raw": b"\xe2\x82\xac"}), logger.last_error
logger.close()
