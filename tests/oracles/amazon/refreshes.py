"""Instance refreshes of Auto Scaling groups. Each look takes one a third further.
The second look replaces the machines in moto, so that all are new before the refresh has succeeded.

A word `refresh-fails` in DIR/refreshes lets the next one fail halfway.
"""

import os
import re
import urllib.parse
import urllib.request
import uuid

from model import Refused, page

REFRESHES: dict[tuple[str, str], list] = {}
RUNNING = ("Pending", "InProgress", "Cancelling", "RollbackInProgress")


def of_group(asked, known):
    return REFRESHES.setdefault((known["region"], asked["AutoScalingGroupName"]), [])


def moto(known, action, form):
    authorization = f"AWS4-HMAC-SHA256 Credential=key/20260101/{known['region']}/autoscaling/aws4_request, SignedHeaders=host, Signature=0"
    body = urllib.parse.urlencode({"Action": action, "Version": "2011-01-01", **form}).encode()
    with urllib.request.urlopen(urllib.request.Request(f"http://{known['moto']}/", body, {"Authorization": authorization}), timeout=60) as answer:
        return answer.read().decode()


def replace_machines(group, known, most):
    described = moto(known, "DescribeAutoScalingGroups", {"AutoScalingGroupNames.member.1": group})
    for machine in re.findall(r"<InstanceId>(.*?)</InstanceId>", described)[:most]:
        moto(known, "TerminateInstanceInAutoScalingGroup", {"InstanceId": machine, "ShouldDecrementDesiredCapacity": "false"})


def running(asked, known):
    return next((one for one in of_group(asked, known) if one["Status"] in RUNNING), None)


def start(asked, known):
    if running(asked, known):
        raise Refused(400, "InstanceRefreshInProgress", "An Instance Refresh is already in progress.")
    one = {"InstanceRefreshId": str(uuid.uuid4()), "AutoScalingGroupName": asked["AutoScalingGroupName"]}
    one |= {"Status": "Pending", "PercentageComplete": 0, "InstancesToUpdate": 3}
    one |= {key: asked[key] for key in ("DesiredConfiguration", "Preferences") if key in asked}
    of_group(asked, known).insert(0, one)
    return {"InstanceRefreshId": one["InstanceRefreshId"]}


def further(one, fails, known):
    ends = {"Cancelling": "Cancelled", "RollbackInProgress": "RollbackSuccessful"}
    if one["Status"] in ends:
        one["Status"] = ends[one["Status"]]
    elif one["Status"] in RUNNING:
        left = one["InstancesToUpdate"] - 1
        one |= {"Status": "InProgress", "InstancesToUpdate": left, "PercentageComplete": 100 * (3 - left) // 3}
        if left == 1:
            replace_machines(one["AutoScalingGroupName"], known, 1 if fails else None)
        if fails and left == 1:
            one |= {"Status": "Failed", "StatusReason": "Timed out waiting for instances to be healthy"}
        elif left == 0:
            one["Status"] = "Successful"


def describe(asked, known):
    path = f"{known['folder']}/refreshes"
    found = of_group(asked, known)
    wanted = asked.get("InstanceRefreshIds", [one["InstanceRefreshId"] for one in found])
    found = [one for one in found if one["InstanceRefreshId"] in wanted]
    for one in found if known["key"] != "observer" else []:
        further(one, os.path.exists(path), known)
        if one["Status"] == "Failed" and os.path.exists(path):
            os.remove(path)
    asked = {**asked, "MaxResults": asked.get("MaxRecords", 50)}
    return page(found, asked, "InstanceRefreshes")


def ended(status):
    def end(asked, known):
        one = running(asked, known)
        if not one:
            raise Refused(400, "ActiveInstanceRefreshNotFound", "No in progress or pending Instance Refresh found.")
        one["Status"] = status
        return {"InstanceRefreshId": one["InstanceRefreshId"]}

    return end


CALLS = {
    ("autoscaling", "StartInstanceRefresh"): start,
    ("autoscaling", "DescribeInstanceRefreshes"): describe,
    ("autoscaling", "CancelInstanceRefresh"): ended("Cancelling"),
    ("autoscaling", "RollbackInstanceRefresh"): ended("RollbackInProgress"),
}
