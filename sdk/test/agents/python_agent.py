"""The agent (see ../agent.py) for the Python clients, Django and SQLAlchemy."""

import asyncio
import builtins
import contextlib
import contextvars
import functools
import inspect
import json
import logging
import sys
import time
import traceback
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from typing import Any

import phantomdb
import psycopg
import psycopg_pool
import python_documents

POOL_SIZE = 16
BALANCE = "SELECT balance FROM account WHERE id = %s"
SET_BALANCE = "UPDATE account SET balance = %s WHERE id = %s"
POINT = "SELECT doc, version FROM points WHERE _id = %s"
NOTE = "INSERT INTO ledger (transfer) VALUES (%s)"


class ApplicationError(Exception):
    pass


def client_options(request):
    return {"discover": request["discover"], "node_timeout": request["node_timeout_ms"] / 1000}


def saga_result(value):
    return len(value) if isinstance(value, list) else getattr(value, "state", value)


@contextlib.contextmanager
def grouped() -> Iterator[None]:
    try:
        yield
    except Exception as error:
        raise builtins.ExceptionGroup("branches", [psycopg.errors.InFailedSqlTransaction(), error]) from None


async def returns_coroutine(*_: object) -> object:
    return asyncio.sleep(0)


def generator(*_: object) -> Iterator[None]:
    yield


class Blocking:
    client = driver = None
    branches: list[tuple[contextvars.Context, Any, Any]] = []

    def open(self, request):
        if self.client:
            self.client.close()
        self.client = phantomdb.connect(request["url"], pool_size=POOL_SIZE, **client_options(request))

    def transaction(self, steps, **options):
        return self.call(lambda connection: self.run(connection, steps), **options)

    def call(self, function: Callable[..., Any], **options: Any) -> Any:
        return self.client.transaction(function, **options)

    def join(self, _: object) -> None:
        while self.branches:
            context, handle, steps = self.branches.pop()
            with contextlib.suppress(Exception):
                context.run(self.run, handle, steps)

    def mistake(self, handle: Any, name: str) -> Any:
        mistakes = {
            "coroutine": lambda: self.call(returns_coroutine),
            "generator": lambda: self.call(generator),
            "isolationLevel": lambda: self.call(print, isolationLevel="serializable"),
            "release": lambda: handle.close(),
        }
        return mistakes[name]()

    def run(self, handle, steps):
        result = None
        for step in steps:
            match step:
                case {"sql": text}:
                    result = self.value(handle, text)
                case {"swallow": text}:
                    with contextlib.suppress(Exception):
                        self.value(handle, text)
                case {"fail": True}:
                    raise ApplicationError
                case {"nested": inner}:
                    with contextlib.suppress(Exception):
                        self.transaction(inner)
                case {"transfer": transfer}:
                    self.transfer(handle, *transfer)
                case {"saga": name, "args": args, "key": key}:
                    result = str(self.client.sagas.start(name, *args, key=key))
                case {"collection": _}:
                    result = python_documents.call(self.client, step)
                case {"cancel": True}:
                    self.sleeping = handle
                    self.value(handle, "SELECT pg_sleep(3600)")
                case {"late": inner}:
                    self.branches.append((contextvars.copy_context(), handle, inner))
                case {"join": True}:
                    self.join(None)
                case {"group": inner}:
                    with grouped():
                        self.run(handle, inner)
                case {"own": method}:
                    getattr(handle, method)()
                case {"objects": True}:
                    self.write_objects(handle, *self.objects)
                case {"mistake": name}:
                    self.mistake(handle, name)
        return result

    def value(self, connection, text):
        return connection.execute(text).fetchone()[0]

    def transfer(self, connection, number, source, target):
        for account, change in ((source, -1), (target, 1)):
            (balance,) = connection.execute(BALANCE, [account]).fetchone()
            connection.execute(SET_BALANCE, [balance + change, account])
        connection.execute(NOTE, [number])

    def cancel(self, _):
        self.sleeping.cancel()

    def query(self, request):
        with self.client.connection() as connection:
            return self.value(connection, request["sql"])

    def follower(self, request):
        with self.client.follower() as connection:
            return self.value(connection, request["sql"])

    def nodes(self, _):
        return self.client.nodes

    def resolve(self, request):
        return self.client.resolve(request["key"])

    def call_saga(self, request):
        reason = [] if request["call"] in ("wait", "get", "steps") else ["a test"]
        return getattr(self.client.sagas, request["call"])(request["saga"], *reason)

    def saga(self, request):
        return saga_result(self.call_saga(request))

    def collection(self, request):
        return python_documents.call(self.client, request["step"])

    def open_driver(self, request):
        if self.driver:
            self.driver.close()
        self.driver = psycopg_pool.ConnectionPool(request["url"], min_size=1, kwargs={"autocommit": True}, open=True)

    def point_query(self, request):
        """A function that runs it once."""
        source = self.driver if request["side"] == "driver" else self.client
        if request["query"] == "row":
            return functools.partial(self.fetch, source, BALANCE, 1)
        if source is self.driver:
            return functools.partial(self.fetch, source, POINT, "1")
        return functools.partial(self.client.collection("points").get, "1")

    def fetch(self, source, text, key):
        with source.connection() as connection:
            return connection.execute(text, [key]).fetchone()

    def time(self, request):
        query, nanoseconds = self.point_query(request), []
        for _ in range(request["count"]):
            began = time.perf_counter_ns()
            assert query()
            nanoseconds.append(time.perf_counter_ns() - began)
        return nanoseconds


class Async(Blocking):
    async def open(self, request):
        if self.client:
            await self.client.close()
        self.client = await phantomdb.connect_async(request["url"], pool_size=POOL_SIZE, **client_options(request))

    async def transaction(self, steps, **options):
        return await self.call(lambda connection: self.run(connection, steps), **options)

    async def run(self, connection, steps):
        result = None
        for step in steps:
            match step:
                case {"sql": text}:
                    result = await self.value(connection, text)
                case {"swallow": text}:
                    with contextlib.suppress(Exception):
                        await self.value(connection, text)
                case {"fail": True}:
                    raise ApplicationError
                case {"nested": inner}:
                    with contextlib.suppress(Exception):
                        await self.transaction(inner)
                case {"transfer": transfer}:
                    await self.transfer(connection, *transfer)
                case {"objects": True}:
                    await connection.run_sync(self.write_objects, *self.objects)
                case {"branches": inner}:
                    await asyncio.gather(*(self.run(connection, [branch]) for branch in inner))
                case {"saga": name, "args": args, "key": key}:
                    result = str(await self.client.sagas.start(name, *args, key=key))
                case {"collection": _}:
                    result = await python_documents.call(self.client, step)
                case {"cancel": True}:
                    self.sleeping = asyncio.current_task()
                    await self.value(connection, "SELECT pg_sleep(3600)")
                case {"late": inner}:
                    self.branches.append((contextvars.copy_context(), connection, inner))
                case {"join": True}:
                    await self.join(None)
                case {"group": inner}:
                    async with asyncio.TaskGroup() as group:
                        group.create_task(self.run(connection, inner))
                case {"own": method}:
                    await getattr(connection, method)()
                case {"mistake": name}:
                    await self.mistake(connection, name)
        return result

    async def join(self, _: object) -> None:
        while self.branches:
            context, connection, steps = self.branches.pop()
            with contextlib.suppress(Exception):
                await context.run(asyncio.create_task, self.run(connection, steps))

    async def value(self, connection, text, params=None):
        return (await (await connection.execute(text, params)).fetchone())[0]

    async def transfer(self, connection: Any, number: int, source: int, target: int) -> None:
        for account, change in ((source, -1), (target, 1)):
            await connection.execute(SET_BALANCE, [await self.value(connection, BALANCE, [account]) + change, account])
        await connection.execute(NOTE, [number])

    async def cancel(self, _):
        self.sleeping.cancel()

    async def query(self, request):
        async with self.client.connection() as connection:
            return await self.value(connection, request["sql"])

    async def follower(self, request):
        async with self.client.follower() as connection:
            return await self.value(connection, request["sql"])

    async def resolve(self, request):
        return await self.client.resolve(request["key"])

    async def saga(self, request):
        return saga_result(await self.call_saga(request))

    async def collection(self, request):
        return await python_documents.call(self.client, request["step"])

    async def open_driver(self, request):
        if self.driver:
            await self.driver.close()
        self.driver = psycopg_pool.AsyncConnectionPool(request["url"], min_size=1, kwargs={"autocommit": True}, open=False)
        await self.driver.open(wait=True)

    async def fetch(self, source, text, key):
        async with source.connection() as connection:
            return await (await connection.execute(text, [key])).fetchone()

    async def time(self, request):
        query, nanoseconds = self.point_query(request), []
        for _ in range(request["count"]):
            began = time.perf_counter_ns()
            assert await query()
            nanoseconds.append(time.perf_counter_ns() - began)
        return nanoseconds


def sqlalchemy_agent(is_async: bool = False) -> Blocking:
    import phantomdb.sqlalchemy
    import phantomdb.sqlalchemy_asyncio
    from sqlalchemy import event, orm, text

    class Base(orm.DeclarativeBase):
        pass

    class Account(Base):
        __tablename__ = "account"
        id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
        balance: orm.Mapped[int]

    class Entry(Base):
        __tablename__ = "ledger"
        id: orm.Mapped[uuid.UUID] = orm.mapped_column(primary_key=True, default=uuid.uuid4)
        transfer: orm.Mapped[int]

    class Item(Base):
        __tablename__ = "item"
        id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
        n: orm.Mapped[int]

    @contextlib.contextmanager
    def older_objects(agent: Any, steps: list[object]) -> Iterator[Callable[[orm.Session], None]]:
        """Makes the objects of the step `objects`, and gives a function that counts the commits of a session."""
        if {"objects": True} not in steps:
            yield lambda _: None
            return
        agent.objects, commits = [Item(id=-1, n=10), Item(id=-2, n=20), Item(n=30)], []
        for stored in agent.objects[:2]:
            orm.make_transient_to_detached(stored)
        agent.objects[0].n += 1
        yield lambda session: event.listen(session, "after_commit", lambda _: commits.append(1))
        assert len(commits) == 1, f"after_commit has fired {len(commits)} times"
        assert agent.objects[2].id, "the new object has lost its key"

    class Agent(Blocking):
        def open(self, request):
            if self.client:
                self.engine.dispose()
            super().open(request)
            self.engine = phantomdb.sqlalchemy.create_engine(self.client, pool_size=POOL_SIZE, max_overflow=0)

        def transaction(self, steps, **options):
            def function(session: orm.Session) -> object:
                result = self.run(session, steps)
                watch(session)
                return result

            with older_objects(self, steps) as watch:
                return self.call(function, **options)

        def call(self, function: Callable[..., Any], **options: Any) -> Any:
            return phantomdb.sqlalchemy.transaction(self.engine, function, **options)

        def write_objects(self, session: orm.Session, changed: Item, deleted: Item, new: Item) -> None:
            session.add(changed)
            session.delete(deleted)
            if new.id is None:
                session.add(new)
            session.flush()

        def value(self, session, statement):
            return session.scalar(text(statement))

        def transfer(self, session, number, source, target):
            session.get_one(Account, source).balance -= 1
            session.get_one(Account, target).balance += 1
            session.add(Entry(transfer=number))

    class AsyncAgent(Async):
        write_objects = Agent.write_objects

        async def open(self, request: dict[str, Any]) -> None:
            if self.client:
                await self.engine.dispose()
            await super().open(request)
            self.engine = phantomdb.sqlalchemy_asyncio.create_engine(self.client, pool_size=POOL_SIZE, max_overflow=0)

        async def transaction(self, steps: list[object], **options: Any) -> object:
            async def function(session: Any) -> object:
                result = await self.run(session, steps)
                watch(session.sync_session)
                return result

            with older_objects(self, steps) as watch:
                return await self.call(function, **options)

        def call(self, function: Callable[..., Any], **options: Any) -> Any:
            return phantomdb.sqlalchemy_asyncio.transaction(self.engine, function, **options)

        async def value(self, session: Any, statement: str) -> object:
            return await session.scalar(text(statement))

        async def transfer(self, session: Any, *transfer: int) -> None:
            await session.run_sync(Agent().transfer, *transfer)

    return AsyncAgent() if is_async else Agent()


def django_agent():
    import django
    from django.conf import settings

    settings.configure(DATABASES={"default": {"ENGINE": "phantomdb.django", "NAME": "postgres"}})
    django.setup()
    import phantomdb.django
    from django.db import connection, models, transaction
    from phantomdb._cluster import parse

    class Account(models.Model):
        id = models.IntegerField(primary_key=True)
        balance = models.IntegerField()

        class Meta:
            app_label, db_table = "bank", "account"

    class Entry(models.Model):
        id = models.UUIDField(primary_key=True, default=uuid.uuid4)
        transfer = models.IntegerField()

        class Meta:
            app_label, db_table = "bank", "ledger"

    class Item(models.Model):
        n = models.IntegerField()

        class Meta:
            app_label, db_table = "bank", "item"

    class Agent(Blocking):
        def open(self, request):
            params = parse(request["url"])
            names = {"HOST": "host", "PORT": "port", "USER": "user", "PASSWORD": "password", "NAME": "dbname"}
            self.settings = {name: params.pop(param, "") for name, param in names.items()}
            self.settings["OPTIONS"] = params | client_options(request)
            connection.close()
            connection.settings_dict = connection.settings_dict | self.settings
            connection.ensure_connection()
            super().open(request)

        def transaction(self, steps, **options):
            if connection.settings_dict["OPTIONS"] is not self.settings["OPTIONS"]:
                connection.close()
                connection.settings_dict = connection.settings_dict | self.settings
            hook_runs, is_outermost = [], not connection.in_atomic_block
            self.objects = [Item(id=-1, n=11), Item(id=-2, n=20), Item(n=30)]

            def function():
                transaction.on_commit(lambda: hook_runs.append(1))
                return self.run(transaction, steps)

            result = phantomdb.django.transaction(function, **options)
            assert len(hook_runs) == is_outermost, f"the on_commit hook ran {len(hook_runs)} times"
            return result

        def call(self, function: Callable[..., Any], **options: Any) -> Any:
            return phantomdb.django.transaction(function, **options)

        def write_objects(self, _: object, changed: Item, deleted: Item, new: Item) -> None:
            changed.save()
            deleted.delete()
            if new.id is None and new._state.adding:
                new.save()

        def value(self, _, text):
            with connection.cursor() as cursor:
                cursor.execute(text)
                return cursor.fetchone()[0]

        def transfer(self, _, number, source, target):
            for key, change in ((source, -1), (target, 1)):
                account = Account.objects.get(pk=key)
                account.balance += change
                account.save()
            Entry.objects.create(transfer=number)

    return Agent()


def describe(error):
    kinds = {
        phantomdb.DeadlineExceeded: "deadline",
        phantomdb.OutcomeUnknown: "unknown",
        phantomdb.TransactionAborted: "aborted",
        phantomdb.VersionConflict: "version",
        ValueError: "invalid",
        ApplicationError: "application",
        asyncio.CancelledError: "canceled",
        psycopg.errors.QueryCanceled: "canceled",
    }
    kind = kinds.get(type(error)) or getattr(error.__cause__ or error, "sqlstate", None) or "other"
    return {"error": kind, "message": "".join(traceback.format_exception(error)), "key": getattr(error, "key", None)}


async def serve(agent, request):
    retries, args, options = [], request, {}
    if request["op"] == "transaction":
        args = request["steps"]
        options = {name: request[name] for name in ("isolation", "read_only", "resolve")}
        options |= {"timeout": request["timeout_ms"] / 1000, "on_retry": retries.append}
    method = getattr(agent, request["op"])
    try:
        call = method(args, **options) if inspect.iscoroutinefunction(method) else asyncio.to_thread(method, args, **options)
        response = {"result": await call}
    except (Exception, asyncio.CancelledError) as error:
        response = describe(error)
    print(python_documents.encode({"id": request["id"], "retries": len(retries), **response}), flush=True)


async def main(agent):
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(2 * POOL_SIZE))
    tasks = set()
    while line := await asyncio.to_thread(sys.stdin.readline):
        tasks.add(task := asyncio.create_task(serve(agent, json.loads(line, parse_float=Decimal))))
        task.add_done_callback(tasks.discard)


if __name__ == "__main__":
    # Every broken connection would be a warning.
    logging.disable(logging.WARNING)
    agents = {"python": Blocking, "python-async": Async, "django": django_agent, "sqlalchemy": sqlalchemy_agent}
    agents["sqlalchemy-async"] = lambda: sqlalchemy_agent(is_async=True)
    asyncio.run(main(agents[sys.argv[1]]()))
