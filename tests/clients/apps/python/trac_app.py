"""Trac: a wiki and ticket system."""

from support import equal, url
from trac_admin import trac_admin  # It must precede the imports of Trac.
from trac.env import Environment
from trac.ticket.model import Ticket
from trac.ticket.query import Query
from trac.wiki.model import WikiPage

trac_admin("project", "initenv", "Project", url("postgres") + "?schema=trac")
trac_admin("project", "upgrade")
env = Environment("project")

for summary in ("Printer jams", "Slow login"):
    ticket = Ticket(env)
    ticket.populate({"summary": summary, "reporter": "ann", "status": "new", "milestone": "milestone1"})
    ticket.insert()
ticket["status"] = "closed"
ticket.save_changes("bob", "Fixed.")
equal(sorted(change[2] for change in Ticket(env, 2).get_changelog()), ["comment", "status"])

trac_admin("project", "milestone", "rename", "milestone1", "spring")
query = Query.from_string(env, "status!=closed&summary~=printer&milestone=spring&order=priority")
equal([row["id"] for row in query.execute()], [1])

page = WikiPage(env, "WikiStart")
page.text = "Welcome"
page.save("ann", "Shorter.")
equal([version for version, *_ in WikiPage(env, "WikiStart").get_history()], [2, 1])

# A hot copy locks the tables and runs pg_dump.
trac_admin("project", "hotcopy", "copy")
