"""Compares os-harden's lockout guard with real logins: lockout.py DEBIAN SUDO_FILES WORK.

Runs in its own mount, network, UTS and PID namespaces. In every case ops has a password and sudo. One
account also has a key, and each trait changes something that may decide whether this key gives root.
"""

import contextlib
import os
import shutil
import socket
import subprocess
import sys
import time
from pathlib import Path
from random import Random

DEBIAN, SUDO_FILES, WORK = map(Path, sys.argv[1:])
ADDRESS = "192.0.2.1"
PASSWORD = "only for this test"
TODAY = int(time.time() // 86400)
IDS = {"root": 0, "ops": 1000, "second": 1001}


def run(*argv, check=True, **options):
    return subprocess.run([str(arg) for arg in argv], check=check, capture_output=True, text=True, timeout=120, **options)


def public_key(name):
    return (WORK / f"{name}.pub").read_text()


class System:
    """A Debian on an overlay; `user` is the account with the key."""

    def __init__(self, user):
        self.user, self.root = user, WORK / "root"
        self.home = "/root" if user == "root" else f"/home/{user}"
        self.keys = f"{self.home}/.ssh/authorized_keys"
        self.identity = "ed25519"
        self.shells = dict.fromkeys(IDS, "/bin/bash")
        self.hashes = {"root": "*", "ops": HASH, "second": "*"}
        self.dates = dict.fromkeys(IDS, f"{TODAY}:0:99999:7::")
        self.config, self.matches = [], []
        for name in ("ops", "second"):
            self.directory(f"/home/{name}", IDS[name], 0o750)
        self.directory(f"{self.home}/.ssh", IDS[user], 0o700)
        self.authorize("")
        self.write("/etc/sudoers", "%sudo ALL=(ALL:ALL) ALL\n@includedir /etc/sudoers.d\n", 0o440)
        self.grant("second ALL=(ALL) NOPASSWD: ALL")
        self.append("/etc/group", "ops:x:1000:\nsecond:x:1001:\nteam:x:1500:ops,second\n")
        self.replace("/etc/group", "sudo:x:27:", "sudo:x:27:ops")
        self.write("/etc/hostname", "node1\n")
        self.write("/etc/hosts", "127.0.0.1 localhost\n127.0.1.1 node1.example.org node1\n")
        self.write("/etc/ssh/ssh_host_ed25519_key", (WORK / "host").read_text(), 0o600)

    def path(self, path):
        return self.root / path.lstrip("/")

    def set(self, path, mode, owner=None, group=None):
        if owner is not None:
            os.chown(self.path(path), owner, owner if group is None else group)
        self.path(path).chmod(mode)

    def directory(self, path, owner, mode):
        self.path(path).mkdir(parents=True, exist_ok=True)
        self.set(path, mode, owner)

    def write(self, path, text, mode=0o644, owner=0):
        self.path(path).parent.mkdir(parents=True, exist_ok=True)
        self.path(path).write_text(text)
        self.set(path, mode, owner)

    def append(self, path, text):
        self.path(path).write_text(self.path(path).read_text() + text)

    def replace(self, path, old, new):
        self.path(path).write_text(self.path(path).read_text().replace(old, new))

    def authorize(self, options, key=None):
        self.write(self.keys, f"{options} {key or public_key(self.identity)}".lstrip(), 0o600, IDS[self.user])

    def use(self, identity):
        self.identity = identity
        self.authorize("")

    def grant(self, rules, name="second", mode=0o440):
        shutil.rmtree(self.path("/etc/sudoers.d"), ignore_errors=True)
        self.write(f"/etc/sudoers.d/{name}", rules + "\n", mode)

    def move_keys(self, directory_mode):
        self.path(self.keys).unlink(missing_ok=True)
        self.keys = f"/etc/ssh/keys/{self.user}"
        self.write(self.keys, public_key(self.identity))
        self.set("/etc/ssh/keys", directory_mode)
        self.config.append("AuthorizedKeysFile /etc/ssh/keys/%u")

    def trust_authority(self, principals=None):
        self.authorize("#")
        self.write("/etc/ssh/ca.pub", public_key("ca"))
        self.config += ["TrustedUserCAKeys /etc/ssh/ca.pub"]
        # Only the account under test has a certificate.
        self.write(f"/etc/ssh/principals/{self.user}", f"{self.user}\n" if principals is None else principals)
        self.config += ["AuthorizedPrincipalsFile /etc/ssh/principals/%u"]

    def key_command(self, mode):
        self.authorize("#")
        self.write("/opt/keys", f"#!/bin/sh\necho {public_key('ed25519')}", mode)
        self.matches.append(f"Match User {self.user}\nAuthorizedKeysCommand /opt/keys\nAuthorizedKeysCommandUser nobody")

    def revoke(self, content):
        self.config.append("RevokedKeys /etc/ssh/revoked")
        if content:
            shutil.copy(WORK / content, self.path("/etc/ssh/revoked"))

    def deny_access(self, rules):
        self.replace("/etc/pam.d/sshd", "@include common-account", "account required pam_access.so\n@include common-account")
        self.write("/etc/security/access.conf", rules)

    def write_accounts(self, shells):
        """Replaces the lines of the three accounts."""
        homes = {name: "/root" if name == "root" else f"/home/{name}" for name in IDS}
        lines = {
            "/etc/passwd": [f"{name}:x:{number}:{number}::{homes[name]}:{shells[name]}" for name, number in IDS.items()],
            "/etc/shadow": [f"{name}:{self.hashes[name]}:{self.dates[name]}:" for name in IDS],
        }
        for path, account_lines in lines.items():
            others = [line for line in self.path(path).read_text().splitlines() if line.split(":")[0] not in IDS]
            self.path(path).write_text("\n".join([*account_lines, *others, ""]))

    def finish(self):
        self.write_accounts(self.shells)
        lines = ["Include /etc/ssh/sshd_config.d/*.conf", *self.config, "UsePAM yes", "KbdInteractiveAuthentication no", *self.matches]
        self.write("/etc/ssh/sshd_config", "\n".join([*lines, ""]), 0o600)

    def gives_root(self, name):
        has_password = self.hashes[name] == HASH
        options = {
            "StrictHostKeyChecking": "no", "UserKnownHostsFile": "/dev/null", "IdentitiesOnly": "yes", "KexAlgorithms": "curve25519-sha256",
            "NumberOfPasswordPrompts": int(has_password), "CertificateFile": WORK / "ed25519-cert.pub", "IdentityFile": WORK / self.identity,
        }
        command = "id -u" if name == "root" else f"sudo {'-S' if has_password else '-n'} /bin/sh -c 'id -u' || sudo -n /bin/bash -c 'id -u'"
        # The certificate and the key command belong to this key, whichever the account's file has.
        keys = ["-i", WORK / "ed25519"]
        result = run(
            "ssh", "-F/dev/null", *(f"-o{key}={value}" for key, value in options.items()), *keys, f"{name}@{ADDRESS}", command,
            check=False, input=PASSWORD + "\n", env={**os.environ, "SSH_ASKPASS": str(WORK / "askpass"), "SSH_ASKPASS_REQUIRE": "force"},
        )
        return result.stdout.endswith("0\n")

    def has_administrator(self):
        """Starts the tree's sshd, and tries to get a root shell."""
        with subprocess.Popen(["chroot", self.root, "/usr/sbin/sshd", "-D", "-e"], stderr=subprocess.PIPE, text=True) as daemon:
            try:
                for line in daemon.stderr:
                    if "Server listening" in line:
                        return any(self.gives_root(name) for name in dict.fromkeys(["ops", self.user]))
                raise AssertionError("sshd does not start")
            finally:
                daemon.terminate()


def config(line):
    return lambda system: system.config.append(line)


def match(criteria, line):
    return lambda system: system.matches.append(f"Match {criteria.format(system.user)}\n{line}")


def options(text):
    return lambda system: system.authorize(text)


def dates(text):
    return lambda system: system.dates.update({system.user: text})


def sudoers(*arguments):
    return lambda system: system.grant(*arguments)


# Traits that apply to any account.
TRAITS = {
    "plain key": lambda s: None,
    "key file of root's": lambda s: s.set(s.keys, 0o644, 0),
    "private key file of root's": lambda s: s.set(s.keys, 0o600, 0),
    "key file of another user's": lambda s: s.set(s.keys, 0o644, 1),
    "writable key file": lambda s: s.set(s.keys, 0o666),
    ".ssh of root's": lambda s: (s.set(f"{s.home}/.ssh", 0o755, 0), s.set(s.keys, 0o644, 0)),
    "home of another user's": lambda s: s.set(s.home, 0o755, 1),
    "home that a team may write": lambda s: s.set(s.home, 0o775, IDS[s.user], 1500),
    "StrictModes off and needed": lambda s: (s.config.append("StrictModes no"), s.set(s.keys, 0o644, 1)),
    "central key directory": lambda s: s.move_keys(0o755),
    "writable central key directory": lambda s: s.move_keys(0o1777),
    "closed central key directory": lambda s: s.move_keys(0o700),
    "no key files": config("AuthorizedKeysFile none"),
    "forced command": options('no-pty,command="echo log in as ops"'),
    "restricted key": options("restrict,port-forwarding"),
    "unknown option": options("no-such-option"),
    "expired key": options('expiry-time="20200101"'),
    "key that expires later": options('expiry-time="29990101"'),
    "key for this network": options('from="192.0.2.0/24"'),
    "key for localhost": options('from="127.0.0.1"'),
    "truncated key": lambda s: s.authorize("", public_key("ed25519")[:60] + "\n"),
    "RSA key": lambda s: s.use("rsa"),
    "RSA key that is too short": lambda s: (s.use("rsa"), s.config.append("RequiredRSASize 3072")),
    "algorithm removed": config("PubkeyAcceptedAlgorithms -ssh-ed25519*,rsa*"),
    "other algorithms": config("PubkeyAcceptedKeyTypes ecdsa-sha2-nistp256"),
    "revoked key": lambda s: s.revoke("ed25519.pub"),
    "revocation list": lambda s: s.revoke("list.krl"),
    "another key revoked": lambda s: s.revoke("host.pub"),
    "missing revocation list": lambda s: s.revoke(None),
    "certificate": lambda s: s.trust_authority(),
    "certificate without principals": lambda s: s.trust_authority("# nobody\n"),
    "certificate with a forced command": lambda s: s.trust_authority(f'command="true" {s.user}\n'),
    "authority in the key file": lambda s: s.authorize("cert-authority", public_key("ca")),
    "key command": lambda s: s.key_command(0o755),
    "key command that cannot run": lambda s: s.key_command(0o644),
    "AllowUsers ops": config("AllowUsers op?"),
    "AllowUsers by address": config("AllowUsers ops *@192.0.2.*"),
    "AllowGroups sudo": config("AllowGroups sudo"),
    "DenyGroups": config("DenyGroups second root"),
    "keys off for the user": match("User {}", "PubkeyAuthentication no"),
    "keys off for others": match("User *,!{}", "PubkeyAuthentication no"),
    "passwords stay on for a network": match("Address 192.0.2.0/24 Group sudo", "PasswordAuthentication yes"),
    "two factors": match("User {}", "AuthenticationMethods publickey,password"),
}
# These traits would lock ops out before os-harden runs, so they apply only to the other accounts.
ACCOUNT_TRAITS = {
    "expired account": dates(f"{TODAY}:0:99999:7::{TODAY - 2}"),
    "account that expires later": dates(f"{TODAY}:0:99999:7::{TODAY + 400}"),
    "aged password": dates(f"{TODAY - 100}:0:90:7::"),
    "aged password, PAM off": lambda s: (dates("0:0:90:7::")(s), s.config.append("UsePAM no")),
    "locked password": lambda s: s.hashes.update({s.user: "!"}),
    "nologin": lambda s: s.shells.update({s.user: "/usr/sbin/nologin"}),
    "missing shell": lambda s: s.shells.update({s.user: "/bin/fish"}),
    "SFTP only": match("User {}", "ForceCommand internal-sftp"),
    "pam_access denies": lambda s: s.deny_access("-:ALL EXCEPT (sudo):ALL\n"),
    "pam_access allows a network": lambda s: s.deny_access("+:ALL:192.0.2.\n-:ALL:ALL\n"),
    "forced commands only for root": config("PermitRootLogin forced-commands-only"),
}
SUDO_TRAITS = {
    "one command": sudoers("second ALL=(root) NOPASSWD: /usr/bin/uptime"),
    "a shell": sudoers("second ALL=(root) NOPASSWD: /usr/bin/bash"),
    "needs a password that is not set": sudoers("second ALL=(ALL) ALL"),
    "a later rule needs a password": sudoers("second ALL=(ALL) NOPASSWD: ALL\n%team ALL=(ALL) ALL"),
    "not as root": sudoers("second ALL=(ALL,!root) NOPASSWD: ALL"),
    "aliases": sudoers("User_Alias ADMINS = nobody, \\\n %second\nCmnd_Alias ANY = ALL\nADMINS node* = NOPASSWD: ANY"),
    "negated user": sudoers("%team,!second ALL=(ALL) NOPASSWD: ALL"),
    "another host": sudoers("second node2=(ALL) NOPASSWD: ALL"),
    "qualified host name": sudoers("second node1.example.org=(ALL) NOPASSWD: ALL"),
    "host name that is an alias": lambda s: (s.grant("second node1=NOPASSWD: ALL"), s.write("/etc/hosts", "127.0.0.1 localhost node1\n")),
    "no authentication": sudoers("Defaults:second !authenticate\n#1001 ALL=(ALL) ALL"),
    "ignored file name": sudoers("second ALL=(ALL) NOPASSWD: ALL", "second.conf"),
    "writable file": sudoers("second ALL=(ALL) NOPASSWD: ALL", "second", 0o666),
    "directory not included": lambda s: s.replace("/etc/sudoers", "@includedir", "# includedir"),
}


@contextlib.contextmanager
def overlay():
    for name in ("upper", "work", "root"):
        shutil.rmtree(WORK / name, ignore_errors=True)
        (WORK / name).mkdir()
    run("mount", "-t", "overlay", "-o", f"lowerdir={WORK}/sudo:{DEBIAN},upperdir={WORK}/upper,workdir={WORK}/work", "tree", WORK / "root")
    try:
        # sshd and sudo need only these devices.
        for name, minor in (("null", 3), ("urandom", 9)):
            device = WORK / "root/dev" / name
            if not device.is_char_device():
                run("mknod", "-m", "666", device, "c", 1, minor)
        (WORK / "root/run/sshd").mkdir(exist_ok=True)
        yield
    finally:
        run("umount", "-l", WORK / "root")


def try_case(user, profile, traits):
    """Returns os-harden's status, after checking it against sshd."""
    with overlay():
        system = System(user)
        for trait in traits:
            (TRAITS | ACCOUNT_TRAITS | SUDO_TRAITS)[trait](system)
        system.finish()
        if not system.has_administrator():
            return None
        findings = run("os-audit", "--root", system.root, "--profile", profile, check=False).stdout
        applied = run("os-harden", "apply", "--root", system.root, input=findings, check=False)
        if applied.returncode == 0:
            assert system.has_administrator(), f"locked out: {applied.stderr}"
            return 0
        assert applied.returncode == 1 and '"error":"guard"' in applied.stdout, applied.stderr
        assert not system.path("/var/lib/bareplane").exists(), "a refusal has changed something"
        # Without any login to lose, the guard lets the same changes through.
        system.write_accounts(dict.fromkeys(IDS, "/bin/false"))
        run("os-harden", "apply", "--root", system.root, input=findings)
        system.write_accounts(system.shells)
        assert not system.has_administrator(), f"refused, although a login still works: {applied.stderr}"
        return 1


def prepare():
    os.umask(0o022)
    socket.sethostname("node1")
    run("ip", "link", "set", "lo", "up")
    run("ip", "address", "add", f"{ADDRESS}/32", "dev", "lo")
    for name in ("host", "ca", "ed25519"):
        run("ssh-keygen", "-t", "ed25519", "-N", "", "-f", WORK / name)
    run("ssh-keygen", "-t", "rsa", "-b", "2048", "-N", "", "-f", WORK / "rsa")
    run("ssh-keygen", "-s", WORK / "ca", "-I", "test", "-n", ",".join(IDS), WORK / "ed25519.pub")
    run("ssh-keygen", "-k", "-f", WORK / "list.krl", WORK / "ed25519.pub")
    (WORK / "askpass").write_text(f"#!/bin/sh\necho {PASSWORD}\n")
    (WORK / "askpass").chmod(0o755)
    for name in ("usr", "etc"):
        shutil.copytree(SUDO_FILES / name, WORK / "sudo" / name, symlinks=True)
    (WORK / "sudo/usr/bin/sudo").chmod(0o4755)


def main():
    prepare()
    rng = Random(os.environ.get("SEED", "1"))
    accounts = dict.fromkeys(TRAITS, ("ops", "ops", "second", "second", "root"))
    accounts |= dict.fromkeys(ACCOUNT_TRAITS, ("second", "second", "root")) | dict.fromkeys(SUDO_TRAITS, ("second",))
    cases = [(rng.choice(users), [trait]) for trait, users in accounts.items()]
    for _ in range(100 if os.environ.get("SOAK") else 10):
        cases.append(("second", [rng.choice(list(TRAITS)), rng.choice([*ACCOUNT_TRAITS, *SUDO_TRAITS])]))
    statuses, failures = [], 0
    for user, traits in cases:
        profile = rng.choice(["minimal", "kubernetes-node", "kubernetes-node"])
        try:
            statuses.append(try_case(user, profile, traits))
            print(f"status {statuses[-1]}: {user}, {profile}, {traits}", flush=True)
        except AssertionError as error:
            failures += 1
            print(f"violated: {user}, {profile}, {traits}: {error}", flush=True)
    assert min(statuses.count(0), statuses.count(1)) > len(cases) / 4, "too few cases of one outcome"
    return failures > 0


HASH = run("openssl", "passwd", "-6", "-stdin", input=PASSWORD).stdout.strip()
sys.exit(main())
