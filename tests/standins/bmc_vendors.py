"""Redfish BMCs that can be switched, and misbehave as their vendors' do: bmc_vendors.py PREFIX VENDOR=ADDRESS…

Each listens on port 443 with PREFIX.pem and PREFIX.key. GET /state says whether its machine is on, from what it has
booted, how many requests have tried to change something, how often its power was cut, and its images and boot settings.
"""

import json
import re
import ssl
import sys
import threading
import time

import http_stub

SYSTEM, MANAGER = "/redfish/v1/Systems/1", "/redfish/v1/Managers/bmc"
IMPORT, TASK = f"{MANAGER}/Import", "/redfish/v1/Tasks/1"
FIRMWARE = {"idrac8": "2.86.86.86", "idrac10": "1.20.25.00"}
MAKERS = {"idrac8": "Dell Inc.", "idrac9": "Dell Inc.", "idrac10": "Dell Inc.", "x11": "Supermicro", "x12": "Supermicro", "ilo": "HPE", "lenovo": "Lenovo"}
OLD_IMAGE = "http://files.lan/old.iso"


def link(path):
    return {"@odata.id": path}


def collection(paths):
    return {"Members": [link(path) for path in paths]}


class RefusalError(Exception):
    def __init__(self, status, message):
        super().__init__(status, {"error": {"@Message.ExtendedInfo": [{"MessageId": message}]}})


class Machine:
    def __init__(self, vendor, number):
        self.vendor, self.uuid, self.writes, self.seen = vendor, f"4c4c4544-0042-3510-8052-{number:012x}", 0, set()
        self.is_on, self.settles_at, self.booted = False, 0.0, None
        self.boot = {"BootSourceOverrideTarget": "None", "BootSourceOverrideEnabled": "Disabled", "BootSourceOverrideMode": "Legacy"}
        if vendor == "unrepeated":
            self.boot["BootSourceOverrideEnabled"] = "Once"
        self.attributes = {"ServerBoot.1.FirstBootDevice": "Normal"}
        self.cuts, self.is_drive_busy = 0, False
        # The states that the task shows, one for each request.
        self.task = []
        self.media_path = f"{SYSTEM if vendor in ('idrac10', 'standard') else MANAGER}/VirtualMedia"
        # The image, and the time until which it shows as inserted.
        self.slots = {"2": (None, 0.0), "1": (OLD_IMAGE, 1e12), "floppy": (None, 0.0)}

    def is_first(self, event):
        is_first = event not in self.seen
        self.seen.add(event)
        return is_first

    def system(self):
        state = ("On" if self.is_on else "Off") if time.time() > self.settles_at else ("PoweringOn" if self.is_on else "PoweringOff")
        targets = {"BootSourceOverrideTarget@Redfish.AllowableValues": ["Cd", "UsbCd"]}
        system = {"UUID": self.uuid, "Manufacturer": MAKERS.get(self.vendor, "Other"), "PowerState": state, "Boot": self.boot | targets}
        system |= {"Links": {"ManagedBy": [link(MANAGER)]}, "Actions": {"#ComputerSystem.Reset": {"target": f"{SYSTEM}/Reset"}}}
        if self.vendor == "irmc":
            system["Links"] = {"Managers": [link(MANAGER)]}
        if self.vendor in ("dgx", "off-only"):
            system["Actions"]["#ComputerSystem.Reset"]["@Redfish.ActionInfo"] = f"{SYSTEM}/ResetInfo"
        if self.vendor in ("ami", "split"):
            system["@Redfish.Settings"] = {"SettingsObject": link(f"{SYSTEM}/SD")}
        if self.vendor == "placeholder":
            system["UUID"] = "03000200-0400-0500-0006-000700080009"
        return system | ({"VirtualMedia": link(self.media_path)} if self.media_path.startswith(SYSTEM) else {})

    def slot(self, name):
        image, until = self.slots[name]
        actions = {f"#VirtualMedia.{verb}": {"target": f"{self.media_path}/{name}/{verb}"} for verb in ("InsertMedia", "EjectMedia")}
        slot = {"MediaType" if self.vendor == "irmc" else "MediaTypes": ["Floppy" if name == "floppy" else "CD"], "Inserted": time.time() < until}
        return slot | {"Image": image if slot["Inserted"] or self.vendor == "x12" else None, "Actions": {} if self.vendor == "lenovo" else actions}

    def manager(self):
        manager = {"Id": "bmc", "FirmwareVersion": FIRMWARE.get(self.vendor, "7.00.00.00"), "VirtualMedia": link(self.media_path)}
        if self.vendor == "idrac8":
            manager |= {"Model": "13G Monolithic", "Actions": {"Oem": {"OemManager.v1_0_0#OemManager.ImportSystemConfiguration": {"target": IMPORT}}}}
        return manager

    def poll_task(self):
        state = self.task.pop(0) if len(self.task) > 1 else self.task[0]
        if state is None:
            raise RefusalError(404, "ResourceMissingAtURI")
        if state == "Completed" and self.vendor == "idrac8":
            self.attributes["ServerBoot.1.FirstBootDevice"] = self.imported_device
        return {"TaskState": state, "Messages": [{"Message": "The share has no such file."}] if state == "Exception" else []}

    def get(self, path):
        if path == TASK:
            return self.poll_task()
        neighbour = "/redfish/v1/Systems/0"
        images = {name: image for name, (image, until) in self.slots.items() if time.time() < until}
        settings = {"images": images, "boot": self.boot, "attributes": self.attributes}
        resources = {
            "/state": {"is_on": self.is_on, "booted": self.booted, "writes": self.writes, "cuts": self.cuts, "settings": settings},
            "/redfish/v1": {"Systems": link("/redfish/v1/Systems")},
            "/redfish/v1/Systems": collection([neighbour, SYSTEM] if self.vendor == "blades" else [SYSTEM]),
            neighbour: {"UUID": self.uuid.replace("4c4c", "5d5d"), "PowerState": "On"},
            SYSTEM: self.system(),
            f"{SYSTEM}/SD": {"Boot": {"BootSourceOverrideTarget": self.boot["BootSourceOverrideTarget"]} if self.vendor == "split" else self.boot},
            f"{SYSTEM}/ResetInfo": {"Parameters": [{"Name": "ResetType", "AllowableValues": ["ForceOff"] + ["ForceOn"] * (self.vendor == "dgx")}]},
            MANAGER: self.manager(),
            **({} if self.vendor == "idrac8" else {f"{MANAGER}/Attributes": {"Attributes": self.attributes}}),
            self.media_path: collection(f"{self.media_path}/{name}" for name in self.slots),
            **{f"{self.media_path}/{name}": self.slot(name) for name in self.slots},
        }
        if path not in resources:
            raise RefusalError(404, "ResourceMissingAtURI")
        return resources[path] | link(path)

    def reset(self, kind):
        if self.vendor == "idrac10" and kind == "On" and self.is_first("on"):
            raise RefusalError(409, "Conflict")
        if self.vendor == "dgx" and kind == "On":
            raise RefusalError(400, "ActionParameterValueNotInList")
        if self.vendor == "weak-supply" and kind == "On" and self.cuts and self.is_first("on"):
            raise RefusalError(400, "PowerBudgetExceeded")
        if self.vendor == "stuck":
            return
        self.is_on, self.settles_at, self.booted = kind != "ForceOff", time.time() + 1.5 * (self.vendor == "ilo"), None
        self.cuts += not self.is_on
        if self.vendor == "volatile" and not self.is_on:
            self.slots = dict.fromkeys(self.slots, (None, 0.0))
            self.boot["BootSourceOverrideEnabled"] = "Disabled"
        if self.is_on:
            wanted = "UsbCd" if self.vendor in ("x11", "x12") else "Cd"
            is_chosen = list(self.boot.values()) == [wanted, "Once", "UEFI"]
            if self.vendor in FIRMWARE:
                is_chosen = self.attributes["ServerBoot.1.FirstBootDevice"] == "VCD-DVD"
            images = [self.slot(name)["Image"] for name in (["1"] if self.vendor == "idrac10" else ["1", "2"]) if self.slot(name)["Inserted"]]
            self.booted = images[0] if is_chosen and images else "disk"
            self.attributes["ServerBoot.1.FirstBootDevice"] = "Normal"
            if self.vendor != "unrepeated":
                self.boot["BootSourceOverrideEnabled"] = "Disabled"

    def insert(self, name, body):
        """Returns whether a task has the result."""
        is_new, was_busy, self.is_drive_busy = body["Image"] != OLD_IMAGE, self.is_drive_busy, False
        refusals = [
            (was_busy, 500, "GeneralError"),
            (self.vendor == "cisco" and name == "1", 400, "GeneralError"),
            (self.vendor == "dgx" and "UserName" not in body, 400, "ActionParameterMissing UserName"),
            (self.slot(name)["Inserted"], 400, "ResourceInUse"),
            (self.vendor == "unlicensed" and is_new, 400, "LicenseKeyRequired"),
            (self.vendor == "openbmc" and name == "1", 405, "OperationNotAllowed"),
            (self.vendor == "x11" and len(body) > 1, 400, "ActionParameterUnknown"),
            (self.vendor == "lenovo" and body.get("Inserted") is not True, 400, "PropertyMissing"),
            (self.vendor == "idrac9" and self.is_first("insert"), 500, "IDRAC.2.9.SYS518"),
            *((self.vendor == "ami" and key not in body, 400, f"ActionParameterMissing {key}") for key in ("TransferProtocolType", "TransferMethod")),
        ]
        for applies, status, message in refusals:
            if applies:
                raise RefusalError(status, message)
        if self.vendor == "failed-task" and is_new:
            self.task = ["Running", "Exception"]
            return True
        if self.vendor != "unattached" or not is_new:
            self.slots[name] = body["Image"], 1e12
        return False

    def eject(self, name):
        self.slots[name] = self.slots[name][0], time.time() + 1.5 * self.vendor.startswith("idrac")
        self.is_drive_busy = self.vendor == "idrac8"
        if self.vendor == "cisco":
            raise RefusalError(409, "NoImageAttached")

    def start_import(self, body):
        if body["ShareParameters"]["Target"] != "ALL" or "> " in body["ImportBuffer"]:
            raise RefusalError(400, "PropertyValueTypeError")
        if self.is_first("import"):
            raise RefusalError(400, "IDRAC.1.6.RAC0679")
        self.imported_device = re.search(r'"ServerBoot.1#FirstBootDevice">(.*?)<', body["ImportBuffer"])[1]
        self.task = [None, "Running", "Completed"]

    def set_boot(self, path, boot, etag):
        refusals = [
            (etag != {"standard": 'W/"1"', "ami": '"1"', "x12": None}.get(self.vendor, etag), 412, "PreconditionFailed"),
            (self.vendor == "ilo" and (self.is_on or self.is_first("boot")), 400, "iLO.2.15.InvalidOperationForSystemState"),
            (self.vendor == "ami" and (path == SYSTEM or len(boot) < 3), 400, "PropertyNotWritable"),
            (self.vendor == "split" and any((name == "BootSourceOverrideTarget") == (path == SYSTEM) for name in boot), 400, "PropertyNotWritable"),
            (self.vendor == "unrepeated" and boot.get("BootSourceOverrideEnabled") == self.boot["BootSourceOverrideEnabled"], 400, "PropertyValueNotInList"),
        ]
        for applies, status, message in refusals:
            if applies:
                raise RefusalError(status, message)
        if self.vendor != "forgetful":
            self.boot |= boot

    def change(self, path, body, etag):
        """Returns whether a task has the result."""
        self.writes += 1
        name = path.removeprefix(f"{self.media_path}/").split("/")[0]
        if path == f"{SYSTEM}/Reset":
            self.reset(body["ResetType"])
        elif name in self.slots and body.get("Image"):
            return self.insert(name, body)
        elif name in self.slots:
            self.eject(name)
        elif path == IMPORT:
            self.start_import(body)
            return True
        elif "Attributes" in body:
            self.attributes |= body["Attributes"]
        else:
            self.set_boot(path, body["Boot"], etag)
        return False


def serve(machine, address, context):
    class Handler(http_stub.Handler):
        def handle_request(self):
            body, path = self.read_body(), self.path.rstrip("/")
            try:
                if self.command == "GET":
                    self.respond(200, machine.get(path), {"ETag": 'W/"1"'})
                elif machine.change(path, json.loads(body or "{}"), self.headers.get("If-Match")):
                    self.respond(202, b"", {"Location": TASK})
                else:
                    self.respond(204)
            except RefusalError as refusal:
                self.respond(*refusal.args)

    threading.Thread(target=http_stub.Server(443, Handler, context, address).serve_forever).start()


tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain(f"{sys.argv[1]}.pem", f"{sys.argv[1]}.key")
for index, argument in enumerate(sys.argv[2:], 1):
    kind, _, host = argument.partition("=")
    serve(Machine(kind, index), host, tls)
