"""Certificates and servers with TLS, for the entries of the cluster."""

import http.server
import ssl
import subprocess
import threading
from dataclasses import dataclass
from pathlib import Path

from ..trial import Trial


@dataclass(frozen=True)
class Certificate:
    path: Path
    key: Path
    ca: Path


def issue(trial: Trial, name: str, addresses: list[str]) -> Certificate:
    """Creates a CA, and a server's certificate that it has signed."""
    directory = trial.directory / "pki" / name
    directory.mkdir(parents=True)

    request = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "365"]
    ca = ["-subj", f"/CN={name}-ca", "-keyout", "ca.key", "-out", "ca.crt"]
    server = ["-subj", f"/CN={name}", "-keyout", "server.key", "-out", "server.crt", "-CA", "ca.crt", "-CAkey", "ca.key"]
    server += ["-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=" + ",".join(f"IP:{address}" for address in addresses)]
    for arguments in (ca, server):
        subprocess.run([*request, *arguments], cwd=directory, check=True, capture_output=True)

    return Certificate(directory / "server.crt", directory / "server.key", directory / "ca.crt")


def serve_https(trial: Trial, handler: type[http.server.BaseHTTPRequestHandler], certificate: Certificate, address: tuple[str, int]) -> None:
    """Serves from a thread until the trial ends."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate.path, certificate.key)

    server = trial.cleanup.enter_context(http.server.ThreadingHTTPServer(address, handler))
    server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
    trial.cleanup.callback(server.shutdown)
