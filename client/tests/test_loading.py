"""What an import does to its table."""

import csv
import signal

from selection import short
from support import SLOW_TABLE, TIMEOUT, Case

TABLE = """CREATE TABLE t (id int PRIMARY KEY, "Name" varchar(3) NOT NULL, n int DEFAULT 7 CHECK (n > 0), up int REFERENCES t);
    INSERT INTO t VALUES (1, 'old')"""
BAD_ROWS = [
    ("3,c,x,", 'column "n", value "x": not a number'),
    ("3,c,1.5,", 'column "n", value "1.5": not an integer'),
    ("3,long,1,", 'column "name", value "long": value too long'),
    ("3,,1,", 'column "name", value "": null value'),
    ("2,c,1,", 'column "id", value "2": duplicate key'),
    ("3,c,1,99", 'column "up", value "99": insert or update'),
]
# A new table of this size is loaded under a staging name, before the file's end is read.
LARGE = "id,n,text\n" + "".join(f"{number},1,{'x' * 5000}\n" for number in range(900))


class Loading(Case):
    def load(self, content: str, *options: str, code: int = 0) -> str:
        return self.cli("import", "-", "--table=t", *options, stdin=content, code=code)

    @short
    def test_modes(self) -> None:
        self.sql(TABLE)
        self.assertIn("--append", self.load("id\n2", code=1))
        self.assertIn("--ignore", self.load("id,extra\n2,x", "--append", code=1))
        self.load("NAME,extra,ID,up\nb,x,2.0,3\nc,x,003,", "--append", "--ignore=extra")
        self.load("id,name\n2,new\n4,d", "--upsert")
        self.assertEqual(self.sql("TABLE t ORDER BY id"), "1|old|7|∅\n2|new|7|3\n3|c|7|∅\n4|d|7|∅")
        self.load("5,e,1", "--replace")
        self.assertEqual(self.sql("TABLE t"), "5|e|1|∅")

    def test_a_name_finds_its_table_and_creates_no_other(self) -> None:
        self.sql('CREATE SCHEMA app; CREATE TABLE app.orders (n int); CREATE TABLE "v1.old" (n int)')
        file = self.write("orders.csv", "n\n1")
        for name, code, expected in [
            ("app.orders", 0, "into app.orders"),
            ('App."orders"', 0, "into app.orders"),
            ("v1.old", 0, "into public.v1.old"),
            ("app.fresh", 0, "into app.fresh"),
            ("orders", 1, "but app.orders does"),
            ('app."Orders"', 1, "but app.orders does"),
            ("ap.orders", 1, 'the schema "ap" does not exist'),
        ]:
            self.assertIn(expected, self.cli("import", file, "--table", name, "--append", code=code))
        self.assertEqual((self.tables(), self.cli("export", "-", "--table=app.orders")), ("v1.old", "n\r\n1\r\n1\r\n"))
        self.cli("import", file, "--schema=public", "--table=app.orders")
        self.assertIn("both the tables", self.cli("import", file, "--table=app.orders", "--replace", code=1))

    def test_an_error_has_its_place_and_changes_nothing(self) -> None:
        self.sql(TABLE)
        for mode in ["--replace", "--upsert"]:
            for row, expected in BAD_ROWS:
                self.assertIn(f"line 5, {expected}", self.load(f'id,name,n,up\n2,"\n",1,\n\n{row}', mode, code=1))
        self.assertEqual(self.sql("TABLE t"), "1|old|7|∅")

    def test_files_that_differ(self) -> None:
        self.sql(TABLE)
        files = [self.write("a", "id,name\n1,a"), self.write("b", "id,name,n\n2,b,1")]
        self.assertIn('only some files have the column "n"', self.cli("import", *files, "--table=t", "--upsert", code=1))
        self.cli("import", *files, "--table=t", "--upsert", "--ignore=n")
        self.assertEqual(self.sql("TABLE t ORDER BY id"), "1|a|7|∅\n2|b|7|∅")
        files = [self.write("a", "a;n\nx;1.234"), self.write("b", "a,n\ny,5")]
        self.assertIn("--decimal", self.cli("import", *files, "--table=u", code=1))

    def test_an_existing_timestamp_column(self) -> None:
        self.sql("CREATE TABLE t (d timestamp)")
        self.assertIn("not a date", self.load("d\n2024", "--append", "--type=*=text", code=1))
        self.assertIn("lose their offset", self.load("d\n2024-01-01 10:00+09", "--append"))

    def test_repeated_names_find_their_columns_again(self) -> None:
        for _ in range(2):
            self.load("a,a\n1,2", "--append")
        self.assertEqual(self.sql("TABLE t"), "1|2\n1|2")

    def test_documents_keep_their_keys(self) -> None:
        long = "k" * 70
        self.load(f"xmin,{long}\n1,2", "--collection")
        self.assertEqual(self.sql(f"SELECT doc -> 'xmin', doc -> '{long}' FROM t"), "1|2")

    def test_rejects(self) -> None:
        self.sql(TABLE)
        content = "\n".join(["id,name,n,up", "2,b,1,", *(row for row, _ in BAD_ROWS), "=short", "4,d,1,2"])
        self.assertIn("loaded 2 rows into public.t, and rejected 7", self.load(content, "--append", "--rejects=bad"))
        rejects = list(csv.DictReader((self.dir / "bad").read_text().splitlines()))
        self.assertEqual([int(row["line"]) for row in rejects], list(range(3, 10)))
        self.assertEqual(rejects[-1]["row"], "'=short")
        self.assertIn("every row was rejected", self.load("id\nx", "--replace", "--rejects=all", code=1))
        lines = '{"id":1,"name":"new"}\n{"id":\n{"id":5}\n{"id":6,"name":"f"}'
        self.load(lines, "--upsert", "--format=jsonl", "--rejects=lines")
        self.assertEqual(self.sql('SELECT id || "Name" FROM t ORDER BY 1'), "1new\n2b\n4d\n6f")

    def test_the_last_row_of_a_large_file_counts(self) -> None:
        self.sql("CREATE TABLE phantomdb_import_123456789012345678 ()")
        self.assertIn('line 902, column "id", value "5"', self.load(LARGE + "5,1,x", "--key=id", code=1))
        self.assertEqual(self.tables(), "")
        for value, expected in [("2", "bigint"), ("02", "text")]:
            self.load(f"{LARGE}900,{value},x", "--key=id")
            self.assertEqual(self.tables(), "t")
            found = "SELECT n, pg_typeof(n), (SELECT count(*) FROM t), 't_pkey'::regclass FROM t WHERE id = 900"
            self.assertEqual(self.sql(f"{found}; DROP TABLE t"), f"{value}|{expected}|901|t_pkey")

    def test_ctrl_c_changes_nothing(self) -> None:
        self.sql(SLOW_TABLE)
        process = self.spawn("import", self.write("t.csv", "n\n0\n3600"), "--replace")
        self.until_sleeping(1)
        process.send_signal(signal.SIGINT)
        self.assertEqual((process.wait(TIMEOUT), self.sql("TABLE t")), (1, "0"))

    def test_collections(self) -> None:
        self.load("_id,Sum,ok\na,1.50,TRUE\nb,,false", "--collection")
        self.load('{"_id":"b","tags":[{"x":1}]}', "--collection", "--upsert")
        expected = '{"ok": true, "Sum": 1.50, "_id": "a"}\n{"_id": "b", "tags": [{"x": 1}]}'
        self.assertEqual(self.sql("SELECT doc FROM t ORDER BY _id"), expected)

    def test_hostile_names_stay_text(self) -> None:
        name = "x\" int); DROP TABLE t; --'\\\x1b[2J"
        quoted = '"' + name.replace('"', '""') + '"'
        self.write("t.csv", f"id,{quoted}\n1,{quoted}\n2,\\.\n")
        for _ in range(2):
            self.assertNotIn("\x1b", self.cli("import", "t.csv", "--table", name, "--keep-names", "--upsert", "--key=id"))
        self.assertEqual(self.sql(f"SELECT {quoted} FROM {quoted} ORDER BY id"), f"{name}\n\\.")
        for choice in ["id=int default 1", "id=int); SELECT (1", "id=numeric(1) unique"]:
            self.assertIn("names no type", self.cli("import", "t.csv", "--type", choice, code=1))
