//! Portals: a statement with its parameters, during execution. Cursors of SQL's DECLARE are portals too.

use super::counters::Spent;
use super::statements::Prepared;
use crate::dispatch::Execution;
use crate::follower::RunningRemoteQuery;
use rustc_hash::FxHashMap;
use smallvec::SmallVec;
use sql_catalog::ir::OutputColumn;
use sql_runtime::node::Analysis;
use sql_runtime::resources::{RowStore, StoreReader};
use sql_state::info::objects::{CursorEntry, SessionObjects};
use sql_state::info::opened::{Changes, check_room, no_cursor_error};
use sql_syntax::{Body, SessionStatement, TransactionModes};
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};
use std::sync::Arc;

/// Result formats as Bind gave them: none (all text), one for all, or one per column.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Formats(pub SmallVec<Format, 8>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Text,
    Binary,
}

impl Formats {
    pub fn binary() -> Formats {
        Formats([Format::Binary].into())
    }

    /// The format of a column; `check` has made sure that there is one.
    pub fn of(&self, column: usize) -> Format {
        match self.0.as_slice() {
            [] => Format::Text,
            [all] => *all,
            each => each.get(column).copied().unwrap_or(Format::Text),
        }
    }

    /// 08P01 when Bind gave a number of formats that does not fit the columns.
    pub fn check(&self, columns: usize) -> Result<()> {
        if self.0.len() > 1 && self.0.len() != columns {
            return Err(SqlError::new(
                SqlState::PROTOCOL_VIOLATION,
                format!("bind message has {} result formats but query has {columns} columns", self.0.len()),
            ));
        }
        Ok(())
    }
}

/// What a portal still has to do.
pub enum PortalState {
    /// Not begun: what to run, which EXECUTE names beside the portal's own statement, and its parameters.
    Ready {
        prepared: Arc<Prepared>,
        params: Vec<Datum>,
    },
    /// In progress, with rows handed out so far.
    Running(Box<Execution>),
    /// In progress on a follower.
    RunningRemoteQuery(Box<RunningRemoteQuery>),
    /// A statement of the session's own, with the parameters of the query in it.
    Session(Vec<Datum>),
    /// A COPY, which the front end drives.
    Copy,
    /// Rows that are already there, what is left of them, and the tag at the end.
    Rows {
        rows: Box<StoreReader>,
        tag: String,
    },
    /// A cursor of SQL's DECLARE or of a function: `info::opened` has it.
    Cursor {
        scroll: bool,
        /// It has outlived the transaction that made it, with all its rows.
        is_held: bool,
    },
    /// A FETCH or MOVE from a cursor that only moves forward.
    Fetch(Box<Fetch>),
    /// An empty query string.
    Empty,
    Done,
}

impl PortalState {
    pub fn of_rows(rows: RowStore, tag: String) -> PortalState {
        PortalState::Rows { rows: Box::new(StoreReader::new(rows)), tag }
    }
}

/// A FETCH in progress: how much of it is left.
pub struct Fetch {
    pub cursor: String,
    pub skip: u64,
    pub take: Option<u64>,
    pub sent: u64,
    pub move_only: bool,
}

/// A portal.
pub struct Portal {
    pub prepared: Arc<Prepared>,
    pub columns: Option<Arc<[OutputColumn]>>,
    pub formats: Formats,
    pub state: PortalState,
    /// Survives the end of its transaction (WITH HOLD).
    pub hold: bool,
    /// Savepoints that were open when it was made: rolling back to one of those before drops it.
    pub depth: usize,
    /// Microseconds since 2000-01-01 UTC.
    pub created: i64,
    pub(super) spent: Spent,
}

impl Portal {
    /// Whether it is over quickly, apart from waits: it may run on a thread that other sessions need.
    pub fn is_short(&self) -> bool {
        match &self.state {
            PortalState::Ready { prepared, params } => prepared
                .plan
                .as_ref()
                .is_some_and(|plan| plan.is_short(params, prepared.quick_runs.are_enough())),
            PortalState::Session(_) => {
                match self.prepared.statement.as_ref().map(|statement| &statement.body) {
                    Some(Body::Session(statement)) => !matches!(
                        **statement,
                        SessionStatement::Execute { .. }
                            | SessionStatement::Fetch { .. }
                            | SessionStatement::Backup(_)
                    ),
                    _ => false,
                }
            }
            PortalState::Empty | PortalState::Done => true,
            _ => false,
        }
    }

    /// Whether it can be served from memory from its beginning.
    pub fn is_immediate(&self) -> bool {
        match &self.state {
            PortalState::Ready { prepared, .. } => {
                prepared.plan.as_ref().is_some_and(|plan| plan.is_immediate())
            }
            PortalState::Session(_) => self.begins_block().is_some(),
            _ => false,
        }
    }

    fn is_held(&self) -> bool {
        matches!(self.state, PortalState::Cursor { is_held: true, .. })
    }

    /// The modes of a BEGIN, and whether it is written START TRANSACTION.
    pub(super) fn begins_block(&self) -> Option<(&TransactionModes, bool)> {
        let plain = self.prepared.statement.as_ref().filter(|statement| statement.as_of.is_none());
        let Some(Body::Session(statement)) = plain.map(|statement| &statement.body) else { return None };
        match &**statement {
            SessionStatement::Begin { modes, start } => Some((modes, *start)),
            _ => None,
        }
    }

    /// The text that error positions refer to; `None` where literals became parameters.
    pub fn text(&self) -> Option<Arc<str>> {
        let statement = self.prepared.statement.as_ref().filter(|_| self.prepared.params.is_empty());
        statement.map(|statement| statement.text.clone())
    }
}

/// The portals of one session.
#[derive(Default)]
pub struct Portals {
    unnamed: Option<Portal>,
    named: FxHashMap<Box<str>, Portal>,
    /// What others see of the named ones.
    shown: Arc<SessionObjects>,
}

impl Portals {
    pub(super) fn shown_by(shown: Arc<SessionObjects>) -> Portals {
        Portals { unnamed: None, named: FxHashMap::default(), shown }
    }

    /// 34000 when there is none of that name.
    pub fn get(&self, name: &str) -> Result<&Portal> {
        let found = if name.is_empty() { self.unnamed.as_ref() } else { self.named.get(name) };
        found.ok_or_else(|| no_portal(name))
    }

    /// Takes a portal out to run it; `put` brings it back.
    pub fn take(&mut self, name: &str) -> Result<Portal> {
        let found = if name.is_empty() { self.unnamed.take() } else { self.named.remove(name) };
        found.ok_or_else(|| no_portal(name))
    }

    /// 34000 unless there is a cursor of that name.
    pub(super) fn require_cursor(&self, name: &str) -> Result<()> {
        match self.named.get(name) {
            Some(Portal { state: PortalState::Cursor { .. }, .. }) => Ok(()),
            _ => Err(no_cursor_error(name)),
        }
    }

    /// A statement has ended: the cursors that its functions have left open are the session's, at this many savepoints.
    pub(super) fn adopt_cursors(&mut self, depth: usize, created: i64) {
        let Some(Changes { closed, opened }) = self.shown.take_changes() else { return };
        for name in closed {
            self.named.remove(name.as_str());
        }
        for cursor in opened {
            let portal = Portal {
                prepared: Arc::new(Prepared::of(Analysis {
                    columns: Some(cursor.columns.clone()),
                    ..Analysis::default()
                })),
                columns: Some(cursor.columns),
                formats: Formats::default(),
                state: PortalState::Cursor { scroll: false, is_held: false },
                hold: false,
                depth,
                created,
                spent: Spent::default(),
            };
            self.named.insert(cursor.name.into(), portal);
        }
    }

    pub fn put(&mut self, name: &str, portal: Portal) {
        if name.is_empty() {
            self.unnamed = Some(portal);
        } else {
            self.shown.put_cursor(name, || shown(&portal));
            self.named.insert(name.into(), portal);
        }
    }

    /// 42P03 when the name is taken; the unnamed portal is replaced.
    pub fn check_free(&self, name: &str) -> Result<()> {
        if !name.is_empty() && self.named.contains_key(name) {
            return Err(SqlError::new(
                SqlState::DUPLICATE_CURSOR,
                format!("cursor \"{name}\" already exists"),
            ));
        }
        check_room(self.named.len())
    }

    /// Removes a portal; says whether it was there.
    pub fn remove(&mut self, name: &str) -> bool {
        if name.is_empty() {
            return self.unnamed.take().is_some();
        }
        self.shown.remove_cursor(name);
        self.named.remove(name).is_some()
    }

    pub fn remove_named(&mut self) {
        self.named.clear();
        self.show_rest();
    }

    /// The transaction has committed: cursors WITH HOLD have their rows.
    pub(super) fn committed(&mut self) {
        for portal in self.named.values_mut().filter(|portal| portal.hold) {
            if let PortalState::Cursor { is_held, .. } = &mut portal.state {
                *is_held = true;
            }
        }
    }

    /// The transaction ended: portals go, except for those that are held.
    pub fn end_transaction(&mut self) {
        self.unnamed = None;
        if !self.named.is_empty() {
            self.named.retain(|_, portal| portal.is_held());
            self.show_rest();
        }
    }

    /// A part of the transaction was undone: portals made at `depth` savepoints or deeper go.
    pub fn undo_to(&mut self, depth: usize) {
        let goes = |portal: &Portal| portal.depth >= depth && !portal.is_held();
        if self.unnamed.as_ref().is_some_and(goes) {
            self.unnamed = None;
        }
        if self.named.values().any(goes) {
            self.named.retain(|_, portal| !goes(portal));
            self.show_rest();
        }
    }

    /// Publishes the remaining portals after some were removed.
    fn show_rest(&self) {
        self.shown.retain_cursors(|name| self.named.contains_key(name));
    }

    /// A savepoint was released: its portals belong to the one around it.
    pub fn lift_to(&mut self, depth: usize) {
        for portal in self.named.values_mut().chain(self.unnamed.as_mut()) {
            portal.depth = portal.depth.min(depth);
        }
    }

    pub(super) fn has_named(&self) -> bool {
        !self.named.is_empty()
    }

    pub fn has_holding(&self) -> bool {
        self.named.values().any(|portal| portal.hold && !portal.is_held())
    }

    /// Portals that must be filled before their transaction commits.
    pub fn holding(&self) -> Vec<Box<str>> {
        self.named
            .iter()
            .filter(|(_, portal)| portal.hold && !portal.is_held())
            .map(|(name, _)| name.clone())
            .collect()
    }
}

impl Drop for Portals {
    /// A query in progress holds the `SessionInfo` of its session, and that holds the cursors.
    fn drop(&mut self) {
        self.shown.retain_cursors(|_| false);
    }
}

fn no_portal(name: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_CURSOR_NAME, format!("portal \"{name}\" does not exist"))
}

/// For `pg_cursors`.
fn shown(portal: &Portal) -> CursorEntry {
    let (binary, scroll) = match &portal.state {
        PortalState::Cursor { scroll, .. } => (portal.formats.of(0) == Format::Binary, *scroll),
        _ => (false, false),
    };
    CursorEntry {
        text: portal.prepared.text(),
        hold: portal.hold,
        binary,
        scroll,
        since: portal.created,
        state: None,
    }
}
