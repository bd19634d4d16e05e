"""Restores the keys of the model instances that a failed attempt has saved or deleted, which Django leaves as they are.

No signal serves: bulk writes send none, `pre_save` follows the copying of foreign keys, and a receiver of `pre_delete` turns off
fast deletes. So two methods of `Model` are wrapped. Outside an attempt, the wrappers do nothing.
"""

import contextlib
import functools
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from typing import Any
from weakref import ref

from django.db.models import Model

from .._transaction import Attempt

attempts: ContextVar[tuple[tuple[str, Attempt[Any]], ...]] = ContextVar("phantomdb_django_attempts", default=())


@contextlib.contextmanager
def recording(alias: str, attempt: Attempt[Any]) -> Iterator[None]:
    outer = attempts.set((*attempts.get(), (alias, attempt)))
    try:
        yield
    finally:
        attempts.reset(outer)


def _snapshot(instance: Any, alias: str) -> Callable[[], None]:
    """Returns the function that restores the instance."""
    fields = [field for field in instance._meta.concrete_fields if field.primary_key or field.is_relation or field.db_returning]
    values = {field.attname: vars(instance)[field.attname] for field in fields if field.attname in vars(instance)}
    state, reference = instance._state, ref(instance)
    before = state.adding, state.db, dict(state.fields_cache)

    def restore() -> None:
        # A write to another database was not rolled back.
        if (alive := reference()) is not None and state.db in (alias, None):
            vars(alive).update(values)
            state.adding, state.db, state.fields_cache = before

    return restore


def _record_before(name: str) -> None:
    method = getattr(Model, name)

    @functools.wraps(method)
    def wrapper(instance: Model, *args: Any, **kwargs: Any) -> Any:
        for alias, attempt in attempts.get():
            if not attempt.has_released:
                attempt.undo.append(_snapshot(instance, alias))
        return method(instance, *args, **kwargs)

    setattr(Model, name, wrapper)


# This is the first step of `save`, `bulk_create` and `bulk_update`.
_record_before("_prepare_related_fields_for_save")
_record_before("delete")
