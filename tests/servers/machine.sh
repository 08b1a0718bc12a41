# shellcheck shell=bash
# An emulated Debian 12 machine with its own kernel, swap and a BMC (requires oracles.sh and packages.sh):
#
#   need_machine       builds its disk from the hosts' root tree, once
#   machine_up         boots a copy, in the current directory, whose `share` is its /mnt. ipmi_sim must be running
#   machine COMMAND    runs a shell command as the user ops, who has sudo

MACHINE=$ORACLES_CACHE/machine-1
MACHINE_PACKAGES=(linux-image-amd64 udev sudo apparmor systemd-timesyncd)

need_machine() {
  need qemu-system-x86_64=qemu-system-x86 mkfs.ext4=e2fsprogs busybox=busybox-static ipmitool=ipmitool ipmi_sim=openipmi || return 1
  [ -e "$MACHINE/complete" ] || { need_debian_packages "${MACHINE_PACKAGES[@]}" && rm -rf "$MACHINE" && mkdir -p "$MACHINE" &&
    quietly "$BASH" -eo pipefail -c "$(declare -f build_machine); build_machine \"\$@\"" - "$MACHINE" "$(packages_debian)" "$(debian_packages "${MACHINE_PACKAGES[@]}")"; }
}

# build_machine DIR TREE PACKAGES. Debian's own initramfs would take minutes to build and to run.
build_machine() {
  local version module
  cd "$1" && cp -a "$2" root || exit
  find "$3" -name '*.deb' ! -name 'linux-*' ! -name 'initramfs-*' -exec cp -t root/tmp {} +
  dpkg-deb --fsys-tarfile "$3"/linux-image-[0-9]*.deb | tar -x --keep-directory-symlink -C root --exclude={gpu,media,wireless,sound,ethernet}
  version=$(ls root/lib/modules)
  chroot root sh -ec "dpkg -i /tmp/*.deb; depmod $version; ssh-keygen -A; useradd -m -s /bin/bash -G sudo ops; systemctl enable containerd systemd-networkd"
  echo 'ops ALL=(ALL) NOPASSWD: ALL' >root/etc/sudoers.d/ops
  ssh-keygen -q -t ed25519 -N '' -f id && install -D -m 644 id.pub root/home/ops/.ssh/authorized_keys
  tr -d - </proc/sys/kernel/random/uuid >root/etc/machine-id
  echo debian >root/etc/hostname && echo '127.0.0.1 localhost debian w1' >root/etc/hosts && : >root/etc/resolv.conf
  printf '[Match]\nName=eth0\n[Network]\nAddress=10.0.2.15/24\n' >root/etc/systemd/network/eth0.network
  printf '/dev/vda / ext4 defaults 0 0\n/dev/vdb none swap sw 0 0\n/dev/vdc /mnt ext4 ro 0 0\n' >root/etc/fstab
  echo DefaultDeviceTimeoutSec=600 >>root/etc/systemd/system.conf
  mkdir -p initrd/{dev,root} && cp "$(command -v busybox)" initrd && cp "root/boot/vmlinuz-$version" vmlinuz
  {
    echo '#!/busybox sh'
    for module in $(chroot root modprobe -S "$version" -aD virtio_pci virtio_blk crc32c_generic ext4 | awk '$1 == "insmod" && !seen[$2]++ {print $2}'); do
      cp "root$module" initrd && echo "/busybox insmod /${module##*/}"
    done
    echo '/busybox mount -t devtmpfs dev /dev && /busybox mount -t ext4 /dev/vda /root && exec /busybox switch_root /root /sbin/init'
  } >initrd/init
  chmod +x initrd/init && (cd initrd && find . | busybox cpio -o -H newc) >initrd.cpio
  mkfs.ext4 -q -d root disk.raw 3G && rm -r root initrd && touch complete
}

machine_up() {
  local disk drives=()
  truncate -s 64M swap.raw && mkswap swap.raw &>/dev/null && mkfs.ext4 -q -d share share.raw 500M >/dev/null
  for disk in "$MACHINE/disk.raw" swap.raw share.raw; do drives+=(-drive "file=$disk,format=raw,if=virtio,snapshot=on"); done
  MACHINE_PORT=$(free_port)
  job qemu-system-x86_64 -accel tcg -cpu Nehalem -m 2048 -nodefaults -display none -serial file:console "${drives[@]}" \
    -kernel "$MACHINE/vmlinuz" -initrd "$MACHINE/initrd.cpio" -append 'console=ttyS0 quiet net.ifnames=0 mitigations=off' -device virtio-rng-pci \
    -netdev "user,id=net,restrict=on,hostfwd=tcp:127.0.0.1:$MACHINE_PORT-:22" -device virtio-net-pci,netdev=net,romfile= \
    -chardev "socket,id=ipmi,host=127.0.0.1,port=$IPMI_VM_PORT,reconnect=1" -device ipmi-bmc-extern,id=bmc,chardev=ipmi -device isa-ipmi-kcs,bmc=bmc
  MACHINE_JOB=$JOB
  wait_for 600 machine true || die 3 "the machine does not boot: $(tail -n 5 console)"
}

machine() {
  ssh -F none -i "$MACHINE/id" -p "$MACHINE_PORT" -o BatchMode=yes -o ConnectTimeout=20 -o LogLevel=ERROR \
    -o StrictHostKeyChecking=accept-new -o UserKnownHostsFile=known_hosts ops@127.0.0.1 "$@"
}
