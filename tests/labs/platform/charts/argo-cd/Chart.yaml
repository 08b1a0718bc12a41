apiVersion: v2
name: argo-cd
version: 10.1.1
description: A stand-in for the upstream chart, which reads the values that Bareplane sets
