"""Jenkins' API, as far as a build needs it, with Jenkins' moods: jenkins.py PORT STATE

The jobs are shop/api, whose parameters RUN and END say how a build ends, shop/off, which is disabled, and plain, which has
none. Requests that change something need a crumb, and the session it was made for. A place in the queue is held for
a second and forgotten two seconds after its build began (Jenkins takes minutes). A log grows for some seconds; now and then its answer is 503, or
breaks off, or its connection is closed without a word; what is asked for behind its end is the whole log. STATE/log has the whole log of
the last build, STATE/asked each request that was made, STATE/built the parameters of each build.
"""

import http.server
import json
import pathlib
import re
import sys
import time
import urllib.parse

PORT, STATE = int(sys.argv[1]), pathlib.Path(sys.argv[2])
BUILDS: list[dict] = []
RUNS_S = 4.0
# Its last lines are written when its result is known already.
WRITES_S = RUNS_S + 0.7
ASKED: dict[tuple[int, int], int] = {}
LOG = "".join(f"{n}: grün → €€€ {'#' * (n % 97)}\n" for n in range(4000)).encode()
(STATE / "log").write_bytes(LOG)


def age(build: dict) -> float:
    """Seconds since it began; less than 0 while it waits."""
    return time.monotonic() - build["asked"] - 1


def ended(build: dict) -> str | None:
    if build["end"] in ("ABORTED", "CANCELLED"):
        return build["end"]
    return build["end"] if age(build) > RUNS_S else None


def shown(build: dict) -> dict:
    result = ended(build)
    parameters = [{"name": name, "value": value} for name, value in build["parameters"].items()]
    place = f"http://ci.example/job/shop/job/api/{build['number']}/"
    return {
        "number": build["number"],
        "queueId": build["queue"],
        "url": place,
        "building": result is None,
        "result": result,
        "duration": 6000 if result else 0,
        "actions": [{}, {"parameters": parameters}],
    }


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *words: object) -> None:
        pass

    def give(self, status: int, body: object = "", **headers: object) -> None:
        text = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name.replace("_", "-"), str(value))
        self.send_header("content-length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def answer_log(self, build: dict, start: int) -> None:
        share = min(1.0, age(build) / WRITES_S)
        # Wherever it is cut: in the middle of a line, or of a letter. Lines end as they do for browsers.
        size = int(len(LOG) * share)
        text = (LOG[start:size] if start <= size else LOG[:size]).replace(b"\n", b"\r\n")
        more = {} if build["end"] in ("ABORTED", "CANCELLED") or share == 1.0 else {"x_more_data": "true"}
        # No place of a log is refused more than twice, however many ask for it.
        tried = ASKED[build["number"], start] = ASKED.get((build["number"], start), -1) + 1
        mood = (start + tried) % 3 + 1 if tried < start % 3 else 0
        if mood == 1:
            return self.give(503, "Please wait while Jenkins is getting ready to work")
        if mood == 2:
            self.close_connection = True
            return None
        if mood == 3 and len(text) > 2:
            # It breaks off, and says so only by its length.
            self.send_response(200)
            for name, value in {"x-text-size": size, "content-length": len(text), **({"x-more-data": "true"} if more else {})}.items():
                self.send_header(name, str(value))
            self.end_headers()
            self.wfile.write(text[: len(text) // 2 + 1])
            self.close_connection = True
            return None
        return self.give(200, text, x_text_size=size, **more)

    def answer(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length") or 0)).decode()
        url = urllib.parse.urlsplit(self.path)
        with (STATE / "asked").open("a") as asked:
            print(self.command, self.path, body, file=asked)
        if self.headers.get("authorization") is None:
            return self.give(401, "who are you?")
        if url.path == "/crumbIssuer/api/json":
            return self.give(200, {"crumb": "c1", "crumbRequestField": "Jenkins-Crumb"}, set_cookie="JSESSIONID=s1;Path=/;HttpOnly")
        if self.command == "POST" and (self.headers.get("jenkins-crumb"), self.headers.get("cookie")) != ("c1", "JSESSIONID=s1"):
            return self.give(403, "No valid crumb was included in the request")
        waiting = [build for build in BUILDS if age(build) < 0 and not ended(build)]
        begun = [build for build in BUILDS if build not in waiting and build["end"] != "CANCELLED"]
        if url.path == "/queue/api/json":
            items = [
                {"id": build["queue"], "task": {"url": "http://ci.example/job/shop/job/api/"}, "actions": shown(build)["actions"]}
                for build in waiting
            ]
            return self.give(200, {"items": items})
        if url.path == "/queue/cancelItem":
            number = int(urllib.parse.parse_qs(url.query)["id"][0])
            next(build for build in BUILDS if build["queue"] == number)["end"] = "CANCELLED"
            return self.give(302, "", location="/queue/")
        if found := re.fullmatch(r"/queue/item/(\d+)/api/json", url.path):
            build = next((build for build in BUILDS if build["queue"] == int(found[1])), None)
            if build is None or age(build) > 2:
                return self.give(404, "no such item")
            item = {"cancelled": build["end"] == "CANCELLED", "why": "In the quiet period"}
            return self.give(200, item | ({"executable": {"number": build["number"]}} if build in begun else {}))
        if url.path == "/job/shop/job/off/api/json":
            return self.give(200, {"buildable": False, "property": []})
        if not (found := re.fullmatch(r"/job/shop/job/api(?:/(\d+))?/(\w+/?\w*)", url.path)):
            return self.give(404, "no such job")
        number, what = found.groups()
        if what == "buildWithParameters":
            given = dict(urllib.parse.parse_qsl(body))
            with (STATE / "built").open("a") as built:
                print(body, file=built)
            end = given.get("END", "SUCCESS")
            build = {"number": len(BUILDS) + 1, "queue": len(BUILDS) + 101, "asked": time.monotonic(), "parameters": given}
            BUILDS.append(build | {"end": "SUCCESS" if end == "LOST" else end})
            if end == "LOST":
                # It was taken, and nobody hears of it.
                self.close_connection = True
                return None
            return self.give(201, "", location=f"http://ci.example/queue/item/{BUILDS[-1]['queue']}/")
        if number is None:
            parameters = [{"parameterDefinitions": [{"name": "RUN"}, {"name": "END"}]}]
            return self.give(200, {"buildable": True, "property": [{}, *parameters], "builds": [shown(build) for build in reversed(begun)]})
        build = next((build for build in begun if build["number"] == int(number)), None)
        if build is None:
            return self.give(404, "no such build")
        if what == "stop":
            build["end"] = "ABORTED"
            return self.give(302, "", location="..")
        if what == "logText/progressiveText":
            return self.answer_log(build, int(urllib.parse.parse_qs(url.query)["start"][0]))
        return self.give(200, shown(build))

    do_GET = do_POST = answer


http.server.ThreadingHTTPServer(("127.0.0.1", PORT), Handler).serve_forever()
