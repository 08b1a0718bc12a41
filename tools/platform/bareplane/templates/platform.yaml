# One platform: its hosts, its cluster, and what runs on it. All keys: man bareplane-platform
#
# `cluster-up plan platform.yaml`: what would change
# `cluster-up apply platform.yaml`: build it; run it again after each edit
# `bareplane status platform.yaml`: is everything healthy?
version: 1

cluster:
  name: @name@
  # To upgrade, raise it by one minor version at a time. Each gets fixes for about a year:
  # see https://kubernetes.io/releases/
  kubernetes: "1.37.4"
  # containerd 2.3 has long-term support. Its package would give containers only 1024 open files.
  runtime: {containerd: "2.3"}
  max_open_files: 524288
  # The pod network. For another one, write `other_cni` instead.
  cni: {calico: v3.33.1, encap: vxlan-cross-subnet}
  # A silent node loses its traffic after 20 s, and its pods 30 s later. `standard` waits 50 s, then 5 minutes.
  failover: fast
  # Without any key: Secrets are encrypted, requests to the API are logged, privileged pods are refused, kubelets
  # are verified, certificates are renewed, etcd is backed up every day, and each host has a firewall.
# @upkeep@
#  registry_mirrors: {docker.io: ["https://mirror.lan"]}
#  node_groups: [{select: "name=w3", labels: {disk: ssd}, taints: ["dedicated=db:NoSchedule"]}]

network:
  # The networks of the hosts.
  node_cidrs: [@node_cidrs@]
  # These two must not overlap any network that you use, and cannot be changed later.
  @cluster_networks@
#  proxy: {url: "http://proxy.lan:3128", no_proxy: [.lan]}
@balancing@

# The repositories of Kubernetes, and of Docker for containerd 2. Each may have a `mirror`.
# cluster-up downloads their keys and Calico's manifest; for a site without internet, see cluster-download(1).
packages: {kubernetes: {}, docker: {}}

defaults:
  # With by_name, your ssh configuration applies. For another user than root, add `sudo: true`.
  ssh: @ssh@
@selinux@

# Roles: lb, control-plane, etcd, worker; and monitor, for a host that gets a Zabbix server.
# To watch a host's hardware, add `bmc: {address: …}`.
hosts:
@hosts@

# Each host drops what its roles do not need. To open more:
@firewall@

# The rest is optional.

# For every upgrade, reboot and changed setting.
#maintenance:
#  drain: {timeout_s: 600}
#  check: {command: "curl -fsS https://shop.lan/health"}

