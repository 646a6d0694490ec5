"""client.py TARGET...: probes each target until it is ended, and prints `TIME NAME 0|1 [BLOCK] [ERROR]` for each probe.

  write                 an API write through the load balancer, five times a second
  NAME=get:ADDRESS      a request to a Service, twice a second
  NAME=load:ADDRESS     the same, so often that three nodes send 20 requests a second
  NAME=ingress:ADDRESS  a request for host NAME to an ingress controller, twice a second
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
INTERVALS = {"write": 0.2, "get": 0.5, "ingress": 0.5, "load": 0.15, "put": 0.5}


def source_port(started: float) -> int:
    """A port that no probe of the same target has used for seven minutes.

    A probe that a node sends after its boot, before kube-proxy has written its rules, leaves an entry without a
    translation in the connection tracking table. For two minutes, a probe from the same port would follow that entry and
    be lost. The kernel does choose such ports, so these are outside its range.
    """
    return 61000 + int(started * 10) % 4500


async def request(address: Address, port: int, method: str, path: str, body: str = "", virtual_host: str = "") -> bool:
    host, target_port, tls = address
    connection = socket.socket()
    try:
        # The probes of other targets have the same port.
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        connection.setblocking(False)
        connection.bind(("", port))
        await asyncio.get_running_loop().sock_connect(connection, (host, target_port))
    except BaseException:
        connection.close()
        raise

    reader, writer = await asyncio.open_connection(sock=connection, ssl=tls, server_hostname=host if tls else None)
    try:
        headers = f"Content-Type: application/merge-patch+json\r\nContent-Length: {len(body)}"
        if virtual_host:
            headers += f"\r\nHost: {virtual_host}"
        writer.write(f"{method} {path} HTTP/1.0\r\n{headers}\r\n\r\n{body}".encode())
        return (await reader.read())[9:12] == b"200"
    finally:
        writer.close()


async def probe(name: str, kind: str, address: Address, started: float) -> None:
    port, block, cause = source_port(started), "", ""
    if kind == "write":
        sent = request(address, port, "PATCH", "/api/v1/namespaces/night/configmaps/probe", json.dumps({"data": {"at": str(started)}}))
    elif kind == "put":
        # No two nodes write the same block, and a node repeats one only after two hours.
        block = str(int(started * 2) % 16384 * 4 + int(socket.gethostname()[-1]))
        sent = request(address, port, "PUT", f"/{block}")
    elif kind == "ingress":
        # All applications have this address, so each probe needs a port of its own.
        sent = request(address, 0, "GET", "/hostname", virtual_host=name)
    else:
        sent = request(address, port, "GET", "/hostname")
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
            probes.create_task(probe(name, kind, address, time.time()))
            await asyncio.sleep(INTERVALS[kind])


async def main(targets: list[str]) -> None:
    print(f"{time.time():.2f} started", flush=True)
    await asyncio.gather(*map(repeat, targets))


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1:]))
