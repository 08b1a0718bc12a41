# shellcheck shell=bash
# Shows whether haproxy loops on kube-proxy's ICMP rejections.

# polls_per_rejection RUNNER…: waits for 20 ICMP rejections on a balancer, and prints how often haproxy has polled for
# each. RUNNER runs a command there.
polls_per_rejection() {
  local before
  polls() { "$@" socat - /run/haproxy/admin.sock <<<'show activity' | awk '$1 == "loops:" {print $2}'; }
  rejections() { "$@" nft list counter inet rejections seen | awk '$1 == "packets" {print $2}'; }
  # shellcheck disable=SC2317 # called through the wait below
  has_rejections() { [ "$(rejections "$@")" -ge 20 ]; }
  "$@" nft 'table inet rejections { counter seen {}; chain input { type filter hook input priority -20
    icmp type destination-unreachable counter name seen; }; }'
  before=$(polls "$@")
  wait_for 60 has_rejections "$@" || die 1 "nothing is rejected"
  echo $((($(polls "$@") - before) / $(rejections "$@")))
  "$@" nft delete table inet rejections
}
