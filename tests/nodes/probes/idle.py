"""idle.py VERIFY_SECONDS SETTLE_SECONDS: reads the output of night.py, and prints the idle seconds of each phase as JSON.

The night lasts from the start of its first run to the end of its last, and the time between two runs is `Pending`. It is
idle while no pod starts or stops, no node is down, it is not kured's turn, and no soak runs. The soaks are the last
seconds of Verifying and of Settling, as the arguments give them.
"""

import json
import sys
from collections import defaultdict
from typing import Any

Object = dict[str, Any]
Cluster = dict[str, dict[str, Object]]


def has_to_wait(cluster: Cluster, run: Object, first_boots: dict[str, str]) -> bool:
    if any(pod["starting"] or pod["stopping"] for pod in cluster["Pod"].values()):
        return True
    if not all(node["ready"] for node in cluster["Node"].values()):
        return True
    match run["phase"]:
        case "Acting":
            return run["offered"]
        case "Returning":
            return cluster["Node"][run["node"]]["boot"] == first_boots[run["node"]]
        case "Settling":
            return any(lock["held"] for lock in cluster["Lock"].values())
        case _:
            return False


def phase_end(changes: list[Object], name: str, phase: str) -> float:
    return next(change["at"] for change in changes if change["name"] == name and change["state"]["phase"] != phase)


def idle_seconds(changes: list[Object], soaks: dict[str, float]) -> dict[str, float]:
    cluster: Cluster = defaultdict(dict)
    first_boots: dict[str, str] = {}
    idle: dict[str, float] = defaultdict(float)
    for index, (change, following) in enumerate(zip(changes, changes[1:])):
        kind, name, state = change["kind"], change["name"], change["state"]
        if state is None:
            del cluster[kind][name]
        else:
            cluster[kind][name] = state
        if kind == "Node":
            first_boots.setdefault(name, state["boot"])
        phases = {run["phase"] for run in cluster["Run"].values()}
        if phases <= {"Pending"} or phases == {"Succeeded"}:
            continue
        unfinished = [(name, run) for name, run in cluster["Run"].items() if run["phase"] != "Succeeded"]
        name, run = min(unfinished, key=lambda named: named[1]["phase"] == "Pending")
        if has_to_wait(cluster, run, first_boots):
            continue
        phase, until = run["phase"], following["at"]
        if phase in soaks:
            until = min(until, phase_end(changes[index:], name, phase) - soaks[phase])
        idle[phase] += max(until - change["at"], 0)
    return {phase: round(seconds, 1) for phase, seconds in idle.items()}


if __name__ == "__main__":
    recorded = sorted(map(json.loads, sys.stdin), key=lambda change: change["at"])
    print(json.dumps(idle_seconds(recorded, {"Verifying": float(sys.argv[1]), "Settling": float(sys.argv[2])})))
