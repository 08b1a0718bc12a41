#!/bin/bash
# AWS credentials are resolved as in the AWS CLI: environment variables, profiles, assumed roles, and the roles of pods,
# containers and instances. All servers are stand-ins on loopback.
# Weight: 0.75
# Needs: need_moto
# Suite: smoke
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/e2e/amazon.sh
. "$ROOT/tests/e2e/amazon.sh"
trap 'status=$?; kill "${ROLES_PID:-}" 2>/dev/null || true; amazon_down "$WORK"; end_test $status' EXIT
port=$(free_port)
python3 "$ROOT/tests/oracles/aws_roles.py" "$port" "$WORK/roles" &
ROLES_PID=$!
within 20 is_listening "$port"
ROLES=http://127.0.0.1:$port
unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_REGION AWS_DEFAULT_REGION

export_params() { env "$@" ssm-params export --prefix /base; }

expect 2 export_params AWS_REGION=eu-west-1
assert_stderr "none found"
expect 2 export_params AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=b
assert_stderr "--region NAME"

cat >config <<'END'
[profile base]
region = eu-west-1
aws_access_key_id = KEY
aws_secret_access_key = secret

[profile builder]
region = eu-west-1
role_arn = arn:aws:iam::123456789012:role/builder
source_profile = base
external_id = shop

[profile person]
region = eu-west-1
sso_session = people
END
amazon_clear_requests
expect 0 export_params AWS_CONFIG_FILE=config AWS_PROFILE=base
expect 0 export_params AWS_CONFIG_FILE=config AWS_PROFILE=builder
amazon_requests_match 'map(select(.operation == "AssumeRole").input) | length == 1 and .[0].ExternalId == "shop"'
expect 2 export_params AWS_CONFIG_FILE=config AWS_PROFILE=person
assert_stderr "export-credentials --profile person"
expect 2 export_params AWS_CONFIG_FILE=config AWS_PROFILE=nobody
assert_stderr "no profile nobody"
echo pods-token-of-the-tests >token
expect 0 export_params AWS_REGION=eu-west-1 AWS_WEB_IDENTITY_TOKEN_FILE=token AWS_ROLE_ARN=arn:aws:iam::123456789012:role/pod
amazon_requests_match 'any(.operation == "AssumeRoleWithWebIdentity" and .input.WebIdentityToken == "pods-token-of-the-tests")'
proved "credentials come from a profile's keys, an assumed role or a pod's web identity"

expect 0 export_params AWS_REGION=eu-west-1 AWS_CONTAINER_CREDENTIALS_FULL_URI="$ROLES/container" AWS_CONTAINER_AUTHORIZATION_TOKEN=token-of-the-tests
expect 2 export_params AWS_REGION=eu-west-1 AWS_CONTAINER_CREDENTIALS_FULL_URI="$ROLES/container" AWS_CONTAINER_AUTHORIZATION_TOKEN=other
[ "$(cat roles)" = "GET /container" ] || fail "$(cat roles)"
rm roles
amazon_faults DescribeParameters:expired
expect 0 export_params AWS_EC2_METADATA_DISABLED=false AWS_EC2_METADATA_SERVICE_ENDPOINT="$ROLES"
[ "$(grep -c /builder roles)" = 2 ] || fail "an expired session was not renewed: $(cat roles)"
grep -q placement/region roles || fail "$(cat roles)"
proved "credentials come from a container or instance role, and are renewed when they expire"
