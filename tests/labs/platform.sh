# shellcheck shell=bash
# The platform of docs/whole-platform.md, for the stages tests/e2e/platform/whole-N-*.sh.
#
#   platform_lab [N]     boots bare hosts, or the disks that stage N has saved. Without these, that stage runs first
#   guide N              runs the commands of the guide's step N
#   platform_save N      cuts the power, and saves the disks and the site
#
# Saved disks are used for a day, with the lab and the commands that made them, or while `cluster-lab pin` holds.
# CALICO names a directory with Calico's calico.yaml, and the files of its images in a directory for each.

uses cluster databases zabbix elastic registry packages maven argocd mail s3 seaweedfs feeds
uses guide-steps platform/images platform/site
LAB_VIP=10.77.0.100
[ -z "${CALICO:-}" ] || CALICO_VERSION=$(sed -n 's|.*image: .*/node:||p' "$CALICO/calico.yaml" | sort -u)
PLATFORM_COMMANDS=("${CLUSTER_COMMANDS[@]}" bareplane page-render zbx-sync zbx-lld zbx-send redfish-metrics ipmi-metrics thresh
  es-setup es-query kibana-objects fluentd-render journal-tail log-tail log-parse kube-enrich efk-ship vulndb-build img-build img-label
  img-sbom img-scan scan-gate img-push img-sign image-update tag-watch chart-push helm-bump argo-app argo-wait rollout-check
  backup-store os-audit os-harden)

need_platform() {
  need_cluster_hosts && need_zabbix && need_elastic_users && need_registry && need_maven && need_argocd && need_python &&
    need_mail && need_seaweedfs && need age=age &&
    need git=git haproxy=haproxy redis-server=redis-server && need_debian_packages zabbix-agent && need_forge COREDNS coredns=1.8.4 &&
    need_forge HELM kubernetes-helm && need_forge TRAEFIK traefik=3.7.1 &&
    need_go_oracle addons github.com/rancher/local-path-provisioner go.universe.tf/metallb/{controller,speaker}
}

saved_stage() { echo "$CACHE/cluster-lab/platform${CALICO:+-calico}${DEFAULT_VERSIONS:+-default}-$1"; }
platform_inputs() {
  (cd "$ROOT" && find tests/labs scripts tests/fixtures/examples/basket docs/whole-platform.md -type f ! -name '*.pyc' -exec cksum {} + &&
    cd "$BAREPLANE_BIN" && cksum "${PLATFORM_COMMANDS[@]}") | sort
}
is_saved() {
  [ -n "$(find "$(saved_stage "$1")/site/ca.crt" -mtime -1 2>/dev/null)" ] &&
    { [ -e "$CACHE/cluster-lab/pinned" ] || platform_inputs | cmp -s - "$(saved_stage "$1")/inputs"; }
}

platform_lab() {
  is_root || skip "hosts need root"
  need_platform || skip "a component is missing"
  if [ -z "${IS_ISOLATED:-}" ]; then
    if [ $# != 0 ] && ! is_saved "$1"; then
      # The runner then runs the stage of the header `After`, and this one again.
      [ -z "${IS_UNDER_RUNNER:-}" ] || { echo "stage $1 has saved no disks" && exit 78; }
      bash "$ROOT/tests/e2e/platform/whole-$1"-*.sh
    fi
    rmdir "$WORK" && IS_ISOLATED=yes exec unshare --mount --net "$0"
  fi
  trap 'end_platform $?' EXIT
  export PATH=$BAREPLANE_BIN:$HELM/bin:$PATH:$ROOT/scripts LAB_KUBECONFIG=$WORK/site/operator/admin.conf
  cd "$WORK" && chmod a+x . || exit
  [ $# = 0 ] || cp -a "$(saved_stage "$1")/site" .
  enter_site
  site_up
  [ -n "${WITHOUT_OBSERVERS:-}" ] || observers_up
  export UPLINK=uplink
  # Saved hosts start all their pods while they boot.
  if [ $# = 0 ]; then prepare_bare_hosts; else TIMEOUT_FACTOR=5 hosts load "$(saved_stage "$1")"; fi
  cd "$HOME" || exit
  [ $# = 0 ] || resume_platform
}

end_platform() {
  [ "$1" = 0 ] || kubectl --request-timeout 10s get pods -A -o wide || true
  [ "$1" = 0 ] || kubectl --request-timeout 10s -n logging logs -l app.kubernetes.io/name=node-logs -c pods --prefix --tail 10 || true
  cluster_down
  site_down || true
  end_test "$1"
}

prepare_bare_hosts() {
  local name
  publish_images
  publish_charts
  cluster document ha+ "$PREVIOUS_KUBERNETES_VERSION" | sed 's/10\.79\.3\./10.77.0./' >hosts.yaml
  cluster bare --pull hosts.yaml
  for name in $(hosts hosts | jq -r .name); do
    tar -cC "$(debian_packages zabbix-agent)" . -C /etc resolv.conf | hosts exec "$name" sh -ec '
      mkdir /opt/debian && cd /opt/debian && tar -x && mv resolv.conf /etc
      echo "deb [trusted=yes] file:/opt/debian ./" >/etc/apt/sources.list'
  done
}

# The saved etcd says that all pods are ready, so only containers that started in this lab count.
has_restarted() {
  kubectl get pods -A -o json | jq_check --argjson since "$(stat -c %Y "$LAB_SSH_CONFIG")" '
    [.items[] | select(.metadata.namespace | IN("logging", "bareplane-updates") | not).status |
      select(.phase | IN("Failed", "Succeeded") | not).containerStatuses[0]] |
    length > 0 and all(.ready and (.state.running.startedAt | fromdate >= $since))'
}

# Under cgroup v1, each thread of a host weighs half as much as all its pods, so a burst of checks would starve etcd or
# Traefik. A kubelet resets the weight whenever it starts.
keep_pod_weights() {
  local file
  while sleep 2; do
    for file in /sys/fs/cgroup/cpu/"$LAB"/cp?/kubepods.slice/cpu.shares; do echo 20480 >"$file" || true; done
    for file in /sys/fs/cgroup/cpu/"$LAB"/w?/kubepods.slice/cpu.shares; do echo 6144 >"$file" || true; done
  done 2>/dev/null
}

# The hosts share two cores, where `Nice` and a pod's requests count only within a host. With a third of a control plane's
# weight, a worker starves while the control planes take their backups, or while it has all requests and replaces pods.
# set_worker_weights FACTOR: 1 is the default.
set_worker_weights() {
  local group
  for group in /sys/fs/cgroup{/cpu,}/"$CLUSTER_LAB"/w?; do
    [ ! -e "$group/cpu.shares" ] || echo $((1024 * $1)) >"$group/cpu.shares"
    [ ! -e "$group/cpu.weight" ] || echo $((100 * $1)) >"$group/cpu.weight"
  done
}

resume_platform() {
  local name
  eventually 600 has_restarted
  site_job keep_pod_weights
  [ -z "${WITHOUT_OBSERVERS:-}" ] || return 0
  expect 0 cluster-up apply --part monitoring,logging platform.yaml
  # The shippers have missed what was deleted while the power was off.
  for name in cp1 cp2 cp3 w1 w2; do hosts exec $name mv /var/lib/node-logs{,.old}; done
  expect 0 kubectl -n logging delete pods --all
  expect 0 kubectl -n logging rollout status --timeout 5m daemonset/node-logs
}

platform_save() {
  local saved && saved=$(saved_stage "$1")
  rm -rf "$saved" && install -d -m 0700 "$saved"
  hosts save "$saved"
  cp -a "$WORK/site" "$saved"
  platform_inputs >"$saved/inputs"
}

guide() { bash -eo pipefail -c "$(guide_step whole-platform "$1")"; }

page() { curl -fsS --max-time 10 "https://$LAB_VIP/"; }
