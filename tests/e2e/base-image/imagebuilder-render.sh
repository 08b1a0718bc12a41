#!/bin/bash
# imagebuilder-render creates each resource once, versions changed content by hash, and undoes changes. The server is an
# Image Builder stand-in that validates requests against the AWS service model.
# Weight: 0.5
# Needs: need_moto
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/e2e/amazon.sh
. "$ROOT/tests/e2e/amazon.sh"
cp "$ROOT"/tests/fixtures/examples/{image.yaml,harden.sh} .
cat >>image.yaml <<'END'
disk: {size: 20GiB}
distribute: {regions: [us-east-1, eu-west-1], accounts: ["210987654321"]}
tags: {team: platform}
END

expect 0 imagebuilder-render image.yaml
jq -c .request "$OUT" >rendered
expect 1 imagebuilder-render plan image.yaml
assert_records 'map(.action) | length == 5 and all(. == "create")'
amazon_requests_match 'all(.operation | test("^(List|GetCallerIdentity)"))'
proved "plan lists the missing resources and makes only read requests"

amazon_clear_requests
# The third resource is created, but its response is lost.
amazon_faults CreateComponent:throttled CreateImageRecipe:failed CreateInfrastructureConfiguration:lost
expect 0 imagebuilder-render apply --journal undo image.yaml
assert_records 'map(.target | split("/")[0]) == ["component", "recipe", "infrastructure", "distribution", "pipeline"]'
amazon_requests_match 'map(select(.refused == "ValidationException")) == []'
amazon_requests_match 'map(select(.operation | startswith("Create"))) | length == 8 and (map(.input.clientToken) | unique | length == 5)'
jq -c 'select((.operation | startswith("Create")) and .refused == null).input | del(.clientToken)' "$AMAZON/log" | uniq >sent
diff <(jq -S . rendered) <(jq -S . sent) || fail "the sent requests differ from the rendered ones"
amazon_clear_requests
expect 0 imagebuilder-render apply --journal undo image.yaml
assert_records 'length == 0'
amazon_requests_match 'all(.operation | test("^(List|Get)"))'
expect 0 imagebuilder-render check image.yaml
proved "despite throttling, an error and a lost response, each resource is created once, in order, with valid requests"

echo "echo more" >>harden.sh
expect 1 imagebuilder-render check image.yaml
expect 0 imagebuilder-render apply --journal undo image.yaml
assert_records 'map("\(.action) \(.target | split("/")[0])") == ["create component", "create recipe", "update pipeline"]'
amazon_requests_match 'map(select(.operation == "CreateComponent").input.semanticVersion) == ["1.0.1"]'
amazon_requests_match 'map(select(.operation == "UpdateImagePipeline").input.imageRecipeArn | endswith("/1.0.1")) == [true]'
expect 0 imagebuilder-render undo --journal undo
amazon_requests_match 'map(select(.operation == "UpdateImagePipeline").input.imageRecipeArn) | last | endswith("/1.0.0")'
amazon_requests_match 'map(select(.operation | startswith("Delete")).operation) == ["DeleteImageRecipe", "DeleteComponent"]'
sed -i '$d' harden.sh
expect 0 imagebuilder-render check image.yaml
proved "a changed script creates one new version of its component and recipe, and undo deletes them"

sed /schedule/d image.yaml >once.yaml
amazon_clear_requests
expect 0 imagebuilder-render apply --journal undo once.yaml
assert_records 'map(.target) == ["pipeline/base"]'
amazon_requests_match 'map(select(.operation == "UpdateImagePipeline").input | has("schedule")) == [false]'
expect 0 imagebuilder-render check once.yaml
expect 0 imagebuilder-render undo --journal undo
expect 0 imagebuilder-render check image.yaml
proved "removing the schedule from the document removes it from the pipeline"

expect 0 imagebuilder-render image.yaml
assert_records '.[-1].request.schedule.pipelineExecutionStartCondition == "EXPRESSION_MATCH_ONLY"'
assert_stderr "in us-east-1, eu-west-1 the default EBS key"
proved "a schedule builds without waiting for updates, and sharing with the default key is warned about"

printf 'schemaVersion: 1.0\nparameters:\n- Version: {type: string}\nphases: []\n' >agent.yaml
sed -e 's|^disk: .*|disk: {size: 20GiB, type: io2, iops: 2000, kms_key: alias/images}|' \
  -e 's|^distribute: {|&kms_keys: {eu-west-1: alias/images}, |' \
  -e '/^components:/a\  - {name: agent, document: agent.yaml, parameters: {Version: 1.10}}' image.yaml >keys.yaml
amazon_clear_requests
expect 0 imagebuilder-render apply --journal undo keys.yaml
amazon_requests_match 'map(select(.operation == "CreateImageRecipe").input)[0]
  | .components[0].parameters == [{name: "Version", value: ["1.10"]}]
    and (.blockDeviceMappings[0].ebs | .iops == 2000 and .kmsKeyId == "arn:aws:kms:us-east-1:123456789012:alias/images")'
expect 0 imagebuilder-render check keys.yaml
expect 0 imagebuilder-render apply --journal undo image.yaml
amazon_requests_match 'map(select(.operation == "UpdateDistributionConfiguration").input.distributions | map(.amiDistributionConfiguration.kmsKeyId))
  == [[null, "arn:aws:kms:eu-west-1:123456789012:alias/images"], [null, null]]'
sed -i 's/, parameters: {Version: 1.10}//' keys.yaml
expect 2 imagebuilder-render keys.yaml
assert_stderr "Version has no default"
proved "IOPS, keys and parameters reach AWS, and a key that is removed from the document is removed there"

sed -i s/us-east-1/eu-central-1/ image.yaml
expect 2 imagebuilder-render plan image.yaml
assert_stderr "the document is for 123456789012 in eu-central-1"
amazon_faults 'denied*'
expect 2 imagebuilder-render plan image.yaml
proved "a region that differs from the document's and credentials without permission are rejected"
