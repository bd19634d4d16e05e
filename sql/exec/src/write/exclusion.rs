//! Exclusion constraints: no two rows may meet all of their operators.
//!
//! A new row looks for those that conflict with it where they can appear in the constraint's index (`table::exclusion`), and
//! for new rows of transactions that are still open (`shared::pending_rows`): it waits for them. These checks are only hints. When
//! the transaction commits, the places where conflicts could appear are read once more and required to stay as they are: so of
//! two rows that do not know of each other only one gets through. While it commits, a transaction holds the group of rows that
//! are equal to its own, so that no transaction fails because of a neighbouring row.
//!
//! A prepared transaction must be able to commit, and may stay for long. It requires and holds none of that, but leaves `claims`.

mod claims;

pub(super) use claims::claim_rows;

use claims::Claims;
use sql_catalog::catalog::schema_name;
use sql_catalog::privilege::disclosure::Source;
use sql_catalog::txn_error;
use sql_plan::expr::CallContext;
use sql_plan::expr::EvalContext;
use sql_plan::table::{Exclusion, IndexCodec, IndexSource, TableCodec, push_key};
use sql_runtime::access::deferred::Excluded;
use sql_runtime::access::orphan::Orphans;
use sql_runtime::access::out_of_line::{ValueSource, latest_row};
use sql_runtime::access::{ExecContext, Timing};
use sql_state::shared::pending_rows::PendingRow;
use sql_system::pgcatalog::index_columns;
use sql_types::types::Datum;
use sql_types::{Result, SqlError, SqlState};
use std::collections::BTreeMap;
use std::sync::Arc;
use storage::engine::{Direction, Span};
use storage::key::{KeyWriter, prefix_end};
use txn::{Key, KvBlock, LockMode, ReadView, WaitPolicy};

/// Entries that are read at once: most often the next one decides.
const FIRST_ENTRIES: usize = 4;
const MORE_ENTRIES: usize = 256;
const BLOCK_BYTES: usize = 256 << 10;
/// So many rows of a transaction look for claims when they are written, which costs a scan each. All do at the commit.
const MAX_EARLY_CLAIM_CHECKS: usize = 1000;

/// A row as one constraint sees it.
pub struct Candidate<'c> {
    codec: &'c TableCodec,
    index: &'c IndexCodec,
    exclusion: &'c Exclusion,
    row: &'c Key,
    /// Its entry in the constraint's index.
    entry: Vec<u8>,
    values: Vec<Datum>,
}

/// A row that is there, and its values in the constraint's columns.
pub struct Conflict {
    pub row: Key,
    there: Vec<Datum>,
}

impl<'c> Candidate<'c> {
    /// `None`: the row conflicts with none, whatever they are.
    pub fn new(
        codec: &'c TableCodec,
        index: usize,
        row: &'c Key,
        values: &[Datum],
        eval: &EvalContext<'_>,
    ) -> Result<Option<Candidate<'c>>> {
        let index = &codec.indexes[index];
        let Some(exclusion) = &index.exclusion else { return Ok(None) };
        let Some(entry) = index.entry(values, codec.key_suffix(row), eval)? else { return Ok(None) };
        let Some(values) = exclusion.values(eval, values)? else { return Ok(None) };
        Ok(Some(Candidate { codec, index, exclusion, row, entry: entry.key, values }))
    }

    /// What the entries of all rows begin with that are equal where they have to be.
    fn group(&self) -> Result<&[u8]> {
        self.index.first_parts(&self.entry, self.exclusion.equal)
    }

    /// The first row of a view that conflicts, and the span that says so.
    pub async fn search(&self, view: &ReadView, eval: &EvalContext<'_>) -> Result<(Option<Conflict>, Span)> {
        let group = self.group()?.to_vec();
        let whole = Span { hi: prefix_end(&group), lo: group.clone() };
        let Some((begin, end)) = self.exclusion.ends(&self.values) else {
            return Ok((None, Span { lo: group.clone(), hi: group }));
        };
        if self.exclusion.range.is_none() {
            return Ok((self.look(view, &whole, Direction::Forward, eval).await?.0, whole));
        }
        let own = self.index.first_parts(&self.entry, self.exclusion.equal + 1)?.to_vec();
        let mut ahead = Span { lo: own.clone(), hi: whole.hi };
        if let Some(end) = end {
            let part = &self.index.parts[self.exclusion.equal];
            let mut last = KeyWriter::after(group.clone());
            push_key(&mut last, end, part.ty.oid, part.order)?;
            ahead.hi = prefix_end(&last.finish());
        }
        // What begins before the row comes first, also in the error.
        let mut lo = ahead.lo.clone();
        if begin.is_some() {
            let before = Span { lo: group, hi: own };
            let (found, reached) = self.look(view, &before, Direction::Reverse, eval).await?;
            if found.is_some() {
                return Ok((found, before));
            }
            lo = reached.unwrap_or(before.lo);
        }
        let (found, _) = self.look(view, &ahead, Direction::Forward, eval).await?;
        Ok((found, Span { lo, hi: ahead.hi }))
    }

    /// Looks at the rows of a span. Backwards, where no two of them overlap, those that begin next decide: the result's second
    /// part is their begin.
    async fn look(
        &self,
        view: &ReadView,
        span: &Span,
        direction: Direction,
        eval: &EvalContext<'_>,
    ) -> Result<(Option<Conflict>, Option<Vec<u8>>)> {
        let next_decides = direction == Direction::Reverse && self.exclusion.is_disjoint;
        let mut nearest: Option<Vec<u8>> = None;
        let (mut scan, mut block) = (view.scan(span.clone(), direction), KvBlock::default());
        let mut entries = FIRST_ENTRIES;
        while scan.next_block(entries, BLOCK_BYTES, &mut block).await.map_err(txn_error)? {
            entries = MORE_ENTRIES;
            for (key, value) in block.iter() {
                if next_decides {
                    let orphans = Orphans { codec: self.codec, index: self.index, eval: *eval };
                    if self.index.may_have_orphans && Box::pin(orphans.contains(view, key, value)).await? {
                        continue;
                    }
                    let begin = self.index.first_parts(key, self.exclusion.equal + 1)?;
                    if nearest.get_or_insert_with(|| begin.to_vec()) != begin {
                        return Ok((None, nearest));
                    }
                }
                let row = Key::from(self.codec.key_from_suffix(self.index.row_suffix(key, value)?));
                if row == *self.row {
                    continue;
                }
                if let Some(there) = self.values_of(view, &row, eval).await?
                    && self.exclusion.conflict(eval, &there, &self.values)?
                {
                    return Ok((Some(Conflict { row, there }), nearest));
                }
            }
        }
        // No entry precedes the nearest one, but a new row could.
        Ok((None, None))
    }

    async fn values_of(
        &self,
        view: &ReadView,
        row: &Key,
        eval: &EvalContext<'_>,
    ) -> Result<Option<Vec<Datum>>> {
        let Some(stored) = view.get(row).await.map_err(txn_error)? else { return Ok(None) };
        let mut values = vec![Datum::Null; self.codec.width()];
        ValueSource::View(view)
            .decode(self.codec, (row, &stored), self.codec.live_columns(), &mut values)
            .await?;
        self.exclusion.values(eval, &values)
    }

    /// Finds a conflicting row, after waiting for transactions that may still remove it.
    pub(crate) async fn settled_conflict(
        &self,
        cx: &mut ExecContext<'_>,
        eval: &EvalContext<'_>,
    ) -> Result<Option<Conflict>> {
        let mut awaited: Vec<Key> = vec![];
        loop {
            cx.cancel.check()?;
            let view = cx.txn.fresh_view(cx.node).await?;
            let (found, _) = self.search(&view, eval).await?;
            let next = match &found {
                Some(conflict) if awaited.contains(&conflict.row) => return Ok(found),
                Some(conflict) => conflict.row.clone(),
                None => match self.pending(cx, (&view, eval), &awaited).await? {
                    Some(entry) => entry,
                    None => return Ok(None),
                },
            };
            self.wait_for(cx, &next, LockMode::Share).await?;
            awaited.push(next);
        }
    }

    /// Waits for whoever changes a row, or inserts it.
    async fn wait_for(&self, cx: &mut ExecContext<'_>, key: &Key, mode: LockMode) -> Result<()> {
        let wait = WaitPolicy::Wait { timeout: cx.info.lock_timeout() };
        match cx.txn.open(cx.node).lock_row(key, mode, wait).await {
            Ok(_) | Err(txn::Error::WriteConflict { .. }) => Ok(()),
            Err(error) => Err(txn_error(error)),
        }
    }

    /// The entry of a conflicting row that another transaction has not committed.
    async fn pending(
        &self,
        cx: &mut ExecContext<'_>,
        (view, eval): (&ReadView, &EvalContext<'_>),
        awaited: &[Key],
    ) -> Result<Option<Key>> {
        if cx.txn.constraints.excluded.len() < MAX_EARLY_CLAIM_CHECKS
            && let Some(entry) = Claims::read(view, self.group()?).await?.conflict(self, eval, awaited)?
        {
            return Ok(Some(entry));
        }
        let owner = cx.txn.open(cx.node).number();
        cx.node
            .pending_rows
            .find(&cx.node.peers, self.index.oid, owner, |there| self.must_await(there, eval, awaited))
            .await
    }

    fn must_await(&self, there: &PendingRow, eval: &EvalContext<'_>, awaited: &[Key]) -> Result<bool> {
        Ok(!awaited.contains(&there.entry) && self.exclusion.conflict(eval, &there.values, &self.values)?)
    }

    /// Publishes the row to other transactions. Of two that conflict the first one gets in, and the second waits for it; a
    /// constraint that is checked later waits then.
    async fn publish(&self, cx: &mut ExecContext<'_>, eval: &EvalContext<'_>) -> Result<()> {
        let entry = Key::copy_from_slice(&self.entry);
        self.wait_for(cx, &entry, LockMode::Update).await?;
        let row = Arc::new(PendingRow { entry, values: self.values.clone() });
        let waits = !self.index.deferral.is_deferrable();
        let mut awaited: Vec<Key> = vec![];
        loop {
            let owner = cx.txn.open(cx.node).number();
            let published =
                cx.txn.published.get_or_insert_with(|| cx.node.pending_rows.publish(&cx.node.peers, owner));
            let conflicts = |there: &PendingRow| Ok(waits && self.must_await(there, eval, &awaited)?);
            let other = published.add(self.index.oid, row.clone(), conflicts).await?;
            let Some(other) = other else { return Ok(()) };
            self.wait_for(cx, &other, LockMode::Share).await?;
            awaited.push(other);
        }
    }

    /// 23P01.
    pub(crate) fn violation(&self, cx: &ExecContext<'_>, conflict: &Conflict) -> SqlError {
        let (new, there) = (&self.values, &conflict.there);
        let detail = |columns: &str| {
            let shown = |values| format!("({columns})={}", self.exclusion.shown(values));
            let keys = self.index.parts.iter().map(|part| match part.source {
                IndexSource::Column(at) => at as i16 + 1,
                IndexSource::Expression(_) => 0,
            });
            match cx
                .info
                .viewer(cx.txn.catalog().snapshot())
                .may_see(Source::Columns(&self.codec.table, &Vec::from_iter(keys)))
            {
                true => format!("Key {} conflicts with existing key {}.", shown(new), shown(there)),
                false => "Key conflicts with existing key.".to_owned(),
            }
        };
        let name = &self.index.name;
        self.error(cx, format!("conflicting key value violates exclusion constraint \"{name}\""), detail)
    }

    /// Reports 23P01 for a row that was there before the constraint.
    pub fn could_not_create(&self, cx: &ExecContext<'_>, conflict: &Conflict) -> SqlError {
        let (new, there) = (&self.values, &conflict.there);
        let detail = |columns: &str| {
            let shown = |values| format!("({columns})={}", self.exclusion.shown(values));
            format!("Key {} conflicts with key {}.", shown(new), shown(there))
        };
        let name = &self.index.name;
        self.error(cx, format!("could not create exclusion constraint \"{name}\""), detail)
    }

    fn error(&self, cx: &ExecContext<'_>, message: String, detail: impl Fn(&str) -> String) -> SqlError {
        let (catalog, table) = (cx.txn.catalog().snapshot(), &self.codec.table);
        let columns = index_columns(catalog, cx.info, self.index.oid);
        SqlError::new(SqlState::EXCLUSION_VIOLATION, message)
            .with_detail(detail(&columns))
            .with_table(schema_name(catalog, table.schema), table.name.clone())
            .with_constraint(self.index.name.clone())
    }
}

/// A row was written with new values: checks a constraint now, unless it is deferrable.
pub(super) async fn admit(
    cx: &mut ExecContext<'_>,
    codec: &Arc<TableCodec>,
    index: usize,
    (row, values): (&Key, &[Datum]),
    eval: &EvalContext<'_>,
) -> Result<()> {
    let Some(candidate) = Candidate::new(codec, index, row, values, eval)? else { return Ok(()) };
    candidate.publish(cx, eval).await?;
    let unchecked = codec.indexes[index].deferral.is_deferrable();
    if !unchecked && let Some(conflict) = candidate.settled_conflict(cx, eval).await? {
        return Err(candidate.violation(cx, &conflict));
    }
    note(cx, codec, index, row, unchecked)
}

/// As `admit`, for a row that is written already, and all constraints; the error is the result.
pub(super) async fn admit_written(
    cx: &mut ExecContext<'_>,
    codec: &Arc<TableCodec>,
    row: &Key,
) -> Result<Option<SqlError>> {
    let (info, catalog) = (cx.info.clone(), cx.txn.catalog().shared().clone());
    let eval = EvalContext { call: CallContext::new(&info, &catalog), params: &[] };
    let Some(values) = written(cx, codec, row).await? else { return Ok(None) };
    for index in 0..codec.indexes.len() {
        match admit(cx, codec, index, (row, &values), &eval).await {
            Err(error) if error.code() == SqlState::EXCLUSION_VIOLATION => return Ok(Some(error)),
            admitted => admitted?,
        }
    }
    Ok(None)
}

/// Keeps a row for the commit.
fn note(
    cx: &mut ExecContext<'_>,
    codec: &Arc<TableCodec>,
    index: usize,
    row: &Key,
    unchecked: bool,
) -> Result<()> {
    cx.txn.constraints.require_room(&cx.node.engine)?;
    let excluded = Excluded { codec: codec.clone(), index, row: row.clone(), unchecked };
    Arc::make_mut(&mut cx.txn.constraints.excluded).push(excluded);
    Ok(())
}

/// Checks the rows from a place in their list on whose constraints are deferrable and no longer deferred.
pub(super) async fn check_deferrable(cx: &mut ExecContext<'_>, since: usize, all: bool) -> Result<()> {
    let rows = cx.txn.constraints.excluded.clone();
    for (at, excluded) in rows.iter().enumerate().skip(since).filter(|(_, excluded)| excluded.unchecked) {
        let index = &excluded.codec.indexes[excluded.index];
        if !all && cx.txn.constraints.timing(index.constraint, index.deferral) == Timing::Deferred {
            continue;
        }
        let (info, catalog) = (cx.info.clone(), cx.txn.catalog().shared().clone());
        let eval = EvalContext { call: CallContext::new(&info, &catalog), params: &[] };
        if let Some(values) = written(cx, &excluded.codec, &excluded.row).await?
            && let Some(candidate) =
                Candidate::new(&excluded.codec, excluded.index, &excluded.row, &values, &eval)?
            && let Some(conflict) = candidate.settled_conflict(cx, &eval).await?
        {
            return Err(candidate.violation(cx, &conflict));
        }
        Arc::make_mut(&mut cx.txn.constraints.excluded)[at].unchecked = false;
    }
    Ok(())
}

/// What the transaction has written of a row; `None`: it has deleted it.
async fn written(cx: &mut ExecContext<'_>, codec: &TableCodec, row: &Key) -> Result<Option<Vec<Datum>>> {
    let Some(stored) = latest_row(cx, codec, row).await? else {
        return Ok(None);
    };
    let mut values = vec![Datum::Null; codec.width()];
    codec.decode(row, &stored, codec.live_columns(), &mut values)?;
    Ok(Some(values))
}

/// The transaction is about to commit: its new rows are compared with those that are there now, and what was read
/// for it has to stay.
pub(super) async fn require(cx: &mut ExecContext<'_>) -> Result<()> {
    let rows = std::mem::take(&mut cx.txn.constraints.excluded);
    if rows.is_empty() {
        return Ok(());
    }
    let (info, catalog) = (cx.info.clone(), cx.txn.catalog().shared().clone());
    let eval = EvalContext { call: CallContext::new(&info, &catalog), params: &[] };
    let groups = grouped(cx, &rows, &eval).await?;
    lock_groups(cx, &groups).await?;
    let (view, claims) = view_without_claims(cx, &groups, &eval).await?;
    for (candidates, claims) in groups.into_values().zip(claims) {
        claims.require(cx, view.ts()).await?;
        cx.cancel.check()?;
        let mut read: Option<Span> = None;
        for candidate in candidates {
            let (conflict, span) = candidate.search(&view, &eval).await?;
            if let Some(conflict) = conflict {
                return Err(candidate.violation(cx, &conflict));
            }
            read = Some(match read {
                None => span,
                Some(read) => Span { lo: read.lo.min(span.lo), hi: read.hi.max(span.hi) },
            });
        }
        if let Some(span) = read.filter(|span| span.lo < span.hi) {
            cx.txn.open(cx.node).require_span(span, view.ts());
        }
    }
    Ok(())
}

/// New rows, by what their entries begin with (`Candidate::group`).
type Groups<'c> = BTreeMap<Key, Vec<Candidate<'c>>>;

async fn grouped<'c>(
    cx: &mut ExecContext<'_>,
    rows: &'c [Excluded],
    eval: &EvalContext<'_>,
) -> Result<Groups<'c>> {
    let mut groups = Groups::new();
    for excluded in rows {
        let Some(values) = written(cx, &excluded.codec, &excluded.row).await? else { continue };
        let candidate = Candidate::new(&excluded.codec, excluded.index, &excluded.row, &values, eval)?;
        let Some(candidate) = candidate else { continue };
        groups.entry(Key::copy_from_slice(candidate.group()?)).or_default().push(candidate);
    }
    Ok(groups)
}

/// In their order, so that two commits cannot wait for each other.
async fn lock_groups(cx: &mut ExecContext<'_>, groups: &Groups<'_>) -> Result<()> {
    for group in groups.keys() {
        cx.txn.open(cx.node).lock_prefix(group, cx.info.lock_timeout()).await.map_err(txn_error)?;
    }
    Ok(())
}

/// Waits for the prepared transactions whose rows conflict with these. Returns a view from after that, with its claims for each group.
async fn view_without_claims(
    cx: &mut ExecContext<'_>,
    groups: &Groups<'_>,
    eval: &EvalContext<'_>,
) -> Result<(ReadView, Vec<Claims>)> {
    let mut awaited: Vec<Key> = vec![];
    'again: loop {
        let (view, mut all) = (cx.txn.fresh_view(cx.node).await?, vec![]);
        for (group, candidates) in groups {
            cx.cancel.check()?;
            let claims = Claims::read(&view, group).await?;
            for candidate in candidates {
                if let Some(entry) = claims.conflict(candidate, eval, &awaited)? {
                    candidate.wait_for(cx, &entry, LockMode::Share).await?;
                    awaited.push(entry);
                    continue 'again;
                }
            }
            all.push(claims);
        }
        return Ok((view, all));
    }
}
