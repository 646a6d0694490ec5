"""client.py TARGET...: probes each target until it is ended, and prints `TIME NAME 0|1 [BLOCK] [ERROR]` for each probe.

  write                 an API write through the load balancer, five times a second
  NAME=get:ADDRESS      a request to a Service, twice a second
  NAME=load:ADDRESS     the same, so often that three nodes send 20 requests a second
  NAME=put:ADDRESS      a write of a new block to a volume's application, twice a second

A probe fails after one second. The first line is `TIME started`.
"""

import asyncio
import json
import os
import socket
import ssl
import sys
import time

from cluster import connect

Address = tuple[str, int, ssl.SSLContext | None]
INTERVALS = {"write": 0.2, "get": 0.5, "load": 0.15, "put": 0.5}


async def request(address: Address, method: str, path: str, body: str = "") -> bool:
    reader, writer = await asyncio.open_connection(address[0], address[1], ssl=address[2])
    try:
        headers = f"Content-Type: application/merge-patch+json\r\nContent-Length: {len(body)}"
        writer.write(f"{method} {path} HTTP/1.0\r\n{headers}\r\n\r\n{body}".encode())
        return (await reader.read())[9:12] == b"200"
    finally:
        writer.close()


async def probe(name: str, kind: str, address: Address) -> None:
    started, block, cause = time.time(), "", ""
    if kind == "write":
        sent = request(address, "PATCH", "/api/v1/namespaces/night/configmaps/probe", json.dumps({"data": {"at": str(started)}}))
    elif kind == "put":
        # No two nodes write the same block, and a node repeats one only after two hours.
        block = str(int(started * 2) % 16384 * 4 + int(socket.gethostname()[-1]))
        sent = request(address, "PUT", f"/{block}")
    else:
        sent = request(address, "GET", "/hostname")
    try:
        passed = await asyncio.wait_for(sent, 1)
    except (OSError, TimeoutError) as error:
        passed, cause = False, type(error).__name__
    sys.stdout.write(f"{started:.2f} {name} {passed:d} {block} {cause}\n")
    sys.stdout.flush()


async def repeat(target: str) -> None:
    name, _, rest = target.partition("=")
    kind, _, host = (rest or name).partition(":")
    address: Address = connect(os.environ["KUBECONFIG"]) if kind == "write" else (host, 80, None)
    async with asyncio.TaskGroup() as probes:
        while True:
            probes.create_task(probe(name, kind, address))
            await asyncio.sleep(INTERVALS[kind])


async def main(targets: list[str]) -> None:
    print(f"{time.time():.2f} started", flush=True)
    await asyncio.gather(*map(repeat, targets))


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1:]))
