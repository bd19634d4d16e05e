"""The commands on a pseudo-terminal, whose driver turns Ctrl-C into a signal as it does for a user."""

import os
import select
import subprocess
import termios

from support import BINARY, PASSWORD, TIMEOUT, Case

UP, LEFT, HOME, DELETE, BACKSPACE = "\x1b[A", "\x1b[D", "\x1b[H", "\x1b[3~", "\x7f"
CTRL_C, CTRL_D, CTRL_E, CTRL_R, CTRL_W = "\x03", "\x04", "\x05", "\x12", "\x17"
# The editor sends this when it begins to read.
READY = "\x1b[?2004h"


class Terminal(Case):
    def start(self, *words: str) -> None:
        self.master, self.slave = os.openpty()
        self.addCleanup(os.close, self.master)
        self.addCleanup(os.close, self.slave)
        self.mode, self.unread = termios.tcgetattr(self.slave), b""
        process = subprocess.Popen(
            [BINARY, *words], env=self.env | {"TERM": "xterm"}, cwd=self.dir, preexec_fn=lambda: os.login_tty(self.slave)
        )
        self.process = self.enterContext(process)
        self.addCleanup(process.kill)

    def press(self, keys: str, until: str = READY) -> str:
        """Returns what is shown before the awaited text."""
        os.write(self.master, keys.encode())
        while until.encode() not in self.unread:
            self.assertTrue(select.select([self.master], [], [], TIMEOUT)[0], self.unread)
            self.unread += os.read(self.master, 65536)
        shown, _, self.unread = self.unread.partition(until.encode())
        return shown.decode()

    def shell(self) -> None:
        self.start("sql", "--json")
        self.press("")

    def end(self, keys: str) -> None:
        os.write(self.master, keys.encode())
        self.assertEqual((self.process.wait(TIMEOUT), termios.tcgetattr(self.slave)), (0, self.mode))

    def test_editing_and_history(self) -> None:
        self.shell()
        keys = f"xELECT '日e\u0301本'{LEFT * 2}{BACKSPACE}{HOME}{DELETE}S{CTRL_E} wrong{CTRL_W}a;\r"
        self.assertIn('[{"a":"日本"}]', self.press(keys))
        self.press("SELECT (1 +\r")
        self.assertIn(f"{self.database}(# ", self.press("2) b;\r"))
        self.assertIn('[{"c":3}]', self.press(f"{UP}{BACKSPACE * 2}c;\r"))
        self.assertIn('[{"d":"sel\\t\\n"}]', self.press("\x1b[200~SELECT 'sel\t\r' d;\x1b[201~\r"))
        self.assertIn("\\u009b", self.press("SELECT chr(155) AS password;\r"))
        self.end(CTRL_D)
        history = self.dir / ".phantomdb_history"
        self.assertEqual((history.stat().st_mode & 0o777, "password" in history.read_text()), (0o600, False))
        self.shell()
        self.assertIn('[{"a":"日本"}]', self.press(f"{CTRL_R}本\r"))
        self.end("\\q\r")

    def test_completion(self) -> None:
        self.sql('CREATE TABLE "Order Lines" AS SELECT 1 AS quantity, 2 AS quality')
        self.shell()
        self.press("BEGIN;\r")
        shown = self.press("SEL\t* fr\tpub\tord\twh\tq\t\tn\t= 1;\r")
        self.assertIn("quality   quantity", shown)
        self.assertIn('=*# SELECT * from public."Order Lines" where quantity ', shown)
        self.assertIn('[{"quantity":1,', shown)
        self.press("\\tim\t\r")
        self.write("script.sql", "SELECT 5 n")
        self.assertIn('[{"n":5}]\r\nTime: ', self.press("\\i scr\t\r"))
        self.end("exit\r")

    def test_control_characters_are_escaped_even_without_colors(self) -> None:
        self.sql('CREATE TABLE "a\x1b]0;one" (); CREATE TABLE "a\x1b]0;two" ()')
        self.env["NO_COLOR"] = "1"
        self.shell()
        shown = self.press(f"TABLE a\t\t{CTRL_C}")
        self.assertIn('"a\\u001b]0;two"', shown)
        self.assertIn('TABLE "a\\u001b]0;', shown)
        self.assertNotIn("\x1b]", shown)
        self.end(CTRL_D)

    def test_lines_that_are_typed_ahead_and_tabs_in_data(self) -> None:
        self.shell()
        self.press("CREATE TABLE t (a int, b int);\rCOPY t FROM stdin;\r1\t2\r\\.\r\tTABLE t;\r", '[{"a":1,"b":2}]')
        self.press("")
        self.end(CTRL_D)

    def test_ctrl_c_keeps_the_session(self) -> None:
        self.shell()
        self.press("CREATE TEMP TABLE t (n int);\r")
        self.press("SELECT pg_sleep(3600); INSERT INTO t VALUES (1);\r", "\r\n")
        self.until_sleeping(1)
        self.assertIn("canceling statement due to user request", self.press(CTRL_C))
        for keys in ["SELECT 'open\r", f"more{CTRL_C}", "COPY t FROM stdin;\r", "2\r", CTRL_C]:
            self.press(keys)
        self.assertIn('[{"count":0}]', self.press("SELECT count(*) FROM t;\r"))
        self.end(CTRL_D)

    def test_the_text_editor_and_watch(self) -> None:
        self.env["PSQL_EDITOR"] = "sh " + self.write("editor", 'grep -q one "$1" && sed -i s/one/two/ "$1"; true')
        self.shell()
        self.press("SELECT 1 AS one;\r")
        self.assertIn('[{"two":1}]', self.press("\\e\r"))
        self.assertNotIn("two", self.press("\\e\r"))
        self.press("SELECT 2 AS one \\e\r")
        self.press("\\watch 3600\r", '[{"two":2}]')
        self.press(CTRL_C)
        self.assertIn('[{"n":3}]', self.press("SELECT 3 AS n;\r"))
        self.end(CTRL_D)

    def test_only_long_or_wide_results_are_paged(self) -> None:
        self.env["PSQL_PAGER"] = "head -3 | sed s/^/paged/"
        self.start("sql")
        self.press("")
        self.assertNotIn("paged", self.press("CREATE TABLE t AS SELECT 0 AS n; TABLE t;\r"))
        self.assertIn("paged \\u001b", self.press("SELECT chr(27) || repeat('x', 100);\r"))
        # This pager ends before it has read everything.
        shown = self.press("INSERT INTO t SELECT generate_series(1, 500) RETURNING n, repeat('x', 500);\r")
        self.assertEqual((shown.count("paged"), "error" in shown, self.sql("SELECT count(*) FROM t")), (3, False, "501"))
        self.press("\\pset pager off\r")
        self.assertNotIn("paged", self.press("TABLE t;\r"))
        self.end(CTRL_D)

    def test_a_password_is_asked_once_and_not_shown(self) -> None:
        del self.env["PGPASSWORD"]
        self.start("sql")
        self.press("", "Password: ")
        self.assertNotIn(PASSWORD, self.press(f"{PASSWORD}\r"))
        self.assertIn("Connecting again", self.press("SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(60);\r"))
        self.assertIn("(1 row)", self.press("SELECT 1;\r"))
        self.end(CTRL_D)
        self.start("sql")
        self.press("", "Password: ")
        self.press(f"half{CTRL_C}", "password missing")
        self.assertEqual((self.process.wait(TIMEOUT), termios.tcgetattr(self.slave)), (2, self.mode))

    def test_top_and_the_progress_bar(self) -> None:
        self.start("top", "--interval=3600")
        self.press("", "blocked_by")
        self.end(CTRL_C)
        self.start("import", self.write("t.csv", "a\n" + ("x" * 100_000 + "\n") * 3))
        self.assertIn("100% 3 rows", self.press("", "loaded 3 rows"))
        self.end("")
