# shellcheck shell=bash
# A simulated AWS account on loopback: moto, behind a proxy that validates every request against the service models and
# implements what moto lacks. The proxy, tests/standins/amazon, lists the faults.
#
#   need_moto                     installs moto into the cache
#   amazon_up DIR                 starts it, and points all AWS_ variables at it
#   amazon_faults FAULT…          sets the faults to inject
#   amazon_requests_match FILTER  whether the jq filter is true for the array of logged requests
#   amazon_clear_requests         empties the request log
#   amazon_down DIR               stops it

uses s3

amazon_up() {
  local port
  AMAZON=$1/amazon
  mkdir -p "$AMAZON"
  # moto loads these four AMIs at once; its default list takes seconds.
  export MOTO_AMIS_PATH=$ROOT/tests/standins/amazon/images.json
  s3_start "$1"
  port=$(free_port)
  "$MOTO" "$ROOT/tests/standins/amazon" "$port" "${S3#http://}" "$AMAZON" >"$1/amazon.log" 2>&1 &
  echo $! >"$1/amazon.pid"
  export AWS_ENDPOINT_URL=http://127.0.0.1:$port
  s3_wait "$AWS_ENDPOINT_URL/-/up" && s3_wait "$S3" || return
  amazon_clear_requests
}

amazon_faults() { echo "$*" >"$AMAZON/mode"; }
amazon_clear_requests() { : >"$AMAZON/log"; }

amazon_requests_match() {
  jq_check -s "$1" "$AMAZON/log" >/dev/null || {
    say "the logged requests do not match: $1"
    jq -c . "$AMAZON/log" | cut -c1-500 | tail -5 >&2
    return 1
  }
}

amazon_down() {
  [ ! -e "$1/amazon.pid" ] || { kill "$(cat "$1/amazon.pid")" && wait_child 120 "$(cat "$1/amazon.pid")"; } 2>/dev/null || true
  rm -f "$1/amazon.pid"
  s3_down "$1"
}
