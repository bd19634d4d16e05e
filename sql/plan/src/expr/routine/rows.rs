//! What becomes of the rows of statements and the values of RETURN: variables, and results of the declared type.

use super::{Env, Machine, Typed, Value, shown_place};
use crate::expr::CallContext;
use smol_str::SmolStr;
use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::ir::OutputColumn;
use sql_syntax::plpgsql::program::{Into, ReturnKind, SourceLocation, Sql, Target};
use sql_types::types::{Datum, RowField, RowShape, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;

/// Rows of a statement.
#[derive(Debug)]
pub struct Rows {
    pub shape: Arc<RowShape>,
    pub rows: Vec<Vec<Datum>>,
}

/// The fields of rows with these names and types.
pub fn shape_of<'c>(columns: impl Iterator<Item = (&'c str, TypeRef)>) -> Arc<RowShape> {
    let (names, types): (Vec<SmolStr>, Vec<TypeRef>) =
        columns.map(|(name, ty)| (SmolStr::from(name), ty)).unzip();
    let fields = (1..).zip(types).map(|(number, ty)| RowField { number, ty, base: ty }).collect();
    Arc::new(RowShape { fields, slots: names.len(), names: names.into() })
}

/// The fields of a statement's rows. A plain column of a table or view keeps its domain.
pub(crate) fn shape_of_result(columns: &[OutputColumn], catalog: &CatalogSnapshot) -> Arc<RowShape> {
    let domain = |(relation, number): (Oid, i16)| {
        let of_view = || catalog.view(relation).map(|view| &view.columns);
        let columns = catalog.table(relation).map(|table| &table.columns).or_else(of_view)?;
        let ty = columns.get(usize::try_from(number - 1).ok()?)?.ty;
        catalog.domain(ty.oid).map(|_| ty)
    };
    let fields = (1..).zip(columns).map(|(number, column)| RowField {
        number,
        ty: column.origin.and_then(domain).unwrap_or(column.ty),
        base: column.ty,
    });
    let names = columns.iter().map(|column| SmolStr::from(column.name.as_str())).collect();
    Arc::new(RowShape { fields: fields.collect(), slots: columns.len(), names })
}

/// A null keeps its domain, for `Env::converted`.
fn typed_values(shape: &RowShape, row: Vec<Datum>) -> impl ExactSizeIterator<Item = Value> {
    row.into_iter().zip(&shape.fields).map(|(value, field)| {
        let ty = if value.is_null() { field.ty } else { field.base };
        (value, ty)
    })
}

impl Machine {
    /// The response to `Stop::Value`: the first two rows of the expression's query.
    pub fn take_value(&mut self, sql: &Sql, Rows { shape, mut rows }: Rows) -> Result<()> {
        let (code, message) = match (&shape.fields[..], rows.len()) {
            ([only], 0 | 1) => {
                let value = rows.pop().and_then(|mut row| row.pop());
                self.given = Some((value.unwrap_or(Datum::Null), only.base));
                return Ok(());
            }
            ([_], _) => (SqlState::CARDINALITY_VIOLATION, "query returned more than one row".to_owned()),
            (fields, _) => (SqlState::SYNTAX_ERROR, format!("query returned {} columns", fields.len())),
        };
        Err(SqlError::new(code, message).within(format!("query: {}", sql.text)))
    }

    /// INTO: the first of a statement's rows. `given`: its parameters by name, for the detail of errors.
    pub fn take_into(
        &mut self,
        env: &Env<'_>,
        into: &Into,
        Rows { shape, rows }: Rows,
        given: &dyn Fn(&Machine) -> Vec<(String, Value)>,
    ) -> Result<()> {
        let error = match rows.len() {
            0 if into.strict => SqlError::new(SqlState::NO_DATA_FOUND, "query returned no rows"),
            0 | 1 => return self.put_row(env, &into.targets, &shape, rows.into_iter().next()),
            _ => SqlError::new(SqlState::TOO_MANY_ROWS, "query returned more than one row")
                .with_hint("Make sure the query returns a single row, or use LIMIT 1."),
        };
        let error = env.with_parameters(error, || given(self));
        if into.single {
            return Err(error);
        }
        env.extra("too_many_rows", || error)?;
        self.put_row(env, &into.targets, &shape, rows.into_iter().next())
    }

    /// The variables of a fragment with their values.
    pub fn variables_of(&self, env: &Env<'_>, sql: &Sql) -> Vec<(String, Value)> {
        let scalars = sql.names.iter().filter(|(_, slot)| !self.frame.types[*slot].is_row());
        let value = |slot: usize| (self.frame.values[slot].clone(), self.frame.types[slot].ty);
        scalars.map(|(_, slot)| (env.name_of(*slot).to_owned(), value(*slot))).collect()
    }

    /// Puts a row into one variable that holds rows, or its values into several. Without a row they are null.
    pub fn put_row(
        &mut self,
        env: &Env<'_>,
        targets: &[Target],
        shape: &Arc<RowShape>,
        row: Option<Vec<Datum>>,
    ) -> Result<()> {
        let has_row = row.is_some();
        let row = row.unwrap_or_else(|| vec![Datum::Null; shape.fields.len()]);
        let whole = match targets {
            [Target { slot, path }] if path.is_empty() && self.frame.types[*slot].is_row() => Some(*slot),
            _ => None,
        };
        if let Some(slot) = whole.filter(|slot| self.frame.types[*slot].is_record) {
            self.frame.types[slot] = Typed::record(Oid::RECORD, Some(shape.clone()));
            sql_types::memory::check_row(&row)?;
            self.frame.values[slot] = shape.row(row);
            return Ok(());
        }
        let own = whole.and_then(|slot| self.frame.types[slot].row.clone());
        if has_row && row.len() != own.as_ref().map_or(targets.len(), |own| own.fields.len()) {
            env.extra("strict_multi_assignment", || {
                let message = "number of source and target fields in assignment does not match";
                SqlError::new(SqlState::DATATYPE_MISMATCH, message)
                    .with_hint("Make sure the query returns the exact list of columns.")
            })?;
        }
        match whole.zip(own) {
            Some((slot, own)) => {
                let row = match has_row {
                    true => env.row(&own, typed_values(shape, row))?,
                    // The domains of the fields are not checked, so that NOT FOUND can be tested.
                    false => own.row(vec![Datum::Null; own.fields.len()]),
                };
                let value = (row, self.frame.types[slot].ty);
                self.frame.set(env, slot, value)
            }
            None if has_row => self.put_each(env, targets, typed_values(shape, row)),
            None => self.put_each(env, targets, std::iter::empty()),
        }
    }

    /// Puts a value into one target, or the fields of a row into several.
    pub fn put_value(&mut self, env: &Env<'_>, targets: &[Target], value: Value) -> Result<()> {
        match (targets, &value.0) {
            ([only], _) => self.frame.assign(env, only, &[], value),
            (_, Datum::Record(row)) => {
                self.put_each(env, targets, row.iter().map(|(ty, value)| (value.clone(), TypeRef::of(*ty))))
            }
            (_, Datum::Null) => self.put_each(env, targets, std::iter::empty()),
            _ => {
                let message = "cannot assign non-composite value to a row variable";
                Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message))
            }
        }
    }

    fn put_each(
        &mut self,
        env: &Env<'_>,
        targets: &[Target],
        mut values: impl Iterator<Item = Value>,
    ) -> Result<()> {
        for (at, target) in targets.iter().enumerate() {
            if target.path.is_empty() && self.frame.types[target.slot].is_row() {
                let message = match at {
                    0 => "record variable cannot be part of multiple-item INTO list".to_owned(),
                    _ => format!("\"{}\" is not a scalar variable", env.name_of(target.slot)),
                };
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
            }
            let value = values.next().unwrap_or((Datum::Null, TypeRef::of(Oid::TEXT)));
            self.frame.assign(env, target, &[], value)?;
        }
        Ok(())
    }

    /// Puts what a procedure has returned into the variables that were given for it.
    pub fn put_results(&mut self, env: &Env<'_>, targets: &[&Target], rows: Rows) -> Result<()> {
        let values = typed_values(&rows.shape, rows.rows.into_iter().next().unwrap_or_default());
        targets.iter().zip(values).try_for_each(|(target, value)| self.frame.assign(env, target, &[], value))
    }

    /// RETURN. No handler takes what is wrong with its value.
    #[inline]
    pub(super) fn give_back(&mut self, env: &Env<'_>, value: Option<Value>) -> Result<Datum> {
        let Some(value) = value else { return Ok(self.own_result(env)) };
        env.convert_result(value, "returned record type does not match expected record type").map_err(
            |error| {
                self.regions.clear();
                self.is_placed = true;
                let function =
                    shown_place(&env.call, env.routine.signature.function, SourceLocation::Function);
                error.within(format!("{function} while casting return value to function's return type"))
            },
        )
    }

    /// RETURN NEXT.
    pub(super) fn next_result(&self, env: &Env<'_>, value: Option<Value>) -> Result<Datum> {
        match value {
            Some(value) => env.convert_result(value, "wrong record type supplied in RETURN NEXT"),
            None => Ok(self.own_result(env)),
        }
    }

    /// The result that the variables make.
    fn own_result(&self, env: &Env<'_>) -> Datum {
        let result = &env.routine.signature.result;
        let value = |slot: &usize| self.frame.values[*slot].clone();
        match (&result.variables[..], &result.typed.row) {
            ([], _) if result.gives == ReturnKind::Void && !env.routine.signature.is_sql => Datum::text(""),
            ([only], _) => value(only),
            (several @ [_, ..], Some(shape)) => shape.row(several.iter().map(value)),
            _ => Datum::Null,
        }
    }
}

impl Env<'_> {
    /// How many rows of a statement INTO looks at.
    pub fn rows_wanted(&self, into: &Into) -> usize {
        1 + usize::from(into.single || super::extra_check(self.call.session, "too_many_rows").is_some())
    }

    /// The value of an expression as a result. `mismatch`: the message for a row with other fields.
    #[inline]
    fn convert_result(&self, value: Value, mismatch: &str) -> Result<Datum> {
        let result = &self.routine.signature.result;
        match (&value.0, &result.typed.row) {
            _ if result.gives == ReturnKind::Trigger => return Ok(value.0),
            (Datum::Record(row), Some(shape)) => {
                check_fields(&self.call, row.iter().map(|(ty, _)| *ty), &types_of(shape), mismatch)?;
            }
            (Datum::Record(_), None) if result.typed.is_record => return Ok(value.0),
            (Datum::Null, _) => {}
            _ if result.typed.is_row() => {
                let message = "cannot return non-composite value from function returning composite type";
                return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
            }
            _ => {}
        }
        self.converted(value, &result.typed)
    }

    /// Rejects a query whose rows cannot be results. In SQL the values are converted.
    pub fn check_results(&self, shape: &RowShape) -> Result<()> {
        let typed = &self.routine.signature.result.typed;
        let wanted = match &typed.row {
            _ if typed.is_record || self.is_whole_result(shape) => return Ok(()),
            Some(own) => types_of(own),
            None => vec![typed.ty.oid],
        };
        if self.routine.program.is_sql && wanted.len() == shape.fields.len() {
            return Ok(());
        }
        check_fields(
            &self.call,
            types_of(shape).into_iter(),
            &wanted,
            "structure of query does not match function result type",
        )
    }

    /// Whether the only column of a body in SQL is the row that it returns.
    fn is_whole_result(&self, shape: &RowShape) -> bool {
        let typed = &self.routine.signature.result.typed;
        let is_one = |ty: Oid| ty == typed.ty.oid || ty == Oid::RECORD && typed.is_row();
        self.routine.program.is_sql && matches!(&shape.fields[..], [only] if is_one(only.base.oid))
    }

    /// A row of a query as a result, after `check_results`.
    pub fn row_as_result(&self, shape: &RowShape, row: Vec<Datum>) -> Result<Datum> {
        let typed = &self.routine.signature.result.typed;
        match (&typed.row, self.is_whole_result(shape)) {
            (Some(own), false) => {
                let row = self.row(own, typed_values(shape, row))?;
                self.check_domain(typed.domain, &row).map(|()| row)
            }
            (None, false) if typed.is_record => sql_types::memory::check_row(&row).map(|()| shape.row(row)),
            _ => typed_values(shape, row).next().map_or(Ok(Datum::Null), |only| self.converted(only, typed)),
        }
    }

    /// The first row of the last statement of a body in SQL as its result.
    pub fn first_as_result(&self, Rows { shape, rows }: Rows) -> Result<Datum> {
        self.check_results(&shape)?;
        rows.into_iter().next().map_or(Ok(Datum::Null), |row| self.row_as_result(&shape, row))
    }
}

/// Reports 42804 for rows whose fields are of other types than those wanted.
pub(in crate::expr) fn check_fields(
    cx: &CallContext<'_>,
    given: impl ExactSizeIterator<Item = Oid>,
    wanted: &[Oid],
    message: &str,
) -> Result<()> {
    let rejected =
        |detail: String| Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message).with_detail(detail));
    if given.len() != wanted.len() {
        let (given, wanted) = (given.len(), wanted.len());
        return rejected(format!(
            "Number of returned columns ({given}) does not match expected column count ({wanted})."
        ));
    }
    let differs = given.zip(wanted).enumerate().find(|(_, (given, wanted))| given != *wanted);
    let Some((at, (given, wanted))) = differs else { return Ok(()) };
    let [given, wanted] = [given, *wanted].map(|ty| cx.names().format_type(ty, -1));
    rejected(format!("Returned type {given} does not match expected type {wanted} in column {}.", at + 1))
}

fn types_of(shape: &RowShape) -> Vec<Oid> {
    shape.fields.iter().map(|field| field.base.oid).collect()
}
