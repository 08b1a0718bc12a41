# shellcheck shell=bash
# Operations on a cluster lab, for tests and benchmarks (requires cluster.sh). An operation NAME has the functions
# NAME_prepare, NAME_ours, and NAME_is_done, which looks at the hosts.

# on_each ROLE SCRIPT: runs the script on each host of this role.
on_each() {
  local name
  for name in $(lab_hosts "$1"); do hosts exec "$name" sh -c "$2"; done
}
# has_none_in_common FILE FILE: whether both have the same number of lines, and no line is in both.
has_none_in_common() { [ "$(wc -l <"$1")" = "$(wc -l <"$2")" ] && ! grep -qxFf "$1" "$2"; }
# has_nodes FILTER: whether the jq filter holds for every node.
has_nodes() { kubectl get nodes -o json | jq_check "all(.items[]; $1)" >/dev/null; }

upgrade_prepare() { set_kubernetes "$KUBERNETES_VERSION"; }
upgrade_ours() { flow cluster-up "$WORK/platform.yaml"; }
upgrade_is_done() {
  [ "$({ kubectl get nodes -o json | jq -r '.items[].status.nodeInfo.kubeletVersion' &&
    on_each control-plane 'curl -fsk https://127.0.0.1:6443/version | jq -r .gitVersion'; } | sort -u)" = "v$KUBERNETES_VERSION" ]
}

kubelet_prepare() { add_cluster_setting 'max_pods: 70'; }
kubelet_ours() { upgrade_ours; }
kubelet_is_done() { has_nodes '.status.capacity.pods == "70"'; }

# offer_containerd HOST: a repository offers the host's containerd as version 1.7.99, in a package like Docker's.
offer_containerd() {
  # shellcheck disable=SC2016 # for the host's shell
  hosts exec "$1" bash -ec 'mkdir -p /srv/repository /srv/package/DEBIAN && cd /srv/package
    dpkg -L containerd | grep -E "^/usr/bin/|\.service$" | xargs cp --parents -t .
    old=$(containerd --version | cut -d" " -f3 | cut -d~ -f1)
    sed -i "s/${old//./\\.}~/1.7.99~/g" usr/bin/containerd
    printf "Package: containerd.io\nVersion: 1.7.99-1\nArchitecture: amd64\nMaintainer: lab <lab@lab.example>\nDescription: stand-in
Conflicts: containerd\nProvides: containerd\nReplaces: containerd\n" >DEBIAN/control
    dpkg-deb -Znone --build . ../repository/containerd.deb && cd ../repository
    { cat ../package/DEBIAN/control && printf "Filename: ./containerd.deb\nSize: %s\nSHA256: %s\n" \
      "$(stat -c %s containerd.deb)" "$(sha256sum containerd.deb | cut -c1-64)"; } >Packages
    echo "deb [trusted=yes] file:/srv/repository ./" >/etc/apt/sources.list.d/runtime.list
    rm -r /srv/package'
}
containerd_prepare() {
  local name
  for name in $(lab_hosts control-plane) $(lab_hosts worker); do offer_containerd "$name"; done
  add_cluster_setting 'runtime: {containerd: "1.7"}'
}
containerd_ours() { upgrade_ours; }
containerd_is_done() { has_nodes '(.status.nodeInfo.containerRuntimeVersion | startswith("containerd://1.7.99")) and (.spec.unschedulable | not)'; }

boot_ids() { for role in control-plane worker lb; do on_each $role 'cat /proc/sys/kernel/random/boot_id'; done; }
reboot_prepare() { boot_ids >"$WORK/before"; }
reboot_ours() { flow cluster-reboot "$WORK/platform.yaml"; }
reboot_is_done() { boot_ids >"$WORK/after" && has_none_in_common "$WORK/before" "$WORK/after"; }
