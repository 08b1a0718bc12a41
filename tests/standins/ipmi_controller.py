"""Mock BMC that implements RMCP+ (IPMI 2.0), with the faults of real ones.

    ipmi_controller.py PORT FILE [FAULT…]

It has the sensors of ipmi_machine.py, plus features that ipmi_sim lacks: cipher suite 17, DCMI, a BMC key
and unusual sensors. FILE always holds the number of open sessions. The faults:

    only-3, only-17   rejects the other cipher suite; deaf-17 ignores requests for suite 17
    kg                requires the BMC key (Kg) "the key"
    old               supports only IPMI 1.5
    full              has no free session
    pieces            rejects SDR reads of more than 16 bytes; cuts truncates them silently
    shared            cancels the SDR reservation periodically, as another client would
    lossy             drops every eighth datagram, in either direction; twice duplicates each response
    busy              responds "node busy" to the first attempt of each request
    forged            sends a response with a bad signature before each real one
    stuck             never responds for one sensor
    dies              stops responding after 30 requests
    half              stops responding in the middle of the login
    young             has only three SEL entries; forgets hides the last entry on the first read,
                      repeats returns the first entry twice
"""

import ctypes
import hashlib
import hmac
import os
import socket
import struct
import sys
from pathlib import Path

from ipmi_machine import DISCRETE_SENSORS, EVENTS, THRESHOLD_SENSORS, discrete_sdr, full_sdr, threshold_sdr

CRYPTO = ctypes.CDLL("libcrypto.so.3")
ACCOUNTS = {b"admin": (b"adminpw", 4), b"monitor": (b"monpw", 2)}
KG = b"the key"
GUID = bytes.fromhex("a123456789abcdefa123456789abcdef")
# By cipher suite: hash function, length of the integrity check value, algorithm numbers.
SUITES = {3: (hashlib.sha1, 12, (1, 1, 1)), 17: (hashlib.sha256, 16, (3, 4, 1))}
RMCP = bytes([6, 0, 0xFF, 7])
STUCK_SENSOR = 5


def aes(key, iv, text, encrypt):
    """AES-128-CBC through the system's libcrypto."""
    schedule, out = ctypes.create_string_buffer(256), ctypes.create_string_buffer(len(text))
    prepare = CRYPTO.AES_set_encrypt_key if encrypt else CRYPTO.AES_set_decrypt_key
    prepare(key, 128, schedule)
    CRYPTO.AES_cbc_encrypt(text, out, ctypes.c_size_t(len(text)), schedule, ctypes.create_string_buffer(iv, 16), int(encrypt))
    return out.raw


def checksum(part):
    return bytes([-sum(part) & 0xFF])


class Session:
    """The IDs, keys and sequence number of an RMCP+ session."""

    def __init__(self, number, console, suite):
        self.number, self.console, self.suite = number, console, suite
        self.bmc_random, self.is_open, self.sequence = os.urandom(16), False, 0

    def mac(self, key, text):
        return hmac.new(key, text, SUITES[self.suite][0]).digest()

    def derive_keys(self, sik):
        integrity_key, encryption_key = (self.mac(sik, bytes([constant] * 20)) for constant in (1, 2))
        self.integrity_key, self.encryption_key = integrity_key, encryption_key[:16]

    def encrypt_and_sign(self, message):
        iv, padding = os.urandom(16), 15 - len(message) % 16
        payload = iv + aes(self.encryption_key, iv, message + bytes(range(1, padding + 1)) + bytes([padding]), True)
        self.sequence += 1
        packet = struct.pack("<BBIIH", 6, 0xC0, self.console, self.sequence, len(payload)) + payload
        padding = -(len(packet) + 2) % 4
        packet += b"\xff" * padding + bytes([padding, 7])
        return RMCP + packet + self.mac(self.integrity_key, packet)[: SUITES[self.suite][1]]

    def verify_and_decrypt(self, packet, payload):
        end = len(packet) - SUITES[self.suite][1]
        if self.mac(self.integrity_key, packet[:end])[: SUITES[self.suite][1]] != packet[end:]:
            return None
        message = aes(self.encryption_key, payload[:16], payload[16:], False)
        return message[: len(message) - message[-1] - 1]


def build_sensors():
    """Returns the SDRs, and each sensor's responses to Get Sensor Reading and Get Sensor Thresholds."""
    records, readings, thresholds = [], {}, {}
    for number, (name, kind, unit, m, exponent, raw, configured) in enumerate(THRESHOLD_SENSORS, 1):
        records.append(threshold_sdr(number, name, kind, unit, m, exponent, configured))
        # Lower non-critical, critical and non-recoverable thresholds, then the upper ones.
        order = [configured[i] for i in (5, 4, 3, 2, 1, 0)] if configured else [None] * 6
        crossed = [limit is not None and (raw <= limit if i < 3 else raw >= limit) for i, limit in enumerate(order)]
        readings[number] = [raw, 0xC0, 0xC0 | sum(1 << i for i, is_crossed in enumerate(crossed) if is_crossed)]
        thresholds[number] = [sum(1 << i for i, limit in enumerate(order) if limit is not None), *(limit or 0 for limit in order)]
    for number, (name, kind, states) in enumerate(DISCRETE_SENSORS, len(THRESHOLD_SENSORS) + 1):
        records.append(discrete_sdr(number, name, kind))
        readings[number] = [0, 0xC0, sum(1 << state for state in states), 0x80]
    first_extra = len(records) + 1
    # Unusual sensors: absent, reading unavailable, scanning disabled, non-linear, discrete with a reading in watts,
    # OEM.
    plain = [0xFF, 0x7F, 0xFF, 0x7F, 0, 0, 0, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0x07, 0, 0xFF, 0, 0xFF, 0, *[0] * 11]
    for i, name in enumerate(["Absent Temp", "Asleep Temp", "Disabled Temp"]):
        records.append(full_sdr(first_extra + i, 1, 1, plain, name))
    readings |= {first_extra + 1: [0, 0xE0, 0xC0], first_extra + 2: [0, 0x80, 0xC0]}
    records.append(full_sdr(first_extra + 3, 1, 1, [*plain[:9], 0x70, *plain[10:]], "Curved Temp"))
    readings[first_extra + 3] = [7, 0xC0, 0xC0]
    watts = [0xFF, 0, 0xFF, 0, 0x0F, 0, 0, 6, 0, 0, 5, *plain[11:]]
    records.append(full_sdr(first_extra + 4, 0x08, 0x6F, watts, "PSU3"))
    readings[first_extra + 4] = [22, 0xC0, 0x09, 0x80]
    records.append(full_sdr(first_extra + 5, 0xC5, 0x70, [0xFF, 0, 0xFF, 0, 0xFF, 0, 0xC0, *[0] * 26], "Vendor"))
    readings[first_extra + 5] = [0, 0xC0, 0x02, 0x80]
    # A compact record shared by two fans, and a FRU device locator record.
    body = [0x20, 0, first_extra + 6, 29, 1, 0x67, 0x40, 4, 0x0B, *[0xFF, 0] * 3, 0xC0, 0, 0, 0x02, 1, *[0] * 6, 0xC6, *b"Cooler"]
    records.append([0, 0, 0x51, 2, len(body), *body])
    readings |= {first_extra + 6: [0, 0xC0, 0x01, 0x80], first_extra + 7: [0, 0xC0, 0x02, 0x80]}
    records.insert(3, [0, 0, 0x51, 0x11, 13, *[0x20, 0, 0, 0, 0, 0x10, 0, 7, 1, 0, 0xC2], *b"MB"])
    for number, sdr in enumerate(records):
        sdr[0] = number
    return records, readings, thresholds


class Controller:
    """Handles the requests of all sessions."""

    def __init__(self, faults, file):
        self.faults, self.file = faults, file
        self.records, self.readings, self.thresholds = build_sensors()
        self.events = EVENTS[:3] if "young" in faults else EVENTS
        self.sessions, self.request_count, self.reservation, self.busy_requests = {}, 0, 0, set()
        self.write_session_count()

    def write_session_count(self):
        """Replaces the file atomically, so that a concurrent reader never finds it empty."""
        new = self.file.with_suffix(f".{os.getpid()}")
        new.write_text(f"{sum(session.is_open for session in self.sessions.values())}\n")
        new.replace(self.file)

    def handle_datagram(self, datagram):
        self.request_count += 1
        if "dies" in self.faults and self.request_count > 30:
            return []
        packet = datagram[4:]
        if packet[0] == 0:
            message = packet[10:]
            auth_types = 0x04 if "old" in self.faults else 0x84
            return [RMCP + bytes(9) + bytes([16]) + self.build_response(message, 0, bytes([1, auth_types, 0x04, 0x02, 0, 0, 0, 0]))]
        kind, (number, _, length) = packet[1] & 0x3F, struct.unpack_from("<IIH", packet, 2)
        payload = packet[12 : 12 + length]
        if kind:
            response = {0x10: self.open, 0x12: self.rakp1, 0x14: self.rakp3}[kind](payload)
            return [RMCP + struct.pack("<BBIIH", 6, kind + 1, 0, 0, len(response)) + response] if response else []
        session = self.sessions.get(number)
        message = session.verify_and_decrypt(packet, payload) if session and session.is_open else None
        if message is None:
            return []
        response = self.command(session, message)
        if response is None:
            return []
        signed = session.encrypt_and_sign(self.build_response(message, *response))
        self.write_session_count()
        if "forged" in self.faults:
            return [signed[:-1] + bytes([signed[-1] ^ 1]), signed]
        return [signed, signed] if "twice" in self.faults else [signed]

    def build_response(self, message, code, data=b""):
        """Builds the response to an IPMI message, with requester and responder swapped."""
        head = bytes([message[3], message[1] | 4])
        rest = bytes([message[0], message[4], message[5], code]) + bytes(data)
        return head + checksum(head) + rest + checksum(rest)

    def open(self, request):
        tag, console = request[0], struct.unpack_from("<I", request, 4)[0]
        algorithms = (request[12], request[20], request[28])
        suite = next((number for number, (_, _, numbers) in SUITES.items() if numbers == algorithms), None)
        if suite == 17 and "deaf-17" in self.faults:
            return None
        is_rejected = suite is None or suite == 17 and "only-3" in self.faults or suite == 3 and "only-17" in self.faults
        status = 0x11 if is_rejected else 0x01 if "full" in self.faults else 0
        if status:
            return bytes([tag, status, 0, 0]) + request[4:8]
        number = len(self.sessions) + 1
        self.sessions[number] = Session(number, console, suite)
        return bytes([tag, 0, 4, 0]) + request[4:8] + struct.pack("<I", number) + request[8:32]

    def rakp1(self, request):
        session = self.sessions[struct.unpack_from("<I", request, 4)[0]]
        name = request[28 : 28 + request[27]]
        console = struct.pack("<I", session.console)
        if "half" in self.faults:
            return None
        if name not in ACCOUNTS or request[24] & 0x0F > ACCOUNTS[name][1]:
            return bytes([request[0], 0x0A if name in ACCOUNTS else 0x0D, 0, 0]) + console
        session.key, session.console_random = ACCOUNTS[name][0], request[8:24]
        session.role_and_name = bytes([request[24], len(name)]) + name
        auth_code = session.mac(session.key, console + request[4:8] + session.console_random + session.bmc_random + GUID + session.role_and_name)
        return bytes([request[0], 0, 0, 0]) + console + session.bmc_random + GUID + auth_code

    def rakp3(self, request):
        number = struct.unpack_from("<I", request, 4)[0]
        session, console = self.sessions[number], struct.pack("<I", self.sessions[number].console)
        if request[1]:
            del self.sessions[number]
            self.write_session_count()
            return None
        if session.mac(session.key, session.bmc_random + console + session.role_and_name) != request[8:]:
            return bytes([request[0], 0x0F, 0, 0]) + console
        sik = session.mac(KG if "kg" in self.faults else session.key, session.console_random + session.bmc_random + session.role_and_name)
        session.derive_keys(sik)
        session.is_open = True
        self.write_session_count()
        auth_code = session.mac(sik, session.console_random + request[4:8] + GUID)[: SUITES[session.suite][1]]
        return bytes([request[0], 0, 0, 0]) + console + auth_code

    def command(self, session, message):
        netfn, number, data = message[1] >> 2, message[5], message[6:-1]
        if "busy" in self.faults and (netfn, number, data) not in self.busy_requests:
            self.busy_requests.add((netfn, number, data))
            return 0xC0, b""
        match netfn, number:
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
                return self.get_sdr(*struct.unpack("<HHBB", data))
            case 0x0A, 0x40:
                return 0, struct.pack("<BHHIIB", 0x51, len(self.events), 4000, 1_700_000_000, 0, 0x82)
            case 0x0A, 0x43:
                return self.get_sel_entry(struct.unpack_from("<H", data, 2)[0])
            case 0x04, 0x2D if "stuck" in self.faults and data[0] == STUCK_SENSOR:
                return None
            case 0x04, 0x2D:
                return (0, bytes(self.readings[data[0]])) if data[0] in self.readings else (0xCB, b"")
            case 0x04, 0x27 if data[0] in self.thresholds:
                return 0, bytes(self.thresholds[data[0]])
            case 0x04, 0x23:
                # Reading factors: M = 3, B = 10.
                return 0, bytes([data[1] + 1, 3, 0, 10, 0, 0, 0])
            case 0x2C, 0x01:
                return 0, bytes([0xDC, 1, 5, 2, 0, 1, 1])
            case 0x2C, 0x02:
                return 0, struct.pack("<BHHHHIIB", 0xDC, 285, 4, 400, 260, 1_700_000_000, 1000, 0x40)
        return 0xC1, b""

    def get_sdr(self, reservation, number, offset, length):
        if number >= len(self.records):
            return 0xCB, b""
        if offset and reservation != self.reservation or "shared" in self.faults and offset and self.request_count % 17 == 0:
            self.reservation += 1
            return 0xC5, b""
        next_id = number + 1 if number + 1 < len(self.records) else 0xFFFF
        part = bytes(self.records[number][offset:])[:length]
        if len(part) > 16 and "pieces" in self.faults:
            return 0xCA, b""
        return 0, struct.pack("<H", next_id) + (part[:16] if "cuts" in self.faults else part)

    def get_sel_entry(self, number):
        if number == 0 and "repeats" in self.faults:
            return 0, struct.pack("<H", 1) + self.get_sel_entry(1)[1][2:]
        number = {0: 1, 0xFFFF: len(self.events)}.get(number, number)
        if number > len(self.events):
            return 0xCB, b""
        kind, sensor, event, data = self.events[number - 1]
        if "forgets" in self.faults and number == len(self.events):
            self.faults.remove("forgets")
            return 0xCB, b""
        next_id = number + 1 if number < len(self.events) else 0xFFFF
        entry = struct.pack("<HBIBBBBBB", number, 2, 1_700_000_000 + number, 0x20, 0, 4, kind, sensor, event)
        return 0, struct.pack("<H", next_id) + entry + bytes(data)


def serve(port, file, faults):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
        server.bind(("127.0.0.1", port))
        # Bind first: tests take the existence of the file to mean that the server is ready.
        controller, count = Controller(faults, file), 0
        while True:
            datagram, console = server.recvfrom(2048)
            count += 1
            if "lossy" in faults and count % 8 == 0:
                continue
            for response in controller.handle_datagram(datagram):
                count += 1
                if "lossy" not in faults or count % 8:
                    server.sendto(response, console)


if __name__ == "__main__":
    serve(int(sys.argv[1]), Path(sys.argv[2]), set(sys.argv[3:]))
