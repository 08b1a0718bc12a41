"""Installs packages of conda-forge: forge.py FOLDER PACKAGE…"""

import asyncio
import os
import sys

from rattler import VirtualPackage, install, solve  # type: ignore[import-not-found]


async def main(folder: str, packages: list[str]) -> None:
    found = await solve(["conda-forge"], packages, virtual_packages=VirtualPackage.detect())
    await install(found, target_prefix=folder)


asyncio.run(main(sys.argv[1], sys.argv[2:]))
# Its threads may outlive Python's own end, and crash there.
sys.stderr.flush()
os._exit(0)
