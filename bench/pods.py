"""Prints a JSON list of generated pods with their status. Usage: pods.py COUNT.

Every pod has its own names, images and settings, so the list compresses less than the replicas of a real Deployment would.
"""

import json
import random
import sys
from typing import Any

WORDS = ["api", "auth", "billing", "cache", "cart", "catalog", "db", "edge", "export", "feed"]
WORDS += ["gateway", "index", "mail", "media", "order", "queue", "search", "sync", "user", "web"]
Object = dict[str, Any]
rng = random.Random(1)


def digits(count: int) -> str:
    return f"{rng.getrandbits(4 * count):0{count}x}"


def words() -> str:
    return "-".join(rng.sample(WORDS, 2))


def timestamp() -> str:
    return f"2025-{rng.randint(1, 12):02}-{rng.randint(1, 28):02}T{rng.randrange(24):02}:{rng.randrange(60):02}:{rng.randrange(60):02}Z"


def variable(number: int) -> Object:
    name = f"{words().upper().replace('-', '_')}_{number}"
    if rng.random() < 0.3:
        return {"name": name, "valueFrom": {"secretKeyRef": {"name": words(), "key": rng.choice(WORDS)}}}
    return {"name": name, "value": rng.choice([f"http://{words()}.svc:{rng.randint(1024, 9999)}", digits(16), "true"])}


def container(number: int, volumes: list[str]) -> Object:
    probe = {"httpGet": {"path": "/healthz", "port": 8080 + number}, "periodSeconds": rng.randint(5, 30)}
    return {
        "name": f"{words()}-{number}",
        "image": f"registry.example.com/{words()}:v{rng.randint(1, 9)}.{rng.randrange(40)}",
        "args": [f"--{words()}={rng.randrange(1000)}" for _ in range(rng.randrange(8))],
        "env": [variable(n) for n in range(rng.randrange(22))],
        "ports": [{"containerPort": 8080 + number, "protocol": "TCP"}],
        "resources": {"requests": {"cpu": f"{rng.randint(10, 900)}m", "memory": f"{rng.randint(32, 900)}Mi"}},
        "volumeMounts": [{"name": name, "mountPath": f"/etc/{name}", "readOnly": True} for name in volumes],
        "readinessProbe": probe,
        "livenessProbe": probe,
    }


def container_status(spec: Object) -> Object:
    return {
        "name": spec["name"],
        "image": spec["image"],
        "imageID": f"{spec['image'].split(':')[0]}@sha256:{digits(64)}",
        "containerID": f"containerd://{digits(64)}",
        "ready": True,
        "restartCount": rng.randrange(3),
        "state": {"running": {"startedAt": timestamp()}},
    }


def pod() -> Object:
    app, version = words(), digits(10)
    volumes = [f"{words()}-{n}" for n in range(rng.randrange(5))]
    containers = [container(n, volumes) for n in range(rng.randint(1, 4))]
    conditions = ["Initialized", "Ready", "ContainersReady", "PodScheduled"]
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": f"{digits(5)}-{app}-{version}",
            "namespace": "default",
            "labels": {"app.kubernetes.io/name": app, "pod-template-hash": version, "team": rng.choice(WORDS)},
            "annotations": {f"example.com/{words()}": digits(40) for _ in range(rng.randrange(5))},
        },
        "spec": {
            "nodeName": f"node-{rng.randrange(5000)}",
            "containers": containers,
            "volumes": [{"name": name, "configMap": {"name": f"{name}-{digits(6)}"}} for name in volumes],
        },
        "status": {
            "phase": "Running",
            "podIP": f"10.{rng.randrange(256)}.{rng.randrange(256)}.{rng.randint(1, 254)}",
            "startTime": timestamp(),
            "conditions": [{"type": kind, "status": "True", "lastTransitionTime": timestamp()} for kind in conditions],
            "containerStatuses": [container_status(spec) for spec in containers],
        },
    }


json.dump({"apiVersion": "v1", "kind": "List", "items": [pod() for _ in range(int(sys.argv[1]))]}, sys.stdout)
