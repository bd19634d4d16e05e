//! Loops and CASE.

use super::{Flow, Run};
use crate::exec::access::{ExecContext, Record};
use crate::parse::plpgsql::ast::{CASE_SUBJECT, Into, Loop, Steps};
use crate::parse::{FetchDirection, Piece};
use crate::types::{ArrayValue, Datum, TypeRef};
use crate::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

impl Run<'_> {
    pub(super) async fn repeat(
        &mut self,
        label: Option<&String>,
        kind: &Loop,
        steps: &Steps,
        cx: &mut ExecContext<'_>,
    ) -> Result<Flow> {
        let mark = self.variables.mark();
        let flow = self.turns(label, kind, steps, cx).await;
        self.variables.back_to(mark);
        flow
    }

    pub(super) async fn turns(
        &mut self,
        label: Option<&String>,
        kind: &Loop,
        steps: &Steps,
        cx: &mut ExecContext<'_>,
    ) -> Result<Flow> {
        match kind {
            Loop::Forever | Loop::While(_) => loop {
                if let Loop::While(condition) = kind
                    && !self.holds(condition, cx).await?
                {
                    return Ok(Flow::Next);
                }
                if let Some(flow) = after_turn(self.steps(steps, cx).await?, label) {
                    return Ok(flow);
                }
            },
            Loop::Numbers { variable, from, to, by, reverse } => {
                let int = TypeRef::of(Oid::INT4);
                let (from, to) = (self.number(from, cx).await?, self.number(to, cx).await?);
                let by = match by {
                    Some(by) => self.number(by, cx).await?,
                    None => 1,
                };
                if by <= 0 {
                    let message = "BY value of FOR loop must be greater than zero";
                    return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
                }
                self.variables.add(variable, int, Datum::Null);
                let (mut at, target) = (from, std::slice::from_ref(variable));
                while if *reverse { at >= to } else { at <= to } {
                    self.variables.set(target, Datum::Int4(at))?;
                    if let Some(flow) = after_turn(self.steps(steps, cx).await?, label) {
                        return Ok(flow);
                    }
                    let next = if *reverse { at.checked_sub(by) } else { at.checked_add(by) };
                    let Some(next) = next else { break };
                    at = next;
                }
                Ok(Flow::Next)
            }
            Loop::Elements { target, slice, array } => {
                let (value, from) = self.any_value(array, cx).await?;
                let Datum::Array(array) = value else {
                    let message = match value {
                        Datum::Null => "FOREACH expression must not be null".to_owned(),
                        _ => {
                            let ty = cx.call().io().type_name(from.oid);
                            std::format!("FOREACH expression must yield an array, not type {ty}")
                        }
                    };
                    let state = match value {
                        Datum::Null => SqlState::NULL_VALUE_NOT_ALLOWED,
                        _ => SqlState::DATATYPE_MISMATCH,
                    };
                    return Err(SqlError::new(state, message));
                };
                let ty = if *slice == 0 { TypeRef::of(array.element) } else { from };
                for item in slices(&array, *slice)? {
                    self.assign(target, item, ty, cx).await?;
                    if let Some(flow) = after_turn(self.steps(steps, cx).await?, label) {
                        return Ok(flow);
                    }
                }
                self.variables.set(&["found".to_owned()], Datum::Bool(!array.items.is_empty()))?;
                Ok(Flow::Next)
            }
            Loop::Cursor { variable, cursor, args } => {
                self.open(cursor, false, None, args, cx).await?;
                self.variables.add_record(variable, Record::default());
                let into = Into { strict: false, single: false, targets: vec![vec![variable.clone()]] };
                let (mut found, mut left) = (false, Flow::Next);
                loop {
                    let (columns, rows) = self.fetched(cursor, FetchDirection::Forward(Some(1)), cx).await?;
                    if rows.is_empty() {
                        break;
                    }
                    found = true;
                    self.put(Some(&into), columns.as_deref(), rows, cx).await?;
                    if let Some(flow) = after_turn(self.steps(steps, cx).await?, label) {
                        left = flow;
                        break;
                    }
                }
                self.close(cursor, cx)?;
                self.variables.set(&["found".to_owned()], Datum::Bool(found))?;
                Ok(left)
            }
            Loop::Rows { targets, source } => {
                let (columns, rows) = self.source(source, cx).await?;
                let into = Into { strict: false, single: false, targets: targets.clone() };
                let found = !rows.is_empty();
                for row in rows {
                    self.put(Some(&into), columns.as_deref(), vec![row], cx).await?;
                    if let Some(flow) = after_turn(self.steps(steps, cx).await?, label) {
                        return Ok(flow);
                    }
                }
                self.variables.set(&["found".to_owned()], Datum::Bool(found))?;
                Ok(Flow::Next)
            }
        }
    }

    pub(super) async fn number(&mut self, text: &Piece, cx: &mut ExecContext<'_>) -> Result<i32> {
        match self.value(text, TypeRef::of(Oid::INT4), cx).await? {
            Datum::Int4(value) => Ok(value),
            _ => {
                let message = "bound of FOR loop cannot be null";
                Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message))
            }
        }
    }

    pub(super) async fn case(
        &mut self,
        subject: Option<&Piece>,
        arms: &[(Piece, Steps)],
        otherwise: Option<&Steps>,
        cx: &mut ExecContext<'_>,
    ) -> Result<Flow> {
        if let Some(subject) = subject {
            let (value, ty) = self.any_value(subject, cx).await?;
            self.variables.add(CASE_SUBJECT, ty, value);
        }
        for (condition, steps) in arms {
            if self.holds(condition, cx).await? {
                return self.steps(steps, cx).await;
            }
        }
        let Some(otherwise) = otherwise else {
            return Err(SqlError::new(SqlState::CASE_NOT_FOUND, "case not found")
                .with_hint("CASE statement is missing ELSE part."));
        };
        self.steps(otherwise, cx).await
    }
}

/// What a loop does after one turn; `None`: the next turn.
fn after_turn(flow: Flow, own: Option<&String>) -> Option<Flow> {
    match flow {
        Flow::Next => None,
        Flow::Jump { again, label } if label.is_none() || label.as_ref() == own => {
            if again {
                None
            } else {
                Some(Flow::Next)
            }
        }
        flow => Some(flow),
    }
}

/// The elements of an array, or its parts of so many dimensions.
fn slices(array: &ArrayValue, dimensions: usize) -> Result<Vec<Datum>> {
    if dimensions == 0 {
        return Ok(array.items.clone());
    }
    let Some(outer) = array.dims.len().checked_sub(dimensions) else {
        let message =
            std::format!("slice dimension ({dimensions}) is out of the valid range 0..{}", array.dims.len());
        return Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, message));
    };
    let dims = &array.dims[outer..];
    let size = dims.iter().map(|dim| dim.len as usize).product::<usize>().max(1);
    let slice = |items: &[Datum]| {
        let part = ArrayValue { element: array.element, dims: dims.into(), items: items.to_vec() };
        Datum::Array(Arc::new(part))
    };
    Ok(array.items.chunks(size).map(slice).collect())
}
