//! The nested loop: each item of FROM is read for the rows of the items before it.

use super::{Found, Row, Search, Stop};
use crate::Result;
use crate::exec::access::CatalogSource;
use crate::exec::access::read::{Cursor, lookup, whole_key};
use crate::exec::row::select::passes;
use crate::expr::{Compiled, EvalContext, side_by_side};
use crate::plan::choose::MAX_ROWS;
use crate::plan::{Access, CatalogRead, NestedQuery, NestedSource, NestedTable, TableRead};
use crate::types::Datum;

/// What a row of a function counts for. Series tend to be long, and are better left to the batch executor soon.
const FUNCTION_LOOKS: usize = 8;

impl Search<'_, '_> {
    /// The joined rows that pass all predicates, `enough` at least if there are so many.
    pub(super) async fn join(&mut self, query: &NestedQuery, first: Row, enough: u64) -> Found<Vec<Row>> {
        let is_single = |table: &&NestedTable| {
            table.source.stored().is_some_and(|read| matches!(read.access, Access::Key(_)))
        };
        let single = query.tables.iter().take_while(is_single).count();
        let (keys, others) = query.tables.split_at(single);
        let rows = self.through(vec![first], keys).await?;
        let (Some(row), Some((many, others))) = (rows.first(), others.split_first()) else {
            return self.passing(query, rows).await;
        };
        if let NestedSource::PartitionTree(partition_tree) = &many.source {
            return Box::pin(self.led_by(query, (many, partition_tree), row, others, enough)).await;
        }
        let Some(read) = many.source.stored() else {
            let rows = self.through(rows, std::slice::from_ref(many)).await?;
            let rows = self.through(rows, others).await?;
            return self.passing(query, rows).await;
        };
        // The table that gives the rows is read no further than is needed.
        let enough = if query.is_led { u64::MAX } else { enough };
        let read = self.cheapest(read, row)?;
        let mut cursor = Cursor::open(read, self.view.clone(), &self.over(row)).await?;
        if enough < MAX_ROWS as u64 {
            cursor.expect_rows(enough);
        }
        let (mut found, mut has_matched) = (vec![], false);
        while (found.len() as u64) < enough && cursor.refill(&read.codec).await? {
            let mut block = vec![];
            self.take(&mut cursor, (many, read), row, &mut block)?;
            has_matched |= !block.is_empty();
            let joined = self.through(block, others).await?;
            found.extend(self.passing(query, joined).await?);
        }
        if !has_matched && many.optional {
            let joined = self.through(vec![without(row, many)], others).await?;
            found = self.passing(query, joined).await?;
        }
        Ok(found)
    }

    /// Joins rows with the next items, one after the other.
    pub(super) async fn through(&mut self, mut rows: Vec<Row>, tables: &[NestedTable]) -> Found<Vec<Row>> {
        for table in tables {
            let mut joined = Vec::with_capacity(rows.len());
            for row in rows {
                let before = joined.len();
                self.matches(table, &row, &mut joined).await?;
                if joined.len() == before && table.optional {
                    joined.push(without(&row, table));
                }
                self.looks += joined.len() - before;
                self.check()?;
            }
            rows = joined;
        }
        self.check()?;
        Ok(rows)
    }

    async fn matches(&mut self, table: &NestedTable, row: &Row, joined: &mut Vec<Row>) -> Found<()> {
        match &table.source {
            NestedSource::Stored(read) => self.stored(table, read, row, joined).await,
            NestedSource::PartitionTree(partition_tree) => {
                Box::pin(self.partition_tree(table, partition_tree, row, joined)).await
            }
            NestedSource::Catalog(read) => self.catalog(table, read, row, joined).await,
            NestedSource::Functions { calls, ordinality, filter } => {
                for found in side_by_side(calls, *ordinality, &self.over(row), &[])? {
                    self.looks += FUNCTION_LOOKS;
                    self.check()?;
                    add(table, row, &found?, filter.as_ref(), &self.over(row), joined)?;
                }
                Ok(())
            }
            NestedSource::Values { rows, filter } => {
                let eval = self.over(row);
                for values in rows {
                    let found = values.iter().map(|e| e.eval(&eval, &[])).collect::<Result<Vec<_>>>()?;
                    add(table, row, &found, filter.as_ref(), &eval, joined)?;
                }
                Ok(())
            }
            NestedSource::Queries { queries, reads, filter } => {
                for query in queries {
                    let rows = self.remembered(query, reads, row, u64::MAX).await?;
                    self.looks += rows.len();
                    let eval = self.over(row);
                    rows.iter()
                        .try_for_each(|found| add(table, row, found, filter.as_ref(), &eval, joined))?;
                }
                Ok(())
            }
        }
    }

    async fn catalog(
        &mut self,
        table: &NestedTable,
        read: &CatalogRead,
        row: &Row,
        joined: &mut Vec<Row>,
    ) -> Found<()> {
        let keys = read.values(&self.over(row))?;
        let rows = match self.catalogs.get(&read.relation) {
            Some(rows) => rows.clone(),
            None => {
                let (catalog, info) = (self.call.catalog, self.call.session);
                let source = CatalogSource { node: self.cx.node, view: &self.view, catalog, info };
                let rows = source.rows(read.relation, &keys).await?;
                if rows.is_whole() {
                    self.catalogs.insert(read.relation, rows.clone());
                }
                rows
            }
        };
        let looks = read.each(&rows, &keys, &self.over(row), &mut |found| {
            joined.push(with(table, row, found));
            Ok(())
        })?;
        self.looks += looks;
        Ok(())
    }

    pub(super) async fn stored(
        &mut self,
        table: &NestedTable,
        read: &TableRead,
        row: &Row,
        joined: &mut Vec<Row>,
    ) -> Found<()> {
        let codec = &read.codec;
        let Access::Key(bounds) = &read.access else {
            let read = self.cheapest(read, row)?;
            let mut cursor = Cursor::open(read, self.view.clone(), &self.over(row)).await?;
            while cursor.refill(codec).await? {
                self.take(&mut cursor, (table, read), row, joined)?;
                self.check()?;
            }
            return Ok(());
        };
        let Some(key) = whole_key(codec, bounds, &self.over(row))? else { return Ok(()) };
        self.rows += 1;
        let found = lookup(&self.view, &key).await?;
        codec.count_lookup(self.cx.info, found.is_some());
        if let Some(bytes) = found {
            self.add_stored((table, read), row, (&key, &bytes), joined)?;
        }
        Ok(())
    }

    /// The access path to a table's rows for the values that a row has so far.
    pub(super) fn cheapest<'r>(&self, read: &'r TableRead, row: &Row) -> Result<&'r TableRead> {
        Ok(read.by(read.cheapest(&self.cx.node.statistics, &self.view, &self.over(row))?))
    }

    /// The rows of a cursor's block.
    fn take(
        &mut self,
        cursor: &mut Cursor,
        table: (&NestedTable, &TableRead),
        row: &Row,
        joined: &mut Vec<Row>,
    ) -> Result<()> {
        while let Some(found) = cursor.next_in_block() {
            self.rows += 1;
            self.add_stored(table, row, found, joined)?;
        }
        Ok(())
    }

    /// The next rows of a cursor, `max` at most; `false`: it has no more.
    pub(super) async fn take_some(
        &mut self,
        cursor: &mut Cursor,
        table: (&NestedTable, &TableRead),
        row: &Row,
        max: u64,
        joined: &mut Vec<Row>,
    ) -> Result<bool> {
        if !cursor.has_row() && !cursor.refill(&table.1.codec).await? {
            return Ok(false);
        }
        for _ in 0..max {
            let Some(found) = cursor.next_in_block() else { break };
            self.rows += 1;
            self.add_stored(table, row, found, joined)?;
        }
        Ok(true)
    }

    fn add_stored(
        &mut self,
        (table, read): (&NestedTable, &TableRead),
        row: &Row,
        found: (&[u8], &[u8]),
        joined: &mut Vec<Row>,
    ) -> Result<()> {
        self.bytes += found.1.len();
        let mut values = vec![Datum::Null; read.codec.width()];
        read.codec.decode(found.0, found.1, &read.wanted, &mut values)?;
        if passes(read, &self.over(row), &values)? {
            // A child table has the item's columns in places of its own.
            let mut longer = Vec::with_capacity(row.len() + table.wanted.len());
            longer.extend_from_slice(row);
            longer.extend(read.wanted.iter().map(|at| values[*at].clone()));
            joined.push(longer);
        }
        Ok(())
    }

    pub(super) async fn passing(&mut self, query: &NestedQuery, mut rows: Vec<Row>) -> Found<Vec<Row>> {
        if let Some(filter) = &query.filter {
            self.keep(filter, &mut rows)?;
        }
        self.eval_subplans(&query.subplans, &mut rows).await?;
        if let Some(late) = &query.late {
            self.keep(late, &mut rows)?;
        }
        Ok::<_, Stop>(rows)
    }

    fn keep(&self, filter: &Compiled, rows: &mut Vec<Row>) -> Result<()> {
        let selected = rows.iter().map(|row| filter.passes(&self.over(row), &[]));
        let mut selected = selected.collect::<Result<Vec<bool>>>()?.into_iter();
        rows.retain(|_| selected.next() == Some(true));
        Ok(())
    }
}

/// Joins a row of an item, if it passes.
fn add(
    table: &NestedTable,
    row: &Row,
    found: &[Datum],
    filter: Option<&Compiled>,
    eval: &EvalContext<'_>,
    joined: &mut Vec<Row>,
) -> Result<()> {
    if filter.map_or(Ok(true), |filter| filter.passes(eval, found))? {
        joined.push(with(table, row, found));
    }
    Ok(())
}

/// A row with the wanted columns of another behind it.
fn with(table: &NestedTable, row: &Row, found: &[Datum]) -> Row {
    let mut joined = Vec::with_capacity(row.len() + table.wanted.len());
    joined.extend_from_slice(row);
    joined.extend(table.wanted.iter().map(|at| found.get(*at).cloned().unwrap_or(Datum::Null)));
    joined
}

/// A row for which an optional item has none.
pub(super) fn without(row: &Row, table: &NestedTable) -> Row {
    with(table, row, &[])
}
