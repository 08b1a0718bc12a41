#!/bin/sh
# A hook of mmdebstrap, which names the tree. It runs before the kernel and GRUB are installed.
set -eu
mkdir -p "$1/etc/initramfs-tools/hooks"
cat >"$1/etc/initramfs-tools/hooks/bareplane-live" <<'END'
#!/bin/sh
[ "$1" != prereqs ] || exit 0
. /usr/share/initramfs-tools/hook-functions
manual_add_modules isofs squashfs overlay loop sr_mod usb-storage
END
chmod 755 "$1/etc/initramfs-tools/hooks/bareplane-live"
# GRUB cannot make a boot entry for a mirrored partition; host-install makes one for each disk.
chroot "$1" debconf-set-selections <<END
grub-efi-amd64 grub2/update_nvram boolean false
grub-efi-amd64 grub2/force_efi_extra_removable boolean true
END
