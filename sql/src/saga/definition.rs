//! A saga's definition, ready to run: the statements of its steps, with `$1`, `$2`, … for the values that they name, and
//! its shape for the machine.
//!
//! `define` infers each step's result columns when the saga is created. `Types` stores them, so that a running saga reads its
//! values as they were written, even if the tables change.

use super::machine::{Direction, Retry, Shape, StepKind, StepShape, Task};
use serde::{Deserialize, Serialize};
use sql_bind::bind::ParamTypes;
use sql_plan::plan::Plans;
use sql_syntax::ddl::{CreateSaga, Retry as Declared, SagaStep, Work};
use sql_syntax::lexer::{end_of, offset_of, tokens_with_names};
use sql_syntax::{Body, DdlStatement, Fragment, Isolation};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::tokenizer::Token;
use std::time::Duration;

/// The default timeout of one attempt at a step.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Attempts at a step while the saga can still compensate: few, so that a waiting client learns the outcome soon.
const ATTEMPTS: u32 = 5;
/// Attempts at a mandatory task before an operator is needed: half an hour.
const MANDATORY_ATTEMPTS: u32 = 70;
const PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(30));

/// A column that a step gives to those after it.
pub(super) type Column = (String, Oid);

/// What the texts of a definition mean, as it was when the saga was made.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Types {
    pub(super) params: Vec<Column>,
    /// Of each step.
    pub(crate) columns: Vec<Vec<Column>>,
    /// The schemas of the search path.
    pub(crate) schemas: Vec<String>,
}

/// A value that a statement names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reference {
    Param(usize),
    StepResult { step: usize, column: usize },
}

/// One statement of a step.
#[derive(Debug)]
pub(crate) struct Statement {
    pub(crate) text: Fragment,
    /// What `$1`, `$2`, … represent, and of which types they are.
    pub(super) references: Vec<Reference>,
    pub(super) types: Vec<Oid>,
}

impl Statement {
    pub(crate) fn params(&self) -> ParamTypes {
        ParamTypes::declared(&self.types)
    }
}

#[derive(Debug)]
pub(crate) struct Step {
    pub(crate) name: String,
    pub(super) work: Statement,
    pub(super) undo: Option<Statement>,
    pub(crate) timeout: Duration,
}

#[derive(Debug)]
pub(crate) struct Definition {
    pub(crate) name: String,
    /// Its CREATE SAGA, after the name.
    pub(super) body: String,
    pub(crate) isolation: Isolation,
    /// From the start of a saga on.
    pub(super) deadline: Option<Duration>,
    pub(crate) types: Types,
    pub(crate) steps: Vec<Step>,
    pub(crate) shape: Shape,
    pub(crate) plans: Plans,
}

impl Definition {
    /// From what the table keeps.
    pub(super) fn read(source: &str, types: &str) -> Result<Definition> {
        let damaged =
            |what: String| SqlError::new(SqlState::DATA_CORRUPTED, format!("saga definition: {what}"));
        let types: Types = serde_json::from_str(types).map_err(|error| damaged(error.to_string()))?;
        let parsed = sql_syntax::parse(source)?.pop().map(|statement| statement.body);
        let Some(Body::OwnDdl(parsed)) = parsed else { return Err(damaged("no CREATE SAGA".into())) };
        let DdlStatement::CreateSaga(create) = *parsed else { return Err(damaged("no CREATE SAGA".into())) };
        let declared = steps_of(&create);
        let steps = declared.iter().enumerate().map(|(at, (stage, step))| {
            let sight = NameScope { steps: &declared, types: &types, stage: *stage, own: None };
            let undo = step.undo.as_ref().map(|undo| statement(undo, &NameScope { own: Some(at), ..sight }));
            Ok(Step {
                name: step.name.clone(),
                work: statement(&step.work, &sight)?,
                undo: undo.transpose()?,
                timeout: step.timeout.unwrap_or(TIMEOUT),
            })
        });
        let steps = steps.collect::<Result<_>>()?;
        let shape = shape(&declared);
        let CreateSaga { isolation, deadline, .. } = create;
        let (name, body) = (create.name.clone(), create.body.clone());
        Ok(Definition { name, body, isolation, deadline, types, steps, shape, plans: Plans::default() })
    }

    pub(crate) fn statement(&self, task: Task) -> Result<&Statement> {
        let step = &self.steps[task.step];
        match task.direction {
            Direction::Forward => Ok(&step.work),
            Direction::Back => {
                step.undo.as_ref().ok_or_else(|| SqlError::internal("nothing undoes this step"))
            }
        }
    }
}

/// The steps in order, each with the number of its stage.
pub(super) fn steps_of(create: &CreateSaga) -> Vec<(usize, &SagaStep)> {
    let stages = create.stages.iter().enumerate();
    stages.flat_map(|(stage, steps)| steps.iter().map(move |step| (stage, step))).collect()
}

fn shape(steps: &[(usize, &SagaStep)]) -> Shape {
    let kind = |work: &Work| if matches!(work, Work::Sql(_)) { StepKind::Sql } else { StepKind::Call };
    let shape = |(stage, step): &(usize, &SagaStep)| StepShape {
        stage: *stage,
        kind: kind(&step.work),
        undo: step.undo.as_ref().map(kind),
        is_pivot: step.is_pivot,
        retry: retry(step.retry, ATTEMPTS),
        must_retry: retry(step.retry, MANDATORY_ATTEMPTS),
    };
    Shape(steps.iter().map(shape).collect())
}

fn retry(declared: Option<Declared>, max: u32) -> Retry {
    let (first_pause, max_pause) = declared.and_then(|retry| retry.pauses).unwrap_or(PAUSES);
    Retry { max: declared.map_or(max, |retry| retry.max), first_pause, max_pause }
}

/// What a statement may name.
#[derive(Clone, Copy)]
pub(super) struct NameScope<'a> {
    pub(super) steps: &'a [(usize, &'a SagaStep)],
    pub(super) types: &'a Types,
    /// Steps of earlier stages are in scope.
    pub(super) stage: usize,
    /// So is the step that the statement undoes.
    pub(super) own: Option<usize>,
}

impl NameScope<'_> {
    fn column(&self, step: &str, column: &str) -> Result<(Reference, Oid)> {
        let missing = |message: String| SqlError::new(SqlState::UNDEFINED_COLUMN, message);
        let found = self.steps.iter().position(|(_, known)| known.name == step);
        let at =
            found.ok_or_else(|| missing(format!("there is no step \"{step}\" and no parameter ${step}")))?;
        if self.steps[at].0 >= self.stage && self.own != Some(at) {
            return Err(missing(format!("step \"{step}\" is not done before this one")));
        }
        let columns = self.types.columns.get(at).map_or(&[][..], |columns| columns);
        let found = columns.iter().position(|(name, _)| name == column);
        let place = found.ok_or_else(|| missing(format!("step \"{step}\" gives no column \"{column}\"")))?;
        Ok((Reference::StepResult { step: at, column: place }, columns[place].1))
    }

    fn param(&self, name: &str) -> Result<(Reference, Oid)> {
        let found = self.types.params.iter().position(|(known, _)| known == name);
        let at = found.ok_or_else(|| {
            SqlError::new(SqlState::UNDEFINED_PARAMETER, format!("there is no parameter ${name}")).with_hint(
                "A step names parameters of the saga as $name, and columns of earlier steps as $step.column.",
            )
        })?;
        Ok((Reference::Param(at), self.types.params[at].1))
    }
}

/// The result of a call: the response's status, and its body if that is JSON.
pub(super) fn call_columns() -> Vec<Column> {
    vec![("status".to_owned(), Oid::INT4), ("body".to_owned(), Oid::JSONB)]
}

/// The statement of a step. Of a call it gives target, path and body.
pub(super) fn statement(work: &Work, sight: &NameScope<'_>) -> Result<Statement> {
    let text = match work {
        Work::Sql(text) => text.clone(),
        Work::Post(args) => {
            let types = ["text", "text", "jsonb"];
            let args = args.iter().zip(types).map(|(arg, ty)| format!("({arg})::{ty}"));
            format!("SELECT {}", args.collect::<Vec<_>>().join(", "))
        }
    };
    let (mut out, mut copied) = (String::with_capacity(text.len()), 0);
    let (mut references, mut types) = (vec![], vec![]);
    let tokens = tokens_with_names(&text)?;
    for (at, token) in tokens.iter().enumerate() {
        let Token::Placeholder(name) = &token.token else { continue };
        let name = &name[1..];
        let column = match (tokens.get(at + 1).map(|t| &t.token), tokens.get(at + 2)) {
            (Some(Token::Period), Some(column)) if !sight.types.params.iter().any(|(p, _)| p == name) => {
                if let Token::Word(word) = &column.token {
                    Some((word.value.as_str(), column))
                } else {
                    None
                }
            }
            _ => None,
        };
        let (found, last) = match column {
            Some((column, last)) => (sight.column(name, column)?, last),
            None => (sight.param(name)?, token),
        };
        let place = references.iter().position(|known| *known == found.0).unwrap_or_else(|| {
            references.push(found.0);
            types.push(found.1);
            references.len() - 1
        });
        let (Some(from), Some(to)) = (offset_of(token.span), end_of(last.span)) else { continue };
        out.push_str(&text[copied..from]);
        out.push_str(&format!("${}", place + 1));
        copied = to;
    }
    out.push_str(&text[copied..]);
    Ok(Statement { text: out.into(), references, types })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_become_numbers_outside_of_strings() {
        let step = |name: &str| SagaStep {
            name: name.into(),
            work: Work::Sql(String::new()),
            undo: None,
            retry: None,
            timeout: None,
            is_pivot: false,
        };
        let (seat, pay) = (step("seat"), step("pay"));
        let types = Types {
            params: vec![("trip".into(), Oid::INT8)],
            columns: vec![vec![("no".into(), Oid::TEXT)], vec![]],
            schemas: vec![],
        };
        let sight = NameScope { steps: &[(0, &seat), (1, &pay)], types: &types, stage: 1, own: None };
        let read = |text: &str| statement(&Work::Sql(text.into()), &sight);
        let found = read("UPDATE t SET a = $trip, b = '$trip' WHERE c = $seat.no AND d=$Trip -- $x").unwrap();
        assert_eq!(&*found.text, "UPDATE t SET a = $1, b = '$trip' WHERE c = $2 AND d=$1 -- $x");
        assert_eq!(found.types, [Oid::INT8, Oid::TEXT]);
        for (text, message) in [
            ("SELECT $other", "there is no parameter $other"),
            ("SELECT $1", "there is no parameter $1"),
            ("SELECT $seat.row", "step \"seat\" gives no column \"row\""),
            ("SELECT $pay.id", "step \"pay\" is not done before this one"),
        ] {
            assert_eq!(read(text).unwrap_err().message(), message);
        }
    }
}
