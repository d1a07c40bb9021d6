"""A worker of Ayder with an empty handler.

Usage: with_ayder.py blocking|asyncio URL TOPIC N, or with_ayder.py tasks|calls URL NAME N
"""

import asyncio
import sys

from round_trip import print_round_trip

from ayder import AsyncAyder, Ayder

kind, url, topic, concurrency = sys.argv[1:]


async def work_with_asyncio() -> None:
    async def empty(job: object, txn: object) -> None:
        pass

    await AsyncAyder(url).work(topic, "g", empty, concurrency=int(concurrency)).wait()


if kind == "asyncio":
    asyncio.run(work_with_asyncio())
elif kind == "blocking":
    Ayder(url).work(topic, "g", lambda job, txn: None, concurrency=int(concurrency)).wait()
else:
    tasks = Ayder(url).tasks(topic)
    tasks.task(lambda name: None, name="empty")
    call = tasks.task(lambda: 1, name="call", result_ttl=60)
    if kind == "tasks":
        tasks.work(concurrency=int(concurrency)).wait()
    else:
        print_round_trip(lambda: call.send().result(30))
