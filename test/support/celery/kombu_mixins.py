"""Applies the mixins of Kombu's transport tests to the broker of TEST_BROKER."""

import os
import re

import pytest
from kombu import Connection
from t.integration import common

URL = os.environ["TEST_BROKER"]
DEAD = re.sub(r":\d+/", ":1/", URL)

for name, mixin in list(vars(common).items()):
    if name.startswith("Bas"):
        order = {"PRIORITY_ORDER": "desc" if URL.startswith("redis") else "asc"}
        globals()[f"test_{name}"] = type(name, (mixin,), order)


@pytest.fixture
def connection():
    return Connection(URL)


@pytest.fixture
def invalid_connection():
    return Connection(DEAD, connect_timeout=1)


@pytest.fixture
def failover_connection():
    return Connection(f"{DEAD};{URL}")
