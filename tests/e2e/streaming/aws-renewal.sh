#!/bin/bash
# lake-sink (S3) and nosql-put (DynamoDB) stream through sessions that last seconds, are revoked early, or cannot be
# renewed for a while. A gateway before moto refuses expired sessions, and signatures that botocore does not confirm.
# Weight: 0.75
# Needs: need_moto
. "$(dirname "$0")/../lib.sh"
uses oracles s3 aws-roles
need_moto || skip "moto is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; roles_down; s3_down "$WORK"; end_test $status' EXIT
s3_up "$WORK"
roles_up "$WORK" "$S3"
export AWS_ENDPOINT_URL=$ROLES
s3_bucket lake
dynamo() {
  curl -sSf -H "x-amz-target: DynamoDB_20120810.$1" -H 'content-type: application/x-amz-json-1.0' --data "$2" "$S3" \
    -H 'authorization: AWS4-HMAC-SHA256 Credential=key/20260101/us-east-1/dynamodb/aws4_request, SignedHeaders=host, Signature=0'
}
dynamo CreateTable '{"TableName": "rows", "BillingMode": "PAY_PER_REQUEST", "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
  "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "N"}]}' >/dev/null

# start_stream COMMAND…: runs the command on the rows of send_row. end_stream STATUS ends its input.
start_stream() {
  rm -f input roles/down && mkfifo input
  roles_clear
  "$@" <input >"$OUT" 2>"$ERR" &
  STREAM=$! ROWS=0
  exec 5>input
}
send_row() { ROWS=$((ROWS + 1)) && echo "{\"id\": $ROWS, \"rev\": 1, \"city\": \"São Paulo/SP\"}" >&5; }
end_stream() {
  local status=0
  exec 5>&-
  wait_child 120 "$STREAM" || status=$?
  [ "$status" = "$1" ] || fail "status $status, not $1: $(cat "$ERR")"
  [ "$(roles_count ^forged)" = 0 ] || fail "botocore computes another signature"
}
streams_until_sessions() { send_row && sleep 0.2 && [ "$(roles_sessions_used)" -ge "$1" ]; }
revoke_all() { awk '$1 == "issued" {print $2}' roles/log >roles/revoked; }
assert_lake_rows() { jq_check -s "map(.rows) | add == $ROWS" "$OUT" >/dev/null || fail "the lake lacks some of $ROWS rows: $(cat "$OUT")"; }
echo '{"id": "int", "rev": "int", "city": "string"}' >schema.json
sink() { lake-sink --lake "s3://lake/$1" --topic t --row-schema schema.json --partition city --roll-age 200ms --tries 30 "${@:2}"; }
put() { nosql-put --store dynamodb --table rows --pk id --version-field rev --tries 30; }

echo 4 >roles/lifetime
AWS_EC2_METADATA_DISABLED=false start_stream sink instance
within 60 streams_until_sessions 4
end_stream 0
assert_lake_rows
roles_last 'accepted .* s3 eu-west-1' || fail "the region is not the instance's"
AWS_EC2_METADATA_DISABLED=false expect 0 lake-sink --check --lake s3://lake/instance
proved "lake-sink writes every row through four sessions of an instance's role"

printf token-of-the-tests >token
AWS_WEB_IDENTITY_TOKEN_FILE=token AWS_ROLE_ARN=arn:aws:iam::123456789012:role/pod start_stream put
within 60 streams_until_sessions 3
touch roles/down
# Outlasts the session.
for _ in $(seq 25); do send_row && sleep 0.2; done
rm roles/down
within 60 streams_until_sessions $(($(roles_sessions_used) + 1))
end_stream 0
[ "$(dynamo Scan '{"TableName": "rows", "Select": "COUNT"}' | jq .Count)" = "$ROWS" ] || fail "the table lacks some of $ROWS rows"
proved "nosql-put writes every row through the sessions of a pod's web identity, and through an outage of STS"

echo 3600 >roles/lifetime
# Like ssh, this process reads all of its standard input.
printf '[default]\nregion = eu-north-1\ncredential_process = cat >/dev/null && curl -sf %s/process\n' "$ROLES" >config
AWS_CONFIG_FILE=config start_stream sink process
within 60 streams_until_sessions 1
revoke_all
within 60 streams_until_sessions 2
end_stream 0
assert_lake_rows
roles_last 'accepted .* s3 eu-north-1' || fail "the region is not the profile's"
proved "a revoked session is replaced at once, and a credential_process gets none of the rows"

write_keys() {
  curl -sf "$ROLES/process" | jq -r '"[default]\naws_access_key_id = \(.AccessKeyId)\naws_secret_access_key = \(.SecretAccessKey)\naws_session_token = \(.SessionToken)"' >keys.new
  mv keys.new keys
}
write_keys
first_key=$(awk '/key_id/ {print $3}' keys)
start_stream sink file --credentials-file keys
within 60 streams_until_sessions 1
write_keys
echo "$first_key" >roles/revoked
within 60 streams_until_sessions 2
end_stream 0
assert_lake_rows
revoke_all
expect 2 sink file --credentials-file keys </dev/null
assert_stderr "the session has expired"
proved "keys that another program renews in their file are read again, and expired ones are named"
