#!/bin/bash
# The host's part of cluster-bundle, which sets DOCUMENT to the text of the platform document.
#
#   collect-diagnostics collect DIR SINCE ROLES SOCKET   prints this host's diagnostics as a .tar.gz; DIR holds
#                                                        Bareplane's commands, SOCKET is haproxy's admin socket
#   collect-diagnostics redact                           removes secrets from standard input
set -uo pipefail
shopt -s nullglob
export LC_ALL=C

MAX_BYTES=$((4 << 20))
PKI=/etc/kubernetes/pki

# Booleans are marked with \x01 meanwhile, so that flags such as --client-cert-auth=true stay readable.
redact() {
  local name='[a-z0-9_.-]*(password|passwd|passphrase|secret|token|credential|psk|community|(api|access|secret|private|certificate|routing)[_-]?key|key-data|auth)s?'
  local quote="[\\\\\"']*"
  # A string in double quotes, one inside such a string, and one in single quotes. The first two may hold escaped quotes.
  local string='"([^"\\]|\\.)*"|\\"([^"]|\\\\\\")*"'"|'[^']*'"
  sed -E "
    /-----BEGIN [A-Z ]*PRIVATE KEY-----/ {
      :key
      /-----END [A-Z ]*PRIVATE KEY-----/! { \$! { N; b key } }
      s/-----BEGIN [A-Z ]*PRIVATE KEY-----.*/[private key removed]/
    }
    /^[ -]*name: *$quote$name$quote\$/I { n; s/(value:).*/\\1 [removed]/; }
    s/\\b[a-z0-9]{6}\\.[a-z0-9]{16}\\b/[removed]/g
    s/eyJ[A-Za-z0-9_-]+\\.[A-Za-z0-9_-]+\\.[A-Za-z0-9_-]*/[removed]/g
    s/LS0tLS1CRUdJTi[A-Za-z0-9+\\/=]+/[removed]/g
    s|(://[^/:@ ]*):[^/ ]*@|\\1:[removed]@|g
    s/\\b(bearer|basic) +[A-Za-z0-9._~+\\/=-]{8,}/\\1 [removed]/Ig
    s/([=:] *)(true|false)(\$|[ ,\"])/\\1\\x01\\2\\3/g
    s/^([ -]*$name *[=:] *)[^ \\x01].*/\\1\"[removed]\"/I
    s/(\\b$name$quote *[=:] *)($string|[^ ,\\x01]+)/\\1\"[removed]\"/Ig
    s/(--$name +)[^ -][^ ]*/\\1[removed]/Ig
    s/(^[[:space:]]*(auth_pass|stats +auth|user +[^ ]+ +(insecure-)?password)[[:space:]]).*/\\1[removed]/
    s/\\x01//g
  "
}

# known_secrets ROOT: prints the secret material of this host, in pieces too long to occur by chance. The pieces of a
# password have no character that a log would escape.
known_secrets() {
  local keys=("$1$PKI"/*.key "$1$PKI"/etcd/*.key "$1$PKI"/encryption.yam[l] "$1"/var/lib/bareplane/kubeadm/credentials.jso[n])
  local logins=("$1"/etc/bareplane/agents/{*secret,*.psk,notify-routing-ke[y]}) webhook=("$1"/etc/bareplane/agents/notify-webhoo[k])
  local piece='[^"'\''\\<>&]{8,}'
  grep -ohE '[A-Za-z0-9+/]{22,}=*' /dev/null "${keys[@]}"
  grep -aohE "$piece" /dev/null "${logins[@]}"
  {
    sed -E 's|^[a-z]+://[^/]*||' /dev/null "${webhook[@]}"
    sed -n 's/^ *password *= *//p' /dev/null "$1"/etc/containerd/config.tom[l]
  } | grep -aoE "$piece"
}

# save NAME COMMAND…: saves the command's output as NAME. Status 1 is a result; any other failure is listed.
save() {
  local file=$WORK/bundle/$1 status
  mkdir -p "${file%/*}"
  timeout 30 "${@:2}" 2>&1 | tail -c $((2 * MAX_BYTES)) | grep -avFf "$WORK/secrets" | redact | tail -c $MAX_BYTES >"$file"
  status=${PIPESTATUS[0]}
  [ "$status" -le "${TOLERATED_STATUS:-0}" ] || echo "$1: status $status: $(tail -n 1 "$file" | cut -c1-200)" >>"$WORK/bundle/incomplete.txt"
  [ "$status" = 0 ]
}

# save_check COMMAND ARG…: saves the records of one of Bareplane's commands.
save_check() { TOLERATED_STATUS=1 save "checks/$1.ndjson" "$BIN/$1" "${@:2}"; }

# save_files PATH…: saves those that exist.
save_files() {
  local path
  for path; do [ ! -f "$path" ] || save "files$path" tail -c $((2 * MAX_BYTES)) "$path"; done
}

save_journals() {
  local unit
  for unit; do save "journals/${unit%-\*}.log" journalctl --no-pager -q -o short-iso --since "-$SINCE" -n 50000 -u "$unit"; done
}

collect_system() {
  save system/uname.txt uname -a
  save system/date.txt date -u
  save system/uptime.txt uptime
  save system/memory.txt free -m
  save system/disks.txt df -hl -x overlay -x tmpfs
  save system/inodes.txt df -il -x overlay -x tmpfs
  # Arguments can hold secrets, so only the programs' names are listed.
  save system/processes.txt ps -eo pid,user,lstart,pcpu,rss,stat,comm
  save system/units.txt systemctl --no-pager list-units --all --type service,timer
  save network/addresses.txt ip address
  save network/routes.txt ip route show table all
  save network/listeners.txt ss -lntup
  ! command -v nft >/dev/null || save network/nftables.txt nft list ruleset
  ! command -v iptables-save >/dev/null || save network/iptables.txt iptables-save
  save journals/kernel.log journalctl --no-pager -q -o short-iso --since "-$SINCE" -n 50000 _TRANSPORT=kernel
  save_journals 'bareplane-*'
  save_files /etc/{os-release,hosts,resolv.conf,fstab}
}

collect_node() {
  save system/kubelet-version.txt kubelet --version
  save system/containerd-version.txt containerd --version
  save system/containers.txt ctr --connect-timeout 3s -n k8s.io containers list
  save system/tasks.txt ctr --connect-timeout 3s -n k8s.io tasks list
  save_journals kubelet containerd
  save_files /var/lib/kubelet/{config.yaml,kubeadm-flags.env} /etc/{default,sysconfig}/kubelet /etc/containerd/config.toml \
    /etc/kubernetes/manifests/{*,.*.stopped} /etc/cni/net.d/*.conf{,list} \
    /var/log/pods/{kube-system,calico-system,tigera-operator}_*/*/*.log
  save_check cert-expiry scan
}

collect_control_plane() {
  local kubectl=(kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout 5s)
  save_check etcd-check check --endpoints 127.0.0.1:2379 --ca $PKI/etcd/ca.crt --cert $PKI/etcd/healthcheck-client.crt \
    --key $PKI/etcd/healthcheck-client.key
  save api/readyz.txt "${kubectl[@]}" get --raw '/readyz?verbose' || return 0
  save api/nodes.txt "${kubectl[@]}" get nodes -o wide
  save api/pods.txt "${kubectl[@]}" get pods --all-namespaces -o wide
  save api/events.txt "${kubectl[@]}" get events --all-namespaces --sort-by .lastTimestamp
  save api/disruption-budgets.txt "${kubectl[@]}" get poddisruptionbudgets --all-namespaces
  printf %s "${DOCUMENT:-}" >"$WORK/platform.yaml"
  save_check cluster-verify run --kubeconfig /etc/kubernetes/admin.conf "$WORK/platform.yaml"
}

collect_balancer() {
  save_journals haproxy keepalived
  save_files /etc/haproxy/haproxy.cfg /etc/keepalived/keepalived.conf
  save_check lb-stats --socket "$1"
  save_check vip-status
}

collect() {
  BIN=$1 SINCE=$2 PATH=$PATH:/usr/sbin:/sbin
  # A full disk is a common reason for a bundle, so work in memory if possible.
  WORK=$(mktemp -d -p /dev/shm 2>/dev/null || mktemp -d) || exit 3
  trap 'rm -rf "$WORK"' EXIT
  # An empty pattern file must match nothing, also with older versions of grep.
  { known_secrets ""; echo "no secret $RANDOM$RANDOM"; } >"$WORK/secrets"
  collect_system
  [[ $3 != *control-plane* && $3 != *worker* ]] || collect_node
  [[ $3 != *control-plane* ]] || collect_control_plane
  [[ $3 != *lb* ]] || collect_balancer "$4"
  tar -czC "$WORK/bundle" . || exit 3
}

# This script may arrive on standard input, so its commands must not read from there.
if [ "$1" = redact ]; then redact; else "$@" </dev/null; fi
