"""throttle.py ADDRESS PORT UPSTREAM_PORT BYTES_PER_SECOND: forwards to a port on loopback, and slows each response."""

import asyncio
import contextlib
import sys

CHUNK_BYTES = 16384


async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, rate: float) -> None:
    with contextlib.closing(writer), contextlib.suppress(OSError):
        while chunk := await reader.read(CHUNK_BYTES):
            writer.write(chunk)
            await writer.drain()
            await asyncio.sleep(len(chunk) / rate)


async def main(address: str, port: str, upstream_port: str, rate: str) -> None:
    async def forward(requests: asyncio.StreamReader, client: asyncio.StreamWriter) -> None:
        responses, upstream = await asyncio.open_connection("127.0.0.1", int(upstream_port))
        await asyncio.gather(copy(requests, upstream, float("inf")), copy(responses, client, float(rate)))

    server = await asyncio.start_server(forward, address, int(port))
    await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
