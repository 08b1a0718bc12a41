# Every field there is, none at its default.
version: 1
cluster:
  name: lab
  kubernetes: "1.36.3"
  runtime: {containerd: "2.3", pause: "registry.k8s.io/pause:3.10.2"}
  cni:
    calico: v3.31.7
    encap: vxlan-cross-subnet
    block_size: 25
    block_size6: 121
    autodetect: cidr=10.77.0.0/24
    wireguard: true
  swap: limited-swap
  max_pods: 200
  image_repository: registry.lan:5000/k8s
  api_server: {extra_names: ["*.api.example", 192.0.2.7], flags: {event-ttl: 2h}}
  controller_manager: {flags: {profiling: false}}
  scheduler: {flags: {v: 2}}
  etcd: {flags: {quota-backend-bytes: 4294967296}}
  kubelet: {flags: {node-labels: "a=b,c=d"}}
  audit: {level: request, log_path: /srv/audit/api.log, max_age_days: 7, max_backups: 3, max_size_mb: 50}
  oidc:
    issuer_url: https://id.lab.example/realms/lab
    client_id: kubernetes
    ca: |
      -----BEGIN CERTIFICATE-----
      AAAA
      -----END CERTIFICATE-----
    username_claim: email
    username_prefix: "oidc:"
    groups_claim: groups
    groups_prefix: "oidc:"
    required_claims: {hd: lab.example}
    signing_algorithms: [ES256]
  encryption: {provider: aescbc, key_generation: 2}
  backup:
    dir: /srv/backups
    keep: 30
    schedule: "*-*-* 02:30"
    offsite: {url: /mnt/backups, region: eu-west-1, recipients_file: /etc/backup.pub, keep: 90}
  certificate_renewal: {within: 90d, schedule: "Tue 10:00"}
network:
  node_cidrs: ["fd77::/64", 10.77.0.0/24]
  bmc_cidrs: [10.78.0.0/24]
  pod_cidr: 10.244.0.0/16
  pod_cidr6: fd44::/56
  service_cidr: 10.96.0.0/16
  service_cidr6: fd96::/112
  node_mask: 23
  node_mask6: 63
  vips: ["fd77::100", 10.77.0.100]
  api_port: 7443
  mtu: 9000
  domain: lab.example
  api_name: api.lab.example
  dns_domain: lab.local
  dns: {forwarders: ["10.77.0.53:53"], zones: {corp: ["10.77.0.54:5353"]}}
load_balancing:
  vrid: 51
  advert_ms: 200
  preempt: true
  check: {mode: script, interval_ms: 2000, rise: 3, fall: 4}
  interface: eth0
  port: 8443
  health_port: 8405
  stats_socket: /run/haproxy/other.sock
  ca_file: /etc/haproxy/ca.crt
  listeners:
    - {name: http, port: 80, node_port: 30080}
    - {name: https, port: 443, node_port: 30443, proxy_protocol: true, health_check_node_port: 32000}
defaults:
  ssh: {user: ops, port: 2222, key: ~/.ssh/id}
  os: debian-12
hosts:
  - {name: lb2, roles: [lb], ip: 10.77.0.12, ip6: "fd77::12", priority: 100}
  - {name: cp1, roles: [control-plane, etcd, worker], ip: 10.77.0.21, ip6: "fd77::21"}
  - name: lb1
    roles: [lb]
    ip: 10.77.0.11
    ip6: "fd77::11"
    interface: eth1
    priority: 200
    bmc: {address: 10.78.0.11, kind: ipmi}
    labels: {zone: a}
    os: debian-13
    kubernetes: "1.35.1"
    ssh: {user: root, port: 22, key: /root/.ssh/id}
endpoints:
  zabbix: {server: "zabbix.lan:10051", api: https://zabbix.lan/api_jsonrpc.php}
  registries: [registry.lan:5000]
  elasticsearch: ["https://es1.lan:9200"]
  kafka: [kafka1.lan:9092]
