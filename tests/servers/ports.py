"""Picks ports for the tests' servers. As a program, it prints one."""

import os
import socket


def is_free(port: int) -> bool:
    try:
        for kind in socket.SOCK_STREAM, socket.SOCK_DGRAM:
            with socket.socket(type=kind) as probe:
                probe.bind(("127.0.0.1", port))
    except OSError:
        return False
    return True


def free_port() -> int:
    """Returns a loopback port that is unused for TCP and UDP.

    It lies below the ephemeral range, from which the kernel could give it to a client before the server binds it; a
    client that polls such a port may even connect to itself. It follows the process ID, so that consecutive processes
    get ports far apart.
    """
    candidates = (20000 + (os.getpid() * 101 + attempt * 4999) % 10000 for attempt in range(10000))
    return next(filter(is_free, candidates))


if __name__ == "__main__":
    print(free_port())
