#!/bin/bash
# On a lab host, apt installs the document's Kubernetes version from a signed mirror although a newer one is available,
# and upgrades keep that version.
# Weight: 0.75
# Needs: root, need_debian_tree, need gpg=gpg dpkg-scanpackages=dpkg-dev apt-ftparchive=apt-utils, need_kubernetes
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "hosts need root"
uses oracles kubernetes
need_kubernetes || skip "Kubernetes is missing"
need gpg=gpg dpkg-scanpackages=dpkg-dev apt-ftparchive=apt-utils || skip "apt-utils or dpkg-dev is missing"
hosts() { LAB=bppkg "$ROOT/tests/labs/hosts-lab" "$@"; }
server=
trap 'status=$?; [ -z "$server" ] || kill "$server"; hosts down || true; end_test $status' EXIT
PATH=$BAREPLANE_BIN:$PATH
cat >"$WORK/platform.yaml" <<END
version: 1
cluster: {name: lab, kubernetes: "$KUBERNETES_VERSION", backup: {offsite: off}}
network: {node_cidrs: [10.79.4.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16}
hosts:
  - {name: cp1, roles: [control-plane, etcd], ip: 10.79.4.21}
END
hosts up "$WORK/platform.yaml" >"$ERR" 2>&1 || skip "no lab of hosts: $(tail -1 "$ERR")"

# package NAME VERSION: builds a .deb into the mirror. It links to the binary that lab hosts have in /opt/kubernetes.
package() {
  local tree=$WORK/package
  rm -rf "$tree"
  mkdir -p "$tree"/{DEBIAN,usr/bin}
  ln -s "/opt/kubernetes/bin/$1" "$tree/usr/bin/$1"
  printf 'Package: %s\nVersion: %s\nArchitecture: amd64\nMaintainer: nobody <nobody@lab.example>\nDescription: of the lab\n' "$1" "$2" >"$tree/DEBIAN/control"
  dpkg-deb --build --root-owner-group "$tree" "$MIRROR" >/dev/null
}
MIRROR=$WORK/mirror/core:/stable:/v${KUBERNETES_VERSION%.*}/deb
mkdir -p "$MIRROR"
for name in kubelet kubeadm kubectl; do
  package "$name" "$KUBERNETES_VERSION-1.1"
  package "$name" "${KUBERNETES_VERSION%.*}.99-1.1"
done
export GNUPGHOME=$WORK/gnupg
mkdir -m 0700 "$GNUPGHOME"
gpg --batch --quiet --passphrase '' --quick-generate-key lab ed25519 sign 1y
gpg --batch --armor --export lab >"$WORK/mirror.asc"
(cd "$MIRROR" && dpkg-scanpackages --multiversion . 2>/dev/null >Packages && apt-ftparchive release . >"$WORK/Release" && mv "$WORK/Release" . &&
  gpg --batch --quiet --clearsign --output InRelease Release)
hosts client python3 -m http.server --directory "$WORK/mirror" --bind 10.79.4.254 8099 >"$WORK/server.log" 2>&1 &
server=$!

up() {
  hosts client "$ROOT/scripts/cluster-up" --ssh-config "$(hosts ssh-config)" --commands /opt/bareplane --part repositories,packages \
    --key "$WORK/mirror.asc" --mirror http://10.79.4.254:8099 "$@" "$WORK/platform.yaml"
}
expect 1 up plan
assert_records 'map(.path) | contains(["/etc/apt/sources.list.d/kubernetes.sources", "/usr/bin/kubelet", "/usr/bin/kubeadm", "/usr/bin/kubectl"])'
hosts exec cp1 sh -c '! command -v kubelet' || fail "a plan installed something"
expect 0 up
assert_records 'map(.path) | contains(["/usr/bin/kubelet", "/usr/bin/kubeadm", "/usr/bin/kubectl"])'
installed() { hosts exec cp1 dpkg-query -W -f '${Package} ${Version}\n' kubeadm kubectl kubelet; }
[ "$(installed | cut -d' ' -f2 | sort -u)" = "$KUBERNETES_VERSION-1.1" ] || fail "installed are $(installed)"
grep -q "GET .*InRelease" "$WORK/server.log" || fail "the mirror got no request: $(tail -3 "$WORK/server.log")"
expect 0 up
[ ! -s "$OUT" ] || fail "the second run changed something"
proved "the document's version is installed from the mirror, once"

hosts exec cp1 sh -c 'apt-get -q update && DEBIAN_FRONTEND=noninteractive apt-get -qy dist-upgrade' >"$OUT" 2>"$ERR" || fail "apt-get fails"
[ "$(installed | cut -d' ' -f2 | sort -u)" = "$KUBERNETES_VERSION-1.1" ] || fail "an upgrade brought $(installed)"
proved "a system upgrade does not change the Kubernetes packages"

# Simulate a node that has joined the cluster and lost its apt pin.
hosts exec cp1 sh -c 'mkdir -p /etc/kubernetes && touch /etc/kubernetes/kubelet.conf && mv /etc/apt/preferences.d/kubernetes /root/pin'
upgrade() { hosts exec cp1 /opt/bareplane/node-prep "$1" --host cp1 --only packages --upgrade all - <"$WORK/platform.yaml"; }
expect 0 upgrade apply
assert_stderr "kubelet ${KUBERNETES_VERSION%.*}.99-1.1 is left out"
[ "$(installed | cut -d' ' -f2 | sort -u)" = "$KUBERNETES_VERSION-1.1" ] || fail "node-prep brought $(installed)"
hosts exec cp1 rm /etc/kubernetes/kubelet.conf
expect 1 upgrade plan
assert_records 'any(.[]; .diff | contains("+kubelet"))'
hosts exec cp1 mv /root/pin /etc/apt/preferences.d/kubernetes
proved "node-prep --upgrade skips the Kubernetes packages once the node has joined"

reboot_check() { hosts exec cp1 /opt/bareplane/node-prep check --host cp1 --only reboot - <"$WORK/platform.yaml"; }
hosts exec cp1 mkdir -p /lib/modules/100.1.0-1-amd64/updates
expect 0 reboot_check
hosts exec cp1 touch /boot/vmlinuz-100.1.0-1-amd64
expect 1 reboot_check
assert_records 'map([.check, .want]) == [["reboot-required", "100.1.0-1-amd64"]]'
proved "a new kernel asks for a reboot on Debian, and the modules that a removed one leaves do not"

# Sign the mirror with an untrusted key.
gpg --batch --quiet --passphrase '' --quick-generate-key other ed25519 sign 1y
(cd "$MIRROR" && gpg --batch --quiet --yes --local-user other --clearsign --output InRelease Release)
hosts exec cp1 sh -c 'apt-get -qy purge kubectl && rm -rf /var/lib/apt/lists/*' >"$OUT" 2>"$ERR"
expect 3 up
hosts exec cp1 sh -c '! command -v kubectl' || fail "a package came from a mirror with another signature"
proved "packages from a mirror signed with another key are not installed"
