"""Mock of the Jenkins API for running builds, with injected faults: jenkins.py PORT STATE

The jobs are shop/api, with the parameters RUN and END (the build's result), and shop/off, which is disabled. shop is a
multibranch project, shop/blocked is never queued, and shop/typed has a choice and a parameter that a plugin validates. POST requests
need a crumb and its session cookie. A queue item waits for a second, and expires two seconds after its build has started
(minutes in Jenkins). The console log grows for some seconds; some requests for it get 503, a truncated body or a closed
connection, and an offset past its end returns the entire log. STATE/log holds a build's complete log, STATE/asked every
request, and STATE/built the parameters of each build.
"""

import pathlib
import re
import sys
import time
import urllib.parse

import http_stub

PORT, STATE = int(sys.argv[1]), pathlib.Path(sys.argv[2])
BUILDS: list[dict] = []
BUILD_SECONDS = 4.0
# The last lines of the log are written after the result is available.
LOG_SECONDS = BUILD_SECONDS + 0.7
LOG_ATTEMPTS: dict[tuple[int, int], int] = {}
LOG = "".join(f"{n}: grün → €€€ {'#' * (n % 97)}\n" for n in range(4000)).encode()
(STATE / "log").write_bytes(LOG)


def age(build: dict) -> float:
    """Returns the seconds since the build started; negative while it is queued."""
    return time.monotonic() - build["asked"] - 1


def build_result(build: dict) -> str | None:
    if build["end"] in ("ABORTED", "CANCELLED"):
        return build["end"]
    return build["end"] if age(build) > BUILD_SECONDS else None


def build_json(build: dict) -> dict:
    result = build_result(build)
    parameters = [{"name": name, "value": value} for name, value in build["parameters"].items()]
    url = f"http://ci.example/job/shop/job/api/{build['number']}/"
    return {
        "number": build["number"],
        "queueId": build["queue"],
        "url": url,
        "building": result is None,
        "result": result,
        "duration": 6000 if result else 0,
        "actions": [{}, {"parameters": parameters}],
    }


class Handler(http_stub.Handler):
    def respond_with_log(self, build: dict, start: int) -> None:
        progress = min(1.0, age(build) / LOG_SECONDS)
        # The log may be cut inside a line or a UTF-8 character. Lines end with CRLF, as Jenkins sends them to browsers.
        size = int(len(LOG) * progress)
        text = (LOG[start:size] if start <= size else LOG[:size]).replace(b"\n", b"\r\n")
        more_data_header = {} if build["end"] in ("ABORTED", "CANCELLED") or progress == 1.0 else {"x-more-data": "true"}
        # Each offset of a log fails at most twice, however many clients request it.
        attempt = LOG_ATTEMPTS[build["number"], start] = LOG_ATTEMPTS.get((build["number"], start), -1) + 1
        fault = (start + attempt) % 3 + 1 if attempt < start % 3 else 0
        if fault == 1:
            return self.respond(503, "Please wait while Jenkins is getting ready to work")
        if fault == 2:
            return self.hang_up()
        return self.respond(200, text, {"x-text-size": size, **more_data_header}, is_truncated=fault == 3 and len(text) > 2)

    def handle_request(self) -> None:
        body = self.read_body().decode()
        url = urllib.parse.urlsplit(self.path)
        with (STATE / "asked").open("a") as request_log:
            print(self.command, self.path, body, file=request_log)
        if self.headers.get("authorization") is None:
            return self.respond(401, "who are you?")
        if url.path == "/crumbIssuer/api/json":
            return self.respond(200, {"crumb": "c1", "crumbRequestField": "Jenkins-Crumb"}, {"set-cookie": "JSESSIONID=s1;Path=/;HttpOnly"})
        if self.command == "POST" and (self.headers.get("jenkins-crumb"), self.headers.get("cookie")) != ("c1", "JSESSIONID=s1"):
            return self.respond(403, "No valid crumb was included in the request")
        waiting = [build for build in BUILDS if age(build) < 0 and not build_result(build)]
        started = [build for build in BUILDS if build not in waiting and build["end"] != "CANCELLED"]
        if url.path == "/queue/api/json":
            items = [
                {"id": build["queue"], "task": {"url": "http://ci.example/job/shop/job/api/"}, "actions": build_json(build)["actions"]}
                for build in waiting
            ]
            return self.respond(200, {"items": items})
        if url.path == "/queue/cancelItem":
            number = int(urllib.parse.parse_qs(url.query)["id"][0])
            next(build for build in BUILDS if build["queue"] == number)["end"] = "CANCELLED"
            return self.respond(302, "", {"location": "/queue/"})
        if match := re.fullmatch(r"/queue/item/(\d+)/api/json", url.path):
            build = next((build for build in BUILDS if build["queue"] == int(match[1])), None)
            if build is None or age(build) > 2:
                return self.respond(404, "no such item")
            item = {"cancelled": build["end"] == "CANCELLED", "why": "In the quiet period"}
            return self.respond(200, item | ({"executable": {"number": build["number"]}} if build in started else {}))
        if url.path == "/job/shop/api/json":
            return self.respond(200, {"_class": "WorkflowMultiBranchProject", "buildable": True, "jobs": [{"name": "api"}, {"name": "off"}]})
        if url.path == "/job/shop/job/blocked/api/json":
            return self.respond(200, {"_class": "WorkflowJob", "buildable": True, "property": []})
        if url.path in ("/job/shop/build", "/job/shop/job/blocked/build"):
            return self.respond(302, "", {"location": "."})
        if url.path == "/job/shop/job/typed/api/json":
            definitions = [
                {"name": "STAGE", "type": "ChoiceParameterDefinition", "choices": ["test", "prod"]},
                {"name": "TICKET", "type": "ValidatingStringParameterDefinition"},
            ]
            return self.respond(200, {"buildable": True, "property": [{"parameterDefinitions": definitions}], "builds": []})
        if url.path == "/job/shop/job/typed/buildWithParameters":
            return self.respond(500, "A problem occurred while processing the request")
        if url.path == "/job/shop/job/off/api/json":
            return self.respond(200, {"buildable": False, "property": []})
        if not (match := re.fullmatch(r"/job/shop/job/api(?:/(\d+))?/(\w+/?\w*)", url.path)):
            return self.respond(404, "no such job")
        number, action = match.groups()
        if action == "buildWithParameters":
            parameters_sent = dict(urllib.parse.parse_qsl(body))
            with (STATE / "built").open("a") as build_log:
                print(body, file=build_log)
            end = parameters_sent.get("END", "SUCCESS")
            if end == "UNLISTED":
                return self.respond(200, "")
            build = {"number": len(BUILDS) + 1, "queue": len(BUILDS) + 101, "asked": time.monotonic(), "parameters": parameters_sent}
            if end == "LOST_FAILURE":
                # The build has failed before the client can look for it.
                BUILDS.append(build | {"end": "FAILURE", "asked": build["asked"] - 2 * LOG_SECONDS})
                return self.hang_up()
            BUILDS.append(build | {"end": "SUCCESS" if end == "LOST" else end})
            if end == "LOST":
                # The build is queued, but the response is lost.
                return self.hang_up()
            return self.respond(201, "", {"location": f"http://ci.example/queue/item/{BUILDS[-1]['queue']}/"})
        if number is None:
            parameters = [{"parameterDefinitions": [{"name": "RUN"}, {"name": "END"}]}]
            return self.respond(200, {"buildable": True, "property": [{}, *parameters], "builds": [build_json(build) for build in reversed(started)]})
        build = next((build for build in started if build["number"] == int(number)), None)
        if build is None:
            return self.respond(404, "no such build")
        if action == "stop":
            build["end"] = "ABORTED"
            return self.respond(302, "", {"location": ".."})
        if action == "logText/progressiveText":
            return self.respond_with_log(build, int(urllib.parse.parse_qs(url.query)["start"][0]))
        return self.respond(200, build_json(build))


http_stub.Server(PORT, Handler).serve_forever()
