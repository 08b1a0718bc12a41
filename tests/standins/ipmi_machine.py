"""Writes the configuration of ipmi_sim (OpenIPMI) for a server with sensors of every type.

    ipmi_machine.py FOLDER PORT [TEMPERATURES]

Writes lan.conf and machine.emu to FOLDER. TEMPERATURES adds that many temperature sensors, to simulate a large server.
"""

import sys
from pathlib import Path

LAN = """name "machine"
set_working_mc 0x20
  startlan 1
    addr 127.0.0.1 {port}
    priv_limit admin
    allowed_auths_callback none md2 md5 straight
    allowed_auths_user none md2 md5 straight
    allowed_auths_operator none md2 md5 straight
    allowed_auths_admin none md2 md5 straight
    guid a123456789abcdefa123456789abcdef
  endlan
  user 1 false "" "" user 10 none md2 md5 straight
  user 2 true "admin" "adminpw" admin 10 none md2 md5 straight
  user 3 true "monitor" "monpw" user 10 none md2 md5 straight
"""

# Name, sensor type, unit, M, result exponent, raw value, and the raw thresholds from the highest down.
THRESHOLD_SENSORS = [
    ("Inlet Temp", 1, 1, 1, 0, 23, (47, 42, 38, None, 3, 5)),
    ("CPU1 Temp", 1, 1, 1, 0, 96, (100, 95, 90, None, None, None)),
    ("Fan 1", 4, 18, 120, 0, 47, (None, None, None, None, 3, 5)),
    ("Fan 2", 4, 18, 120, 0, 2, (None, None, None, None, 3, 5)),
    ("P12V", 2, 4, 6, -2, 201, (None, 220, 210, None, 180, 190)),
    ("Power Meter", 3, 6, 4, 0, 70, ()),
    ("PSU1 Current", 3, 5, 4, -2, 42, ()),
]
# Name, sensor type, asserted states.
DISCRETE_SENSORS = [
    ("PSU1 Status", 0x08, (0,)),
    ("PSU2 Status", 0x08, (0, 3)),
    ("Intrusion", 0x05, ()),
    ("Drive 1", 0x0D, (0,)),
    ("Drive 2", 0x0D, ()),
]
# Name and owner address of a sensor on a satellite controller.
SATELLITE_SENSOR = ("Riser Temp", 0x30)
# Sensor type, number, event type with its direction, data.
EVENTS = [
    (0x01, 1, 0x01, (0x59, 48, 42)),
    (0x01, 1, 0x81, (0x59, 41, 42)),
    (0x08, 9, 0x6F, (0xA3, 0xFF, 0xFF)),
    (0x0C, 0x60, 0x6F, (0x00, 0xFF, 0x04)),
    (0x05, 10, 0x6F, (0x00, 0xFF, 0xFF)),
]
# The mask bit of each threshold, in the order of THRESHOLD_SENSORS.
THRESHOLD_BITS = (5, 4, 3, 2, 1, 0)


def hex_bytes(values):
    return " ".join(f"{value & 0xFF:#04x}" for value in values)


def full_sdr(number, kind, event_type, fields, name, owner=0x20):
    """A full sensor record (43.1 of the specification)."""
    capabilities = 0x68 if event_type == 1 else 0x40
    body = [owner, 0, number, 7, number, 0x7F, capabilities, kind, event_type, *fields, 0xC0 | len(name), *name.encode()]
    return [number, 0, 0x51, 0x01, len(body), *body]


def threshold_sdr(number, name, kind, unit, m, exponent, thresholds):
    mask = sum(1 << bit for bit, limit in zip(THRESHOLD_BITS, thresholds) if limit is not None)
    factors = [0, unit, 0, 0, m, 0, 0, 0, 0, (exponent & 0x0F) << 4]
    raw = [limit or 0 for limit in thresholds] or [0] * 6
    fields = [0xFF, 0x7F, 0xFF, 0x7F, mask, mask, *factors, 0x07, 0, 0xFF, 0, 0xFF, 0, *raw, 2, 2, 0, 0, 0]
    return full_sdr(number, kind, 1, fields, name)


def discrete_sdr(number, name, kind):
    return full_sdr(number, kind, 0x6F, [0xFF, 0, 0xFF, 0, 0xFF, 0, 0xC0, *[0] * 26], name)


def threshold_commands(number, name, kind, unit, m, exponent, thresholds):
    lines = [f"sensor_add 0x20 0 {number} {kind} 0x01"]
    if thresholds:
        raw = [limit or 0 for limit in thresholds]
        enabled = "".join("0" if limit is None else "1" for limit in thresholds)
        lines.append(f"sensor_set_threshold 0x20 0 {number} settable {enabled} {' '.join(map(str, raw))}")
    event_masks = " ".join(["000111111111111"] * 4)
    lines.append(f"sensor_set_event_support 0x20 0 {number} enable scanning per-state {event_masks}")
    return [*lines, f"main_sdr_add 0x20 {hex_bytes(threshold_sdr(number, name, kind, unit, m, exponent, thresholds))}"]


def satellite_commands(number, name, owner):
    fields = [0xFF, 0x7F, 0xFF, 0x7F, 0, 0, 0, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0x07, 0, 0xFF, 0, 0xFF, 0, *[0] * 11]
    return [
        f"mc_add {owner} 0 no-device-sdrs 0 9 8 0 0x1291 0xf02",
        f"sensor_add {owner} 0 {number} 1 0x01",
        f"sensor_set_event_support {owner} 0 {number} enable scanning per-state {' '.join(['000111111111111'] * 4)}",
        f"sensor_set_value {owner} 0 {number} 31 0",
        f"mc_enable {owner}",
        f"main_sdr_add 0x20 {hex_bytes(full_sdr(number, 1, 1, fields, name, owner))}",
    ]


def discrete_commands(number, name, kind, asserted):
    event_masks = " ".join(["000000001111111"] * 4)
    lines = [
        f"sensor_add 0x20 0 {number} {kind} 0x6f",
        f"sensor_set_event_support 0x20 0 {number} enable scanning per-state {event_masks}",
        *(f"sensor_set_bit 0x20 0 {number} {bit} 1 0" for bit in asserted),
    ]
    return [*lines, f"main_sdr_add 0x20 {hex_bytes(discrete_sdr(number, name, kind))}"]


def emulator_script(extra_temperatures):
    lines = [
        "mc_setbmc 0x20",
        "mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02",
        "sel_enable 0x20 1000 0x0a",
        "sensor_add 0x20 0 0 35 0x6f event-only",
    ]
    sensors = list(enumerate(THRESHOLD_SENSORS, 1))
    first = len(THRESHOLD_SENSORS) + len(DISCRETE_SENSORS) + 1
    sensors += [(first + i, (f"Temp {i}", 1, 1, 1, 0, 20 + i % 20, (90, 80, 70, None, None, None))) for i in range(extra_temperatures)]
    for number, (name, kind, unit, m, exponent, _, thresholds) in sensors:
        lines += threshold_commands(number, name, kind, unit, m, exponent, thresholds)
    for number, (name, kind, asserted) in enumerate(DISCRETE_SENSORS, len(THRESHOLD_SENSORS) + 1):
        lines += discrete_commands(number, name, kind, asserted)
    lines += satellite_commands(0xF0, *SATELLITE_SENSOR)
    for kind, number, event, data in EVENTS:
        lines.append(f"sel_add 0x20 0x02 0 0 0 0x60 0x20 0x00 0x04 {hex_bytes([kind, number, event, *data])}")
    # Set values last: ipmi_sim does not compare a value with thresholds that are set after it.
    lines += [f"sensor_set_value 0x20 0 {number} {sensor[5]} 0" for number, sensor in sensors]
    return "\n".join([*lines, "mc_enable 0x20", ""])


if __name__ == "__main__":
    directory, port = Path(sys.argv[1]), sys.argv[2]
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "lan.conf").write_text(LAN.format(port=port))
    (directory / "machine.emu").write_text(emulator_script(int(sys.argv[3]) if len(sys.argv) > 3 else 0))
