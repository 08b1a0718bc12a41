#!/bin/sh
# A FlexVolume driver that mounts /srv/share, so that the kubelet handles a volume as it does one of NFS.
case $1 in
  init) echo '{"status": "Success", "capabilities": {"attach": false, "fsGroup": false}}' ;;
  mount) mkdir -p "$2" && mount --bind /srv/share "$2" && echo '{"status": "Success"}' ;;
  unmount) umount "$2" && echo '{"status": "Success"}' ;;
  *) echo '{"status": "Not supported"}' && exit 1 ;;
esac
