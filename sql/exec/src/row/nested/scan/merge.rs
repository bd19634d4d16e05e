//! Merges child tables or the sides of a union in an order. They come in runs, as `Pruning::runs` gives them: the first is open
//! throughout, and each later one is opened when the one before is used up.

use sql_plan::plan::cost::ROW;
use sql_plan::plan::{NestedTable, compare_keys};
use sql_types::types::Datum;

use super::{Feed, Part, Tuple};
use crate::row::nested::clauses::orders;
use crate::row::nested::join::put;
use crate::row::nested::{Found, Row, Search};

pub(super) struct Merge<'p> {
    runs: std::iter::Enumerate<std::vec::IntoIter<Vec<Part<'p>>>>,
    /// Descending, so that the next row is the last one's.
    heads: Vec<Head<'p>>,
    /// The feed that the last row came from, and its run. It is read on only when another row is wanted.
    taken: Option<(Feed<'p>, usize)>,
}

/// A feed with its next row.
struct Head<'p> {
    feed: Feed<'p>,
    run: usize,
    tuple: Tuple,
    keys: Vec<Datum>,
}

impl<'p> Merge<'p> {
    pub(super) fn new(runs: Vec<Vec<Part<'p>>>) -> Merge<'p> {
        Merge { runs: runs.into_iter().enumerate(), heads: vec![], taken: None }
    }
}

impl Search<'_, '_> {
    pub(super) async fn next_merged(
        &mut self,
        merge: &mut Merge<'_>,
        table: &NestedTable,
        row: &mut Row,
        wanted: u64,
    ) -> Found<Option<Tuple>> {
        if let Some(taken) = merge.taken.take() {
            self.add_head(merge, taken, table, row).await?;
        }
        while merge.heads.iter().all(|head| head.run == 0)
            && let Some((run, parts)) = merge.runs.next()
        {
            for part in parts {
                let mut feed = self.open_part(part, row, wanted).await?;
                if matches!(&feed, Feed::Cursor(reading) if !reading.read.get().ordered) {
                    feed = self.sorted_feed(feed, table, row).await?;
                }
                self.add_head(merge, (feed, run), table, row).await?;
            }
        }
        let Some(Head { feed, run, tuple, .. }) = merge.heads.pop() else { return Ok(None) };
        merge.taken = Some((feed, run));
        Ok(Some(tuple))
    }

    async fn add_head<'p>(
        &mut self,
        merge: &mut Merge<'p>,
        (mut feed, run): (Feed<'p>, usize),
        table: &NestedTable,
        row: &mut Row,
    ) -> Found<()> {
        let Some(tuple) = self.next_of(&mut feed, table, row).await? else { return Ok(()) };
        let (keys, order) = (self.keys_of(table, &tuple, row)?, orders(&table.order));
        let at = merge.heads.partition_point(|head| compare_keys(&order, &head.keys, &keys).is_gt());
        merge.heads.insert(at, Head { feed, run, tuple, keys });
        Ok(())
    }

    /// The rows of a child table that has no index for the order.
    async fn sorted_feed<'p>(
        &mut self,
        mut feed: Feed<'p>,
        table: &NestedTable,
        row: &mut Row,
    ) -> Found<Feed<'p>> {
        let (mut keyed, order) = (vec![], orders(&table.order));
        while let Some(tuple) = self.next_of(&mut feed, table, row).await? {
            self.hold(std::slice::from_ref(&tuple))?;
            self.spend(ROW)?;
            keyed.push((self.keys_of(table, &tuple, row)?, tuple));
        }
        keyed.sort_by(|(a, _), (b, _)| compare_keys(&order, a, b));
        Ok(Feed::Tuples(keyed.into_iter().map(|(_, tuple)| tuple).collect::<Vec<_>>().into_iter()))
    }

    fn keys_of(&self, table: &NestedTable, tuple: &Tuple, row: &mut Row) -> Found<Vec<Datum>> {
        put(table, tuple.clone(), row);
        Ok(self.keys(&table.order, row)?)
    }
}
