"""An export and an import give equal rows."""

from selection import short
from support import Case

# Each type has its values between tildes.
VALUES = {
    "text": '~ padded ~NULL~\\N~\\.~=1+1~a,"b"\r\n\tc;|~007~n/a~😀~Total',
    "bool": "t~f",
    "int2": "-32768",
    "int4": "2147483647",
    "int8": "-9223372036854775808",
    "float4": "0.1~NaN~-Infinity~-0~1e-45",
    "float8": "0.30000000000000004~1.7976931348623157e308~Infinity~5e-324",
    "numeric": "1.500~NaN~-Infinity~1e60~-0.000000000000000000000000000000000000000001",
    "numeric(38,3)": "1.234~-0.001~99999999999999999999999999999999999.999",
    "money": "1234.5~-0.01",
    "date": "2024-02-29~4713-01-01 BC~0001-02-03~5874897-12-31~infinity~-infinity",
    "time": "24:00~01:02:03.000004",
    "timetz": "01:02:03-09:30",
    "timestamp": "1969-12-31 23:59:59.999999~0044-03-15 12:00 BC~200000-01-01~-infinity",
    "timestamptz": "2024-06-01 12:00+02~1800-01-01 00:00+00~0044-03-15 12:00+00 BC~infinity",
    "interval": "-1 year 2 days -00:00:00.5~-1 day -1 hour",
    "bytea": "~\\x00ff5c",
    "uuid": "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11",
    "json": '{"b": 1.0,  "b": "\\n"}~"x"~1e3~""',
    "jsonb": '[1, {"a": null}]~"NA"~true',
    "jsonpath": "$.a[*] ? (@ > 1)",
    "char(3)": "a~",
    "varchar(3)": "1,2",
    '"char"': "-",
    "name": "null",
    "oid": "4294967295",
    "regclass": "pg_class",
    "bit(3)": "001",
    "varbit": "~0",
    "inet": "192.168.100.200",
    "cidr": "::/0",
    "macaddr": "08:00:2b:01:02:03",
    "macaddr8": "08:00:2b:01:02:03:04:05",
    "point": "(1,234)",
    "line": "{1,2,3}",
    "lseg": "[(0,0),(1,1)]",
    "box": "(1,1),(0,0)",
    "path": "[(0,0),(1,1)]",
    "polygon": "((0,0),(1,1),(1,0))",
    "circle": "<(0,0),1>",
    "pg_lsn": "1/2",
    "tsvector": "~a:1 b",
    "tsquery": "a & !b",
    "xml": "<a>b</a>",
    "int[]": "{}~[0:1]={1,NULL}~{{1},{2}}",
    "text[]": r'{"a,b","NULL","",NULL,"{\\\"}"}~{}',
    "float8[]": "{{NaN,1e300},{NULL,-0}}~{}",
    "numeric[]": "{1.25,NULL,-0.5}",
    "bytea[]": r'{"\\x00",""}',
    "uuid[]": "{a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11,NULL}",
    "jsonb[]": r'{"[1]","\"x\"",null,"null"}',
    "timestamptz[]": '{"0044-03-15 12:00+00 BC",infinity}',
    "box[]": "{(1,1),(0,0);(2,2),(1,1)}",
    "positive[]": "{5}",
    "daterange": "empty~[2024-01-02,)",
    "int4multirange": "{[1,2),[4,5)}",
    "mood": "NA~",
    "pair": '(1,"a b")~(,)',
    "positive": "5",
}
ROWS = 12


class Export(Case):
    @short
    def test_every_type_comes_back(self) -> None:
        columns = (
            f"(string_to_array($v${values}$v$, '~'))[n]::{name} AS c{at}" for at, (name, values) in enumerate(VALUES.items())
        )
        self.sql(f"""CREATE TYPE mood AS ENUM ('NA', ''); CREATE TYPE pair AS (a int, b text);
            CREATE DOMAIN positive AS int CHECK (VALUE > 0);
            CREATE TABLE t AS SELECT {", ".join(columns)} FROM generate_series(1, {ROWS}) n; CREATE TABLE u (LIKE t)""")
        self.env["PGOPTIONS"] = "-c DateStyle=SQL,DMY -c IntervalStyle=sql_standard"
        self.env["PGTZ"] = "America/St_Johns"
        self.assertIn("St_Johns", self.cli("sql", "-c", "SHOW TimeZone"))
        expected = self.sql("SELECT t::text FROM t ORDER BY 1")
        for file, table in [("t.csv", "u"), ("t.jsonl", "u"), ("t.parquet", "u"), ("t.parquet", "created")]:
            with self.subTest(file=file, table=table):
                self.cli("export", file, "--table=t", "--no-formula-guard")
                self.cli("import", file, "--table", table, "--replace", "--keep-all-rows")
                self.assertEqual(self.sql(f"SELECT t::text FROM {table} t ORDER BY 1"), expected)

    def test_other_programs_see_the_types_of_a_parquet_file(self) -> None:
        query = """SELECT ARRAY[[1, 2], [3, NULL]] AS a, gen_random_uuid() AS u, n, '{}'::json AS j, 'NaN'::numeric AS x
            FROM (VALUES (1.5), (-0.125)) v (n)"""
        self.assertIn("The column x is written as text", self.cli("export", "t.parquet", "--query", query))
        # Without Arrow's schema, the import finds no SQL types in the file.
        self.cli("import", self.write("t.parquet", (self.dir / "t.parquet").read_bytes().replace(b"ARROW:", b"OTHER:")))
        self.assertEqual(
            self.sql("SELECT a, pg_typeof(u), n, pg_typeof(n), pg_typeof(j), pg_typeof(x) FROM t WHERE n > 0"),
            "[[1, 2], [3, null]]|uuid|1.500|numeric|jsonb|text",
        )

    def test_rows_after_those_that_decide_the_types(self) -> None:
        query = "VALUES (1.50, ARRAY[1], repeat('x', 9 << 20)), ({}, ARRAY[{}], '')"
        self.cli("export", "t.parquet", "--query", query.format("1000.125", "2"))
        self.cli("import", "t.parquet", "--ignore=column3")
        self.assertEqual(self.sql("TABLE t ORDER BY 1"), "1.50|{1}\n1000.125|{2}")
        for number, items in [("1e-19", "2"), ("1e20", "2"), ("1", "[2]")]:
            self.assertIn("cannot hold", self.cli("export", "t.parquet", "--query", query.format(number, items), code=1))

    def test_a_late_quotient_has_more_decimals(self) -> None:
        query = "VALUES (10 / 3::numeric, repeat('x', 9 << 20)), (1 / 3::numeric, '')"
        self.cli("export", "t.parquet", "--query", query)
        self.cli("import", "t.parquet", "--ignore=column2")
        self.assertEqual(self.sql("SELECT count(*) FROM t WHERE column1 IN (10 / 3::numeric, 1 / 3::numeric)"), "2")

    def test_formulas_and_repeated_names(self) -> None:
        export = ["export", "-", "--query", 'SELECT \'=a\' AS "@", -1 AS "@";']
        self.assertIn("'@,'@\r\n'=a,-1\r\nNOTE: 3 values", self.cli(*export))
        self.assertEqual(self.cli(*export, "--no-formula-guard"), "@,@\r\n=a,-1\r\n")
        self.assertEqual(self.cli(*export, "--format=jsonl"), '{"@":"=a","@_2":-1}\n')

    def test_a_failure_keeps_the_old_file(self) -> None:
        self.sql("CREATE TABLE t AS SELECT 1 AS n")
        for query, expected in [
            ("SELECT 1 / (n - 1) FROM t", "division by zero"),
            ("DELETE FROM t RETURNING n", "read-only transaction"),
            ("SELECT 'NaN'::numeric(5,2)", "cast the column to text"),
        ]:
            self.assertIn(expected, self.cli("export", self.write("t.parquet", "old"), "--query", query, code=1))
            self.assertEqual([file.read_text() for file in self.dir.iterdir()], ["old"])

    def test_a_link_stays_and_its_file_survives_a_failure(self) -> None:
        link, file = self.dir / "latest.csv", self.dir / self.write("t.csv", "old")
        link.symlink_to(file.name)
        self.cli("export", link, "--query=SELECT 1 / 0", code=1)
        self.assertEqual(file.read_text(), "old")
        self.cli("export", link, "--query=SELECT 1 AS n")
        self.assertEqual((link.is_symlink(), file.read_text()), (True, "n\n1\n"))
