"""Needs KUBECONFIG_FILE of an API server that has a pod with the label `tier`, and its POD_UID."""

import json
import os

from ._logs import TAKE, _Into, _LogFiles


class CachedPods(_Into, _LogFiles):
    """An event counts only with its pod's labels, whether they come from the server or from the state."""

    def line(self, item):
        return json.dumps({"message": item, "kubernetes.pod.uid": os.environ["POD_UID"], "stream": "stdout"}, separators=(",", ":")) + "\n"

    def argv(self):
        enrich = 'kube-enrich --kubeconfig "$KUBECONFIG_FILE" --wait 1m --state pods'
        return self.tail("--into", f"sed '/\"log-lines\"/d' | {enrich} | {TAKE}")

    def delivered(self, result):
        events = map(json.loads, self.output(result))
        return [event["message"] for event in events if "tier" in event.get("kubernetes.labels", {})]
