//! A table is dropped by mistake and comes back beside the others, with changes that only the archive has.

use bench::paired::statement;

use super::hashes::Hashes;
use super::schedule::{self, Timestamp, quoted};
use super::store::Store;
use super::{Harness, say, timed};

const INDEXES: &str =
    "SELECT string_agg(indexdef, '; ' ORDER BY indexname) FROM pg_indexes WHERE tablename = 'invoice'";

pub fn run(harness: &Harness, store: &Store, rows: u64) -> Result<(), String> {
    let (server, _) = harness.start(&harness.path(&format!("living-{store}")))?;
    let (target, location) = (&server.target, store.location("dropped"));
    let sql = |text: &str| statement(target, text);
    sql("CREATE TABLE note (id int PRIMARY KEY)")?;
    sql("CREATE TABLE invoice (id bigint PRIMARY KEY, customer int, amount numeric(12, 2), memo text)")?;
    sql("CREATE INDEX ON invoice (customer)")?;
    sql(&format!(
        "INSERT INTO invoice SELECT n, n % 9973, n / 100.0, md5(n::text) FROM generate_series(1, {rows}) n"
    ))?;
    schedule::create(target, &location)?;
    schedule::wait_backup(target)?;
    sql("UPDATE invoice SET amount = -amount WHERE id <= 500; DELETE FROM invoice WHERE id <= 100")?;
    let (expected, indexes) = (Hashes::now(target)?.only("invoice"), sql(INDEXES)?);

    let before = Timestamp::now(target)?;
    sql("DROP TABLE invoice")?;
    sql("INSERT INTO note VALUES (1)")?;
    let restore =
        format!("RESTORE TABLE invoice FROM {} WITH (at = {})", quoted(&location), before.literal());
    let ((), waiting) = timed(|| schedule::wait_archive(target, &before))?;
    let (_, restoring) = timed(|| sql(&restore))?;

    Hashes::now(target)?.only("invoice").must_equal(&expected)?;
    for (query, expected) in [(INDEXES, indexes.as_str()), ("SELECT count(*) FROM note", "1")] {
        let found = sql(query)?;
        if found != expected {
            return Err(format!("{query}: {found:?}, not {expected:?}"));
        }
    }
    say(&format!(
        "{store}: {} rows and two indexes are back {:.1} s after the DROP, {waiting:.1} s of them a wait for the \
         archive; the hash is equal",
        expected.rows(),
        waiting + restoring
    ));
    Ok(())
}
