# The checks of `bareplane status` for a host that has no `bareplane probe`: one of release 0.2.0 or before, or one without
# any commands. Add no check here. The variables come first; the arguments are the host's name and roles.
# Each line of output starts with the name of its probe and a tab, or with `NAME+` if the next one continues it.
# A probe's last line is `exit STATUS`.
# shellcheck shell=bash disable=SC2154
set -u
export LC_ALL=C PATH=$COMMANDS:$PATH:/usr/sbin:/sbin KUBECONFIG=/etc/kubernetes/admin.conf
PKI=/etc/kubernetes/pki AGENTS=/etc/bareplane/agents MONITOR=/var/lib/bareplane/monitor
JOURNAL=/var/lib/bareplane/node-roll/journal.json

# probe NAME COMMAND…: runs it in the background. Other probes cannot mix into a write of at most 4,096 bytes, so longer
# lines are split, between UTF-8 characters.
probe() {
  { "${@:2}" 2>&1; printf '\nexit %s\n' $?; } | awk -v name="$1" '{
    for (start = 1; start <= length($0); start += size) {
      for (size = 3900; size > 3897 && substr($0, start + size, 1) ~ /[\200-\277]/; ) size--
      print name (start + size <= length($0) ? "+" : "") "\t" substr($0, start, size); fflush()
    } }' &
}

# A here-string could need room on a full disk.
with_document() { printf '%s\n' "$DOCUMENT" | "$@" -; }

# with_rates NAME ARGUMENT…: runs cluster-verify, with the earlier readings if a timer keeps them.
with_rates() {
  if [ -d "$RATES_DIR" ]; then set -- "$@" --state "$RATES_DIR/$1"; fi
  with_document cluster-verify "${@:2}"
}

# urls CA URL…
urls() {
  if [ -e "$1" ]; then set -- "$@" --ca-file "$1"; fi
  cluster-verify urls --timeout "$CHECK_TIMEOUT" "${@:2}"
}

# age FILE…: prints the age of the newest file in seconds, if there is one.
age() { stat -c %Y "$@" 2>/dev/null | sort -n | tail -n 1 | { ! read -r time || echo "$((EPOCHSECONDS - time))"; }; }

# show PROPERTY,… UNIT…: prints a line for each unit.
show() (
  set -o pipefail
  systemctl show --property="$1" "${@:2}" | awk -v RS= -v FS='\n' -v list="$1" '{ split("", unit); count = split(list, names, ",")
    for (i = 1; i <= NF; i++) { split($i, pair, "="); unit[pair[1]] = pair[2] }
    for (i = 1; i <= count; i++) printf "%s%s", unit[names[i]] == "" ? "-" : unit[names[i]], i < count ? " " : "\n" }'
)

units() {
  show Id,ActiveState,Result,LoadState haproxy keepalived zabbix-agent bareplane-{backup,checks,hardware,heartbeat,renewal}.timer \
    bareplane-{approver,backup,logs-audit,logs-journal,logs-pods,logs-metadata,renewal}.service
}

# The units of pipelines, as dag-render names them.
steps() {
  echo "uptime $(cut -d. -f1 /proc/uptime)"
  show Id,ActiveState,Type,NRestarts,ExecMainStartTimestampMonotonic --all 'bareplane-*.*.service' 'bareplane-*.target'
}

# Prints `running` while a flow or a roll holds its lock, and then the journal of the last roll.
operation() {
  local lock
  for lock in /run/bareplane/{cluster,node-roll}.lock; do [ ! -e "$lock" ] || flock -ns "$lock" true || echo running; done
  [ ! -e $JOURNAL ] || cat $JOURNAL
}

firewall() { if [ -e /etc/bareplane/firewall.nft ]; then nft list chain inet bareplane_host input; else echo absent; fi; }

# shellcheck disable=SC2046 # our own names
ages() {
  echo "backup $(age "$BACKUP_DIR"/*.tar)"
  echo "ca $(age $PKI/ca.crt)"
  echo "sent $(age $MONITOR/sent)"
  echo "monitoring $(age $AGENTS/zabbix.psk)"
  echo "readings $(age $MONITOR/readings)"
  echo "offsite $(age "$BACKUP_DIR/.offsite")"
  echo "offsite-settings $(age $AGENTS/backup.json)"
  echo "progress $(age /run/bareplane/cluster.lock $JOURNAL)"
  # shellcheck disable=SC2046 # our own names
  echo "damaged $(age $(find /var/lib/bareplane/shipper /var/lib/node-logs -name '*.damaged' 2>/dev/null))"
  # shellcheck disable=SC2046 # likewise
  echo "rejected $(age $(find /var/lib/bareplane/shipper /var/lib/node-logs -name 'rejected*' -size +0 2>/dev/null))"
  echo "batch $(find /var/lib/bareplane/shipper /var/lib/node-logs -name '*.batch' -mmin +5 -exec stat -c %Y {} + 2>/dev/null | sort -n | { ! read -r time || echo "$((EPOCHSECONDS - time))"; })"
}

# The metrics of the log shippers, as units or as a DaemonSet. Those of a shipper that has gone are left out.
shippers() {
  find /var/lib/bareplane/shipper /var/lib/node-logs -maxdepth 1 -name '*.prom' -mmin -60 -exec grep -h '^[a-z]' {} + 2>/dev/null
  echo "now $EPOCHSECONDS"
}

# The file systems that the platform writes to, and all other local disks.
disks() {
  local path paths=() usage
  for path in / /var/{log,lib/{bareplane,containerd,etcd,kubelet,node-logs}} "$BACKUP_DIR"; do [ ! -e "$path" ] || paths+=("$path"); done
  usage=$(df --output=pcent,ipcent,target "${paths[@]}") || return
  # This fails if no disk has such a type.
  { echo "$usage" && df --output=pcent,ipcent,target --local --type={ext4,xfs,btrfs,zfs} 2>/dev/null; } | sort -uk3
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
  local readings=$MONITOR/readings
  [ -e $readings ] || return 0
  grep -h '^{"record":"scrape"' $readings
  # The poller's own run of thresh has the state for delays and hysteresis. Earlier releases did not save its findings.
  if [ -e $MONITOR/findings ]; then
    sed '/"check":"scrape-up"/d' $MONITOR/findings
  else
    thresh -q --findings-only $AGENTS/bmc-limits.yaml $readings | sed '/"check":"scrape-up"/d'
    # Status 1 may be that of a finding that was left out.
    return $((PIPESTATUS[0] > 1 ? PIPESTATUS[0] : 0))
  fi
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
    .status.{lastScheduleTime,lastSuccessfulTime} '.status.active[*].name' \
    .metadata.generation .status.{observedGeneration,updatedNumberScheduled,numberMisscheduled}
}

applications() { list applications.argoproj.io .status.{health,sync}.status; }

main() {
  printf 'login\t%s\nlogin\texit 0\n' "$EUID"
  [ "$EUID" = 0 ] || return 0
  local commands
  commands=$(command -v cluster-verify)
  if "${commands%/*}/bareplane" probe --help &>/dev/null; then
    printf '%s\n' "$SETTINGS" | "${commands%/*}/bareplane" probe --host "$1"
    return
  fi
  probe units units
  probe ages ages
  probe disks disks
  probe shippers shippers
  probe steps steps
  probe operation operation
  probe firewall firewall
  [ "$2" = worker ] || probe components with_rates components components --host "$1" --timeout "${CONNECT_SECONDS}s"
  if [[ ,$2, == *,lb,* ]]; then
    probe haproxy lb-stats show --socket "$SOCKET" --timeout "$CHECK_TIMEOUT"
    probe vip vip-status "${VIPS[@]/#/--vip=}" --timeout "$CHECK_TIMEOUT"
  fi
  if [[ " ${OBSERVERS[*]} " == *" $1 "* ]]; then
    probe etcd with_document etcd-check check --ca $PKI/etcd/ca.crt --cert $PKI/apiserver-etcd-client.crt \
      --key $PKI/apiserver-etcd-client.key --timeout "$CHECK_TIMEOUT"
    probe nodes with_document cluster-verify run --checks "$NODE_CHECKS" --timeout "$CHECK_TIMEOUT"
    probe objects with_rates kubelets run --checks workloads,kubelets --timeout "$CHECK_TIMEOUT"
    [ ${#URLS[@]} = 0 ] || probe urls urls $AGENTS/urls-ca.crt "${URLS[@]}"
    probe redundancy with_document cluster-verify run --checks redundancy --timeout "$CHECK_TIMEOUT"
    [ ${#TLS_ENDPOINTS[@]} = 0 ] || probe tls cert-expiry scan --warn 21d --crit 7d --timeout "$CHECK_TIMEOUT" "${TLS_ENDPOINTS[@]}"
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
