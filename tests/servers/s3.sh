# shellcheck shell=bash
# A stand-in for S3 together with other AWS services on loopback (moto), S3 clients, and a proxy that injects faults.
# A test that needs only S3 starts the real server of seaweedfs.sh instead; the clients and the proxy work with both.
#
#   need_moto              installs it into the cache; MOTO is its Python
#   s3_up DIR              starts it; sets S3 to its URL, and the AWS_ variables to match
#   s3_bucket NAME         creates a bucket
#   s3_get NAME DIR        downloads a bucket's objects into a directory
#   s3_remove NAME KEY     deletes an object
#   s3_faults DIR MODE     starts the proxy with this fault mode; sets S3_FAULTS to its URL
#   s3_down DIR            stops both
#
# moto keeps its objects in memory, and honours If-None-Match as Amazon does.

need_moto() { need_wheel MOTO 'moto[server,s3]==5.2.7' moto && BOTO=$MOTO; }

# s3_wait URL: waits up to 30 seconds for any HTTP response.
s3_wait() {
  wait_for 30 curl -s -o /dev/null --max-time 1 "$1" || {
    say "no response from $1"
    return 1
  }
}

s3_up() { s3_start "$1" && s3_wait "$S3"; }

# Sets S3 to a URL with an unused port, and the AWS_ variables to match.
s3_environment() {
  S3=http://127.0.0.1:$(free_port)
  export AWS_ACCESS_KEY_ID=key AWS_SECRET_ACCESS_KEY=secret-of-the-tests AWS_REGION=us-east-1 AWS_DEFAULT_REGION=us-east-1 AWS_ENDPOINT_URL=$S3
  S3_LOGIN=$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY
  # Keep the user's configuration files and the instance metadata service from supplying credentials.
  export AWS_EC2_METADATA_DISABLED=true AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null
}

s3_start() {
  s3_environment
  "$MOTO" -m moto.server -H 127.0.0.1 -p "${S3##*:}" >"$1/s3.log" 2>&1 &
  echo $! >"$1/s3.pid"
}

s3_bucket() {
  curl -sf -o /dev/null -X PUT "$S3/$1" --aws-sigv4 aws:amz:us-east-1:s3 --user "$S3_LOGIN" \
    -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD'
}

s3_get() {
  "$BOTO" - "$S3" "$1" "$2" <<'END'
import os, sys, boto3
url, bucket, folder = sys.argv[1:]
s3 = boto3.client("s3", endpoint_url=url)
for page in s3.get_paginator("list_objects_v2").paginate(Bucket=bucket):
    for entry in page.get("Contents", []):
        path = os.path.join(folder, entry["Key"])
        os.makedirs(os.path.dirname(path), exist_ok=True)
        s3.download_file(bucket, entry["Key"], path)
END
}

s3_remove() {
  "$BOTO" -c 'import boto3, sys; boto3.client("s3", endpoint_url=sys.argv[1]).delete_object(Bucket=sys.argv[2], Key=sys.argv[3])' "$S3" "$1" "$2"
}

s3_faults() {
  local port
  port=$(free_port)
  S3_FAULTS=http://127.0.0.1:$port
  python3 "$ROOT/tests/standins/s3_faults.py" "$port" "${S3#http://}" "$2" >"$1/faults.log" 2>&1 &
  echo $! >"$1/faults.pid"
  s3_wait "$S3_FAULTS/-/up"
}

s3_down() {
  local name
  for name in faults s3; do
    [ -e "$1/$name.pid" ] || continue
    kill "$(cat "$1/$name.pid")" 2>/dev/null || true
    wait_child 120 "$(cat "$1/$name.pid")" 2>/dev/null || true
    rm -f "$1/$name.pid"
  done
}
