# shellcheck shell=bash
# Kubernetes binaries from conda-forge (requires oracles.sh):
#
#   need_kubernetes        installs the programs into $KUBERNETES/bin and the CNI plugins into $KUBERNETES/lib/cni
#   need_node_images TREE  builds the images that a node would pull into $IMAGES, a store for the containerd of this root tree
#   need_package_mirror    builds a signed apt mirror of the Kubernetes packages in $PACKAGE_MIRROR
#
# Images and packages exist for two minor versions, so that a cluster can be upgraded. With DEFAULT_VERSIONS=yes they
# are the version that `bareplane init` writes and the next one, and the mirror also has containerd 2; with `former`, the
# version that it wrote in 0.3.0 and the next one. conda-forge lacks these, so they are built from their Go modules.

KUBERNETES_VERSION=1.34.3
PREVIOUS_KUBERNETES_VERSION=1.33.4
case ${DEFAULT_VERSIONS:-} in
  yes) PREVIOUS_KUBERNETES_VERSION=1.37.4 KUBERNETES_VERSION=1.38.0 ;;
  former) PREVIOUS_KUBERNETES_VERSION=1.36.3 KUBERNETES_VERSION=1.37.4 ;;
esac
NODE_VERSIONS=("$PREVIOUS_KUBERNETES_VERSION" "$KUBERNETES_VERSION")
KUBERNETES=$ORACLES_CACHE/kubernetes-server=$KUBERNETES_VERSION
IMAGES=$ORACLES_CACHE/node-images-$PREVIOUS_KUBERNETES_VERSION-$KUBERNETES_VERSION
BUSYBOX_IMAGE=docker.io/library/busybox:1.37.0
PACKAGE_MIRROR=$ORACLES_CACHE/packages-$PREVIOUS_KUBERNETES_VERSION-$KUBERNETES_VERSION

kubernetes_prefix() { echo "$ORACLES_CACHE/kubernetes-server=$1"; }

# need_kubernetes_version VARIABLE VERSION
need_kubernetes_version() {
  if [ -d "$ROOT/tests/oracles/kubernetes-$2" ]; then
    declare -g "$1=$(kubernetes_prefix "$2")"
    [ -e "${!1}/complete" ] || build_kubernetes "$2" "${!1}"
  else
    need_forge "$1" {kubernetes-server,kubernetes-node,kubernetes-client}="$2" cni-plugins=1.3.0
  fi
}
need_kubernetes() { need_kubernetes_version KUBERNETES $KUBERNETES_VERSION; }

# build_kubernetes VERSION PREFIX: the version is set at link time, since kubeadm's checks depend on it.
build_kubernetes() {
  local package flags=""
  for package in k8s.io/{component-base,client-go/pkg}/version; do
    flags+=" -X $package.gitVersion=v$1 -X $package.gitMajor=1 -X $package.gitMinor=$(cut -d. -f2 <<<"$1")"
  done
  GO_LDFLAGS=$flags need_go_oracle "kubernetes-$1" k8s.io/kubernetes/cmd/kube{adm,ctl,let,-apiserver,-controller-manager,-scheduler,-proxy} &&
    need_forge CNI_PLUGINS cni-plugins=1.3.0 && rm -rf "$2" && mkdir -p "$2/lib" &&
    cp -al "$ORACLES/kubernetes-$1" "$2/bin" && cp -al "$CNI_PLUGINS/lib/cni" "$2/lib" && touch "$2/complete"
}

# need_cluster_hosts: prepares what hosts-lab needs for a cluster: its programs, its root tree, the node images and the
# package mirror.
need_cluster_hosts() (
  # shellcheck source=/dev/null
  uses hosts
  is_root && need_hosts && build_root && need_node_images "$(root_tree)" && need_package_mirror
)

# The tests reach no public registry, so the images are assembled locally, and tagged with the names that kubeadm expects. etcd
# is built from its Go modules, because conda-forge's newest is 3.4.
need_node_images() {
  local work=$IMAGES/work
  [ ! -e "$IMAGES/complete" ] || return 0
  need cc=build-essential jq=jq busybox=busybox-static && need_kubernetes && need_kubernetes_version PREVIOUS_KUBERNETES $PREVIOUS_KUBERNETES_VERSION &&
    need_go_oracle etcd go.etcd.io/etcd/server/v3 && need_go_oracle etcdutl go.etcd.io/etcd/{etcdctl,etcdutl}/v3 &&
    need_go_oracle etcd35 go.etcd.io/etcd/{etcdctl,server}/v3 && need_forge COREDNS coredns=1.8.4 || return 1
  [ -z "${DEFAULT_VERSIONS:-}" ] || need_go_oracle etcd37 go.etcd.io/etcd/server/v3 || return 1
  say "making the images of Kubernetes, once, in $IMAGES"
  rm -rf "$IMAGES"
  mkdir -p "$IMAGES/containerd" "$work/archive"
  { node_layers "$1" "$work" && node_archive "$work/archive" && node_store "$1" "$work/archive" &&
    mv "$work/archive" "$IMAGES" && rm -rf "$work" && touch "$IMAGES/complete"; } >&2 || {
    say "the images of Kubernetes could not be made"
    return 1
  }
}

# node_layers TREE DIR: writes the layers to DIR/archive: one that all images share, and one for each program and
# version. Upstream's image of etcd 3.5 has no etcdutl.
node_layers() {
  local version layer name
  mkdir -p "$2"/layers/base/{tmp,usr/{lib,lib64,sbin,bin}} "$2"/layers/etcd-3.{5,6}/usr/bin && base_layer "$1" "$2/layers/base" &&
    cp "$ORACLES/etcd35/etcdctl" "$2/layers/etcd-3.5/usr/bin" && cp "$ORACLES/etcd35/server" "$2/layers/etcd-3.5/usr/bin/etcd" &&
    cp "$ORACLES"/{etcd,etcdutl/etcd{ctl,utl}} "$2/layers/etcd-3.6/usr/bin" || return 1
  [ -z "${DEFAULT_VERSIONS:-}" ] || install -D "$ORACLES/etcd37" "$2/layers/etcd-3.7/usr/bin/etcd" || return 1
  for version in "${NODE_VERSIONS[@]}"; do
    for name in kube-{apiserver,controller-manager,scheduler,proxy}; do
      install -Dt "$2/layers/$name-v$version/usr/bin" "$(kubernetes_prefix "$version")/bin/$name" || return 1
    done
  done
  install -Dt "$2/layers/busybox/usr/bin" "$(command -v busybox)" && mkdir "$2/layers/busybox/srv" || return 1
  for name in $(busybox --list | grep -vx busybox); do ln -s busybox "$2/layers/busybox/usr/bin/$name" || return 1; done
  for layer in "$2"/layers/*; do tar -cf "$2/archive/${layer##*/}.tar" -C "$layer" . || return 1; done
}

base_layer() {
  local name bin=$2/usr/bin
  ln -s usr/lib usr/lib64 usr/sbin usr/bin "$2" && ln -s . "$2/usr/local" && ln -s usr/bin/pause "$2" &&
    install "$COREDNS/bin/coredns" "$bin/coredns-1.8" && install "$ROOT/tests/labs/coredns" "$bin" && cc -static -Os -o "$bin/pause" "$ROOT/tests/standins/pause.c" || return 1
  # The programs that kube-proxy and CoreDNS's wrapper run, and their libraries. kube-proxy balances a service with
  # iptables' extension statistic.
  # shellcheck disable=SC2016 # expanded by the inner shell
  chroot "$1" sh -c 'extensions=/usr/lib/x86_64-linux-gnu/xtables programs="/usr/sbin/xtables-nft-multi /usr/sbin/nft /usr/sbin/conntrack /bin/dash /bin/sed"
    for file in $programs $extensions/libxt_statistic.so; do ldd $file; done | grep -o "/[^ ]*" | sort -u | tar -chT - $programs $extensions' 2>/dev/null | tar -x --keep-directory-symlink -C "$2" || return 1
  for name in ip{,6}tables{,-save,-restore}; do ln -s xtables-nft-multi "$2/usr/sbin/$name" || return 1; done
}

# node_archive DIR: writes the metadata of a `docker save` archive beside the layers in DIR.
node_archive() (
  local version image name tag layers digests
  cd "$1" && digests=$(sha256sum -- *.tar | jq -Rn '[inputs | {key: .[66:], value: "sha256:\(.[:64])"}] | from_entries') || exit 1
  for version in "${NODE_VERSIONS[@]}"; do
    "$(kubernetes_prefix "$version")/bin/kubeadm" config images list --kubernetes-version "v$version" && echo "$BUSYBOX_IMAGE"
  done | sort -u | while read -r image; do
    name=${image##*/} tag=${image##*:} layers=(base.tar)
    name=${name%:*}
    case $name in
      kube-*) layers+=("$name-$tag.tar") ;;
      busybox) layers+=(busybox.tar) ;;
      etcd) layers+=("etcd-${tag%.*}.tar") ;;
    esac
    jq -n --arg name "$name" --arg image "$image" --argjson digests "$digests" '{architecture: "amd64", os: "linux",
      config: {Entrypoint: ["/usr/bin/\($name)"], Env: ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"]},
      rootfs: {type: "layers", diff_ids: [$digests[$ARGS.positional[]]]}, history: [$ARGS.positional[] | {created_by: $image}]}' \
      --args "${layers[@]}" >"$name-$tag.json"
    jq -n --arg config "$name-$tag.json" --arg image "$image" '{Config: $config, RepoTags: [$image], Layers: $ARGS.positional}' --args "${layers[@]}"
  done | jq -s . >manifest.json
)

# node_store TREE DIR: imports the archive with the tree's own containerd, which later opens this store.
node_store() {
  # shellcheck disable=SC2016
  systemd-nspawn --quiet --register=no --keep-unit --directory="$1" --volatile=overlay --resolv-conf=off --timezone=off --pipe \
    --bind="$IMAGES/containerd:/var/lib/containerd" --bind-ro="$2:/mnt" \
    sh -c 'containerd >/tmp/log 2>&1 & until ctr version >/dev/null 2>&1; do kill -0 $! && sleep 0.1 || exit 1; done
      tar -cC /mnt . | ctr -n k8s.io images import - && kill $! && { wait $! || true; }'
}

# The mirror has upstream's layout, with a repository for each minor version, and its public key in key.asc. The packages
# hold only links to the programs that lab hosts have in /opt.
need_package_mirror() {
  [ ! -e "$PACKAGE_MIRROR/complete" ] || return 0
  need gpg=gpg gpg-agent=gpg-agent dpkg-scanpackages=dpkg-dev apt-ftparchive=apt-utils || return 1
  [ -z "${DEFAULT_VERSIONS:-}" ] || need_containerd2 || return 1
  rm -rf "$PACKAGE_MIRROR"
  { quietly build_package_mirror && chmod -R a+rX "$PACKAGE_MIRROR" && touch "$PACKAGE_MIRROR/complete"; } || {
    say "the mirror of the Kubernetes packages could not be made"
    return 1
  }
}

build_package_mirror() (
  work=$(mktemp -d) && export GNUPGHOME=$work || exit 1
  trap 'gpgconf --kill gpg-agent; rm -rf "$work"' EXIT
  gpg --batch --passphrase '' --quick-generate-key lab ed25519 sign never || exit 1
  for version in "${NODE_VERSIONS[@]}"; do
    repository=$PACKAGE_MIRROR/core:/stable:/v${version%.*}/deb
    mkdir -p "$repository" && cd "$repository" || exit 1
    for name in kubeadm kubectl kubelet; do
      install -d "$work/$name"/{DEBIAN,usr/bin} && ln -sf "/opt/kubernetes-$version/bin/$name" "$work/$name/usr/bin/$name" &&
        printf 'Package: %s\nVersion: %s-1.1\nArchitecture: amd64\nMaintainer: lab <lab@lab.example>\nDescription: %s of the lab\n' \
          "$name" "$version" "$name" >"$work/$name/DEBIAN/control" && dpkg-deb --build --root-owner-group "$work/$name" . || exit 1
    done
    dpkg-scanpackages . >Packages && apt-ftparchive release . >"$work/Release" &&
      gpg --batch --clearsign --output InRelease "$work/Release" || exit 1
  done
  [ -z "${DEFAULT_VERSIONS:-}" ] || mirror_containerd "$work/containerd" || exit 1
  gpg --batch --armor --export lab >"$PACKAGE_MIRROR/key.asc"
)

# mirror_containerd DIR: adds a repository with Docker's layout. Unlike Docker's package, this one has Debian's unit and
# keeps Debian's runc.
mirror_containerd() {
  local suite=dists/bookworm unit=lib/systemd/system/containerd.service
  install -Dt "$1/usr/bin" "$CONTAINERD2"/* && install -Dm 0644 "$(root_tree)/$unit" "$1/$unit" &&
    printf '#!/bin/sh\nsystemctl unmask containerd && systemctl enable containerd && systemctl restart containerd\n' |
    install -D /dev/stdin "$1/DEBIAN/postinst" &&
    printf '%s\n' 'Package: containerd.io' "Version: $(containerd2_version)-1~debian.12~bookworm" 'Architecture: amd64' 'Depends: runc' \
      {Conflicts,Provides,Replaces}': containerd' 'Maintainer: lab <lab@lab.example>' 'Description: containerd of the lab' >"$1/DEBIAN/control" &&
    mkdir -p "$PACKAGE_MIRROR"/linux/debian/{pool,$suite/stable/binary-amd64} && cd "$PACKAGE_MIRROR/linux/debian" &&
    dpkg-deb -Znone --build --root-owner-group "$1" pool && dpkg-scanpackages pool >$suite/stable/binary-amd64/Packages &&
    apt-ftparchive -o APT::FTPArchive::Release::Suite=bookworm -o APT::FTPArchive::Release::Components=stable release $suite >"$1/Release" &&
    gpg --batch --clearsign --output $suite/InRelease "$1/Release"
}
