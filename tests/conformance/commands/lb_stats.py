"""Needs a haproxy whose admin socket is $HAPROXY_SOCKET, with the servers api/cp1 to api/cp3."""

import os
import socket
from types import MappingProxyType

from conformance import ChangeCommand


def ask(command):
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(os.environ["HAPROXY_SOCKET"])
        connection.sendall(f"{command}\n".encode())
        return connection.makefile().read()


def servers():
    """Returns administrative state and weight of each server."""
    header, *rows = (line.lstrip("# ").split() for line in ask("show servers state api").strip().splitlines()[1:])
    records = [dict(zip(header, row, strict=False)) for row in rows]
    return {record["srv_name"]: (record["srv_admin_state"], record["srv_uweight"]) for record in records}


class LbStats(ChangeCommand):
    """The document is the state of cp1. Its default is `ready`."""

    examples = 6
    verbs = ("apply",)
    exempt = MappingProxyType({"undo_target": "there is no journal: `ready` is the way back", "other_owner": "a server's state has no owner"})

    def generate(self, rng):
        return rng.choice(["drain", "maint"])

    def omit(self, rng, document):
        return "ready"

    def reset(self):
        ask(";".join(f"set server api/cp{number} state ready;set server api/cp{number} weight 1" for number in (1, 2, 3)))

    def argv(self, verb, document):
        return [self.command, document, "api/cp1", "--socket", os.environ["HAPROXY_SOCKET"], "--timeout=1m"]

    def managed_state(self):
        return {"cp1": servers()["cp1"][0]}

    def drift(self, rng, document):
        ask(f"set server api/cp1 state {rng.choice([state for state in ('ready', 'drain', 'maint') if state != document])}")

    def add_foreign(self, rng):
        ask(f"set server api/cp2 state {self.generate(rng)};set server api/cp1 weight {rng.randint(2, 99)}")

    def foreign_state(self):
        state = servers()
        return state | {"cp1": state["cp1"][1]}
