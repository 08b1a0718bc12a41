apiVersion: v2
name: local-path-provisioner
version: 0.0.37
description: A stand-in for the upstream chart, which reads the values that Bareplane sets
