#!/bin/sh
# Usage: iso.sh LABEL SYSTEM FILE. Packs the directories host, initrd and iso with the system, and prints the host's public key.
set -eu
mkdir -p host/etc/ssh && chmod -R u=rwX,go=rX host initrd
ssh-keygen -q -t ed25519 -N '' -C '' -f host/etc/ssh/ssh_host_ed25519_key
mksquashfs host iso/host.squashfs -all-root -quiet -no-progress
(cd initrd && find . -mindepth 1 | cpio --quiet -o -H newc -R 0:0) >iso/live.cpio
xorriso -as mkisofs -quiet -r -V "$1" -o "$3" -append_partition 2 0xef "$2/efi.img" -e --interval:appended_partition_2:all:: -no-emul-boot \
  -graft-points iso "$2/root.squashfs" "$2/vmlinuz" "$2/initrd"
cat host/etc/ssh/ssh_host_ed25519_key.pub
