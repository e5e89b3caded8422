"""Draws the results of growth.py and peers/measure.py. It needs matplotlib."""

from matplotlib.figure import Figure

# The jobs of a panel, what one unit of their cost is, and what their size is.
GROWTH = [
    (("read/",), "Decoding, per byte", "bytes per read"),
    (("relay", "copy"), "Relaying, per byte of body", "body size in bytes"),
    (("ack/",), "One ACK and one new delivery", "unacknowledged messages"),
    (("settle",), "Delivery and cumulative ACK,\nper message", "messages per ACK"),
    (("idle",), "Sending and receiving\none heart-beat", "idle sessions"),
]
LEGENDS = {
    "read/small": "322-byte frames",
    "read/large-counted": "1 MiB, content-length",
    "read/large-to-nul": "1 MiB, no content-length",
    "relay": "SEND in, MESSAGE out",
    "copy": "copying only",
    "ack/1.2": "STOMP 1.2",
    "ack/1.1": "STOMP 1.1",
    "ack/1.0": "STOMP 1.0",
}
TITLES = {
    "headers/varied/whole": "Decode varied frames and read every header",
    "headers/varied-escaped/whole": "Decode varied frames with escapes and read every header",
    "decode/varied/whole": "Decode varied frames without reading headers",
    "headers/small/whole": "Decode a MESSAGE and read every header",
    "headers/escaped/whole": "Decode a MESSAGE with escapes and read every header",
    "decode/small/whole": "Decode a MESSAGE without reading headers",
    "decode/large-to-nul/16": "Decode 1 MiB from 16-byte reads",
    "encode/send": "Encode a SEND",
}
OURS = {
    "decode": {"ours-owned": "stomp-proto", "ours-borrowed": "stomp-proto: Scanner"},
    "encode": {
        "ours-borrowed": "stomp-proto: existing Frame",
        "ours-parts": "stomp-proto: FrameWriter",
        "ours-built": "stomp-proto: new Frame",
    },
}
UNITS = ["instructions", "nanoseconds"]


def growth(results, file):
    """One column for each kind of job, one row for each unit."""
    panels = [panel for panel in GROWTH if any(job.startswith(panel[0]) for job in results)]
    figure = Figure(figsize=(3 * len(panels), 6), layout="constrained")
    columns = figure.subplots(2, len(panels), sharex="col", squeeze=False).T
    for column, (prefixes, title, size) in zip(columns, panels):
        for axes, unit in zip(column, UNITS):
            for job, rows in results.items():
                if job.startswith(prefixes):
                    sizes, costs = zip(*((row["size"], per_item(job, row, unit)) for row in rows))
                    axes.plot(sizes, costs, "o-", markersize=3, label=LEGENDS.get(job))
            axes.set(xscale="log", ylabel=unit, ylim=(0, 1.1 * axes.get_ylim()[1]))
            axes.grid(alpha=0.3)
        column[0].set_title(title)
        if column[0].get_legend_handles_labels()[0]:
            column[0].legend(fontsize="x-small")
        column[1].set_xlabel(f"{size} (log scale)")
    figure.savefig(file, dpi=80)


def per_item(job: str, row: dict[str, float], unit: str) -> float:
    """The cost in the unit of the job's panel. Relaying is measured per message, and drawn per byte."""
    return row[unit] / row["size"] if job in ("relay", "copy") else row[unit]


def peers(results, file):
    """One row for each job, with a bar for each contestant that has a result."""
    jobs = {}
    # The main comparison comes first.
    for name, result in sorted(results.items(), key=lambda item: not item[0].startswith("headers/")):
        job, contestant = name.rsplit("/", 1)
        contestant = OURS["encode" if job.startswith("encode/") else "decode"].get(contestant, contestant)
        if "reason" not in result:
            jobs.setdefault(job, {})[contestant] = result
    heights = [len(contestants) for contestants in jobs.values()]
    figure = Figure(figsize=(12, sum(heights) / 5 + len(jobs)), layout="constrained")
    rows = figure.subplots(len(jobs), 3, sharey="row", height_ratios=heights, squeeze=False)
    for row, (job, contestants) in zip(rows, jobs.items()):
        names = sorted(contestants, key=lambda name: -contestants[name]["nanoseconds"])
        colours = ["C0" if name.startswith("stomp-proto") else "silver" for name in names]
        for axes, unit in zip(row, [*UNITS, "allocations"]):
            values = [contestants[name][unit] for name in names]
            bars = axes.barh(names, [value or 0 for value in values], color=colours)
            digits = 1 if unit == "allocations" else 0
            labels = ["not counted" if value is None else f"{value:,.{digits}f}" for value in values]
            axes.bar_label(bars, labels, padding=3)
            axes.set(xlabel=f"{unit} per frame", xlim=(0, 1.4 * max(1, axes.get_xlim()[1])))
            axes.locator_params(axis="x", nbins=5)
        row[1].set_title(f"{TITLES.get(job, job)} (lower is better)")
    figure.savefig(file, dpi=80)
