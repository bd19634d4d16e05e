//! The typed tree: what the binder makes of a statement, and all that planning and execution see.
//!
//! Close to PostgreSQL's analysed Query: a range table, expressions with types on every node, and
//! function OIDs in place of names. Columns are named by (range-table index, column number), so no
//! text name survives binding except for output.
//!
//! `walk` reads trees, `rewrite` changes them, `expand` replaces the columns of joins, `build` makes nodes;
//! `leak`: what may be evaluated before row security; `properties`: which rewrites a tree allows;
//! `size`: how much they may copy; `failure`: what can raise an error.

mod build;
mod constant;
pub mod expand;
mod failure;
mod leak;
mod properties;
pub mod rewrite;
mod size;
mod walk;

pub use properties::{Properties, Rewrite};
pub use size::{MAX_COPIED_NODES, can_substitute};

use serde::{Deserialize, Serialize};
use sql_syntax::words::{LockStrength, Privileges, TriggerEvent};
use sql_types::Oid;
use sql_types::types::{Datum, TypeRef};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// The type of an array behind VARIADIC of a function over `"any"`: no other value has it. The call gets the
/// array's elements.
pub const SPREAD: Oid = Oid::ANYCOMPATIBLEARRAY;

/// The functions of a call that replaces a part of an array, jsonb or hstore: what the catalog names for subscripts of the
/// type.
/// Arguments: the value, its new part, the element's type, which bounds each subscript has, the bounds.
pub const ARRAY_STORE: Oid = Oid(6179);
pub const JSONB_STORE: Oid = Oid(6098);
pub const HSTORE_STORE: Oid = Oid(15373);

/// `collation_key(value, collation)`, which sorts as the collation does, and the text of a key.
pub const COLLATION_KEY: Oid = Oid(15030);
pub const COLLATION_KEY_TEXT: Oid = Oid(15031);
/// `row_collation_key(row, collations)`: the row with keys for its texts.
pub const ROW_COLLATION_KEY: Oid = Oid(15039);

/// Byte offset into the statement's text, for error positions.
pub type Offset = Option<usize>;

/// An entry of a query's range table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct FromIndex(pub u32);

/// A column of a range-table entry: number from 1 (attnum for tables; position in the output for
/// everything else), 0: the whole row; negative: system columns as PostgreSQL numbers them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ColumnRef {
    /// 0: this query, 1: the query around it, …
    pub levels_up: u16,
    pub range: FromIndex,
    pub column: i16,
}

/// A scalar expression with its type. Its serialized form goes to other nodes of the same build, and is never stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Expr {
    pub kind: ExprKind,
    pub ty: TypeRef,
    pub at: Offset,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ExprKind {
    Const(#[serde(with = "constant")] Datum),
    Column(ColumnRef),
    /// `$n`, from 1.
    Param(u16),
    /// A function or operator by the OID of its `pg_proc` row; arguments already coerced. The operator's OID is kept for
    /// display and index matching (`Oid::NONE` for a function call, the cast's for a user-defined cast).
    Call {
        function: Oid,
        operator: Oid,
        args: Vec<Expr>,
    },
    /// A call that returns a set, in a select list or FROM.
    SetCall {
        function: Oid,
        args: Vec<Expr>,
    },
    Cast {
        kind: CastKind,
        arg: Box<Expr>,
        explicit: bool,
    },
    And(Vec<Expr>),
    Or(Vec<Expr>),
    Not(Box<Expr>),
    IsNull {
        arg: Box<Expr>,
        negated: bool,
    },
    /// IS [NOT] TRUE / FALSE / UNKNOWN.
    BoolTest {
        arg: Box<Expr>,
        test: BoolTest,
    },
    /// IS [NOT] DISTINCT FROM; `function` is the equality's.
    Distinct {
        function: Oid,
        left: Box<Expr>,
        right: Box<Expr>,
        negated: bool,
    },
    /// `operand` is `None` for the searched form; arms hold predicates (already `operand = value` comparisons over
    /// `CaseOperand` in the simple form).
    Case {
        operand: Option<Box<Expr>>,
        arms: Vec<(Expr, Expr)>,
        otherwise: Option<Box<Expr>>,
    },
    /// The operand of the innermost simple CASE.
    CaseOperand,
    Coalesce(Vec<Expr>),
    /// NULLIF; `function` is the equality's.
    NullIf {
        function: Oid,
        left: Box<Expr>,
        right: Box<Expr>,
    },
    /// GREATEST / LEAST; `function` is the comparison `btree` support function's OID (`bt…cmp`).
    MinMax {
        greatest: bool,
        function: Oid,
        args: Vec<Expr>,
    },
    Array {
        element: Oid,
        items: Vec<Expr>,
        nested: bool,
    },
    Row(Vec<Expr>),
    /// Row comparison `(a, b) < (c, d)`: functions are the operators' per column.
    RowCompare {
        op: RowCompareOp,
        functions: Vec<Oid>,
        left: Vec<Expr>,
        right: Vec<Expr>,
    },
    /// `left op ANY/ALL (array)`, also IN lists.
    ArrayOp {
        function: Oid,
        operator: Oid,
        all: bool,
        left: Box<Expr>,
        array: Box<Expr>,
    },
    Subscript {
        arg: Box<Expr>,
        subscripts: Vec<Subscript>,
    },
    /// `name => value` among the arguments of a call. Only in trees that are bound to be shown.
    NamedArg {
        name: String,
        arg: Box<Expr>,
    },
    /// `(row).field`, field number from 1.
    Field {
        arg: Box<Expr>,
        field: i16,
    },
    #[serde(skip)]
    Subquery(Box<Subquery>),
    #[serde(skip)]
    Aggregate(Box<Aggregate>),
    #[serde(skip)]
    Window(Box<WindowCall>),
    /// GROUPING(…) of grouping expressions.
    Grouping(Vec<Expr>),
    /// CURRENT_USER, CURRENT_TIMESTAMP, …
    Session(SessionValue),
    Collate {
        arg: Box<Expr>,
    },
    /// DEFAULT as a value of INSERT or UPDATE.
    Default,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BoolTest {
    True,
    NotTrue,
    False,
    NotFalse,
    Unknown,
    NotUnknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RowCompareOp {
    Eq,
    Ne,
    Lt,
    Le,
    Gt,
    Ge,
}

/// How a cast is carried out (PostgreSQL's `castmethod`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CastKind {
    /// By the function of that OID; a length-coercion function gets (value, typmod, explicit).
    Function(Oid),
    /// Same representation, nothing to do.
    Relabel,
    /// Output function of the source, input function of the target.
    InOut,
    /// Element by element, with the kind of the element's cast.
    ArrayElements(ArrayElementCast),
    /// Applies the target's modifier only: `varchar(3)`, `numeric(5,2)`, `timestamp(0)`.
    Length,
    /// The value has to meet the constraints of that domain; its type stays the base type.
    Domain(Oid),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ArrayElementCast {
    Function(Oid),
    Relabel,
    InOut,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SessionValue {
    CurrentDate,
    CurrentTime {
        typmod: i32,
    },
    CurrentTimestamp {
        typmod: i32,
    },
    LocalTime {
        typmod: i32,
    },
    LocalTimestamp {
        typmod: i32,
    },
    CurrentUser,
    SessionUser,
    CurrentCatalog,
    CurrentSchema,
    /// These two are other spellings of `CurrentUser`, which a definition keeps.
    CurrentRole,
    User,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Subscript {
    Index(Expr),
    Slice { lower: Option<Expr>, upper: Option<Expr> },
}

#[derive(Clone, Debug)]
pub struct Subquery {
    pub id: SubqueryId,
    pub kind: SubqueryKind,
    pub query: Query,
}

/// Which subquery of a statement's text this is. Binding may copy an expression; the copies stand for
/// one value, computed once per row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SubqueryId(u32);

impl SubqueryId {
    /// A process-wide unique id, which wraps after four billion.
    pub fn next() -> SubqueryId {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        SubqueryId(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

#[derive(Clone, Debug)]
pub enum SubqueryKind {
    Scalar,
    Exists,
    /// `left op ANY/ALL (query)`; IN is `= ANY`. One function an output column; `op` says how their results combine when there
    /// are several.
    Quantified {
        all: bool,
        left: Vec<Expr>,
        op: RowCompareOp,
        functions: Vec<Oid>,
        negated: bool,
    },
    Array,
}

#[derive(Clone, Debug)]
pub struct Aggregate {
    pub function: Oid,
    pub args: Vec<Expr>,
    pub distinct: bool,
    pub order_by: Vec<SortKey>,
    pub filter: Option<Expr>,
    /// `count(*)`.
    pub star: bool,
    /// Direct arguments of an ordered-set aggregate.
    pub direct: Vec<Expr>,
}

#[derive(Clone, Debug)]
pub struct WindowCall {
    pub function: Oid,
    /// An aggregate used as a window function.
    pub is_aggregate: bool,
    pub args: Vec<Expr>,
    pub filter: Option<Expr>,
    pub star: bool,
    /// Index into `Query::windows`.
    pub window: u32,
}

#[derive(Clone, Debug)]
pub struct WindowSpec {
    pub partition_by: Vec<Expr>,
    pub order_by: Vec<SortKey>,
    pub frame: Frame,
}

#[derive(Clone, Debug)]
pub struct Frame {
    pub mode: FrameMode,
    pub start: FrameBound,
    pub end: FrameBound,
    pub exclude: FrameExclude,
    /// RANGE with an offset.
    pub range: Option<Box<FrameRange>>,
}

/// The values between which the sort key of a frame's rows lies, each over the current row.
#[derive(Clone, Debug)]
pub struct FrameRange {
    /// The sort key in the type of the limits.
    pub key: Expr,
    pub start: Option<Expr>,
    pub end: Option<Expr>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameMode {
    Rows,
    Range,
    Groups,
}

#[derive(Clone, Debug)]
pub enum FrameBound {
    UnboundedPreceding,
    Preceding(Box<Expr>),
    CurrentRow,
    Following(Box<Expr>),
    UnboundedFollowing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameExclude {
    NoOthers,
    CurrentRow,
    Group,
    Ties,
}

#[derive(Clone, Debug)]
pub struct SortKey {
    pub expr: Expr,
    pub descending: bool,
    pub nulls_first: bool,
}

/// An output column of a query.
#[derive(Clone, Debug)]
pub struct Target {
    pub expr: Expr,
    pub name: String,
    /// Table OID and column number when it is a plain column (RowDescription shows them).
    pub origin: Option<(Oid, i16)>,
    /// Only there for ORDER BY, GROUP BY or DISTINCT ON; not part of the output.
    pub junk: bool,
}

/// A bound SELECT (or VALUES, or set operation).
#[derive(Clone, Debug, Default)]
pub struct Query {
    pub ranges: Vec<FromEntry>,
    pub from: Vec<FromItem>,
    pub filter: Option<Expr>,
    pub targets: Vec<Target>,
    /// GROUP BY expressions; grouping sets index into them. `aggregated` is set when the query
    /// aggregates, also without GROUP BY.
    pub group_by: Vec<Expr>,
    pub grouping_sets: Option<Vec<Vec<u32>>>,
    pub aggregated: bool,
    pub having: Option<Expr>,
    pub windows: Vec<WindowSpec>,
    pub distinct: Distinct,
    pub order_by: Vec<SortKey>,
    pub limit: Option<Expr>,
    pub with_ties: bool,
    pub offset: Option<Expr>,
    /// The body when this is a set operation; `ranges` then holds the two sides as subqueries.
    pub set_op: Option<Box<SetOp>>,
    /// WITH queries, in order.
    pub ctes: Vec<Cte>,
    pub locking: Vec<RowLock>,
    /// The tables that were written with ONLY, for deparsing.
    pub only: Vec<FromIndex>,
    /// TABLESAMPLE on tables of FROM.
    pub samples: Vec<Sample>,
    /// The view whose definition this is, or a subquery of: its relations are read with the view's privileges.
    pub view: Option<Arc<crate::catalog::Descriptor>>,
    /// It stands for the call of a function: its relations are read with the privileges of the role that runs the statement,
    /// inside a view too.
    pub of_function: bool,
    /// The rows that row security allows, or a view with `security_barrier`: no predicate from outside may see others.
    pub secured: bool,
    pub read_as: ReadAs,
}

/// Whose privileges the relations of a query need. Rules put the parts of several roles' statements into one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReadAs {
    /// Those that count in the query around it.
    #[default]
    Enclosing,
    Role(Oid),
    /// Nobody's: it is a copy of a part of `Rewritten::written`.
    Checked,
}

/// All of them choose single rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SampleMethod {
    Bernoulli,
    System,
    SystemRows,
}

impl SampleMethod {
    pub fn name(self) -> &'static str {
        match self {
            SampleMethod::Bernoulli => "bernoulli",
            SampleMethod::System => "system",
            SampleMethod::SystemRows => "system_rows",
        }
    }

    /// Its row in `pg_proc`.
    pub fn handler(self) -> Oid {
        match self {
            SampleMethod::Bernoulli => Oid(3313),
            SampleMethod::System => Oid(3314),
            SampleMethod::SystemRows => Oid(15_806),
        }
    }
}

/// TABLESAMPLE: a random sample of a table's rows.
#[derive(Clone, Debug)]
pub struct Sample {
    pub range: FromIndex,
    pub method: SampleMethod,
    /// A percentage, or the number of rows.
    pub size: Expr,
    /// REPEATABLE: the same seed chooses the same rows.
    pub seed: Option<Expr>,
}

#[derive(Clone, Debug, Default)]
pub enum Distinct {
    #[default]
    No,
    All,
    On(Vec<Expr>),
}

#[derive(Clone, Debug)]
pub struct SetOp {
    pub kind: SetOpKind,
    pub all: bool,
    pub left: Query,
    pub right: Query,
    /// Common types of the output columns; the sides are already coerced to them.
    pub types: Vec<TypeRef>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetOpKind {
    Union,
    Intersect,
    Except,
}

#[derive(Clone, Debug)]
pub struct Cte {
    pub name: String,
    pub body: CteBody,
    pub recursive: bool,
    /// Some(false): NOT MATERIALIZED.
    pub materialized: Option<bool>,
    pub columns: Vec<(String, TypeRef)>,
    pub has_column_list: bool,
    /// SEARCH and CYCLE. Only in trees that are bound to be shown: in others the body computes their columns.
    pub traversal: Traversal,
}

/// The clauses that add columns to a recursive query. Columns are positions in the query's output, from 0.
#[derive(Clone, Debug, Default)]
pub struct Traversal {
    pub search: Option<SearchClause>,
    pub cycle: Option<Box<CycleClause>>,
}

#[derive(Clone, Debug)]
pub struct SearchClause {
    pub order: sql_syntax::traversal::SearchOrder,
    pub by: Vec<usize>,
    pub sequence: String,
}

#[derive(Clone, Debug)]
pub struct CycleClause {
    pub by: Vec<usize>,
    pub mark: String,
    /// The mark of a row that closes a cycle, and that of all others.
    pub closed: Expr,
    pub open: Expr,
    pub path: String,
}

impl Traversal {
    /// How many columns it adds.
    pub fn width(&self) -> usize {
        usize::from(self.search.is_some()) + 2 * usize::from(self.cycle.is_some())
    }
}

#[derive(Clone, Debug)]
pub enum CteBody {
    Query(Box<Query>),
    Modify(Box<Modify>),
}

/// The rows of one table that a query locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowLock {
    pub range: FromIndex,
    pub strength: LockStrength,
    pub wait: LockWait,
}

/// What to do about a row that another transaction has locked; of several clauses the last one here counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LockWait {
    Block,
    SkipLocked,
    NoWait,
}

impl Query {
    /// For a row security subquery, the table that it filters, which is its only range.
    pub fn secured_table(&self) -> Option<&Arc<crate::catalog::Descriptor>> {
        self.ranges.first().filter(|_| self.secured && self.view.is_none())?.kind.table()
    }

    /// How the query locks the rows of a range.
    pub fn lock_on(&self, range: FromIndex) -> Option<&RowLock> {
        self.locking.iter().find(|lock| lock.range == range)
    }
}

#[derive(Clone, Debug)]
pub struct FromEntry {
    pub kind: FromKind,
    pub alias: String,
    /// Names and types of the columns in order; the column number is the position from 1, except
    /// for tables, where `numbers` says it.
    pub columns: Vec<FromColumn>,
}

#[derive(Clone, Debug)]
pub struct FromColumn {
    pub name: String,
    pub ty: TypeRef,
    pub number: i16,
}

#[derive(Clone, Debug)]
pub enum FromKind {
    /// The rows that a table stores itself.
    Table(Arc<crate::catalog::Descriptor>),
    /// Those of a table and of all below it: its partitions, or the tables that inherit from it.
    PartitionTree(Arc<crate::catalog::Descriptor>),
    /// A virtual catalog table (pg_catalog, information_schema), by OID.
    Virtual(Oid),
    Subquery {
        query: Box<Query>,
        lateral: bool,
    },
    Values(Vec<Vec<Expr>>),
    /// Functions side by side; `ordinality` numbers the rows in a last column.
    Functions {
        calls: Vec<TableFunction>,
        ordinality: bool,
    },
    /// `levels_up` queries out, index into its `ctes`.
    Cte {
        levels_up: u16,
        index: u32,
    },
    /// The working table of the recursive CTE around it.
    WorkTable {
        levels_up: u16,
        index: u32,
    },
    /// The merged columns of a join with an alias or USING.
    Join {
        merged: Vec<Expr>,
    },
    /// Rows that the executor hands over when the query runs: results of data-modifying CTEs, a
    /// changed row.
    Given(GivenSlot),
}

impl FromKind {
    /// The table that is named, with or without its descendants.
    pub fn table(&self) -> Option<&Arc<crate::catalog::Descriptor>> {
        match self {
            FromKind::Table(table) | FromKind::PartitionTree(table) => Some(table),
            _ => None,
        }
    }
}

/// A function in FROM.
#[derive(Clone, Debug)]
pub struct TableFunction {
    pub call: Expr,
    /// What it gives: its value, or the fields of its value when `spread`.
    pub columns: Vec<(String, TypeRef)>,
    pub spread: bool,
    /// The domain whose constraints each value has to meet, unless the call checks them itself.
    pub domain: Option<Oid>,
}

/// Names rows handed over at run time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum GivenSlot {
    /// The result of the WITH query of that index.
    With(u32),
    /// Rows of a modification's target.
    Target,
}

/// The storage key of a table's row, as bytes: a column for plans that change rows, no text names it.
pub const ROW_KEY: i16 = -100;
/// The numbers of system columns.
pub const CTID: i16 = -1;
pub const XMIN: i16 = -2;
pub const XMAX: i16 = -4;
pub const TABLE_OID: i16 = -6;

#[derive(Clone, Debug)]
pub enum FromItem {
    Range(FromIndex),
    Join {
        kind: JoinKind,
        left: Box<FromItem>,
        right: Box<FromItem>,
        on: Option<Expr>,
        /// The join's own range entry when its columns are merged (USING, NATURAL) or aliased.
        range: Option<FromIndex>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinKind {
    Inner,
    Left,
    Right,
    Full,
    Cross,
}

/// INSERT, UPDATE, DELETE or MERGE. The target table is range 0 of `query`.
#[derive(Clone, Debug)]
pub struct Modify {
    /// A table, or a view whose triggers run in place of the changes.
    pub table: Arc<crate::catalog::Descriptor>,
    pub kind: ModifyKind,
    /// UPDATE/DELETE/MERGE: FROM/USING and WHERE over the target (range 0) and the rest; `targets` empty.
    /// INSERT: unused ranges but for RETURNING and ON CONFLICT (range 0 target, range 1 `excluded`).
    pub query: Query,
    /// RETURNING over range 0.
    pub returning: Vec<Target>,
    /// What policies and the check options of views require of rows.
    pub row_checks: Vec<RowCheck>,
    /// Where views or policies have added to the statement: the privileges needed on the relation that it names, then of each
    /// beneath that. Empty: they follow from the statement.
    pub uses: Vec<TargetUse>,
    /// WHERE CURRENT OF: the row of that cursor, if it satisfies the rest of the predicate.
    pub current_of: Option<String>,
}

/// The privileges that a role needs on a relation whose rows are changed, and the columns that they are for.
#[derive(Clone, Debug)]
pub struct TargetUse {
    pub relation: Arc<crate::catalog::Descriptor>,
    pub role: Oid,
    pub privileges: Privileges,
    pub read: BTreeSet<i16>,
    pub inserted: BTreeSet<i16>,
    pub updated: BTreeSet<i16>,
}

/// A predicate over range 0 that a row has to meet.
#[derive(Clone, Debug)]
pub struct RowCheck {
    pub row: CheckedRow,
    /// The view, or the restrictive policy; `None`: the permissive ones together.
    pub name: Option<String>,
    pub condition: Expr,
}

/// Which row a check looks at. The last is for views, the others are for policies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckedRow {
    /// A row that is about to be inserted.
    Inserted,
    /// What an update is about to make of a row.
    Updated,
    /// The row that ON CONFLICT is about to update, as it is.
    Conflicting,
    /// The row that MERGE is about to update, as it is.
    MatchedToUpdate,
    MatchedToDelete,
    /// A row that has been inserted or updated.
    Written,
}

#[derive(Clone, Debug)]
pub enum ModifyKind {
    Insert {
        /// Column numbers given, in order of the source's columns.
        columns: Vec<i16>,
        source: InsertSource,
        on_conflict: Option<OnConflict>,
        overriding: Option<Overriding>,
    },
    /// Column number and value, in terms of the target's row and FROM.
    Update {
        set: Vec<(i16, Expr)>,
    },
    Delete,
    /// The first clause that fits a row of the source, joined to the target, is carried out.
    Merge(Vec<MergeClause>),
}

/// Which sides of a MERGE's join have a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MatchKind {
    Matched,
    NotMatchedByTarget,
    NotMatchedBySource,
}

/// WHEN [NOT] MATCHED [AND condition] THEN …
#[derive(Clone, Debug)]
pub struct MergeClause {
    pub kind: MatchKind,
    pub condition: Option<Expr>,
    pub action: MergeAction,
}

#[derive(Clone, Debug)]
pub enum MergeAction {
    Nothing,
    Delete,
    Update {
        set: Vec<(i16, Expr)>,
    },
    /// One value per column.
    Insert {
        columns: Vec<i16>,
        values: Vec<Expr>,
        overriding: Option<Overriding>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overriding {
    System,
    User,
}

#[derive(Clone, Debug)]
pub enum InsertSource {
    DefaultValues,
    /// Rows of expressions, coerced to the columns' types.
    Values(Vec<Vec<Expr>>),
    /// Output columns coerced to the columns' types.
    Query(Box<Query>),
}

#[derive(Clone, Debug)]
pub struct OnConflict {
    /// `None`: any unique index (DO NOTHING only).
    pub arbiter: Option<Arbiter>,
    pub action: ConflictAction,
}

/// The indexes whose conflicts are handled.
#[derive(Clone, Debug)]
pub enum Arbiter {
    Indexes(Vec<Oid>),
    /// `indexes`, and the partial ones whose predicate follows from `condition` once its parameters have values.
    ByValues {
        indexes: Vec<Oid>,
        condition: Expr,
        partial: Vec<(Oid, Expr)>,
    },
}

impl Arbiter {
    /// One that it may be. All have the same key.
    pub fn any_index(&self) -> Option<Oid> {
        match self {
            Arbiter::Indexes(indexes) => indexes.first().copied(),
            Arbiter::ByValues { partial, .. } => partial.first().map(|(index, _)| *index),
        }
    }
}

#[derive(Clone, Debug)]
pub enum ConflictAction {
    Nothing,
    Update { set: Vec<(i16, Expr)>, filter: Option<Expr> },
}

/// A bound statement of the part that needs binding.
#[derive(Clone, Debug)]
pub enum Bound {
    Query(Query),
    Modify(Modify),
    Rewritten(Rewritten),
}

/// What rules have made of a modification.
#[derive(Clone, Debug)]
pub struct Rewritten {
    /// The modifications that rules have fired on, first the statement itself. They need their privileges and locks, but do
    /// not run.
    pub written: Vec<Bound>,
    /// Queries and modifications, which run one after the other. At most one has RETURNING.
    pub steps: Vec<Bound>,
    /// The step whose rows the command tag counts.
    pub counted: Option<usize>,
    pub event: TriggerEvent,
}

impl Rewritten {
    pub fn parts(&self) -> impl Iterator<Item = &Bound> {
        self.written.iter().chain(&self.steps)
    }
}

impl SortKey {
    /// The value that is sorted, where `expr` is its collation key.
    pub fn value(&self) -> &Expr {
        match &self.expr.kind {
            ExprKind::Call { function: COLLATION_KEY | ROW_COLLATION_KEY, args, .. } => &args[0],
            _ => &self.expr,
        }
    }

    /// As `value`, to replace it.
    pub fn value_mut(&mut self) -> &mut Expr {
        match self.expr {
            Expr {
                kind: ExprKind::Call { function: COLLATION_KEY | ROW_COLLATION_KEY, ref mut args, .. },
                ..
            } => &mut args[0],
            ref mut value => value,
        }
    }

    /// The collation whose key `expr` is.
    pub fn collation(&self) -> Option<Oid> {
        self.expr.as_collation_key().map(|(_, collation)| collation)
    }
}

impl Expr {
    /// `collation_key(self, collation)`.
    pub fn collation_key(self, collation: Oid) -> Expr {
        let at = self.at;
        let args = vec![self, Expr::constant(Datum::Oid(collation), TypeRef::of(Oid::REGCOLLATION))];
        let kind = ExprKind::Call { function: COLLATION_KEY, operator: Oid::NONE, args };
        Expr::new(kind, TypeRef::of(Oid::BYTEA)).with_at(at)
    }

    /// `row_collation_key(self, collations)`, with a collation for each field. `Oid::NONE` leaves a field as it is.
    pub fn row_collation_key(self, collations: Vec<Oid>) -> Expr {
        let at = self.at;
        let collations = Datum::array(Oid::REGCOLLATION, collations.into_iter().map(Datum::Oid).collect());
        let args = vec![self, Expr::constant(collations, TypeRef::of(Oid::REGCOLLATION_ARRAY))];
        let kind = ExprKind::Call { function: ROW_COLLATION_KEY, operator: Oid::NONE, args };
        Expr::new(kind, TypeRef::of(Oid::RECORD)).with_at(at)
    }

    /// The array of the `row_collation_key` of each row in this array.
    pub fn row_collation_keys(self, collations: Vec<Oid>) -> Expr {
        Expr { ty: TypeRef::of(Oid::RECORD_ARRAY), ..self.row_collation_key(collations) }
    }

    /// The value and the collation whose key it is.
    pub fn as_collation_key(&self) -> Option<(&Expr, Oid)> {
        let ExprKind::Call { function: COLLATION_KEY, args, .. } = &self.kind else { return None };
        match &args[..] {
            [value, Expr { kind: ExprKind::Const(Datum::Oid(collation)), .. }] => Some((value, *collation)),
            _ => None,
        }
    }

    pub fn new(kind: ExprKind, ty: TypeRef) -> Expr {
        Expr { kind, ty, at: None }
    }

    pub fn constant(value: Datum, ty: TypeRef) -> Expr {
        Expr::new(ExprKind::Const(value), ty)
    }

    pub fn with_at(mut self, at: Offset) -> Expr {
        self.at = at;
        self
    }
}

/// A column of a result, as RowDescription shows it.
#[derive(Clone, Debug)]
pub struct OutputColumn {
    pub name: String,
    pub ty: TypeRef,
    /// Table OID and column number of a plain column.
    pub origin: Option<(Oid, i16)>,
}
