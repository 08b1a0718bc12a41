"""A stand-in for Athena that misbehaves: athena.py PORT

It speaks AWS JSON 1.1, holds every request against the service's own model (botocore's), and does what
the query names: SELECT 'MODE'. It says on standard output what it was asked.

    pages      2500 rows, a thousand a page, in the types Athena has
    lost       the query starts, and its answer is lost: who asks again with the same token starts nothing
    busy       every other call is one too many
    cut        every other answer is cut
    wrong      the query fails, and always will        passing    the query fails, and may not the next time
    forever    it runs until it is stopped             denied     nobody may
"""
import itertools
import json
import sys

import botocore.session
import botocore.validate
import http_stub

MODEL = botocore.session.get_session().get_service_model("athena")
STARTED, STOPPED, COUNT = {}, set(), itertools.count()
COLUMNS = [("n", "bigint"), ("total", "decimal"), ("country", "varchar"), ("at", "timestamp"), ("ok", "boolean")]


class Refused(Exception):
    """A status, the name of an error and its text."""


def start(asked):
    mode = asked["QueryString"].split("'")[1]
    if mode == "denied":
        raise Refused(400, "AccessDeniedException", "You are not authorized to perform: athena:StartQueryExecution")
    token = asked["ClientRequestToken"]
    new = token not in STARTED
    STARTED.setdefault(token, (f"query-{len(STARTED)}", mode))
    print("started" if new else "known", json.dumps(asked), flush=True)
    if mode == "lost" and new:
        raise ConnectionError
    return {"QueryExecutionId": STARTED[token][0]}


def look(asked):
    name, mode = next(entry for entry in STARTED.values() if entry[0] == asked["QueryExecutionId"])
    status = {"State": "SUCCEEDED"}
    if mode == "forever":
        status = {"State": "CANCELLED" if name in STOPPED else "RUNNING"}
    if mode in ("wrong", "passing"):
        why = "COLUMN_NOT_FOUND: line 1:8: Column 'x' cannot be resolved" if mode == "wrong" else "GENERIC_INTERNAL_ERROR: a worker is gone"
        status = {"State": "FAILED", "StateChangeReason": why, "AthenaError": {"ErrorCategory": 2, "Retryable": mode == "passing"}}
    return {"QueryExecution": {"QueryExecutionId": name, "Status": status, "Statistics": {"DataScannedInBytes": 12345}}}


def row(number):
    values = [number + 2**53, f"{number}.50", None if number == 1 else "" if number == 2 else "it's", "2026-01-31 12:00:00.000", "true"]
    return {"Data": [{} if value is None else {"VarCharValue": str(value)} for value in values]}


def results(asked):
    first = int(asked.get("NextToken", "0"))
    rows = [row(number) for number in range(first, min(first + 1000, 2500))]
    answer = {"ResultSet": {"Rows": rows, "ResultSetMetadata": {"ColumnInfo": [{"Name": name, "Label": name, "Type": of} for name, of in COLUMNS]}}}
    if first == 0:
        rows.insert(0, {"Data": [{"VarCharValue": name} for name, _ in COLUMNS]})
    if first + 1000 < 2500:
        answer["NextToken"] = str(first + 1000)
    return answer


def stop(asked):
    print("stopped", asked["QueryExecutionId"], flush=True)
    STOPPED.add(asked["QueryExecutionId"])
    return {}


CALLS = {"StartQueryExecution": start, "GetQueryExecution": look, "GetQueryResults": results, "StopQueryExecution": stop}


class Handler(http_stub.Handler):
    content_type = "application/x-amz-json-1.1"

    def do_GET(self):
        self.respond(200, {})

    def do_POST(self):
        asked = json.loads(self.read_body())
        name = self.headers["x-amz-target"].removeprefix("AmazonAthena.")
        report = botocore.validate.ParamValidator().validate(asked, MODEL.operation_model(name).input_shape)
        signed = self.headers["authorization"].startswith("AWS4-HMAC-SHA256 Credential=key/") and "/athena/aws4_request" in self.headers["authorization"]
        modes = {mode for _, mode in STARTED.values()} | {asked.get("QueryString", "''").split("'")[1]}
        turn = next(COUNT) % 2 == 0
        try:
            if report.has_errors() or not signed:
                raise Refused(400, "InvalidRequestException", report.generate_report() or "not signed")
            if "busy" in modes and turn:
                raise Refused(400, "TooManyRequestsException", "Rate exceeded")
            self.respond(200, CALLS[name](asked), is_truncated="cut" in modes and turn)
        except Refused as refused:
            status, of, message = refused.args
            self.respond(status, {"__type": of, "Message": message})
        except ConnectionError:
            self.close_connection = True


http_stub.Server(sys.argv[1], Handler).serve_forever()
