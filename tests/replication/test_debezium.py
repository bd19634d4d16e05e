"""Debezium takes a snapshot, follows, and resumes after either side was killed."""

from databases import Case
from debezium import Debezium
from selection import long
from servers import Phantom, Postgres, Server


@long
class Follow(Case):
    def follow(self, server: Server) -> None:
        database = self.database(self.enterContext(server))
        database.sql("""CREATE TABLE t (id int PRIMARY KEY, name text); CREATE TABLE emptied (id int PRIMARY KEY);
            INSERT INTO t SELECT n, 'é' || n FROM generate_series(1, 100) n; INSERT INTO emptied VALUES (1);
            CREATE PUBLICATION p FOR ALL TABLES""")
        consumer = self.enterContext(Debezium(database, "p"))
        consumer.await_streaming()
        database.sql("UPDATE t SET name = NULL WHERE id < 4; UPDATE t SET id = -id WHERE id = 9; TRUNCATE emptied")
        consumer.until_equal("t", "emptied")
        self.assertEqual(consumer.operations, {"r": 101, "u": 3, "d": 1, "c": 1, "t": 1})

        server.restart()
        database.sql("ALTER TABLE t ADD n bigint; UPDATE t SET n = id")
        consumer.until_equal("t")
        consumer.kill()
        database.sql("DELETE FROM t WHERE id > 50")
        consumer.until_equal("t")

    def test_phantomdb(self) -> None:
        self.follow(Phantom())

    def test_postgres_as_the_reference(self) -> None:
        self.follow(Postgres())
