//! What an import remembers between commands. It is in the target's schema `phantomdb_import`:
//!
//! | Table | Rows |
//! |---|---|
//! | `state` | one: the import's id, its source and its phase |
//! | `tables` | the columns that each table of the source had when it was last accepted |
//! | `deferred` | the statements of the schema that have yet to run after the copy |
//! | `edits` | the objects that `--schema-file` has changed, with both definitions; the table exists only if there are any |

use super::server::{Server, number};
use postgres_protocol::escape::escape_literal;
use transfer::{Error, Result};

pub(super) const NAME_PREFIX: &str = "phantomdb_import_";

const CREATE: &str = "CREATE SCHEMA phantomdb_import;
    CREATE TABLE phantomdb_import.state (id int PRIMARY KEY, source text NOT NULL, phase text NOT NULL);
    CREATE TABLE phantomdb_import.tables (name text PRIMARY KEY, definition text NOT NULL);
    CREATE TABLE phantomdb_import.deferred (id int PRIMARY KEY, index_name text NOT NULL, command text NOT NULL)";
const SOURCE_IDENTITY: &str = "SELECT system_identifier || '/' || d.oid
    FROM pg_control_system(), pg_database d WHERE datname = current_database()";

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
#[value(rename_all = "verbatim")]
pub(super) enum Phase {
    /// The subscription applies no changes until the copy and the deferred statements are done.
    Copying,
    Following,
    /// A cutover may have made the source read-only, and can still be undone.
    ReadOnly,
    /// The target has all data. The subscription may still exist.
    CutOver,
    /// The source follows the target.
    Fallback,
    /// The source has all data again. Its subscription may still exist.
    FellBack,
}

pub(super) struct State {
    /// The id is random, since several imports can share a source server.
    id: u64,
    source: String,
    pub(super) phase: Phase,
}

impl State {
    /// Keeps other commands away from the target for the rest of the session, and reads the state.
    pub(super) fn lock(target: &mut Server) -> Result<Option<State>> {
        target.lock(0)?;
        if !target.exists("pg_namespace WHERE nspname = 'phantomdb_import'")? {
            return Ok(None);
        }
        // A superuser runs the deferred statements, so no other role may have written them.
        if !target.exists(
            "pg_namespace JOIN pg_roles r ON r.oid = nspowner WHERE nspname = 'phantomdb_import' AND rolsuper",
        )? {
            return Err(Error::input("the schema phantomdb_import does not belong to a superuser"));
        }
        let [id, source, phase] = target.row("SELECT id, source, phase FROM phantomdb_import.state")?;
        let phase = <Phase as clap::ValueEnum>::from_str(&phase, false).map_err(Error::input)?;
        Ok(Some(State { id: number(&id)?, source, phase }))
    }

    pub(super) fn create(source: &mut Server, target: &mut Server) -> Result<State> {
        let (source, phase) = (source.value(SOURCE_IDENTITY)?, Phase::Copying);
        target.execute(CREATE)?;
        // Default privileges may have opened the schema.
        for role in target.column(
            "SELECT DISTINCT CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END
             FROM pg_namespace, aclexplode(nspacl) WHERE nspname = 'phantomdb_import' AND grantee <> nspowner",
        )? {
            target.execute(&format!("REVOKE ALL ON SCHEMA phantomdb_import FROM {role}"))?;
        }
        let id = target.value(&format!(
            "INSERT INTO phantomdb_import.state VALUES (1e8 + random() * 8e8, {}, '{phase:?}') RETURNING id",
            escape_literal(&source)
        ))?;
        Ok(State { id: number(&id)?, source, phase })
    }

    pub(super) fn remove(target: &mut Server) -> Result<()> {
        target.execute("DROP SCHEMA phantomdb_import CASCADE")
    }

    /// Fails unless the import began with this source.
    pub(super) fn lock_source(&self, source: &mut Server) -> Result<()> {
        if source.value(SOURCE_IDENTITY)? != self.source {
            return Err(Error::input("the import into this database has another source"));
        }
        source.lock(self.id)
    }

    pub(super) fn enter(&mut self, target: &mut Server, phase: Phase) -> Result<()> {
        // After an error the update may have committed, so nothing may rely on the earlier phase.
        self.phase = phase;
        target.execute(&format!("UPDATE phantomdb_import.state SET phase = '{phase:?}'"))
    }

    /// The source's publication and slot, and the target's subscription, have this name.
    pub(super) fn name(&self) -> String {
        format!("{NAME_PREFIX}{}", self.id)
    }

    pub(super) fn fallback_name(&self) -> String {
        format!("{}_fallback", self.name())
    }

    pub(super) fn how_to_go_on(&self) -> String {
        let slot = self.name();
        match self.phase {
            Phase::Copying | Phase::Following => format!(
                "The import has stopped; the same command resumes it. The source keeps WAL for it until --detach, \
                 or until SELECT pg_drop_replication_slot('{slot}') there."
            ),
            Phase::ReadOnly => {
                "The source may be read-only. --cutover goes on, and --detach gives up.".to_owned()
            }
            Phase::CutOver | Phase::FellBack => {
                "Repeat the command before you start the application.".to_owned()
            }
            Phase::Fallback => "The source is the fallback until --fall-back or --detach.".to_owned(),
        }
    }
}
