//! What is put into variables: values, and rows of statements.

use super::Run;
use crate::bind::{Names, ParamTypes};
use crate::exec::access::{ExecContext, Record, check_domain};
use crate::ir::{ARRAY_STORE, JSONB_STORE, OutputColumn};
use crate::parse::Piece;
use crate::parse::plpgsql::ast::{Into, Place};
use crate::registry::Registry;
use crate::types::{self, Coercion, Datum, TypeRef};
use crate::{Oid, Result, SqlError, SqlState, kernels};

impl Run<'_> {
    /// An assignment to an element or a slice: the variable becomes its value with that part replaced.
    pub(super) async fn store(
        &mut self,
        target: &[String],
        places: &[Place],
        (shown, text): (&Piece, &Piece),
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let (value, from) = self.assigned(shown, text, cx).await?;
        let ty = self.variables.type_of(target)?.unwrap_or(TypeRef::of(Oid::RECORD));
        let catalog = cx.txn.catalog().snapshot();
        let element = Registry::get().array_element(ty.oid).or_else(|| catalog.user_array_element(ty.oid));
        let (function, element) = match element {
            Some(element) => (ARRAY_STORE, element),
            None if ty.oid == Oid::JSONB => (JSONB_STORE, ty.oid),
            None => {
                let ty = cx.call().io().type_name(ty.oid);
                let message =
                    std::format!("cannot subscript type {ty} because it does not support subscripting");
                return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
            }
        };
        let is_slice = places.iter().any(|place| matches!(place, Place::Slice(..)));
        let part = if is_slice { ty } else { TypeRef { typmod: ty.typmod, ..TypeRef::of(element) } };
        let value = self.converted(value, from, part, cx).await?;
        let (shape, bounds) = match function {
            ARRAY_STORE => self.bounds(places, cx).await?,
            _ => self.path(places, cx).await?,
        };
        let mut args = vec![self.variables.value_of(target)?, value, Datum::Oid(element), Datum::text(shape)];
        args.extend(bounds);
        let store =
            kernels::scalar(function).ok_or_else(|| SqlError::internal("no assignment to elements"))?;
        let stored = store(&cx.call().kernel(&[], Oid::UNKNOWN), &args)?;
        self.set(target, stored, cx)
    }

    /// A letter for each subscript of an array, and their bounds: see `ir::ARRAY_STORE`.
    async fn bounds(&mut self, places: &[Place], cx: &mut ExecContext<'_>) -> Result<(String, Vec<Datum>)> {
        let (mut shape, mut bounds) = (String::new(), vec![]);
        for place in places {
            let (letter, given) = match place {
                Place::Index(index) => ('i', [Some(index), None]),
                Place::Slice(lower, upper) => {
                    let letter = match (lower, upper) {
                        (Some(_), Some(_)) => 's',
                        (Some(_), None) => 'l',
                        (None, Some(_)) => 'u',
                        (None, None) => ':',
                    };
                    (letter, [lower.as_ref(), upper.as_ref()])
                }
            };
            shape.push(letter);
            for bound in given.into_iter().flatten() {
                bounds.push(self.value(bound, TypeRef::of(Oid::INT4), cx).await?);
            }
        }
        Ok((shape, bounds))
    }

    /// The steps into a jsonb, and whether the first one is a number: see `ir::JSONB_STORE`.
    async fn path(&mut self, places: &[Place], cx: &mut ExecContext<'_>) -> Result<(String, Vec<Datum>)> {
        let (mut shape, mut steps) = ("k", vec![]);
        for place in places {
            let Place::Index(step) = place else {
                let message = "jsonb subscript does not support slices";
                return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
            };
            let (value, ty) = self.any_value(step, cx).await?;
            if steps.is_empty() && matches!(ty.oid, Oid::INT2 | Oid::INT4) {
                shape = "i";
            }
            steps.push(self.converted(value, ty, TypeRef::of(Oid::TEXT), cx).await?);
        }
        let path = types::ArrayValue::of(Oid::TEXT, steps);
        Ok((shape.to_owned(), vec![Datum::Array(path.into())]))
    }

    /// Puts a value into a variable, as an assignment does it.
    pub(super) async fn assign(
        &mut self,
        target: &[String],
        value: Datum,
        from: TypeRef,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        if let Some(ty) = self.variables.type_of(target)? {
            let value = self.converted(value, from, ty, cx).await?;
            return self.set(target, value, cx);
        }
        let name = &target[0];
        let declared = self.variables.declared_row(name);
        let value = match value {
            Datum::Null => {
                let ty = self.variables.record(name).map_or(Oid::RECORD, |record| record.ty);
                let fields = declared.and(self.variables.record(name).map(|record| record.fields.clone()));
                let null = fields.map_or_else(Record::default, |fields| Record::null(ty, fields));
                return self.variables.set_record(name, null);
            }
            Datum::Record(row) => row,
            // What has no fields is read as the text of a row.
            other => {
                let ty =
                    self.variables.record(name).filter(|_| declared.is_some()).map_or(Oid::RECORD, |r| r.ty);
                let io = cx.call();
                let text = io.io().to_text(from.oid, &other).unwrap_or_default();
                match io.io().input(TypeRef::of(ty), &text)? {
                    Datum::Record(row) => row,
                    _ => return Err(SqlError::internal("a row type whose values are no rows")),
                }
            }
        };
        let fields = (0..value.len()).map(|at| (value.name(at).to_string(), TypeRef::of(value[at].0)));
        let values = value.iter().map(|(_, value)| value.clone()).collect();
        self.put_row(name, from.oid, fields.collect(), values, cx).await
    }

    /// Puts a row into a record; one of a row type keeps its fields, and lacks or leaves out what does not fit.
    pub(super) async fn put_row(
        &mut self,
        name: &str,
        ty: Oid,
        fields: Vec<(String, TypeRef)>,
        values: Vec<Datum>,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let (Some(shape), Some(own)) = (self.variables.declared_row(name), self.variables.record(name))
        else {
            return self.variables.set_record(name, Record { ty, fields, values, is_null: false });
        };
        let mut own = own.clone();
        for (at, field) in shape.fields.iter().enumerate() {
            own.values[at] = match (values.get(at), fields.get(at)) {
                (Some(value), Some((_, from))) => {
                    self.converted(value.clone(), *from, field.base, cx).await?
                }
                _ => Datum::Null,
            };
            let domain = cx.txn.catalog().snapshot().domain(field.ty.oid).map(|_| field.ty.oid);
            check_domain(domain, &own.values[at], cx)?;
        }
        own.is_null = false;
        self.variables.set_record(name, own)
    }

    pub(super) fn set(&mut self, target: &[String], value: Datum, cx: &ExecContext<'_>) -> Result<()> {
        check_domain(self.variables.domain_of(target)?, &value, cx)?;
        self.variables.set(target, value)
    }

    /// A value as another type's, as an assignment does it.
    pub(super) async fn converted(
        &mut self,
        value: Datum,
        from: TypeRef,
        to: TypeRef,
        cx: &mut ExecContext<'_>,
    ) -> Result<Datum> {
        if value.is_null() {
            return Ok(value);
        }
        if from.oid == to.oid {
            return types::apply_typmod(to, value, Coercion::Assignment);
        }
        let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
        let cast: Piece = std::format!("SELECT $1::{}", names.format_type(to.oid, -1)).into();
        let params = ParamTypes::declared(&[from.oid]);
        let (_, mut rows) = Box::pin(self.statement(&cast, params, vec![value], cx)).await?;
        let value = rows.pop().and_then(|mut row| row.pop()).unwrap_or(Datum::Null);
        types::apply_typmod(to, value, Coercion::Assignment)
    }

    /// Puts the first row of a statement into variables, and says whether there was one.
    pub(super) async fn put(
        &mut self,
        into: Option<&Into>,
        columns: Option<&[OutputColumn]>,
        mut rows: Vec<Vec<Datum>>,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let Some(into) = into else {
            return self.variables.set(&["found".to_owned()], Datum::Bool(self.rows > 0));
        };
        match rows.len() {
            0 if into.strict => return Err(SqlError::new(SqlState::NO_DATA_FOUND, "query returned no rows")),
            2.. if into.single => {
                return Err(SqlError::new(SqlState::TOO_MANY_ROWS, "query returned more than one row")
                    .with_hint("Make sure the query returns a single row, or use LIMIT 1."));
            }
            _ => {}
        }
        self.variables.set(&["found".to_owned()], Datum::Bool(!rows.is_empty()))?;
        let columns = columns.unwrap_or_default();
        let row = if rows.is_empty() { vec![Datum::Null; columns.len()] } else { rows.swap_remove(0) };
        if let [target] = &into.targets[..]
            && self.variables.type_of(target)?.is_none()
        {
            let fields = columns.iter().map(|c| (c.name.clone(), c.ty)).collect();
            return self.put_row(&target[0], Oid::RECORD, fields, row, cx).await;
        }
        for (at, target) in into.targets.iter().enumerate() {
            let ty = self.variables.type_of(target)?.ok_or_else(|| {
                let message = match at {
                    0 => "record variable cannot be part of multiple-item INTO list".to_owned(),
                    _ => std::format!("\"{}\" is not a scalar variable", target[0]),
                };
                SqlError::new(SqlState::SYNTAX_ERROR, message)
            })?;
            let value = match (row.get(at), columns.get(at)) {
                (Some(value), Some(column)) => self.converted(value.clone(), column.ty, ty, cx).await?,
                _ => Datum::Null,
            };
            self.set(target, value, cx)?;
        }
        Ok(())
    }
}
