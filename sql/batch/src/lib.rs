//! The batch executor: queries over many rows, and all that the row executor cannot do, run by DataFusion.
//!
//! The path of a query:
//! 1. `run` plans the typed tree when it starts, with its parameters'
//!    values as constants.
//! 2. `lower` makes a plan of DataFusion from the tree: columns named by id, casts explicit.
//!    `vector` (column by column), `scalar` (row by row), `guarded`, `key`, `aggregate` are our functions in that plan.
//!    `dictionary`: those that go row by row see each distinct value once.
//! 3. `physical` optimises it and makes operators: DataFusion's, `leaf` (tables, VALUES, functions),
//!    `apply` with `subplan` (subqueries), `unary` with `window`, `recursive`, `shared` (CTEs),
//!    `lock_rows` (FOR UPDATE and its relatives), `rounds` (partition by partition).
//!    `requests`: what a query requires of its transaction: row locks, calls of user-defined functions; `functions`: what these get.
//!    `row_program`: volatile expressions; `demand`: side effects happen only for rows that are requested.
//!    `stepwise`: the same below joins.
//!    `init_plan`: uncorrelated subqueries, evaluated before planning.
//!    `evaluate`: select lists and predicates, a `slice` at a time. `width`: smaller batches for wide rows.
//!    `store`: the rows of windows and CTEs, which spill. `sort`, `spill`: sorts and joins that lack memory.
//!    `wide_union`: a union of very many branches becomes a tree.
//!    `lookup`: hash joins whose keys choose the rows that a scan reads.
//!    `barrier`: ordering barriers for DataFusion's optimizer. `wrap`: the operator that these share.
//!    `distribute` moves large scans, and what can follow them, to all nodes.
//! 4. Batches flow (`column`: values in Arrow; `opaque`: those without an Arrow type; `size`: their bytes), and `run`
//!    sends them to the sink as rows.
//!
//! `scan` reads tables, from their rows or from the copies that `columnar` builds; `path_column` takes columns out of jsonb.
//! Memory and threads are those of `sql_runtime::resources`.
//!
//! Queries over large tables run in several partitions. What runs more than once inside a query stays in
//! one: `Apply` changes its parameters (`env`) between runs. `explain` shows what was planned, with the rows of `estimate` and the
//! counts of `measure`.

mod aggregate;
mod apply;
mod barrier;
mod column;
pub mod columnar;
mod decimal;
mod decode;
mod demand;
mod dictionary;
mod distribute;
mod env;
mod estimate;
mod evaluate;
mod explain;
mod functions;
mod guarded;
mod in_order;
mod init_plan;
mod key;
mod leaf;
mod limit;
mod lock_rows;
mod lookup;
mod lower;
mod measure;
mod path_column;
mod physical;
mod recursive;
mod requests;
mod rounds;
mod row_program;
mod run;
mod scalar;
mod scan;
mod shared;
mod size;
mod slice;
mod sort;
mod spill;
mod stepwise;
mod store;
mod subplan;
mod unary;
mod vector;
mod virtual_table;
mod wide_union;
mod width;
mod window;
mod wrap;

pub use distribute::{RemoteCandidates, RemoteSearch, TaskMetrics, TaskService};
pub use env::GivenRows;
pub use explain::{BatchRun, explain};
pub use physical::with_planner;
pub use run::{BatchState, run};
