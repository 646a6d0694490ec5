"""databases.py: prints a line of JSON for each change of the databases, the pods, the nodes and the runs, until it is ended."""

from changes import Object, by_parts, is_true, node, start


def database(_: Object, status: Object) -> Object:
    return {"current": status.get("currentPrimary"), "target": status.get("targetPrimary"), "phase": status.get("phase")}


def pod(item: Object) -> Object:
    labels = item["metadata"].get("labels", {})
    return {"node": item["spec"].get("nodeName"), "database": labels.get("cnpg.io/cluster"), "role": labels.get("cnpg.io/instanceRole"),
            "ready": is_true(item["status"], "Ready"), "stopping": "deletionTimestamp" in item["metadata"]}


def run(spec: Object, status: Object) -> Object:
    return {"node": spec["nodeName"], "phase": status.get("phase"), "message": status.get("message")}


if __name__ == "__main__":
    start("Cluster", "/apis/postgresql.cnpg.io/v1/clusters", by_parts(database))
    start("Pod", "/api/v1/pods", pod)
    start("Node", "/api/v1/nodes", by_parts(node))
    start("Run", "/apis/maint.dev/v1alpha1/maintenances", by_parts(run))
