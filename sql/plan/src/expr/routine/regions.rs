//! The regions that a machine is in: loops with their states, and blocks with handlers.

use super::{Env, Machine, Rows, Stop, Typed, Value};
use sql_syntax::plpgsql::program::{Address, Op, Target};
use sql_types::types::{ArrayValue, Datum, RowShape, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

#[derive(Debug)]
pub(super) enum Region {
    Loop {
        over: Over,
        has_iterated: bool,
    },
    /// With the address of its `Op::Try`.
    Try(Address),
    /// A handler runs, in place of its `Try`.
    Handling(SqlError),
}

/// What is left of a loop.
#[derive(Debug)]
pub(super) enum Over {
    Numbers {
        next: i64,
        last: i64,
        step: i64,
    },
    /// `ty`: that of one element, or of a slice.
    Elements {
        array: Arc<ArrayValue>,
        ty: TypeRef,
        slice: usize,
        next: usize,
    },
    Rows {
        shape: Arc<RowShape>,
        rows: std::vec::IntoIter<Vec<Datum>>,
        has_more: bool,
    },
}

impl Machine {
    fn begin_loop(&mut self, over: Over) {
        self.regions.push(Region::Loop { over, has_iterated: false });
    }

    pub(super) fn count(&mut self, env: &Env<'_>, reverse: bool) -> Result<()> {
        let mut numbers = [0, 0, 1];
        let names = ["lower bound", "upper bound", "BY value"];
        for ((number, name), value) in numbers.iter_mut().zip(names).zip(self.operands.drain(..)) {
            let Datum::Int4(value) = env.value_as(value, Oid::INT4)? else {
                let message = format!("{name} of FOR loop cannot be null");
                return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message));
            };
            *number = i64::from(value);
        }
        let [next, last, step] = numbers;
        if step <= 0 {
            let message = "BY value of FOR loop must be greater than zero";
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
        self.begin_loop(Over::Numbers { next, last, step: if reverse { -step } else { step } });
        Ok(())
    }

    pub(super) fn elements(
        &mut self,
        env: &Env<'_>,
        value: Value,
        slice: usize,
        first: &Target,
    ) -> Result<()> {
        let mismatch = |message: &str| Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        let (array, ty, element) = match (value.0, env.element_of(value.1)) {
            (Datum::Array(array), Some(element)) => (array, value.1, element),
            (Datum::Null, _) => {
                return Err(SqlError::new(
                    SqlState::NULL_VALUE_NOT_ALLOWED,
                    "FOREACH expression must not be null",
                ));
            }
            _ => {
                let ty = env.call.io().type_name(value.1.oid);
                return mismatch(&format!("FOREACH expression must yield an array, not type {ty}"));
            }
        };
        if slice > array.dims.len() {
            let message =
                format!("slice dimension ({slice}) is out of the valid range 0..{}", array.dims.len());
            return Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT_ERROR, message));
        }
        let ty = match (slice, env.element_of(self.frame.type_of(env, first)?.ty)) {
            (0, None) => Typed::of_part(env.call.catalog, element).ty,
            (0, Some(_)) => return mismatch("FOREACH loop variable must not be of an array type"),
            (_, None) => return mismatch("FOREACH ... SLICE loop variable must be of an array type"),
            (_, Some(_)) => ty,
        };
        self.begin_loop(Over::Elements { array, ty, slice, next: 0 });
        Ok(())
    }

    /// Begins a loop over the rows of a statement, of which these are the first.
    pub fn begin_rows(&mut self, Rows { shape, rows }: Rows, has_more: bool) {
        self.begin_loop(Over::Rows { shape, rows: rows.into_iter(), has_more });
    }

    /// The response to `Stop::Rows`; none at the end.
    pub fn more_rows(&mut self, more: Vec<Vec<Datum>>) {
        if let Some(Region::Loop { over: Over::Rows { rows, has_more, .. }, .. }) = self.regions.last_mut() {
            (*has_more, *rows) = (!more.is_empty(), more.into_iter());
        }
    }

    /// Gives the targets the next value of the innermost loop, or goes to its end.
    #[inline]
    pub(super) fn iterate(
        &mut self,
        env: &Env<'_>,
        targets: &[Target],
        end: Address,
    ) -> Result<Option<Stop>> {
        let Some(Region::Loop { over, has_iterated }) = self.regions.last_mut() else {
            return Err(SqlError::internal("an iteration outside its loop"));
        };
        match over {
            Over::Numbers { next, last, step } if (*last - *next) * step.signum() >= 0 => {
                self.frame.values[targets[0].slot] = Datum::Int4(*next as i32);
                (*next, *has_iterated) = (*next + *step, true);
            }
            Over::Elements { array, ty, slice, next } if *next < array.items.len() => {
                let (value, size) = part(array, *slice, *next);
                let value = (value, *ty);
                (*next, *has_iterated) = (*next + size, true);
                self.put_value(env, targets, value)?;
            }
            Over::Rows { shape, rows, has_more } => match rows.next() {
                Some(row) => {
                    *has_iterated = true;
                    let shape = shape.clone();
                    self.put_row(env, targets, &shape, Some(row))?;
                }
                None if *has_more => {
                    self.next = self.at;
                    return Ok(Some(Stop::Rows));
                }
                None if *has_iterated => self.next = end,
                // A query without rows sets the targets to null.
                None => {
                    let shape = shape.clone();
                    self.put_row(env, targets, &shape, None)?;
                    self.next = end;
                }
            },
            _ => self.next = end,
        }
        Ok(None)
    }

    /// Leaves all regions but the first `depth`.
    #[inline]
    pub(super) fn leave(&mut self, env: &Env<'_>, depth: usize) -> Option<Stop> {
        while self.regions.len() > depth {
            if let Some(Region::Loop { has_iterated, .. }) = self.regions.pop() {
                self.set_found(env.routine, has_iterated);
            }
        }
        (depth < self.watched).then_some(Stop::Left)
    }

    /// How many regions are open.
    pub fn depth(&self) -> usize {
        self.regions.len()
    }

    /// The places among the regions of those that have handlers.
    pub fn guarded(&self) -> impl Iterator<Item = usize> {
        (0..self.regions.len()).filter(|at| matches!(self.regions[*at], Region::Try(_)))
    }

    /// The error whose handler runs.
    pub(crate) fn handled(&self) -> Option<&SqlError> {
        self.regions.iter().rev().find_map(|region| match region {
            Region::Handling(error) => Some(error),
            _ => None,
        })
    }

    /// The current instruction has failed. The machine goes on with the handler of the error, in what is now its innermost
    /// region; without one the error comes back, and knows its place.
    pub fn recover(&mut self, env: &Env<'_>, error: SqlError) -> Result<()> {
        let error = self.placed(env, error);
        while let Some(region) = self.regions.pop() {
            let Region::Try(at) = region else { continue };
            let Op::Try { handlers, state } = &env.routine.program.code[at].op else { continue };
            let mut handlers = handlers.iter();
            if let Some((_, handler)) = handlers.find(|(when, _)| when.iter().any(|it| it.takes(&error))) {
                self.frame.values[*state] = Datum::text(error.code().code());
                self.frame.values[*state + 1] = Datum::text(error.message());
                self.regions.push(Region::Handling(error));
                self.operands.clear();
                self.next = *handler;
                return Ok(());
            }
        }
        Err(error)
    }
}

/// The element at a place, or the slice of so many dimensions that begins there; and how many elements that is.
fn part(array: &ArrayValue, dimensions: usize, from: usize) -> (Datum, usize) {
    if dimensions == 0 {
        return (array.items[from].clone(), 1);
    }
    let dims = &array.dims[array.dims.len() - dimensions..];
    let size = dims.iter().map(|dim| dim.len as usize).product();
    let items = array.items[from..from + size].to_vec();
    (Datum::Array(Arc::new(ArrayValue { element: array.element, dims: dims.into(), items })), size)
}
