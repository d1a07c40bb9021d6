"""The jobs that use the Python client, with its defaults. Usage: N=1000 python client.py JOB"""

import os
import sys
import threading
from itertools import islice
from pathlib import Path

from ayder import Ayder

COUNT = int(os.environ["N"])
ayder = Ayder(os.environ["AYDER_URL"])


def produce():
    ayder.produce_many("python", Path("orders.ndjson").read_text().splitlines())


def consume():
    values, done = [], threading.Event()

    def take(page, _):
        values.extend(message.json() for message in page)
        if len(values) >= COUNT:
            done.set()

    with ayder.consume("orders", "python", take):
        done.wait()


def tail():
    for message in islice(ayder.tail("orders", start="earliest"), COUNT):
        message.json()


globals()[sys.argv[1]]()
