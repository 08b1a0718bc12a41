#!/bin/bash
# A nightly img-push and img-sign deliver each image and signature once, and drop none.
# Weight: 0.75
# Needs: need_registry
. "$(dirname "$0")/../lib.sh"
uses oracles registry
requires docker-registry openssl
trap 'status=$?; registry_down "$WORK"; end_test "$status"' EXIT

export DOCKER_CONFIG=$WORK
registry_plain "$WORK"
export PLAIN_REGISTRY
conformance img-push img-sign
