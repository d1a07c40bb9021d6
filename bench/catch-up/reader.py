"""Reads a topic through the Python client. Usage: reader.py consumer|tail URL TOPIC RECORDS"""

import sys
from itertools import islice
from threading import Event
from uuid import uuid4

from ayder import Ayder, Page, Transaction

kind, url, topic = sys.argv[1:4]
left = int(sys.argv[4])
finished = Event()


def count(page: Page, _: Transaction) -> None:
    global left
    left -= len(page)
    if left == 0:
        finished.set()


client = Ayder([url])
if kind == "tail":
    left -= sum(1 for _ in islice(client.tail(topic, start="earliest"), left))
else:
    consumer = client.consume(topic, str(uuid4()), count)
    finished.wait()
    consumer.stop()
sys.exit(left != 0)
