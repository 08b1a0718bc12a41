apiVersion: v2
name: traefik
version: 41.3.0
description: A stand-in for the upstream chart, which reads the values that Bareplane sets
