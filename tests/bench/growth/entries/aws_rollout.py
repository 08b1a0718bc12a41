"""The commands that bring a base image and its settings to AWS. moto and tests/standins/amazon play the account."""

import json
import urllib.parse
import urllib.request
from pathlib import Path

from ..entry import entry
from ..servers import from_kit
from ..trial import Trial

REGION = "us-east-1"
#: Two images of tests/standins/amazon/images.json.
OLD_IMAGE, NEW_IMAGE = "ami-0aaaaaaaaaaaaaaa1", "ami-0aaaaaaaaaaaaaaa2"
API_VERSIONS = {"ec2": "2016-11-15", "autoscaling": "2011-01-01"}


def use_account(trial: Trial) -> Path:
    """Points the commands at the account, which all trials share. Returns the directory of the stand-in."""
    result = from_kit("oracles amazon", 'need_moto && amazon_up "$DIR"', "$AWS_ENDPOINT_URL $AMAZON", 'amazon_down "$DIR"')
    url, directory = result.split()
    trial.environment |= {
        "AWS_ENDPOINT_URL": url,
        "AWS_REGION": REGION,
        "AWS_ACCESS_KEY_ID": "key",
        "AWS_SECRET_ACCESS_KEY": "secret-of-the-tests",
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_CONFIG_FILE": "/dev/null",
        "AWS_SHARED_CREDENTIALS_FILE": "/dev/null",
    }
    return Path(directory)


def call(trial: Trial, service: str, action: str, parameters: dict[str, str]) -> None:
    """Calls a service of the query protocol. The stand-in takes the service from the signature's scope, and verifies nothing."""
    body = urllib.parse.urlencode({"Action": action, "Version": API_VERSIONS[service], **parameters}).encode()
    authorization = f"AWS4-HMAC-SHA256 Credential=key/20260101/{REGION}/{service}/aws4_request, SignedHeaders=host, Signature=0"
    request = urllib.request.Request(trial.environment["AWS_ENDPOINT_URL"], body, {"Authorization": authorization})
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).close()


def script(trial: Trial, line_count: int) -> str:
    lines = [f"sysctl -w net.core.setting_{number}={trial.random.randrange(65536)}\n" for number in range(line_count)]
    return "".join(["#!/bin/sh\n", *lines])


@entry("ami-deploy", "apply, with moto", size=3, unit="templates and groups")
def deploy_image(trial: Trial) -> None:
    use_account(trial)
    options = []
    for number in range(trial.size):
        name = f"web-{trial.size}-{number}"
        data = {"LaunchTemplateData.ImageId": OLD_IMAGE, "LaunchTemplateData.InstanceType": "t3.micro"}
        call(trial, "ec2", "CreateLaunchTemplate", {"LaunchTemplateName": name, **data})

        template = {"LaunchTemplate.LaunchTemplateName": name, "LaunchTemplate.Version": "1"}
        placement = {"MinSize": "0", "MaxSize": str(trial.random.randint(2, 9)), "AvailabilityZones.member.1": f"{REGION}a"}
        call(trial, "autoscaling", "CreateAutoScalingGroup", {"AutoScalingGroupName": name, **template, **placement})
        options += ["--template", name, "--group", name]

    output = trial.measure(["ami-deploy", "apply", "--journal", "undo", "--image", NEW_IMAGE, *options])
    trial.expect(len({change["target"] for change in output.records("change")}), 2 * trial.size, "templates and groups")


def write_parameters(trial: Trial) -> Path:
    parameters = {f"service-{number // 10}/setting-{number % 10}": f"{trial.random.getrandbits(64):x}" for number in range(trial.size)}
    return trial.write_json("parameters.yaml", {"version": 1, "parameters": parameters})


@entry("ssm-params", "apply, from a file, with moto", size=20, unit="parameters")
def create_parameters(trial: Trial) -> None:
    use_account(trial)
    output = trial.measure(["ssm-params", "apply", "--journal", "undo", "--prefix", f"/new-{trial.size}", write_parameters(trial)])
    trial.expect(len(output.records("change")), trial.size, "changes")


@entry("ssm-params", "plan new values, from a pipe, with moto", size=20, unit="parameters")
def plan_parameters(trial: Trial) -> None:
    use_account(trial)
    prefix = f"/changed-{trial.size}"
    trial.run(["ssm-params", "apply", "--journal", "undo", "--prefix", prefix, write_parameters(trial)])

    output = trial.measure(["ssm-params", "plan", "--prefix", prefix], stdin=write_parameters(trial), status=1)
    trial.expect([change["action"] for change in output.records("change")], ["update"] * trial.size, "changes")


def write_association(trial: Trial, name: str) -> Path:
    """Gives the account its machines, and returns a document that selects them all."""
    machines = [{"InstanceId": f"i-{trial.random.getrandbits(68):017x}", "Tags": {"Role": "web"}} for _ in range(trial.size)]
    (use_account(trial) / "machines.json").write_text(json.dumps(machines))

    trial.write("harden.sh", script(trial, 50))
    document = {"version": 1, "name": f"{name}-{trial.size}", "script": "harden.sh", "targets": {"tag:Role": ["web"]}, "schedule": "rate(1 day)"}
    return trial.write_json("association.yaml", document)


@entry("ssm-associate", "plan, from a pipe, with a stand-in", size=200, unit="machines")
def plan_association(trial: Trial) -> None:
    output = trial.measure(["ssm-associate", "plan"], stdin=write_association(trial, "planned"), status=1)
    trial.expect(f"runs on {trial.size} machines" in output.stderr, True, "all machines are counted")


@entry("ssm-associate", "status, from a file, with a stand-in", size=200, unit="machines")
def follow_association(trial: Trial) -> None:
    document = write_association(trial, "applied")
    trial.run(["ssm-associate", "apply", "--journal", "undo", document])

    output = trial.measure(["ssm-associate", "status", document])
    trial.expect(len(output.records()), trial.size, "results")


def write_pipeline(trial: Trial) -> Path:
    components = []
    for number in range(trial.size):
        trial.write(f"step-{number}.sh", script(trial, 150))
        components.append({"name": f"step-{trial.size}-{number}", "script": f"step-{number}.sh"})

    document = {"version": 1, "name": f"base-{trial.size}", "account": "123456789012", "region": REGION, "parent": OLD_IMAGE}
    return trial.write_json("image.yaml", document | {"components": components, "build": {"profile": "image-builder"}})


#: The recipe, the infrastructure, the distribution and the pipeline.
RESOURCES_BESIDE_COMPONENTS = 4


@entry("imagebuilder-render", "print the requests, from a pipe", size=2, unit="components")
def render_pipeline(trial: Trial) -> None:
    output = trial.measure(["imagebuilder-render"], stdin=write_pipeline(trial))
    trial.expect(len(output.records()), trial.size + RESOURCES_BESIDE_COMPONENTS, "requests")


@entry("imagebuilder-render", "apply, from a file, with a stand-in", size=2, unit="components")
def create_pipeline(trial: Trial) -> None:
    use_account(trial)
    output = trial.measure(["imagebuilder-render", "apply", "--journal", "undo", write_pipeline(trial)])
    trial.expect(len(output.records("change")), trial.size + RESOURCES_BESIDE_COMPONENTS, "changes")
