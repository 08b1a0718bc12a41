#!/bin/bash
# ami-deploy rolls two Auto Scaling groups to a new image, reports their status and rolls them back, against moto.
# Weight: 0.5
# Needs: need_moto
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/e2e/amazon.sh
. "$ROOT/tests/e2e/amazon.sh"

cat >aws.py <<'END'
import json, sys, boto3
ec2, groups = boto3.client("ec2"), boto3.client("autoscaling")
def prepare():
    images = ec2.describe_images()["Images"]
    old, new = [image["ImageId"] for image in images if image["Architecture"] == "x86_64"][:2]
    arm = next(image["ImageId"] for image in images if image["Architecture"] == "arm64")
    data = {"ImageId": old, "InstanceType": "t3.micro", "KeyName": "ops", "UserData": "IyEvYmluL3NoCg=="}
    template = ec2.create_launch_template(LaunchTemplateName="web", LaunchTemplateData=data)["LaunchTemplate"]
    for name, version in ("green", "$Default"), ("blue", "1"):
        spec = {"LaunchTemplateId": template["LaunchTemplateId"], "Version": version}
        groups.create_auto_scaling_group(AutoScalingGroupName=name, MinSize=2, MaxSize=2, LaunchTemplate=spec, AvailabilityZones=["us-east-1a"])
    print(old, new, arm)
def edit():
    """Makes a version with the same image and another key the default."""
    data = ec2.describe_launch_template_versions(LaunchTemplateName="web", Versions=["$Default"])["LaunchTemplateVersions"][0]["LaunchTemplateData"]
    version = ec2.create_launch_template_version(LaunchTemplateName="web", LaunchTemplateData=data | {"KeyName": "new"})["LaunchTemplateVersion"]
    ec2.modify_launch_template(LaunchTemplateName="web", DefaultVersion=str(version["VersionNumber"]))
def misfits():
    """Makes a template that configures another root device, and a group that also uses an ARM instance type."""
    disks = [{"DeviceName": "/dev/sda1", "Ebs": {"VolumeSize": 100}}]
    ec2.create_launch_template(LaunchTemplateName="disk", LaunchTemplateData={"InstanceType": "t3.micro", "BlockDeviceMappings": disks})
    template = ec2.describe_launch_templates(LaunchTemplateNames=["web"])["LaunchTemplates"][0]
    spec = {"LaunchTemplateId": template["LaunchTemplateId"], "Version": "$Default"}
    policy = {"LaunchTemplate": {"LaunchTemplateSpecification": spec, "Overrides": [{"InstanceType": "t3.small"}, {"InstanceType": "t4g.small"}]}}
    groups.create_auto_scaling_group(AutoScalingGroupName="mixed", MinSize=0, MaxSize=2, MixedInstancesPolicy=policy, AvailabilityZones=["us-east-1a"])
def refresh():
    groups.start_instance_refresh(AutoScalingGroupName="blue")
def state():
    versions = ec2.describe_launch_template_versions(LaunchTemplateName="web")["LaunchTemplateVersions"]
    print(json.dumps({"versions": [version["LaunchTemplateData"] for version in versions],
        "default": [version["VersionNumber"] for version in versions if version["DefaultVersion"]],
        "groups": {group["AutoScalingGroupName"]: group["LaunchTemplate"]["Version"] for group in groups.describe_auto_scaling_groups()["AutoScalingGroups"]}}))
globals()[sys.argv[1]]()
END
aws() { "$MOTO" aws.py "$1"; }
read -r old new arm < <(aws prepare)
deploy() {
  local subcommand=$1 image=$2
  shift 2
  ami-deploy "$subcommand" --image "$image" --template web --group green --group blue "$@"
}

amazon_clear_requests
expect 1 deploy plan "$new" --refresh
assert_records 'map(.target) == ["template/web", "group/blue", "group/green", "machines/blue", "machines/green"]'
amazon_requests_match 'all(.operation | startswith("Describe"))'
expect 1 deploy plan "$arm"
assert_records 'map("\(.check) \(.want)") == ["image-architecture x86_64"]'
expect 1 deploy plan ami-0000000000000000f
assert_records 'map(.check) == ["image-usable"]'
expect 2 ami-deploy plan --image "$new" --template web --group red
assert_stderr "looking for the group red: none found"
proved "plan shows all pending changes, and rejects a missing image or one of another architecture"

amazon_faults CreateLaunchTemplateVersion:throttled StartInstanceRefresh:throttled
expect 0 deploy apply "$new" --refresh --journal undo
aws state >state.json
jq_check '.default == [2] and .groups == {green: "$Default", blue: "2"}' state.json >/dev/null || fail "$(cat state.json)"
# AWS copies all other settings from the source version. moto does not, so check the request instead.
amazon_requests_match "map(select(.operation == \"CreateLaunchTemplateVersion\").input | {SourceVersion, LaunchTemplateData}) | unique
  == [{SourceVersion: \"1\", LaunchTemplateData: {ImageId: \"$new\"}}]"
expect 0 deploy apply "$new" --refresh --journal undo
assert_records 'length == 0'
expect 0 deploy status "$new"
assert_records 'map(select(.check == "machines").current) | all(startswith("2 of 2 run") and endswith("refresh Successful at 100 %"))'
proved "the new default version differs only in its image, the pinned group uses it, and a second apply does nothing"

expect 0 ami-deploy undo --journal undo
aws state | jq_check '.default == [1] and .groups == {green: "$Default", blue: "1"}' >/dev/null || fail "undo left something"
expect 0 deploy status "$old"
proved "undo restores templates, groups and instances"

touch "$AMAZON/refreshes"
expect 1 deploy apply "$new" --refresh --journal undo
assert_records 'map(select(.record == "finding" and .status == "fail").current) == ["refresh Failed at 66 %: Timed out waiting for instances to be healthy"]'
expect 0 ami-deploy undo --journal undo
proved "a failed instance refresh is reported and can be undone"

aws refresh
expect 1 deploy status "$old"
assert_records 'map(select(.status == "fail").target) == ["blue"]'
expect 1 deploy plan "$old" --refresh
assert_records 'map(.target) == ["machines/blue"]'
expect 0 deploy apply "$old" --refresh --journal undo
proved "a running refresh keeps status and plan from passing, even if all instances have the image"

expect 0 deploy apply "$new" --journal undo
expect 0 deploy apply "$new" --refresh --journal refreshed
expect 1 ami-deploy undo --journal refreshed
assert_records 'length == 2 and all(.current | test("only replaced machines"))'
proved "undo does not claim to revert a refresh whose template stays"

aws edit
expect 1 ami-deploy undo --journal undo
assert_records '.[0].error == "changed-since"'
proved "undo does not drop the settings of a later version"

aws misfits
expect 1 ami-deploy apply --image "$new" --template disk --journal misfit
assert_records 'map("\(.check) \(.current) \(.want)") == ["image-root-device /dev/sda1 /dev/xvda"]'
expect 1 ami-deploy apply --image "$new" --template web --group mixed --journal misfit
assert_records 'map("\(.check) \(.target) \(.want)") == ["image-architecture mixed arm64"]'
proved "an image is refused if the template's disk or one of the group's instance types does not fit it"
