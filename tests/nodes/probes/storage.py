"""storage.py: prints a line of JSON for each change of Longhorn's objects and of the nodes, until it is ended."""

from collections.abc import Callable

from changes import Object, by_parts, is_true, node, start

LONGHORN = "/apis/longhorn.io/v1beta2/"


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
    "Node": ("/api/v1/nodes", node),
}

if __name__ == "__main__":
    for kind, (path, describe) in KINDS.items():
        start(kind, path, by_parts(describe))
