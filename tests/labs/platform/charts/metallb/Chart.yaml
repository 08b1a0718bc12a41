apiVersion: v2
name: metallb
version: 0.15.2
description: A stand-in for the upstream chart, which reads the values that Bareplane sets
