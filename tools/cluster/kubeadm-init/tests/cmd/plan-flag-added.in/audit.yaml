apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
apiServer: {extraArgs: [{name: audit-log-path, value: /var/log/audit.log}]}
