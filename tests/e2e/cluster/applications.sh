#!/bin/bash
# No request to an application or to the API fails during a changed kubelet setting, a minor upgrade, an upgrade of
# containerd and a reboot of every host. OPERATIONS="kubelet reboot" runs only these.
# Weight: all
# Needs: root, need_cluster_hosts
# Suite: extended
. "$(dirname "$0")/../lib.sh"
uses cluster application operations
cluster_lab ha+ "$PREVIOUS_KUBERNETES_VERSION"
deploy_application

for operation in ${OPERATIONS:-kubelet upgrade containerd reboot}; do
  "${operation}_prepare" >"$ERR" 2>&1 || fail "$operation cannot be prepared"
  expect 0 observed "${operation}_ours"
  assert_no_failed_request
  within 120 "${operation}_is_done"
  proved "$operation: the application and the API keep serving, for $(observation '.elapsed_ms / 1000 | round') s"
done
