# The program of `java/GroupReaders.java` with librdkafka's consumers.

import os
import sys
import threading
import time

from confluent_kafka import Consumer

running = set()


def say(*words):
    os.write(1, (" ".join(map(str, words)) + "\n").encode())


def read(name, *more):
    settings = {
        "bootstrap.servers": sys.argv[1],
        "group.id": "g",
        "client.id": name,
        "group.protocol": "consumer",
        "auto.offset.reset": "earliest",
        "auto.commit.interval.ms": 200,
        **dict(setting.split("=") for setting in more),
    }
    topic = "^" + settings.pop("pattern") if "pattern" in settings else "in"

    def tell(event):
        return lambda _, partitions: [say(">", event, name, one.partition) for one in partitions]

    consumer = Consumer(settings)
    consumer.subscribe([topic], on_assign=tell("got"), on_revoke=tell("gave"), on_lost=tell("lost"))
    while name in running:
        record = consumer.poll(0.1)
        if record is not None and record.error():
            say("> failed", name, record.error())
        elif record is not None:
            say("> read", name, record.partition(), record.value().decode())
    consumer.close()
    say("closed", name)


with open(sys.argv[2]) as orders:
    while True:
        words = orders.readline().split()
        if not words:
            time.sleep(0.05)
        elif words[0] == "stop":
            running.discard(words[1])
        else:
            running.add(words[1])
            threading.Thread(target=read, args=words[1:]).start()
