"""Generates platform documents for the commands that prepare a host."""

import copy


def some(rng, optional):
    return {key: value for key, value in optional.items() if rng.random() < 0.6}


def generate(rng, roles=("control-plane", "etcd")):
    """The host cp1 has these roles. Other hosts make an odd number of control plane nodes."""
    subnet = rng.choice([77, 78])
    addresses = iter(rng.sample(range(2, 99), 9))
    encapsulations = ["none", "ipip", "ipip-cross-subnet", "vxlan", "vxlan-cross-subnet"]
    cni = {"calico": "v3.31.7"} | some(
        rng,
        {
            "encap": rng.choice(encapsulations),
            "wireguard": True,
            "block_size": rng.choice([24, 27]),
            "autodetect": rng.choice(["interface=eth0", "can-reach=10.0.0.1"]),
        },
    )
    runtime = {"containerd": "2.3"} | some(rng, {"pause": f"mirror.example/pause:3.{rng.randint(1, 9)}"})
    network = {"node_cidrs": [f"10.{subnet}.0.0/24"], "pod_cidr": f"10.{rng.randint(240, 249)}.0.0/16", "service_cidr": "10.96.0.0/16", "vips": [f"10.{subnet}.0.100"]}
    names = {"lb1": ["lb"], "lb2": ["lb"], "cp1": list(roles)}
    names |= {f"cp{number}": ["control-plane", "etcd"] for number in range(2, 4 if "control-plane" in roles else 5)}
    hosts = [{"name": name, "roles": roles, "ip": f"10.{subnet}.0.{next(addresses)}"} for name, roles in names.items()]
    if rng.random() < 0.4:
        network["node_cidrs"].append("fd77::/64")
        network |= {"pod_cidr6": "fd44::/56", "service_cidr6": "fd96::/112"}
        hosts = [host | {"ip6": f"fd77::{number}"} for number, host in enumerate(hosts, 2)]
    return {
        "version": 1,
        "cluster": {"name": "lab", "kubernetes": rng.choice(["1.33.4", "1.36.3", "1.37.1"]), "cni": cni, "runtime": runtime},
        "network": network,
        "load_balancing": {"vrid": rng.randint(1, 255), "interface": "eth0"},
        "hosts": hosts,
    }


def omit(rng, document):
    """Returns a copy without IPv6, or without the optional settings of the cluster."""
    document = copy.deepcopy(document)
    cluster, network = document["cluster"], document["network"]
    if "pod_cidr6" in network and rng.random() < 0.6:
        del network["pod_cidr6"], network["service_cidr6"], network["node_cidrs"][1:]
        for host in document["hosts"]:
            del host["ip6"]
    cluster.pop("swap", None)
    cluster["cni"] = {"calico": cluster["cni"]["calico"]}
    cluster["runtime"].pop("pause", None)
    return document
