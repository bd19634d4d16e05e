"""Files as people save them are read right, or refused with their cause."""

import gzip
import json
import shlex
import zipfile

from support import SAMPLES, Case

CLEAN = "Name,Day,Sum\nZoë Müller,2024-03-01,1234.50\nRené,2024-12-31,-2.25\nAl,2025-01-05,\n"
TABLE = "name text, day date, sum numeric: Zoë Müller|2024-03-01|1234.50 / René|2024-12-31|-2.25 / Al|2025-01-05|∅"
VARIANTS = [
    *(CLEAN.encode(encoding) for encoding in ["utf-8-sig", "utf-16", "utf-16-be", "cp1252"]),
    *(CLEAN.replace(",", delimiter) for delimiter in ["\t", "|", " , "]),
    *(CLEAN.replace("\n", end) for end in ["\r", "\r\n\n", ",\n", "\n,,\n"]),
    *(title + CLEAN for title in ["Sales, 2024\n\n", "Sales,,\n", "# from: a, b, c, d\n", "Who,,What\n"]),
    gzip.compress(CLEAN.encode()),
    CLEAN.replace("Al,", "Name,Day,Sum\nAl,"),
    "\n".join('"' + line.replace(",", '","') + '"' for line in CLEAN.splitlines()),
    CLEAN.replace("Sum\n", "Sum\n,,EUR\n"),
    "sep=;\r\nNAME;DAY;SUM\nZoë Müller;01.03.2024;1.234,50\r\nRené;31.12.2024;2,25-\nAl;5.1.2025;n/a",
    'Name,Day,Sum\nZoë Müller,3/1/24,"$1,234.50"\nRené,12/31/24,($2.25)\nAl,"Jan 5, 2025",\n',
]
READINGS = [
    ("a,b,c\n007,+4930123456,12E3\n1,2,3", "a text, b text, c text: 007|+4930123456|12E3 / 1|2|3"),
    ("a,b,c,d\nNO,NA,1.2.10,True", "a text, b text, c text, d boolean: NO|NA|1.2.10|True"),
    ('a,b\n"",1\n" x ",9223372036854775808', "a text, b numeric: |1 /  x |9223372036854775808"),
    ('a,b\n"1,234",0.5', "a bigint, b numeric: 1234|0.5"),
    ('a,b\n"101,102,103",x\n"1,200",y', "a bigint, b text: 101102103|x / 1200|y"),
    ("a\n1/13/2024 12:05 AM", "a timestamp: 2024-01-13 00:05"),
    ("1,,\n2,x,y", "column1 bigint, column2 text, column3 text: 1|∅|∅ / 2|x|y"),
    (",xmin,A,a\n0,1,2,3", "column1 bigint, xmin_2 bigint, a bigint, a_2 bigint: 0|1|2|3"),
    ('[{"b":0.10,"a":"1"},{"c":[1]},{"c":"x"}]', 'b numeric, a text, c jsonb: 0.10|1|∅ / ∅|∅|[1] / ∅|∅|"x"'),
]
# Each file is refused with the name of the option, and read like this with it.
QUESTIONS = [
    ("d\n03/04/2025", "--date-order=dmy", "d date: 2025-04-03"),
    ('n\n"1,234"', "--decimal=comma", "n numeric: 1.234"),
    ("n;m\n1.234;x", "--decimal=comma", "n bigint, m text: 1234|x"),
    ("n\n1,5\n2,5", "--delimiter=;", "n numeric: 1.5 / 2.5"),
    ("d\n13/1/2025\n1/13/2025", "--type=d=text", "d text: 13/1/2025 / 1/13/2025"),
    ('a,ids\nx,"101,102,103"\ny,7', "--type=ids=text", "a text, ids text: x|101,102,103 / y|7"),
    ("a,n\nx,555 123 456", "--type=n=bigint", "a text, n bigint: x|555123456"),
    ("date\n45352", "--type=date=date", "date date: 2024-03-01 00:00:00"),
    ("a,n\nx,1\nTotal,1", "--skip-footer=1", "a text, n bigint: x|1"),
    ("a,n\nx,1\n,\nAs of May,\nNot audited,", "--skip-footer=2", "a text, n bigint: x|1"),
    ("a,2024\nx,1", "--header=true", "a text, 2024 bigint: x|1"),
    ("Sales\nn\n1\n2", "--skip=1", "n bigint: 1 / 2"),
    ('a\tb\n"x\t1\ny\t2', "--quote=none", 'a text, b bigint: "x|1 / y|2'),
    ("a\nGyőr".encode("cp1250"), "--encoding=cp1250", "a text: Győr"),
    ("a\nMüller".encode("mac_roman"), "--encoding=macintosh", "a text: Müller"),
    ("a\nЖук".encode("cp1251"), "--encoding=cp1251", "a text: Жук"),
    ('{"page":1,"data":[{"a":1}],"next":null}', "--records=data", "a bigint: 1"),
]
REFUSALS = [
    ("", "the file is empty"),
    ('a,b\r\n"x\r\ny",1\r\n2\r\n3,4', 'line 4, value "2": expected 2 fields, and found 1'),
    ("a\nx\0", 'line 2, column "a", value "x\\u0000": text cannot contain a NUL'),
    ("a\nMüller\n".encode() + "Müller\n".encode("cp1252"), "line 3: the text is not valid UTF-8"),
    ('[{"a":1},\n{"a":2}', "line 2"),
    ('{"a":"' + "x" * 200 + '","b":NaN}', '"b":NaN'),
    ('{"a":1,"a":2}', "occurs twice"),
    ("a," * 1700, "limit of 1600"),
    ("a\n" + "x" * (17 << 20), "line 2: the row is longer than the limit of 16 MiB"),
    (gzip.compress(b"1,2\n" * (1 << 18)) * 100, "200 times its size"),
    (gzip.compress(CLEAN.encode())[:-4], "unexpected end"),
    ((SAMPLES / "orders.parquet").read_bytes()[:-1], "truncated"),
    ((SAMPLES / "spark.parquet").read_bytes().replace(b"Zo", b"Jo"), "checksum"),
    ((SAMPLES / "spark.parquet").read_bytes().replace(b"3.5.0", b"2.4.8"), "Julian calendar"),
    ((SAMPLES / "duckdb.parquet").read_bytes(), 'column "anything": Parquet\'s type VARIANT is not supported'),
    # These footers declare 2^31 - 1 children of the schema's root, and as many row groups.
    (b"PAR1\x15\x02\x19\x1c\x48\x01a\x15\xfe\xff\xff\xff\x0f\0\0\x0f\0\0\0PAR1", "not readable as Parquet"),
    (b"PAR1\x15\x02\x19\x1c\x48\x01a\0\x29\xfc\xff\xff\xff\xff\x07\0\x10\0\0\0PAR1", "not readable as Parquet"),
    ((SAMPLES / "orders.xlsx").read_bytes()[:2000], "not a readable .xlsx"),
]


class Reading(Case):
    def read(self, content: str | bytes, *options: str) -> str:
        preview = json.loads(self.cli("import", self.write("t", content), "--dry-run", "--json", *options).split("\n")[0])
        columns = ", ".join(f"{column['name']} {column['type']}" for column in preview["columns"])
        rows = ("|".join("∅" if value is None else value for value in row) for row in preview["sample"])
        return f"{columns}: {' / '.join(rows)}"

    def test_variants_and_types(self) -> None:
        for content, expected in [(variant, TABLE) for variant in VARIANTS] + READINGS:
            with self.subTest(content):
                self.assertEqual(self.read(content), expected)
        self.assertEqual(self.tables(), "")

    def test_ambiguity_names_its_option(self) -> None:
        for content, option, expected in QUESTIONS:
            with self.subTest(content):
                self.assertIn(option.split("=")[0], self.cli("import", self.write("t", content), "--dry-run", code=1))
                self.assertEqual(self.read(content, option), expected)

    def test_damage_and_limits(self) -> None:
        for content, expected in REFUSALS:
            with self.subTest(expected):
                self.assertIn(expected, self.cli("import", self.write("t", content), "--replace", code=1))
        with zipfile.ZipFile(self.dir / "t.xlsx", "w", zipfile.ZIP_DEFLATED) as archive:
            archive.writestr("xl/worksheets/sheet1.xml", "x" * (17 << 20))
        self.assertIn("16 MiB in a cell", self.cli("import", "t.xlsx", code=1))
        self.assertIn("no stored result", self.cli("import", SAMPLES / "orders.xlsx", "--sheet=Formulas", code=1))
        self.assertEqual(self.tables(), "")

    def test_skipped_lines_are_reported_once_and_the_printed_options_repeat_the_guess(self) -> None:
        content = "Sales\n" + CLEAN.replace(",", ";").replace(".", ",") + "\n\n"
        lines = self.cli("import", self.write("t", content)).splitlines()
        skipped = [line for line in lines if "skipped" in line]
        self.assertEqual(skipped, ["t: skipped line 1 (above the table) Sales", "t: skipped lines 6 to 7 (empty)"])
        self.assertEqual(self.read(content, "--table=u", *shlex.split(lines[0])[2:]), TABLE)

    def test_all_formats_give_the_rows_of_psql(self) -> None:
        for name in ["csv", "csv.zst", "xlsx", "parquet"]:
            self.cli("import", SAMPLES / f"orders.{name}")
            self.sql("CREATE TABLE IF NOT EXISTS expected (LIKE orders); TRUNCATE expected")
            self.sql(f"\\copy expected FROM '{SAMPLES}/orders.csv' CSV HEADER")
            differences = "(TABLE orders EXCEPT ALL TABLE expected) UNION ALL (TABLE expected EXCEPT TABLE orders)"
            self.assertEqual(self.sql(f"{differences}; DROP TABLE orders"), "", name)

    def test_a_workbook_whose_local_headers_differ_from_its_directory(self) -> None:
        clean = (SAMPLES / "orders.xlsx").read_bytes()
        streamed = clean.replace(b"PK\x03\x04\x14\x00\x00", b"PK\x03\x04\x14\x00\x08")
        self.assertNotEqual(streamed, clean)
        self.assertEqual(self.read(streamed), self.read(clean))

    def test_parquet_types(self) -> None:
        self.assertIn("has no type text, injected int", self.cli("import", SAMPLES / "nested.parquet"))
        self.assertEqual(
            self.sql("TABLE nested"),
            '[1, null]|{"a": "x\\"", "b": [1.5, "NaN"]}|{"k": true}|red|00000000-0000-0000-0000-000000000001|'
            "2024-01-02 03:00:00+00|30:00:00|18446744073709551615|∅|x",
        )

    def test_files_of_other_programs_keep_their_meaning(self) -> None:
        self.env["PGTZ"] = "Asia/Tokyo"
        self.cli("import", SAMPLES / "spark.parquet", "--type=name=text")
        self.assertEqual(self.sql("TABLE spark"), '9999-12-31 09:00:00+09|["0001-01-01 00:00:00+00"]|Zoë')
        self.assertIn("INTERVAL", self.cli("import", SAMPLES / "duckdb.parquet", "--ignore=anything", code=1))
        self.cli("import", SAMPLES / "duckdb.parquet", "--ignore=anything", "--ignore=span", "--type=noon=timetz")
        self.assertEqual(
            self.sql("TABLE duckdb"), '{"id": "00000000-0000-0000-0000-000000000001", "doc": [1]}|infinity|10:00:00+00'
        )
        self.cli("import", SAMPLES / "from_1904.xlsx", "--type=serial=date")
        self.assertEqual(self.sql("TABLE from_1904"), "2025-03-01|2025-03-01")

    def test_folders_name_columns(self) -> None:
        for folder, content in [
            ("year=2024/city=S%C3%A3o%2FPaulo", "id\n1"),
            ("year=2025/city=__HIVE_DEFAULT_PARTITION__", '{"id": 2}'),
            ("year=2026/city=other", "id,city\n3,Rome"),
        ]:
            (self.dir / folder).mkdir(parents=True)
            self.write(f"{folder}/part", content)
        self.cli("import", "*/*/part", "--table=t")
        self.assertEqual(self.sql("SELECT id, year + 0, city FROM t ORDER BY id"), "1|2024|São/Paulo\n2|2025|∅\n3|2026|Rome")
        self.sql("CREATE TABLE u (id int, city text)")
        self.assertIn("year of the folders' names is left out", self.cli("import", "*/*/part", "--table=u", "--append"))
        self.assertEqual(self.sql("TABLE u ORDER BY id"), "1|São/Paulo\n2|∅\n3|Rome")

    def test_tables_with_a_log_are_refused(self) -> None:
        for name, log in [("Delta", "_delta_log/0.json"), ("Hudi", ".hoodie/a"), ("Iceberg", "metadata/v1.metadata.json")]:
            for file in (log, "data/year=2024/removed.parquet"):
                (self.dir / name / file).parent.mkdir(parents=True)
                self.write(f"{name}/{file}", (SAMPLES / "orders.parquet").read_bytes())
            self.assertIn(f"a table of {name}", self.cli("import", f"{name}/**/*.parquet", "--table=t", code=1))
        self.assertEqual(self.tables(), "")

    def test_rows_cross_the_borders_of_blocks(self) -> None:
        for start, row in [("a,n\r\n", '"é""\r\n",-1.5e+0\r\n'), ("", '{"a":"é\\"\\r\\n","n":-1.5e+0}\r\n')]:
            for offset in range(len(row.encode())):
                self.write(f"part{offset}", start + " " * ((256 << 10) - len(start) - offset) + row * 2)
            self.cli("import", "part*", "--table=t", "--replace", "--format", "csv" if start else "jsonl")
            self.assertEqual(self.sql("SELECT a, n, count(*) FROM t GROUP BY 1, 2"), f'é"\r\n|-1.5|{2 * offset + 2}')
