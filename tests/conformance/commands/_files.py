"""The base of plug-ins that edit manifests in a Git checkout."""

import shutil
from abc import abstractmethod
from types import MappingProxyType

import yaml

from conformance import ChangeCommand

MAC = "ENC[AES256_GCM,data:bWFj,iv:aXY=,tag:dGFn,type:str]"
SOPS_METADATA = f'sops:\n  lastmodified: "2026-03-01T10:00:00Z"\n  mac: {MAC}\n  encrypted_regex: ^data$\n  version: 3.10.2\n'


class ManifestCommand(ChangeCommand):
    verbs = ("plan", "apply")
    exempt = MappingProxyType({"undo_target": "there is no undo: Git restores the files"})

    @property
    def directory(self):
        return self.work / "deploy"

    @abstractmethod
    def clean_files(self):
        """Returns the manifests, by name."""

    def reset(self):
        shutil.rmtree(self.directory, ignore_errors=True)
        self.directory.mkdir()
        for name, text in self.clean_files().items():
            (self.directory / name).write_text(text)

    def text(self, name):
        return (self.directory / name).read_text()

    def load(self, name):
        return list(yaml.safe_load_all(self.text(name)))

    def replace(self, name, old, new):
        (self.directory / name).write_text(self.text(name).replace(old, new, 1))

    def apply_as_other_owner(self, document):
        """The files belong to SOPS."""
        for name in self.clean_files():
            (self.directory / name).write_text(self.text(name) + SOPS_METADATA)
