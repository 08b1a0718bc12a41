"""A management controller that speaks RMCP+ as real ones do, faults included.

    ipmi_controller.py PORT FILE [FAULT…]

It has the sensors of ipmi_machine.py, and what ipmi_sim lacks: cipher suite 17, DCMI, a key of its
own, sensors that few have. FILE always holds how many sessions are open. The faults:

    only-3, only-17   it refuses the other cipher suite; deaf-17 leaves it without an answer
    kg                it has a key of its own (Kg): "the key"
    old               it speaks IPMI 1.5 alone
    full              no session is left
    pieces            it tells at most 16 bytes of a record at once; cuts says nothing of it
    shared            somebody else takes the reservation of its list now and then
    lossy             every eighth datagram is lost, in either direction; twice sends each answer twice
    busy              it is busy the first time it is asked anything
    forged            a forged answer comes before each true one
    stuck             one of its sensors is never answered
    dies              it is gone after 30 questions
    half              it is gone in the middle of the login
    young             its event log has but three entries; forgets hides the last one when first asked for it,
                      repeats tells the first one twice
"""

import ctypes
import hashlib
import hmac
import os
import socket
import struct
import sys
from pathlib import Path

from ipmi_machine import EVENTS, MEASURES, STATES, measured, record, stated

CRYPTO = ctypes.CDLL("libcrypto.so.3")
ACCOUNTS = {b"admin": (b"adminpw", 4), b"monitor": (b"monpw", 2)}
KG = b"the key"
GUID = bytes.fromhex("a123456789abcdefa123456789abcdef")
# Hash, length of its signatures, numbers of the algorithms.
SUITES = {3: (hashlib.sha1, 12, (1, 1, 1)), 17: (hashlib.sha256, 16, (3, 4, 1))}
RMCP = bytes([6, 0, 0xFF, 7])
STUCK = 5


def aes(key, start, text, encrypt):
    """AES-128-CBC, as the system's libcrypto has it."""
    schedule, out = ctypes.create_string_buffer(256), ctypes.create_string_buffer(len(text))
    prepare = CRYPTO.AES_set_encrypt_key if encrypt else CRYPTO.AES_set_decrypt_key
    prepare(key, 128, schedule)
    CRYPTO.AES_cbc_encrypt(text, out, ctypes.c_size_t(len(text)), schedule, ctypes.create_string_buffer(start, 16), int(encrypt))
    return out.raw


def checksum(part):
    return bytes([-sum(part) & 0xFF])


class Session:
    """What both sides know of a session."""

    def __init__(self, number, console, suite):
        self.number, self.console, self.suite = number, console, suite
        self.dice, self.is_open, self.sequence = os.urandom(16), False, 0

    def mac(self, key, text):
        return hmac.new(key, text, SUITES[self.suite][0]).digest()

    def agree(self, secret):
        signing, sealing = (self.mac(secret, bytes([of] * 20)) for of in (1, 2))
        self.signing, self.sealing = signing, sealing[:16]

    def seal(self, message):
        start, fill = os.urandom(16), 15 - len(message) % 16
        payload = start + aes(self.sealing, start, message + bytes(range(1, fill + 1)) + bytes([fill]), True)
        self.sequence += 1
        packet = struct.pack("<BBIIH", 6, 0xC0, self.console, self.sequence, len(payload)) + payload
        fill = -(len(packet) + 2) % 4
        packet += b"\xff" * fill + bytes([fill, 7])
        return RMCP + packet + self.mac(self.signing, packet)[: SUITES[self.suite][1]]

    def unseal(self, packet, payload):
        end = len(packet) - SUITES[self.suite][1]
        if self.mac(self.signing, packet[:end])[: SUITES[self.suite][1]] != packet[end:]:
            return None
        message = aes(self.sealing, payload[:16], payload[16:], False)
        return message[: len(message) - message[-1] - 1]


def machine():
    """Its records, and what its sensors answer: a reading with its states, and limits."""
    records, readings, limits = [], {}, {}
    for number, (name, kind, unit, m, exponent, raw, wanted) in enumerate(MEASURES, 1):
        records.append(measured(number, name, kind, unit, m, exponent, wanted))
        # From the lowest on: caution, critical, fatal; then the same above.
        order = [wanted[at] for at in (5, 4, 3, 2, 1, 0)] if wanted else [None] * 6
        beyond = [limit is not None and (raw <= limit if at < 3 else raw >= limit) for at, limit in enumerate(order)]
        readings[number] = [raw, 0xC0, 0xC0 | sum(1 << at for at, is_so in enumerate(beyond) if is_so)]
        limits[number] = [sum(1 << at for at, limit in enumerate(order) if limit is not None), *(limit or 0 for limit in order)]
    for number, (name, kind, states) in enumerate(STATES, len(MEASURES) + 1):
        records.append(stated(number, name, kind))
        readings[number] = [0, 0xC0, sum(1 << state for state in states), 0x80]
    few = len(records) + 1
    # Not there; not to be read now; switched off; a curve; watts and states in one; the maker's own.
    plain = [0xFF, 0x7F, 0xFF, 0x7F, 0, 0, 0, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0x07, 0, 0xFF, 0, 0xFF, 0, *[0] * 11]
    for at, name in enumerate(["Absent Temp", "Asleep Temp", "Disabled Temp"]):
        records.append(record(few + at, 1, 1, plain, name))
    readings |= {few + 1: [0, 0xE0, 0xC0], few + 2: [0, 0x80, 0xC0]}
    records.append(record(few + 3, 1, 1, [*plain[:9], 0x70, *plain[10:]], "Curved Temp"))
    readings[few + 3] = [7, 0xC0, 0xC0]
    watts = [0xFF, 0, 0xFF, 0, 0x0F, 0, 0, 6, 0, 0, 5, *plain[11:]]
    records.append(record(few + 4, 0x08, 0x6F, watts, "PSU3"))
    readings[few + 4] = [22, 0xC0, 0x09, 0x80]
    records.append(record(few + 5, 0xC5, 0x70, [0xFF, 0, 0xFF, 0, 0xFF, 0, 0xC0, *[0] * 26], "Vendor"))
    readings[few + 5] = [0, 0xC0, 0x02, 0x80]
    # One record for two fans, and one that says where a part is.
    body = [0x20, 0, few + 6, 29, 1, 0x67, 0x40, 4, 0x0B, *[0xFF, 0] * 3, 0xC0, 0, 0, 0x02, 1, *[0] * 6, 0xC6, *b"Cooler"]
    records.append([0, 0, 0x51, 2, len(body), *body])
    readings |= {few + 6: [0, 0xC0, 0x01, 0x80], few + 7: [0, 0xC0, 0x02, 0x80]}
    records.insert(3, [0, 0, 0x51, 0x11, 13, *[0x20, 0, 0, 0, 0, 0x10, 0, 7, 1, 0, 0xC2], *b"MB"])
    for number, one in enumerate(records):
        one[0] = number
    return records, readings, limits


class Controller:
    """What is asked and answered."""

    def __init__(self, faults, file):
        self.faults, self.file = faults, file
        self.records, self.readings, self.limits = machine()
        self.events = EVENTS[:3] if "young" in faults else EVENTS
        self.sessions, self.asked, self.reservation, self.was_busy = {}, 0, 0, set()
        self.count()

    def count(self):
        """Whoever reads the file meanwhile finds the old number, never none."""
        new = self.file.with_suffix(f".{os.getpid()}")
        new.write_text(f"{sum(session.is_open for session in self.sessions.values())}\n")
        new.replace(self.file)

    def hear(self, datagram):
        self.asked += 1
        if "dies" in self.faults and self.asked > 30:
            return []
        packet = datagram[4:]
        if packet[0] == 0:
            message = packet[10:]
            can = 0x04 if "old" in self.faults else 0x84
            return [RMCP + bytes(9) + bytes([16]) + self.back(message, 0, bytes([1, can, 0x04, 0x02, 0, 0, 0, 0]))]
        kind, (number, _, length) = packet[1] & 0x3F, struct.unpack_from("<IIH", packet, 2)
        payload = packet[12 : 12 + length]
        if kind:
            answer = {0x10: self.open, 0x12: self.first_proof, 0x14: self.second_proof}[kind](payload)
            return [RMCP + struct.pack("<BBIIH", 6, kind + 1, 0, 0, len(answer)) + answer] if answer else []
        session = self.sessions.get(number)
        message = session.unseal(packet, payload) if session and session.is_open else None
        if message is None:
            return []
        answer = self.command(session, message)
        if answer is None:
            return []
        true = session.seal(self.back(message, *answer))
        self.count()
        if "forged" in self.faults:
            return [true[:-1] + bytes([true[-1] ^ 1]), true]
        return [true, true] if "twice" in self.faults else [true]

    def back(self, message, code, data=b""):
        """The answer to a message: whose it is stands the other way round."""
        head = bytes([message[3], message[1] | 4])
        rest = bytes([message[0], message[4], message[5], code]) + bytes(data)
        return head + checksum(head) + rest + checksum(rest)

    def open(self, asked):
        tag, console = asked[0], struct.unpack_from("<I", asked, 4)[0]
        wanted = (asked[12], asked[20], asked[28])
        suite = next((number for number, (_, _, numbers) in SUITES.items() if numbers == wanted), None)
        if suite == 17 and "deaf-17" in self.faults:
            return None
        refuses = suite is None or suite == 17 and "only-3" in self.faults or suite == 3 and "only-17" in self.faults
        status = 0x11 if refuses else 0x01 if "full" in self.faults else 0
        if status:
            return bytes([tag, status, 0, 0]) + asked[4:8]
        number = len(self.sessions) + 1
        self.sessions[number] = Session(number, console, suite)
        return bytes([tag, 0, 4, 0]) + asked[4:8] + struct.pack("<I", number) + asked[8:32]

    def first_proof(self, asked):
        session = self.sessions[struct.unpack_from("<I", asked, 4)[0]]
        name = asked[28 : 28 + asked[27]]
        console = struct.pack("<I", session.console)
        if "half" in self.faults:
            return None
        if name not in ACCOUNTS or asked[24] & 0x0F > ACCOUNTS[name][1]:
            return bytes([asked[0], 0x0A if name in ACCOUNTS else 0x0D, 0, 0]) + console
        session.key, session.theirs = ACCOUNTS[name][0], asked[8:24]
        session.who = bytes([asked[24], len(name)]) + name
        proof = session.mac(session.key, console + asked[4:8] + session.theirs + session.dice + GUID + session.who)
        return bytes([asked[0], 0, 0, 0]) + console + session.dice + GUID + proof

    def second_proof(self, asked):
        number = struct.unpack_from("<I", asked, 4)[0]
        session, console = self.sessions[number], struct.pack("<I", self.sessions[number].console)
        if asked[1]:
            del self.sessions[number]
            self.count()
            return None
        if session.mac(session.key, session.dice + console + session.who) != asked[8:]:
            return bytes([asked[0], 0x0F, 0, 0]) + console
        secret = session.mac(KG if "kg" in self.faults else session.key, session.theirs + session.dice + session.who)
        session.agree(secret)
        session.is_open = True
        self.count()
        proof = session.mac(secret, session.theirs + asked[4:8] + GUID)[: SUITES[session.suite][1]]
        return bytes([asked[0], 0, 0, 0]) + console + proof

    def command(self, session, message):
        group, number, data = message[1] >> 2, message[5], message[6:-1]
        if "busy" in self.faults and (group, number, data) not in self.was_busy:
            self.was_busy.add((group, number, data))
            return 0xC0, b""
        match group, number:
            case 0x06, 0x3C:
                session.is_open = False
                return 0, b""
            case 0x06, 0x3B:
                return 0, data
            case 0x06, 0x01:
                return 0, bytes([0x20, 1, 1, 0, 2, 0x8F, 0x57, 1, 0, 1, 0])
            case 0x00, 0x01:
                return 0, bytes([0x21, 0, 0x40])
            case 0x0A, 0x20:
                return 0, struct.pack("<BHHIIB", 0x51, len(self.records), 4096, 1_700_000_000, 0, 2)
            case 0x0A, 0x22:
                self.reservation += 1
                return 0, struct.pack("<H", self.reservation)
            case 0x0A, 0x23:
                return self.piece(*struct.unpack("<HHBB", data))
            case 0x0A, 0x40:
                return 0, struct.pack("<BHHIIB", 0x51, len(self.events), 4000, 1_700_000_000, 0, 0x82)
            case 0x0A, 0x43:
                return self.event(struct.unpack_from("<H", data, 2)[0])
            case 0x04, 0x2D if "stuck" in self.faults and data[0] == STUCK:
                return None
            case 0x04, 0x2D:
                return (0, bytes(self.readings[data[0]])) if data[0] in self.readings else (0xCB, b"")
            case 0x04, 0x27 if data[0] in self.limits:
                return 0, bytes(self.limits[data[0]])
            case 0x04, 0x23:
                # Three times the byte, and ten more.
                return 0, bytes([data[1] + 1, 3, 0, 10, 0, 0, 0])
            case 0x2C, 0x01:
                return 0, bytes([0xDC, 1, 5, 2, 0, 1, 1])
            case 0x2C, 0x02:
                return 0, struct.pack("<BHHHHIIB", 0xDC, 285, 4, 400, 260, 1_700_000_000, 1000, 0x40)
        return 0xC1, b""

    def piece(self, reservation, number, at, wanted):
        if number >= len(self.records):
            return 0xCB, b""
        if at and reservation != self.reservation or "shared" in self.faults and at and self.asked % 17 == 0:
            self.reservation += 1
            return 0xC5, b""
        following = number + 1 if number + 1 < len(self.records) else 0xFFFF
        part = bytes(self.records[number][at:])[:wanted]
        if len(part) > 16 and "pieces" in self.faults:
            return 0xCA, b""
        return 0, struct.pack("<H", following) + (part[:16] if "cuts" in self.faults else part)

    def event(self, number):
        if number == 0 and "repeats" in self.faults:
            return 0, struct.pack("<H", 1) + self.event(1)[1][2:]
        number = {0: 1, 0xFFFF: len(self.events)}.get(number, number)
        if number > len(self.events):
            return 0xCB, b""
        kind, sensor, event, data = self.events[number - 1]
        if "forgets" in self.faults and number == len(self.events):
            self.faults.remove("forgets")
            return 0xCB, b""
        following = number + 1 if number < len(self.events) else 0xFFFF
        entry = struct.pack("<HBIBBBBBB", number, 2, 1_700_000_000 + number, 0x20, 0, 4, kind, sensor, event)
        return 0, struct.pack("<H", following) + entry + bytes(data)


def serve(port, file, faults):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", port))
        # Once the file is there, it can be asked.
        controller, count = Controller(faults, file), 0
        while True:
            datagram, console = server.recvfrom(2048)
            count += 1
            if "lossy" in faults and count % 8 == 0:
                continue
            for answer in controller.hear(datagram):
                count += 1
                if "lossy" not in faults or count % 8:
                    server.sendto(answer, console)


if __name__ == "__main__":
    serve(int(sys.argv[1]), Path(sys.argv[2]), set(sys.argv[3:]))
