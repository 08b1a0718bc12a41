import os
import socket
import subprocess
import time

from servers.ports import free_port

from conformance import Result, require

from ._logs import TAKE, _Into
from ._server import SERVER_EXEMPTIONS


def short_string(text):
    """MessagePack, for up to 31 bytes."""
    return bytes([0xA0 + len(text)]) + text.encode()


class Into(_Into):
    """A run is a start, a sender's visit, and SIGTERM. The sender repeats the last chunk, as after a lost acknowledgement."""

    examples = 2
    exempt = SERVER_EXEMPTIONS

    def reset(self):
        super().reset()
        self.unacknowledged, self.acknowledged = [], []

    def add_input(self, rng):
        items = self.new_items(rng)
        self.unacknowledged += items
        return items

    def argv(self):
        return [self.command, "--listen", f"127.0.0.1:{self.port}", "--state", "state", "--roll-age", "10ms", "--into", TAKE]

    def wait_until(self, condition, server):
        deadline = time.monotonic() + 60
        while server.poll() is None and not condition():
            require(time.monotonic() < deadline, f"waited in vain for {condition.__name__}")
            time.sleep(0.02)

    def send_chunks(self):
        """False if the server does not listen yet, or has closed the connection."""
        try:
            with socket.create_connection(("127.0.0.1", self.port), timeout=60) as connection:
                for item in self.acknowledged[-1:] + self.unacknowledged:
                    record, options = b"\x81" + short_string("message") + short_string(item), b"\x81" + short_string("chunk") + short_string(item)
                    connection.sendall(b"\x94" + short_string("app") + b"\x01" + record + options)
                    reply = b"\x81" + short_string("ack") + short_string(item)
                    if connection.recv(len(reply), socket.MSG_WAITALL) != reply:
                        return False
                    if item in self.unacknowledged:
                        self.unacknowledged.remove(item)
                        self.acknowledged.append(item)
        except ConnectionError:
            return False
        return True

    def has_no_batch(self):
        return not any(self.work.glob("state.*.batch*"))

    def run_once(self, failure):
        self.port = free_port()
        environment = os.environ | {"FAIL": failure or ""}
        with subprocess.Popen(self.argv(), cwd=self.work, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as server:
            try:
                self.wait_until(self.send_chunks, server)
                self.wait_until(self.has_no_batch, server)
            finally:
                server.terminate()
            stdout, stderr = server.communicate()
        return Result(self.argv(), server.returncode, stdout, stderr)

    def delivered(self, result):
        return self.messages(result)
