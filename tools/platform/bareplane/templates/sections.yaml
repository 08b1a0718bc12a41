# Your servers. Commands take these addresses and logins with --platform FILE.
endpoints:
  zabbix: {server: "zabbix.lan:10051", api: "https://zabbix.lan"}
  elasticsearch: ["https://es.lan:9200"]
  kibana: https://kibana.lan:5601
  registries: [registry.lan]
  charts: https://git.lan/shop/charts.git

# A secret is env:NAME or file:PATH, never the secret itself. Servers with public certificates need no ca_file.
logins:
  zabbix: {user: Admin, password: "env:ZABBIX_PASSWORD", ca_file: /etc/bareplane/ca.crt}
  elasticsearch: {user: admin, password: "env:ELASTIC_PASSWORD", ca_file: /etc/bareplane/ca.crt}
  kibana: {user: admin, password: "env:ELASTIC_PASSWORD", ca_file: /etc/bareplane/ca.crt}
  charts: {token: "env:CHARTS_TOKEN", ca_file: /etc/bareplane/ca.crt}
  registry: {ca_file: /etc/bareplane/ca.crt}
  backup: {user: bareplane, password: "env:BACKUP_SECRET_KEY", ca_file: /etc/bareplane/ca.crt}
  bmc: {user: root, password: "env:BMC_PASSWORD", ca_file: /etc/bareplane/ca.crt}

# Installed in this order. metrics-server, metallb, elastic and kafka are known by name too.
addons:
  - {name: traefik}
  - {name: local-path}
  - {name: argocd}

# The certificate of your applications. Traefik redirects HTTP to HTTPS.
tls: {cert_file: /etc/bareplane/site.crt, key: "file:/etc/bareplane/site.key"}

# os-harden on every host; ssh then accepts no passwords. `skip: [RULE]` leaves a rule out.
hardening: {}

# A Zabbix agent and checks on every host. `openssl rand -hex 32` makes the key. With the role monitor, leave out
# the key, endpoints.zabbix and logins.zabbix.
monitoring:
  psk: file:/etc/bareplane/zabbix.psk
  # Who is told of a problem. `webhook: env:NAME` and `webhook_format` post to a chat or a pager.
  notify:
    mail: {server: "mail.lan:587", from: zabbix@shop.lan, to: [oncall@shop.lan]}
    # A critical problem is sent again until somebody acknowledges it.
    repeat: 1h
  # Your own sites, such as https://shop.lan/health.
  urls: []

# The logs of all pods and the journals of all hosts. Without `image`, systemd units ship both.
logging:
  keep: 30d
  audit: true
  image: registry.lan/node-logs:@release@
  shipper: {user: shipper, password: "file:/etc/bareplane/shipper.password"}

# A job in the cluster that commits new image tags to endpoints.charts. platform-images builds its image.
image_updates:
  image: registry.lan/image-update:@release@
  schedule: "* * * * *"
  images:
    - {name: registry.lan/shop/basket, file: basket/values.yaml, constraint: "^1", public_key: /etc/bareplane/cosign.pub}
