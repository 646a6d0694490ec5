"""Watches objects, and prints a line of JSON for each change of their description."""

import http.client
import json
import os
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

from cluster import connect

Object = dict[str, Any]
Describe = Callable[[Object], Object]
HOST, PORT, TLS = connect(os.environ["KUBECONFIG"])


def is_true(status: Object, condition: str) -> bool:
    return any(item["type"] == condition and item["status"] == "True" for item in status.get("conditions") or [])


def by_parts(describe: Callable[[Object, Object], Object]) -> Describe:
    return lambda item: describe(item.get("spec", {}), item.get("status", {}))


def node(spec: Object, status: Object) -> Object:
    return {"ready": is_true(status, "Ready"), "cordoned": spec.get("unschedulable", False), "boot": status["nodeInfo"]["bootID"][:8]}


def follow(kind: str, path: str, describe: Describe) -> None:
    known: dict[str, Object | None] = {}
    version = ""

    def report(name: str, item: Object | None) -> None:
        state = item and describe(item)
        if known.get(name) != state:
            known[name] = state
            sys.stdout.write(json.dumps({"at": round(time.time(), 1), "kind": kind, "name": name, "state": state}) + "\n")
            sys.stdout.flush()

    while True:
        connection = http.client.HTTPSConnection(HOST, PORT, context=TLS, timeout=12)
        try:
            if not version:
                connection.request("GET", path)
                listed = json.load(connection.getresponse())
                items = {item["metadata"]["name"]: item for item in listed["items"]}
                for name in sorted(known | items):
                    report(name, items.get(name))
                version = listed["metadata"]["resourceVersion"]
            connection.request("GET", f"{path}?watch=1&timeoutSeconds=10&resourceVersion={version}")
            for event in map(json.loads, connection.getresponse()):
                metadata = event["object"]["metadata"]
                report(metadata["name"], None if event["type"] == "DELETED" else event["object"])
                version = metadata["resourceVersion"]
        except KeyError:
            # The response is a Status, as for a version that is too old.
            version = ""
            time.sleep(1)
        except (OSError, ValueError, http.client.HTTPException):
            time.sleep(1)
        finally:
            connection.close()


def start(kind: str, path: str, describe: Describe) -> None:
    threading.Thread(target=follow, args=(kind, path, describe)).start()
