"""Draws the results of growth.py and peers/measure.py. It needs matplotlib."""

from matplotlib.figure import Figure

# The jobs of a panel, what one unit of their cost is, and what their size is.
GROWTH = [
    (("read/",), "decode one byte", "bytes in a read"),
    (("relay", "copy"), "SEND in, MESSAGE out", "bytes of the body"),
    (("ack/",), "an ACK in any order,\nand a delivery", "unacknowledged deliveries"),
    (("settle",), "a delivery, and its part\nof a cumulative ACK", "deliveries in the ACK"),
    (("idle",), "a heart-beat out, and one in", "idle sessions"),
]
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
                    sizes, costs = zip(*((row["size"], row[unit]) for row in rows))
                    axes.plot(sizes, costs, "o-", markersize=3, label=job)
            axes.set(xscale="log", ylabel=unit, ylim=(0, 1.1 * axes.get_ylim()[1]))
            axes.grid(alpha=0.3)
        column[0].set_title(title)
        column[0].legend()
        column[1].set_xlabel(size)
    figure.savefig(file, dpi=80)


def peers(results, file):
    """One row for each job, with a bar for each contestant that has a result."""
    jobs = {}
    for name, result in results.items():
        job, contestant = name.rsplit("/", 1)
        if "reason" not in result:
            jobs.setdefault(job, {})[contestant] = result
    heights = [len(contestants) for contestants in jobs.values()]
    figure = Figure(figsize=(12, sum(heights) / 5 + len(jobs) / 2), layout="constrained")
    rows = figure.subplots(len(jobs), 3, sharey="row", height_ratios=heights, squeeze=False)
    for row, (job, contestants) in zip(rows, jobs.items()):
        names = sorted(contestants, key=lambda name: -contestants[name]["nanoseconds"])
        colours = ["C0" if name.startswith("ours") else "silver" for name in names]
        for axes, unit in zip(row, [*UNITS, "allocations"]):
            values = [contestants[name][unit] for name in names]
            bars = axes.barh(names, [value or 0 for value in values], color=colours)
            labels = ["not counted" if value is None else f"{value:,.0f}" for value in values]
            axes.bar_label(bars, labels, padding=3)
            axes.set(xticks=[], xlim=(0, 1.3 * max(1, axes.get_xlim()[1])))
            axes.set_title(f"{job}: {unit}", fontsize="medium")
    figure.savefig(file, dpi=80)
