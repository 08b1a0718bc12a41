# shellcheck shell=bash
# An account of Amazon's on loopback for a story (tests/servers/amazon.sh): a story that sources this is in
# its own folder, and the account is gone with it.
uses oracles amazon
need_moto || skip "moto is missing"
requires jq curl
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK" || exit
trap 'status=$?; amazon_down "$WORK"; end_test $status' EXIT
amazon_up "$WORK" || fail "moto does not come up"

# amazon OPERATION JSON: what somebody else does in Systems Manager; what it says is in the file answer.
amazon() {
  curl -sSf -o answer -H "x-amz-target: AmazonSSM.$1" -H 'content-type: application/x-amz-json-1.1' \
    -H 'authorization: AWS4-HMAC-SHA256 Credential=key/20260101/us-east-1/ssm/aws4_request, SignedHeaders=host, Signature=0' \
    --data "$2" "$AWS_ENDPOINT_URL"
}
