//! The tree of a PL/pgSQL body. SQL inside it stays text: it is bound when it runs, with the variables of
//! that moment.

use crate::words::Ending;
use sql_types::SqlError;
use sql_types::SqlState;
use sqlparser::ast::{DataType, ObjectName};
use std::sync::Arc;

#[derive(Debug, Default)]
pub struct Block {
    pub label: Option<String>,
    pub declarations: Vec<Declaration>,
    pub steps: Steps,
    pub handlers: Vec<Handler>,
}

/// Steps, each with the line of the body that it begins on.
pub type Steps = Vec<(u32, Step)>;

#[derive(Debug)]
pub struct Declaration {
    pub line: u32,
    pub name: String,
    pub ty: Declared,
    pub constant: bool,
    pub not_null: bool,
    pub value: Option<Piece>,
}

#[derive(Debug)]
pub enum Declared {
    Type(DataType),
    /// `table.column%TYPE`.
    LikeColumn(ObjectName),
    /// `table%ROWTYPE`.
    RowOf(ObjectName),
    /// `record`: it takes the shape of what is put into it.
    Record,
    Cursor(Arc<BoundCursor>),
}

/// A cursor that is declared with its query, and the arguments that this has.
#[derive(Debug)]
pub struct BoundCursor {
    pub args: Vec<(String, DataType)>,
    pub query: Piece,
    pub no_scroll: bool,
}

/// A value that OPEN gives, by place or by name.
pub type Given = (Option<String>, Piece);

/// Where FETCH and MOVE go.
#[derive(Debug)]
pub enum Direction {
    /// `None`: ALL.
    Forward(Option<Piece>),
    Backward(Option<Piece>),
    Absolute(Piece),
    Relative(Piece),
}

/// The element or slice that an assignment changes.
#[derive(Debug)]
pub enum Place {
    Index(Piece),
    Slice(Option<Piece>, Option<Piece>),
}

/// `WHEN condition OR … THEN steps`.
#[derive(Debug)]
pub struct Handler {
    pub conditions: Vec<Condition>,
    pub steps: Steps,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    Others,
    State(SqlState),
}

#[derive(Debug)]
pub enum Step {
    Null,
    Block(Block),
    Assign {
        target: Vec<String>,
        value: Piece,
    },
    /// `a[1] := value`; `shown` is the target as it is written.
    Store {
        target: Vec<String>,
        places: Vec<Place>,
        shown: Piece,
        value: Piece,
    },
    /// Without a source the cursor is bound to its query.
    Open {
        cursor: String,
        no_scroll: bool,
        source: Option<Source>,
        args: Vec<Given>,
    },
    /// FETCH, and MOVE without `into`.
    Fetch {
        cursor: String,
        direction: Direction,
        into: Option<Into>,
    },
    Close(String),
    If {
        arms: Vec<(Piece, Steps)>,
        otherwise: Steps,
    },
    /// CASE: `subject` is in sight of the conditions under the name `CASE_SUBJECT`.
    Case {
        subject: Option<Piece>,
        arms: Vec<(Piece, Steps)>,
        otherwise: Option<Steps>,
    },
    Loop {
        label: Option<String>,
        kind: Loop,
        steps: Steps,
    },
    /// EXIT and CONTINUE.
    Jump {
        again: bool,
        label: Option<String>,
        when: Option<Piece>,
    },
    Return(Option<Piece>),
    /// RETURN NEXT: one more row, of the variables that are the answer's columns if nothing follows.
    Next(Option<Piece>),
    /// RETURN QUERY: all its rows.
    Rows(Source),
    /// The last statement of a body in SQL: its first row is the answer, or all are.
    Answer(Piece),
    Raise(Raise),
    Sql {
        text: Piece,
        into: Option<Into>,
    },
    /// PERFORM, and the statements of a body in SQL: nobody wants their rows.
    Perform(Piece),
    Execute {
        command: Command,
        into: Option<Into>,
    },
    Assert {
        condition: Piece,
        message: Option<Piece>,
    },
    /// GET DIAGNOSTICS, and with `stacked` that of the error that is being handled.
    Diagnostics {
        stacked: bool,
        items: Vec<(Vec<String>, Diagnostic)>,
    },
    /// COMMIT and ROLLBACK.
    End(Ending),
    /// CALL, with the text of each value that it gives.
    Call {
        text: Piece,
        args: Vec<Piece>,
    },
}

/// What GET DIAGNOSTICS tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Diagnostic {
    RowCount,
    State,
    Message,
    Detail,
    Hint,
    Context,
    Schema,
    Table,
    Column,
    DataType,
    Constraint,
}

impl Step {
    /// As the context of errors names it.
    pub fn name(&self) -> &'static str {
        match self {
            Step::Null => "NULL",
            Step::Block(_) => "statement block",
            Step::Assign { .. } | Step::Store { .. } => "assignment",
            Step::Open { .. } => "OPEN",
            Step::Fetch { into: Some(_), .. } => "FETCH",
            Step::Fetch { into: None, .. } => "MOVE",
            Step::Close(_) => "CLOSE",
            Step::If { .. } => "IF",
            Step::Case { .. } => "CASE",
            Step::Loop { kind, .. } => match kind {
                Loop::Forever => "LOOP",
                Loop::While(_) => "WHILE",
                Loop::Numbers { .. } => "FOR with integer loop variable",
                Loop::Rows { source: Source::Query(_), .. } => "FOR over SELECT rows",
                Loop::Rows { source: Source::Execute(_), .. } => "FOR over EXECUTE statement",
                Loop::Elements { .. } => "FOREACH over array",
                Loop::Cursor { .. } => "FOR over cursor",
            },
            Step::Jump { again: true, .. } => "CONTINUE",
            Step::Jump { again: false, .. } => "EXIT",
            Step::Return(_) => "RETURN",
            Step::Next(_) => "RETURN NEXT",
            Step::Rows(_) => "RETURN QUERY",
            Step::Raise(_) => "RAISE",
            Step::Answer(_) | Step::Sql { .. } => "SQL statement",
            Step::Perform(_) => "PERFORM",
            Step::Execute { .. } => "EXECUTE",
            Step::Assert { .. } => "ASSERT",
            Step::Diagnostics { stacked: false, .. } => "GET DIAGNOSTICS",
            Step::Diagnostics { stacked: true, .. } => "GET STACKED DIAGNOSTICS",
            Step::End(Ending::Commit) => "COMMIT",
            Step::End(Ending::Rollback) => "ROLLBACK",
            Step::Call { .. } => "CALL",
        }
    }
}

/// The value that a CASE compares.
pub const CASE_SUBJECT: &str = "__case__";

/// A statement of EXECUTE: an expression that gives its text, and values for its `$n`.
#[derive(Debug)]
pub struct Command {
    pub text: Piece,
    pub using: Vec<Piece>,
}

/// Where rows come from.
#[derive(Debug)]
pub enum Source {
    Query(Piece),
    Execute(Command),
}

#[derive(Debug)]
pub enum Loop {
    Forever,
    While(Piece),
    Numbers {
        variable: String,
        from: Piece,
        to: Piece,
        by: Option<Piece>,
        reverse: bool,
    },
    Rows {
        targets: Vec<Vec<String>>,
        source: Source,
    },
    /// FOREACH over an array's elements, or over its slices of so many dimensions.
    Elements {
        target: Vec<String>,
        slice: usize,
        array: Piece,
    },
    /// Over the rows of a bound cursor, which is open meanwhile.
    Cursor {
        variable: String,
        cursor: String,
        args: Vec<Given>,
    },
}

#[derive(Debug)]
pub struct Into {
    /// No row is an error.
    pub strict: bool,
    /// A second row is one: under STRICT, and for what a modification returns.
    pub single: bool,
    pub targets: Vec<Vec<String>>,
}

#[derive(Debug, Default)]
pub struct Raise {
    /// `None`: EXCEPTION.
    pub severity: Option<&'static str>,
    pub state: Option<SqlState>,
    /// With `%` for each argument; `None` without any: the error that is being handled.
    pub format: Option<String>,
    pub args: Vec<Piece>,
    /// MESSAGE, DETAIL, HINT, ERRCODE, …
    pub using: Vec<(String, Piece)>,
}

/// A piece of SQL: an expression, or a whole statement.
pub type Piece = Arc<str>;

impl Condition {
    /// Whether `EXCEPTION WHEN` takes the error. OTHERS leaves a cancelled statement and a failed ASSERT alone.
    pub fn takes(self, error: &SqlError) -> bool {
        match self {
            Condition::Others => !matches!(error.code(), SqlState::QUERY_CANCELED | SqlState::ASSERT_FAILURE),
            // A code that ends in 000 stands for its class.
            Condition::State(state) if state.code().ends_with("000") => state.class() == error.code().class(),
            Condition::State(state) => state == error.code(),
        }
    }
}
