"""Installs packages of conda-forge: forge.py FOLDER PACKAGE…"""

import asyncio
import os
import sys

from rattler import VirtualPackage, install, solve  # type: ignore[import-not-found]


async def main(prefix: str, packages: list[str]) -> None:
    records = await solve(["conda-forge"], packages, virtual_packages=VirtualPackage.detect())
    await install(records, target_prefix=prefix)


asyncio.run(main(sys.argv[1], sys.argv[2:]))
# rattler's threads may outlive the interpreter's shutdown and crash, so skip the shutdown.
sys.stderr.flush()
os._exit(0)
