"""Copies the README's headline figures from the tables of the performance page.

Usage: readme.py PAGE README.
"""

import re
import sys
from pathlib import Path

# The README's label, the table, the start of its row, and the unit.
HEADLINES = [
    ("CPU time of three members for each write through kube-apiserver", "kubernetes", "Workload: store CPU", " µs"),
    ("Median latency of those writes", "kubernetes", "Workload: API write p50", " ms"),
    ("Restart of kube-apiserver with 100,000 pods", "kubernetes", "API server restart: time until ready", " s"),
    ("Successful Lease renewals at the quota", "full-store", "Live objects | Lease renewals", ""),
    ("Failed requests when the leader's disk stalls for 20 s, with all members listed", "failures", "`disk-stall-leader`", ""),
]


def table(name: str) -> re.Pattern[str]:
    return re.compile(rf"(?<=<!-- {name}: begin -->\n).*?(?=<!-- {name}: end -->)", re.DOTALL)


def figures(page: str, name: str, start: str) -> list[str]:
    """Return etcd's and Quorate's figure, which are in two cells or in one."""
    (rows,) = table(name).findall(page)
    (row,) = (row for row in rows.splitlines() if row.startswith(f"| {start}"))
    return re.split(r" [|/] ", row.removeprefix(f"| {start}").rstrip(" |"))[1:3]


def updated(readme: str, page: str) -> str:
    lines = ["| [Measured](docs/performance.md) on two cores | etcd | Quorate |", "|---|---|---|"]
    for label, name, start, unit in HEADLINES:
        etcd, quorate = figures(page, name, start)
        lines.append(f"| {label} | {etcd}{unit} | {quorate}{unit} |")
    before, after = table("headlines").split(readme)
    return before + "\n".join(lines) + "\n" + after


if __name__ == "__main__":
    page, readme = map(Path, sys.argv[1:])
    readme.write_text(updated(readme.read_text(), page.read_text()))
