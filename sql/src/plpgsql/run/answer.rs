//! What a function answers: RETURN in its forms, and rows as values of the declared type.

use super::Run;
use crate::bind::Names;
use crate::exec::access::{Answer, ExecContext, Record, Returned};
use crate::ir::OutputColumn;
use crate::parse::Piece;
use crate::types::{self, Datum, TypeRef};
use crate::{Oid, Result, SqlError, SqlState};
use smol_str::SmolStr;
use std::sync::Arc;

impl Run<'_> {
    pub(super) async fn give_back(
        &mut self,
        value: Option<&Piece>,
        cx: &mut ExecContext<'_>,
    ) -> Result<Returned> {
        match (value, self.answer) {
            (None, _) => self.own_value(),
            (Some(_), Some(Answer { is_set: true, .. })) => {
                let message = "RETURN cannot have a parameter in function returning set";
                Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message)
                    .with_hint("Use RETURN NEXT or RETURN QUERY."))
            }
            (Some(text), Some(_)) => self.answer_of(text, cx).await.map(Returned::Value),
            (Some(text), None) => match self.variables.record(&text.trim().to_lowercase()) {
                Some(record) => Ok(Returned::Record(record.clone())),
                None => self.any_value(text, cx).await.map(|(value, _)| Returned::Value(value)),
            },
        }
    }

    /// The answer that the variables make, where they do.
    pub(super) fn own_value(&self) -> Result<Returned> {
        match self.answer {
            Some(answer) if !answer.variables.is_empty() => {
                let values = answer.variables.iter().map(|name| self.variables.value(name));
                let mut values = values.collect::<Result<Vec<_>>>()?;
                Ok(Returned::Value(match &answer.row {
                    Some(shape) => shape.row(values),
                    None => values.pop().unwrap_or(Datum::Null),
                }))
            }
            _ => Ok(Returned::Nothing),
        }
    }

    pub(super) async fn next(&mut self, value: Option<&Piece>, cx: &mut ExecContext<'_>) -> Result<()> {
        if !self.answer.is_some_and(|answer| answer.is_set) {
            let message = "cannot use RETURN NEXT in a non-SETOF function";
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        let value = match value {
            Some(text) => self.answer_of(text, cx).await?,
            None => match self.own_value()? {
                Returned::Value(value) => value,
                _ => return Err(SqlError::new(SqlState::SYNTAX_ERROR, "RETURN NEXT must have a parameter")),
            },
        };
        self.keep(value, cx)
    }

    /// One more answer of a set.
    pub(super) fn keep(&mut self, value: Datum, cx: &ExecContext<'_>) -> Result<()> {
        self.held.add(&cx.node.engine, std::slice::from_ref(&value))?;
        self.answers.push(value);
        Ok(())
    }

    /// The value of an expression, or a record, as an answer.
    async fn answer_of(&mut self, text: &Piece, cx: &mut ExecContext<'_>) -> Result<Datum> {
        if let Some(record) = self.variables.record(&text.trim().to_lowercase()) {
            let Record { fields, values, is_null, .. } = record.clone();
            if is_null {
                return Ok(Datum::Null);
            }
            let columns = fields.into_iter().map(|(name, ty)| OutputColumn { name, ty, origin: None });
            return self.row_value(&columns.collect::<Vec<_>>(), values, cx).await;
        }
        let (value, ty) = self.any_value(text, cx).await?;
        match (value, self.answer) {
            (Datum::Record(row), Some(Answer { row: Some(_), .. })) => {
                let column = |(at, (ty, _)): (usize, &(Oid, Datum))| OutputColumn {
                    name: row.name(at).to_string(),
                    ty: TypeRef::of(*ty),
                    origin: None,
                };
                let columns: Vec<OutputColumn> = row.iter().enumerate().map(column).collect();
                self.row_value(&columns, row.iter().map(|(_, value)| value.clone()).collect(), cx).await
            }
            (value, Some(answer)) => self.converted(value, ty, answer.ty, cx).await,
            (value, None) => Ok(value),
        }
    }

    /// A row of a query as an answer.
    pub(super) async fn row_value(
        &mut self,
        columns: &[OutputColumn],
        mut row: Vec<Datum>,
        cx: &mut ExecContext<'_>,
    ) -> Result<Datum> {
        let Some(answer) = self.answer else { return Ok(row.pop().unwrap_or(Datum::Null)) };
        if let ([Datum::Record(_)], Some(shape)) = (&row[..], &answer.row)
            && (shape.fields.len() > 1 || columns[0].ty.oid == answer.ty.oid)
        {
            return Ok(row.remove(0));
        }
        let wanted: Vec<TypeRef> = match &answer.row {
            Some(shape) => shape.fields.iter().map(|field| field.base).collect(),
            None if answer.ty.oid == Oid::RECORD => columns.iter().map(|column| column.ty).collect(),
            None => vec![answer.ty],
        };
        if columns.len() != wanted.len() {
            return Err(structure(std::format!(
                "Number of returned columns ({}) does not match expected column count ({}).",
                columns.len(),
                wanted.len()
            )));
        }
        for (at, (column, want)) in columns.iter().zip(&wanted).enumerate() {
            if column.ty.oid != want.oid && !self.variables.is_of_sql() {
                let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
                return Err(structure(std::format!(
                    "Returned type {} does not match expected type {} in column {}.",
                    names.format_type(column.ty.oid, -1),
                    names.format_type(want.oid, -1),
                    at + 1
                )));
            }
            let value = std::mem::replace(&mut row[at], Datum::Null);
            row[at] = self.converted(value, column.ty, *want, cx).await?;
        }
        Ok(match &answer.row {
            Some(shape) => shape.row(row),
            None if answer.ty.oid == Oid::RECORD => {
                let fields = columns.iter().map(|column| column.ty.oid).zip(row).collect();
                let names = columns.iter().map(|column| SmolStr::from(&column.name)).collect();
                Datum::Record(Arc::new(types::Record { fields, names: Some(names) }))
            }
            None => row.pop().unwrap_or(Datum::Null),
        })
    }

    pub(super) async fn last_statement(
        &mut self,
        text: &Piece,
        cx: &mut ExecContext<'_>,
    ) -> Result<Returned> {
        let (columns, rows) = self.query(text, cx).await?;
        let (Some(columns), Some(answer)) = (columns, self.answer) else { return Ok(Returned::Nothing) };
        let wanted = if answer.is_set { rows.len() } else { 1 };
        for row in rows.into_iter().take(wanted) {
            let value = self.row_value(&columns, row, cx).await?;
            if !answer.is_set {
                return Ok(Returned::Value(value));
            }
            self.keep(value, cx)?;
        }
        Ok(Returned::Nothing)
    }
}

fn structure(detail: String) -> SqlError {
    let message = "structure of query does not match function result type";
    SqlError::new(SqlState::DATATYPE_MISMATCH, message).with_detail(detail)
}
