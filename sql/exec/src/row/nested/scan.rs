//! Reads one item of FROM for one row of the items before it. `merge`: child tables and the sides of a union, in an order.
//! `recursion`: a recursive query, round by round. `nearest`: a table through a vector index.

mod merge;
mod nearest;
mod recursion;

use super::clauses::Run;
use super::join::put;
use super::{Found, Row, Search, Stage};
use bytes::Bytes;
use merge::Merge;
use nearest::NearestScan;
use recursion::Recursion;
use sql_catalog::ir::{CTID, ROW_KEY, RowLock, XMIN};
use sql_catalog::txn_error;
use sql_plan::expr::SetFunction;
use sql_plan::expr::set_function::SideBySide;
use sql_plan::plan::cost::{CALL, ENTRY, FETCH, SEEK};
use sql_plan::plan::nearest::Nearest;
use sql_plan::plan::{
    Access, AccessPath, CatalogRead, ChildTableRead, InnerQuery, NestedSource, NestedTable,
    PartitionTreeRead, TableRead,
};
use sql_plan::table::{is_out_of_line, system_value};
use sql_runtime::access::CatalogSource;
use sql_runtime::access::child_tables::read_of;
use sql_runtime::access::instrument::Measured;
use sql_runtime::access::read::{Cursor, lookup, whole_key};
use sql_runtime::access::shown_writer;
use sql_runtime::resources::{RowStore, StoreReader};
use sql_state::info::SessionInfo;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError};
use std::sync::Arc;
use std::time::Instant;
use txn::ReadView;

/// What looking at a row in memory counts for.
const LOOK: f64 = 0.25;

/// The columns that an item adds to a row.
pub(super) type Tuple = Vec<Datum>;

pub(super) struct Scan<'p> {
    feed: Feed<'p>,
    /// What is read after it.
    later: std::vec::IntoIter<Part<'p>>,
    merge: Option<Box<Merge<'p>>>,
    wanted: u64,
}

/// One of several sources of an item.
#[derive(Clone, Copy)]
enum Part<'p> {
    ChildTable(&'p PartitionTreeRead, Oid, Option<&'p RowLock>),
    Query(&'p InnerQuery),
}

enum Feed<'p> {
    One(Option<Tuple>),
    Tuples(std::vec::IntoIter<Tuple>),
    /// With the position of the next: a bucket of a hash table, and whole rows of the item.
    Bucket(Arc<Vec<Tuple>>, usize),
    Rows(Arc<Vec<Row>>, usize),
    Given(StoreReader<Arc<RowStore>>),
    Cursor(Box<Reading<'p>>),
    Nearest(Box<NearestScan<'p>>),
    Query(Box<Run<'p>>, std::vec::IntoIter<Row>),
    Functions(Box<SideBySide>),
    Recursion(Box<Recursion<'p>>),
}

struct Reading<'p> {
    cursor: Cursor,
    read: Read<'p>,
    /// The table's row, reused.
    values: Vec<Datum>,
}

enum Read<'p> {
    Table(&'p TableRead),
    ChildTable(Arc<ChildTableRead>, AccessPath),
}

impl Read<'_> {
    fn nearest(&self) -> Option<&Nearest> {
        match self {
            Read::Table(read) => read.nearest.as_deref(),
            Read::ChildTable(child_table, _) => child_table.read.nearest.as_deref(),
        }
    }

    fn get(&self) -> &TableRead {
        match self {
            Read::Table(read) => read,
            Read::ChildTable(child_table, path) => child_table.read.by(path),
        }
    }
}

impl<'p> Scan<'p> {
    fn of(feed: Feed<'p>) -> Scan<'p> {
        Scan { feed, later: vec![].into_iter(), merge: None, wanted: 0 }
    }

    pub(super) fn of_tuples(tuples: Arc<Vec<Tuple>>) -> Scan<'p> {
        Scan::of(Feed::Bucket(tuples, 0))
    }

    /// Whether it is known to have no more rows.
    pub(super) fn is_at_end(&self) -> bool {
        let is_drained = match &self.feed {
            Feed::One(tuple) => tuple.is_none(),
            Feed::Tuples(tuples) => tuples.len() == 0,
            Feed::Bucket(rows, at) | Feed::Rows(rows, at) => *at == rows.len(),
            Feed::Given(rows) => rows.is_at_end(),
            Feed::Cursor(reading) => reading.cursor.is_at_end(),
            Feed::Query(..) | Feed::Functions(_) | Feed::Recursion(_) | Feed::Nearest(_) => false,
        };
        is_drained && self.later.len() == 0 && self.merge.is_none()
    }
}

impl Search<'_, '_> {
    /// `wanted`: the rows that will probably be read.
    pub(super) async fn open<'p>(
        &mut self,
        table: &'p NestedTable,
        row: &Row,
        wanted: u64,
    ) -> Found<Scan<'p>> {
        let NestedSource::Stored(read) = &table.source else {
            return Box::pin(self.open_other(table, row, wanted)).await;
        };
        let Access::Key(bounds) = &read.access else {
            return Ok(Scan::of(Box::pin(self.open_cursor(Read::Table(read), row, wanted)).await?));
        };
        self.spend(FETCH)?;
        let Some(key) = whole_key(&read.codec, bounds, &self.over(row))? else {
            return Ok(Scan::of(Feed::One(None)));
        };
        let found = lookup(&self.view, &key).await?;
        read.codec.count_lookup(self.cx.info, found.is_some());
        let mut values = vec![Datum::Null; read.codec.width()];
        let tuple = match &found {
            Some(bytes) if is_out_of_line(bytes, &read.wanted) => {
                Some(Box::pin(self.fetched_tuple((table, read), (&key, bytes), row, &mut values)).await?)
            }
            Some(bytes) => Some(self.passing_tuple((table, read), (&key, bytes), row, &mut values)?),
            None => None,
        };
        self.measurements
            .note(table, Stage::Read, |read| read.removed += u64::from(matches!(tuple, Some(None))));
        let mut tuple = tuple.flatten();
        if let Some(tuple) = &mut tuple
            && table.shows_writer()
        {
            Box::pin(set_writer(table, tuple, &self.view, self.call.session)).await?;
        }
        Ok(Scan::of(Feed::One(tuple)))
    }

    async fn open_other<'p>(&mut self, table: &'p NestedTable, row: &Row, wanted: u64) -> Found<Scan<'p>> {
        sql_types::stack::check()?;
        let (eval, mut tuples) = (self.over(row), vec![]);
        let runs: Vec<Vec<Part<'p>>> = match &table.source {
            NestedSource::PartitionTree(tree) => {
                let runs = match table.order.is_empty() {
                    true => vec![tree.pruning.child_tables(&eval)?],
                    false => tree.pruning.runs(&tree.order_by, &eval)?,
                };
                runs.into_iter()
                    .map(|run| {
                        run.into_iter().map(|oid| Part::ChildTable(tree, oid, table.lock.as_ref())).collect()
                    })
                    .collect()
            }
            NestedSource::Queries(queries) => vec![queries.iter().map(|query| Part::Query(query)).collect()],
            NestedSource::Stored(read) => {
                return Ok(Scan::of(self.open_cursor(Read::Table(read), row, wanted).await?));
            }
            NestedSource::WorkTable => return Ok(Scan::of(Feed::Rows(self.work_table.clone(), 0))),
            NestedSource::Given(slot) => {
                return Ok(Scan::of(Feed::Given(StoreReader::new(self.given.get(*slot)?))));
            }
            NestedSource::Recursive { first, next, distinct } => {
                return Ok(Scan::of(Feed::Recursion(Box::new(Recursion::new(first, next, *distinct)))));
            }
            NestedSource::Catalog(read) => {
                return Ok(Scan::of(Feed::Tuples(self.catalog(table, read, row).await?.into_iter())));
            }
            NestedSource::Functions { calls, ordinality } => {
                return Ok(Scan::of(Feed::Functions(Box::new(
                    self.functions(calls, *ordinality, row).await?,
                ))));
            }
            NestedSource::Values(rows) => {
                for values in rows {
                    tuples.push(picked(
                        table,
                        &values.iter().map(|e| e.eval(&eval, &[])).collect::<Result<Row>>()?,
                    ));
                }
                self.spend(tuples.len() as f64)?;
                return Ok(Scan::of(Feed::Tuples(tuples.into_iter())));
            }
        };
        let none = Scan { wanted, ..Scan::of(Feed::One(None)) };
        Ok(match table.order.is_empty() {
            true => Scan { later: runs.concat().into_iter(), ..none },
            false => Scan { merge: Some(Box::new(Merge::new(runs))), ..none },
        })
    }

    async fn functions(&mut self, calls: &[SetFunction], ordinality: bool, row: &Row) -> Found<SideBySide> {
        let (mut rows, eval) = (SideBySide::new(ordinality), self.over(row));
        for call in calls {
            let Some((function, types, args)) = call.user_call(&eval)? else {
                rows.start(call, &eval, &[])?;
                continue;
            };
            self.spend(CALL)?;
            let results = self.results_of(function, types, args).await?;
            rows.add_results(call, results, &eval)?;
        }
        Ok(rows)
    }

    async fn open_part<'p>(&mut self, part: Part<'p>, row: &Row, wanted: u64) -> Found<Feed<'p>> {
        match part {
            Part::ChildTable(tree, oid, lock) => {
                self.child_tables.push(read_of(self.call.catalog, oid, lock));
                self.measurements.note(tree, Stage::ChildTable(oid), |read| read.loops += 1);
                let child_table = tree.child_table(oid, self.call.catalog)?;
                let path =
                    child_table.read.cheapest(&self.cx.node.statistics, &self.view, &self.over(row))?;
                self.open_cursor(Read::ChildTable(child_table, path), row, wanted).await
            }
            Part::Query(inner) if wanted < u64::MAX && self.may_stream(inner) => Ok(Feed::Query(
                Box::new(self.begin(&inner.query, row.clone(), u64::MAX, wanted)?),
                vec![].into_iter(),
            )),
            Part::Query(inner) => Ok(Feed::Rows(self.remembered(inner, row, u64::MAX).await?, 0)),
        }
    }

    async fn open_cursor<'p>(&mut self, read: Read<'p>, row: &Row, wanted: u64) -> Found<Feed<'p>> {
        self.spend(SEEK)?;
        if read.nearest().is_some() {
            return Ok(self.open_nearest(read, row, wanted)?);
        }
        // A sample shows the columns of the index condition too.
        let mut cursor = match self.measurements.max_sample() {
            0 => Cursor::open(read.get(), self.view.clone(), &self.over(row)).await?,
            _ => Cursor::open_fetching(read.get(), self.view.clone(), &self.over(row)).await?,
        };
        let wanted = usize::try_from(wanted).unwrap_or(usize::MAX);
        cursor.read_ahead(if read.get().filter.is_some() { wanted.saturating_mul(2) } else { wanted });
        let values = vec![Datum::Null; read.get().codec.width()];
        Ok(Feed::Cursor(Box::new(Reading { cursor, read, values })))
    }

    /// Puts the next row of an item into `row` if it is at hand, which spares the futures and the tuple of `next_tuple`. Returns
    /// whether it has.
    pub(super) fn put_buffered(
        &mut self,
        scan: &mut Scan<'_>,
        table: &NestedTable,
        row: &mut Row,
    ) -> Found<bool> {
        match &mut scan.feed {
            Feed::One(tuple) => Ok(tuple.take().map(|tuple| put(table, tuple, row)).is_some()),
            Feed::Bucket(tuples, at) if *at < tuples.len() => {
                row[table.at..]
                    .iter_mut()
                    .zip(&tuples[*at])
                    .for_each(|(place, value)| *place = value.clone());
                *at += 1;
                self.spend(1.0).map(|()| true)
            }
            Feed::Cursor(reading) if table.system.is_empty() && self.measurements.now().is_none() => {
                let Reading { cursor, read, values } = &mut **reading;
                let read = read.get().of_block(cursor.is_exact());
                while let Some(found) = cursor.next_if(|stored| !is_out_of_line(stored, &read.wanted)) {
                    if self.decode_if_passes((table, read), read.needed_columns(), found, row, values)? {
                        let places = row[table.at..].iter_mut().zip(&read.wanted);
                        places.for_each(|(place, at)| {
                            *place = std::mem::replace(&mut values[*at], Datum::Null)
                        });
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            _ => Ok(false),
        }
    }

    /// The next row of an item. The item's places in `row` may change.
    pub(super) async fn next_tuple(
        &mut self,
        scan: &mut Scan<'_>,
        table: &NestedTable,
        row: &mut Row,
    ) -> Found<Option<Tuple>> {
        if let Some(merge) = &mut scan.merge {
            return Box::pin(self.next_merged(merge, table, row, scan.wanted)).await;
        }
        loop {
            if let Some(tuple) = self.next_of(&mut scan.feed, table, row).await? {
                return Ok(Some(tuple));
            }
            let Some(part) = scan.later.next() else { return Ok(None) };
            scan.feed = Box::pin(self.open_part(part, row, scan.wanted)).await?;
        }
    }

    async fn next_of(&mut self, feed: &mut Feed<'_>, table: &NestedTable, row: &Row) -> Found<Option<Tuple>> {
        match feed {
            Feed::One(tuple) => Ok(tuple.take()),
            Feed::Tuples(tuples) => Ok(tuples.next()),
            Feed::Bucket(rows, at) | Feed::Rows(rows, at) if *at == rows.len() => Ok(None),
            Feed::Bucket(tuples, at) => {
                *at += 1;
                self.spend(1.0).map(|()| Some(tuples[*at - 1].clone()))
            }
            Feed::Rows(rows, at) => {
                *at += 1;
                self.spend(1.0).map(|()| Some(picked(table, &rows[*at - 1])))
            }
            Feed::Given(rows) => match rows.next_row()? {
                Some(found) => self.spend(1.0).map(|()| Some(picked(table, found))),
                None => Ok(None),
            },
            Feed::Functions(rows) => {
                self.spend(1.0)?;
                Ok(rows.next().transpose()?.map(|found| picked(table, &found)))
            }
            Feed::Recursion(recursion) => {
                Ok(self.next_recursive(recursion, row).await?.map(|found| picked(table, found)))
            }
            Feed::Query(run, rows) => {
                if rows.len() == 0 {
                    *rows = self.next_rows(run).await?.unwrap_or_default().into_iter();
                }
                Ok(rows.next().map(|found| picked(table, &found)))
            }
            Feed::Nearest(scan) => self.next_nearest(scan, table, row).await,
            Feed::Cursor(reading) => loop {
                let Reading { cursor, read, values } = &mut **reading;
                let read = read.get().of_block(cursor.is_exact());
                while let Some(found) = cursor.next_in_block() {
                    let since = self.measurements.now();
                    let tuple = match is_out_of_line(found.1, &read.wanted) {
                        true => Box::pin(self.fetched_tuple((table, read), found, row, values)).await?,
                        false => self.passing_tuple((table, read), found, row, values)?,
                    };
                    if since.is_some() {
                        self.count_stored((table, read), since, tuple.is_some());
                    }
                    if let Some(mut tuple) = tuple {
                        if table.shows_writer() {
                            Box::pin(set_writer(table, &mut tuple, &self.view, self.call.session)).await?;
                        }
                        return Ok(Some(tuple));
                    }
                }
                if cursor.is_at_end() || !Box::pin(cursor.refill(&read.codec)).await? {
                    return Ok(None);
                }
                let each = match read.access {
                    Access::Rows(_) | Access::Sample(_) => 1.0,
                    _ if read.access.is_covering() => ENTRY,
                    _ => FETCH,
                };
                self.spend(cursor.block().len() as f64 * each)?;
            },
        }
    }

    /// The item itself counts the rows that pass.
    #[cold]
    fn count_stored(&self, (table, read): (&NestedTable, &TableRead), since: Option<Instant>, passes: bool) {
        let remove = |read: &mut Measured| read.removed += u64::from(!passes);
        let NestedSource::PartitionTree(tree) = &table.source else {
            return self.measurements.note(table, Stage::Read, remove);
        };
        let stage = Stage::ChildTable(read.codec.table.oid);
        self.measurements.add(&**tree, stage, since, usize::from(passes));
        self.measurements.note(&**tree, stage, remove);
    }

    /// A stored row, if it passes the filter of its read.
    fn passing_tuple(
        &mut self,
        (table, read): (&NestedTable, &TableRead),
        (key, bytes): (&[u8], &[u8]),
        row: &Row,
        values: &mut [Datum],
    ) -> Found<Option<Tuple>> {
        // A sample shows the columns of the index condition too.
        let passes = self.decode_if_passes((table, read), &read.wanted, (key, bytes), row, values)?;
        Ok(passes.then(|| stored_tuple((table, read), key, values)).transpose()?)
    }

    async fn catalog(&mut self, table: &NestedTable, read: &CatalogRead, row: &Row) -> Found<Vec<Tuple>> {
        let keys = read.values(&self.over(row))?;
        let (catalog, info) = (self.call.catalog, self.call.session);
        let source = CatalogSource { node: self.cx.node, view: &self.view, catalog, info };
        let rows = source.rows(read.relation, &keys, self.catalogs.entry(read.relation).or_default()).await?;
        let mut tuples = vec![];
        let looks = read.each(&rows, &keys, &self.over(row), &mut |found| {
            tuples.push(picked(table, found));
            Ok(())
        })?;
        self.spend(looks as f64 * LOOK).map(|()| tuples)
    }
}

/// The wanted columns of a whole row of an item.
fn picked(table: &NestedTable, found: &[Datum]) -> Tuple {
    table.wanted.iter().map(|at| found.get(*at).cloned().unwrap_or(Datum::Null)).collect()
}

/// Takes the wanted columns out of a decoded row. A child table has the item's columns in places of its own.
pub(super) fn stored_tuple(
    (table, read): (&NestedTable, &TableRead),
    key: &[u8],
    values: &mut [Datum],
) -> Result<Tuple> {
    let mut tuple = Vec::with_capacity(table.width());
    tuple.extend(read.wanted.iter().map(|at| std::mem::replace(&mut values[*at], Datum::Null)));
    for number in &table.system {
        tuple.push(match *number {
            ROW_KEY => Datum::Bytes(Bytes::copy_from_slice(key)),
            number => system_value(&read.codec, number, key, 0)?,
        });
    }
    Ok(tuple)
}

/// Completes a `stored_tuple`: the bytes of a row do not show its writer.
pub(super) async fn set_writer(
    table: &NestedTable,
    tuple: &mut [Datum],
    view: &ReadView,
    session: &SessionInfo,
) -> Result<()> {
    let Some(Datum::Bytes(key)) = table.place_of(ROW_KEY).map(|at| &tuple[at]) else {
        return Err(SqlError::internal("the writer of a row without its key"));
    };
    let writer = shown_writer(view.writer(key).await.map_err(txn_error)?, session)?;
    if let Some(at) = table.place_of(XMIN) {
        tuple[at] = Datum::Oid(Oid(writer));
    }
    if let Some(at) = table.place_of(CTID) {
        sql_types::types::tid::set_writer(&mut tuple[at], writer);
    }
    Ok(())
}
