"""Draws the rows that `run` writes to standard input, as JSON, into the file of the argument."""

import json
import sys

from matplotlib.figure import Figure

rows = json.load(sys.stdin)
figure = Figure(figsize=(12, 9), layout="constrained")
titles = {"rate": "messages a second", "cpu": "processor µs a message", "peak": "peak memory, MiB"}
for axes, (key, title) in zip(figure.subplots(1, 3, sharey=True), titles.items()):
    for broker, marker in zip(next(iter(rows.values())), "os^"):
        axes.plot([row[broker][key] for row in rows.values()], list(rows), marker, label=broker)
    axes.set(title=title, xscale="log", ylim=(len(rows), -1))
    axes.grid(alpha=0.3)
# With only one power of ten on the memory axis, its minor ticks would get labels, which overlap.
axes.set_xlim(left=10)
figure.legend(*axes.get_legend_handles_labels(), loc="outside upper center", ncols=3)
figure.savefig(sys.argv[1], dpi=80)
