#!/bin/sh
# Packs the directory `tree`, and takes the files that an ISO file needs beside it.
set -eu
umask 022
rm -rf tree/var/lib/bareplane/undo
mksquashfs tree root.squashfs -comp zstd -Xcompression-level 6 -noappend -quiet -no-progress
install -m 644 tree/boot/vmlinuz-* vmlinuz
install -m 644 tree/boot/initrd.img-* initrd
mkfs.vfat -C efi.img 8192 >/dev/null
mmd -i efi.img ::EFI ::EFI/BOOT
mcopy -i efi.img tree/usr/lib/shim/shimx64.efi.signed ::EFI/BOOT/BOOTX64.EFI
mcopy -i efi.img tree/usr/lib/grub/x86_64-efi-signed/gcdx64.efi.signed ::EFI/BOOT/grubx64.efi
