# shellcheck shell=bash
# The hosts lab: a bare Debian systemd-nspawn container with its own systemd and sshd for each host of a platform
# document. Each has a network namespace; the switch is a bridge in its own namespace, so nothing appears on the
# machine's network. The root tree is built once into a cache; each host writes into its own overlay, which survives a
# reboot. Cluster hosts come with the Kubernetes programs and images preinstalled (requires kubernetes.sh).

LAB=${LAB:-bphosts}
[[ $LAB =~ ^[a-z][a-z0-9]{0,9}$ ]] || die 2 "LAB=$LAB: a name of lower-case letters and digits, at most ten"
STATE=${TMPDIR:-/tmp}/bareplane-$LAB
PLATFORM=$STATE/platform.yaml
ROOTS=${XDG_CACHE_HOME:-$HOME/.cache}/bareplane/hosts-lab
# Preinstalled, because no host can reach a package repository.
HOST_PACKAGES=systemd,systemd-sysv,dbus,kmod,procps,iproute2,iputils-ping,netbase,ca-certificates,openssh-server,python3,curl,jq,nftables,iptables,conntrack,socat,ethtool,containerd,runc,haproxy,keepalived,etcd-server,etcd-client,restic
HOST_RELEASE=${HOST_RELEASE:-bookworm}
[ "$HOST_RELEASE" = bookworm ] || HOST_PACKAGES+=,sudo

need_hosts() {
  need systemd-nspawn=systemd-container debootstrap=debootstrap ip=iproute2 nsenter=util-linux ssh=openssh-client ssh-keygen=openssh-client jq=jq curl=curl
}

# Prints the path of the root tree that all hosts share.
root_tree() { echo "$ROOTS/root-$(echo "$HOST_PACKAGES ${HOST_RELEASE/bookworm/1}" | sha256sum | cut -c1-12)"; }

build_root() {
  local tree building unit
  tree=$(root_tree)
  [ ! -d "$tree" ] || return 0
  say "building the hosts' root tree, once, into $tree (minutes)"
  mkdir -p "$ROOTS"
  building=$(mktemp -d "$ROOTS/building.XXXXXX")
  debootstrap --variant=minbase --include="$HOST_PACKAGES" "$HOST_RELEASE" "$building" "${DEBIAN_MIRROR:-http://deb.debian.org/debian}" >"$building.log" 2>&1 ||
    die 3 "debootstrap failed: $(tail -n 1 "$building.log")"
  rm -rf "$building"/var/cache/apt/archives/*.deb "$building"/var/lib/apt/lists/* "$building"/etc/ssh/ssh_host_* "$building/etc/machine-id"
  # Each host enables the units of its roles. The apt timers could not reach their servers.
  for unit in haproxy keepalived etcd containerd apt-daily.timer apt-daily-upgrade.timer systemd-networkd; do
    systemctl --quiet --root="$building" disable "$unit" 2>/dev/null || true
  done
  # This file would change a setting of the shared kernel.
  rm -f "$building/usr/lib/sysctl.d/50-pid-max.conf"
  rm -f "$building.log"
  chmod 0755 "$building"
  mv "$building" "$tree"
}

# host_field NAME FILTER: applies the jq filter to the host's record.
host_field() { jq -r --arg name "$1" "select(.name == \$name) | $2" "$STATE/hosts.ndjson"; }
host_names() { jq -r .name "$STATE/hosts.ndjson"; }
host_index() { host_names | grep -nx "$1" | cut -d: -f1; }
are_images_pulled() { [ -e "$STATE/pull" ]; }
is_host() { [ -d "$STATE/$1/up" ] || die 2 "no host $1 in lab $LAB: $(host_names 2>/dev/null | xargs)"; }

# hosts_up [SAVED]: boots new hosts, or copies of those that hosts_save has written to the directory SAVED.
# UPLINK names a device of the caller that is plugged into the switch.
hosts_up() {
  local name saved=${1:-}
  ip netns add "$LAB-sw"
  ip -n "$LAB-sw" link add br0 type bridge
  ip -n "$LAB-sw" link set br0 up
  ip -n "$LAB-sw" link set lo up
  ip -n "$LAB-sw" addr add "$(client_address)" dev br0
  [ -z "${UPLINK:-}" ] || { ip link set "$UPLINK" netns "$LAB-sw" && ip -n "$LAB-sw" link set "$UPLINK" master br0 up; }
  # overlayfs cannot be the upper layer of another overlay, and many containers run on it.
  mkdir -p "$STATE/disks" "$KUBERNETES" "$BAREPLANE_BIN"
  [ "$(stat -f -c %T "$STATE")" != overlayfs ] || mount -t tmpfs -o mode=0700 "$LAB" "$STATE/disks"
  if [ -n "$saved" ]; then
    cp -a "$saved"/state/* "$STATE"
    for name in $(host_names); do host_saved_disk "$name" "$saved/disks/$name"; done
  else
    ssh-keygen -q -t ed25519 -N '' -C "$LAB" -f "$STATE/id"
    for name in $(host_names); do host_disk "$name"; done
  fi
  ssh_config >"$STATE/ssh_config"
  for name in $(host_names); do host_on "$name"; done
  for name in $(host_names); do wait_for 60 host_booted "$name" || die 3 "host $name did not boot: $(tail -n 1 "$STATE/$name/console")"; done
}

# The client sits on the last address of the first node network.
client_address() {
  python3 -c 'import ipaddress, sys; n = ipaddress.ip_network(sys.argv[1]); print(f"{n[-2]}/{n.prefixlen}")' "$(inventory get 'network.node_cidrs[0]' "$PLATFORM")"
}

mount_disk() {
  local disk=$STATE/disks/$1
  mkdir -p "$STATE/$1" "$disk"/{up,work,root,containerd}
  ln -s "$disk/up" "$STATE/$1/up"
  # `volatile` ignores fsync, with which the hosts would wait for each other. Their power cuts lose no cached write.
  mount -t overlay -o "lowerdir=$(root_tree),upperdir=$disk/up,workdir=$disk/work$(! are_images_pulled || echo ,volatile)" "$LAB-$1" "$disk/root"
}

# hosts_save DIR: cuts the power of all hosts, and copies their disks. Logs and their shippers' positions are left
# out, and a kubelet creates its pods again.
hosts_save() {
  local name
  mkdir -p "$1"/{state,disks}
  for name in $(host_names); do host_kill "$name"; done
  for name in $(host_names); do
    rm -rf "$STATE/disks/$name"/root/var/{log/{journal,pods,containers,kubernetes/audit}/*,lib/{cni,kubelet/pods,node-logs,bareplane/shipper}}
    cp -a --sparse=always "$STATE/disks/$name/up" "$1/disks/$name"
    ! are_images_pulled || copy_image_store "$STATE/disks/$name/containerd" "$1/disks/$name.containerd"
  done
  find "$STATE" -maxdepth 1 -type f -exec cp -at "$1/state" {} +
}

# limit_disk DIR: gives the host a file system of its own, which a test can fill. The images stay outside it.
limit_disk() {
  mkdir "$1/limited" && mount -t tmpfs -o "size=$HOST_DISK_SIZE" "$LAB" "$1/limited"
  mkdir "$1"/limited/{up,work} && ln -s limited/{up,work} "$1"
}

# host_saved_disk NAME DIR
host_saved_disk() {
  mkdir "$STATE/disks/$1"
  [ -z "${HOST_DISK_SIZE:-}" ] || limit_disk "$STATE/disks/$1"
  cp -a --sparse=always "$2/." "$STATE/disks/$1/up"
  mount_disk "$1"
  local store=$IMAGES/containerd
  ! are_images_pulled || store=$2.containerd
  [ ! -e "$2/usr/lib/isolate-kernel" ] || copy_image_store "$store" "$STATE/disks/$1/containerd"
}

# Creates the disk of a freshly installed machine, with a default host name and swap in fstab.
host_disk() {
  local name=$1 root=$STATE/disks/$1/root
  mount_disk "$name"
  echo debian >"$root/etc/hostname"
  # Without a machine ID systemd assumes a first boot, and enables every service.
  tr -d - </proc/sys/kernel/random/uuid >"$root/etc/machine-id"
  printf '127.0.0.1\tlocalhost\n127.0.1.1\tdebian\n::1\tlocalhost ip6-localhost ip6-loopback\n' >"$root/etc/hosts"
  printf '# <file system>\t<mount point>\t<type>\t<options>\t<dump>\t<pass>\n/swap.img\tnone\tswap\tsw\t0\t0\n' >"$root/etc/fstab"
  install -d -m 0700 "$root/root/.ssh"
  install -m 0600 "$STATE/id.pub" "$root/root/.ssh/authorized_keys"
  ssh-keygen -q -t ed25519 -N '' -C "$name" -f "$root/etc/ssh/ssh_host_ed25519_key"
  host_field "$name" '.ip + " " + .name' | while read -r ip alias; do
    printf '%s,%s %s\n' "$alias" "$ip" "$(cut -d' ' -f1,2 "$root/etc/ssh/ssh_host_ed25519_key.pub")"
  done >>"$STATE/known_hosts"
  if host_has "$name" lb; then systemctl --quiet --root="$root" enable haproxy keepalived 2>/dev/null; fi
  if [ "$(host_field "$name" '.roles | IN(["lb"], ["monitor"])')" != true ]; then
    systemctl --quiet --root="$root" enable containerd 2>/dev/null
    [ -z "${WITH_KUBERNETES:-}" ] || host_kubernetes "$name"
  fi
}

# host_kubernetes NAME: installs what the Kubernetes packages would, and a pod network: a bridge to which the other
# hosts have a route.
host_kubernetes() {
  local root=$STATE/disks/$1/root name pods
  for name in kubeadm kubectl kubelet; do ln -sf "/opt/kubernetes/bin/$name" "$root/usr/bin/$name"; done
  mkdir -p "$root"/opt/cni/bin "$root"/etc/{cni/net.d,kubernetes/manifests}
  ln -s /opt/kubernetes/lib/cni/{bandwidth,bridge,host-local,loopback,portmap} "$root/opt/cni/bin"
  cp "$ROOT/tests/labs/kubelet.service" "$root/usr/lib/systemd/system/kubelet.service"
  install -m 0755 "$ROOT/tests/labs/isolate-kernel" "$root/usr/lib/isolate-kernel"
  systemctl --quiet --root="$root" enable kubelet 2>/dev/null
  # All hosts share the machine's disk. If it is nearly full, the kubelet must neither evict pods nor delete images,
  # which cannot be pulled again.
  echo "KUBELET_EXTRA_ARGS='--eviction-hard=memory.available<100Mi --image-gc-high-threshold=100'" >"$root/etc/default/kubelet"
  # A terminating API server waits for open watches, which would delay a reboot by 90 seconds.
  mkdir -p "$root/etc/systemd/system.conf.d"
  printf '[Manager]\nDefaultTimeoutStopSec=15s\n' >"$root/etc/systemd/system.conf.d/lab.conf"
  # Root in a container may not lower a process's OOM score.
  sed -i '/^ *\[plugins."io.containerd.grpc.v1.cri"\]/a restrict_oom_score_adj = true' "$root/etc/containerd/config.toml"
  ! are_images_pulled || return 0
  pods=$(python3 -c 'import ipaddress, sys; print(list(ipaddress.ip_network(sys.argv[1]).subnets(new_prefix=24))[int(sys.argv[2])])' \
    "$(inventory get network.pod_cidr "$PLATFORM")" "$(host_index "$1")")
  echo "$1 $pods $(host_field "$1" .ip)" >>"$STATE/pods"
  jq -n --arg subnet "$pods" '{cniVersion: "1.0.0", name: "lab", plugins: [
    {type: "bridge", bridge: "cni0", isGateway: true, hairpinMode: true,
      ipam: {type: "host-local", ranges: [[{$subnet}]], routes: [{dst: "0.0.0.0/0"}]}},
    {type: "portmap", capabilities: {portMappings: true}}]}' >"$root/etc/cni/net.d/10-lab.conflist"
  copy_image_store "$IMAGES/containerd" "$STATE/disks/$1/containerd"
}

# copy_image_store FROM TO: image files are read-only, so stores share them through hard links, but not their databases.
copy_image_store() {
  cp -al "$1/." "$2" 2>/dev/null || cp -a "$1/." "$2"
  (cd "$1" && find . -maxdepth 2 -name '*.db' -exec cp --remove-destination --parents {} "$2" \;)
}

host_has() { [ "$(host_field "$1" ".roles | index(\"$2\") != null")" = true ]; }

ssh_config() {
  local name
  for name in $(host_names); do
    printf 'Host %s\n  HostName %s\n\n' "$name" "$(host_field "$name" .ip)"
  done
  cat <<EOF
Host *
  User root
  IdentityFile $STATE/id
  IdentitiesOnly yes
  UserKnownHostsFile $STATE/known_hosts
  GlobalKnownHostsFile none
  StrictHostKeyChecking yes
  LogLevel ERROR
EOF
}

# host_on NAME: powers the host on. Its supervisor restarts it when it reboots.
host_on() {
  is_host "$1"
  ! host_runs "$1" || return 0
  setsid -f "$BASH" "$0" host-run "$1" >>"$STATE/$1/console" 2>&1 </dev/null
  wait_for 5 test -e "$STATE/$1/supervisor"
}

# The supervisor that host_on starts. A rebooting machine loses its addresses, so each boot gets a new network
# namespace.
host_run() {
  local name=$1 status=133 dir=$STATE/$1 root version binds=()
  for version in "${NODE_VERSIONS[@]}"; do
    [ ! -d "$(kubernetes_prefix "$version")" ] || binds+=(--bind-ro="$(kubernetes_prefix "$version"):/opt/kubernetes-$version")
  done
  [ ! -d "$PACKAGE_MIRROR" ] || binds+=(--bind-ro="$PACKAGE_MIRROR:/opt/mirror")
  echo $$ >"$dir/supervisor"
  trap 'rm -f "$dir/supervisor"' EXIT
  # It must be no child of the supervisor, whose only child host_pid takes for systemd-nspawn.
  [ ! -d /sys/fs/cgroup/freezer ] || (thaw_at_shutdown "$name" &)
  host_cgroups "$name"
  # systemd-nspawn exits with 133 when the container reboots.
  while [ "$status" = 133 ]; do
    # A booting machine has no cgroups. A kubelet that finds those of old containers retries for a minute.
    for root in $(cgroup_roots); do find "$root/$LAB/$name" -mindepth 1 -depth -type d -exec rmdir {} + 2>/dev/null || true; done
    host_network "$name"
    status=0
    SYSTEMD_NSPAWN_API_VFS_WRITABLE=network systemd-nspawn --quiet --register=no --keep-unit --directory="$STATE/disks/$name/root" \
      --network-namespace-path="/run/netns/$LAB-$name" --hostname=debian --capability=all --system-call-filter="@keyring bpf" \
      --kill-signal=SIGRTMIN+3 --resolv-conf=off --timezone=off --bind="$STATE/disks/$name/containerd:/var/lib/containerd" \
      --bind-ro="$KUBERNETES:/opt/kubernetes" --bind-ro="$BAREPLANE_BIN:/opt/bareplane" "${binds[@]}" --boot || status=$?
    ip netns del "$LAB-$name" 2>/dev/null || true
  done
}

# Under cgroup v1, a runc that is killed at a shutdown can leave its container frozen. A machine would reboot anyway,
# but a container's init waits for it for ever.
thaw_at_shutdown() {
  local pid state
  while sleep 5 && kill -0 $$ 2>/dev/null; do
    { pid=$(host_pid "$1") && [ ! -e "/proc/$pid/exe" ]; } || continue
    find "/sys/fs/cgroup/freezer/$LAB/$1" -name freezer.state | while read -r state; do echo THAWED >"$state"; done || true
  done
}

# Gives the host its own cgroups. With --keep-unit, systemd-nspawn creates them below the caller's, and two hosts in one
# subtree would stop each other's services.
host_cgroups() {
  local root group name hosts
  hosts=$(host_names | wc -l)
  for root in $(cgroup_roots); do
    for group in "$root/$LAB" "$root/$LAB/$1"; do
      mkdir -p "$group"
      # A new cgroup v1 cpuset has no CPUs or memory nodes, and accepts no process.
      for name in cpuset.cpus cpuset.mems; do
        [ "$(stat -f -c %T "$root")" = cgroup2fs ] || [ ! -e "$group/$name" ] || cat "$group/../$name" >"$group/$name"
      done
    done
    # Scale the CPU weight by the number of hosts: otherwise six hosts together get as much as one busy process beside
    # them. A starved control plane misses its deadlines, so each host counts four times, and a control plane
    # three times as much as another host.
    [ ! -e "$root/$LAB/cpu.shares" ] || echo $((4096 * hosts)) >"$root/$LAB/cpu.shares"
    [ ! -e "$root/$LAB/cpu.weight" ] || echo $((hosts < 25 ? 400 * hosts : 10000)) >"$root/$LAB/cpu.weight"
    if host_has "$1" control-plane; then
      [ ! -e "$group/cpu.shares" ] || echo 3072 >"$group/cpu.shares"
      [ ! -e "$group/cpu.weight" ] || echo 300 >"$group/cpu.weight"
    fi
    # A balancer needs little, but loses its address if it has to wait for half a second.
    if is_dedicated_balancer "$1"; then
      [ ! -e "$group/cpu.shares" ] || echo 12288 >"$group/cpu.shares"
      [ ! -e "$group/cpu.weight" ] || echo 1200 >"$group/cpu.weight"
    fi
    echo $$ >"$root/$LAB/$1/cgroup.procs"
  done
}

is_dedicated_balancer() { [ "$(host_field "$1" '.roles == ["lb"]')" = true ]; }

cgroup_roots() { awk '$3 ~ /^cgroup2?$/ {print $2}' /proc/mounts; }

cgroups_down() {
  local root
  for root in $(cgroup_roots); do
    [ ! -d "$root/$LAB" ] || wait_for 5 find "$root/$LAB" -depth -type d -exec rmdir {} + || true
  done
}

# The MAC addresses are fixed, so that ARP caches stay valid after a reboot.
host_network() {
  local name=$1 ns=$LAB-$1 index ip ip6 prefix interface
  index=$(host_index "$name")
  ip=$(host_field "$name" .ip) ip6=$(host_field "$name" '.ip6 // empty')
  prefix=$(client_address | cut -d/ -f2)
  interface=$(host_field "$name" '.interface // "eth0"')
  ip netns del "$ns" 2>/dev/null || true
  ip netns add "$ns"
  # A namespace that was deleted keeps its devices for a while.
  ip -n "$LAB-sw" link del "p$index" 2>/dev/null || true
  ip -n "$LAB-sw" link add "p$index" type veth peer name "$interface" address "02:00:00:00:00:$(printf %02x "$index")" netns "$ns"
  ip -n "$LAB-sw" link set "p$index" master br0 up
  ip -n "$ns" link set lo up
  ip -n "$ns" link set "$interface" up
  ip -n "$ns" addr add "$ip/$prefix" dev "$interface"
  [ -z "$ip6" ] || ip -n "$ns" addr add "$ip6/64" dev "$interface" nodad
  # For the addresses of Services. The switch forwards nothing.
  ! are_images_pulled || ip -n "$ns" route add default via "$(client_address | cut -d/ -f1)"
  [ ! -e "$STATE/pods" ] || pod_network "$name"
}

# pod_network NAME: pods keep their address among each other, and are masqueraded elsewhere.
pod_network() {
  local ns=$LAB-$1 pods
  awk -v name="$1" '$1 != name {print "route add", $2, "via", $3}' "$STATE/pods" | ip -n "$ns" -batch -
  grep -q "^$1 " "$STATE/pods" || return 0
  pods=$(inventory get network.pod_cidr "$PLATFORM")
  ip netns exec "$ns" chroot "$(root_tree)" iptables -t nat -A POSTROUTING -s "$pods" ! -d "$pods" -j MASQUERADE
  # The kernel looks for a route before kube-proxy's rules see the packet. With a default route, connections to the
  # outside would time out instead of failing at once.
  ip -n "$ns" route add "$(inventory get network.service_cidr "$PLATFORM")" via "$(client_address | cut -d/ -f1)"
}

# Prints the pid of the host's init, in the machine's pid namespace: the child of systemd-nspawn, which is the
# supervisor's child. A search would be ambiguous: containers have a process 1 too, and some share the host's network.
host_pid() {
  local pid
  pid=$(cat "$STATE/$1/supervisor" 2>/dev/null) || return 1
  for _ in nspawn init; do
    # The file has no final newline, so `read` fails.
    read -r pid _ 2>/dev/null <"/proc/$pid/task/$pid/children" || [ -n "$pid" ] || return 1
  done
  grep -q '^NSpid:.*[[:space:]]1$' "/proc/$pid/status" 2>/dev/null && echo "$pid"
}

host_runs() { [ -e "$STATE/$1/supervisor" ] && kill -0 "$(cat "$STATE/$1/supervisor")" 2>/dev/null; }
host_stopped() { ! host_runs "$1"; }
host_booted() { [[ $(on "$1" systemctl is-system-running 2>/dev/null) =~ ^(running|degraded)$ ]] && host_accepts_ssh "$1"; }
host_accepts_ssh() { client ssh -F "$STATE/ssh_config" -o BatchMode=yes -o ConnectTimeout=2 "$1" true; }

# on HOST COMMAND…: runs the command on the host through nsenter, so it works without the network.
on() {
  local pid
  pid=$(host_pid "$1") || return 1
  shift
  nsenter -t "$pid" -a -- "$@"
}

# client COMMAND…: runs a command of this machine on the hosts' network.
client() { nsenter --net="/run/netns/$LAB-sw" -- "$@"; }

host_off() {
  host_runs "$1" || return 0
  on "$1" systemctl poweroff >/dev/null 2>&1 || true
  wait_for 30 host_stopped "$1" || host_kill "$1"
}

# set_port NAME SETTING…: configures the host's port of the switch.
set_port() {
  is_host "$1"
  ip -n "$LAB-sw" link set "p$(host_index "$1")" "${@:2}"
}

# set_frozen NAME 1|0: stops or resumes all processes of the host.
set_frozen() {
  local states=(THAWED FROZEN)
  if [ -d /sys/fs/cgroup/freezer ]; then
    echo "${states[$2]}" >"/sys/fs/cgroup/freezer/$LAB/$1/freezer.state"
  else
    echo "$2" >"/sys/fs/cgroup/$LAB/$1/cgroup.freeze"
  fi
}

# Simulates a kernel that hangs, or a paused virtual machine: the link stays up, and nothing answers.
host_freeze() { set_port "$1" nomaster && set_frozen "$1" 1; }
host_thaw() { set_port "$1" master br0 && set_frozen "$1" 0; }

# Simulates a power cut. The link goes first, or the kernel would close the connections of the dying processes.
host_kill() {
  local pid
  (set_port "$1" down) 2>/dev/null || true
  set_frozen "$1" 0 2>/dev/null || true
  [ ! -e "$STATE/$1/supervisor" ] || kill -KILL "$(cat "$STATE/$1/supervisor")" 2>/dev/null || true
  for pid in $(ip netns pids "$LAB-$1" 2>/dev/null); do kill -KILL "$pid" 2>/dev/null || true; done
  rm -f "$STATE/$1/supervisor"
  ip netns del "$LAB-$1" 2>/dev/null || true
}

host_reboot() {
  local pid
  is_host "$1"
  pid=$(host_pid "$1") || die 3 "host $1 does not run"
  on "$1" systemctl reboot >/dev/null 2>&1 || true
  wait_for 60 test ! -d "/proc/$pid" || die 3 "host $1 did not go down in 60 s"
  wait_for 60 host_booted "$1" || die 3 "host $1 did not boot: $(tail -n 1 "$STATE/$1/console")"
}

hosts_down() {
  local name ns
  if [ -r "$STATE/hosts.ndjson" ]; then
    for name in $(host_names); do host_kill "$name"; done
  fi
  # Kill the clients that still use the switch's namespace.
  for ns in $(ip netns list | awk -v lab="$LAB-" 'index($1, lab) == 1 { print $1 }'); do
    ip netns pids "$ns" | xargs -r kill -KILL 2>/dev/null || true
    ip netns del "$ns"
  done
  for name in "$STATE"/disks/*/{root,limited}; do
    [ ! -d "$name" ] || umount -l "$name" 2>/dev/null || true
  done
  ! mountpoint -q "$STATE/disks" || umount -l "$STATE/disks"
  cgroups_down
  rm -rf "$STATE"
}
