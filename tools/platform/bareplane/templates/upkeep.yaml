  backup:
    # An encrypted copy of each daily backup. Instead of S3, url can be a mounted directory.
    offsite:
      url: s3://backups/kubernetes
      endpoint: https://s3.lan
      recipients_file: /etc/bareplane/backup.pub
      # For the data of its volumes, each worker has a login that reaches only kubernetes/CLUSTER.volumes/NAME/.
      node_logins:@node_logins@
  # How the nodes pull from your registry. For a login, add `user` and `password: "env:NAME"`.
  registries:
    registry.lan: {ca_file: /etc/bareplane/ca.crt}
