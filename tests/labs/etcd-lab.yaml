# Several hosts share one disk, and no power cut can befall one of them alone: what etcd
# has written is there after any kill. Waiting for the disk makes it lose its leader.
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
etcd: {local: {extraArgs: [{name: unsafe-no-fsync, value: "true"}]}}
