"""The main uses of aiokafka, against the broker at `BROKER`. pytest limits each wait."""

import asyncio
import functools
import os
import uuid

import pytest
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient, NewTopic

BROKER = {"bootstrap_servers": os.environ["BROKER"]}
Producer = functools.partial(AIOKafkaProducer, **BROKER)
Consumer = functools.partial(
    AIOKafkaConsumer,
    **BROKER,
    auto_offset_reset="earliest",
    enable_auto_commit=False,
    heartbeat_interval_ms=200,
    isolation_level="read_committed",
)


def blocking(function):
    return functools.wraps(function)(lambda **given: asyncio.run(function(**given)))


@pytest.fixture
@blocking
async def topic():
    name = uuid.uuid4().hex
    admin = AIOKafkaAdminClient(**BROKER)
    await admin.start()
    await admin.create_topics([NewTopic(name, 2, 1)])
    await admin.close()
    return name


@pytest.mark.parametrize("codec", [None, "gzip", "snappy", "lz4", "zstd"])
@blocking
async def test_codec(topic, codec):
    sent = [(b"%d" % n, b"value %d" % n * 20, (("n", b"%d" % n),)) for n in range(1000)]
    async with Producer(compression_type=codec, enable_idempotence=True) as producer:
        for key, value, headers in sent:
            await producer.send(topic, value, key, partition=0, headers=list(headers))
    async with Consumer(topic) as consumer:
        read = [await consumer.getone() for _ in sent]
    assert [(it.key, it.value, it.headers) for it in read] == sent


@blocking
async def test_member_takes_over_at_the_commit(topic):
    async with Producer() as producer, Consumer(topic, group_id=topic) as staying:
        async with Consumer(topic, group_id=topic) as leaving:
            while [len(it.assignment()) for it in (staying, leaving)] != [1, 1]:
                await asyncio.sleep(0.05)
            [(_, partition)] = leaving.assignment()
            for value in b"first", b"second":
                await producer.send_and_wait(topic, value, partition=partition)
            assert (await leaving.getone()).value == b"first"
            await leaving.commit()
        assert (await staying.getone()).value == b"second"


@blocking
async def test_only_committed_transactions_count(topic):
    source = TopicPartition(topic, 1)
    async with Producer(transactional_id=topic) as producer:
        for n, end in enumerate([producer.commit_transaction, producer.abort_transaction] * 2):
            await producer.begin_transaction()
            await producer.send_and_wait(topic, b"%d" % n, partition=0)
            await producer.send_offsets_to_transaction({source: n}, topic)
            await end()
    async with Consumer(topic) as consumer:
        assert [(await consumer.getone()).value for _ in range(2)] == [b"0", b"2"]
        assert await consumer.getmany(timeout_ms=500) == {}
    async with Consumer(group_id=topic) as consumer:
        assert await consumer.committed(source) == 2
