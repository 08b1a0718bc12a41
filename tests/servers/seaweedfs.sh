# shellcheck shell=bash
# A real S3 server on loopback: SeaweedFS, which checks signatures and conditional writes. Requires s3.sh, whose
# functions fill, read and stop it.
#
#   need_seaweedfs      installs it and boto3 into the cache
#   seaweedfs_up DIR    starts it with the bucket `lake`; sets S3 to its URL, and the AWS_ variables to match.
#                       SEAWEEDFS_IDENTITIES is a JSON list of further logins

need_seaweedfs() { need_forge SEAWEEDFS seaweedfs=4.18 && need_wheel BOTO boto3==1.45.15 boto3; }

seaweedfs_up() {
  local dir=$1/seaweedfs name ports=()
  mkdir -p "$dir"
  s3_environment
  for name in {master,volume,filer}.port{,.grpc} s3.port.grpc; do ports+=("-$name=$(free_port)"); done
  jq -n '{identities: [{name: "tests", actions: ["Admin", "Read", "Write", "List", "Tagging"],
    credentials: [{accessKey: env.AWS_ACCESS_KEY_ID, secretKey: env.AWS_SECRET_ACCESS_KEY}]}]} |
    .identities += (env.SEAWEEDFS_IDENTITIES // "[]" | fromjson)' >"$dir/identities.json"
  "$SEAWEEDFS/bin/weed" server -dir="$dir" -ip=127.0.0.1 -ip.bind=127.0.0.1 "${ports[@]}" -master.telemetry=false \
    -master.volumeSizeLimitMB=64 -volume.max=100 -volume.minFreeSpace=0 -volume.preStopSeconds=0 -filer.localSocket="$dir/filer.sock" \
    -s3 -s3.port="${S3##*:}" -s3.port.iceberg=0 -s3.localSocket="$dir/s3.sock" -s3.config="$dir/identities.json" >"$1/s3.log" 2>&1 </dev/null &
  echo $! >"$1/s3.pid"
  wait_for 60 s3_bucket lake || {
    tail -n 20 "$1/s3.log" >&2
    return 1
  }
}
