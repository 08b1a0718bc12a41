"""A switch with one VLAN, for kernels that have none: vlan_switch.py TAP VLAN PORT…

Each PORT is the UDP port of a trunk to QEMU, which listens on the next. Only frames with the tag reach the tap device.
"""

import fcntl
import os
import select
import socket
import struct
import sys

TUNSETIFF, TAP_WITHOUT_HEADER = 0x400454CA, 0x1002

tap = os.open("/dev/net/tun", os.O_RDWR)
fcntl.ioctl(tap, TUNSETIFF, struct.pack("16sH", sys.argv[1].encode(), TAP_WITHOUT_HEADER))
tag = struct.pack("!HH", 0x8100, int(sys.argv[2]))
trunks = {socket.socket(type=socket.SOCK_DGRAM): int(port) for port in sys.argv[3:]}
for trunk, port in trunks.items():
    trunk.bind(("127.0.0.1", port))
while True:
    for source in select.select([tap, *trunks], [], [])[0]:
        if source == tap:
            frame = os.read(tap, 65536)
            for trunk, port in trunks.items():
                trunk.sendto(frame[:12] + tag + frame[12:], ("127.0.0.1", port + 1))
        elif (frame := source.recv(65536))[12:16] == tag:
            os.write(tap, frame[:12] + frame[16:])
