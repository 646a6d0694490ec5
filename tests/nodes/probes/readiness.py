"""readiness.py: prints a line of JSON for each change of what a run's gates wait for on k3s, until it is ended."""

from changes import Object, by_parts, is_true, node, start


def pod(item: Object) -> Object:
    return {"ready": is_true(item["status"], "Ready")}


def autoscaler(item: Object) -> Object:
    return {"ready": is_true(item["status"], "ScalingActive")}


if __name__ == "__main__":
    start("Node", "/api/v1/nodes", by_parts(node))
    start("Autoscaler", "/apis/autoscaling/v2/horizontalpodautoscalers", autoscaler)
    for namespace in ("home", "kube-system"):
        start("Pod", f"/api/v1/namespaces/{namespace}/pods", pod)
