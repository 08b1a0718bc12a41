# shellcheck shell=bash
# Disposable Debian root trees. Each is an overlay on the tree of the hosts lab, which stays unchanged.
[ "$(id -u)" = 0 ] || skip "root trees need root"
uses packages
DEBIAN=$(packages_debian) || skip "no tree of Debian"
trap 'status=$?; unmount_trees; end_test $status' EXIT
mkdir "$WORK/trees"
mount -t tmpfs -o mode=0755 trees "$WORK/trees"

# tree NAME: creates a tree and prints its path.
tree() {
  mkdir -p "$WORK/trees/$1"/{up,work,root}
  mount -t overlay -o "lowerdir=$DEBIAN,upperdir=$WORK/trees/$1/up,workdir=$WORK/trees/$1/work" "tree-$1" "$WORK/trees/$1/root"
  echo "$WORK/trees/$1/root"
}

unmount_trees() {
  local root
  for root in "$WORK"/trees/*/root; do umount -lR "$root" 2>/dev/null || true; done
  umount -l "$WORK/trees" 2>/dev/null || true
}

# in_tree TREE COMMAND…: runs the command in a chroot with its own /proc and /tmp, and the host's /dev.
in_tree() { unshare --mount --pid --fork "$BASH" -c 'mount -t proc proc "$1/proc" && mount --bind /dev "$1/dev" && mount -t tmpfs shm "$1/tmp" && exec chroot "$@"' - "$@"; }

# contents TREE: lists every file except Bareplane's journals, with size, mode, owner and link target, and the hashes of
# configuration files.
contents() {
  (cd "$1" && {
    find ./etc ./home ./root ./srv ./usr/lib/systemd -type f -print0 | LC_ALL=C sort -z | xargs -0 sha256sum
    find . -path ./var/lib/bareplane -prune -o \( -type d -printf '%p d %m %U:%G\n' -o -printf '%p %y %m %U:%G %s %l\n' \) | LC_ALL=C sort
  })
}
