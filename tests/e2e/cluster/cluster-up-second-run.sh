#!/bin/bash
# On an existing cluster, cluster-up refuses unsafe changes before it touches any host, and reports settings that the
# selected parts do not roll out. The hosts are directories whose files the real kubeadm has written.
# Weight: 1
# Needs: root, need_kubernetes
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "mount namespaces need root"
uses oracles kubernetes
need_kubernetes || skip "Kubernetes is missing"
cd "$WORK"
export KUBEADM=$KUBERNETES/bin/kubeadm CLUSTER=$WORK/cluster MACHINES=$WORK/machines
PATH=$WORK/client:$BAREPLANE_BIN:$PATH
mkdir client commands cluster

# The fake ssh runs its last argument with the host's /etc, /run and /var/lib, and no network.
cat >client/ssh <<'END'
#!/bin/bash
[[ " $* " != *" -O "* ]] || exit 0
name=$(grep -owE 'lb1|lb2|cp1|w1|w2' <<<"${*:1:$#-1}" | head -1)
PATH=$MACHINES/$name/bin:$PATH exec unshare --mount --net --uts bash -ec '
  hostname "$0"
  for directory in etc run var/lib; do mount --bind "$MACHINES/$0/$directory" "/$directory"; done
  exec sh -c "$1"' "$name" "${*: -1}"
END
# Commands that would change a host leave a trace. node-prep has a finding that it cannot fix.
for name in hosts-render repo-setup runtime-config node-prep; do
  printf '#!/bin/sh\necho "%s $*" >>/etc/touched\n' $name >commands/$name
done
printf '#!/bin/sh\ncase "$*" in *Dir::State::lists=/run/*) ;; *) echo "apt-get $*" >>/etc/touched ;; esac\n' >commands/apt-get
echo "[ ! -e /etc/cgroup-v1 ] || { echo '{\"record\":\"finding\",\"check\":\"cgroup\",\"status\":\"fail\"}'; exit 1; }" >>commands/node-prep
printf '#!/bin/sh\n' | tee commands/apt-cache commands/containerd commands/haproxy >commands/keepalived
chmod +x client/ssh commands/*
ln -s "$BAREPLANE_BIN"/{kubeadm-{init,join},node-step} commands/
touch ssh-config

cat >running.yaml <<END
version: 1
cluster: {name: lab, kubernetes: "$KUBERNETES_VERSION", backup: {offsite: off}, certificate_renewal: off, kubelet_certificates: off}
firewall: off
network: {node_cidrs: [10.79.5.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16, vips: [10.79.5.100]}
load_balancing: {vrid: 55, interface: eth0}
hosts:
  - {name: lb1, roles: [lb], ip: 10.79.5.11}
  - {name: lb2, roles: [lb], ip: 10.79.5.12}
  - {name: cp1, roles: [control-plane], ip: 10.79.5.21}
  - {name: w1, roles: [worker], ip: 10.79.5.31}
  - {name: w2, roles: [worker], ip: 10.79.5.32}
END
printf '%s\n' 'apiVersion: kubeadm.k8s.io/v1beta4' 'kind: ClusterConfiguration' 'encryptionAlgorithm: ECDSA-P256' >extra.yaml
for name in lb1 lb2 cp1 w1 w2; do
  mkdir -p machines/$name/{bin,etc,run,var/lib}
  cp -a /etc/{passwd,group,alternatives} machines/$name/etc
done
for name in cp1 w1; do
  for program in kubelet kubeadm kubectl; do printf '#!/bin/sh\necho v%s\n' "$KUBERNETES_VERSION" >machines/$name/bin/$program; done
  chmod +x machines/$name/bin/*
done
expect 0 kubeadm-init apply --root machines/cp1 --host cp1 --kubeadm "$ROOT/tests/standins/kubeadm-tree" --extra extra.yaml --credentials credentials.json running.yaml
cp machines/cp1/etc/kubernetes/pki/ca.* cluster
kubeadm-init render --host cp1 --extra extra.yaml running.yaml | sed '1,/^---$/d' >cluster/kubeadm.yaml
expect 0 kubeadm-join apply --root machines/w1 --host w1 --kubeadm "$ROOT/tests/standins/kubeadm-tree" --credentials credentials.json running.yaml

# up STATUS PARTS SED [OPTION…]: runs cluster-up on the running cluster's document, edited by SED, and expects STATUS.
up() {
  sed "$3" running.yaml >platform.yaml
  rm -f machines/*/etc/touched
  expect "$1" "$ROOT/scripts/cluster-up" --ssh-config ssh-config --commands "$WORK/commands" --extra extra.yaml --part "$2" "${@:4}" platform.yaml
}
changed_hosts() { find machines -name touched | cut -d/ -f2 | sort | xargs; }
# assert_refused PARTS SED FILTER: cluster-up reports a failed finding that matches FILTER, and changes no host.
assert_refused() {
  up 1 "$1" "$2"
  assert_records "any(.record == \"finding\" and .status == \"fail\" and $3)"
  [ -z "$(changed_hosts)" ] || fail "$2: $(changed_hosts) changed"
}

up 0 packages ''
[ "$(changed_hosts)" = w2 ] || fail "packages were installed on $(changed_hosts), not on the new node alone"
for version in 1.35.0 1.33.9 1.34.30; do
  assert_refused packages "s/$KUBERNETES_VERSION/$version/" '.check == "kubernetes-version" and .host == "w1"'
done
assert_refused hosts 's/name: w1,/& kubernetes: "1.34.1",/' '.check == "kubernetes-version" and .want == "1.34.1"'
assert_refused packages "s/$KUBERNETES_VERSION/1.35.0/; s/name: \(cp1\|w1\),/& kubernetes: \"$KUBERNETES_VERSION\",/" '.host == "w2"'
expect 1 ssh w1 "bash $ROOT/scripts/lib/on-host $WORK/commands packages apply 1.35.0"
[ -z "$(changed_hosts)" ] || fail "on-host changed the version"
proved "without the part upgrade a joined node keeps its version, and a new one is not newer than the control plane"

assert_refused hosts 's/5.100/5.101/' '.check == "membership" and .host == "w1" and .current == "10.79.5.100:6443"'
assert_refused hosts 's/10.244/10.245/' '.current == "10.244.0.0/16"'
assert_refused hosts 's/5.31/5.39/' '.check == "kubelet-flags" and .want == "10.79.5.39"'
assert_refused hosts 's/\[control-plane\]/[worker]/; s/w1, roles: \[worker\]/w1, roles: [control-plane]/' '.check == "stage"'
mkdir -p machines/lb2/etc/kubernetes/pki
cp "$ROOT/tests/fixtures/examples/ca.crt" machines/lb2/etc/kubernetes/pki
assert_refused hosts '' '.check == "membership" and .host == "lb2"'
rm -r machines/lb2/etc/kubernetes
mv machines/cp1/etc/kubernetes .
assert_refused hosts '' '.check == "membership" and .host == "w1"'
mv kubernetes machines/cp1/etc
proved "another endpoint, network, address, role or cluster is refused"

up 1 repositories '' plan --kubeconfig-out admin.conf
[ ! -e admin.conf ] || fail "a plan wrote the kubeconfig"
(umask 0 && up 0 repositories '' --kubeconfig-out admin.conf)
assert_records "map([.path, .action]) == [[\"$WORK/admin.conf\", \"create\"]]"
cmp admin.conf machines/cp1/etc/kubernetes/admin.conf || fail "this is not the administrator's kubeconfig"
[ "$(stat -c %a admin.conf)" = 600 ] || fail "others can read the kubeconfig"
up 0 repositories '' --kubeconfig-out admin.conf
[ ! -s "$OUT" ] || fail "the kubeconfig was saved again"
cp admin.conf merged.conf
"$KUBERNETES/bin/kubectl" --kubeconfig merged.conf config set-cluster other --server https://other.example >/dev/null
up 1 hosts '' --kubeconfig-out merged.conf
assert_records 'any(.check == "kubeconfig-out")'
{ grep -q other.example merged.conf && [ -z "$(changed_hosts)" ]; } || fail "a kubeconfig with another cluster did not stop the run"
"$KUBERNETES/bin/kubectl" --kubeconfig admin.conf config set-context --current --namespace shop >/dev/null
up 0 repositories '' --kubeconfig-out admin.conf
assert_records 'map(.action) == ["update"]'
proved "the administrator's kubeconfig is saved privately, once, and never over another cluster's"

touch machines/w2/etc/cgroup-v1
echo 'apiServer: {extraArgs: [{name: event-ttl, value: 2h}]}' >>extra.yaml
up 1 nodes,runtime 's/name: lab,/& max_pods: 80,/'
assert_records '[.[] | select(.status == "fail") | "\(.host) \(.check)"] | sort == ["cp1 kube-apiserver", "cp1 kubelet-config", "w1 kubelet-config", "w2 cgroup"]'
assert_records 'any(.check == "api" and .status == "unknown")'
grep -q runtime-config machines/w2/etc/touched || fail "the run ended at a finding"
proved "other settings, and what a command cannot fix, are reported, and the run continues"
