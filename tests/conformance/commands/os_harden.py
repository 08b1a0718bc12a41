"""A document is a selection of rules; every command line gets a new audit of them, as in a pipe."""

import re
from types import MappingProxyType

from conformance import TreeCommand
from conformance.change import require_equal
from conformance.plugin import require
from conformance.process import run
from conformance.tree import read_tree

MARK = "#os-harden# "
FOREIGN = "# foreign"
# A system that fails each rule. Several have lines that override os-harden's own files.
FILES = {
    "/etc/passwd": "root:x:0:0::/root:/bin/sh\nguest:x:1001:1001::/home/guest:/bin/sh\n",
    "/etc/group": "root:x:0:\ncrontab:x:101:\n",
    "/etc/shadow": "root:*:1::::::\nguest::1::::::\n",
    "/etc/login.defs": "UMASK\t\t072\nENCRYPT_METHOD MD5\n",
    "/etc/fstab": "UUID=1 / ext4 defaults 0 1\nUUID=2 /home ext4 defaults 0 2\n",
    "/etc/hosts.equiv": "+\n",
    "/etc/pam.d/common-auth": "auth required pam_unix.so nullok\n",
    "/etc/security/pwquality.conf": "minlen = 6\n",
    "/etc/ssh/sshd_config": "MaxAuthTries 9\nInclude /etc/ssh/sshd_config.d/*.conf\nX11Forwarding yes\n",
    "/etc/sysctl.conf": "kernel.kptr_restrict = 0\n",
    "/etc/apt/apt.conf": 'APT { Get { AllowUnauthenticated "true"; }; };\n',
    "/etc/systemd/journald.conf.d/site.conf": "[Journal]\nStorage=volatile\n",
    "/etc/systemd/system/x.wants/cups.service": "",
    "/etc/systemd/system/x.wants/cups.socket": "",
    "/srv/open": "",
    "/usr/bin/crontab": "",
    "/usr/lib/systemd/system/cups.service": "",
    "/usr/lib/systemd/system/cups.socket": "",
    "/usr/lib/systemd/systemd-journald": "",
    "/usr/sbin/sshd": "OpenSSH_9.2p1",
}
# For each rule, the file that an administrator reverts to break it again.
RULES = {
    "password-empty": "/etc/shadow", "shadow-access": "/etc/shadow", "login-umask": "/etc/login.defs", "login-hash": "/etc/login.defs",
    "mount-home-nodev": "/etc/fstab", "mount-home-nosuid": "/etc/fstab", "hosts-equiv-absent": "/etc/hosts.equiv",
    "pam-nullok": "/etc/pam.d/common-auth", "password-length": "/etc/security/pwquality.conf", "sshd-tries": "/etc/ssh/sshd_config",
    "sysctl-kptr": "/etc/sysctl.conf", "apt-signed": "/etc/apt/apt.conf", "journal-kept": "/etc/systemd/journald.conf.d/site.conf",
    "world-writable": "/srv/open", "sshd-x11": None, "sysctl-dmesg": None, "module-dccp": None, "module-rds": None, "service-cups": None,
    "cron-allow": None,
}


class OsHarden(TreeCommand):
    laws = (*TreeCommand.laws, "script")
    verbs = ("plan", "apply", "undo")
    exempt = MappingProxyType({"other_owner": "a system has one hardening; its files belong to no cluster or document"})
    kills = 8

    def clean_files(self):
        return FILES

    def write(self, path, content, mode=None):
        super().write(path, content, mode or (0o666 if path == "/srv/open" else 0o644))

    def generate(self, rng):
        return {"login-umask", *rng.sample(sorted(RULES), rng.randint(5, len(RULES)))}

    def omit(self, rng, document):
        return set(rng.sample(sorted(document), len(document) // 2))

    def audit(self, document):
        return run(["os-audit", "--root", self.root, "--only", ",".join(sorted(document))])

    def argv(self, verb, document):
        if verb == "undo":
            return [self.command, verb, "--root", self.root]
        (self.work / "findings").write_text(self.audit(document).stdout)
        return [self.command, verb, "--root", self.root, "findings"]

    def managed_state(self):
        """The lines in effect, in any order: the order of the applies decides that of lines and mount options."""
        state = {}
        for path, text in read_tree(self.root).items():
            if "foreign" not in path and path != "/etc/machine-id":
                mode, owner, content = text.split(" ", 2)
                lines = [line for line in content.splitlines() if not line.startswith(MARK) and FOREIGN not in line]
                state[path] = (mode, owner, sorted(sorted(re.split("[ ,]", line)) for line in lines))
        return state

    def drift(self, rng, document):
        path = rng.choice(sorted({RULES[rule] for rule in document} - {None}))
        self.write(path, FILES[path])

    def add_foreign(self, rng):
        self.write("/etc/sysctl.d/50-foreign.conf", "vm.swappiness = 1\n")
        self.write("/etc/ssh/sshd_config.d/50-foreign.conf", "Banner none\n")
        lines = {"/etc/login.defs": "MAIL_DIR /var/mail", "/etc/fstab": "UUID=3 /srv xfs rw 0 0", "/etc/sysctl.conf": "vm.laptop_mode = 0"}
        for path, line in lines.items():
            self.write(path, f"{self.read(path)}{line} {FOREIGN} {rng.random()}\n")

    def foreign_state(self):
        tree = read_tree(self.root)
        lines = {path: [line for line in text.splitlines() if FOREIGN in line] for path, text in tree.items() if FOREIGN in text}
        return lines | {path: text for path, text in tree.items() if "foreign" in path}

    def convergence(self, rng):
        """Omitting a rule must not loosen the system, so `apply A; apply B` equals one apply of both."""
        first = self.generate(rng)
        for second in (self.omit(rng, first), self.generate(rng)):
            want = self._state_after_clean_apply(first | second)
            self._state_after_clean_apply(first)
            applied = self._apply_as_planned(second)
            require(applied.status == 0, f"the second apply failed{applied}")
            require_equal(self.managed_state(), want, "two applies differ from one")
            audit = self.audit(first | second | {"cron-allow-access"})
            require(audit.status == 0, f"a fixed rule still fails{audit}")
            self.expect([0], "plan", second)
            require(not self.expect([0], "apply", second).stdout, "a repeated apply reports changes")

    def script(self, rng):
        """The rendered script makes the same changes as apply, and none in a second run."""
        document = self.generate(rng)
        want = self._state_after_clean_apply(document)
        self.reset()
        script = run([*self.argv("plan", document), "--as", "shell"], cwd=self.work).stdout
        # The tree borrows this machine's programs, read-only.
        enter = """cd "$1" && mkdir -p dev etc/alternatives && : >dev/null && mount --bind /dev/null dev/null
            for name in bin lib lib64; do ln -sfn usr/$name $name; done
            mount --bind -o ro /usr usr && mount --bind -o ro /etc/alternatives etc/alternatives && exec chroot . /bin/sh -s"""
        for is_first in (True, False):
            done = run(["unshare", "--mount", "--net", "sh", "-ec", enter, "-", self.root], stdin=script)
            require(done.status == 0 and bool(done.stdout) == is_first, f"unexpected result of the script{done}")
        for name in ("dev/null", "bin", "lib", "lib64"):
            (self.root / name).unlink()
        require_equal(self.managed_state(), want, f"the script and apply differ for {sorted(document)}")
