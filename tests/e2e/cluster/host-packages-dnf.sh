#!/bin/bash
# Real dnf trusts the repository that repo-setup configures, and installs the document's Kubernetes version.
# Weight: 0.75
# Needs: root, need dnf=dnf createrepo_c=createrepo-c rpmbuild=rpm gpg=gpg, need_kubernetes
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "a file system of its own needs root"
uses oracles kubernetes
need_kubernetes || skip "Kubernetes is missing"
need dnf=dnf createrepo_c=createrepo-c rpmbuild=rpm gpg=gpg || skip "dnf or rpm is missing"
server=
trap 'status=$?; [ -z "$server" ] || kill "$server"; end_test $status' EXIT
cd "$WORK"
printf 'version: 1\ncluster: {name: lab, kubernetes: "%s"}\nnetwork: {node_cidrs: [10.79.4.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16}
hosts: [{name: cp1, roles: [control-plane, etcd], ip: 10.79.4.21}]\n' "$KUBERNETES_VERSION" >platform.yaml

export GNUPGHOME=$WORK/gnupg
mkdir -m 0700 "$GNUPGHOME"
gpg --batch --quiet --passphrase '' --quick-generate-key lab rsa3072 sign 1y
gpg --batch --armor --export lab >key.asc
# package NAME VERSION: builds an RPM into the mirror.
package() {
  cat >package.spec <<END
Name: $1
Version: $2
Release: 150500.1.1
Summary: Of the lab
License: Apache-2.0
%description
%install
mkdir -p %{buildroot}/usr/bin %{buildroot}/usr/lib/systemd/system
ln -s $KUBERNETES/bin/$1 %{buildroot}/usr/bin/$1
printf '[Service]\nExecStart=/usr/bin/$1\n[Install]\nWantedBy=multi-user.target\n' >%{buildroot}/usr/lib/systemd/system/$1.service
%files
/usr/bin/$1
/usr/lib/systemd/system/$1.service
END
  rpmbuild --quiet -bb --define "_topdir $WORK/rpm" --define "_rpmdir $MIRROR" package.spec >>"$ERR" 2>&1 || fail "rpmbuild fails"
}
MIRROR=$WORK/mirror/core:/stable:/v${KUBERNETES_VERSION%.*}/rpm
for name in kubelet kubeadm kubectl; do
  package "$name" "$KUBERNETES_VERSION"
  package "$name" "${KUBERNETES_VERSION%.*}.99"
done
# sign_mirror KEY: signs the packages and the repository metadata.
sign_mirror() {
  rpmsign --define "_gpg_name $1" --define "__gpg $(command -v gpg)" --resign "$MIRROR"/*/*.rpm >"$ERR" 2>&1 || fail "the packages cannot be signed"
  createrepo_c --quiet "$MIRROR"
  gpg --batch --quiet --yes --armor --local-user "$1" --detach-sign "$MIRROR/repodata/repomd.xml"
}
sign_mirror lab
port=$(free_port)
python3 -m http.server --directory mirror --bind 127.0.0.1 "$port" >server.log 2>&1 &
server=$!

# in_overlay COMMAND…: runs COMMAND in an overlay of this host's root without apt-get. Writes go to the tmpfs `changes`.
mkdir changes
mount -t tmpfs lab changes
mkdir changes/{up,work}
in_overlay() {
  # shellcheck disable=SC2016 # expanded by the inner shell
  unshare --mount sh -ec 'mkdir -p changes/root
    mount -t overlay -o lowerdir=/,upperdir=changes/up,workdir=changes/work lab changes/root
    for name in proc dev; do mount --rbind "/$name" "changes/root/$name"; done
    # Debian enables the plugin `local`, whose repository has no key.
    rm -f changes/root/usr/bin/apt-get changes/root/etc/dnf/plugins/local.conf
    exec chroot changes/root "$@"' sh "$@"
}
trap 'status=$?; kill "$server"; umount changes; end_test $status' EXIT
repository() { in_overlay "$BAREPLANE_BIN/repo-setup" "$1" --os rocky-9 --host cp1 --mirror "http://127.0.0.1:$port" --key "$WORK/key.asc" "$WORK/platform.yaml"; }
packages() { in_overlay bash "$ROOT/scripts/lib/on-host" "$BAREPLANE_BIN" packages "$1" "$KUBERNETES_VERSION"; }

# sources VERSION: the preflight's check of the repository that repo-setup would configure.
sources() {
  in_overlay bash "$ROOT/scripts/lib/on-host" "$BAREPLANE_BIN" sources plan cp1 control-plane "$1" "" \
    --os rocky-9 --mirror "http://127.0.0.1:$port" --key "$WORK/key.asc"
}
in_overlay install -D "$WORK/platform.yaml" /run/bareplane/platform.yaml
expect 0 sources "$KUBERNETES_VERSION"
# The mirror has no containerd, which is a finding unless this machine has one.
assert_records 'none(.check != "containerd")'
expect 0 sources "${KUBERNETES_VERSION}0"
assert_records 'any(.check == "kubernetes-packages" and (.current | endswith(".99")))'
[ "$(cd changes/up && find etc var run -type f 2>/dev/null | grep -v ^var/lib/rpm)" = run/bareplane/platform.yaml ] ||
  fail "the check wrote $(cd changes/up && find . -type f -printf '%p ')"
proved "the preflight asks the future repository for the version, and writes nothing"

expect 0 repository apply
expect 1 packages plan
expect 0 packages apply
assert_records 'map(.path) == ["/usr/bin/kubelet", "/usr/bin/kubeadm", "/usr/bin/kubectl"]'
[ "$(in_overlay rpm -q --qf '%{version}\n' kubelet kubeadm kubectl | sort -u)" = "$KUBERNETES_VERSION" ] || fail "installed are $(in_overlay rpm -q kubelet kubeadm kubectl)"
in_overlay test -e /etc/systemd/system/multi-user.target.wants/kubelet.service || fail "kubelet does not start at boot"
expect 0 packages apply
[ ! -s "$OUT" ] || fail "the second run changed something"
expect 0 repository check
proved "the document's version is installed from the mirror, once, and starts at boot"

in_overlay dnf -qy upgrade >"$OUT" 2>"$ERR" || fail "dnf fails"
[ "$(in_overlay rpm -q --qf '%{version}\n' kubelet)" = "$KUBERNETES_VERSION" ] || fail "an upgrade brought another kubelet"
proved "a system upgrade does not change the Kubernetes packages"

gpg --batch --quiet --passphrase '' --quick-generate-key other rsa3072 sign 1y
sign_mirror other
in_overlay sh -c 'rpm -e kubectl && dnf -q clean all' >"$OUT" 2>"$ERR"
expect 3 packages apply
assert_stderr "GPG"
! in_overlay rpm -q kubectl >/dev/null || fail "a package with another signature was installed"
proved "packages signed with another key are not installed"
