"""Prints Markdown tables."""
import statistics
import sys


def header(*cells):
    print()
    row(*cells)
    print("|---" * len(cells) + "|")


def row(*cells):
    print("|", " | ".join(text(cell) for cell in cells), "|", flush=True)


def text(cell):
    if isinstance(cell, float):
        return f"{cell:.3g}"
    if isinstance(cell, int):
        return f"{cell:,}"
    return cell


def summary(title, ratios):
    mean = statistics.geometric_mean(ratios)
    print(f"\n{title}: geometric mean {mean:.3g}, lowest {min(ratios):.3g}, highest {max(ratios):.3g}")


def require_equal(name, is_equal):
    if not is_equal:
        sys.exit(f"{name}: the answers differ")


def selected(queries, options):
    """Returns the items of a dictionary that --only names."""
    for name in options.only or []:
        if name not in queries:
            sys.exit(f"unknown query {name}; choose from {', '.join(queries)}")
    return [(name, queries[name]) for name in options.only or queries]
