# shellcheck shell=sh disable=SC2154
# The boot script of initramfs-tools for the live system. It mounts only the medium with its own label: even a read-only
# mount of another file system could replay its journal. The system is copied to memory, so the medium can be ejected.

mountroot() {
  label=$(sed 's/.*bareplane.label=\([^ ]*\).*/\1/' /proc/cmdline)
  modprobe -a isofs squashfs overlay loop
  # udev makes no links to optical drives here.
  until medium=$(blkid -c /dev/null -l -o device -t "LABEL=$label"); do echo "waiting for the medium $label" && sleep 3; done
  live=/run/bareplane-live
  mkdir -p $live && mount -t tmpfs -o mode=755,size=75% live $live
  mkdir $live/medium $live/root $live/host $live/upper $live/work && chmod 755 $live/upper
  mount -t iso9660 -o ro "$medium" $live/medium || panic "the medium cannot be mounted"
  for layer in root host; do
    cp $live/medium/$layer.squashfs $live || panic "the medium cannot be read, or the memory is full"
    mount -t squashfs -o loop,ro $live/$layer.squashfs $live/$layer
  done
  umount $live/medium
  mount -t overlay -o lowerdir=$live/host:$live/root,upperdir=$live/upper,workdir=$live/work overlay "$rootmnt"
}
