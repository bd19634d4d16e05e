"""eventsourcing: an event store with table locks, snapshots and subscriptions by LISTEN."""

import os
from concurrent.futures import ThreadPoolExecutor

from eventsourcing.application import Application
from eventsourcing.domain import Aggregate, event
from eventsourcing.persistence import IntegrityError
from support import DATABASE, HOST, PORT, USER, equal


class Account(Aggregate):
    def __init__(self):
        self.balance = 0

    @event("Deposited")
    def deposit(self, amount):
        self.balance += amount


bank = Application(
    env={
        "PERSISTENCE_MODULE": "eventsourcing.postgres",
        "IS_SNAPSHOTTING_ENABLED": "y",
        "POSTGRES_DBNAME": DATABASE,
        "POSTGRES_HOST": HOST,
        "POSTGRES_PORT": PORT,
        "POSTGRES_USER": USER,
        "POSTGRES_PASSWORD": os.environ.get("PGPASSWORD", "unused"),
    }
)


def open_account(amount):
    account = Account()
    account.deposit(amount)
    bank.save(account)
    return account.id


with bank.recorder.subscribe(gt=0) as subscription, ThreadPoolExecutor(4) as pool:
    ids = list(pool.map(open_account, range(8)))
    equal([next(subscription).id for _ in range(16)], list(range(1, 17)))

first, stale = bank.repository.get(ids[5]), bank.repository.get(ids[5])
first.deposit(10)
stale.deposit(20)
bank.save(first)
try:
    bank.save(stale)
    raise AssertionError("a stale version was saved")
except IntegrityError:
    pass
bank.take_snapshot(ids[5])
equal(bank.repository.get(ids[5]).balance, 15)
equal(bank.repository.get(ids[5], version=2).balance, 5)
bank.close()
