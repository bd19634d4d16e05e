"""A session through the libpq that psql uses, for tools that run many statements and need no driver installed."""
import ctypes

LIBPQ = ctypes.CDLL("libpq.so.5")


class Handle(ctypes.c_void_p):
    """A connection or a result. ctypes converts no subclass to an int."""


LIBPQ.PQconnectdb.restype = LIBPQ.PQexec.restype = Handle
LIBPQ.PQerrorMessage.restype = LIBPQ.PQresultErrorField.restype = LIBPQ.PQgetvalue.restype = ctypes.c_char_p


class SqlError(Exception):
    def __init__(self, state: str, message: str) -> None:
        super().__init__(f"{state} {message}")
        self.state = state


class Session:
    def __init__(self, place: str) -> None:
        self.connection = LIBPQ.PQconnectdb(f"{place} client_encoding=UTF8".encode())
        self.rows("SET client_min_messages = error; SET TimeZone = UTC; SET statement_timeout = '30s'")

    def close(self) -> None:
        LIBPQ.PQfinish(self.connection)

    def rows(self, statement: str) -> list[list[str]]:
        """The rows of the last statement as text; NULL is empty."""
        result = LIBPQ.PQexec(self.connection, statement.encode())
        try:
            if LIBPQ.PQstatus(self.connection):
                raise ConnectionError(f"{LIBPQ.PQerrorMessage(self.connection).decode()}in: {statement}")
            if state := LIBPQ.PQresultErrorField(result, ord("C")):
                raise SqlError(state.decode(), LIBPQ.PQresultErrorField(result, ord("M")).decode())
            columns = range(LIBPQ.PQnfields(result))
            return [[LIBPQ.PQgetvalue(result, row, at).decode() for at in columns] for row in range(LIBPQ.PQntuples(result))]
        finally:
            LIBPQ.PQclear(result)

    def error(self, statement: str) -> SqlError | None:
        """Runs a statement that may fail."""
        try:
            self.rows(statement)
        except SqlError as error:
            return error
        return None
