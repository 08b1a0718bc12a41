#!/bin/bash
# A first run of cluster-up on lab hosts, with real sshd and apt: one preflight lists all that is missing, containerd
# comes from Docker's repository, and a worker that is down does not stop the others.
# Weight: 1
# Needs: root, need_debian_tree, need gpg=gpg dpkg-scanpackages=dpkg-dev apt-ftparchive=apt-utils
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "hosts need root"
uses oracles kubernetes
need gpg=gpg dpkg-scanpackages=dpkg-dev apt-ftparchive=apt-utils || skip "apt-utils or dpkg-dev is missing"
hosts() { LAB=bpfirst "$ROOT/tests/labs/hosts-lab" "$@"; }
server=
trap 'status=$?; [ -z "$server" ] || end_job "$server"; hosts down || true; end_test $status' EXIT
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
cat >platform.yaml <<END
version: 1
cluster: {name: lab, kubernetes: "1.36.3", runtime: {containerd: "2.1"}, cni: {calico: v3.31.7}, backup: {offsite: off}}
network: {node_cidrs: [10.79.9.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16}
hosts:
  - {name: cp1, roles: [control-plane, etcd], ip: 10.79.9.21}
  - {name: w1, roles: [worker], ip: 10.79.9.31}
  - {name: w2, roles: [worker], ip: 10.79.9.32}
END
hosts up "$WORK/platform.yaml" >"$ERR" 2>&1 || skip "no lab of hosts: $(tail -1 "$ERR")"
for name in cp1 w1 w2; do hosts exec $name rm -f /etc/apt/sources.list; done

# package DIR NAME VERSION PROGRAM OUTPUT [FIELD…]: builds a .deb whose program prints OUTPUT.
package() {
  rm -rf package
  mkdir -p "$1" package/{DEBIAN,usr/bin}
  printf '#!/bin/sh\necho "%s"\n' "$5" >"package/usr/bin/$4"
  chmod +x "package/usr/bin/$4"
  printf '%s\n' "Package: $2" "Version: $3" "Architecture: all" "Maintainer: nobody <nobody@lab.example>" "Description: of the lab" "${@:6}" >package/DEBIAN/control
  dpkg-deb --build --root-owner-group package "$1" >/dev/null
}
export GNUPGHOME=$WORK/gnupg
mkdir -m 0700 "$GNUPGHOME"
for name in kubernetes docker; do
  gpg --batch --quiet --passphrase '' --quick-generate-key $name ed25519 sign 1y
  gpg --batch --armor --export $name >$name.asc
done
# sign DIR KEY [OPTION…]
sign() {
  apt-ftparchive "${@:3}" release "$1" >Release
  gpg --batch --quiet --local-user "$2" --clearsign --output "$1/InRelease" Release
}
flat=mirror/core:/stable:/v1.36/deb docker=mirror/linux/debian architecture=$(dpkg --print-architecture)
for name in kubelet kubeadm kubectl; do package $flat $name 1.36.3-1.1 $name v1.36.3; done
(cd $flat && dpkg-scanpackages . 2>/dev/null >Packages)
sign $flat kubernetes
for version in 2.1.4 2.1.10 2.10.0; do
  package $docker/pool containerd.io "$version-1~debian.12~bookworm" containerd "containerd containerd.io v$version abcdef" \
    "Conflicts: containerd" "Replaces: containerd"
done
mkdir -p "$docker/dists/bookworm/stable/binary-$architecture"
(cd $docker && dpkg-scanpackages --multiversion pool 2>/dev/null >"dists/bookworm/stable/binary-$architecture/Packages")
sign $docker/dists/bookworm docker -o APT::FTPArchive::Release::Suite=bookworm -o APT::FTPArchive::Release::Components=stable
gpgconf --kill gpg-agent
job hosts client python3 -m http.server --directory "$WORK/mirror" --bind 10.79.9.254 8099 >server.log 2>&1
server=$JOB
within 60 hosts exec cp1 curl -fs --noproxy '*' http://10.79.9.254:8099/

# w1's key is not known yet, and w2 has an ordinary user, without sudo.
grep -v '^w1,' "$(dirname "$(hosts ssh-config)")/known_hosts" >known_hosts
hosts exec w2 sh -c 'useradd -m -p "*" -s /bin/bash ops && cp -r /root/.ssh /home/ops && chown -R ops /home/ops'
log_in_to_w2_as() { printf 'UserKnownHostsFile %s\nHost w2\n  User %s\n' "$WORK/known_hosts" "$1" | cat - "$(hosts ssh-config)" >login; }
log_in_to_w2_as ops

up() { hosts client "$ROOT/scripts/cluster-up" --ssh-config login --commands /opt/bareplane "$@" "${DOCUMENT:-platform.yaml}"; }
SOURCES=(--key kubernetes.asc --docker-key docker.asc --mirror http://10.79.9.254:8099)
file_metadata() {
  local name
  for name in cp1 w1 w2; do
    hosts exec $name sh -c 'find /etc /usr/bin /usr/local /var/lib/apt /var/cache/apt /var/lib/dpkg -printf "%p %i %T@ %s\n" | sort'
  done
}
# assert_missing "HOST CHECK"…: exactly these findings fail.
assert_missing() {
  local found
  found=$(jq -r 'select(.record == "finding" and .status == "fail") | "\(.host) \(.check)"' "$OUT" | sort)
  [ "$found" = "$(printf '%s\n' "$@" | sort)" ] || fail "the findings are: $found"
}
file_metadata >bare

expect 3 up
assert_missing "w1 host-key" "w2 root" "cp1 kubernetes-packages" "cp1 containerd" "lab calico-manifest"
assert_records 'map(.fix // empty) | join(" ") as $fixes | all("--accept-new", "--become", "--key", "--docker-key", "--calico"; inside($fixes))'
assert_records 'any(.check == "containerd" and (.current | startswith("1.6.")) and .want == "2.1")'
assert_records 'any(.ref // "" | endswith("/v3.31.7/manifests/calico.yaml"))'
proved "one run names an unknown host key, a user who is not root, packages that no repository has, and Calico's manifest"

expect 1 up --accept-new --become --part hosts --select 'name=w*'
assert_missing "w1 root" "w2 root"
assert_records 'all(.[] | select(.record == "finding"); .why | contains("sudo"))'
log_in_to_w2_as nobody
expect 3 up --part hosts
assert_missing "w2 login"
log_in_to_w2_as root
proved "--accept-new trusts a new key; a missing sudo and a refused login are named"

sed s/1.36.3/1.36.30/ platform.yaml >typo.yaml
DOCUMENT=typo.yaml expect 1 up --part hosts,repositories,packages --select name=w1 "${SOURCES[@]}"
assert_missing "w1 kubernetes-packages"
assert_records 'any(.current == "1.36.3-1.1")'
expect 3 up --part hosts,repositories,packages --select name=w1 "${SOURCES[@]}" --key docker.asc
assert_missing "w1 repository-unavailable"
expect 1 up --part hosts,repositories --select name=w1 --key platform.yaml
assert_records 'any(.status == "fail" and .host == "w1")'
expect 1 up --part hosts --select name=w1 --commands /opt
assert_missing "w1 commands"
[ "$(file_metadata)" = "$(cat bare)" ] || fail "a refused run changed something: $(file_metadata | diff - bare | head -5)"
proved "a version that does not exist, a wrong key, a file that is no key and missing commands are found before any host is changed"

hosts exec cp1 systemctl stop ssh
expect 3 up --part hosts
assert_missing "cp1 unreachable"
expect 3 up --part join --select name=w1
assert_missing "cp1 unreachable"
hosts exec cp1 systemctl start ssh
expect 1 up --part join --select name=w1
assert_missing "cp1 selection"
[ "$(file_metadata)" = "$(cat bare)" ] || fail "hosts were changed without their control plane"
proved "a control plane that is down refuses the run, and workers cannot join a cluster that does not exist"

expect 0 up --part hosts --select name=w1
assert_records 'map([.host, .path]) == [["w1", "/etc/hosts"]]'
hosts exec w2 systemctl stop ssh
expect 0 up --part hosts --select name=w1
expect 3 up --part hosts,repositories,packages "${SOURCES[@]}"
assert_missing "w2 left-out"
assert_stderr 'continuing without w2'
assert_records '[.[] | select(.path == "/usr/bin/containerd" and (.diff | test("^-containerd 1.6.*\n\\+containerd 2.1.10"))).host] | sort == ["cp1", "w1"]'
[ "$(hosts exec w1 dpkg-query -W -f '${Version} ' containerd.io kubelet)" = "2.1.10-1~debian.12~bookworm 1.36.3-1.1 " ] || fail "w1 has other packages"
proved "--select changes one host; without a worker that is down, the others get the newest containerd of the document's version"

hosts exec w2 systemctl start ssh
hosts exec w1 sh -c 'dpkg --purge kubectl >/dev/null && : >/var/lib/dpkg/updates/0001'
expect 3 up --part hosts,repositories,packages "${SOURCES[@]}"
assert_missing "w1 left-out"
assert_stderr 'w1: .*dpkg'
assert_records 'any(.host == "w2" and .path == "/usr/bin/kubelet")'
hosts exec w1 rm /var/lib/dpkg/updates/0001
expect 0 up --part hosts,repositories,packages "${SOURCES[@]}"
assert_records 'map([.host, .path]) == [["w1", "/usr/bin/kubectl"]]'
proved "a worker whose package manager is broken is left out too, and the next run does only what it missed"
