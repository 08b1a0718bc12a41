# The pod of the check `traffic`, in busybox. It serves two files, and waits for /plan/targets, whose lines are
# `INDEX KIND ADDRESS`. After each round it prints a line of JSON. A target that has passed is not tried again.
# shellcheck shell=sh
trap exit TERM
cd /srv || exit
echo >small
head -c 262144 /dev/zero >large
httpd -p 8080 -h /srv || exit

get() { timeout 4 wget -q -Y off -O /dev/null "http://$1" 2>&1; }

probe() {
  case $1 in
    pod) if get "$2/large"; then outcome=passed; elif get "$2/small"; then outcome=small-only; fi ;;
    service) get "$2/large" && get "$2/large" && get "$2/large" && outcome=passed ;;
    dns) timeout 8 nslookup "$2" 2>&1 | grep '^Name:' && outcome=passed ;;
    # An API server answers plain HTTP with status 400.
    balancer) get "$2/" | grep 'HTTP/1.* 400' && outcome=passed ;;
  esac
}

# Some builds of busybox sleep only whole seconds.
pause() { sleep 0.1 2>/dev/null || sleep 1; }

# kube-proxy and the routes follow new pods after a moment, so an early failure is retried at once.
probe_until_settled() {
  while probe "$@"; [ $outcome != passed ] && [ "$(date +%s)" -lt "$settled_at" ]; do pause; done
}

until [ -s /plan/targets ]; do pause; done
settled_at=$(($(date +%s) + 3))
round=0
while [ $((round += 1)) -le 20 ]; do
  while read -r index kind address; do
    grep -qs passed "$index.outcome" ||
      { outcome=failed && probe_until_settled "$kind" "$address" >/dev/null; printf ',"%s":"%s"' "$index" $outcome >"$index.outcome"; } &
  done </plan/targets
  wait
  echo "{\"round\":$round,\"outcomes\":{$(cat ./*.outcome | cut -c2-)}}"
  sleep 3 &
  wait
done
sleep 600 &
wait
