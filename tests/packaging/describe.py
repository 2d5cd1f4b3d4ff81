#!/usr/bin/env python3
"""describe.py IMAGE.tar     prints an image's configuration and files, one per line, for diff.

Reads an OCI archive or the output of `docker save`. Omits times, history and layer boundaries.
"""
import hashlib
import json
import posixpath
import sys
import tarfile


def config_and_layers(archive):
    """Returns the paths of the image's configuration and layers in the archive."""
    if "index.json" not in archive.getnames():
        (manifest,) = json.load(archive.extractfile("manifest.json"))
        return manifest["Config"], manifest["Layers"]

    def path(descriptor):
        return "blobs/" + descriptor["digest"].replace(":", "/")

    manifest = json.load(archive.extractfile("index.json"))
    while "manifests" in manifest:
        manifest = json.load(archive.extractfile(path(manifest["manifests"][0])))
    return path(manifest["config"]), [path(layer) for layer in manifest["layers"]]


def describe_entry(layer, entry):
    if entry.isreg():
        content = hashlib.file_digest(layer.extractfile(entry), "sha256").hexdigest()
    elif entry.isdir():
        content = "directory"
    else:
        content = f"type {entry.type.decode()} -> {entry.linkname}"
    return f"{entry.uid}:{entry.gid} {entry.mode & 0o7777:o} {content}"


def main():
    files = {}
    with tarfile.open(sys.argv[1]) as archive:
        config, layers = config_and_layers(archive)
        image = json.load(archive.extractfile(config))
        for path in layers:
            with tarfile.open(fileobj=archive.extractfile(path)) as layer:
                for entry in layer:
                    files[posixpath.normpath("/" + entry.name)] = describe_entry(layer, entry)
    print(f"platform {image['os']}/{image['architecture']}")
    for key, value in sorted(image["config"].items()):
        # Docker writes unset fields as empty values. ArgsEscaped applies only to Windows.
        if value and key != "ArgsEscaped":
            print(key, json.dumps(value, sort_keys=True))
    for name, description in sorted(files.items()):
        print(name, description)


if __name__ == "__main__":
    main()
