"""A run is one round of a sender, which repeats each inform until it is acknowledged."""

import contextlib
import dataclasses
import itertools
import re
import signal
import socket
import subprocess

from conformance import ScheduledCommand, require
from conformance.process import Result, open_output

from ._server import SERVER_EXEMPTIONS


def tlv(tag, content):
    assert len(content) < 128
    return bytes([tag, len(content)]) + content


def message(tag, request_id, text):
    """Returns an SNMP v2c message with a linkDown notification and a text as sysDescr."""
    trap_oid = tlv(6, bytes.fromhex("2b060106030101040100")) + tlv(6, bytes.fromhex("2b0601060301010503"))
    description = tlv(6, bytes.fromhex("2b06010201010100")) + tlv(4, text.encode())
    bindings = tlv(0x30, tlv(0x30, trap_oid) + tlv(0x30, description))
    pdu = tlv(tag, tlv(2, bytes([request_id])) + tlv(2, b"\0") * 2 + bindings)
    return tlv(0x30, tlv(2, b"\1") + tlv(4, b"public") + pdu)


INFORM, RESPONSE = 0xA6, 0xA2
# An SNMP v3 discovery, which is answered without any output. Replies keep the order of their requests.
DISCOVERY = tlv(0x30, b"".join([
    tlv(2, b"\3"),
    tlv(0x30, tlv(2, b"\1") + tlv(2, b"\5\xdc") + tlv(4, b"\4") + tlv(2, b"\3")),
    tlv(4, tlv(0x30, tlv(4, b"") + tlv(2, b"\0") * 2 + tlv(4, b"") * 3)),
    tlv(0x30, tlv(4, b"") * 2 + tlv(0xA0, tlv(2, b"\1") + tlv(2, b"\0") * 2 + tlv(0x30, b""))),
]))


class _TrapRecv(ScheduledCommand):
    exempt = SERVER_EXEMPTIONS

    def __init__(self, command, work):
        super().__init__(command, work)
        self.numbers = itertools.count()
        self.sender = socket.socket(type=socket.SOCK_DGRAM)
        self.sender.settimeout(0.05)
        self.process = None

    def close(self):
        self.stop()
        self.sender.close()

    def add_input(self, rng):
        names = [f"inform-{next(self.numbers)}" for _ in range(rng.randint(1, 3))]
        # Senders that restart use their request-ids again.
        self.unacknowledged |= {name: rng.randint(1, 2) for name in names}
        return names

    def start(self, stdout):
        self.process = subprocess.Popen(self.argv(), cwd=self.work, stdout=stdout, stderr=subprocess.PIPE, text=True)
        self.address = ("127.0.0.1", int(self.process.stderr.readline().rsplit(":", 1)[1]))

    def stop(self):
        """Returns the result of the process, if there is one."""
        process, self.process = self.process, None
        if process:
            process.send_signal(signal.SIGTERM)
            stdout, stderr = process.communicate(timeout=60)
            return Result(process.args, process.returncode, stdout or "", stderr)
        return None

    def send(self):
        """Sends each inform twice, as after a lost acknowledgement, and returns the acknowledged ones."""
        informs = [message(INFORM, request_id, name) for name, request_id in self.unacknowledged.items()]
        for datagram in [*informs, *informs, DISCOVERY]:
            self.sender.sendto(datagram, self.address)
        replies = []
        while self.process.poll() is None and not (replies and b"public" not in replies[-1]):
            with contextlib.suppress(TimeoutError):
                replies.append(self.sender.recv(4096))
        acknowledged = [name for name, request_id in self.unacknowledged.items() if message(RESPONSE, request_id, name) in replies]
        self.unacknowledged = {name: request_id for name, request_id in self.unacknowledged.items() if name not in acknowledged}
        return acknowledged


class StandardOutput(_TrapRecv):
    def reset(self):
        self.unacknowledged = {}

    def argv(self):
        return [self.command, "-v", "--listen", "127.0.0.1:0"]

    def run_once(self, failure):
        records = self.work / "records"
        with records.open("w") as file, open_output(failure) as output:
            self.start(output if failure else file)
        acknowledged = self.send()
        result = dataclasses.replace(self.stop(), stdout=records.read_text())
        require(acknowledged == self.delivered(result), f"the acknowledged informs are {acknowledged}{result}")
        return result

    def delivered(self, result):
        return [trap["variables"][-1]["value"] for trap in result.records("trap")]


class ZabbixFile(_TrapRecv):
    """One process serves all runs, so that it can mistake a repeated inform for a delivered one."""

    failures = ("no-directory", "full-disk")

    def reset(self):
        self.stop()
        self.unacknowledged = {}
        (self.work / "zabbix").mkdir(exist_ok=True)
        with (self.work / "records").open("w") as records:
            self.start(records)

    def argv(self):
        return [self.command, "-v", "--listen", "127.0.0.1:0", "--zabbix-file", "zabbix/traps"]

    def run_once(self, failure):
        file = self.work / "zabbix/traps"
        file.unlink(missing_ok=True)
        if failure == "no-directory":
            file.parent.rmdir()
        elif failure:
            file.symlink_to("/dev/full")
        acknowledged = self.send()
        file.parent.mkdir(exist_ok=True)
        # The process goes on, so the status is that of the sender.
        result = Result(self.argv(), int(bool(self.unacknowledged)), file.read_text() if file.is_file() else "", "")
        require(acknowledged == self.delivered(result), f"the acknowledged informs are {acknowledged}{result}")
        printed = re.findall(r"inform-\d+", (self.work / "records").read_text())
        require(len(printed) == len(set(printed)), f"an inform is printed twice: {printed}")
        return result

    def delivered(self, result):
        return re.findall(r"inform-\d+", result.stdout)
