"""The commands that take, check, store and restore backups of etcd."""

import base64
import hashlib
import io
import json
import random
import socket
import subprocess
import tarfile
import urllib.request
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from ..entry import entry
from ..servers import free_port, start_program
from ..trial import ROOT, Trial
from .documents import platform

STORED_BACKUP = ROOT / "tests/fixtures/stored/backup"
USUAL_KEY_COUNT = 5_000
#: etcd's default for --max-txn-ops.
KEYS_PER_TRANSACTION = 128


def post(url: str, body: object) -> None:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(url, json.dumps(body).encode(), timeout=60):
        pass


def put_request(generator: random.Random, number: int) -> dict[str, object]:
    key = f"/registry/pods/shop/app-{generator.getrandbits(32):x}-{number}".encode()
    value = generator.randbytes(generator.randint(200, 2_000))
    return {"requestPut": {"key": base64.b64encode(key).decode(), "value": base64.b64encode(value).decode()}}


def start_etcd(trial: Trial) -> str:
    """Starts a member with `trial.size` keys. Returns its URL."""
    port = free_port()
    url = f"http://127.0.0.1:{port}"
    peer_url = f"http://127.0.0.1:{free_port()}"
    clients = ["--listen-client-urls", url, "--advertise-client-urls", url]
    peers = ["--listen-peer-urls", peer_url, "--initial-advertise-peer-urls", peer_url, "--initial-cluster", f"default={peer_url}"]
    start_program(trial, ["etcd", "--data-dir", "etcd", *clients, *peers], port)

    for first in range(0, trial.size, KEYS_PER_TRANSACTION):
        numbers = range(first, min(first + KEYS_PER_TRANSACTION, trial.size))
        post(f"{url}/v3/kv/txn", {"success": [put_request(trial.random, number) for number in numbers]})
    return url


#: The snapshots by their number of keys, so that etcd starts once for all entries.
SNAPSHOTS: dict[int, bytes] = {}


def write_archive(trial: Trial, name: str) -> Path:
    """Writes a backup of the cluster `lab`, taken on this machine, whose snapshot has `trial.size` keys."""
    if trial.size not in SNAPSHOTS:
        trial.run(["etcd-check", "save", "--endpoints", start_etcd(trial), "--out", "etcd.db"])
        SNAPSHOTS[trial.size] = (trial.directory / "etcd.db").read_bytes()

    with tarfile.open(STORED_BACKUP / "backup.tar") as stored:
        files = {member.name: file.read() for member in stored if (file := stored.extractfile(member))}
    del files["SHA256SUMS"]
    files["etcd.db"] = SNAPSHOTS[trial.size]
    files["backup.json"] = json.dumps(json.loads(files["backup.json"]) | {"host": socket.gethostname()}).encode()
    files["SHA256SUMS"] = "".join(f"{hashlib.sha256(content).hexdigest()}  {path}\n" for path, content in files.items()).encode()

    path = trial.write(name, b"")
    with tarfile.open(path, "w", format=tarfile.USTAR_FORMAT) as archive:
        for member_name, content in files.items():
            member = tarfile.TarInfo(member_name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return path


def add_store(trial: Trial, document: dict[str, Any]) -> Path:
    """Gives the document an off-site store, which is the directory `store`. Returns the private key."""
    store = trial.directory / "store"
    store.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "store", store], check=True)
    trial.cleanup.callback(subprocess.run, ["umount", str(store)], check=True)

    trial.run(["age-keygen", "-o", "backup.key"])
    recipients = trial.run(["age-keygen", "-y", "backup.key"]).path
    document["cluster"]["backup"] = {"dir": str(trial.directory / "archives"), "offsite": {"url": str(store), "recipients_file": str(recipients)}}
    return trial.directory / "backup.key"


def write_document_with_store(trial: Trial) -> Path:
    document = platform(trial, 7)
    document["cluster"]["name"] = "lab"
    add_store(trial, document)
    return trial.write_json("platform.yaml", document)


@entry("etcd-check", "save and check a snapshot of etcd", size=USUAL_KEY_COUNT, unit="keys", streams=True)
def save(trial: Trial) -> None:
    output = trial.measure(["etcd-check", "save", "--endpoints", start_etcd(trial), "--out", "etcd.db"])
    trial.expect(output.records("etcd-backup")[0]["keys"] >= trial.size, True, "the snapshot has all keys")


@entry("etcd-check", "verify an archive", size=USUAL_KEY_COUNT, unit="keys", streams=True)
def verify(trial: Trial) -> None:
    output = trial.measure(["etcd-check", "verify", write_archive(trial, "backup.tar")])
    trial.expect(output.records("etcd-backup")[0]["keys"] >= trial.size, True, "the snapshot has all keys")


@entry("etcd-check", "prune a directory to half of its backups", size=100, unit="backups")
def prune(trial: Trial) -> None:
    archive = (STORED_BACKUP / "backup.tar").read_bytes()
    for number in range(trial.size):
        trial.write(f"archives/{number}.tar", archive)

    output = trial.measure(["etcd-check", "prune", "apply", "archives", "--keep", str(trial.size // 2)])
    trial.expect(len(output.records("change")), trial.size // 2, "deletions")


@entry("kubeadm-restore", "plan the restore of an archive on a new disk", size=USUAL_KEY_COUNT, unit="keys", streams=True)
def restore(trial: Trial) -> None:
    archive = write_archive(trial, "backup.tar")
    (trial.directory / "root").mkdir()

    output = trial.measure(["kubeadm-restore", "plan", "--from", archive, "--host", "cp1", "--root", "root", STORED_BACKUP / "platform.yaml"], status=1)
    trial.expect(sum(change["path"] == "/var/lib/etcd/member" for change in output.records("change")), 1, "data directories")


@entry("backup-store", "encrypt an archive into a directory", size=USUAL_KEY_COUNT, unit="keys", streams=True)
def push(trial: Trial) -> None:
    archive = write_archive(trial, "archives/backup.tar")
    trial.measure(["backup-store", "push", write_document_with_store(trial)])

    [copy] = (trial.directory / "store").glob("*.age")
    trial.expect(copy.stat().st_size > archive.stat().st_size, True, "the copy is complete")


@entry("backup-store", "fetch an archive from a directory", size=USUAL_KEY_COUNT, unit="keys", streams=True)
def fetch(trial: Trial) -> None:
    archive = write_archive(trial, "archives/backup.tar")
    document = write_document_with_store(trial)
    trial.run(["backup-store", "push", document])

    trial.measure(["backup-store", "fetch", "--identity", "backup.key", "--out", "fetched.tar", document])
    trial.expect((trial.directory / "fetched.tar").read_bytes() == archive.read_bytes(), True, "the archive is the same")


@entry("backup-store", "list a directory", size=1_000, unit="backups")
def list_backups(trial: Trial) -> None:
    document = write_document_with_store(trial)
    for number in range(trial.size):
        time = datetime(2026, 1, 1, tzinfo=UTC) + timedelta(hours=number, seconds=trial.random.randrange(600))
        trial.write(f"store/lab_{time:%Y-%m-%dT%H.%M.%SZ}_0123456789ab_cp{number % 3 + 1}.tar.age", "age")

    trial.expect(len(trial.measure(["backup-store", "list", document]).records()), trial.size, "backups")
