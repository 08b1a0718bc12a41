import json
import re
from xml.etree import ElementTree as ET

from conformance import TreeCommand, read_tree, require, run

from . import _platform

SYSCTL = "/etc/sysctl.d/99-zz-bareplane-node.conf"
MODULES = "/etc/modules-load.d/bareplane-node.conf"
ADMIN_SYSCTL = "/etc/sysctl.d/50-admin.conf"
FOREIGN_MOUNT = "nas:/export /srv nfs defaults 0 0\n"
ZONE = "/etc/firewalld/zones/public.xml"


def enabled(unit):
    """In a tree, a file that holds only a path counts as a link."""
    return {f"/etc/systemd/system/multi-user.target.wants/{unit}": f"/lib/systemd/system/{unit}"}


def is_node(document):
    return bool({"control-plane", "worker"} & set(document["hosts"][2]["roles"]))


def disables_swap(document):
    return is_node(document) and document["cluster"].get("swap", "off") == "off"


class _NodePrep(TreeCommand):
    examples = 4

    def clean_files(self):
        modules = ["overlay", "br_netfilter", "nf_conntrack", "ipip", "vxlan", "wireguard"]
        return {
            "/etc/os-release": 'ID=debian\nVERSION_ID="12"\n',
            "/etc/fstab": "/dev/sda1 / ext4 defaults 0 1\n/swap.img none swap sw 0 0\n",
            "/lib/modules/6.1.0/modules.dep": "".join(f"kernel/{name}.ko:\n" for name in modules),
            **enabled("chrony.service"),
        }

    def generate(self, rng):
        document = _platform.generate(rng, rng.choice([["control-plane", "etcd"], ["worker"], ["worker"], ["lb"]]))
        if rng.random() < 0.25:
            document["cluster"]["swap"] = rng.choice(["no-swap", "limited-swap"])
        return document

    def omit(self, rng, document):
        return _platform.omit(rng, document)

    def is_reachable(self, old, new):
        return disables_swap(new) or not disables_swap(old)

    def argv(self, verb, document):
        (self.work / "platform.json").write_text(json.dumps(document))
        return [self.command, verb, "--root", self.root, *([] if verb == "undo" else ["--host", "cp1", "platform.json"])]

    def managed_state(self):
        tree = read_tree(self.root)
        tree["/etc/fstab"] = [line for line in self.read("/etc/fstab").splitlines() if " swap sw " in line and not line.startswith("#")]
        return {path: content for path, content in tree.items() if path not in (ADMIN_SYSCTL, "/etc/machine-id")}

    def drift(self, rng, document):
        edits = [("/etc/hostname", "cp1", "debian"), self.firewall_drift]
        if is_node(document):
            edits += [(SYSCTL, "ip_forward = 1", "ip_forward = 0"), (SYSCTL, "kernel.panic = 10\n", ""), (MODULES, "overlay\n", "")]
        if disables_swap(document):
            edits.append(("/etc/fstab", "/dev/sda1", "/dev/sdb2 none swap sw 0 0\n/dev/sda1"))
        path, old, new = rng.choice(edits)
        self.write(path, self.read(path).replace(old, new))

    def add_foreign(self, rng):
        self.write("/etc/fstab", self.read("/etc/fstab") + FOREIGN_MOUNT)
        self.write(ADMIN_SYSCTL, f"vm.max_map_count = {rng.randint(70000, 300000)}\n")

    def foreign_state(self):
        return {"mount": FOREIGN_MOUNT in self.read("/etc/fstab"), "sysctl": self.read(ADMIN_SYSCTL)}

    def other_owner(self, rng):
        """A node that has joined under another name keeps it; one that has lost its name gets it back."""
        document = self.generate(rng)
        for registered, status, hostname in (("cp2", 1, "debian\n"), ("cp1.example.org", 0, "cp1.example.org\n")):
            self.reset()
            self.write("/etc/hostname", "debian\n")
            self.write("/etc/kubernetes/kubelet.conf", "")
            key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "-"]
            pem = run(["openssl", "req", "-x509", *key, "-subj", f"/O=system:nodes/CN=system:node:{registered}"])
            self.write("/var/lib/kubelet/pki/kubelet-client-current.pem", pem.stdout)
            applied = self.expect([status], "apply", document)
            require(self.read("/etc/hostname") == hostname, f"the node {registered} has another hostname{applied}")


class Nftables(_NodePrep):
    laws = (*TreeCommand.laws, "larger_value_stays", "chain_removed")
    firewall_drift = ("/etc/bareplane/node.nft", "dport 22 ", "dport 23 ")

    def clean_files(self):
        rules = "table inet filter {\n\tchain input {\n\t\ttype filter hook input priority 0; policy drop;\n\t}\n}\n"
        return super().clean_files() | enabled("nftables.service") | {"/etc/nftables.conf": rules}

    def larger_value_stays(self, rng):
        """A limit that the administrator has raised is in effect after apply, in whichever file it was raised."""
        document, key, value = _platform.generate(rng), "fs.inotify.max_user_instances", rng.randint(9000, 99000)
        self._state_after_clean_apply(document)
        path = rng.choice([SYSCTL, ADMIN_SYSCTL])
        self.write(path, self.read(SYSCTL).replace(f"{key} = 8192", f"{key} = {value}"))
        applied = self.expect([0], "apply", document)
        files = sorted((self.root / "etc/sysctl.d").iterdir())
        values = re.findall(rf"{key} = (\d+)", "".join(file.read_text() for file in files))
        require(values[-1] == str(value), f"{key} was {value}, and is {values[-1]}{applied}")

    def chain_removed(self, rng):
        """nft refuses the whole ruleset if node-prep's file names a chain that no longer exists."""
        document = self.generate(rng)
        self._state_after_clean_apply(document)
        self.write("/etc/nftables.conf", 'include "/etc/bareplane/node.nft"\n')
        self.expect([1], "check", document)
        applied = self.expect([0], "apply", document)
        require("inet filter" not in self.read("/etc/bareplane/node.nft"), f"the rules stayed{applied}")


class Ufw(_NodePrep):
    firewall_drift = ("/etc/ufw/before.rules", "--dport 22 ", "--dport 23 ")

    def clean_files(self):
        rules = "*filter\nCOMMIT\n"
        return super().clean_files() | {"/etc/ufw/ufw.conf": "ENABLED=yes\n", "/etc/ufw/before.rules": rules, "/etc/ufw/before6.rules": rules}


class Firewalld(_NodePrep):
    firewall_drift = (ZONE, '<port port="22" protocol="tcp"/>', "")
    foreign_port = '<port port="9100" protocol="tcp"/>'

    def clean_files(self):
        return super().clean_files() | enabled("firewalld.service") | {ZONE: '<zone>\n  <service name="cockpit"/>\n</zone>\n'}

    def managed_state(self):
        """The order of a zone's elements means nothing, and an empty zone is as good as none."""
        state = {path: content for path, content in super().managed_state().items() if "firewalld" not in path}
        for path in (self.root / "etc/firewalld/zones").glob("*.xml"):
            for element in ET.parse(path).getroot():
                if element.get("port") != "9100":
                    state[f"{[(one.tag, one.attrib) for one in element.iter()]}/{path.name}"] = "open"
        return state

    def add_foreign(self, rng):
        """`firewall-cmd --permanent` also writes each part of a rich rule on its own line."""
        super().add_foreign(rng)
        self.write(ZONE, self.read(ZONE).replace("><", ">\n    <").replace("</zone>", f"  {self.foreign_port}\n</zone>"))

    def foreign_state(self):
        return super().foreign_state() | {"port": self.foreign_port in self.read(ZONE), "service": "cockpit" in self.read(ZONE)}
