"""A plugin of pytest: runs one share of an outside suite, and lists the tests that pass."""

import os

called, spoilt = set(), set()


def pytest_collection_modifyitems(items):
    share, shares = map(int, os.environ["SHARE"].split("/"))
    items[:] = items[share::shares]


def pytest_runtest_logreport(report):
    """Subtests report under the name of their test."""
    if report.outcome == "rerun":
        spoilt.discard(report.nodeid)
    elif not report.passed:
        spoilt.add(report.nodeid)
    elif report.when == "call":
        called.add(report.nodeid)


def pytest_sessionfinish():
    with open(os.environ["PASSED"], "a") as file:
        file.write("".join(it.split("/")[-1] + "\n" for it in called - spoilt))
