# shellcheck shell=bash
# An account of Amazon's on loopback: moto, and before it who judges every request by the services'
# models and answers what moto lacks (tests/oracles/amazon, which names the words for what goes wrong).
#
#   need_moto              installs it, once, into the cache
#   amazon_up DIR          starts it; the AWS_ variables lead there, and nowhere else
#   amazon_faults WORD…      what goes wrong from now on
#   amazon_requests_match FILTER           whether the filter holds for the list of requests since the last `forget`
#   amazon_clear_requests                 nothing was asked yet
#   amazon_down DIR        ends it

uses s3

amazon_up() {
  local port
  AMAZON=$1/amazon
  mkdir -p "$AMAZON"
  # Four images take moto no time, its own seconds.
  export MOTO_AMIS_PATH=$ROOT/tests/oracles/amazon/images.json
  s3_start "$1"
  port=$(free_port)
  "$MOTO" "$ROOT/tests/oracles/amazon" "$port" "${S3#http://}" "$AMAZON" >"$1/amazon.log" 2>&1 &
  echo $! >"$1/amazon.pid"
  # No file of this user, and no service of this machine, says who asks.
  export AWS_ENDPOINT_URL=http://127.0.0.1:$port AWS_EC2_METADATA_DISABLED=true AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null
  s3_wait "$AWS_ENDPOINT_URL/-/up" && s3_wait "$S3" || return
  amazon_clear_requests
}

amazon_faults() { echo "$*" >"$AMAZON/mode"; }
amazon_clear_requests() { : >"$AMAZON/log"; }

amazon_requests_match() {
  jq -es "$1" "$AMAZON/log" >/dev/null || {
    say "nobody asked so: $1"
    jq -c . "$AMAZON/log" | cut -c1-500 | tail -5 >&2
    return 1
  }
}

amazon_down() {
  [ ! -e "$1/amazon.pid" ] || { kill "$(cat "$1/amazon.pid")" && wait_child 120 "$(cat "$1/amazon.pid")"; } 2>/dev/null || true
  rm -f "$1/amazon.pid"
  s3_down "$1"
}
