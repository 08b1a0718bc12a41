"""A stand-in for ssh, whose hosts print prepared replies. It opens no connection."""

import json
import shlex
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from ..trial import Trial
from .documents import with_role

type Host = dict[str, Any]


@dataclass(frozen=True)
class Reply:
    """The output of a command on a host. A path stands for the content of that file."""

    stdout: str | Path = ""
    status: int = 0

    def to_shell(self) -> str:
        if isinstance(self.stdout, Path):
            return f"cat {shlex.quote(str(self.stdout))}; exit {self.status}"
        return f"printf %s {shlex.quote(self.stdout)}; exit {self.status}"


#: The reply of each host, by a pattern of the shell that the command line contains. The first that matches counts.
type Replies = Mapping[str, Callable[[Host], Reply]]


def records(items: Iterable[Mapping[str, object]], status: int = 0) -> Reply:
    return Reply("".join(json.dumps(item, separators=(",", ":")) + "\n" for item in items), status)


def write_program(trial: Trial, name: str, script: str) -> None:
    """Puts a program first in the PATH."""
    path = trial.write(f"programs/{name}", script)
    path.chmod(0o755)
    trial.environment["PATH"] = f"{path.parent}:{trial.environment['PATH']}"


def agent_script(trial: Trial, document: dict[str, Any]) -> str:
    """Returns node-roll's agent in a healthy cluster. Requests to the API go to the real one, with the directory `root`."""
    planes = with_role(document, "control-plane")
    members = [
        {"id": number, "name": host["name"], "peer_urls": [f"https://{host['ip']}:2380"], "client_urls": [], "is_learner": False}
        for number, host in enumerate(planes, 1)
    ]
    alive_ids = [member["id"] for member in members]
    survey = {"members": {"cluster_id": 1, "list": members}, "alive_ids": alive_ids, "leader_id": 1, "leaderless_count": 0, "urls": []}

    def backend(role: str) -> dict[str, object]:
        return {host["name"]: {"is_up": True, "admin": "ready"} for host in with_role(document, role)}

    backends = {"apiservers": backend("control-plane"), "https": backend("worker")}
    balancer = {"backends": backends, "vrrp": "Backup", "keepalived": {"is_active": True, "is_enabled": True}}

    # The shell reads byte by byte, and a request may contain the whole document, so grep drops what is not needed.
    return f"""
        echo '{{"Ok":1}}'
        LC_ALL=C grep --line-buffered -o -e '^{{"api".*' -e '^{{"[a-z-]*"' | while read -r request; do
          case $request in
            '{{"read-journal"'*) echo '{{"Ok":{{"journal":null}}}}' ;;
            '{{"run"'*) echo '{{"Ok":{{"status":1,"stdout":"","stderr":""}}}}' ;;
            '{{"etcd"'*) echo '{json.dumps({"Ok": survey})}' ;;
            '{{"balancer"'*) echo '{json.dumps({"Ok": balancer})}' ;;
            '{{"api"'*) printf '%s\\n' "$request" | node-roll agent --root {trial.directory}/root | tail -n 1 ;;
            *) exit 2 ;;
          esac
        done
    """


def stand_in_hosts(trial: Trial, document: dict[str, Any], replies: Replies, down: Iterable[Host] = ()) -> None:
    """Puts ssh into the PATH. A command without a reply succeeds in silence, as a plan that finds nothing does."""
    for host in document["hosts"]:
        cases = "".join(f"*{pattern}*) {reply(host).to_shell()} ;;\n" for pattern, reply in replies.items())
        trial.write(f"hosts/{host['ip']}", f"cat >/dev/null\ncase $command in\n{cases}esac\n")
    for host in down:
        trial.write(f"hosts/{host['ip']}", f"echo 'ssh: connect to host {host['ip']} port 22: No route to host' >&2\nexit 255\n")

    agent = trial.write("agent", agent_script(trial, document))
    script = f"""#!/bin/sh
        for word; do address=$command command=$word; done
        case $* in
          *' -O exit '* | '-O exit '*) ;;
          '-G '*) echo port 22 ;;
          *'node-roll agent'*) . {agent} ;;
          *) . {trial.directory}/hosts/"$address" ;;
        esac
    """
    write_program(trial, "ssh", script)
