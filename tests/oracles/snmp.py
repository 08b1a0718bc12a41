"""SNMP helpers for end-to-end tests.

    snmp.py same RECORDS WALK     checks that the records have the same values as WALK, the output of
                                  `snmpbulkwalk -On -Ot -Oe -Ox`
    snmp.py relay PORT TO MAX     relays datagrams to port TO and back, dropping responses over MAX bytes; responses
                                  come from another address, as with some routers
    snmp.py old PORT TO           relays to port TO, dropping GetBulk requests
    snmp.py circle PORT           an agent that returns the requested OID as the next one, so that a walk never ends
"""
import json
import re
import socket
import sys

LOCAL = "127.0.0.1"


def read_net_snmp_walk(path):
    """Yields the OID and value of each line; octet strings are in hex and may span several lines."""
    text = re.sub(r"\n(?!\.1\.)", " ", open(path, encoding="latin-1").read())
    for line in text.splitlines():
        name, value = line.split(" = ", 1)
        if value.startswith("No more variables"):
            continue
        kind, _, value = value.partition(": ") if ": " in value else ("", "", value)
        if kind in ("Hex-STRING", "Network Address", "BITS") or value.strip() == '""':
            yield name[1:], value.replace(" ", "").replace('"', "").lower()
        elif kind == "OID":
            yield name[1:], value.strip().lstrip(".")
        else:
            yield name[1:], value.split(" ")[0].strip()


def read_records(path):
    for line in open(path, encoding="utf-8"):
        row = json.loads(line)
        if row["record"] == "snmp-value":
            value = row["value"]
            yield row["oid"], value.encode().hex() if row["type"] == "text" else str(value)


def compare_walks(actual, expected):
    # Ignore trailing NUL bytes, which are C string terminators.
    actual, expected = ({name: re.sub("(00)+$", "", value) if len(value) % 2 == 0 else value for name, value in walk} for walk in (read_records(actual), read_net_snmp_walk(expected)))
    mismatches = [(name, actual.get(name), expected.get(name)) for name in actual | expected if actual.get(name) != expected.get(name)]
    print(f"{len(actual)} values, {len(mismatches)} differ", *mismatches[:10], sep="\n")
    return not mismatches and len(actual) > 0


def relay(port, agent_port, max_bytes):
    server, agent, reply_socket = (socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(3))
    reply_socket.bind(("127.0.0.2", 0))
    server.bind((LOCAL, int(port)))
    agent.connect((LOCAL, int(agent_port)))
    while True:
        request, sender = server.recvfrom(65536)
        agent.send(request)
        response = agent.recv(65536)
        if len(response) <= int(max_bytes):
            reply_socket.sendto(response, sender)


def relay_without_getbulk(port, agent_port):
    server, agent = (socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(2))
    server.bind((LOCAL, int(port)))
    agent.connect((LOCAL, int(agent_port)))
    while True:
        request, sender = server.recvfrom(65536)
        # The PDU type follows the community string; 0xA5 is GetBulk.
        header = 2 if request[1] < 0x80 else 2 + request[1] - 0x80
        if request[header + 5 + request[header + 4]] != 0xA5:
            agent.send(request)
            server.sendto(agent.recv(65536), sender)


def looping_agent(port):
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind((LOCAL, int(port)))
    while True:
        request, sender = server.recvfrom(65536)
        # Echo the request as a Response PDU (0xA2), so that it contains the requested OIDs.
        response = bytearray(request)
        offset = min(response.index(tag) for tag in (0xA0, 0xA1, 0xA5) if tag in response)
        response[offset] = 0xA2
        server.sendto(response, sender)


def main(subcommand, *args):
    return {"same": compare_walks, "relay": relay, "old": relay_without_getbulk, "circle": looping_agent}[subcommand](*args)


sys.exit(0 if main(*sys.argv[1:]) else 1)
