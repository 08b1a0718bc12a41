"""Parses and validates requests, and serializes responses, according to botocore's service models."""

import dataclasses
import functools
import json
import re
import urllib.parse
from xml.sax.saxutils import escape

import botocore.loaders

LOADER = botocore.loaders.Loader()
# Maps SigV4 signing names to model names, where they differ.
MODEL_NAMES = {"access-analyzer": "accessanalyzer"}


class ApiError(Exception):
    """An AWS error response."""

    def __init__(self, status, code, message):
        super().__init__(message)
        self.status, self.code, self.message = status, code, message


@dataclasses.dataclass
class Call:
    operation: str
    input: dict
    # The ways in which the input violates the service model.
    violations: list


class Service:
    def __init__(self, name):
        model = LOADER.load_service_model(MODEL_NAMES.get(name, name), "service-2")
        self.name, self.shapes, self.operations = name, model["shapes"], model["operations"]
        self.protocol = model["metadata"]["protocol"]

    @staticmethod
    @functools.cache
    def load(name):
        return Service(name)

    def parse_request(self, method, path, headers, body):
        """Parses and validates a request; the input has the form in which an SDK's caller passes it."""
        if self.protocol == "json":
            name = (headers.get("x-amz-target") or "").rpartition(".")[2]
            params = json.loads(body or b"{}")
        elif self.protocol == "rest-json":
            name, params = self.parse_rest_request(method, path, body)
        else:
            form = dict(urllib.parse.parse_qsl(body.decode(), keep_blank_values=True))
            name = form.pop("Action", "")
            form.pop("Version", None)
        if name not in self.operations:
            return Call(name, {}, [f"{self.name} has no operation {name}: {method} {path}"])
        shape = self.operations[name].get("input", {}).get("shape")
        violations: list[str] = []
        if self.protocol in ("query", "ec2"):
            params = self.parse_form(shape, "", form) if shape else {}
            violations += [f"{key}: nobody knows it" for key in form]
        if shape:
            self.validate(shape, params, "", violations)
        return Call(name, params, violations)

    def parse_rest_request(self, method, path, body):
        path, _, query = path.partition("?")
        for name, operation in self.operations.items():
            uri = operation["http"]["requestUri"]
            pattern = re.sub(r"\\\{(\w+)(?:\\\+)?\\\}", r"(?P<\1>[^/]+)", re.escape(uri))
            match = re.fullmatch(pattern, path)
            if operation["http"]["method"] == method and match:
                break
        else:
            return f"{method} {path}", {}
        params = json.loads(body or b"{}")
        members = self.shapes[operation["input"]["shape"]].get("members", {})
        by_location = {member.get("locationName", key): (key, member) for key, member in members.items()}
        texts = {key: urllib.parse.unquote(value) for key, value in match.groupdict().items()}
        for key, value in [*texts.items(), *urllib.parse.parse_qsl(query)]:
            key, member = by_location.get(key, (key, {"shape": ""}))
            shape = self.shapes.get(member["shape"], {"type": "string"})
            if shape["type"] == "list":
                params.setdefault(key, []).append(value)
            else:
                params[key] = parse_scalar(shape["type"], value)
        return name, params

    def parse_form(self, name, prefix, form):
        """Parses the shape `name` from a query-protocol form, removing the fields it consumes."""
        shape = self.shapes[name]
        if shape["type"] == "structure":
            parsed = {}
            for key, member in shape.get("members", {}).items():
                wire_name = member.get("locationName", key)
                if self.protocol == "ec2":
                    wire_name = member.get("queryName", wire_name[0].upper() + wire_name[1:])
                value = self.parse_form(member["shape"], f"{prefix}.{wire_name}".lstrip("."), form)
                if value is not None:
                    parsed[key] = value
            return parsed if parsed or not prefix else None
        if shape["type"] == "list":
            infix = "" if self.protocol == "ec2" or shape.get("flattened") else ".member"
            parsed = []
            while (value := self.parse_form(shape["member"]["shape"], f"{prefix}{infix}.{len(parsed) + 1}", form)) is not None:
                parsed.append(value)
            return parsed or None
        value = form.pop(prefix, None)
        return None if value is None else parse_scalar(shape["type"], value)

    def validate(self, name, value, path, violations):
        """Appends to `violations` each way in which `value` violates the shape `name`."""
        shape = self.shapes[name]
        kinds = {"structure": dict, "map": dict, "list": list, "string": str, "boolean": bool, "blob": str}
        kind = kinds.get(shape["type"], (int, float))
        if not isinstance(value, kind) or isinstance(value, bool) and kind is not bool:
            return violations.append(f"{path}: no {shape['type']}")
        if shape["type"] == "structure":
            members = shape.get("members", {})
            # JSON input has the wire names; input of the other protocols was already parsed through the model.
            violations += [f"{path}.{key}: required" for key in shape.get("required", []) if key not in value]
            violations += [f"{path}.{key}: nobody knows it" for key in value if key not in members]
            for key in value.keys() & members.keys():
                self.validate(members[key]["shape"], value[key], f"{path}.{key}", violations)
            return None
        if shape["type"] == "map":
            for key, item in value.items():
                self.validate(shape["key"]["shape"], key, f"{path} key", violations)
                self.validate(shape["value"]["shape"], item, f"{path}.{key}", violations)
        elif shape["type"] == "list":
            for number, item in enumerate(value):
                self.validate(shape["member"]["shape"], item, f"{path}[{number}]", violations)
        size = len(value) if isinstance(value, (str, list, dict)) else value
        if not shape.get("min", size) <= size <= shape.get("max", size):
            violations.append(f"{path}: {size} is not within {shape.get('min')} and {shape.get('max')}")
        if value not in shape.get("enum", [value]):
            violations.append(f"{path}: {value} is none of {shape['enum']}")
        if "pattern" in shape and not re.search(f"^(?:{to_python_regex(shape['pattern'])})$", value):
            violations.append(f"{path}: does not fit {shape['pattern']}")
        return None

    def success_response(self, operation, value):
        """Returns the status, content type and body of a successful response."""
        if self.protocol in ("json", "rest-json"):
            return 200, f"application/{'x-amz-json-1.1' if self.protocol == 'json' else 'json'}", json.dumps(value).encode()
        output = self.operations[operation].get("output", {})
        inner = self.xml(output["shape"], value) if output else ""
        inner = inner if self.protocol == "ec2" else f"<{operation}Result>{inner}</{operation}Result>"
        return 200, "text/xml", f"<{operation}Response>{inner}</{operation}Response>".encode()

    def xml(self, name, value):
        shape = self.shapes[name]
        if shape["type"] == "structure":
            parts = []
            for key, item in value.items():
                member = shape["members"][key]
                tag = member.get("locationName", key)
                parts.append(f"<{tag}>{self.xml(member['shape'], item)}</{tag}>")
            return "".join(parts)
        if shape["type"] == "list":
            tag = shape["member"].get("locationName", "member")
            return "".join(f"<{tag}>{self.xml(shape['member']['shape'], item)}</{tag}>" for item in value)
        return escape(str(value).lower() if isinstance(value, bool) else str(value))

    def error_response(self, api_error):
        """Returns the status, content type and body of an error response."""
        if self.protocol in ("json", "rest-json"):
            body = {"__type": api_error.code, "message": api_error.message}
            return api_error.status, "application/json", json.dumps(body).encode()
        code, message = escape(api_error.code.removesuffix("Exception")), escape(api_error.message)
        error = f"<Error><Code>{code}</Code><Message>{message}</Message></Error>"
        text = f"<Response><Errors>{error}</Errors></Response>" if self.protocol == "ec2" else f"<ErrorResponse>{error}</ErrorResponse>"
        return api_error.status, "text/xml", text.encode()


def parse_scalar(kind, text):
    if kind == "boolean":
        return {"true": True, "false": False}.get(text, text)
    if kind in ("integer", "long"):
        return int(text) if re.fullmatch(r"-?\d+", text) else text
    return text


def to_python_regex(pattern):
    """Translates a regular expression of the model to Python's syntax."""
    if r"\uD800" in pattern:
        return r"[^\x00-\x08\x0b\x0c\x0e-\x1f]*"
    for unicode_class, replacement in {r"\p{L}": r"\w", r"\p{Z}": r"\s", r"\p{N}": r"\d"}.items():
        pattern = pattern.replace(unicode_class, replacement)
    return pattern


def paginate(items, request, key, token="NextToken", default_size=50):
    """Returns the requested page of `items`, with the token of the next page if there is one."""
    start, size = int(request.get(token) or 0), request.get("MaxResults", request.get("maxResults", default_size))
    response = {key: items[start : start + size]}
    if start + size < len(items):
        response[token] = str(start + size)
    return response
