"""commits.py NAME=ADDRESS[:PORT]...: inserts rows into each PostgreSQL database until it is ended.

Twice a second, `NAME.open` commits on a connection that stays open, and `NAME.new` on a new one. Each attempt prints
`TIME NAME.CLIENT 0|1 ROW [ERROR]` when it ends. The server must trust user `app`. While the node has the
file /run/no-open-connections, no connection stays open.
"""

import asyncio
import os
import socket
import struct
import sys
import time

INTERVAL_SECONDS = 0.5
TIMEOUT_SECONDS = 2
PROTOCOL_VERSION = 3 << 16


class ServerError(Exception):
    """The server answered with an ErrorResponse."""


class Connection:
    """The simple query protocol of PostgreSQL. It connects when needed, and closes after a failure."""

    def __init__(self, address: str) -> None:
        self.host, _, port = address.partition(":")
        self.port = int(port or 5432)
        self.streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def exchange(self, kind: bytes, body: bytes) -> None:
        """Sends a message and waits for ReadyForQuery, which follows the commit."""
        assert self.streams
        reader, writer = self.streams
        writer.write(kind + struct.pack("!I", len(body) + 4) + body)
        while kind != b"Z":
            kind, length = struct.unpack("!cI", await reader.readexactly(5))
            body = await reader.readexactly(length - 4)
            if kind == b"E":
                raise ServerError(*(field[1:].decode() for field in body.split(b"\0") if field.startswith(b"M")))

    async def insert(self, row: str) -> None:
        if not self.streams:
            self.streams = await asyncio.open_connection(self.host, self.port)
            await self.exchange(b"", struct.pack("!I", PROTOCOL_VERSION) + b"user\0app\0database\0app\0\0")
        await self.exchange(b"Q", f"insert into commits values ('{row}')\0".encode())

    def close(self) -> None:
        if self.streams:
            self.streams[1].close()
        self.streams = None


async def commit(client: str, connection: Connection) -> None:
    row = f"{socket.gethostname()}-{time.time_ns()}"
    try:
        await asyncio.wait_for(connection.insert(row), TIMEOUT_SECONDS)
        result = f"1 {row}"
    except (OSError, EOFError, TimeoutError, ServerError) as error:
        connection.close()
        result = f"0 {row} {error!r}"
    sys.stdout.write(f"{time.time():.2f} {client} {result}\n")
    sys.stdout.flush()


async def keep_open(name: str, address: str) -> None:
    connection = Connection(address)
    while True:
        if os.path.exists("/run/no-open-connections"):
            connection.close()
        else:
            await commit(f"{name}.open", connection)
        await asyncio.sleep(INTERVAL_SECONDS)


async def connect_once(name: str, address: str) -> None:
    connection = Connection(address)
    await commit(f"{name}.new", connection)
    connection.close()


async def main(targets: dict[str, str]) -> None:
    async with asyncio.TaskGroup() as clients:
        for name, address in targets.items():
            clients.create_task(keep_open(name, address))
        while True:
            for name, address in targets.items():
                clients.create_task(connect_once(name, address))
            await asyncio.sleep(INTERVAL_SECONDS)


if __name__ == "__main__":
    asyncio.run(main(dict(target.split("=") for target in sys.argv[1:])))
