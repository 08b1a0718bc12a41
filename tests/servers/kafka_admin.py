"""Admin requests in Kafka's wire protocol, since each of Kafka's own tools takes seconds to start.

    kafka_admin.py BROKER create TOPIC PARTITIONS
    kafka_admin.py BROKER delete [TOPIC…]      these topics and all groups, of a single broker
    kafka_admin.py BROKER delete-topic TOPIC   the groups stay
"""

import io
import socket
import struct
import sys

LIST_GROUPS, CREATE_TOPICS, DELETE_TOPICS, DELETE_GROUPS = 16, 19, 20, 42
GROUP_ID_NOT_FOUND = 69
TIMEOUT_MS = 60000


def string(value: str) -> bytes:
    return struct.pack(">h", len(value.encode())) + value.encode()


def strings(values: list[str]) -> bytes:
    return struct.pack(">i", len(values)) + b"".join(map(string, values))


class Response(io.BytesIO):
    def number(self, size: int) -> int:
        return int.from_bytes(self.read(size), signed=True)

    def string(self) -> str:
        return self.read(max(self.number(2), 0)).decode()

    def errors(self) -> list[tuple[str, int]]:
        """Reads a throttle time and an array of names with error codes."""
        self.number(4)
        return [(self.string(), self.number(2)) for _ in range(self.number(4))]


def request(broker: str, api_key: int, version: int, body: bytes) -> Response:
    """Returns the response, positioned after its correlation id."""
    message = struct.pack(">hhi", api_key, version, 1) + string("tests") + body
    host, port = broker.split(":")
    with socket.create_connection((host, int(port)), 70) as connection, connection.makefile("rb") as stream:
        connection.sendall(struct.pack(">i", len(message)) + message)
        return Response(stream.read(int.from_bytes(stream.read(4)))[4:])


def create(broker: str, topic: str, partitions: int) -> None:
    # The default replication factor, no assignments, no settings, not only a validation.
    response = request(broker, CREATE_TOPICS, 4, strings([topic]) + struct.pack(">ihiii?", partitions, -1, 0, 0, TIMEOUT_MS, False))
    [(_, error)] = response.errors()
    if error:
        sys.exit(f"topic {topic}: error {error}: {response.string()}")


def delete_topics(broker: str, topics: list[str]) -> list[tuple[str, int]]:
    return request(broker, DELETE_TOPICS, 1, strings(topics) + struct.pack(">i", TIMEOUT_MS)).errors()


def delete(broker: str, topics: list[str]) -> None:
    errors = delete_topics(broker, topics)
    response = request(broker, LIST_GROUPS, 0, b"")
    errors.append(("the list of groups", response.number(2)))
    groups = [(response.string(), response.string())[0] for _ in range(response.number(4))]
    errors += request(broker, DELETE_GROUPS, 0, strings(groups)).errors()
    if failed := [f"{name}: error {error}" for name, error in errors if error not in (0, GROUP_ID_NOT_FOUND)]:
        sys.exit("; ".join(failed))


if __name__ == "__main__":
    if sys.argv[2] == "create":
        create(sys.argv[1], sys.argv[3], int(sys.argv[4]))
    elif sys.argv[2] == "delete-topic":
        [(name, error)] = delete_topics(sys.argv[1], sys.argv[3:])
        sys.exit(f"topic {name}: error {error}" if error else 0)
    else:
        delete(sys.argv[1], sys.argv[3:])
