version: 1
cluster: {name: lab, kubernetes: "1.36.3"}
network:
  node_cidrs: [10.77.0.0/24, "fd77::/64"]
  pod_cidr: 10.244.0.0/16
  service_cidr: 10.96.0.0/16
  vips: [10.77.0.100]
  domain: lab.example
  api_name: api
load_balancing: {vrid: 51, interface: eth0}
hosts:
  - {name: lb1, roles: [lb], ip: 10.77.0.11}
  - {name: cp1, roles: [control-plane, etcd], ip: 10.77.0.21, ip6: "fd77::21"}
  - {name: w1, roles: [worker], ip: 10.77.0.31}
