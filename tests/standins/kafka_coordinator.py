"""A proxy for one Kafka broker, which delays requests to the group coordinator.

    kafka_coordinator.py PORT BROKER_PORT DIR

The broker must advertise PORT. A request waits while DIR has a file of its name, which is then printed.
"""

import asyncio
import contextlib
import sys
from pathlib import Path

# By API key, which is the first field of a request.
REQUEST_NAMES = {12: "Heartbeat", 28: "TxnOffsetCommit"}


async def forward(source: asyncio.StreamReader, target: asyncio.StreamWriter, outage: Path | None) -> None:
    with contextlib.closing(target), contextlib.suppress(asyncio.IncompleteReadError, ConnectionError):
        while True:
            size = await source.readexactly(4)
            message = await source.readexactly(int.from_bytes(size))
            name = REQUEST_NAMES.get(int.from_bytes(message[:2]))
            if outage and name and (outage / name).exists():
                print(name, flush=True)
                while (outage / name).exists():
                    await asyncio.sleep(0.1)
            target.write(size + message)
            await target.drain()


async def serve(port: int, broker_port: int, outage: Path) -> None:
    async def connect(from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
        from_broker, to_broker = await asyncio.open_connection("127.0.0.1", broker_port)
        await asyncio.gather(forward(from_client, to_broker, outage), forward(from_broker, to_client, None))

    server = await asyncio.start_server(connect, "127.0.0.1", port)
    await server.serve_forever()


asyncio.run(serve(int(sys.argv[1]), int(sys.argv[2]), Path(sys.argv[3])))
