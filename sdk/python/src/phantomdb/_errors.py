"""The library's own errors. All others are psycopg's, the ORM's or the application's, unchanged."""


class Error(Exception):
    """The base class of this library's errors."""


class DeadlineExceeded(Error):
    """The transaction has not committed, and never will. `__cause__` is the last attempt's error."""

    def __str__(self) -> str:
        return "the transaction did not commit before its deadline"


class OutcomeUnknown(Error):
    """The transaction may have committed. Pass `key` to `Client.resolve` within 23 hours to find out."""

    def __init__(self, key: str | None) -> None:
        super().__init__(key)
        self.key = key
        """The key of the commit mark, or None with `resolve=False`."""

    def __str__(self) -> str:
        return "the outcome of the commit is unknown" + (f"; its key is {self.key}" if self.key else "")


class TransactionAborted(Error):
    """The function returned normally after one of its statements had failed, so the transaction was rolled back."""

    def __str__(self) -> str:
        return "the transaction was rolled back, because its function ignored a failed statement"


class TransactionEnded(Error):
    """A call was refused, because it belongs to an attempt that has ended or to a savepoint that was rolled back."""

    def __str__(self) -> str:
        return "the transaction of this call has ended; its function must wait for all the work that it starts"


class VersionConflict(Error):
    """`replace` has changed nothing, because the document was updated or deleted since it was read."""

    def __str__(self) -> str:
        return "the document does not have the expected version"
