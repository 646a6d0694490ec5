"""storage.py: prints a line of JSON for each change of Longhorn's objects and of the nodes, until it is ended."""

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
HOST, PORT, TLS = connect(os.environ["KUBECONFIG"])
LONGHORN = "/apis/longhorn.io/v1beta2/"


def is_true(status: Object, condition: str) -> bool:
    return any(item["type"] == condition and item["status"] == "True" for item in status.get("conditions") or [])


def volume(spec: Object, status: Object) -> Object:
    return {"state": status.get("state"), "robustness": status.get("robustness"), "node": status.get("currentNodeID"),
            "degradedAt": bool(status.get("lastDegradedAt")), "scheduled": is_true(status, "Scheduled")}


def engine(spec: Object, status: Object) -> Object:
    return {"volume": spec.get("volumeName"), "node": spec.get("nodeID"), "state": status.get("currentState"),
            "modes": status.get("replicaModeMap")}


def replica(spec: Object, status: Object) -> Object:
    return {"volume": spec.get("volumeName"), "node": spec.get("nodeID"), "state": status.get("currentState"),
            "healthyAt": bool(spec.get("healthyAt")), "failedAt": bool(spec.get("failedAt"))}


def storage_node(_: Object, status: Object) -> Object:
    return {"ready": is_true(status, "Ready"), "schedulable": is_true(status, "Schedulable"),
            "disksReady": all(is_true(disk, "Ready") for disk in (status.get("diskStatus") or {}).values())}


KINDS: dict[str, tuple[str, Callable[[Object, Object], Object]]] = {
    "Volume": (LONGHORN + "volumes", volume),
    "Engine": (LONGHORN + "engines", engine),
    "Replica": (LONGHORN + "replicas", replica),
    "InstanceManager": (LONGHORN + "instancemanagers",
                        lambda spec, status: {"node": spec.get("nodeID"), "state": status.get("currentState")}),
    "LonghornNode": (LONGHORN + "nodes", storage_node),
    "PodDisruptionBudget": ("/apis/policy/v1/namespaces/longhorn-system/poddisruptionbudgets", lambda *_: {"exists": True}),
    "Node": ("/api/v1/nodes", lambda spec, status: {
        "ready": is_true(status, "Ready"), "cordoned": spec.get("unschedulable", False), "boot": status["nodeInfo"]["bootID"][:8]}),
}


def follow(kind: str) -> None:
    path, describe = KINDS[kind]
    known: dict[str, Object | None] = {}
    version = ""

    def report(name: str, item: Object | None) -> None:
        state = item and describe(item.get("spec", {}), item.get("status", {}))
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


if __name__ == "__main__":
    for kind_name in KINDS:
        threading.Thread(target=follow, args=(kind_name,)).start()
