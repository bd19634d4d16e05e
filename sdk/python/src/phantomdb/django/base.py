"""Django's PostgreSQL backend, unchanged except for where it connects. Django loads this module by its name."""

import threading
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.db.backends.postgresql import base

from .._cluster import Cluster

OWN_OPTIONS = ("discover", "node_timeout")

# Django makes a wrapper for each thread, and changes NAME for tests.
_clusters: dict[str, Cluster] = {}
_lock = threading.Lock()


class DatabaseWrapper(base.DatabaseWrapper):
    def get_connection_params(self) -> dict[str, Any]:
        if self.settings_dict["OPTIONS"].get("pool"):
            raise ImproperlyConfigured('phantomdb.django does not support the option "pool"; set CONN_MAX_AGE instead')
        return {name: value for name, value in super().get_connection_params().items() if name not in OWN_OPTIONS}

    @property
    def cluster(self) -> Cluster:
        settings = self.settings_dict
        identity = repr([settings[name] for name in ("HOST", "PORT", "NAME", "USER", "PASSWORD", "OPTIONS")])
        with _lock:
            if identity not in _clusters:
                options = {name: value for name, value in settings["OPTIONS"].items() if name in OWN_OPTIONS}
                _clusters[identity] = Cluster(self.get_connection_params(), **options)
            return _clusters[identity]

    def get_new_connection(self, conn_params: dict[str, Any]) -> Any:
        connect = super().get_new_connection
        overrides = {name: value for name, value in conn_params.items() if name not in ("host", "port")}
        return self.cluster.connect(lambda **params: connect(params), **overrides)
