"""Writes to the outbox, or relays it and prints errors: outbox.py write|relay DRIVER NODE PORT."""

import asyncio
import os
import signal
import sys
from contextlib import suppress

from ayder import AsyncAyder, Ayder

action, driver, node, port = sys.argv[1:]
DSN = f"postgresql://postgres@127.0.0.1:{port}/postgres"
OPTIONS = {"key": "k", "headers": {"task": 'é\0"%s'}, "delay": 60}


def report(error):
    print(repr(error), flush=True)


def connect():
    if driver == "psycopg":
        import psycopg.rows

        return psycopg.connect(DSN, row_factory=psycopg.rows.dict_row)
    if driver == "psycopg2":
        import psycopg2

        return psycopg2.connect(DSN)
    import django
    from django.conf import settings
    from django.db import connections

    if not settings.configured:
        place = {"HOST": "127.0.0.1", "PORT": port, "NAME": "postgres", "USER": "postgres"}
        settings.configure(
            DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", **place}}
        )
    django.setup()
    return connections.create_connection("default")


def blocking():
    outbox = Ayder(node).outbox
    if action == "relay":
        relay = outbox.relay(connect, on_error=report)
        signal.signal(
            signal.SIGHUP,
            lambda *_: os.write(1, f"health {relay.refused_rows} {relay.oldest_age}\n".encode()),
        )
        relay.wait()
        return
    db = connect()
    if driver == "django":
        db.set_autocommit(False)
    outbox.create(db)
    outbox.produce(db, driver, "undone")
    db.rollback()
    for value, options in ((b"\xff", {}), ("\0", {}), ("x", {"partition": 1})):
        with suppress(TypeError):
            outbox.produce(db, driver, value, **options)
    with suppress(TypeError):
        asyncio.run(AsyncAyder(node).outbox.produce(db, driver, "wrong client"))
    outbox.produce(db, driver, {"n": 1}, **OPTIONS)
    outbox.produce(db.cursor(), driver, "plain")
    db.commit()


async def awaiting():
    if driver == "asyncpg":
        from asyncpg import connect
    else:
        from psycopg import AsyncConnection

        connect = AsyncConnection.connect
    outbox = AsyncAyder(node).outbox
    if action == "relay":
        await outbox.relay(lambda: connect(DSN), on_error=report).wait()
        return
    db = await connect(DSN)
    with suppress(ZeroDivisionError):
        async with db.transaction():
            await outbox.create(db)
            await outbox.produce(db, driver, "undone")
            raise ZeroDivisionError
    async with db.transaction():
        with suppress(TypeError):
            Ayder(node).outbox.produce(db, driver, "wrong client")
            sys.exit("The blocking client took an async connection")
        await outbox.produce(db, driver, {"n": 1}, **OPTIONS)
        await outbox.produce(db, driver, "plain")
    await db.close()


if driver.startswith("async"):
    asyncio.run(awaiting())
else:
    blocking()
