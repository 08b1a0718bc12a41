#!/bin/sh
# Usage: install.sh BOOT_ID SYSTEM_SHA256 DISK IDENTITY TABLE_ID [DISK IDENTITY TABLE_ID]
# Writes the live system to one disk or a mirror, and prints the public key of its sshd. It is safe to repeat.
set -eu
PATH=/usr/sbin:/usr/bin
umask 022
exec 3>&1 >&2 9>/run/bareplane-install.lock
die() { echo "$*" && exit 1; }
flock -w 900 9 || die "another installation is running"

system=/run/bareplane-live/root.squashfs target=/run/bareplane-live/target installation=$5
[ "$(cat /proc/sys/kernel/random/boot_id)" = "$1" ] || die "the machine has rebooted since its disks were read"
echo "$2  $system" | sha256sum -c --quiet || die "the live system is damaged, or not the one that host-image has last built"
shift 2
check_disk() { [ "$(lsblk -dnrbo SIZE,SERIAL,WWN "$1" | sha256sum)" = "$2  -" ] || die "$1 is no longer the disk that was chosen"; }
check_disk "$1" "$2"
[ $# = 3 ] || check_disk "$4" "$5"

# The live system activates nothing, so these are left from an interrupted run.
mkdir -p $target
! mountpoint -q $target || umount -R $target
for array in /dev/md/efi /dev/md/root; do [ ! -e $array ] || mdadm -q --stop $array; done

disks='' efi='' root=''
while [ $# -gt 0 ]; do
  blockdev --setrw "$1"
  printf 'label: gpt\nlabel-id: %s\nsize=512MiB, type=uefi\ntype=linux\n' "$3" | sfdisk -q --lock --wipe always --wipe-partitions always "$1"
  udevadm settle
  disks="$disks $1" efi="$efi $(lsblk -nro PATH,PARTN "$1" | sed -n 's/ 1$//p')" root="$root $(lsblk -nro PATH,PARTN "$1" | sed -n 's/ 2$//p')"
  shift 3
done
efi=${efi# } root=${root# }
# shellcheck disable=SC2086 # lists of devices
case $root in *' '*)
  # With metadata at its end, the firmware reads each half as a plain partition. A file system reads only what it has written.
  mdadm -q --create /dev/md/efi --run --level 1 --raid-devices 2 --metadata 1.0 --bitmap none --homehost any --assume-clean $efi
  mdadm -q --create /dev/md/root --run --level 1 --raid-devices 2 --metadata 1.2 --bitmap internal --homehost any --assume-clean $root
  udevadm settle
  efi=/dev/md/efi root=/dev/md/root
  ;;
esac
mkfs.vfat -F 32 -n EFI "$efi"
mkfs.ext4 -q -F -L root "$root"

mount "$root" $target
unsquashfs -f -q -n -d $target $system
cp -r /usr/share/bareplane/settings/. $target
mkdir -p $target/boot/efi && mount -o umask=077 "$efi" $target/boot/efi
cat >>$target/etc/fstab <<END
UUID=$(blkid -p -o value -s UUID "$root") / ext4 errors=remount-ro 0 1
UUID=$(blkid -p -o value -s UUID "$efi") /boot/efi vfat umask=077,nofail 0 2
END
echo "$installation" >$target/etc/bareplane-installation
systemd-machine-id-setup --root $target
ssh-keygen -q -t ed25519 -N '' -C '' -f $target/etc/ssh/ssh_host_ed25519_key

# The kernel unpacks the archives of an initramfs one over the other. That saves minutes against building it again.
mdadm --detail --scan >>$target/etc/mdadm/mdadm.conf
(cd $target && echo etc/mdadm/mdadm.conf | cpio --quiet -o -H newc | gzip >>"$(echo boot/initrd.img-*)")
for directory in dev proc sys run/udev; do mkdir -p $target/$directory && mount --bind /$directory $target/$directory; done
udevadm trigger --settle --subsystem-match block --action change
chroot $target grub-install --target x86_64-efi --no-nvram --force-extra-removable
chroot $target update-grub

for entry in $(efibootmgr | sed -n 's/^Boot\([0-9A-F]\{4\}\). Bareplane\b.*/\1/p'); do efibootmgr -q -B -b "$entry"; done
for disk in $disks; do efibootmgr -q -c -d "$disk" -p 1 -L "Bareplane ${disk##*/}" -l '\EFI\debian\shimx64.efi'; done
efibootmgr -q -n "$(efibootmgr | sed -n 's/^BootOrder: \(....\).*/\1/p')"
key=$(cat $target/etc/ssh/ssh_host_ed25519_key.pub)
umount -R $target && sync
echo "$key" >&3
