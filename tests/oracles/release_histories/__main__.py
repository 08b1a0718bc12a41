"""Runs a random history, and compares each environment with the model after every event.

    python3 -m release_histories SEED ROUNDS

A round has every event at least once, in a random order.
"""

import copy
import json
import random
import subprocess
import sys
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import site
from .model import Build, Environment
from .observer import Observer
from .site import git, run

STAGING = "values.yaml"
FILES = [STAGING, "values-qa.yaml", "values-live.yaml"]
POD = "apiVersion: v1\nkind: Pod\nmetadata: {name: app}\nspec:\n  containers:\n    - name: app\n      image: \"%s\"\n"
IMAGE_TEMPLATE = "{{ .Values.image.repository }}:{{ .Values.image.tag }}{{ with .Values.image.digest }}@{{ . }}{{ end }}"


class Team:
    def __init__(self, name: str, *, has_updater: bool) -> None:
        self.name, self.has_updater = name, has_updater
        self.image = f"{site.REGISTRY}/{name}/app"
        self.key = name
        self.public_keys = [site.new_key(self.key)]
        self.builds: list[Build] = []
        self.publish("1.0.0")
        self.environments = {file: Environment([self.builds[0]]) for file in FILES}
        self.observers = {file: Observer() for file in FILES}
        # The files whose last commit has added one release, and those with a revert that no log records yet.
        self.revertible: set[str] = set()
        self.unrecorded: set[str] = set()

    def publish(self, tag: str) -> None:
        self.builds.append(site.publish(self.image, tag, self.key, len(self.builds)))

    def next_tag(self) -> str:
        return f"1.{len(self.builds)}.0"

    def write_chart(self) -> None:
        """One chart has a key for the digest. The other environments inherit everything at first."""
        chart, first = Path("person", self.name), self.builds[0]
        (chart / "templates").mkdir(parents=True)
        (chart / "Chart.yaml").write_text(f"apiVersion: v2\nname: {self.name}\nversion: 0.1.0\n")
        (chart / "templates/pod.yaml").write_text(POD % IMAGE_TEMPLATE)
        version = f"tag: {first.tag}\n  digest: {first.digest}" if self.has_updater else f"tag: {first}"
        for file in FILES:
            image = f"image:\n  repository: {self.image}\n  {version}\n" if file == STAGING else ""
            (chart / file).write_text(f"replicas: 1\nteam: {self.name}\n{image}")


class History:
    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.outcomes: Counter[str] = Counter()
        site.create_repository()
        self.teams = [Team("shop", has_updater=True), Team("search", has_updater=False)]
        self.write_keys()
        for team in self.teams:
            team.write_chart()
        git("person", "add", "-A")
        git("person", "commit", "-qm", "Add the charts")
        git("person", "push", "-q", "origin", "main")
        run("git", "clone", "-q", site.CHARTS, "colleague")
        watched = {"name": self.teams[0].image, "file": f"shop/{STAGING}", "public_key": str(site.KEYS)}
        settings = {"endpoints": {"charts": site.CHARTS}, "logins": {"charts": {"token": "env:GITEA_TOKEN"}}, "image_updates": {"images": [watched]}}
        Path("settings.json").write_text(json.dumps(settings))
        for team in self.teams:
            for file in FILES[1:]:
                self.promote_between(team, STAGING, file)
        self.check()

    def write_keys(self) -> None:
        site.KEYS.write_text("".join(f"repositories: {site.REGISTRY}/{team.name}/*\n{''.join(team.public_keys)}" for team in self.teams))

    @staticmethod
    def arguments(team: Team, file: str, name: str) -> list[str]:
        return ["--key", str(site.KEYS), "--image", f"{team.image}{name}", f"{team.name}/{file}"]

    @staticmethod
    def note_commit(team: Team, file: str, *, is_revertible: bool) -> None:
        team.unrecorded.discard(file)
        team.revertible.discard(file)
        if is_revertible:
            team.revertible.add(file)

    def run_delivery(self, team: Team, *push_options: str, status: int = 0) -> str:
        """Runs the updater or the pipeline's last stage for the latest build, and returns its messages."""
        if team.has_updater:
            team.unrecorded.discard(STAGING)
            return run("image-update", "--settings", "settings.json", status=status).stderr
        arguments = self.arguments(team, STAGING, f":{team.builds[-1]}")
        return site.helm_bump("release", *arguments, push_options=("--history", *push_options), status=status).stderr

    def deliver(self, team: Team, merge_style: str | None = None) -> None:
        staging, build = team.environments[STAGING], team.builds[-1]
        is_held, is_new = staging.is_withdrawn(build), build != staging.running
        messages = self.run_delivery(team, *(["--merge-request"] if merge_style else []), status=int(is_held and not team.has_updater))
        if merge_style:
            self.check()
            site.merge_open_request(merge_style)
        if is_held:
            assert build.tag in messages and "helm-bump allow" in messages, messages
            self.outcomes["held back"] += 1
        elif is_new:
            self.note_commit(team, STAGING, is_revertible=True)
        staging.release(build)

    def release(self, team: Team) -> None:
        team.publish(team.next_tag())
        self.deliver(team)

    def second_run(self, team: Team) -> None:
        team.publish(team.builds[-1].tag)
        self.deliver(team)

    def release_to_protected_branch(self, team: Team) -> None:
        site.api("POST", f"{site.REPOSITORY}/branch_protections", {"rule_name": "main", "enable_push": False})
        # This one is declined, or replaced in the open request, and never runs.
        team.publish(team.next_tag())
        self.run_delivery(team, "--merge-request")
        if self.rng.random() < 0.5:
            (request,) = site.api("GET", f"{site.REPOSITORY}/pulls?state=open")
            site.api("PATCH", f"{site.REPOSITORY}/pulls/{request['number']}", {"state": "closed"})
            assert "was closed" in self.run_delivery(team, "--merge-request", status=1)
            self.outcomes["declined"] += 1
        team.publish(team.next_tag())
        style = self.rng.choice(["merge", "squash", "rebase"])
        self.deliver(team, style)
        site.api("DELETE", f"{site.REPOSITORY}/branch_protections/main")
        if style != "squash":
            # The request may have become several commits.
            team.revertible.discard(STAGING)

    def release_with_the_other_teams_key(self, team: Team) -> None:
        (other,) = (other for other in self.teams if other is not team)
        self.deliver(team)
        build = site.publish(team.image, "9.0.0", other.key, -1)
        if team.has_updater:
            run("image-update", "--settings", "settings.json", status=1)
        else:
            site.helm_bump("release", *self.arguments(team, STAGING, f":{build}"), status=2)
        site.manifest_request("DELETE", team.image, build.digest)

    def promote(self, team: Team) -> None:
        index = self.rng.choice([0, 0, 1])
        self.promote_between(team, FILES[index], self.rng.choice(FILES[index + 1 :]))

    def promote_between(self, team: Team, source: str, file: str) -> None:
        target, build = team.environments[file], team.environments[source].running
        is_held = target.is_withdrawn(build)
        site.helm_bump("promote", "--from", f"{team.name}/{source}", *self.arguments(team, file, ""), status=int(is_held))
        if build != target.running and not is_held:
            self.note_commit(team, file, is_revertible=build not in target.builds)
        target.promote(build)

    def rollback(self, team: Team) -> None:
        self.roll_back_file(team, self.rng.choice([STAGING, *FILES]))

    def roll_back_file(self, team: Team, file: str) -> None:
        """Two people roll back the same release at once, and a third does so afterwards."""
        environment = team.environments[file]
        arguments = self.arguments(team, file, f":{environment.running.tag}")
        target = team.observers[file].roll_back()
        environment.roll_back()

        def roll_back(_: int) -> None:
            site.helm_bump("rollback", *arguments, push_options=(), status=0 if target else 2)

        with ThreadPoolExecutor() as pool:
            list(pool.map(roll_back, range(2)))
        roll_back(0)
        if target:
            self.check()
            assert team.observers[file].seen[-1][1] == target, f"{file} has not returned to {target}"
            self.note_commit(team, file, is_revertible=False)
            self.outcomes["rolled back"] += 1

    def rollback_beside_a_request(self, team: Team) -> None:
        """A request with the next release is open, and never runs."""
        self.release(team)
        self.check()
        staging = team.environments[STAGING]
        target = team.observers[STAGING].roll_back()
        team.publish(team.next_tag())
        options = ("--merge-request",)
        site.helm_bump("release", *self.arguments(team, STAGING, f":{team.builds[-1]}"), push_options=options)
        site.helm_bump("rollback", *self.arguments(team, STAGING, ""), push_options=options)
        site.merge_open_request(self.rng.choice(["merge", "squash"]))
        staging.roll_back()
        self.check()
        assert team.observers[STAGING].seen[-1][1] == target, f"{STAGING} has not returned to {target}"
        self.note_commit(team, STAGING, is_revertible=False)
        self.deliver(team)

    def branch_of_an_environment(self, team: Team) -> None:
        """Another cluster deploys a branch, which gets two releases at once. Only the second one runs there."""
        observer = copy.deepcopy(team.observers[STAGING])
        git("person", "branch", "-f", "live")
        for _ in range(2):
            self.release(team)
            self.check()

        git("person", "switch", "-q", "live")
        git("person", "merge", "--no-commit", self.rng.choice(["--no-ff", "--squash"]), "main")
        git("person", "commit", "-qm", "Take main")
        git("person", "push", "-q", "origin", "live")
        observer.note(site.rendered_image(team.name, f"{team.name}/{STAGING}"))

        target = observer.roll_back()
        site.helm_bump("rollback", *self.arguments(team, STAGING, ""), branch="live")
        git("person", "pull", "-q", "--ff-only", "origin", "live")
        observer.note(site.rendered_image(team.name, f"{team.name}/{STAGING}"))
        assert observer.seen[-1][1] == target, f"the branch has not returned to {target}"
        git("person", "switch", "-q", "main")
        git("person", "push", "-q", "origin", ":live")

    def rollback_on_a_full_disk(self, team: Team) -> None:
        """The values fit, and the log does not."""
        self.release(team)
        self.check()
        limit = Path("person", team.name, f"{STAGING}.releases").stat().st_size
        limited = ["env", "-C", "person", "--ignore-signal=XFSZ", "prlimit", f"--fsize={limit}"]
        run(*limited, "helm-bump", "rollback", *self.arguments(team, STAGING, ""), status=3)
        assert not git("person", "status", "--porcelain"), "the failed rollback has changed a file"
        self.roll_back_file(team, STAGING)

    def old_job(self, team: Team) -> None:
        staging = team.environments[STAGING]
        build = Build(*self.rng.choice(team.observers[STAGING].seen))
        is_held = staging.is_withdrawn(build)
        if not is_held and build not in staging.builds:
            return
        site.helm_bump("release", *self.arguments(team, STAGING, f":{build}"), status=int(is_held))
        if not is_held and build != staging.running:
            self.note_commit(team, STAGING, is_revertible=False)
        staging.promote(build)

    def unrelated_commits(self, _: Team) -> None:
        tip = git("person", "rev-parse", "HEAD")
        commits = "".join(site.commit_to_import(f"{tip} {number}", tip if number == 0 else None) for number in range(1000))
        subprocess.run(["git", "-C", "person", "fast-import", "--quiet"], input=commits, text=True, check=True)
        git("person", "reset", "-q", "--hard")
        git("person", "push", "-q", "origin", "main")

    def revert(self, team: Team) -> None:
        if not team.revertible:
            self.release(team)
            self.check()
        file = self.rng.choice(sorted(team.revertible))
        commit = git("person", "log", "-1", "--no-merges", "--format=%H", "--", f"{team.name}/{file}.releases")
        git("person", "revert", "--no-edit", commit)
        git("person", "push", "-q", "origin", "main")
        team.environments[file].revert()
        team.revertible.discard(file)
        team.unrecorded.add(file)

    def allow(self, team: Team) -> None:
        staging, build = team.environments[STAGING], team.builds[-1]
        if staging.is_withdrawn(build):
            site.helm_bump("allow", "--image", f"{team.image}:{build.tag}", f"{team.name}/{STAGING}")
            team.observers[STAGING].allow(build.tag)
            for other in team.builds:
                if other.tag == build.tag:
                    staging.allow(other)
            self.note_commit(team, STAGING, is_revertible=False)
            self.outcomes["allowed"] += 1
        self.deliver(team)

    def merge(self, team: Team) -> None:
        """A colleague with an old clone edits an environment's file, pulls and pushes."""
        path = Path("colleague", team.name, self.rng.choice(FILES))
        first_line, rest = path.read_text().split("\n", 1)
        path.write_text(f"replicas: {int(first_line.split()[1]) + 1}\n{rest}")
        git("colleague", "commit", "-qam", "Add a replica")
        git("colleague", "pull", "-q", "--no-edit", self.rng.choice(["--no-rebase", "--no-rebase", "--rebase"]), "origin", "main")
        git("colleague", "push", "-q", "origin", "main")

    def squash_history(self, _: Team) -> None:
        """Replaces the history by one commit. A revert that no log has recorded exists only in that history."""
        self.deliver(self.teams[0])
        if any(team.unrecorded for team in self.teams):
            return
        self.check()
        git("person", "reset", "-q", "--hard", git("person", "commit-tree", "-m", "Start again", "HEAD^{tree}"))
        git("person", "push", "-q", "--force", "origin", "main")
        git("colleague", "fetch", "-q", "origin")
        git("colleague", "reset", "-q", "--hard", "origin/main")
        for branch in site.api("GET", f"{site.REPOSITORY}/branches"):
            if branch["name"] != "main":
                git("person", "push", "-q", "origin", f":{branch['name']}")
        for team in self.teams:
            team.revertible.clear()
        self.outcomes["squashed"] += 1

    def collect_garbage(self, _: Team) -> None:
        run("docker-registry", "garbage-collect", "--delete-untagged", "open.yml")
        for team in self.teams:
            for digest in {build.digest for environment in team.environments.values() for build in environment.builds}:
                site.pull(team.image, digest)

    def change_key(self, team: Team) -> None:
        """Trusts both keys for one release, signs the others again, and removes the old key."""
        team.key += "+"
        team.public_keys.append(site.new_key(team.key))
        self.write_keys()
        self.release(team)
        for build in team.builds:
            if site.manifest_request("HEAD", team.image, build.digest):
                run("img-sign", "sign", "--key", f"{team.key}.key", f"{team.image}@{build.digest}")
        del team.public_keys[0]
        self.write_keys()

    def check(self) -> None:
        git("person", "pull", "-q", "--ff-only", "origin", "main")
        for team in self.teams:
            for file, environment in team.environments.items():
                rendered = site.rendered_image(team.name, f"{team.name}/{file}")
                team.observers[file].note(rendered)
                assert rendered == f"{team.image}:{environment.running}", f"{team.name}/{file} runs {rendered}, not {environment.running}"
                assert site.manifest_request("HEAD", team.image, environment.running.digest), f"{rendered} is gone"

    def check_status(self) -> None:
        rows = {row["file"]: row for row in site.records(run("env", "-C", "person", "helm-bump", "status"))}
        for team in self.teams:
            for file, environment in team.environments.items():
                row = rows.pop(f"{team.name}/{file}")
                latest_builds = {build.tag: build for build in environment.builds if build.tag != environment.running.tag}
                earlier = [str(build) for build in reversed(environment.builds) if latest_builds.get(build.tag) == build]
                assert (row["tag"], row["digest"], row["earlier"], row["missing"]) == (*environment.running, earlier[:5], []), (row, earlier, Path("person", team.name, f"{file}.releases").read_text())
        assert not rows, rows


def main(seed: int, rounds: int) -> None:
    history = History(seed)
    frequent: list[Callable[[Team], None]] = [history.release, history.second_run, history.deliver, history.promote, history.rollback, history.revert, history.merge]
    rare: list[Callable[[Team], None]] = [history.release_to_protected_branch, history.release_with_the_other_teams_key, history.allow]
    rare += [history.squash_history, history.collect_garbage, history.change_key]
    rare += [history.rollback_beside_a_request, history.old_job, history.unrelated_commits]
    rare += [history.branch_of_an_environment, history.rollback_on_a_full_disk]
    for _ in range(rounds):
        events = [(event, team) for event in frequent for team in history.teams] + [(event, history.rng.choice(history.teams)) for event in rare]
        history.rng.shuffle(events)
        for event, team in events:
            print(f"{team.name}: {event.__name__}", flush=True)
            event(team)
            history.check()
        history.check_status()
    print(dict(history.outcomes))


main(int(sys.argv[1]), int(sys.argv[2]))
