# Drops all frames of the interface that has an address: `check|start ADDRESS DELAY END`, in seconds, or `remove`.
# The rules match elements of sets that the kernel expires, so the cut ends without any process.
# shellcheck shell=sh
PATH=$PATH:/usr/sbin:/sbin
table="netdev bareplane_drill"
if [ "$1" = remove ]; then
  rules=$(nft "list table $table")
  nft "delete table $table"
  echo "$rules" | grep -q 'packets [1-9]' || { echo "the cut has dropped no packet" >&2 && exit 1; }
  exit
fi
device=$(ip -o address show to "$2" | awk '{ print $2; exit }')
[ -n "$device" ] || { echo "no interface has the address $2" >&2 && exit 1; }
# keepalived's gratuitous ARP passes no other hook than egress.
rules="table $table
delete table $table
table $table {
  set delay { type ifname; flags timeout; elements = { \"$device\" timeout $3s }; }
  set cut { type ifname; flags timeout; elements = { \"$device\" timeout $4s }; }
  chain in { type filter hook ingress device \"$device\" priority -500; iifname @cut iifname != @delay counter drop; }
  chain out { type filter hook egress device \"$device\" priority -500; oifname @cut oifname != @delay counter drop; }
}"
echo "$rules" | nft -c -f - || { echo "a cut needs root, nftables 1.0.1 and Linux 5.16; otherwise use --inject" >&2 && exit 1; }
[ "$1" = check ] || echo "$rules" | nft -f -
