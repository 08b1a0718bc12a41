#!/bin/bash
# S3, DynamoDB, Systems Manager and STS are reached by TLS through a real proxy, which is the only way to them. The
# instance metadata service is never asked through it.
# Weight: 0.5
# Needs: root, need_moto, need_proxy
. "$(dirname "$0")/../lib.sh"
uses oracles s3 aws-roles proxy
{ need_moto && need_proxy; } || skip "moto or tinyproxy is missing"
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK"
trap 'status=$?; proxy_down; roles_down; s3_down "$WORK"; end_test $status' EXIT
proxy_up "$WORK"
mkdir roles
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=gateway \
  -addext "subjectAltName=DNS:$FAR_HOST" -keyout roles/server.pem -out ca.pem 2>/dev/null
cat ca.pem >>roles/server.pem
s3_up "$WORK"
roles_up "$WORK" "$S3"
s3_bucket lake
printf token-of-the-tests >token
GATEWAY=$FAR_HOST:$((ROLES_PORT + 1))
export AWS_ENDPOINT_URL=https://$GATEWAY AWS_REGION=eu-west-1 AWS_EC2_METADATA_SERVICE_ENDPOINT=http://$NEAR_ADDRESS:$ROLES_PORT
export AWS_WEB_IDENTITY_TOKEN_FILE=token AWS_ROLE_ARN=arn:aws:iam::123456789012:role/pod
PARAMS=(ssm-params export --prefix /base)
echo '{"id": 1, "rev": 1}' >rows

expect 2 behind_proxy "${PARAMS[@]}"
assert_stderr "the web identity: .*certificate"
assert_stderr "hint: .*--ca-file"
printf '[default]\nca_bundle = %s\n' "$WORK/ca.pem" >config
AWS_CONFIG_FILE=config expect 0 behind_proxy "${PARAMS[@]}"
expect 0 behind_proxy "${PARAMS[@]}" --ca-file ca.pem
expect 0 behind_proxy "${PARAMS[@]}" --fingerprint "$(openssl x509 -in ca.pem -noout -fingerprint -sha256 | cut -d= -f2)"
assert_proxied "$GATEWAY"
proved "STS and the service are trusted by the profile's ca_bundle, --ca-file or --fingerprint, and not without"

export AWS_CA_BUNDLE=ca.pem
expect 0 behind_proxy lake-sink --lake s3://lake/far --topic t --in rows
assert_records '.[0].rows == 1'
assert_proxied "$GATEWAY"
expect 2 behind_proxy nosql-put --store dynamodb --table absent --pk id --version-field rev --in rows
assert_stderr no_such_table
assert_proxied "$GATEWAY"
expect 3 behind_proxy "${PARAMS[@]}" --proxy none
expect 3 behind_proxy env NO_PROXY="$FAR_HOST" lake-sink --lake s3://lake/far --topic t --in rows
assert_not_proxied
proved "S3 and DynamoDB are reached through HTTPS_PROXY, and not with --proxy none or NO_PROXY"

unset AWS_WEB_IDENTITY_TOKEN_FILE
AWS_EC2_METADATA_DISABLED=false expect 0 without_proxy "${PARAMS[@]}" --proxy "$PROXY_URL"
[ "$(roles_count 'issued .* instance')" = 1 ] || fail "$(cat roles/log)"
[ "$(proxy_requests | sort -u)" = "CONNECT $GATEWAY" ] || fail "the proxy got other requests than the service's"
proved "even with --proxy, the instance's role is asked for directly"
