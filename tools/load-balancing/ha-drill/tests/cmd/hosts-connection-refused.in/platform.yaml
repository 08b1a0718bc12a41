version: 1
cluster: {name: lab, kubernetes: "1.36.3"}
network: {node_cidrs: [192.0.2.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16}
hosts: [{name: cp1, roles: [control-plane, etcd], ip: 192.0.2.21}]
