"""Git over HTTP, with a mock of GitLab's merge request API: git_server.py PORT FOLDER USER TOKEN [FAULT…]

`git http-backend` serves FOLDER/GROUP/NAME.git at /GROUP/NAME.git; unauthenticated requests get 401.
Each FAULT fires once: an HTTP status rejects a push; `late` accepts a push and closes the connection without a
response; `race` opens the merge request just before the client's own request to create it.
A PUT of {"state_event": "close"} or "merge" ends a merge request and leaves the repository unchanged.
"""

import base64
import json
import os
import subprocess
import sys
import urllib.parse

import http_stub

PORT, FOLDER, USER, TOKEN, *FAULTS = sys.argv[1:]
BASIC_AUTH = "Basic " + base64.b64encode(f"{USER}:{TOKEN}".encode()).decode()
MERGE_REQUESTS: list[dict] = []


def open_merge_request(project: str, params: dict) -> dict:
    number = len(MERGE_REQUESTS) + 1
    url = f"http://127.0.0.1:{PORT}/{project}/-/merge_requests/{number}"
    MERGE_REQUESTS.append({**params, "iid": number, "project": project, "state": "opened", "web_url": url})
    return MERGE_REQUESTS[-1]


def with_current_sha(request: dict) -> dict:
    """The `sha` of a merge request follows its branch only while it is open."""
    if request["state"] == "opened":
        argv = ["git", "-C", f"{FOLDER}/{request['project']}.git", "rev-parse", "-q", "--verify", f"refs/heads/{request['source_branch']}"]
        request["sha"] = subprocess.run(argv, check=False, capture_output=True, text=True).stdout.strip()
    return request


class Handler(http_stub.Handler):
    is_logged = True

    def handle_request(self) -> None:
        content, url = self.read_body(), urllib.parse.urlsplit(self.path)
        if url.path.startswith("/api/v4/"):
            return self.api(url, content)
        if self.headers.get("authorization") != BASIC_AUTH:
            return self.respond(401, "who are you?", {"www-authenticate": 'Basic realm="GitLab"'})
        fault = ""
        if url.path.endswith("/git-receive-pack") and FAULTS and FAULTS[0] != "race":
            fault = FAULTS.pop(0)
            if fault.isdigit():
                return self.respond(int(fault), "no")
        cgi_env = {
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
        result = subprocess.run(["git", "http-backend"], check=False, input=content, env=cgi_env, capture_output=True)
        head, _, body = result.stdout.partition(b"\r\n\r\n")
        fields = dict(line.split(": ", 1) for line in head.decode().split("\r\n"))
        return self.hang_up() if fault == "late" else self.respond(int(fields.pop("Status", "200")[:3]), body, fields)

    def api(self, url: urllib.parse.SplitResult, content: bytes) -> None:
        """https://docs.gitlab.com/api/merge_requests/"""
        if self.headers.get("authorization") != f"Bearer {TOKEN}":
            return self.respond(401, {"message": "401 Unauthorized"})
        project, _, resource = url.path.removeprefix("/api/v4/projects/").partition("/")
        project = urllib.parse.unquote(project)
        resource, _, number = resource.partition("/")
        if resource != "merge_requests" or not os.path.isdir(f"{FOLDER}/{project}.git"):
            return self.respond(404, {"message": "404 Project Not Found"})
        params = json.loads(content) if content else dict(urllib.parse.parse_qsl(url.query))
        if self.command == "PUT":
            request = with_current_sha(MERGE_REQUESTS[int(number) - 1])
            request["state"] = {"close": "closed", "merge": "merged"}[params["state_event"]]
            return self.respond(200, request)
        if self.command == "POST" and FAULTS == ["race"]:
            FAULTS.clear()
            open_merge_request(project, params)
        filters = {name: params[name] for name in ("source_branch", "target_branch") if name in params} | {"project": project}
        if (state := params.get("state", "opened" if self.command == "POST" else "all")) != "all":
            filters["state"] = state
        matching = [request for request in reversed(MERGE_REQUESTS) if filters.items() <= request.items()]
        if self.command == "GET":
            return self.respond(200, [with_current_sha(request) for request in matching])
        if matching:
            message = f"Another open merge request already exists for this source branch: !{matching[0]['iid']}"
            return self.respond(409, {"message": [message]})
        self.respond(201, open_merge_request(project, params))


http_stub.Server(PORT, Handler).serve_forever()
