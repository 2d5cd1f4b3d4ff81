#!/usr/bin/env python3
"""Rewrites the dependencies of tests/feature-pins, so that all test builds share their crates.

Run it after a change of dependencies, if the stage `harness-shared-build` fails.
"""

import json
import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
MANIFEST = ROOT / "tests/feature-pins/Cargo.toml"
MARKER = "# scripts/pin_features.py writes the rest of this file.\n"
SECTIONS = ("dependencies", "build-dependencies")
MAX_ROUNDS = 6

# The features of each crate, by package ID and manifest section.
Features = dict[tuple[str, str], list[str]]


def resolve(*command: str) -> Features:
    """Returns the features with which the Cargo command would compile each crate."""
    # Only the unit graph separates build dependencies from the others. It is an unstable output,
    # but rust-toolchain.toml pins Cargo. The fixed target gives every machine the same result.
    options = ["--quiet", "--unit-graph", "-Zunstable-options", "--target=x86_64-unknown-linux-gnu"]
    graph = subprocess.check_output(["cargo", *command, *options], cwd=ROOT, env={**os.environ, "RUSTC_BOOTSTRAP": "1"})
    return {
        (unit["pkg_id"], SECTIONS[unit["platform"] is None]): unit["features"]
        for unit in json.loads(graph)["units"]
        if unit["target"]["kind"] != ["custom-build"]
    }


def differences() -> Features:
    """Returns the workspace's features for each crate that a smaller build resolves differently."""
    metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"], cwd=ROOT))
    commands = ["build", *(f"test -p {package['name']}" for package in metadata["packages"])]
    shared = resolve("test", "--workspace")
    return {
        crate: shared[crate]
        for command in commands
        for crate, features in resolve(*command.split()).items()
        if features != shared[crate] and crate[0].startswith("registry+")
    }


def write_manifest(pins: Features) -> None:
    text = MANIFEST.read_text().partition(MARKER)[0] + MARKER
    for section in SECTIONS:
        text += f"\n[{section}]\n"
        crates = sorted((package.partition("#")[2].split("@"), pins[package, kind]) for package, kind in pins if kind == section)
        names = [name for (name, _), _ in crates]
        for (name, version), features in crates:
            major, minor = version.split(".")[:2]
            series = major if major != "0" else f"0.{minor}"
            key = f'{name}-{series.replace(".", "-")} = {{ package = "{name}",' if names.count(name) > 1 else f"{name} = {{"
            text += f'{key} version = "{series}", default-features = false, features = {json.dumps(features)} }}\n'
    MANIFEST.write_text(text)


def main() -> int:
    pins: Features = {}
    # A pinned feature can enable further dependencies, so one round may not be enough.
    for _ in range(MAX_ROUNDS):
        write_manifest(pins)
        remaining = differences()
        if not remaining:
            return 0
        pins |= remaining
    names = ", ".join(sorted(package.partition("#")[2] for package, _ in remaining))
    print(f"error: the features of {names} still differ; give every member the dev-dependency feature-pins", file=sys.stderr)
    return 1


if __name__ == "__main__":
    sys.exit(main())
