# shellcheck shell=bash
# Brings servers and images of this machine to the hosts of a cluster lab (requires cluster.sh).

# The client's address on the hosts' network.
SERVICE_ADDRESS=10.79.3.254

# expose PORT [CERTIFICATE_PREFIX]: makes a loopback port reachable at SERVICE_ADDRESS, with TLS if PREFIX.pem and
# PREFIX.key are given. The listener ends with the lab.
expose() {
  local listen=TCP-LISTEN
  [ -z "${2:-}" ] || listen=OPENSSL-LISTEN
  socat "UNIX-LISTEN:$WORK/$1.sock,fork" "TCP:127.0.0.1:$1" 2>/dev/null &
  client socat "$listen:$1,bind=$SERVICE_ADDRESS,fork,reuseaddr${2:+,cert=$2.pem,key=$2.key,verify=0}" "UNIX-CONNECT:$WORK/$1.sock" 2>/dev/null &
  wait_for 10 client bash -c ": </dev/tcp/$SERVICE_ADDRESS/$1"
}

# import_image HOST REFERENCE PROGRAM…: gives a host's containerd an image with these programs of this machine, their
# libraries, and whatever $WORK/image/root has.
import_image() {
  local dir=$WORK/image program
  mkdir -p "$dir"/root/{tmp,usr/{bin,lib,lib64}}
  for program in bin lib lib64; do ln -sfn usr/$program "$dir/root/$program"; done
  for program in "${@:3}"; do
    program=$(command -v "$program")
    if [[ $program == /usr/lib/* ]]; then install -D "$program" "$dir/root$program"; else strip -o "$dir/root/usr/bin/${program##*/}" "$program"; fi
    ldd "$program" | grep -o '/[^ ]*'
  done | sort -u | tar -chT - 2>/dev/null | tar -x --keep-directory-symlink -C "$dir/root"
  chmod -R a+rX "$dir/root"
  tar -cf "$dir/layer.tar" -C "$dir/root" .
  jq -n --arg digest "sha256:$(sha256sum <"$dir/layer.tar" | cut -c1-64)" \
    '{architecture: "amd64", os: "linux", config: {Env: ["PATH=/usr/bin"]}, rootfs: {type: "layers", diff_ids: [$digest]}}' >"$dir/config.json"
  jq -n --arg reference "$2" '[{Config: "config.json", RepoTags: [$reference], Layers: ["layer.tar"]}]' >"$dir/manifest.json"
  tar -cC "$dir" manifest.json config.json layer.tar | hosts exec "$1" ctr -n k8s.io images import - >/dev/null
}

# offer_packages REPOSITORY: makes a directory of need_debian_packages the only Debian repository of every host.
offer_packages() {
  local name
  for name in $(jq -r .name "$CLUSTER_STATE/hosts.ndjson"); do
    tar -cC "$1" . | hosts exec "$name" sh -c 'mkdir -p /opt/debian && tar -xC /opt/debian && echo "deb [trusted=yes] file:/opt/debian ./" >/etc/apt/sources.list'
  done
}
