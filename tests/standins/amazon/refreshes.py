"""Mock instance refreshes of Auto Scaling groups. Each describe call advances a refresh by a third.

The second call replaces the instances in moto, so all are new before the refresh has succeeded.
If the file DIR/refreshes exists, the next refresh fails halfway.
"""

import os
import re
import urllib.parse
import urllib.request
import uuid

from model import ApiError, paginate

REFRESHES: dict[tuple[str, str], list] = {}
ACTIVE_STATUSES = ("Pending", "InProgress", "Cancelling", "RollbackInProgress")


def group_refreshes(request, context):
    return REFRESHES.setdefault((context["region"], request["AutoScalingGroupName"]), [])


def call_moto(context, action, form):
    authorization = f"AWS4-HMAC-SHA256 Credential=key/20260101/{context['region']}/autoscaling/aws4_request, SignedHeaders=host, Signature=0"
    body = urllib.parse.urlencode({"Action": action, "Version": "2011-01-01", **form}).encode()
    with urllib.request.urlopen(urllib.request.Request(f"http://{context['moto']}/", body, {"Authorization": authorization}), timeout=60) as response:
        return response.read().decode()


def replace_instances(group, context, max_count):
    description = call_moto(context, "DescribeAutoScalingGroups", {"AutoScalingGroupNames.member.1": group})
    for instance_id in re.findall(r"<InstanceId>(.*?)</InstanceId>", description)[:max_count]:
        call_moto(context, "TerminateInstanceInAutoScalingGroup", {"InstanceId": instance_id, "ShouldDecrementDesiredCapacity": "false"})


def active_refresh(request, context):
    return next((refresh for refresh in group_refreshes(request, context) if refresh["Status"] in ACTIVE_STATUSES), None)


def start(request, context):
    if active_refresh(request, context):
        raise ApiError(400, "InstanceRefreshInProgress", "An Instance Refresh is already in progress.")
    refresh = {"InstanceRefreshId": str(uuid.uuid4()), "AutoScalingGroupName": request["AutoScalingGroupName"]}
    refresh |= {"Status": "Pending", "PercentageComplete": 0, "InstancesToUpdate": 3}
    refresh |= {key: request[key] for key in ("DesiredConfiguration", "Preferences") if key in request}
    group_refreshes(request, context).insert(0, refresh)
    return {"InstanceRefreshId": refresh["InstanceRefreshId"]}


def advance(refresh, should_fail, context):
    final_statuses = {"Cancelling": "Cancelled", "RollbackInProgress": "RollbackSuccessful"}
    if refresh["Status"] in final_statuses:
        refresh["Status"] = final_statuses[refresh["Status"]]
    elif refresh["Status"] in ACTIVE_STATUSES:
        remaining = refresh["InstancesToUpdate"] - 1
        refresh |= {"Status": "InProgress", "InstancesToUpdate": remaining, "PercentageComplete": 100 * (3 - remaining) // 3}
        if remaining == 1:
            replace_instances(refresh["AutoScalingGroupName"], context, 1 if should_fail else None)
        if should_fail and remaining == 1:
            refresh |= {"Status": "Failed", "StatusReason": "Timed out waiting for instances to be healthy"}
        elif remaining == 0:
            refresh["Status"] = "Successful"


def describe(request, context):
    path = f"{context['folder']}/refreshes"
    refreshes = group_refreshes(request, context)
    requested_ids = request.get("InstanceRefreshIds", [refresh["InstanceRefreshId"] for refresh in refreshes])
    refreshes = [refresh for refresh in refreshes if refresh["InstanceRefreshId"] in requested_ids]
    for refresh in refreshes if context["key"] != "observer" else []:
        advance(refresh, os.path.exists(path), context)
        if refresh["Status"] == "Failed" and os.path.exists(path):
            os.remove(path)
    request = {**request, "MaxResults": request.get("MaxRecords", 50)}
    return paginate(refreshes, request, "InstanceRefreshes")


def status_setter(status):
    def handler(request, context):
        refresh = active_refresh(request, context)
        if not refresh:
            raise ApiError(400, "ActiveInstanceRefreshNotFound", "No in progress or pending Instance Refresh found.")
        refresh["Status"] = status
        return {"InstanceRefreshId": refresh["InstanceRefreshId"]}

    return handler


CALLS = {
    ("autoscaling", "StartInstanceRefresh"): start,
    ("autoscaling", "DescribeInstanceRefreshes"): describe,
    ("autoscaling", "CancelInstanceRefresh"): status_setter("Cancelling"),
    ("autoscaling", "RollbackInstanceRefresh"): status_setter("RollbackInProgress"),
}
