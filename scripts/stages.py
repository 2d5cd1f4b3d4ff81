#!/usr/bin/env python3
"""Runs the test stages that tests/stages.ini defines. `make -j` schedules them.

ONLY, a list of names, replaces the tier's selection. JOBS stages run at a time (default 2).
A run fails if a stage fails or none passes. A skip fails it in CI, or if ONLY names the stage.
"""

import argparse
import os
import re
import shlex
import subprocess
import sys
import tempfile
import time
from dataclasses import asdict, dataclass, field
from json import dumps, loads
from pathlib import Path

from stage_table import TIERS, Stage, StageError, load, select, with_prerequisites

ROOT = Path(__file__).resolve().parent.parent
TARGET = (ROOT / os.environ.get("CARGO_TARGET_DIR", "target")).resolve()
LOGS = TARGET / "test-logs"
SKIP_STATUS = 77
SLOWEST_SHOWN = 8
SUMMARY_LINE = re.compile(r"\s*Summary |test result:|\d+ passed|\d+ faults|lint: |downtime: |path hits: ")
CAUSE_LINE = re.compile(r"violation|panicked at|FAILED|^\s*FAIL |^error|^failed: ")


@dataclass
class Result:
    outcome: str  # passed, failed or skipped
    reason: str = ""
    # Variables for the stages that need this one.
    exports: dict[str, str] = field(default_factory=dict)
    seconds: float = 0


def read_result(results: Path, name: str) -> Result:
    try:
        return Result(**loads((results / name).read_text()))
    except FileNotFoundError:
        return Result("failed", "it did not finish")


def log_lines(name: str) -> list[str]:
    return (LOGS / f"{name}.log").read_text(errors="replace").splitlines()


def execute(stage: Stage, full: bool, exports: dict[str, str]) -> Result:
    """Installs the stage's packages and runs its command. The output goes to the stage's log."""
    script = stage.command(full)
    if stage.packages:
        script = f"scripts/setup.sh {shlex.join(stage.packages)} >&2\n{script}"
    binaries = TARGET / "debug"
    paths = {"BIN": binaries, "QUORATE_BIN": binaries / "quorate", "MEMBER_BIN": binaries / "member", "LOGS": LOGS}
    environment = {**os.environ, **{name: str(path) for name, path in paths.items()}, **exports}
    if stage.tier == "named" and "QUORATE_BIN" in os.environ:
        # A fixture writer runs the server of the release that it records.
        environment["QUORATE_BIN"] = os.environ["QUORATE_BIN"]
    # A stage may call make itself, and must not inherit this run's selection or job server.
    for name in ("MAKEFLAGS", "MFLAGS", "MAKELEVEL", "ONLY"):
        environment.pop(name, None)
    if os.environ.get("CI"):
        environment["CARGO_INCREMENTAL"] = "0"
    with (LOGS / f"{stage.name}.log").open("w") as log:
        process = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", script],
            cwd=ROOT,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE if stage.export else log,
            stderr=log,
            text=True,
            check=False,
        )
    if process.returncode == SKIP_STATUS:
        return Result("skipped", "".join(log_lines(stage.name)[-1:]))
    if process.returncode != 0:
        lines = log_lines(stage.name)
        causes = list(dict.fromkeys(line for line in lines if CAUSE_LINE.search(line)))[:8]
        causes += [line for line in lines[-4:] if line not in causes]
        return Result("failed", "\n  ".join([f"exit status {process.returncode}", *(line[:400] for line in causes)]))
    if not stage.export:
        return Result("passed", exports=exports)
    if not process.stdout.strip():
        return Result("failed", f"it printed no value for {stage.export}")
    return Result("passed", exports={**exports, stage.export: process.stdout.strip()})


def run_stage(stage: Stage, full: bool, results: Path) -> Result:
    """Runs `stage` if all its prerequisites passed, and prints the outcome."""
    needed = {name: read_result(results, name) for name in stage.needs}
    for name, result in needed.items():
        if result.outcome == "failed":
            return Result("failed", f"its prerequisite {name} failed")
    for result in needed.values():
        if result.outcome == "skipped":
            return result
    print(f"=== {stage.name}", flush=True)
    started = time.monotonic()
    result = execute(stage, full, {key: value for need in needed.values() for key, value in need.exports.items()})
    result.seconds = time.monotonic() - started
    lines = log_lines(stage.name)
    shown = lines[-150:] if result.outcome == "failed" else [line for line in lines if SUMMARY_LINE.match(line)][-5:]
    usage = os.times()
    seconds = f"{result.seconds:.0f} s ({usage.children_user + usage.children_system:.0f} s of CPU)"
    print("\n".join([*shown, f"--- {stage.name} {result.outcome} in {seconds}"]), flush=True)
    return result


def makefile(stages: list[Stage], command: str) -> str:
    """Returns a makefile that runs `command NAME` for each stage, in the order of `stages`.

    All prerequisites finish before any test starts, so that no build disturbs a test's timing.
    """
    names = " ".join(stage.name for stage in stages)
    prerequisites = [stage.name for stage in stages if stage.tier == "prerequisite"]
    alone = [stage.name for stage in stages if stage.alone]
    rules = [f".PHONY: .all {names}", f".all: {names}"]
    for stage in stages:
        earlier = alone[: alone.index(stage.name)] if stage.alone else alone
        after = [] if stage.tier == "prerequisite" else prerequisites + earlier
        rules.append(f"{stage.name}: {' '.join([*stage.needs, *after])}\n\t@{command.replace('$', '$$')} $@")
    return "\n".join([".DEFAULT_GOAL := .all", *rules, ""])


def report(results: dict[str, Result], counted: list[str], allow_skips: bool) -> bool:
    """Prints every failure and skip, then the counts. Returns whether the run passed."""
    for name, result in results.items():
        if result.outcome == "failed" or (result.outcome == "skipped" and name in counted):
            print(f"{result.outcome} {name}: {result.reason}")
    passed, failed, skipped = (
        sum(results[name].outcome == outcome for name in counted) for outcome in ("passed", "failed", "skipped")
    )
    if failed:
        print(f"The logs are in {LOGS}.")
    if skipped and not allow_skips:
        print("A skip is a failure in CI, and for a stage that ONLY names.")
    print(f"stages: {passed} passed, {failed} failed, {skipped} skipped")
    return passed > 0 and not failed and (allow_skips or not skipped)


def report_times(results: dict[str, Result], total_seconds: float) -> None:
    """Prints the slowest stages and prerequisites, then the elapsed time of the run."""
    slowest = sorted(((result.seconds, name) for name, result in results.items() if result.seconds), reverse=True)
    print("slowest stages, which may have run concurrently:")
    for seconds, name in [*slowest[:SLOWEST_SHOWN], (total_seconds, "total")]:
        minutes, rest = divmod(round(seconds), 60)
        print(f"{minutes:4} min {rest:02} s  {name}")


def main() -> int:
    started = time.monotonic()
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tier", choices=TIERS)
    parser.add_argument("--list", action="store_true", help="print the selected stages and run nothing")
    parser.add_argument("--table", type=Path, default=ROOT / "tests/stages.ini", help="the stage table")
    parser.add_argument("--stage", nargs=2, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    table = load(arguments.table.read_text())
    if arguments.stage:
        results, name = Path(arguments.stage[0]), arguments.stage[1]
        (results / name).write_text(dumps(asdict(run_stage(table[name], arguments.tier == "full", results))))
        return 0

    only = os.environ.get("ONLY", "").split()
    selected = select(table, arguments.tier, only)
    if arguments.list and arguments.tier == "full" and not only:
        selected += [stage for stage in table.values() if stage.tier == "named"]
    if arguments.list:
        for stage in selected:
            print(f"{stage.name:27} {stage.tier:14}{' '.join(stage.needs)}")
        return 0

    LOGS.mkdir(parents=True, exist_ok=True)
    stages = with_prerequisites(table, selected)
    environment = {name: value for name, value in os.environ.items() if name not in ("MAKEFLAGS", "MAKELEVEL")}
    if any(stage.tier in ("system", "full") for stage in selected):
        # These tiers test RocksDB as it is shipped. They also run the server where it cannot read the cache.
        environment["ROCKSDB"] = "source"
    jobs = os.environ.get("JOBS") or 2
    with tempfile.TemporaryDirectory(prefix="quorate-stages-") as directory:
        script = str(Path(__file__).resolve())
        command = [sys.executable, script, arguments.tier, f"--table={arguments.table.resolve()}", "--stage", directory]
        subprocess.run(
            ["make", "--file=-", "--no-builtin-rules", "--keep-going", f"--jobs={jobs}"],
            input=makefile(stages, shlex.join(command)),
            env=environment,
            text=True,
            check=False,
        )
        outcomes = {stage.name: read_result(Path(directory), stage.name) for stage in stages}
    passed = report(outcomes, [stage.name for stage in selected], not only and not os.environ.get("CI"))
    report_times(outcomes, time.monotonic() - started)
    return 0 if passed else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except StageError as error:
        print(f"stages: {error}", file=sys.stderr)
        sys.exit(2)
    except KeyboardInterrupt:
        sys.exit(130)
