"""Draws the CPU rows in the output of `quorate-bench objects` as a bar chart.

Usage: chart.py TABLE CHART.
"""

import sys
from html import escape
from pathlib import Path

CPU = ", µs of CPU per "
LEFT, WIDTH, TOP, ROW, BAR = 290, 380, 70, 46, 16
SERVERS = [("etcd", "#9aa5b1"), ("Quorate", "#1f6feb")]


def text(x: float, y: float, content: str, attributes: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" {attributes}>{escape(content)}</text>'


def bar(x: float, y: float, width: float, color: str) -> str:
    return f'<rect x="{x:.0f}" y="{y:.0f}" width="{width:.0f}" height="{BAR}" fill="{color}"/>'


def chart(table: str) -> str:
    rows = [line.strip("| ").split(" | ") for line in table.splitlines() if CPU in line]
    height = TOP + ROW * len(rows)
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 760 {height}" font-family="sans-serif" font-size="13">',
        '<rect width="100%" height="100%" fill="white"/>',
        text(16, 24, "Server CPU time per pod; lower is better. Each pair of bars has its own scale.", 'font-weight="bold"'),
    ]
    for number, (name, color) in enumerate(SERVERS):
        parts += [bar(LEFT + 90 * number, 38, BAR, color), text(LEFT + 90 * number + 22, 51, name)]
    for number, (label, *cells, _) in enumerate(rows):
        y, values = TOP + ROW * number, [float(cell) for cell in cells]
        parts.append(text(LEFT - 10, y + BAR + 5, label.split(CPU)[0].replace("`", ""), 'text-anchor="end"'))
        for server, ((_, color), value) in enumerate(zip(SERVERS, values, strict=True)):
            width, top = WIDTH * value / max(values), y + server * (BAR + 1)
            parts += [bar(LEFT, top, width, color), text(LEFT + width + 6, top + 13, f"{value:g} µs")]
    return "\n".join([*parts, "</svg>\n"])


def main() -> None:
    table_path, chart_path = (Path(argument) for argument in sys.argv[1:])
    chart_path.write_text(chart(table_path.read_text()))


main()
