"""Roundup: an issue tracker that creates its database and alters it to follow its schema file."""

from pathlib import Path

from support import DATABASE, HOST, PORT, USER, equal, run


def admin(*arguments):
    return run("roundup-admin", "-i", "tracker", *arguments).strip()


options = f"rdbms_name={DATABASE},rdbms_host={HOST},rdbms_port={PORT},rdbms_user={USER},rdbms_password="
admin("install", "classic", "postgresql", f"{options},tracker_web=http://localhost/t/,mail_domain=localhost,mail_host=localhost")
# Mail goes to a file. Initialising asks before it drops the database that the runner made.
config = Path("tracker/config.ini")
config.write_text(config.read_text().replace("\ndebug = \n", "\ndebug = mail.log\n"))
run("sh", "-c", "echo y | roundup-admin -i tracker initialise secret")

equal(admin("create", "issue", "title=printer jams", "priority=bug"), "1")
equal(admin("create", "issue", "title=slow login", "priority=urgent"), "2")
admin("set", "issue1", "status=resolved")
equal(admin("filter", "issue", "status=resolved"), "['1']")
equal(admin("filter", "issue", "title=LOGIN"), "['2']")
assert "status" in admin("history", "issue1")

schema = Path("tracker/schema.py")
schema.write_text(schema.read_text() + "\nissue.addprop(effort=Number())\n")
admin("set", "issue2", "effort=2.5")
equal(admin("get", "effort", "issue2"), "2.5")
admin("reindex")
admin("retire", "issue1")
equal(admin("-s", "filter", "issue", "priority=bug,urgent"), "2")
