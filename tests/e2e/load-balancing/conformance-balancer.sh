#!/bin/bash
# lb-apply and `vip-status release` pass the conformance suite for mutating commands, with real haproxy and keepalived.
# Weight: 0.75
# Needs: root, need haproxy=haproxy keepalived=keepalived ip=iproute2
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "keepalived needs root"
requires haproxy keepalived ip
ip link add eth0 type veth peer name eth1
ip link set eth0 up
ip link set eth1 up
export CA_FILE=$WORK/ca.crt
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca -keyout "$WORK/ca.key" -out "$CA_FILE" 2>/dev/null

conformance lb-apply vip-status
