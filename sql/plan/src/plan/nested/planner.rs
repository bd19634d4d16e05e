//! What the planning of one statement shares: the sizes of tables, and a bound on its own work.

use crate::expr::EvalContext;
use crate::plan::cost::ReaderKind;
use crate::plan::size::Contents;
use crate::table::{TableCodec, VectorIndex};
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::Expr;
use sql_catalog::statistics::StatisticsStore;
use sql_types::Result;
use std::cell::{Cell, RefCell};
use std::sync::Arc;
use txn::ReadView;

/// Rows of every table while no sizes are known: enough for any index to pay.
const ASSUMED_ROWS: f64 = 100_000.0;
/// Expression nodes that one statement's access paths may be planned over, about a tenth of a second. Past it, the statement
/// goes to the batch executor.
const MAX_EFFORT: usize = 400_000;
/// What an access path counts for beside its predicates.
const PATH_EFFORT: usize = 100;
/// A subquery is copied each time that it is planned. Copying this many nodes counts as planning over one.
pub(super) const NODES_PER_EFFORT: usize = 4;

/// Where the sizes of tables come from.
#[derive(Clone, Copy)]
pub struct Sizes<'s> {
    pub store: &'s StatisticsStore,
    pub view: &'s ReadView,
}

/// In the unit of `plan::cost`.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cost {
    /// Once in a statement, however often the plan runs in it: hash tables, uncorrelated subqueries.
    pub once: f64,
    /// For each run: before its first row, and from there to its last.
    pub startup: f64,
    pub run: f64,
}

impl Cost {
    pub fn total(self) -> f64 {
        self.once + self.startup + self.run
    }

    /// Of so many runs that each stop after a fraction of their rows.
    pub(super) fn of(self, loops: f64, fraction: f64) -> f64 {
        self.once + loops * (self.startup + self.run * fraction)
    }
}

/// The rows of a table that predicates with parameters were taken to pass.
#[derive(Debug)]
pub(in crate::plan) struct Assumption {
    pub(in crate::plan) codec: Arc<TableCodec>,
    pub(in crate::plan) predicates: Vec<Expr>,
    pub(in crate::plan) rows: f64,
}

/// What a query is planned for.
#[derive(Clone, Copy)]
pub(super) struct Demand {
    /// How often it runs.
    pub(super) loops: f64,
    /// The rows that its reader takes of each run; `None`: all.
    pub(super) rows: Option<f64>,
}

impl Demand {
    pub(super) const ALL: Demand = Demand { loops: 1.0, rows: None };
}

pub(super) struct Planner<'p> {
    pub(super) catalog: &'p CatalogSnapshot,
    /// It has no parameters: their values are in the query, or not known.
    pub(super) eval: &'p EvalContext<'p>,
    pub(super) sizes: Option<Sizes<'p>>,
    /// Parameters of the statement. Later ones are columns.
    pub(super) params: usize,
    /// The rows that tables were taken to have.
    pub(super) tables: RefCell<Vec<(Arc<TableCodec>, f64)>>,
    pub(super) assumptions: RefCell<Vec<Assumption>>,
    pub(super) vector_indexes: RefCell<Vec<Arc<VectorIndex>>>,
    effort: Cell<usize>,
}

impl<'p> Planner<'p> {
    pub(super) fn new(eval: &'p EvalContext<'p>, sizes: Option<Sizes<'p>>, params: usize) -> Planner<'p> {
        Planner {
            catalog: eval.call.catalog,
            eval,
            sizes,
            params,
            tables: RefCell::default(),
            assumptions: RefCell::default(),
            vector_indexes: RefCell::default(),
            effort: Cell::new(0),
        }
    }

    pub(super) fn contents<'c>(&'c self, codec: &'c Arc<TableCodec>) -> Result<Contents<'c>> {
        let Some(Sizes { store, view }) = self.sizes else {
            return Ok(Contents::assumed(codec, ASSUMED_ROWS, self.eval));
        };
        let (contents, mut tables) = (Contents::of(store, view, codec, self.eval)?, self.tables.borrow_mut());
        if !tables.iter().any(|(known, _)| known.table.oid == codec.table.oid) {
            tables.push((codec.clone(), contents.rows));
        }
        Ok(contents)
    }

    /// Whether all rows of a table are on other nodes.
    pub(super) fn is_remote(&self, codec: &TableCodec) -> bool {
        self.sizes.is_some_and(|sizes| !sizes.view.has_replica(&codec.span()))
    }

    pub(super) fn batch_reader(&self) -> ReaderKind {
        self.sizes.map_or(ReaderKind::Batch, |sizes| ReaderKind::of_batches(sizes.view))
    }

    /// Counts an access path over so many expression nodes; `false`: planning has to stop.
    pub(super) fn spend(&self, nodes: usize) -> bool {
        self.effort.set(self.effort.get() + PATH_EFFORT + nodes);
        self.effort.get() <= MAX_EFFORT
    }

    /// Whether what reads these places in the row has one value in the whole statement.
    pub(super) fn is_constant(&self, reads: &[usize]) -> bool {
        reads.iter().all(|place| *place < self.params)
    }
}
