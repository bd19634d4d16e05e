"""The PhantomDB client, over psycopg 3.

`Client` and `AsyncClient` borrow connections from a pool, which `_cluster` fills from the healthy nodes. `_transaction` decides
whether a failed attempt is retried, resolved or raised. `_watchdog` enforces its deadline, and `_handle` has the connection that
ends with it. `django`, `sqlalchemy` and `sqlalchemy_asyncio` apply the same rules to an ORM's transaction. `_collection` has
documents, and `_operators` their filters and updates. `_changes` reads replication slots.
"""

from ._async_client import AsyncClient, connect_async
from ._bulk import BulkResult, DeleteMany, DeleteOne, InsertOne, ReplaceOne, UpdateMany, UpdateOne, Write
from ._changes import AsyncChangeStream, ChangeStream, DocumentEvent, RowEvent
from ._client import Client, connect
from ._collection import AsyncCollection, Collection
from ._errors import DeadlineExceeded, Error, OutcomeUnknown, TransactionAborted, TransactionEnded, VersionConflict
from ._operators import Field, Filter, Key, Stage, Update, Where
from ._sagas import AsyncSagas, Saga, Sagas, SagaState, SagaStep
from ._statements import Change, Document, FindOptions, Page
from ._transaction import Isolation, Retry, TransactionOptions

__all__ = [
    "AsyncChangeStream",
    "AsyncClient",
    "AsyncCollection",
    "AsyncSagas",
    "BulkResult",
    "Change",
    "ChangeStream",
    "Client",
    "Collection",
    "DeadlineExceeded",
    "DeleteMany",
    "DeleteOne",
    "Document",
    "DocumentEvent",
    "Error",
    "Field",
    "Filter",
    "FindOptions",
    "InsertOne",
    "Isolation",
    "Key",
    "OutcomeUnknown",
    "Page",
    "ReplaceOne",
    "Retry",
    "RowEvent",
    "Saga",
    "SagaState",
    "SagaStep",
    "Sagas",
    "Stage",
    "TransactionAborted",
    "TransactionEnded",
    "TransactionOptions",
    "Update",
    "UpdateMany",
    "UpdateOne",
    "VersionConflict",
    "Where",
    "Write",
    "connect",
    "connect_async",
]
