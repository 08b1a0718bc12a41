# The keys that have no row in the tables, for tests/tests/document_hints.rs.
version: 1
cluster:
  name: lab
  kubernetes: "1.36.3"
  other_cni: {addon: flannel}
  audit:
    policy: {rules: [{level: Metadata, users: [ann]}]}
  backup:
    dir: /srv/backups
    keep: 9
    schedule: hourly
    offsite: {url: /mnt/copies, recipients_file: /etc/copies.pub, keep: 5}
network: {node_cidrs: [192.0.2.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16,
  dns: {forwarders: [192.0.2.53], zones: {corp: [192.0.2.54]}}}
hosts:
  - {name: cp1, roles: [control-plane, worker], ip: 192.0.2.21, bmc: {address: 192.0.2.121, user: admin, legacy_ciphers: true}}
  - name: w1
    roles: [worker]
    ip: 192.0.2.31
    uuid: 4c4c4544-0042-3510-8052-b4c04f333232
    install: {disks: [S3Z9NB0K123456], macs: ["52:54:00:00:00:01"], bond: active-backup, vlan: 30}
    bmc: {address: 192.0.2.131, fingerprint: "sha256:abababababababababababababababababababababababababababababababab"}
host_image:
  authorized_keys: id_ed25519.pub
  gateways: [192.0.2.1]
  dns: [192.0.2.1]
  ntp: [ntp.lan]
  mirror: http://mirror.lan/debian
  security_mirror: http://mirror.lan/security
  packages: [smartmontools]
  directory: /srv/hosts
  url: http://files.lan/hosts
addons: [{name: flannel, manifest: flannel.yaml}]
hardening: {skip: [sshd-tries]}
tls: {cert_file: /etc/site.crt, key: env:KEY}
maintenance:
  max_unavailable: 10%
  allow_downtime: true
  drain: {timeout_s: 60, force: true, delete_emptydir_data: true, pod_selector: app=web, grace_period_s: 5, replacement_timeout_s: 9}
  check: {command: check-shop, timeout_s: 30}
endpoints:
  zabbix: {server: "zabbix.lan:10051", api: https://zabbix.lan}
  gitlab: https://git.lan
  charts: https://git.lan/charts
logins:
  zabbix: {token: env:TOKEN}
  kafka: {user: shop, password: env:PASSWORD}
monitoring:
  psk: env:PSK
  urls: [https://shop.lan]
  ca_file: /etc/site-ca.crt
  notify:
    mail: {server: "mail.lan:25", security: none, from: a@shop.lan, to: [b@shop.lan]}
    webhook: env:HOOK
    webhook_format: pagerduty
    routing_key: env:KEY
    working_hours: mon-fri 08:00-18:00
    repeat: 1h
    heartbeat: {webhook: env:HOOK}
    routes: [{name: a, namespaces: [a], areas: [etcd], level: warning, to: [c@shop.lan], webhook: env:HOOK, webhook_format: pagerduty, routing_key: env:KEY}]
image_updates:
  image: registry.lan/updater:1
  images:
    - name: registry.lan/api
      file: values.yaml
      chart: api
      strategy: semver
      constraint: ">=1"
      allow: ^v
      ignore: [v0]
      extract: (.*)
      prereleases: true
      any_series: true
      min_age: 1d
      require_platform: linux/amd64
      max_inspect: 9
      public_key: /etc/release.pub
