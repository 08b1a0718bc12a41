# Disables fsync, whose latency makes etcd lose its leader when several hosts share one disk. That is safe here: killing
# a host does not lose the machine's page cache.
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
etcd: {local: {extraArgs: [{name: unsafe-no-fsync, value: "true"}]}}
