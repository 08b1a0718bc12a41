"""Delivers webhooks as GitLab does: gitlab_hooks.py URL TOKEN < DELIVERIES

Reads JSON lines such as {"push": "main", "from": 1, "to": 2, "key": "a"}, in which commits are numbers and 0 is no commit.
The other event types are "tag": "v1", "merge_request": 7 with "action", and "note": 1. "message" is the newest commit's
message. "times" sends that many copies concurrently, with "#" replaced by the number of the copy. Payloads have the fields
that GitLab documents. Prints each response's status and body; retries with the same key after 503 or a connection error.
"""

import concurrent.futures
import json
import sys
import time
import urllib.error
import urllib.request

URL, TOKEN = sys.argv[1:]


def sha(number: int) -> str:
    return f"{number:040x}"


def project() -> dict:
    return {"id": 15, "name": "API", "path_with_namespace": "shop/api", "default_branch": "main", "web_url": "http://git.lan/shop/api"}


def payload(delivery: dict) -> tuple[str, dict]:
    commit = {"id": sha(delivery.get("to", 1)), "message": delivery.get("message", "Mend the cart"), "title": "Mend the cart"}
    if "merge_request" in delivery:
        attributes = {
            "iid": delivery["merge_request"],
            "action": delivery["action"],
            "state": "opened",
            "source_branch": "cart",
            "target_branch": "main",
            "last_commit": commit,
        }
        if "from" in delivery:
            attributes["oldrev"] = sha(delivery["from"])
        changes = delivery.get("changes", {})
        return "Merge Request Hook", {
            "object_kind": "merge_request",
            "event_type": "merge_request",
            "user": {"username": "dev"},
            "project": project(),
            "object_attributes": attributes,
            "changes": changes,
        }
    if "note" in delivery:
        return "Note Hook", {"object_kind": "note", "project": project(), "object_attributes": {"note": "Looks good"}}
    kind, name = ("tag_push", f"refs/tags/{delivery['tag']}") if "tag" in delivery else ("push", f"refs/heads/{delivery['push']}")
    is_deletion = delivery["to"] == 0
    body = {
        "object_kind": kind,
        "event_name": kind,
        "before": sha(delivery["from"]),
        "after": sha(delivery["to"]),
        "ref": name,
        "checkout_sha": None if is_deletion else sha(delivery["to"]),
    }
    body |= {
        "user_username": "dev",
        "project_id": 15,
        "project": project(),
        "commits": [] if is_deletion or kind == "tag_push" else [commit],
        "total_commits_count": 1,
    }
    return "Tag Push Hook" if kind == "tag_push" else "Push Hook", body


def deliver(delivery: dict) -> str:
    event, body = payload(delivery)
    headers = {"content-type": "application/json", "user-agent": "GitLab/18.6.1", "x-gitlab-event": event, "x-gitlab-token": TOKEN}
    if "key" in delivery:
        headers["idempotency-key"] = delivery["key"]
    for _ in range(600):
        request = urllib.request.Request(URL, json.dumps(body).encode(), headers)
        try:
            with urllib.request.urlopen(request, timeout=10) as response:
                return f"{response.status} {response.read().decode()}"
        except urllib.error.HTTPError as error:
            if error.code != 503:
                return f"{error.code} {error.read().decode()}"
        except OSError:
            pass
        time.sleep(0.1)
    return "0 nobody answers"


deliveries = [json.loads(line) for line in sys.stdin]
with concurrent.futures.ThreadPoolExecutor(16) as pool:
    for delivery in deliveries:
        times = delivery.get("times", 1)
        copies = [json.loads(json.dumps(delivery).replace("#", str(number))) for number in range(times)]
        for result in pool.map(deliver, copies):
            print(result.strip(), flush=True)
