"""Gives each key and option of secret_cases.py the same files, and looks for a marker wherever it could leave.

    secret_files.py                  fails if a key or option that takes a certificate, key or secret has no case
    secret_files.py DIR [PATTERN]    also runs the cases; DIR/KIND has the files of each kind

A run's outcome is its status, what a server has received, and the files that hosts get. A file's name says what must happen:

    reference   its outcome is the one to compare with; without the file, a message must name it
    same-…      the same outcome
    convert-…   a failure whose hint has a command, after which the outcome is the same
    refused-…   a failure that names the file or says why
    named-…     a message names the file
    any-…       only that no marker leaves, as for all files
"""

import base64
import binascii
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import yaml
from run import ROOT, schema_members
from secret_cases import CASES, EXEMPT, PASSWORD, Case

SENSITIVE_NAME = re.compile(r"\bca\b|ca_|cacert|cert|key|token|secret|psk|identity|credential|login|pass|recipients")
RUN_TIMEOUT_SECONDS = 120
POSTGRES_TLS_REQUEST = bytes.fromhex("0000000804d2162f")
POSTGRES_PASSWORD_REQUEST = b"R" + bytes.fromhex("0000000800000003")


def sensitive_names() -> Iterator[str]:
    """Yields `DOCUMENT KEY` and `COMMAND OPTION`, from the schemas and the manuals."""
    for document in ("platform", "pipeline"):
        schema = json.loads((ROOT / f"schemas/{document}.json").read_text(encoding="utf-8"))
        for path, member in schema_members(schema, schema["$defs"]):
            description = member.get("description", "") if isinstance(member, dict) else ""
            is_file = re.search(r"\b(file|path|PEM)\b", description, re.IGNORECASE)
            if re.search(r"env:|source of .* secret", description) or (is_file and SENSITIVE_NAME.search(path.rpartition(".")[2])):
                yield f"{document} {path}"
    for page in ROOT.glob("man/*.1"):
        text = re.sub(r"\\f[BIRP]", "", page.read_text(encoding="utf-8").replace("\\-", "-"))
        for option, value in re.findall(r"(?m)^\.TP\n.*?(--[a-z-]+)(?:, --[a-z-]+)* (\S+)", text):
            if re.search("env:|SECRET", value) or ("FILE" in value and SENSITIVE_NAME.search(option)):
                yield f"{page.stem} {option}"


def uncovered() -> list[str]:
    listed = {case.name for case in CASES} | {name for names in EXEMPT.values() for name in names}
    return [f"{name}: add a case to tests/keys/secret_cases.py" for name in sorted(set(sensitive_names()) - listed)]


def decodings(data: bytes) -> Iterator[bytes]:
    """Yields the data, and all that is base64 in it, at any depth."""
    yield data
    for match in re.finditer(rb"[A-Za-z0-9+/]{20,}={0,2}", re.sub(rb"\\[nr]|[\r\n\0]", b"", data)):
        with suppress(binascii.Error):
            yield from decodings(base64.b64decode(match[0] + b"=="))


def private_parts(files: Path, name: str) -> list[bytes]:
    """Returns a key's private number, and the line of its PEM that has most of it."""
    lines = (files / name).read_bytes().splitlines()[1:-1]
    return [base64.b64decode(b"".join(lines))[36:68], lines[1]]


class Server:
    """A TLS server that records each client's certificate and the password in its request, and then refuses it."""

    def __init__(self, files: Path) -> None:
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(files / "chain.pem", files / "leaf.key")
        self.context.load_verify_locations(files / "ca.pem")
        # A client that closes early would reset the connection while the server writes a ticket.
        self.context.num_tickets = 0
        self.context.verify_mode = ssl.CERT_OPTIONAL
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.received: set[str] = set()
        self.connections: list[threading.Thread] = []
        # Without it, a client could be served and end before its connection is in the list.
        self.starting = threading.Lock()
        self.has_served = threading.Event()
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with suppress(OSError):
            while True:
                connection = threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True)
                with self.starting:
                    connection.start()
                    self.connections.append(connection)

    def finish(self) -> None:
        """Waits until the connections of a client that has ended are served."""
        with self.starting:
            while self.connections:
                self.connections.pop().join()

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def serve(self, plain: socket.socket) -> None:
        with suppress(OSError), plain:
            is_postgres = plain.recv(8, socket.MSG_PEEK) == POSTGRES_TLS_REQUEST
            if is_postgres:
                plain.recv(8)
                plain.sendall(b"S")
            with self.context.wrap_socket(plain, server_side=True) as client:
                self.received.add(f"client {(client.getpeercert() or {}).get('subject')}")
                request = client.recv(1 << 16)
                if is_postgres:
                    client.sendall(POSTGRES_PASSWORD_REQUEST)
                    request = client.recv(1 << 16)
                while re.search(rb"(?i)content-length: [1-9]", request) and request.endswith(b"\r\n\r\n") and (body := client.recv(1 << 16)):
                    request += body
                words = [request, *(base64.b64decode(login) for login in re.findall(rb"Basic (\S+)", request))]
                self.received.update(repr(match) for word in words for match in re.findall(rb"(?s).{0,3}%b.{0,2}" % PASSWORD.encode(), word))
                self.has_served.set()
                client.sendall(b"HTTP/1.1 401 No\r\nWWW-Authenticate: Basic realm=test\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")


@dataclass
class Result:
    status: int | None
    output: bytes
    received: set[str]
    host_files: dict[str, bytes]

    def outcome(self) -> object:
        return self.status, sorted(self.received), self.host_files

    def __str__(self) -> str:
        return f"status {self.status}, received {sorted(self.received)}, output {self.output[-400:]!r}"


class Trial:
    """The runs of one case. The document is in site/, and the commands run in work/."""

    def __init__(self, case: Case, files: Path, directory: Path) -> None:
        self.case, self.files, self.directory = case, files, directory
        self.server = Server(files)
        self.address = f"127.0.0.1:{self.server.listener.getsockname()[1]}"

    def run(self, content: bytes | None, place: str = "") -> Result:
        for name in ("site", "work", "host", "host.root", "t"):
            shutil.rmtree(self.directory / name, ignore_errors=True)
            (self.directory / name).mkdir()
        given = self.directory / (place or ("site" if self.case.document else "work")) / "given"
        if content is not None:
            given.write_bytes(content)
        if self.case.document:
            text = yaml.safe_dump(self.case.document).replace("$SERVER", self.address).replace("$FILES", str(self.files))
            (self.directory / "site/document.yaml").write_text(text.replace("$GIVEN", str(given)), encoding="utf-8")
        variables = {
            "SERVER": self.address, "FILES": self.files, "HOST": self.directory / "host", "TMPDIR": self.directory / "t",
            "HOME": self.directory / "work", "DOCUMENT": "../site/document.yaml", "OTHER": "0123456789abcdef" * 2,
            "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_REGION": "eu-west-1", "AWS_EC2_METADATA_DISABLED": "true",
        }  # fmt: skip
        self.server.received.clear()
        self.server.has_served.clear()
        with tempfile.TemporaryFile() as output:
            environment = os.environ | {name: str(value) for name, value in variables.items()}
            process = subprocess.Popen(
                ["bash", "-c", self.case.command], cwd=self.directory / "work", env=environment,
                stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True,
            )  # fmt: skip
            status = self.wait(process)
            self.server.finish()
            output.seek(0)
            host = self.directory / "host"
            host_files = {str(file.relative_to(host)): file.read_bytes() for file in host.rglob("*") if file.is_file()}
            host_files.pop("platform.yaml", None)
            return Result(status, output.read(), set(self.server.received), host_files)

    def wait(self, process: subprocess.Popen[bytes]) -> int | None:
        """Returns the status; None for a command that would retry, and was ended after its first request."""
        for _ in range(RUN_TIMEOUT_SECONDS * 50):
            with suppress(subprocess.TimeoutExpired):
                process.wait(0.02)
            is_cut = self.case.retries and self.server.has_served.is_set()
            if is_cut or process.returncode is not None:
                break
        else:
            is_cut = True
        with suppress(ProcessLookupError):
            os.killpg(process.pid, 9)
        process.wait()
        return None if is_cut else process.returncode

    def variants(self) -> dict[str, bytes]:
        if self.case.kind != "secret":
            return {file.name: file.read_bytes() for file in sorted((self.files / self.case.kind).iterdir())}
        text = self.case.secret.replace("$SERVER", self.address).replace("$FILES", str(self.files))
        return {
            "reference": f"{text}\n".encode(), "same-no-line-end": text.encode(), "same-crlf": f"{text}\r\n".encode(),
            "same-bom": f"{text}\n".encode("utf-8-sig"), "same-utf16": f"{text}\r\n".encode("utf-16"),
            "named-empty": b"", "named-line-end": b"\r\n", "any-empty-line": f"{text}\n\n".encode(), "any-key": (self.files / "ca.key").read_bytes(),
        }  # fmt: skip

    def follow_hint(self, result: Result, content: bytes) -> bytes | None:
        """Runs the command of a hint as its reader would, and returns the file that it has written."""
        hint = re.search(rb"openssl [^;\n]* -out ([a-z.]+)", result.output)
        if not hint:
            return None
        work = self.directory / "work"
        (work / "FILE").write_bytes(content)
        subprocess.run(["bash", "-c", hint[0]], cwd=work, input=b"sesame\n", capture_output=True, start_new_session=True, check=True)
        return (work / hint[1].decode()).read_bytes()

    def leaks(self, name: str, result: Result) -> Iterator[str]:
        never = private_parts(self.files, "ca.key") + (self.files / "age.key").read_bytes().splitlines()[-1:]
        never.append((self.files / "openpgp.secret").read_bytes()[55:85])
        own = [*private_parts(self.files, "leaf.key"), PASSWORD.encode()]
        command_lines = b"".join(file.read_bytes() for file in self.directory.glob("host.root/command-lines"))
        places = {"the output": (result.output, never + own), "a command line": (command_lines, never + own)}
        if not (name == "any-key" and self.case.takes_any_text):
            places |= {f"the host's {path}": (content, never) for path, content in result.host_files.items()}
        for place, (data, markers) in places.items():
            if any(marker in decoded for decoded in decodings(data) for marker in markers):
                yield f"a marker is in {place}"

    def judge(self, name: str, content: bytes, reference: Result) -> Iterator[str]:
        result = self.run(content)
        yield from self.leaks(name, result)
        is_named = b"given" in result.output or (result.output != reference.output and re.search(rb"key|certificate", result.output))
        if name.startswith("convert-"):
            converted = self.follow_hint(result, content)
            if (result.status == 0 and not self.case.only_warns) or converted is None:
                yield f"no failure with a command: {result}"
            elif (result := self.run(converted)).outcome() != reference.outcome():
                yield f"the hint does not help: {result}"
        elif name.startswith("same-") and result.outcome() != reference.outcome():
            yield f"{result}; expected {reference}"
        elif name.startswith(("refused-", "named-")) and not is_named:
            yield f"the file is not named: {result}"
        elif name.startswith("refused-") and result.status == 0 and not self.case.only_warns:
            yield f"accepted: {result}"

    def problems(self) -> Iterator[str]:
        variants = self.variants()
        content = variants.pop("reference")
        if b"given" not in (missing := self.run(None)).output:
            yield f"a missing file is not named: {missing}"
            return
        reference = self.run(content)
        yield from self.leaks("reference", reference)
        effects = repr((reference.received, [*map(list, map(decodings, reference.host_files.values()))]))
        if b"given" in reference.output or self.case.effect not in effects:
            yield f"the reference is not used: {reference}"
            return
        for name, variant in variants.items():
            yield from (f"{name}: {problem}" for problem in self.judge(name, variant, reference))
        if "file:given" in str(self.case.document):
            result = self.run(content, place="work")
            if b"site/given" not in result.output:
                yield f"a file of the working directory is taken for that of the document: {result}"


def problems_of(case: Case, files: Path) -> list[str]:
    # cluster-up takes only a short TMPDIR.
    with tempfile.TemporaryDirectory(dir="/tmp") as directory:
        trial = Trial(case, files, Path(directory))
        problems = [f"{case.name}: {problem}" for problem in trial.problems()]
        trial.server.close()
        return problems


def main(files: str = "", pattern: str = "") -> list[str]:
    if not files:
        return uncovered()
    cases = [case for case in CASES if re.search(pattern, case.name) and (shutil.which("lake-query") or "lake-query" not in case.command)]
    with ThreadPoolExecutor(3) as pool:
        problems = [problem for found in pool.map(lambda case: problems_of(case, Path(files)), cases) for problem in found]
    print(f"{len(cases)} cases")
    return uncovered() + problems


if __name__ == "__main__":
    sys.exit("\n".join(main(*sys.argv[1:])) or 0)
