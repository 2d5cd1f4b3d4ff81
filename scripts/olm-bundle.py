#!/usr/bin/env python3
"""olm-bundle.py IMAGE OUT     makes a bundle for the Operator Lifecycle Manager of what the operator's chart renders.

In: Helm (HELM names the program), charts/quorate-operator, and the image as a registry has it. Out: in OUT, the manifests, their metadata and a
Dockerfile, from which `docker build -f OUT/bundle.Dockerfile OUT` makes the image that a catalogue names.

Invariant: rights, deployment and definitions are the chart's own, so both ways of installing give the same operator.
"""
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).resolve().parent.parent
CHART = ROOT / "charts" / "quorate-operator"
PACKAGE = "quorate-operator"
CHANNEL = "alpha"
# The manager makes these by itself, of what the description of the version says.
MADE_BY_MANAGER = {"CustomResourceDefinition", "ServiceAccount", "ClusterRoleBinding", "Role", "RoleBinding", "Deployment"}

Object = dict[str, Any]

DESCRIPTION = """Quorate is a replicated key-value store that implements etcd's v3 API. It works with kube-apiserver and other etcd clients.

The operator creates, scales and upgrades clusters, replaces members that have lost their disk or node, and renews certificates.
It backs up to S3, Google Cloud Storage or Azure Blob Storage. Optional incremental backups, taken every 5 seconds by default,
allow point-in-time restores.
"""

# One of each kind, as consoles offer them.
EXAMPLES: dict[str, Object] = {
    "QuorateCluster": {"replicas": 3, "storage": {"size": "10Gi"}},
    "QuorateBackupStore": {"s3": {"bucket": "backups", "region": "eu-central-1", "credentialsSecretRef": {"name": "bucket"}}},
    "QuorateBackup": {"clusterRef": {"name": "kv"}, "storeRef": {"name": "bucket"}},
    "QuorateBackupSchedule": {"clusterRef": {"name": "kv"}, "storeRef": {"name": "bucket"}, "schedule": "0 3 * * *"},
    "QuorateRestore": {"clusterRef": {"name": "kv"}, "confirm": "the cluster's status.clusterID", "source": {"backupRef": {"name": "kv"}}},
    "QuorateTask": {"clusterRef": {"name": "kv"}, "type": "Defragment"},
    "QuorateRole": {"clusterRef": {"name": "kv"}, "permissions": [{"prefix": "/app/", "access": "ReadWrite"}]},
    "QuorateUser": {"clusterRef": {"name": "kv"}, "roles": ["app"]},
}


def rendered(image: str) -> list[Object]:
    repository, _, tag = image.rpartition(":")
    if not repository or "/" in tag:
        sys.exit(f"olm-bundle.py: {image} names no tag: give the image as REGISTRY/PATH:TAG")
    registry, _, path = repository.partition("/")
    helm = os.environ.get("HELM", "helm")
    values = [f"--set=image.registry={registry}", f"--set=image.repository={path}", f"--set=image.tag={tag}"]
    # OpenShift gives each namespace user ids of its own and refuses others; elsewhere the image names its user.
    values.append("--set=podSecurityContext.runAsUser=null,podSecurityContext.runAsGroup=null")
    # This renders the namespaced rules as a Role, which OLM grants only in the target namespaces.
    values.append(f"--set=watchNamespaces={{{PACKAGE}}}")
    arguments = [helm, "template", PACKAGE, str(CHART), "--namespace", PACKAGE, *values]
    text = subprocess.run(arguments, check=True, stdout=subprocess.PIPE, text=True).stdout
    return [document for document in yaml.safe_load_all(text) if document]


def without_helm(value: Any) -> Any:
    """Labels and annotations that speak of a release are not true of this one."""
    if isinstance(value, dict):
        kept = {key: without_helm(one) for key, one in value.items() if not key.startswith(("helm.sh/", "meta.helm.sh/"))}
        return {key: one for key, one in kept.items() if (key, one) != ("app.kubernetes.io/managed-by", "Helm")}
    return [without_helm(one) for one in value] if isinstance(value, list) else value


def watched_by_group(deployment: Object) -> Object:
    """Which namespaces are watched is the manager's to say, by an annotation of the pod."""
    for variable in deployment["spec"]["template"]["spec"]["containers"][0]["env"]:
        if variable["name"] == "QUORATE_WATCH_NAMESPACE":
            del variable["value"]
            variable["valueFrom"] = {"fieldRef": {"fieldPath": "metadata.annotations['olm.targetNamespaces']"}}
    return deployment


def definition(crd: Object) -> Object:
    names, newest = crd["spec"]["names"], crd["spec"]["versions"][-1]
    about = newest["schema"]["openAPIV3Schema"].get("description", names["kind"])
    title = names["kind"].removeprefix("Quorate")
    return {"name": crd["metadata"]["name"], "kind": names["kind"], "version": newest["name"], "displayName": f"Quorate {title}", "description": about}


def version_of_operator(objects: list[Object], image: str) -> Object:
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text(encoding="utf-8"))
    deployment = watched_by_group(next(one for one in objects if one["kind"] == "Deployment"))
    account = deployment["spec"]["template"]["spec"]["serviceAccountName"]
    bound = {one["roleRef"]["name"] for one in objects if one["kind"] in ("ClusterRoleBinding", "RoleBinding")}

    def rules(kind: str) -> list[Object]:
        return [rule for one in objects if one["kind"] == kind and one["metadata"]["name"] in bound for rule in one["rules"]]

    crds = [one for one in objects if one["kind"] == "CustomResourceDefinition"]
    examples = [{"apiVersion": "quorate.io/v1alpha1", "kind": kind, "metadata": {"name": "kv"}, "spec": spec} for kind, spec in EXAMPLES.items()]
    modes = ("OwnNamespace", "SingleNamespace", "MultiNamespace", "AllNamespaces")
    return {
        "apiVersion": "operators.coreos.com/v1alpha1",
        "kind": "ClusterServiceVersion",
        "metadata": {
            "name": f"{PACKAGE}.v{chart['version']}",
            "annotations": {
                "alm-examples": json.dumps(examples),
                "capabilities": chart["annotations"]["artifacthub.io/operatorCapabilities"],
                "categories": "Database",
                "containerImage": image,
                "description": chart["description"],
                "olm.skipRange": f"<{chart['version']}",
            },
        },
        "spec": {
            "displayName": "Quorate",
            "description": DESCRIPTION,
            "version": chart["version"],
            "minKubeVersion": chart["kubeVersion"].strip(">=").removesuffix("-0"),
            "maturity": CHANNEL,
            "keywords": chart["keywords"],
            "provider": {"name": "Quorate"},
            "installModes": [{"type": mode, "supported": True} for mode in modes],
            "relatedImages": [{"name": "quorate", "image": image}],
            "customresourcedefinitions": {"owned": [definition(crd) for crd in crds]},
            "install": {
                "strategy": "deployment",
                "spec": {
                    "clusterPermissions": [{"serviceAccountName": account, "rules": rules("ClusterRole")}],
                    "permissions": [{"serviceAccountName": account, "rules": rules("Role")}],
                    "deployments": [{"name": deployment["metadata"]["name"], "label": deployment["metadata"]["labels"], "spec": deployment["spec"]}],
                },
            },
        },
    }


def main(image: str, out: Path) -> None:
    objects = [without_helm(one) for one in rendered(image)]
    for folder in ("manifests", "metadata"):
        shutil.rmtree(out / folder, ignore_errors=True)
        (out / folder).mkdir(parents=True)

    def write(path: str, value: Object) -> None:
        (out / path).write_text(yaml.safe_dump(value, sort_keys=False, allow_unicode=True, width=1000), encoding="utf-8")

    write(f"manifests/{PACKAGE}.clusterserviceversion.yaml", version_of_operator(objects, image))
    for one in objects:
        name, kind = one["metadata"]["name"], one["kind"]
        if kind == "CustomResourceDefinition":
            write(f"manifests/{name}.crd.yaml", one)
        elif kind == "ClusterRole" and "rbac.authorization.k8s.io/aggregate-to-admin" in one["metadata"]["labels"]:
            write(f"manifests/{name}.clusterrole.yaml", one)
        elif kind not in MADE_BY_MANAGER | {"ClusterRole"}:
            one["metadata"].pop("namespace", None)
            write(f"manifests/{name}.{kind.lower()}.yaml", one)
    about = {
        "mediatype.v1": "registry+v1",
        "manifests.v1": "manifests/",
        "metadata.v1": "metadata/",
        "package.v1": PACKAGE,
        "channels.v1": CHANNEL,
        "channel.default.v1": CHANNEL,
    }
    labels = {f"operators.operatorframework.io.bundle.{key}": value for key, value in about.items()}
    write("metadata/annotations.yaml", {"annotations": labels})
    lines = ["FROM scratch", *(f"LABEL {key}={value}" for key, value in labels.items()), "COPY manifests /manifests/", "COPY metadata /metadata/"]
    (out / "bundle.Dockerfile").write_text("\n".join(lines) + "\n", encoding="utf-8")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(f"usage: {sys.argv[0]} IMAGE OUT")
    main(sys.argv[1], Path(sys.argv[2]))
