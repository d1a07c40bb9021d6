"""A plugin of pytest: runs one share of an outside suite, and appends each outcome to a file."""

import os

from celery.app.backends import BACKEND_ALIASES

import ayder.celery  # noqa: F401

# Many tests run only if the backend's URL begins with "redis".
BACKEND_ALIASES["redislike"] = "ayder.celery:Backend"


def pytest_collection_modifyitems(items):
    share, shares = map(int, os.environ["SHARE"].split("/"))
    items[:] = items[share::shares]
    for item in items:
        if getattr(item.module, "TIMEOUT", 0) > 20:
            item.module.TIMEOUT = 20


def pytest_runtest_logreport(report):
    if report.when == "call" and report.passed:
        with open(os.environ["PASSED"], "a") as file:
            file.write(report.nodeid.split("/")[-1] + "\n")
