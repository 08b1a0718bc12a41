{
  "cluster": {
    "cni": null,
    "kubernetes": "1.36.3",
    "max_pods": 110,
    "name": "lab",
    "runtime": null,
    "swap": "off"
  },
  "defaults": {
    "os": null,
    "ssh": {
      "key": null,
      "port": 22,
      "user": null
    }
  },
  "endpoints": {
    "elasticsearch": [],
    "kafka": [],
    "registries": [],
    "zabbix": null
  },
  "hosts": [
    {
      "bmc": null,
      "interface": null,
      "ip": "10.77.0.21",
      "ip6": null,
      "kubernetes": null,
      "labels": {},
      "name": "cp1",
      "os": null,
      "priority": null,
      "roles": [
        "control-plane",
        "etcd"
      ],
      "ssh": {
        "key": null,
        "port": 22,
        "user": null
      }
    },
    {
      "bmc": null,
      "interface": null,
      "ip": "10.77.0.31",
      "ip6": null,
      "kubernetes": null,
      "labels": {
        "zone": "a"
      },
      "name": "w1",
      "os": null,
      "priority": null,
      "roles": [
        "worker"
      ],
      "ssh": {
        "key": null,
        "port": 22,
        "user": null
      }
    }
  ],
  "load_balancing": null,
  "network": {
    "api_port": 6443,
    "bmc_cidrs": [],
    "dns_domain": "cluster.local",
    "mtu": 1500,
    "node_cidrs": [
      "10.77.0.0/24"
    ],
    "node_mask": 24,
    "node_mask6": 64,
    "pod_cidr": "10.244.0.0/16",
    "pod_cidr6": null,
    "service_cidr": "10.96.0.0/16",
    "service_cidr6": null,
    "vips": []
  },
  "version": 1
}
