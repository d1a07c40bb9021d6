"""Sends tasks in the transactions of one package: outbox_packages.py PACKAGE NODE DATABASE."""

import asyncio
import inspect
import sys
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager, suppress
from urllib.parse import urlsplit

from ayder import AsyncAyder, Ayder
from ayder._log import log

name, node, url = sys.argv[1:]
ayder = (AsyncAyder if "async" in name else Ayder)(node)


async def done(result):
    return await result if inspect.isawaitable(result) else result


async def check_flush(db):
    """A keyed row before a pending update gets a warning, and leaves the update pending."""
    from sqlalchemy import Column, Integer, orm, text

    class Order(orm.declarative_base()):
        __tablename__ = "pending"
        id = Column(Integer, primary_key=True)

    await done(ayder.outbox.create(db))
    await done(db.execute(text("CREATE TABLE pending (id int)")))
    db.add(order := Order(id=1))
    await done(db.flush())
    order.id, warnings = 2, []
    log.warning = lambda _, text: warnings.append(text)
    for key, count in ((None, 0), ("k", 1)):
        await done(ayder.outbox.produce(db, "t", "v", key=key))
        assert (len(warnings), len(db.dirty)) == (count, 1)
    await done(db.rollback())


async def sqlalchemy(kind, driver):
    from sqlalchemy import create_engine, orm
    from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

    create, session = (
        (create_async_engine, AsyncSession) if "async" in name else (create_engine, orm.Session)
    )
    engine = create(url.replace("://", f"+{driver}://"))
    db, bare = [
        session(one) if kind == "session" else await done(one.connect())
        for one in (engine, engine.execution_options(isolation_level="AUTOCOMMIT"))
    ]
    if kind == "session":
        await check_flush(db)
    return db, db.begin, db.begin_nested, bare


async def opened():
    """The object to pass, what begins a transaction and a savepoint, and an object without any."""
    if name.startswith("sqlalchemy"):
        return await sqlalchemy(*name.split("-")[1:])
    if name == "asyncpg":
        import asyncpg

        pool = await asyncpg.create_pool(url, min_size=1)
        db = await pool.acquire()
        return db, db.transaction, db.transaction, pool
    if name == "django":
        from django.conf import settings
        from django.db import connection, transaction

        place = {
            "HOST": "127.0.0.1",
            "PORT": urlsplit(url).port,
            "NAME": "postgres",
            "USER": "postgres",
        }
        settings.configure(
            DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", **place}}
        )
        return connection, transaction.atomic, transaction.atomic, connection
    if name == "psycopg2":
        import psycopg2

        @contextmanager
        def savepoint():
            db.cursor().execute("SAVEPOINT s")
            with suppress(ZeroDivisionError):
                yield
            db.cursor().execute("ROLLBACK TO s")

        db = psycopg2.connect(url)
        db.autocommit = True
        return db, lambda: db, savepoint, db.cursor()
    from psycopg import AsyncConnection, Connection

    db = await done(
        (AsyncConnection if "async" in name else Connection).connect(url, autocommit=True)
    )
    return db, db.transaction, db.transaction, db


@asynccontextmanager
async def within(begin):
    with suppress(ZeroDivisionError):
        async with AsyncExitStack() as stack:
            await done(
                (stack.enter_async_context if "async" in name else stack.enter_context)(begin())
            )
            yield


async def send(db, step):
    log.warning = lambda *_: print(f"warned of {step}")
    await done(
        ayder.tasks("mail").send("welcome", {"step": step, "text": "$1 ? %s :a '"}, outbox=db)
    )
    if step == "undone":
        raise ZeroDivisionError


async def main():
    db, begin, savepoint, bare = await opened()
    async with within(begin):
        await done(ayder.outbox.create(db))
    for step in ("first", "undone"):
        async with within(begin):
            await send(db, step)
    async with within(begin):
        async with within(savepoint):
            await send(db, "undone")
        await send(db, "kept")
    for step in ("bare", "again"):
        try:
            await send(bare, step)
        except TypeError as error:
            print("refused" if "has the transaction" in str(error) else error)
        if name == "django":
            bare.close()


if "async" in name:
    asyncio.run(main())
else:
    # Nothing suspends it, and Django refuses to block a running loop.
    with suppress(StopIteration):
        main().send(None)
