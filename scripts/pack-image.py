#!/usr/bin/env python3
"""pack-image.py [--target=STAGE | --etcd-program=FILE] NAME:TAG DIST... OUT.tar     builds a stage of the Dockerfile, by default the last, without a container engine.

In: the repository's Dockerfile and DIST, the folder that stands for its stage `dist`; one for each architecture. Out: an OCI
image archive, which `ctr images import` and `skopeo` read. Each COPY is a layer. The same folder gives the same bytes: times are
the epoch, owners are as the Dockerfile says.

--etcd-program builds the stage `with-etcd`, with FILE as the build context's `etcd`.

An unsupported instruction or option is an error. tests/packaging/run.sh checks that BuildKit produces the same files, owners,
modes and configuration.
"""
import gzip
import hashlib
import io
import itertools
import json
import os
import re
import shlex
import sys
import tarfile

# By the number in the head of a program.
ARCHITECTURES = {62: "amd64", 183: "arm64"}


def fail(text):
    sys.exit("pack-image.py: " + text)


def stage(path, target):
    """Returns the instructions of the stage `target`, or of the unnamed one. Those of its base stage come first."""
    with open(path, encoding="utf-8") as file:
        lines = [line for line in file.read().replace("\\\n", " ").splitlines() if line.strip() and not line.lstrip().startswith("#")]
    instructions = [(word.upper(), rest.strip()) for word, _, rest in (line.strip().partition(" ") for line in lines)]
    for index, (word, rest) in enumerate(instructions):
        base, _, name = rest.partition(" AS ")
        if word == "FROM" and name == (target or ""):
            own = list(itertools.takewhile(lambda instruction: instruction[0] != "FROM", instructions[index + 1:]))
            return own if base == "scratch" else stage(path, base) + own
    fail(f"the Dockerfile has no stage {target}")


def copy_arguments(rest):
    """COPY's source and target folders and the owner."""
    owner, words = (0, 0), []
    for word in shlex.split(rest):
        if word.startswith("--chown="):
            if not re.fullmatch(r"--chown=\d+:\d+", word):
                fail(f"{word}: only numbers, the image has no user database yet when it is copied")
            owner = tuple(int(part) for part in word[len("--chown="):].split(":"))
        elif word.startswith("--") and word != "--from=dist":
            fail(f"COPY {word} is not understood")
        elif word != "--from=dist":
            words.append(word)
    if "--from=dist" not in rest or len(words) != 2 or not all(word.startswith("/") for word in words):
        fail(f"COPY {rest}: only one absolute path to another, from the stage dist")
    return words[0], words[1], owner


def layer(dist, source, target, owner):
    """The uncompressed tar of one COPY: a folder's content under the target's name. The target keeps its owner and mode."""
    root = os.path.join(dist, source.lstrip("/"))
    if not os.path.isdir(root):
        fail(f"{root} is not a folder")
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.PAX_FORMAT) as tar:
        def add(path, name):
            info = tar.gettarinfo(path, arcname=name)
            info.uid, info.gid, info.uname, info.gname, info.mtime = owner[0], owner[1], "", "", 0
            if info.isreg():
                with open(path, "rb") as content:
                    tar.addfile(info, content)
            else:
                tar.addfile(info)
        for folder, folders, files in os.walk(root):
            folders.sort()
            for name in sorted(folders + files):
                path = os.path.join(folder, name)
                add(path, os.path.normpath(os.path.join(target, os.path.relpath(path, root))).lstrip("/"))
    return buffer.getvalue()


def has_directory(layers, path):
    """Returns whether `layers` contain the directory with the absolute path `path`."""
    for data in layers:
        with tarfile.open(fileobj=io.BytesIO(data)) as tar:
            if any(entry.isdir() and "/" + entry.name == path for entry in tar):
                return True
    return path == "/"


def directory_layer(path):
    """Returns an uncompressed tar with one empty directory that root owns."""
    info = tarfile.TarInfo(path.lstrip("/"))
    info.type, info.mode = tarfile.DIRTYPE, 0o755
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.PAX_FORMAT) as tar:
        tar.addfile(info)
    return buffer.getvalue()


def program_layer(program, path):
    """Returns an uncompressed tar with the file `program` at the absolute `path`, and its parent directories."""
    parts = path.strip("/").split("/")
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.PAX_FORMAT) as tar, open(program, "rb") as content:
        for depth in range(1, len(parts)):
            info = tarfile.TarInfo("/".join(parts[:depth]))
            info.type, info.mode = tarfile.DIRTYPE, 0o755
            tar.addfile(info)
        info = tarfile.TarInfo("/".join(parts))
        info.size, info.mode = os.path.getsize(program), 0o755
        tar.addfile(info, content)
    return buffer.getvalue()


def assignments(rest):
    """KEY=VALUE words; LABEL and ENV share them."""
    pairs = [word.partition("=") for word in shlex.split(rest)]
    if not all(equals for _, equals, _ in pairs):
        fail(f"{rest}: only KEY=VALUE")
    return {key: value for key, _, value in pairs}


def architecture(path):
    """Returns the architecture of the program at `path`."""
    with open(path, "rb") as program:
        machine = int.from_bytes(program.read(20)[18:], "little")
    return ARCHITECTURES.get(machine) or fail(f"{path} is built for an unknown architecture ({machine})")


def digest_of(data):
    return "sha256:" + hashlib.sha256(data).hexdigest()


def build(dist, target, etcd_program):
    """The image's configuration and the layers of one folder."""
    dockerfile = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "Dockerfile")
    config, layers = {"Env": [], "Labels": {}}, []
    for word, rest in stage(dockerfile, target):
        match word:
            case "COPY" if rest.startswith("--chmod=755 etcd /"):
                layers.append(program_layer(etcd_program or fail(f"the stage {target} needs --etcd-program"), rest.split()[2]))
            case "COPY":
                source, destination, owner = copy_arguments(rest)
                if not has_directory(layers, destination):
                    fail(f"COPY {rest}: the destination must exist")
                layers.append(layer(dist, source, destination, owner))
            case "ENV":
                config["Env"] += [f"{key}={value}" for key, value in assignments(rest).items()]
            case "LABEL":
                config["Labels"].update(assignments(rest))
            case "USER":
                config["User"] = rest
            case "WORKDIR":
                config["WorkingDir"] = rest
                if not has_directory(layers, rest):
                    if config.get("User", "0") != "0" or not has_directory(layers, os.path.dirname(rest)):
                        fail(f"WORKDIR {rest}: a new directory needs USER 0 and an existing parent")
                    layers.append(directory_layer(rest))
            case "VOLUME":
                config["Volumes"] = {path: {} for path in rest.split()}
            case "EXPOSE":
                config["ExposedPorts"] = {f"{port}/tcp": {} for port in rest.split()}
            case "ENTRYPOINT":
                config["Entrypoint"] = json.loads(rest)
            case "CMD":
                config["Cmd"] = json.loads(rest)
            case _:
                fail(f"the instruction {word} is not understood")

    return config, layers


def main():
    arguments = sys.argv[1:]
    option, _, value = (arguments.pop(0) if arguments and arguments[0].startswith("--") else "--target=").partition("=")
    target, etcd_program = ("with-etcd", value) if option == "--etcd-program" else (value, None)
    if len(arguments) < 3 or option not in ("--target", "--etcd-program"):
        sys.exit("usage: pack-image.py [--target=STAGE | --etcd-program=FILE] NAME:TAG DIST... OUT.tar")
    name, *folders, out = arguments
    blobs = {}

    def blob(data, kind):
        blobs[digest_of(data)] = data
        return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": digest_of(data), "size": len(data)}

    def document(value, kind):
        return blob(json.dumps(value, sort_keys=True).encode(), kind)

    def image(dist):
        on = {"architecture": architecture(os.path.join(dist, "usr/bin/quorate")), "os": "linux"}
        if etcd_program and architecture(etcd_program) != on["architecture"]:
            fail(f"{etcd_program} is not built for {on['architecture']}; build one image for each architecture")
        config, layers = build(dist, target, etcd_program)
        manifest = document({
            "schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json",
            "config": document({
                **on, "config": config,
                "rootfs": {"type": "layers", "diff_ids": [digest_of(data) for data in layers]}}, "config.v1+json"),
            "layers": [blob(gzip.compress(data, compresslevel=1, mtime=0), "layer.v1.tar+gzip") for data in layers]},
            "manifest.v1+json")
        return {**manifest, "platform": on}

    images = [image(dist) for dist in folders]
    top = images[0]
    if len(images) > 1:
        top = document({"schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": images}, "index.v1+json")
    top["annotations"] = {"io.containerd.image.name": name, "org.opencontainers.image.ref.name": name.rpartition(":")[2]}
    files = {"oci-layout": b'{"imageLayoutVersion": "1.0.0"}',
             "index.json": json.dumps({"schemaVersion": 2, "manifests": [top]}, sort_keys=True).encode()}
    files.update({"blobs/" + digest.replace(":", "/"): data for digest, data in sorted(blobs.items())})
    with tarfile.open(out, mode="w", format=tarfile.PAX_FORMAT) as tar:
        for path, data in files.items():
            info = tarfile.TarInfo(path)
            info.size, info.mode = len(data), 0o644
            tar.addfile(info, io.BytesIO(data))
    print(f"{name} {' and '.join(image['platform']['architecture'] for image in images)} {top['digest']}")


main()
