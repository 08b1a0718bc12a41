"""A stand-in for Airflow's API that misbehaves: airflow_faults.py PORT WORD,WORD…

Each question about the run takes the next word, the last one stays: 503, 429 (Retry-After: 1), 401, cut (an answer
that breaks off), garbled, paused (the run is queued, and its DAG is paused), or a state of the run.
"""
import json
import sys

import http_stub

WORDS = sys.argv[2].split(",")


class Handler(http_stub.Handler):
    is_logged = True
    is_paused = False

    def do_POST(self):
        self.read_body()
        self.respond(*(401, b"no") if WORDS == ["401"] and self.path != "/up" else (200, b"{}"))

    def do_GET(self):
        if "/taskInstances" in self.path:
            return self.respond(200, b'{"task_instances": [], "total_entries": 0}')
        if "/dagRuns/" not in self.path:
            return self.respond(200, json.dumps({"is_paused": Handler.is_paused}).encode())
        word = WORDS.pop(0) if len(WORDS) > 1 else WORDS[0]
        Handler.is_paused = word == "paused"
        if word.isdigit():
            return self.respond(int(word), b"no", {"retry-after": "1"} if word == "429" else {})
        if word == "cut":
            return self.respond(200, {"state": "success"}, is_truncated=True)
        state = "queued" if word == "paused" else word
        return self.respond(200, b"<html>" if word == "garbled" else json.dumps({"state": state}).encode())


http_stub.SerialServer(sys.argv[1], Handler).serve_forever()
