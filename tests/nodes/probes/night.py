"""night.py: prints a line of JSON for each change of the pods, the nodes, kured's lock and the runs, until it is ended."""

from changes import Object, by_parts, is_true, node, start


def pod(item: Object) -> Object:
    status = item["status"]
    is_starting = "nodeName" in item["spec"] and not is_true(status, "Ready") and status["phase"] in ("Pending", "Running")
    return {"node": item["spec"].get("nodeName"), "starting": is_starting, "stopping": "deletionTimestamp" in item["metadata"]}


def lock(item: Object) -> Object:
    return {"held": "weave.works/kured-node-lock" in item["metadata"].get("annotations", {})}


def run(spec: Object, status: Object) -> Object:
    waits_for_query = status.get("message", "").startswith("waiting for kured's query")
    return {"node": spec["nodeName"], "phase": status.get("phase", "Pending"), "offered": waits_for_query or bool(status.get("intent"))}


if __name__ == "__main__":
    start("Pod", "/api/v1/pods", pod)
    start("Node", "/api/v1/nodes", by_parts(node))
    start("Lock", "/apis/apps/v1/namespaces/kube-system/daemonsets", lock)
    start("Run", "/apis/maint.dev/v1alpha1/maintenances", by_parts(run))
