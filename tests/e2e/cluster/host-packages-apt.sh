#!/bin/bash
# The real apt, in an overlay of this machine: its locks are waited for, a failure names its cause, and the document's
# proxy is used.
# Weight: 0.5
# Needs: root, need dpkg-scanpackages=dpkg-dev
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "a file system of its own needs root"
uses oracles
need dpkg-scanpackages=dpkg-dev || skip "dpkg-dev is missing"
cd "$WORK"
unset http_proxy https_proxy no_proxy
mkdir mirror changes
mount -t tmpfs lab changes
mkdir changes/{up,work,root}
server=
trap 'status=$?; [ -z "$server" ] || end_job "$server"; umount changes; end_test $status' EXIT
on_host() {
  # shellcheck disable=SC2016 # expanded by the inner shell
  unshare --mount sh -ec 'mount -t overlay -o lowerdir=/,upperdir=changes/up,workdir=changes/work lab changes/root
    for name in proc dev; do mount --rbind "/$name" "changes/root/$name"; done
    exec chroot changes/root "$@"' sh "$@"
}
step() { on_host "$BAREPLANE_BIN/node-step" "$@"; }

# package NAME [FIELD]
package() {
  mkdir -p "$1"/{DEBIAN,usr/bin}
  install /bin/true "$1/usr/bin/$1"
  printf '%s\n' "Package: $1" "Version: 1" "Architecture: all" "Maintainer: nobody <nobody@lab.example>" "Description: of the lab" "${@:2}" >"$1/DEBIAN/control"
  dpkg-deb --build --root-owner-group "$1" mirror >/dev/null
}
for name in lab-a lab-b lab-c; do package $name; done
package lab-needy "Depends: lab-absent"
(cd mirror && dpkg-scanpackages . 2>/dev/null >Packages)
# A request to a proxy has the whole URL as its path, so one server is both the mirror and the proxy.
mkdir mirror/http: && ln -s .. mirror/http:/mirror.lab.example
port=$(free_port)
job python3 -m http.server --directory mirror --bind 127.0.0.1 "$port" >server.log 2>&1
server=$JOB
within 30 curl -fs "http://127.0.0.1:$port/Packages" >/dev/null
on_host sh -c 'rm -rf /etc/apt/sources.list.d/* /etc/apt/apt.conf.d/* /var/lib/apt/lists/*_* && mkdir -p /run/bareplane'
use_sources() { printf 'deb %s ./\n' "$@" | on_host tee /etc/apt/sources.list >/dev/null; }
use_sources "[trusted=yes] http://127.0.0.1:$port"

# Holds a lock from the start of the command until apt has met it.
cat >hold.py <<'END'
import fcntl, os, subprocess, sys, time

os.makedirs("/run/noting", exist_ok=True)
with open("/run/noting/apt-get", "w") as wrapper:
    wrapper.write('#!/bin/sh\n/usr/bin/apt-get "$@" || { : >/run/noting/met; exit 100; }\n')
os.chmod("/run/noting/apt-get", 0o755)
with open(sys.argv[1], "w") as lock:
    fcntl.lockf(lock, fcntl.LOCK_EX)
    child = subprocess.Popen(sys.argv[2:], env={"PATH": "/run/noting:" + os.environ["PATH"]})
    while not os.path.exists("/run/noting/met") and child.poll() is None:
        time.sleep(0.1)
os.remove("/run/noting/met")
sys.exit(child.wait())
END
for pair in lab-a:/var/lib/apt/lists/lock lab-b:/var/lib/dpkg/lock-frontend lab-c:/var/cache/apt/archives/lock; do
  expect 0 on_host python3 "$WORK/hold.py" "${pair#*:}" "$BAREPLANE_BIN/node-step" programs apply "/usr/bin/${pair%:*}"
  on_host test -x "/usr/bin/${pair%:*}" || fail "nothing was installed after ${pair#*:} was released"
done
proved "the locks of the lists, of dpkg and of the archives are waited for"

expect 3 step programs apply /usr/bin/lab-needy
assert_stderr "Depends: lab-absent"
use_sources "[trusted=yes] http://127.0.0.1:$port" "http://user:s3cr3t@127.0.0.1:$port/gone"
(umask 027 && expect 0 step sources plan lb1 lb,monitored 1.36.3 "")
assert_records 'length == 1 and .[0].check == "repository-unavailable" and (.[0].current | contains("/gone") and (contains("s3cr3t") or contains("unsandboxed") | not))'
proved "a failure names the missing dependency or the repository, and no password"

# document [PROXY]
document() {
  printf 'version: 1\ncluster: {name: lab, kubernetes: "1.36.3"}\nhosts: [{name: cp1, roles: [control-plane, etcd], ip: 10.79.4.21}]
network: {node_cidrs: [10.79.4.0/24], pod_cidr: 10.244.0.0/16, service_cidr: 10.96.0.0/16%s}\n' "${1:+, proxy: $1}" |
    on_host tee /run/bareplane/platform.yaml >/dev/null
}
repository() {
  on_host "$BAREPLANE_BIN/repo-setup" "$1" --os debian-12 --host cp1 --mirror http://10.79.4.9 \
    --key "$ROOT/tests/fixtures/examples/kubernetes.asc" /run/bareplane/platform.yaml
}
use_sources "[trusted=yes] http://mirror.lab.example"
document "{url: 'http://127.0.0.1:$port'}"
on_host sh -c 'dpkg --purge lab-a && apt-get clean' >/dev/null
expect 0 step programs apply /usr/bin/lab-a
grep -q 'GET http://mirror.lab.example/.*lab-a.* 200' server.log || fail "the package did not come through the proxy"
expect 0 repository apply
: >server.log
on_host apt-get -q -o Acquire::Retries=0 update >/dev/null 2>&1 || true
grep -aq 'GET http://mirror.lab.example/' server.log || fail "apt by itself does not use the proxy"
! grep -aq 10.79.4.9 server.log || fail "a mirror in the nodes' network was asked through the proxy"
document
expect 1 repository check
expect 0 repository apply
! on_host apt-config dump | grep "Proxy.*$port" || fail "the proxy stays"
proved "the document's proxy is used, except in the nodes' network, and goes when the document drops it"
