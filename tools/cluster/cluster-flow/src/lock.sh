# Holds the cluster's lock on this host. The first line of input names the holder; the others are heartbeats.
# shellcheck shell=bash
lock=/run/bareplane/cluster.lock
umask 022 && mkdir -p "${lock%/*}" && umask 077 && exec 9>>"$lock" || exit
printf '\nlock-ready \n'
read -r -t 120 holder || exit
# The session of a run that has just ended needs a moment to close.
flock -w 3 9
case $? in
  0) previous=$(cat "$lock") && echo "$holder" >"$lock"; echo "lock-held $previous" ;;
  1) echo "lock-busy $(cat "$lock")" && exit ;;
  *) exit 3 ;;
esac
while read -r -t 60 _; do :; done
