version: 1
cluster: {name: lab, kubernetes: "1.34.3"}
network: {node_cidrs: [10.77.0.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16, api_endpoint: 10.77.0.21}
defaults: {ssh: {user: root}}
host_image: {authorized_keys: platform.yaml, gateways: [10.77.0.1], dns: [10.77.0.1]}
hosts:
  - {name: cp1, roles: [control-plane], ip: 10.77.0.21, uuid: 4c4c4544-0042-3510-8052-b4c04f333232, install: {macs: ["52:54:00:00:00:01"], disks: [A]}}
