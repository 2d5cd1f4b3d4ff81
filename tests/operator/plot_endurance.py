#!/usr/bin/python3
"""Plots the disk usage, memory and write latency of an endurance run over time."""

import argparse
import csv
from collections import defaultdict
from pathlib import Path

from matplotlib.figure import Figure

# Each panel has an axis label and its measurements, with their legend entries.
PANELS = {
    "Percent": {"usage % of quota": "Usage of the quota", "member disk %": "Usage of the volume"},
    "Anonymous memory, MiB": {
        "member memory MiB": "Member",
        "agent memory MiB": "Backup agent",
        "operator memory MiB": "Operator",
    },
    "Latency, ms": {"slowest write ms": "Slowest write"},
}
BUCKET_SECONDS = 10


def read_peaks(path: Path) -> dict[str, dict[int, float]]:
    """Returns the highest value among all pods, by measurement and time bucket."""
    peaks: dict[str, dict[int, float]] = defaultdict(dict)
    with path.open(newline="") as samples:
        for row in csv.DictReader(samples):
            series, bucket = peaks[row["measurement"]], int(row["seconds"]) // BUCKET_SECONDS
            series[bucket] = max(series.get(bucket, 0), float(row["value"]))
    return peaks


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("samples", type=Path, help="the run's CSV file")
    parser.add_argument("output", type=Path, help="an SVG or PNG file")
    arguments = parser.parse_args()
    peaks = read_peaks(arguments.samples)
    figure = Figure(figsize=(9, 7), layout="constrained")
    figure.suptitle(f"Highest value of any pod in each {BUCKET_SECONDS} s")
    panels = figure.subplots(len(PANELS), sharex=True)
    for panel, (label, measurements) in zip(panels, PANELS.items(), strict=True):
        for measurement, name in measurements.items():
            series = peaks[measurement]
            if not series:
                parser.error(f"{arguments.samples} has no samples of '{measurement}'")
            panel.plot([bucket * BUCKET_SECONDS / 60 for bucket in series], list(series.values()), label=name)
        panel.set_ylabel(label)
        panel.set_ylim(bottom=0)
        panel.grid(alpha=0.3)
        panel.legend(loc="upper left", bbox_to_anchor=(1, 1))
    panels[-1].set_xlabel("Minutes")
    figure.savefig(arguments.output)


if __name__ == "__main__":
    main()
