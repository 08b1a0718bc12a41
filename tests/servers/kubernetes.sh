# shellcheck shell=bash
# Kubernetes binaries from conda-forge (requires oracles.sh):
#
#   need_kubernetes        installs the programs into $KUBERNETES/bin and the CNI plugins into $KUBERNETES/lib/cni
#   need_node_images TREE  builds the images that a node would pull into $IMAGES, a store for the containerd of this root tree

KUBERNETES_VERSION=1.34.3
KUBERNETES=$ORACLES_CACHE/kubernetes-server=$KUBERNETES_VERSION
IMAGES=$ORACLES_CACHE/images-$KUBERNETES_VERSION

need_kubernetes() {
  need_forge KUBERNETES {kubernetes-server,kubernetes-node,kubernetes-client}=$KUBERNETES_VERSION cni-plugins=1.3.0
}

# need_cluster_hosts: prepares what hosts-lab needs for a cluster: its programs, its root tree and the node images.
need_cluster_hosts() (
  # shellcheck source=/dev/null
  uses hosts
  is_root && need_hosts && build_root && need_node_images "$(root_tree)"
)

# No registry is reachable, so one layer holds all programs, tagged with the image names that kubeadm expects. CoreDNS
# is built from source, because conda-forge's 1.8.4 exits at startup here.
need_node_images() {
  local work=$IMAGES/work
  [ ! -e "$IMAGES/complete" ] || return 0
  need cc=build-essential jq=jq && need_kubernetes && need_go_oracle etcd go.etcd.io/etcd/server/v3 && need_go_oracle coredns . || return 1
  say "making the images of Kubernetes, once, in $IMAGES"
  rm -rf "$IMAGES"
  mkdir -p "$IMAGES/containerd" "$work"/{archive,layer/{tmp,usr/{lib,lib64,sbin,bin}}}
  { node_layer "$1" "$work/layer" && tar -cf "$work/archive/layer.tar" -C "$work/layer" . && node_archive "$work/archive" &&
    node_store "$1" "$work/archive" && rm -rf "$work" && touch "$IMAGES/complete"; } >&2 || {
    say "the images of Kubernetes could not be made"
    return 1
  }
}

node_layer() {
  local name bin=$2/usr/bin
  ln -s usr/lib usr/lib64 usr/sbin usr/bin "$2" && ln -s . "$2/usr/local" &&
    cp "$KUBERNETES"/bin/kube-{apiserver,controller-manager,scheduler,proxy} "$ORACLES"/{etcd,coredns} "$bin" &&
    cc -static -Os -o "$bin/pause" "$ROOT/tests/oracles/pause.c" || return 1
  # The programs that kube-proxy runs, and their libraries.
  # shellcheck disable=SC2016 # expanded by the inner shell
  chroot "$1" sh -c 'for name in xtables-nft-multi nft conntrack; do echo "/usr/sbin/$name"; ldd "/usr/sbin/$name" | grep -o "/[^ ]*"; done |
    sort -u | tar -chT - /usr/lib/x86_64-linux-gnu/xtables' 2>/dev/null | tar -x --keep-directory-symlink -C "$2" || return 1
  for name in ip{,6}tables{,-save,-restore}; do ln -s xtables-nft-multi "$2/usr/sbin/$name" || return 1; done
}

# node_archive DIR: writes the metadata of a `docker save` archive beside DIR/layer.tar.
node_archive() {
  local image name digest
  digest=sha256:$(sha256sum "$1/layer.tar" | cut -c1-64)
  "$KUBERNETES/bin/kubeadm" config images list --kubernetes-version "v$KUBERNETES_VERSION" | while read -r image; do
    name=${image##*/} name=${name%:*}
    jq -n --arg name "$name" --arg digest "$digest" '{architecture: "amd64", os: "linux", config: {Entrypoint: ["/usr/bin/\($name)"]},
      rootfs: {type: "layers", diff_ids: [$digest]}, history: [{created_by: "layer"}]}' >"$1/$name.json"
    jq -n --arg name "$name" --arg image "$image" '{Config: "\($name).json", RepoTags: [$image], Layers: ["layer.tar"]}'
  done | jq -s . >"$1/manifest.json"
}

# node_store TREE DIR: imports the archive with the tree's own containerd, which later opens this store.
node_store() {
  # shellcheck disable=SC2016
  systemd-nspawn --quiet --register=no --keep-unit --directory="$1" --volatile=overlay --resolv-conf=off --timezone=off --pipe \
    --bind="$IMAGES/containerd:/var/lib/containerd" --bind-ro="$2:/mnt" \
    sh -c 'containerd >/tmp/log 2>&1 & until ctr version >/dev/null 2>&1; do kill -0 $! && sleep 0.1 || exit 1; done
      tar -cC /mnt . | ctr -n k8s.io images import - && kill $! && { wait $! || true; }'
}
