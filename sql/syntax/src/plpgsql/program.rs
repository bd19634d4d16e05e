//! A body as a flat list of instructions over numbered variables. SQL inside it stays text, with the variables that it names:
//! it is bound when it first runs.
//!
//! An instruction computes one expression at most, so that the interpreter can stop before any of them and resume later.
//! Several values go over a stack of operands. Loops with a state and blocks with handlers are regions, on another stack.

use crate::words::Ending;
use sql_types::{Oid, SqlError, SqlState};
use sqlparser::ast::{DataType, ObjectName};
use std::ops::Range;
use std::sync::Arc;

/// An SQL fragment.
pub type Fragment = Arc<str>;

/// An index into `Program::variables`.
pub type Slot = usize;

/// An index into `Program::fragments`.
pub type FragmentId = usize;

/// An index into `Program::code`.
pub type Address = usize;

/// The context in which a body is compiled.
#[derive(Debug)]
pub struct Header<'a> {
    /// The function's name, which is the label of what it is given.
    pub name: &'a str,
    /// The first variables; one without a name has only its number.
    pub given: Vec<&'a str>,
    /// How many of them `$n` finds.
    pub numbered: usize,
    pub gives: ReturnKind,
    pub reading: Reading,
}

/// Why a body is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reading {
    /// It is new, and is rejected wherever PostgreSQL rejects it.
    ToCheck,
    /// The catalog has it. Version 0.1 took a value after a RETURN that needs none, a name that is declared twice, and a RAISE
    /// with the wrong number of arguments: such functions go on working.
    ToRun,
}

/// What RETURN must return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReturnKind {
    Value,
    Trigger,
    Set,
    /// The values of its OUT arguments.
    Outs,
    SetOfOuts,
    Void,
    /// A procedure without OUT arguments.
    Procedure,
}

#[derive(Debug, Default)]
pub struct Program {
    pub code: Vec<Instruction>,
    pub fragments: Vec<Sql>,
    pub variables: Vec<Variable>,
    /// As in `Header`.
    pub numbered: usize,
    pub found: Slot,
    /// It is of a function in SQL.
    pub is_sql: bool,
    /// `#variable_conflict`.
    pub conflict: Option<String>,
    /// `#print_strict_params`.
    pub prints_params: Option<bool>,
    /// Variables that hide another one.
    pub shadowing: Vec<String>,
}

#[derive(Debug)]
pub struct Variable {
    pub name: String,
    pub ty: Declared,
    pub collation: Option<ObjectName>,
    pub constant: bool,
    pub not_null: bool,
}

#[derive(Debug)]
pub enum Declared {
    Builtin(Oid),
    Type(DataType),
    /// `variable%TYPE`, `record.field%TYPE`.
    Like(Slot, Option<String>),
    /// `table.column%TYPE`.
    LikeColumn(ObjectName),
    /// `table%ROWTYPE`.
    RowOf(ObjectName),
    /// One of those three, followed by `[]` or ARRAY.
    ArrayOf(Box<Declared>),
    /// A cursor that is declared with its query. Its name is that of the variable, unless it gets another one.
    Cursor,
    /// The assigned value determines the type.
    Given,
}

/// A statement, or an expression as the query that computes it.
#[derive(Debug)]
pub struct Sql {
    pub text: Fragment,
    pub kind: SqlKind,
    /// The variables that its words may mean; see `qualified` for those after a label.
    pub names: Vec<(String, Slot)>,
    /// Each `n` of `$n`.
    pub numbers: Vec<usize>,
    /// WHERE CURRENT OF a variable: where its name appears.
    pub current_of: Option<(Range<usize>, Slot)>,
}

#[derive(Debug)]
pub enum SqlKind {
    Statement,
    Expression,
    /// With the target as it is written.
    Assignment(String),
}

/// What comes before an expression in its query.
pub const SELECT: &str = "SELECT ";

/// What `label.variable` is called among the names of a fragment.
pub fn qualified(label: &str, variable: &str) -> String {
    format!("{label}\0{variable}")
}

#[derive(Debug)]
pub struct Instruction {
    pub place: SourceLocation,
    /// The expression whose value `op` works on.
    pub value: Option<FragmentId>,
    pub op: Op,
}

/// Where an instruction is from, for the error context.
#[derive(Clone, Copy, Debug)]
pub enum SourceLocation {
    /// A line, and the kind of the statement that begins on it.
    Step(u32, &'static str),
    Declaration(u32),
    /// The number of a statement in a body in SQL.
    Statement(u32),
    Function,
}

#[derive(Debug)]
pub enum Op {
    /// The variable is reinitialized, with the value if there is one.
    Declare(Slot),
    /// The subscripts of the target are operands.
    Assign(Target),
    /// The value becomes an operand.
    Push,
    /// The variable takes the value with its type: what a CASE compares.
    Subject(Slot),
    /// Jumps unless the value is true.
    Unless(Address),
    /// Jumps if there is no value or it is true, out of all regions but the first `depth`.
    Leave {
        depth: usize,
        to: Address,
    },
    /// Back to the head of a loop.
    Repeat(Address),
    /// A region that counts. Operands: from, to, and perhaps by.
    Count {
        reverse: bool,
    },
    /// A region over the elements of the value, or over its slices of so many dimensions.
    Elements {
        slice: usize,
        first: Target,
    },
    /// The next iteration of the innermost region, if it has one.
    Iterate {
        targets: Vec<Target>,
        end: Address,
    },
    /// A region whose errors go to handlers. SQLSTATE is in `state`, SQLERRM in the slot after it.
    Try {
        handlers: Vec<(Vec<Condition>, Address)>,
        state: Slot,
    },
    Return,
    /// RETURN NEXT.
    Next,
    /// Operands: the arguments, then the values of the options.
    Raise(Raise),
    /// Jumps if `plpgsql.check_asserts` is off.
    Asserting(Address),
    Fail(Failure),
    Diagnostic(Target, Diagnostic),
    Command(Command),
}

#[derive(Clone, Copy, Debug)]
pub enum Failure {
    /// The value is the message.
    Assertion,
    NoCase,
    /// With what the message calls the body.
    NoReturn(&'static str),
}

/// An operation that needs more than expression evaluation.
#[derive(Debug)]
pub enum Command {
    Run {
        source: QuerySource,
        into: Option<Into>,
    },
    /// PERFORM, and the statements of a body in SQL: their rows are discarded.
    Perform(FragmentId),
    /// The last statement of a body in SQL: its first row is the result.
    ReturnRow(FragmentId),
    /// RETURN QUERY: all its rows are returned.
    ReturnRows(QuerySource),
    /// CALL, with the variable that each of its values is, where it is one.
    Call {
        fragment: FragmentId,
        args: Vec<Option<Target>>,
    },
    /// A region over the rows of a statement.
    Rows(QuerySource),
    /// A region over the rows of an open cursor, which is closed with it.
    Through(Slot),
    Open {
        cursor: Slot,
        scroll: Option<bool>,
        source: QuerySource,
    },
    /// FETCH, and MOVE without targets.
    Fetch {
        cursor: Slot,
        direction: Direction,
        targets: Vec<Target>,
    },
    Close(Slot),
    /// COMMIT and ROLLBACK.
    End(Ending),
    /// PG_CONTEXT, and with `stacked` PG_EXCEPTION_CONTEXT: they include the callers too.
    Context {
        target: Target,
        stacked: bool,
    },
}

/// Where rows come from.
#[derive(Clone, Copy, Debug)]
pub enum QuerySource {
    Query(FragmentId),
    /// Operands: the text, and the values of its `$n`.
    Execute,
}

/// Where FETCH and MOVE go. The count of those that have one is an operand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    Fixed(crate::FetchDirection),
    Forward,
    Backward,
    Absolute,
    Relative,
}

/// A variable, or a part of its value.
#[derive(Clone, Debug)]
pub struct Target {
    pub slot: Slot,
    pub path: Vec<Part>,
}

#[derive(Clone, Debug)]
pub enum Part {
    Field(String),
    /// A letter for each: `i` an index, `s` a slice with both bounds, `l` and `u` with one, `:` with none.
    Subscripts(String),
}

#[derive(Debug)]
pub struct Into {
    /// No row is an error.
    pub strict: bool,
    /// A second row is one: under STRICT, and for what a modification returns.
    pub single: bool,
    pub targets: Vec<Target>,
}

#[derive(Debug, Default)]
pub struct Raise {
    /// `None`: EXCEPTION.
    pub severity: Option<&'static str>,
    /// With the condition as it is written.
    pub state: Option<(SqlState, String)>,
    /// The texts before, between and after the arguments; none without a message.
    pub format: Vec<String>,
    /// `message`, `detail`, `errcode`, …
    pub options: Vec<String>,
}

/// What GET DIAGNOSTICS reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Diagnostic {
    RowCount,
    RoutineOid,
    State,
    Message,
    Detail,
    Hint,
    Schema,
    Table,
    Column,
    DataType,
    Constraint,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    Others,
    State(SqlState),
}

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

impl Target {
    pub fn of(slot: Slot) -> Target {
        Target { slot, path: vec![] }
    }
}
