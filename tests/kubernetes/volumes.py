"""volumes.py API_URL CA_FILE FOLDER     gives the lab's volume claims a folder each, as a storage provider would.

Three classes: `shared` is bound at once and any node may mount it (the nodes share one file system), like a network disk;
`node-local` is bound once the pod is placed and pins it to that node, like a local disk. Volumes are of type `local`, which
unlike hostPath obeys fsGroup, so pods that are not root can write. A released volume and its folder are deleted, unless its reclaim
policy is Retain. `shared` volumes grow when their claims ask for more; a folder has no size, so only the numbers change.
`limited` is like `node-local`, but is a loop device of the claimed size in Gi, which kubelet formats as ext4.

Where VolumeSnapshots are defined they are taken as well: processes that have files of the volume open are halted while it is copied, so that
the copy is what the disk held at one moment. A volume may begin with one.

One loop compares what is claimed with what exists, every POLL seconds; a failed call is tried again in the next round.
"""
import json
import os
import shutil
import signal
import ssl
import subprocess
import sys
import time
import urllib.error
import urllib.request

API, CA_FILE, FOLDER = sys.argv[1:4]
PROVISIONER = "quorate.test/folder"
SNAPSHOTS = "/apis/snapshot.storage.k8s.io/v1"
POLL = 1
# The open loop device of each `limited` volume.
DEVICES = {}
SELECTED_NODE = "volume.kubernetes.io/selected-node"
TLS = ssl.create_default_context(cafile=CA_FILE)
# Python's newest default wants an authority key id, which the lab's short-lived certificates do not carry.
TLS.verify_flags &= ~getattr(ssl, "VERIFY_X509_STRICT", 0)


def call(method, path, body=None, kind="application/json"):
    request = urllib.request.Request(API + path, method=method, data=json.dumps(body).encode() if body else None)
    request.add_header("Authorization", "Bearer admin-token")
    request.add_header("Content-Type", kind)
    with urllib.request.urlopen(request, context=TLS, timeout=10) as answer:
        return json.load(answer)


def merge(path, body):
    call("PATCH", path, body, "application/merge-patch+json")


def create(path, body):
    try:
        call("POST", path, body)
    except urllib.error.HTTPError as error:
        if error.code != 409:  # it exists: an earlier round made it
            raise


def make_class(name, binding, default):
    create("/apis/storage.k8s.io/v1/storageclasses", {
        "metadata": {"name": name, "annotations": {"storageclass.kubernetes.io/is-default-class": default}},
        "provisioner": PROVISIONER, "reclaimPolicy": "Delete", "volumeBindingMode": binding,
        "allowVolumeExpansion": name == "shared"})


def attach(image, size):
    """Returns a loop device of `size`. The kernel frees it once it is unmounted and its entry in DEVICES is closed."""
    with open(image, "wb") as file:
        file.truncate(int(size.removesuffix("Gi")) << 30)
    device = open(subprocess.check_output(["losetup", "--find", "--show", image], text=True).strip(), "rb")
    subprocess.run(["losetup", "--detach", device.name], check=True)
    os.remove(image)
    return device


def provide(claim):
    meta, spec = claim["metadata"], claim["spec"]
    label, value = "kubernetes.io/os", "linux"
    if spec["storageClassName"] != "shared":
        label, value = "kubernetes.io/hostname", meta.get("annotations", {}).get(SELECTED_NODE)
        if not value:
            return  # its pod has no node yet
    name = "pvc-" + meta["uid"]
    path = os.path.join(FOLDER, name)
    source = spec.get("dataSource") or {}
    if source.get("kind") == "VolumeSnapshot":
        snapshot = call("GET", "%s/namespaces/%s/volumesnapshots/%s" % (SNAPSHOTS, meta["namespace"], source["name"]))
        copy(os.path.join(FOLDER, "snapshot-" + snapshot["metadata"]["uid"]), path)
    if spec["storageClassName"] == "limited":
        if name not in DEVICES:
            DEVICES[name] = attach(path, spec["resources"]["requests"]["storage"])
        path = DEVICES[name].name
    else:
        os.makedirs(path, exist_ok=True)
        os.chmod(path, 0o777)
    create("/api/v1/persistentvolumes", {
        "metadata": {"name": name, "annotations": {"pv.kubernetes.io/provisioned-by": PROVISIONER}},
        "spec": {
            "capacity": {"storage": spec["resources"]["requests"]["storage"]},
            "accessModes": spec["accessModes"], "persistentVolumeReclaimPolicy": "Delete",
            "storageClassName": spec["storageClassName"], "local": {"path": path},
            "claimRef": {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": meta["namespace"],
                         "name": meta["name"], "uid": meta["uid"]},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [
                {"matchExpressions": [{"key": label, "operator": "In", "values": [value]}]}]}}}})


def copy(source, path):
    shutil.rmtree(path, ignore_errors=True)
    subprocess.run(["cp", "-a", "--reflink=auto", source, path], check=True)


def users_of(path):
    """Processes that have a file of this folder open."""
    files = set()
    for folder, _, names in os.walk(path):
        for name in names:
            try:
                found = os.stat(os.path.join(folder, name))
            except FileNotFoundError:
                continue
            files.add((found.st_dev, found.st_ino))
    users = set()
    for process in filter(str.isdigit, os.listdir("/proc")):
        try:
            for descriptor in os.listdir("/proc/%s/fd" % process):
                found = os.stat("/proc/%s/fd/%s" % (process, descriptor))
                if (found.st_dev, found.st_ino) in files:
                    users.add(int(process))
        except OSError:  # it has ended, or closed the file
            continue
    return users


def take(snapshot):
    meta = snapshot["metadata"]
    claim = call("GET", "/api/v1/namespaces/%s/persistentvolumeclaims/%s" % (
        meta["namespace"], snapshot["spec"]["source"]["persistentVolumeClaimName"]))
    path = os.path.join(FOLDER, claim["spec"]["volumeName"])
    users = users_of(path)
    try:
        for process in users:
            os.kill(process, signal.SIGSTOP)
        copy(path, os.path.join(FOLDER, "snapshot-" + meta["uid"]))
    finally:
        for process in users:
            os.kill(process, signal.SIGCONT)
    merge("%s/namespaces/%s/volumesnapshots/%s/status" % (SNAPSHOTS, meta["namespace"], meta["name"]), {"status": {
        "readyToUse": True, "restoreSize": claim["status"]["capacity"]["storage"],
        "creationTime": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())}})


def keep_snapshots():
    try:
        snapshots = call("GET", SNAPSHOTS + "/volumesnapshots")["items"]
    except urllib.error.HTTPError as error:
        if error.code == 404:  # nobody has defined them
            return
        raise
    for snapshot in snapshots:
        if not snapshot.get("status", {}).get("readyToUse"):
            take(snapshot)
    known = {"snapshot-" + snapshot["metadata"]["uid"] for snapshot in snapshots}
    for name in os.listdir(FOLDER):
        if name.startswith("snapshot-") and name not in known:
            shutil.rmtree(os.path.join(FOLDER, name), ignore_errors=True)


def grow(claim):
    want = claim["spec"]["resources"]["requests"]["storage"]
    have = claim["status"].get("capacity", {}).get("storage")
    if have and have != want:
        merge("/api/v1/persistentvolumes/" + claim["spec"]["volumeName"], {"spec": {"capacity": {"storage": want}}})
        path = "/api/v1/namespaces/%s/persistentvolumeclaims/%s/status" % (claim["metadata"]["namespace"], claim["metadata"]["name"])
        merge(path, {"status": {"capacity": {"storage": want}}})


def reclaim(volume):
    if device := DEVICES.pop(volume["metadata"]["name"], None):
        device.close()
    shutil.rmtree(os.path.join(FOLDER, volume["metadata"]["name"]), ignore_errors=True)
    call("DELETE", "/api/v1/persistentvolumes/" + volume["metadata"]["name"])


def one_round(have_classes):
    if not have_classes:
        make_class("shared", "Immediate", "true")
        make_class("limited", "WaitForFirstConsumer", "false")
        make_class("node-local", "WaitForFirstConsumer", "false")
    keep_snapshots()
    for claim in call("GET", "/api/v1/persistentvolumeclaims")["items"]:
        if claim["status"].get("phase") == "Pending" and claim["spec"].get("storageClassName") in ("shared", "node-local", "limited"):
            provide(claim)
        if claim["status"].get("phase") == "Bound" and claim["spec"].get("storageClassName") == "shared":
            grow(claim)
    for volume in call("GET", "/api/v1/persistentvolumes")["items"]:
        provided = volume["metadata"].get("annotations", {}).get("pv.kubernetes.io/provisioned-by") == PROVISIONER
        going = "deletionTimestamp" in volume["metadata"]
        deletes = volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete"
        if provided and deletes and not going and volume.get("status", {}).get("phase") == "Released":
            reclaim(volume)


def main():
    have_classes = False
    while True:
        try:
            one_round(have_classes)
            have_classes = True
        except (OSError, KeyError, subprocess.SubprocessError) as error:  # urllib's errors are OSErrors
            print("round failed:", error, flush=True)
        time.sleep(POLL)


main()
