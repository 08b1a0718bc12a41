# One platform: its hosts, its cluster, and what runs on it. All keys: man bareplane-platform
#
# `cluster-up --plan platform.yaml`: what would change
# `cluster-up platform.yaml`: build it; run it again after each edit
# `bareplane status platform.yaml`: is everything healthy?
version: 1

cluster:
  name: @name@
  # To upgrade, raise it by one minor version at a time.
  # @tested@.
  kubernetes: "1.36.3"
  # The pod network. For another one, write `other_cni` instead.
  cni: {calico: v3.32.1, encap: vxlan-cross-subnet}
#  registry_mirrors: {docker.io: ["https://mirror.lan"]}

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

# Roles: lb, control-plane, etcd, worker. To monitor a host's hardware, add `bmc: {address: …}`.
hosts:
@hosts@

# The rest is optional.

# For every upgrade, reboot and changed setting.
#maintenance:
#  drain: {timeout_s: 600}
#  check: {command: "curl -fsS https://shop.lan/health"}

# Commands take these addresses and logins with --platform FILE.
#endpoints:
#  zabbix: {server: "zabbix.lan:10051", api: "https://zabbix.lan"}
#  elasticsearch: ["https://es.lan:9200"]
#  kibana: https://kibana.lan:5601
#  kafka: ["kafka1.lan:9092"]
#  registries: ["registry.lan:5000"]
#  charts: https://git.lan/platform/charts.git

# A secret is env:NAME or file:PATH, never the secret itself.
#logins:
#  zabbix: {token: "env:ZABBIX_TOKEN"}
#  elasticsearch: {user: elastic, password: "env:ELASTIC_PASSWORD"}
#  charts: {token: "env:CHARTS_TOKEN"}

# A Zabbix agent and checks on every host. `openssl rand -hex 32` makes the key.
#monitoring:
#  psk: file:/etc/bareplane/zabbix.psk

# The logs of all pods and the journals of all hosts.
#logging:
#  keep: 30d
#  shipper: {user: shipper, password: "env:SHIPPER_PASSWORD"}

# Manifests and Helm charts, installed in this order. share/bareplane/examples/addons.yaml has more.
#addons:
#  - {name: argocd, namespace: argocd, repo: "https://argoproj.github.io/argo-helm", chart: argo-cd, version: "10.1.1"}

# A job in the cluster that commits new image tags to endpoints.charts.
#image_updates:
#  image: registry.lan:5000/bareplane-ci:0.1.0
#  images:
#    - {name: "registry.lan:5000/shop/api", file: api/values.yaml, constraint: "^1"}
