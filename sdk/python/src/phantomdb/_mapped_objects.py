"""Restores the objects that a failed attempt has added to its SQLAlchemy session.

A rollback is not enough. It keeps the generated keys of new objects, and discards the changes that a detached object had before
the attempt, so the next attempt would not write them.
"""

import copy
from typing import Any

from sqlalchemy.orm.attributes import set_committed_value
from sqlalchemy.orm.collections import collection_adapter
from sqlalchemy.orm.state import InstanceState, PendingCollection
from sqlalchemy.orm.writeonly import WriteOnlyHistory

FLAGS = ("key", "modified", "expired", "_deleted")
TABLES = ("committed_state", "_pending_mutations", "parents", "callables")


def _copy_history(value: object) -> object:
    """SQLAlchemy updates the history of an unloaded collection in place."""
    if not isinstance(value, (PendingCollection, WriteOnlyHistory)):
        return value
    history: Any = copy.copy(value)
    history.added_items, history.deleted_items = value.added_items.copy(), value.deleted_items.copy()
    return history


class Snapshot:
    """The mapped attributes of an object outside a session, with their history."""

    def __init__(self, state: InstanceState[Any]) -> None:
        self._flags = {name: getattr(state, name) for name in FLAGS}
        tables = {name: getattr(state, name) for name in TABLES}
        self._tables = {name: {key: _copy_history(value) for key, value in table.items()} for name, table in tables.items()}
        self._expired = set(state.expired_attributes)
        self._values = {key: state.dict[key] for key in state.manager if key in state.dict}
        collections = state.manager._collection_impl_keys.intersection(self._values)
        self._members = {key: list(collection_adapter(self._values.pop(key))) for key in collections}

    def restore(self, state: InstanceState[Any]) -> None:
        for key in state.manager:
            state.dict.pop(key, None)
        state.dict.update(self._values)
        state._pending_mutations.clear()
        for key, members in self._members.items():
            set_committed_value(state.object, key, members)
        state.expired_attributes = self._expired
        for name, value in (self._flags | self._tables).items():
            setattr(state, name, value)
