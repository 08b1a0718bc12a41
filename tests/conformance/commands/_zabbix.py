"""The API of a Zabbix that tests/servers/zabbix.sh has started."""

import json
import urllib.request
from pathlib import Path

from conformance import require


class Zabbix:
    def __init__(self, directory):
        self.directory = Path(directory)
        self.url = (self.directory / "url").read_text().strip()
        self.token = None
        self.is_version_6 = self.call("apiinfo.version", {}).startswith("6.")
        self.token = self.call("user.login", {"username": "Admin", "password": "zabbix"})

    def call(self, method, params):
        body = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params} | ({"auth": self.token} if self.token else {})
        request = urllib.request.Request(f"{self.url}/api_jsonrpc.php", json.dumps(body).encode(), {"Content-Type": "application/json-rpc"})
        with urllib.request.urlopen(request, timeout=120) as response:
            reply = json.load(response)
        require("result" in reply, f"{method}: {reply}")
        return reply["result"]

    def group(self, name):
        """Returns a reference to a host group, which it creates if needed."""
        found = self.call("hostgroup.get", {"filter": {"name": name}})
        return {"groupid": found[0]["groupid"] if found else self.call("hostgroup.create", {"name": name})["groupids"][0]}

    def template(self, name):
        """Returns a reference to an empty template, which it creates if needed."""
        found = self.call("template.get", {"filter": {"host": name}})
        # Group 1 is Templates.
        created = found or self.call("template.create", {"host": name, "groups": [{"groupid": "1"}]})
        return {"templateid": found[0]["templateid"] if found else created["templateids"][0]}
