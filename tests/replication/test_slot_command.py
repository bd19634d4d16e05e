"""`phantomdb slot`."""

import json
from typing import Any

from databases import Case
from servers import BINARY


class SlotCommand(Case):
    def slot(self, *words: str, code: int = 0) -> Any:
        printed = self.program(BINARY, "slot", *words, "--json", "--url", self.phantom.url, code=code)
        return printed if code else json.loads(printed)

    def test_actions(self) -> None:
        self.phantom.sql("CREATE TABLE t (id int PRIMARY KEY)")
        self.assertEqual(self.slot("create", "feed", "--plugin=wal2json"), {"slot": "feed", "outcome": "created"})
        self.phantom.sql("INSERT INTO t VALUES (1)")
        self.phantom.sql("DELETE FROM t")
        insert, delete = self.slot("peek", "feed")
        self.assertEqual((insert["new_row"], delete["operation"]), ({"id": 1}, "delete"))
        self.slot("advance", "feed", insert["end_lsn"])
        self.assertEqual(self.slot("peek", "feed"), [delete])
        (listed,) = (slot for slot in self.slot("list") if slot["database"] == self.phantom.name)
        self.assertEqual((listed["name"], listed["plugin"], listed["confirmed"]), ("feed", "wal2json", insert["end_lsn"]))
        self.slot("drop", "feed")
        self.assertIn('"feed" does not exist', self.slot("drop", "feed", code=1))
        self.assertIn("invalid character", self.slot("create", "a'); --", code=1))
