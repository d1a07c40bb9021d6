"""Measures the time from a send to its result."""

from collections.abc import Callable
from statistics import median
from time import perf_counter


def print_round_trip(call: Callable[[], object], count: int = 200) -> None:
    """Prints the median in milliseconds."""
    times = []
    for _ in range(count):
        began = perf_counter()
        call()
        times.append(perf_counter() - began)
    print(median(times) * 1000)
