"""Serves the BMC of ipmi_controller.py to ipmi_device.c: ipmi_device.py SOCKET

Each response follows one with another ID, as when a request that timed out is answered late.
"""

import socket
import struct
import sys
from pathlib import Path

from ipmi_controller import Controller

HEADER = struct.Struct("lBB")

controller = Controller(set(), Path(f"{sys.argv[1]}.sessions"))
with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as server:
    server.bind(sys.argv[1])
    server.listen()
    while True:
        with server.accept()[0] as client:
            while request := client.recv(512):
                request_id, netfn, command = HEADER.unpack_from(request)
                message = bytes([0x20, netfn << 2, 0, 0x81, 0, command]) + request[HEADER.size :] + b"\0"
                code, data = controller.command(None, message)
                client.send(HEADER.pack(request_id + 1000, netfn, command) + b"\xc3")
                client.send(request[: HEADER.size] + bytes([code]) + data)
