"""Talks to an agent: a small program that calls one library or ORM hook as an application would.

Requests and responses are lines of JSON with an `id`. The agent serves requests concurrently.

| `op` | Fields | Result |
|---|---|---|
| `open` | `url`, `discover`, `node_timeout_ms` | replaces the client; its pool has 16 connections |
| `transaction` | `steps`, `isolation`, `read_only`, `resolve`, `timeout_ms` | the last step's; also `retries` |
| `query`, `follower` | `sql` | the first value, as text |
| `join` | | as the step of that name |
| `nodes` | | the known addresses |
| `resolve` | `key` | a boolean |
| `saga` | `call` (`wait`, `get`, `steps`, `retry`, `skip`, `abort`), `saga` | the state, or the number of steps |
| `collection` | `step` | that of a collection step, outside a transaction |
| `open_driver` | `url` | opens the bare driver's pool, for `time` |
| `time` | `query` (`row`, `document`), `side` (`driver`, `library`), `count` | the nanoseconds of each point query |

| Step | Does |
|---|---|
| `{"sql": …}` | runs a statement, and gives its first value as text |
| `{"swallow": …}` | runs a statement, and ignores its error |
| `{"fail": true}` | fails with an error of the application |
| `{"nested": steps}` | runs steps in a nested transaction, and ignores its error |
| `{"transfer": [id, source, target]}` | reads two accounts, moves 1 between them, and adds a row to the ledger |
| `{"saga": name, "args": […], "key": …}` | starts a saga, and gives its ID as text |
| `{"cancel": true}` | runs `SELECT pg_sleep(3600)`, which the request `cancel` cancels in the language's own way |
| `{"collection": name, "call": …, "args": {…}}` | calls a method of a collection, by Python's names |
| `{"late": steps}` | starts a branch that keeps the function's handle and context, and waits for a `join` |
| `{"join": true}` | runs the waiting branches, and ignores their errors |
| `{"group": steps}` | runs steps, and groups their error with another, as concurrent branches do |
| `{"branches": steps}` | runs steps at once, and fails without waiting for the others |
| `{"own": "commit" or "rollback"}` | calls that method of the handle |
| `{"objects": true}` | with objects from before the call: changes item -1 to 11, deletes item -2, and adds 30 if it has no ID |
| `{"mistake": name}` | makes a mistake that is specific to the language |

A filter, an operation of an update and a sort key are `[method, field, arguments…]`, or `["and" | "or" | "not", filters…]`, or
`["trusted", value]`. A filter may also be an object of fields and values. Numbers must not be rounded on the way.
The call `round_trip` writes and reads the documents of `document_types` through a typed model, and says which came back equal.
The call `changes` takes `limit` events from `slot`: the collection's, or with `rows` the client's. Then it may `acknowledge`.

A failure has `error` (`deadline`, `unknown`, `aborted`, `application`, `canceled`, `invalid`, `version`, a SQLSTATE or `other`),
`message` with all its causes, and `key` for `unknown`.
"""

import functools
import itertools
import json
import re
import subprocess
import threading
import time
from concurrent.futures import Future
from decimal import Decimal
from pathlib import Path
from typing import Any

from servers import ENVIRONMENT, TIMEOUT

Response = dict[str, Any]

BUILD = Path(__file__).with_name("build.sh")
LIBRARIES = {"python": "python", "python-async": "python", "js": "js", "go": "go", "rust": "rust"}
ORMS = {"django": "python", "sqlalchemy": "python", "sqlalchemy-async": "python"}
ORMS |= {"sequelize": "js", "gorm": "go", "diesel": "rust"}
LANGUAGES = LIBRARIES | ORMS
"""The language of each agent."""


@functools.cache
def build(language: str, profile: str) -> list[str]:
    """Builds the program of a language's agents, and returns the command that starts it."""
    done = subprocess.run([BUILD, "agent", language, profile], stdout=subprocess.PIPE, text=True, check=True)
    return done.stdout.splitlines()


def encode(value: object) -> str:
    return re.sub(r'"#([-\d.]+)"', r"\1", json.dumps(value, default=lambda number: f"#{number:f}"))


def decode(text: str) -> Any:
    return json.loads(text, parse_float=Decimal, parse_int=lambda digits: int(digits) if len(digits) < 100 else Decimal(digits))


class Agent:
    def __init__(self, name: str, profile: str = "dev") -> None:
        """`profile` is Cargo's, for the agents in Rust."""
        self.name = name
        command, pipe = [*build(LANGUAGES[name], profile), name], subprocess.PIPE
        self._process = subprocess.Popen(command, env=ENVIRONMENT, stdin=pipe, stdout=pipe, text=True, bufsize=1)
        self._ids = itertools.count(1)
        self._pending: dict[int, Future[Response]] = {}
        self._lock = threading.Lock()
        threading.Thread(target=self._read, daemon=True).start()

    def send(self, op: str, **fields: object) -> Future[Response]:
        assert self._process.stdin
        with self._lock:
            number = next(self._ids)
            future = self._pending[number] = Future()
            print(encode({"id": number, "op": op, **fields}), file=self._process.stdin)
        return future

    def call(self, op: str, **fields: object) -> Response:
        return self.send(op, **fields).result(2 * TIMEOUT)

    def result(self, op: str, **fields: object) -> Any:
        response = self.call(op, **fields)
        assert "error" not in response, response
        return response.get("result")

    def open(self, url: str, discover: bool = True, node_timeout_ms: int = 30_000) -> None:
        self.result("open", url=url, discover=discover, node_timeout_ms=node_timeout_ms)

    def begin(self, *steps: object, **options: object) -> Future[Response]:
        defaults = {"isolation": "serializable", "read_only": False, "resolve": True, "timeout_ms": TIMEOUT * 1000}
        return self.send("transaction", steps=steps, **defaults | options)

    def transaction(self, *steps: object, **options: object) -> Response:
        return self.begin(*steps, **options).result(2 * TIMEOUT)

    def cpu_seconds(self) -> float:
        """The clock's ID is what Linux's `clock_getcpuclockid` returns."""
        return time.clock_gettime(~self._process.pid << 3 | 2)

    def close(self) -> None:
        self._process.kill()
        self._process.wait()

    def _read(self) -> None:
        assert self._process.stdout
        for line in self._process.stdout:
            response = decode(line)
            self._pending.pop(response["id"]).set_result(response)
        for future in list(self._pending.values()):
            future.set_exception(RuntimeError("the agent has exited"))
