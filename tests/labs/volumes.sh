# shellcheck shell=bash
# A cluster with two workers, the real local-path provisioner, and SeaweedFS behind TLS as its off-site store.
#
#   volumes_lab              brings it up, and changes to $WORK. w1 has a login of its own; w2 shares that of cp1
#   store_up, store_down     connects the store to the hosts' network, or cuts it off
#   back_up HOST             runs the host's timer now
#   restore ARG…             runs cluster-restore-volume with the right key

uses cluster s3 seaweedfs guide-steps platform/images

STORE_ADDRESS=10.79.3.254 STORE_PORT=8333
export BACKUP_SECRET_KEY=secret-of-the-tests BACKUP_KEY_W1=secret-of-w1

need_volumes_lab() {
  need_cluster_hosts && need_seaweedfs && need age=age socat=socat restic=restic && need_forge HELM kubernetes-helm &&
    need_go_oracle addons github.com/rancher/local-path-provisioner go.universe.tf/metallb/{controller,speaker}
}

volumes_lab() {
  need_volumes_lab || skip "a component is missing"
  PATH=$HELM/bin:$PATH
  cluster_lab safe-small+
  trap 'status=$?; store_down; kill "${STORE_RELAY:-}" 2>/dev/null || true; s3_down "$WORK"; cluster_down; end_test $status' EXIT
  cd "$WORK" || exit

  start_store
  age-keygen -o backup.key 2>/dev/null
  age-keygen -y backup.key >backup.pub
  import_provisioner
  cp -r "$ROOT/tests/labs/platform/charts/local-path-provisioner" chart
  cp "$ROOT/tests/labs/platform/charts/rbac.yaml" chart/templates

  # shellcheck disable=SC2016 # for jq
  edit_document '.cluster.backup = {schedule: "Mon *-02-29", offsite: {url: "s3://lake/main", $endpoint, keep: 2,
      recipients_file: "\($work)/backup.pub", node_logins: {w1: {user: "w1", password: "env:BACKUP_KEY_W1"}}}} |
    .accept += ["cluster.backup.offsite.node_logins"] |
    .logins.backup = {user: "key", password: "env:BACKUP_SECRET_KEY", ca_file: "\($work)/store.crt"} |
    .addons = [{name: "storage", namespace: "storage", chart: "chart", privileged: true, values: {
      storageClass: {defaultClass: true, defaultVolumeType: $type}, helperImage: {repository: $busybox[0], tag: $busybox[1]}}}]' \
    --arg work "$WORK" --arg endpoint "https://$STORE_ADDRESS:$STORE_PORT" --arg type "${VOLUME_TYPE:-local}" \
    --argjson busybox "$(jq -R 'split(":")' <<<"$BUSYBOX_IMAGE")"
  expect 0 flow cluster-up apply --part addons,offsite,volumes platform.yaml
  stop_catching_up
}

import_provisioner() { import_programs docker.io/rancher/local-path-provisioner:lab "$ORACLES/addons/local-path-provisioner"; }

# A test decides when a backup runs.
stop_catching_up() {
  local name
  for name in cp1 $(lab_hosts worker); do hosts exec "$name" systemctl stop bareplane-volumes-missed.timer || true; done
}

# The server is outside the lab, so that it survives all hosts.
start_store() {
  SEAWEEDFS_IDENTITIES=$(jq -n '[{name: "w1", credentials: [{accessKey: "w1", secretKey: env.BACKUP_KEY_W1}],
    actions: [("Read", "Write", "List") + ":lake/main/lab.volumes/w1/*"]}]') seaweedfs_up "$WORK" || fail "SeaweedFS does not start"
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=store -addext "subjectAltName=IP:$STORE_ADDRESS" \
    -addext basicConstraints=CA:FALSE -keyout store.key -out store.crt 2>/dev/null
  socat -b 262144 "UNIX-LISTEN:$WORK/store.sock,fork" "TCP:${S3#http://}" 2>/dev/null &
  STORE_RELAY=$!
  store_up
}

store_up() {
  job client socat -b 262144 "OPENSSL-LISTEN:$STORE_PORT,bind=$STORE_ADDRESS,fork,reuseaddr,verify=0,cert=$WORK/store.crt,key=$WORK/store.key" \
    "UNIX-CONNECT:$WORK/store.sock" 2>/dev/null
  STORE_FRONT=$JOB
  within 30 client curl -s --noproxy '*' --cacert "$WORK/store.crt" -o /dev/null "https://$STORE_ADDRESS:$STORE_PORT/"
}

store_down() {
  [ -z "${STORE_FRONT:-}" ] || end_job "$STORE_FRONT" || true
  STORE_FRONT=""
}

# push_volumes HOST [OPTION…]: the command of the host's timers, with its records and status.
push_volumes() { hosts exec "$1" /opt/bareplane/backup-store push-volumes "${@:2}" /etc/bareplane/agents/volumes.json; }
back_up() { hosts exec "$1" systemctl start bareplane-volumes.service; }
restore() { flow cluster-restore-volume "$@" --identity "$WORK/backup.key" "$WORK/platform.yaml"; }
# verify_claims: prints the findings about the backups, as `bareplane status` gets them.
verify_claims() {
  { client cluster-verify run --checks workloads --kubeconfig "$LAB_KUBECONFIG" "$WORK/platform.yaml" || true; } |
    jq -c 'select(.check == "volume-backup")'
}

node_of() { kubectl -n shop get pod "$1" -o 'jsonpath={.spec.nodeName}'; }
is_ready() { [ "$(kubectl -n shop get pod "$1" -o 'jsonpath={.status.conditions[?(@.type=="Ready")].status}' 2>/dev/null)" = True ]; }
in_pod() { kubectl -n shop exec -i "$1" -- "${@:2}"; }

# create_stateful_set NAME NODE ANNOTATIONS CONTAINER: one replica that prefers the node, with the claim data-NAME-0.
create_stateful_set() {
  jq -n --arg name "$1" --arg node "$2" --argjson annotations "$3" --argjson container "$4" '{apiVersion: "apps/v1", kind: "StatefulSet",
    metadata: {$name}, spec: {selector: {matchLabels: {app: $name}}, template: {metadata: {labels: {app: $name}, $annotations},
      spec: {terminationGracePeriodSeconds: 2, containers: [{$name} + $container],
        affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100,
          preference: {matchFields: [{key: "metadata.name", operator: "In", values: [$node]}]}}]}}}},
    volumeClaimTemplates: [{metadata: {name: "data"}, spec: {accessModes: ["ReadWriteOnce"], resources: {requests: {storage: "1Gi"}}}}]}}' |
    kubectl -n shop create -f - >/dev/null
}
