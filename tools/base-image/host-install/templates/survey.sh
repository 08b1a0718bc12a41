#!/bin/sh
# Prints the facts of a live system as JSON. It only reads.
set -eu
PATH=/usr/sbin:/usr/bin

# Whether 33 samples of a MiB, from the first to the last, can be read and have only zeros.
is_blank() {
  size=$(blockdev --getsize64 "$1") && [ "$size" -gt 1048576 ] || return 1
  for sample in $(seq 0 32); do
    cmp -s -n 1048576 -i "$(((size - 1048576) * sample / 32)):0" "$1" /dev/zero || return 1
  done
}

udevadm settle
cd /sys/class/dmi/id
printf '{"uuid": "%s", "boot_id": "%s", "description": "%s", "is_uefi": %s, "settings_sha256": "%s", "probes": {' \
  "$(cat product_uuid)" "$(cat /proc/sys/kernel/random/boot_id)" "$(paste -d ' ' sys_vendor product_name product_serial | tr -cd 'A-Za-z0-9 ._-')" \
  "$([ -d /sys/firmware/efi ] && echo true || echo false)" "$(cat /usr/share/bareplane/settings/etc/bareplane-settings.sha256)"
separator=
for disk in $(lsblk -dnro PATH,TYPE | sed -n 's/ disk$//p'); do
  printf '%s"%s": {"identity": "%.64s", "is_blank": %s}' "$separator" "$disk" "$(lsblk -dnrbo SIZE,SERIAL,WWN "$disk" | sha256sum)" \
    "$(is_blank "$disk" && echo true || echo false)"
  separator=,
done
# The hardening's rule, which each new initramfs gets too.
is_usb_forbidden=$(modprobe --showconfig | grep -qE '^(install|blacklist) usb[-_]storage( |$)' && echo true || echo false)
printf '}, "is_usb_forbidden": %s' "$is_usb_forbidden"
printf ', "lsblk": %s, "links": %s}' "$(lsblk -Jb --tree=PATH -o PATH,TYPE,SIZE,MODEL,SERIAL,WWN,TRAN,PTUUID,PTTYPE,FSTYPE)" "$(ip -d -j link)"
