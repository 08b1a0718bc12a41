from ._aws import _AwsCommand

OLD, *NEW = (f"ami-0aaaaaaaaaaaaaaa{number}" for number in (1, 2, 4))


class _AmiDeploy(_AwsCommand):
    """The document is an image. The template has one version at first."""

    examples = 1
    # The version that each group uses.
    versions = ()
    machines = 0

    def groups(self):
        return [f"{self.name}-{number}" for number in range(len(self.versions))]

    def prepare(self, manager="platform team"):
        # moto describes a template with the tags that it was created with.
        tag = {"ResourceType": "launch-template", "Tag.1.Key": "ManagedBy", "Tag.1.Value": manager}
        tags = {f"TagSpecification.1.{key}": value for key, value in tag.items()}
        created = self.query("ec2", "CreateLaunchTemplate", {"LaunchTemplateName": self.name, "LaunchTemplateData.ImageId": OLD, **tags})
        self.template_id = created["launchTemplate"]["launchTemplateId"]
        for group, version in zip(self.groups(), self.versions):
            size = {"MinSize": self.machines, "MaxSize": 2, "AvailabilityZones.member.1": f"{self.region}a"}
            self.query("autoscaling", "CreateAutoScalingGroup", {"AutoScalingGroupName": group, **size, **self.uses(version)})

    def uses(self, version):
        return {"LaunchTemplate.LaunchTemplateId": self.template_id, "LaunchTemplate.Version": version}

    def generate(self, rng):
        return rng.choice(NEW)

    def omit(self, rng, document):
        """Nothing is optional, so this is the other image."""
        return NEW[1 - NEW.index(document)]

    def argv(self, verb, document):
        groups = [word for group in self.groups() for word in ("--group", group)]
        refresh = ["--refresh"] if self.machines and verb != "check" else []
        job = [] if verb == "undo" else ["--image", document, "--template", self.name, *groups, *refresh]
        return [self.command, "status" if verb == "check" else verb, *job, *self.options(verb)]

    def image_of(self, version):
        found = self.query("ec2", "DescribeLaunchTemplateVersions", {"LaunchTemplateName": self.name, "LaunchTemplateVersion.1": version})
        return found["launchTemplateVersionSet"][0]["launchTemplateData"]["imageId"]

    def describe(self, group):
        return self.query("autoscaling", "DescribeAutoScalingGroups", {"AutoScalingGroupNames.member.1": group})["AutoScalingGroups"][0]

    def managed_state(self):
        state = {"template/image": self.image_of("$Default")}
        for number, name in enumerate(self.groups()):
            group = self.describe(name)
            state[f"{number}/image"] = self.image_of(group["LaunchTemplate"]["Version"])
            if self.machines:
                (machine,) = group["Instances"]
                (reservation,) = self.query("ec2", "DescribeInstances", {"InstanceId.1": machine["InstanceId"]})["reservationSet"]
                refreshes = self.query("autoscaling", "DescribeInstanceRefreshes", {"AutoScalingGroupName": name})["InstanceRefreshes"]
                is_running = any(refresh["Status"] in ("Pending", "InProgress") for refresh in refreshes)
                state[f"{number}/images"] = (reservation["instancesSet"][0]["imageId"], is_running)
        return state

    def drift(self, rng, document):
        if rng.random() < 0.5:
            self.query("ec2", "ModifyLaunchTemplate", {"LaunchTemplateName": self.name, "SetDefaultVersion": "1"})
        else:
            self.query("autoscaling", "UpdateAutoScalingGroup", {"AutoScalingGroupName": self.groups()[0], **self.uses("1")})

    def add_foreign(self, rng):
        self.query("ec2", "CreateTags", {"ResourceId.1": self.template_id, "Tag.1.Key": "team", "Tag.1.Value": "web"})
        self.query("autoscaling", "UpdateAutoScalingGroup", {"AutoScalingGroupName": self.groups()[0], "MaxSize": 7})

    def foreign_state(self):
        tags = self.query("ec2", "DescribeTags", {"Filter.1.Name": "resource-id", "Filter.1.Value.1": self.template_id})["tagSet"]
        return {"tags": tags, "size": self.describe(self.groups()[0])["MaxSize"]}

    def apply_as_other_owner(self, document):
        self.name += "-theirs"
        self.prepare("Terraform")


class Templates(_AmiDeploy):
    versions = ("1", "$Default", "$Latest")


class Refresh(_AmiDeploy):
    versions = ("1",)
    machines = 1
