"""What the pools of both clients are configured with."""

import math
import os
from collections.abc import Mapping
from typing import Any

POOL_SIZE = 10
RECONNECT_SECONDS = 2.0
"""The pool's backoff between failed connects doubles without a limit. After this time it starts over."""


def follower_params(params: Mapping[str, Any], max_staleness: float) -> dict[str, str]:
    """Startup options, because a SET would leak to the next borrower. Staleness applies only at READ COMMITTED."""
    settings = [
        "phantom.read_from=follower",
        f"phantom.max_staleness={math.floor(max_staleness * 1000)}ms",
        "default_transaction_read_only=on",
        r"default_transaction_isolation=read\ committed",
    ]
    given = params.get("options") or os.environ.get("PGOPTIONS", "")
    return {"options": " -c ".join([given, *settings]).strip()}
