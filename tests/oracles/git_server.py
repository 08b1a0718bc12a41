"""Git repositories over HTTP, and the part of GitLab's API that is about merge requests: git_server.py PORT FOLDER USER TOKEN [FAULT…]

FOLDER/GROUP/NAME.git is at /GROUP/NAME.git, served by `git http-backend`; whoever does not say who he is gets 401.
Each FAULT answers one push before the repository sees it, or after: a status, `late` (the push is taken, and
the connection cut before the answer), or `race`, by which a merge request is opened while somebody asks for it.
A PUT of {"state_event": "close"} or "merge" ends a merge request, and leaves the repository as it is.
"""

import base64
import http.server
import json
import os
import subprocess
import sys
import urllib.parse

PORT, FOLDER, USER, TOKEN, *FAULTS = sys.argv[1:]
LOGIN = "Basic " + base64.b64encode(f"{USER}:{TOKEN}".encode()).decode()
REQUESTS: list[dict] = []


def open_request(project: str, wanted: dict) -> dict:
    number = len(REQUESTS) + 1
    url = f"http://127.0.0.1:{PORT}/{project}/-/merge_requests/{number}"
    REQUESTS.append({**wanted, "iid": number, "project": project, "state": "opened", "web_url": url})
    return REQUESTS[-1]


def shown(request: dict) -> dict:
    """The `sha` of a merge request follows its branch only while it is open."""
    if request["state"] == "opened":
        words = ["git", "-C", f"{FOLDER}/{request['project']}.git", "rev-parse", "-q", "--verify", f"refs/heads/{request['source_branch']}"]
        request["sha"] = subprocess.run(words, check=False, capture_output=True, text=True).stdout.strip()
    return request


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, form: str, *words: object) -> None:
        print(form % words, flush=True)

    def give(self, status: int, body: object) -> None:
        text = json.dumps(body).encode()
        self.send_response(status)
        if status == 401:
            self.send_header("www-authenticate", 'Basic realm="GitLab"')
        self.send_header("content-length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def body(self) -> bytes:
        if self.headers.get("transfer-encoding") != "chunked":
            return self.rfile.read(int(self.headers.get("content-length") or 0))
        pieces = []
        while size := int(self.rfile.readline(), 16):
            pieces.append(self.rfile.read(size))
            self.rfile.readline()
        self.rfile.readline()
        return b"".join(pieces)

    def answer(self) -> None:
        content, url = self.body(), urllib.parse.urlsplit(self.path)
        if url.path.startswith("/api/v4/"):
            return self.api(url, content)
        if self.headers.get("authorization") != LOGIN:
            return self.give(401, "who are you?")
        fault = ""
        if url.path.endswith("/git-receive-pack") and FAULTS and FAULTS[0] != "race":
            fault = FAULTS.pop(0)
            if fault.isdigit():
                return self.give(int(fault), "no")
        surroundings = {
            "PATH": os.environ["PATH"],
            "GIT_PROJECT_ROOT": FOLDER,
            "GIT_HTTP_EXPORT_ALL": "1",
            "GIT_PROTOCOL": self.headers.get("git-protocol", ""),
            "REMOTE_USER": USER,
            "REQUEST_METHOD": self.command,
            "PATH_INFO": url.path,
            "QUERY_STRING": url.query,
            "CONTENT_TYPE": self.headers.get("content-type", ""),
            "CONTENT_LENGTH": str(len(content)),
            "HTTP_CONTENT_ENCODING": self.headers.get("content-encoding", ""),
        }
        done = subprocess.run(["git", "http-backend"], check=False, input=content, env=surroundings, capture_output=True)
        head, _, body = done.stdout.partition(b"\r\n\r\n")
        if fault == "late":
            self.close_connection = True
            return
        fields = [line.split(": ", 1) for line in head.decode().split("\r\n")]
        status = next((value for name, value in fields if name == "Status"), "200 OK")
        self.send_response(int(status[:3]))
        for name, value in fields:
            if name != "Status":
                self.send_header(name, value)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def api(self, url: urllib.parse.SplitResult, content: bytes) -> None:
        """https://docs.gitlab.com/api/merge_requests/"""
        if self.headers.get("authorization") != f"Bearer {TOKEN}":
            return self.give(401, {"message": "401 Unauthorized"})
        project, _, what = url.path.removeprefix("/api/v4/projects/").partition("/")
        project = urllib.parse.unquote(project)
        what, _, number = what.partition("/")
        if what != "merge_requests" or not os.path.isdir(f"{FOLDER}/{project}.git"):
            return self.give(404, {"message": "404 Project Not Found"})
        wanted = json.loads(content) if content else dict(urllib.parse.parse_qsl(url.query))
        if self.command == "PUT":
            request = shown(REQUESTS[int(number) - 1])
            request["state"] = {"close": "closed", "merge": "merged"}[wanted["state_event"]]
            return self.give(200, request)
        if self.command == "POST" and FAULTS == ["race"]:
            FAULTS.clear()
            open_request(project, wanted)
        filters = {name: wanted[name] for name in ("source_branch", "target_branch") if name in wanted} | {"project": project}
        if (state := wanted.get("state", "opened" if self.command == "POST" else "all")) != "all":
            filters["state"] = state
        there = [request for request in reversed(REQUESTS) if filters.items() <= request.items()]
        if self.command == "GET":
            return self.give(200, [shown(request) for request in there])
        if there:
            why = f"Another open merge request already exists for this source branch: !{there[0]['iid']}"
            return self.give(409, {"message": [why]})
        self.give(201, open_request(project, wanted))

    do_GET = do_POST = do_PUT = answer


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128


Server(("127.0.0.1", int(PORT)), Handler).serve_forever()
