"""A client for the plug-ins that read a server's state over HTTP."""

import base64
import http.client
import json
import urllib.parse


class JsonApi:
    def __init__(self, url, user, password, headers=None):
        self.url = url
        self.connection = http.client.HTTPConnection(urllib.parse.urlsplit(url).netloc, timeout=120)
        self.headers = {"authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()} | (headers or {})

    def send(self, method, path, body=None, content_type="application/json", statuses=(200, 201)):
        """Returns the text of the response."""
        self.connection.request(method, path, body and body.encode(), self.headers | {"content-type": content_type})
        response = self.connection.getresponse()
        text = response.read().decode()
        assert response.status in statuses, f"{method} {path}: {response.status} {text}"
        return text

    def call(self, method, path, body=None, statuses=(200, 201)):
        return json.loads(self.send(method, path, body and json.dumps(body), statuses=statuses))
