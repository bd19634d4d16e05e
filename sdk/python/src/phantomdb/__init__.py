"""The PhantomDB client, over psycopg 3.

`Client` and `AsyncClient` borrow connections from a pool, which `_cluster` fills from the healthy nodes. `_transaction` decides
whether a failed attempt is retried, resolved or raised, and `_watchdog` enforces its deadline. `phantomdb.django` and
`phantomdb.sqlalchemy` apply the same rules to an ORM's transaction.
"""

from ._async_client import AsyncClient, connect_async
from ._client import Client, connect
from ._errors import DeadlineExceeded, Error, OutcomeUnknown, TransactionAborted
from ._sagas import AsyncSagas, Saga, Sagas, SagaState, SagaStep
from ._transaction import Isolation, Retry, TransactionOptions

__all__ = [
    "AsyncClient",
    "AsyncSagas",
    "Client",
    "DeadlineExceeded",
    "Error",
    "Isolation",
    "OutcomeUnknown",
    "Retry",
    "Saga",
    "SagaState",
    "SagaStep",
    "Sagas",
    "TransactionAborted",
    "TransactionOptions",
    "connect",
    "connect_async",
]
