# shellcheck shell=bash
# Stand-ins on loopback for the sources of AWS credentials, with a gateway to moto that checks signatures and expiries.
# tests/standins/aws_roles.py lists the files in ROLES_DIR that control it. Needs need_moto.
#
#   roles_up DIR [MOTO_URL]  starts it at ROLES, and removes all other sources of credentials from the environment
#   roles_count PATTERN      prints the number of matching events
#   roles_last PATTERN       whether the last event matches
#   roles_sessions_used      prints the number of sessions whose requests were accepted
#   roles_clear              empties the log
#   roles_down               stops it

roles_up() {
  ROLES_DIR=$1/roles ROLES_PORT=$(free_port)
  ROLES=http://127.0.0.1:$ROLES_PORT
  mkdir -p "$ROLES_DIR"
  roles_clear
  "$MOTO" "$ROOT/tests/standins/aws_roles.py" "$ROLES_PORT" "$ROLES_DIR" "${@:2}" >"$ROLES_DIR/out" 2>&1 &
  ROLES_PID=$!
  unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN AWS_PROFILE AWS_REGION AWS_DEFAULT_REGION AWS_CA_BUNDLE
  export AWS_EC2_METADATA_DISABLED=true AWS_EC2_METADATA_SERVICE_ENDPOINT=$ROLES AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null
  within 20 is_listening "$ROLES_PORT"
}

roles_count() { grep -c -- "$1" "$ROLES_DIR/log" || true; }
roles_last() { tail -n 1 "$ROLES_DIR/log" | grep -q -- "$1"; }
roles_sessions_used() { awk '$1 == "accepted" && !seen[$2]++ {count++} END {print count + 0}' "$ROLES_DIR/log"; }
roles_clear() { : >"$ROLES_DIR/log"; }
roles_down() { [ -z "${ROLES_PID:-}" ] || kill "$ROLES_PID" 2>/dev/null || true; }
