# The checks of `bareplane status` on one host. It prepends the variables; the arguments are the host's name and roles.
# Each line of output starts with the name of its probe and a tab. A probe's last line is `exit STATUS`.
# shellcheck shell=bash disable=SC2154
set -u
export LC_ALL=C PATH=$COMMANDS:$PATH:/usr/sbin:/sbin KUBECONFIG=/etc/kubernetes/admin.conf
PKI=/etc/kubernetes/pki

# probe NAME COMMAND…: runs it in the background. Lines are written whole, so that those of other probes do not mix in.
probe() {
  { "${@:2}" 2>&1; printf '\nexit %s\n' $?; } | awk -v name="$1" 'length { print name "\t" substr($0, 1, 3900); fflush() }' &
}

with_document() { "$@" - <<<"$DOCUMENT"; }

# age FILE…: prints the age of the newest file in seconds, if there is one.
age() { stat -c %Y "$@" 2>/dev/null | sort -n | tail -n 1 | { ! read -r time || echo "$((EPOCHSECONDS - time))"; }; }

units() {
  systemctl show --property=Id,ActiveState,Result haproxy keepalived zabbix-agent bareplane-{backup,checks,hardware,heartbeat}.timer \
    bareplane-{backup,logs-journal,logs-pods}.service |
    awk -v RS= -v FS='\n' '{ for (i = 1; i <= NF; i++) { split($i, pair, "="); unit[pair[1]] = pair[2] }
      print unit["Id"], unit["ActiveState"], unit["Result"] }'
}

ages() {
  echo "backup $(age "$BACKUP_DIR"/*.tar)"
  echo "sent $(age /var/lib/bareplane/monitor/sent)"
  echo "monitoring $(age /etc/bareplane/agents/zabbix.psk)"
  echo "readings $(age /var/lib/bareplane/monitor/readings)"
  echo "batch $(find /var/lib/bareplane/shipper /var/lib/node-logs -name '*.batch' -mmin +5 -exec stat -c %Y {} + 2>/dev/null | sort -n | { ! read -r time || echo "$((EPOCHSECONDS - time))"; })"
}

# The metrics of the log shippers, as units or as a DaemonSet. Those of a shipper that has gone are left out.
shippers() {
  find /var/lib/bareplane/shipper /var/lib/node-logs -maxdepth 1 -name '*.prom' -mmin -60 -exec grep -h '^[a-z]' {} + 2>/dev/null
  echo "now $EPOCHSECONDS"
}

# The file systems that the platform writes to, and all other local disks.
disks() {
  {
    df --output=pcent,ipcent,target / /var/{log,lib/{bareplane,containerd,etcd,kubelet,node-logs}} "$BACKUP_DIR"
    df --output=pcent,ipcent,target --local --type={ext4,xfs,btrfs,zfs}
  } 2>/dev/null | sort -uk3
}

# Connects to up to four DNS pods. The kubelet may read their addresses. A refusal has crossed the network too.
pods() {
  local list address node
  list=$(kubectl --kubeconfig /etc/kubernetes/kubelet.conf --request-timeout "$CHECK_TIMEOUT" get endpoints kube-dns \
    -n kube-system -o 'jsonpath={range .subsets[*].addresses[*]}{.ip} {.nodeName}{"\n"}{end}') || return
  while read -r address node; do
    # shellcheck disable=SC2016 # for the inner shell
    [[ $(timeout "$CONNECT_SECONDS" bash -c ': </dev/tcp/$0/53 && echo open' "$address" 2>&1) =~ open|refused ]] || echo "unreachable $node" &
  done < <(grep . <<<"$list" | shuf -n 4)
  wait
}

hardware() {
  local readings=/var/lib/bareplane/monitor/readings
  [ -e $readings ] || return 0
  grep -h '^{"record":"scrape"' $readings
  grep -v '^{"record":"scrape"' $readings | thresh -q --findings-only /etc/bareplane/agents/bmc-limits.yaml
}

# list KINDS FIELD…: prints the kind, namespace, name and these fields of each object, between bars.
list() {
  local field template='{.kind}|{.metadata.namespace}|{.metadata.name}'
  for field in "${@:2}"; do template+="|{$field}"; done
  kubectl --request-timeout "$CHECK_TIMEOUT" get --all-namespaces "$1" -o "jsonpath={range .items[*]}$template{\"\\n\"}{end}"
}

workloads() {
  list deployments,statefulsets,daemonsets,cronjobs .spec.replicas .status.{availableReplicas,updatedReplicas} \
    .status.{desiredNumberScheduled,numberAvailable} '.status.conditions[?(@.type=="Progressing")].reason' \
    .status.{lastScheduleTime,lastSuccessfulTime} '.status.active[*].name'
}

applications() { list applications.argoproj.io .status.{health,sync}.status; }

main() {
  printf 'login\t%s\nlogin\texit 0\n' "$EUID"
  [ "$EUID" = 0 ] || return 0
  probe units units
  probe ages ages
  probe disks disks
  probe shippers shippers
  if [[ ,$2, == *,lb,* ]]; then
    probe haproxy lb-stats show --socket "$SOCKET" --timeout "$CHECK_TIMEOUT"
    probe vip vip-status "${VIPS[@]/#/--vip=}" --timeout "$CHECK_TIMEOUT"
  fi
  if [[ " ${OBSERVERS[*]} " == *" $1 "* ]]; then
    probe etcd with_document etcd-check check --ca $PKI/etcd/ca.crt --cert $PKI/apiserver-etcd-client.crt \
      --key $PKI/apiserver-etcd-client.key --timeout "$CHECK_TIMEOUT"
    probe nodes with_document cluster-verify run --checks "$NODE_CHECKS" --timeout "$CHECK_TIMEOUT"
    probe redundancy with_document cluster-verify run --checks redundancy --timeout "$CHECK_TIMEOUT"
    probe workloads workloads
    probe applications applications
  fi
  if [[ ,$2, == *,control-plane,* || ,$2, == *,worker,* ]]; then
    probe certificates cert-expiry scan --timeout "$CHECK_TIMEOUT"
    probe pods pods
  fi
  [ "$1" != "$POLLER" ] || probe hardware hardware
  wait
}
main "$@" </dev/null
