"""The commands that check and edit Kubernetes manifests."""

from ..entry import entry
from ..trial import Trial

APPLICATION = """\
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {name}
  namespace: {namespace}
  labels:
    app.kubernetes.io/name: {name}
spec:
  replicas: {replicas}
  selector:
    matchLabels:
      app.kubernetes.io/name: {name}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {name}
    spec:
      containers:
        - name: main
          image: registry.lan/{namespace}/{name}:{version}
          ports:
            - containerPort: 8080
---
apiVersion: v1
kind: Service
metadata:
  name: {name}
  namespace: {namespace}
  labels:
    app.kubernetes.io/name: {name}
spec:
  selector:
    app.kubernetes.io/name: {name}
  ports:
    - port: 80
      targetPort: 8080
"""
OBJECTS_OF_APPLICATION = 2


def version(trial: Trial) -> str:
    return ".".join(str(trial.random.randrange(1, 30)) for _ in range(3))


def applications(trial: Trial) -> list[str]:
    def application(number: int) -> str:
        namespace = trial.random.choice(["shop", "billing", "search", "platform"])
        return APPLICATION.format(name=f"app-{number}", namespace=namespace, replicas=trial.random.randint(1, 5), version=version(trial))

    return [application(number) for number in range(trial.size)]


def write_files(trial: Trial) -> str:
    for number, application in enumerate(applications(trial)):
        trial.write(f"deploy/app-{number}.yaml", application)
    return "deploy"


def write_one_file(trial: Trial) -> str:
    trial.write("deploy/all.yaml", "---\n".join(applications(trial)))
    return "deploy/all.yaml"


def count_in_manifests(trial: Trial, text: str) -> int:
    return sum(path.read_text().count(text) for path in trial.directory.glob("deploy/*.yaml"))


@entry("k8s-label", "check, from a pipe", size=100, unit="applications")
def check_labels(trial: Trial) -> None:
    manifests = trial.directory / write_one_file(trial)
    output = trial.measure(["k8s-label", "check", "--require", "team", "-"], stdin=manifests, status=1)

    failed = [finding for finding in output.records("finding") if finding["status"] == "fail"]
    trial.expect(len(failed), trial.size * OBJECTS_OF_APPLICATION, "missing labels")


def set_label(trial: Trial, path: str) -> None:
    trial.measure(["k8s-label", "apply", "--template", "--set", "team=web", path])
    trial.expect(count_in_manifests(trial, "team: web"), trial.size * (OBJECTS_OF_APPLICATION + 1), "labels of objects and pods")


@entry("k8s-label", "apply, to a file for each application", size=50, unit="applications")
def label_files(trial: Trial) -> None:
    set_label(trial, write_files(trial))


@entry("k8s-label", "apply, to one file", size=50, unit="applications")
def label_one_file(trial: Trial) -> None:
    set_label(trial, write_one_file(trial))


@entry("pull-policy", "check, from a pipe", size=100, unit="applications")
def check_policies(trial: Trial) -> None:
    manifests = trial.directory / write_one_file(trial)
    output = trial.measure(["pull-policy", "check", "--require-digest", "-"], stdin=manifests, status=1)

    failed = [finding for finding in output.records("finding") if finding["status"] == "fail"]
    trial.expect(len(failed), trial.size, "images without a digest")


def set_policy(trial: Trial, path: str) -> None:
    trial.measure(["pull-policy", "apply", "--policy", "Always", path])
    trial.expect(count_in_manifests(trial, "ullPolicy: Always"), trial.size, "policies")


@entry("pull-policy", "apply, to a file for each application", size=50, unit="applications")
def set_policy_in_files(trial: Trial) -> None:
    set_policy(trial, write_files(trial))


@entry("pull-policy", "apply, to one file", size=50, unit="applications")
def set_policy_in_one_file(trial: Trial) -> None:
    set_policy(trial, write_one_file(trial))


@entry("pull-policy", "apply, to Helm values", size=50, unit="images")
def set_policy_in_values(trial: Trial) -> None:
    section = "app{0}:\n  replicas: 2\n  image:\n    repository: registry.lan/shop/app-{0}\n    tag: {1}\n    pullPolicy: IfNotPresent\n"
    trial.write("deploy/values.yaml", "".join(section.format(number, version(trial)) for number in range(trial.size)))
    set_policy(trial, "deploy/values.yaml")
