"""The cluster's commands that the operator runs on files: the document, routes, manifests and certificates."""

import hashlib
import http.server
import json
from typing import Any

from ..entry import entry
from ..servers import free_port
from ..trial import ROOT, Trial
from .cluster_tls import issue, serve_https
from .documents import nodes, platform, site

EXAMPLES = ROOT / "tests/fixtures/examples"


@entry("inventory", "list the hosts of the document", size=50, unit="hosts")
def inventory_nodes(trial: Trial) -> None:
    document = trial.write_json("platform.yaml", platform(trial, trial.size))
    output = trial.measure(["inventory", "nodes", document])
    trial.expect(len(output.records()), trial.size, "hosts")


@entry("inventory", "validate a document with racks, from a pipe", size=50, unit="hosts")
def inventory_validate(trial: Trial) -> None:
    document = site(trial, trial.size)
    groups = document["cluster"]["node_groups"]
    document["accept"] = [f"cluster.node_groups.{len(groups)}.select"]
    groups.append({"select": "rack=spare", "labels": {"spare": "yes"}})

    output = trial.measure(["inventory", "validate"], stdin=trial.write_json("platform.yaml", document))
    trial.expect(output.stderr.count("rack=spare matches no host"), 1, "warnings of the last group")


@entry("inventory", "validate a document with a mistake in every host", size=50, unit="hosts")
def inventory_mistakes(trial: Trial) -> None:
    document = site(trial, trial.size)
    document["network"]["bmc_cidrs"] = ["10.2.0.0/16"]

    output = trial.measure(["inventory", "validate", trial.write_json("platform.yaml", document)], status=2)
    trial.expect(output.stderr.count("is in none of network.bmc_cidrs"), trial.size, "problems")


@entry("inventory", "print the inventory for Ansible", size=50, unit="hosts")
def inventory_ansible(trial: Trial) -> None:
    document = trial.write_json("platform.yaml", site(trial, trial.size))
    output = trial.measure(["inventory", "ansible", "--list", document])
    trial.expect(len(json.loads(output.text())["_meta"]["hostvars"]), trial.size, "hosts")


@entry("inventory", "select half of the hosts by name, as the flows do", size=50, unit="hosts")
def inventory_select(trial: Trial) -> None:
    document = site(trial, trial.size)
    chosen = trial.random.sample(document["hosts"], trial.size // 2)
    expression = " || ".join(f"name={host['name']}" for host in chosen)

    output = trial.measure(["inventory", "select", expression, trial.write_json("platform.yaml", document)])
    trial.expect(len(output.records()), len(chosen), "hosts")


@entry("inventory", "compare two documents in which every host differs", size=50, unit="hosts")
def inventory_diff(trial: Trial) -> None:
    document = site(trial, trial.size)
    before = trial.write_json("before.yaml", document)
    for host in document["hosts"]:
        host["interface"] = "bond0"
    after = trial.write_json("after.yaml", document)

    output = trial.measure(["inventory", "diff", before, after], status=1)
    trial.expect(len(output.records()), trial.size, "differences")


@entry("net-plan", "check the document against a node's routes", size=50, unit="hosts")
def net_plan(trial: Trial) -> None:
    document = site(trial, trial.size)
    routes: list[dict[str, Any]] = [
        {"dst": f"10.{64 + number // 256}.{number % 256}.{block * 64}/26", "gateway": host["ip"], "dev": "vxlan.calico"}
        for number, host in enumerate(nodes(document))
        for block in range(trial.random.randint(1, 4))
    ]
    routes.append({"dst": "10.96.7.0/24", "dev": "eth1"})

    arguments = ["net-plan", "check", "--routes", "-", str(trial.write_json("platform.yaml", document))]
    output = trial.measure(arguments, stdin=trial.write_json("routes.json", routes), status=1)
    trial.expect([finding["check"] for finding in output.records() if finding["status"] == "fail"], ["route"], "conflicts")


@entry("hosts-render", "check a file that lists the hosts outside the block", size=50, unit="hosts")
def hosts_render_check(trial: Trial) -> None:
    document = site(trial, trial.size)
    trial.write("root/etc/hosts", "127.0.0.1 localhost\n" + "".join(f"{host['ip']} {host['name']}\n" for host in document["hosts"]))

    output = trial.measure(["hosts-render", "check", "--root", "root", "--host", "w1", trial.write_json("platform.yaml", document)])
    trial.expect(sum(finding["check"] == "hosts-duplicate" for finding in output.records()), trial.size, "duplicates")


@entry("hosts-render", "replace the block after a change of the domain, from a pipe", size=50, unit="hosts")
def hosts_render_apply(trial: Trial) -> None:
    document = site(trial, trial.size)
    hosts_file = trial.write("root/etc/hosts", "127.0.0.1 localhost\n")
    arguments = ["hosts-render", "apply", "--root", "root", "--host", "w1"]
    trial.run(arguments, stdin=trial.write_json("before.yaml", document))

    document["network"]["domain"] = "example.org"
    trial.measure(arguments, stdin=trial.write_json("after.yaml", document))
    trial.expect(hosts_file.read_text().count(".example.org "), trial.size, "lines")


def custom_resource_definition(trial: Trial, number: int) -> str:
    """Returns a definition like those that make up most of Calico's manifest."""
    fields = "".join(
        f"            field{trial.random.getrandbits(32):x}:\n              description: A setting of Felix.\n              type: string\n"
        for _ in range(trial.random.randint(20, 100))
    )
    return (
        f"apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\nmetadata:\n  name: kind{number}s.crd.projectcalico.org\n"
        f"spec:\n  versions:\n    - name: v1\n      schema:\n        openAPIV3Schema:\n          properties:\n{fields}---\n"
    )


@entry("calico-cidr", "set the document's network in a manifest, from a pipe", size=25, unit="definitions")
def calico_cidr(trial: Trial) -> None:
    definitions = "".join(custom_resource_definition(trial, number) for number in range(trial.size))
    manifest = trial.write("calico.yaml", definitions + (EXAMPLES / "calico.yaml").read_text())
    document = trial.write_json("platform.yaml", platform(trial, 7))

    text = trial.measure(["calico-cidr", "set", "--platform", document], stdin=manifest).text()
    trial.expect(text.startswith(definitions), True, "the definitions are kept")
    trial.expect(text.count("10.64.0.0/12"), 1, "pod networks")


@entry("cert-expiry", "scan the kubelets' certificates, each with its own CA, in a directory", size=50, unit="hosts")
def cert_expiry(trial: Trial) -> None:
    for host in platform(trial, trial.size)["hosts"]:
        certificate = issue(trial, host["name"], [host["ip"]])
        trial.write(f"collected/{host['name']}/kubelet.crt", certificate.path.read_text() + certificate.ca.read_text())

    output = trial.measure(["cert-expiry", "scan", "collected"])
    trial.expect(len(output.records("certificate")), 2 * trial.size, "certificates")


@entry("cluster-download", "download and verify the manifests of add-ons, from a stand-in", size=10, unit="add-ons")
def cluster_download(trial: Trial) -> None:
    manifests = {f"app{number}": custom_resource_definition(trial, number).encode() * 20 for number in range(trial.size)}

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            manifest = manifests[self.path.removeprefix("/")]
            self.send_response(200)
            self.send_header("Content-Length", str(len(manifest)))
            self.end_headers()
            self.wfile.write(manifest)

        def log_message(self, *_: object) -> None:
            pass

    certificate = issue(trial, "mirror", ["127.0.0.1"])
    port = free_port()
    serve_https(trial, Handler, certificate, ("127.0.0.1", port))

    document = platform(trial, 7)
    document["addons"] = [
        {"name": name, "manifest": f"https://127.0.0.1:{port}/{name}", "sha256": hashlib.sha256(manifest).hexdigest()}
        for name, manifest in manifests.items()
    ]
    path = trial.write_json("platform.yaml", document)

    output = trial.measure(["cluster-download", "--only", "addons", "--proxy", "none", "--ca-file", certificate.ca, path])
    trial.expect(len(output.records("download")), trial.size, "downloads")
