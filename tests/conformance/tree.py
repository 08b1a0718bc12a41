"""The base of plug-ins whose target is a directory tree, given with `--root`."""

import json
import os
import shutil
import stat
from abc import abstractmethod
from collections.abc import Mapping
from pathlib import Path

from .change import ChangeCommand, Document

JOURNALS = "var/lib/bareplane"


def read_tree(root: Path) -> dict[str, str]:
    """Returns mode, owner and content of each file and link below `root`, except the journals."""
    state = {}
    for path in sorted(root.rglob("*")):
        info = path.lstat()
        if path.is_relative_to(root / JOURNALS) or stat.S_ISDIR(info.st_mode):
            continue
        content = f"-> {os.readlink(path)}" if path.is_symlink() else path.read_bytes().decode(errors="surrogateescape")
        state[f"/{path.relative_to(root)}"] = f"{stat.S_IMODE(info.st_mode):o} {info.st_uid}:{info.st_gid} {content}"
    return state


class TreeCommand(ChangeCommand):
    """The tree is `self.root`, and its host is cp1. Leave `--host` out of undo, so that it identifies the host itself."""

    @property
    def root(self) -> Path:
        return self.work / "root"

    @abstractmethod
    def clean_files(self) -> Mapping[str, str]:
        """Returns the files of a clean target, by absolute path."""

    def write(self, path: str, content: str, mode: int | None = None) -> None:
        file = self.root / path.lstrip("/")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(content)
        if mode is not None:
            file.chmod(mode)

    def read(self, path: str) -> str:
        return (self.root / path.lstrip("/")).read_text()

    def reset(self) -> None:
        shutil.rmtree(self.root, ignore_errors=True)
        for path, content in {"/etc/hostname": "cp1\n", "/etc/machine-id": "1" * 32 + "\n", **self.clean_files()}.items():
            self.write(path, content)

    def switch_to_copy(self, document: Document) -> None:
        """A clone of the disk, journals included, that has booted as another machine."""
        self.write("/etc/machine-id", "2" * 32 + "\n")

    def downgrade_journal(self) -> None:
        for path in (self.root / JOURNALS).rglob("journal.json"):
            journal = json.loads(path.read_text())
            del journal["host"]
            path.write_text(json.dumps(journal))
