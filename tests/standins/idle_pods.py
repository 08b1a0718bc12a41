"""An admission webhook that makes each new pod idle, so that a chart becomes ready without its images.

    idle_pods.py ADDRESS PORT CERTIFICATE KEY IMAGE

The pod keeps its security context and its access to the host, so Pod Security judges it as it would the real one.
"""

import base64
import json
import ssl
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

ADDRESS, PORT, CERTIFICATE, KEY, IMAGE = sys.argv[1:]


def idle(spec: dict[str, Any]) -> dict[str, Any]:
    """Init containers and those of jobs end at once."""
    is_job = spec.get("restartPolicy", "Always") != "Always"
    for kind, ends in (("initContainers", True), ("containers", is_job)):
        for container in spec.get(kind, []):
            for field in ("args", "env", "envFrom", "lifecycle", "livenessProbe", "readinessProbe", "startupProbe", "volumeMounts"):
                container.pop(field, None)
            container.update(image=IMAGE, imagePullPolicy="Never", command=["sleep", "0" if ends else "86400"])
            context = container.setdefault("securityContext", {})
            if not context.get("runAsUser") and (context.get("runAsNonRoot") or spec.get("securityContext", {}).get("runAsNonRoot")):
                context["runAsUser"] = 1000
    # The programs would have created some of the Secrets.
    return spec | {"volumes": [volume for volume in spec.get("volumes", []) if "secret" not in volume], "terminationGracePeriodSeconds": 1}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        review = json.loads(self.rfile.read(int(self.headers["content-length"])))
        request = review.pop("request")
        patch = json.dumps([{"op": "replace", "path": "/spec", "value": idle(request["object"]["spec"])}])
        review["response"] = {"uid": request["uid"], "allowed": True, "patchType": "JSONPatch", "patch": base64.b64encode(patch.encode()).decode()}
        body = json.dumps(review).encode()
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain(CERTIFICATE, KEY)
server = ThreadingHTTPServer((ADDRESS, int(PORT)), Handler)
server.socket = tls.wrap_socket(server.socket, server_side=True)
server.serve_forever()
