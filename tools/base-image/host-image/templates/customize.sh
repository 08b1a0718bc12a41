#!/bin/sh
# A hook of mmdebstrap, which names the tree. It needs LOGIN_USER, LOGIN_PORT and LOGIN_KEYS.
set -eu
umask 022
if [ "$LOGIN_USER" != root ]; then
  chroot "$1" useradd --create-home --shell /bin/bash --password '*' -- "$LOGIN_USER"
  printf '%s ALL=(ALL) NOPASSWD: ALL\n' "$LOGIN_USER" | install -m 440 /dev/stdin "$1/etc/sudoers.d/bareplane"
fi
home=$(chroot "$1" getent passwd "$LOGIN_USER" | cut -d: -f6)
install -d -m 700 "$1$home/.ssh"
printf '%s\n' "$LOGIN_KEYS" | install -m 600 /dev/stdin "$1$home/.ssh/authorized_keys"
chroot "$1" chown -R -- "$LOGIN_USER:" "$home/.ssh"
printf 'Port %s\n' "$LOGIN_PORT" | install -m 600 /dev/stdin "$1/etc/ssh/sshd_config.d/10-bareplane-port.conf"
rm "$1"/etc/ssh/ssh_host_*

mkdir -p "$1/etc/default/grub.d" "$1/etc/systemd/networkd.conf.d"
echo 'GRUB_TIMEOUT=1 GRUB_CMDLINE_LINUX="console=ttyS0,115200 console=tty0"' >"$1/etc/default/grub.d/bareplane.cfg"
# networkd would remove the routes of the pod network.
printf '[Network]\nManageForeignRoutes=no\nManageForeignRoutingPolicyRules=no\n' >"$1/etc/systemd/networkd.conf.d/bareplane.conf"
chroot "$1" systemctl enable systemd-networkd
# These are copies of the files of the machine that builds, and that one lists its arrays.
: >"$1/etc/resolv.conf" && : >"$1/etc/hostname" && printf 'HOMEHOST <ignore>\nMAILADDR root\n' >"$1/etc/mdadm/mdadm.conf"
