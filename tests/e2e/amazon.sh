# shellcheck shell=bash
# Sets up a simulated AWS account on loopback (tests/servers/amazon.sh). Changes to the test's work directory, and stops
# the servers when the test ends.
uses oracles amazon
need_moto || skip "moto is missing"
requires jq curl
PATH=$BAREPLANE_BIN:$PATH
cd "$WORK" || exit
trap 'status=$?; amazon_down "$WORK"; end_test $status' EXIT
amazon_up "$WORK" || fail "moto does not come up"

# amazon OPERATION JSON: calls Systems Manager directly, as another client would. The response is in the file `answer`.
amazon() {
  curl -sSf -o answer -H "x-amz-target: AmazonSSM.$1" -H 'content-type: application/x-amz-json-1.1' \
    -H 'authorization: AWS4-HMAC-SHA256 Credential=key/20260101/us-east-1/ssm/aws4_request, SignedHeaders=host, Signature=0' \
    --data "$2" "$AWS_ENDPOINT_URL"
}
