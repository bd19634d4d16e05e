//! OPEN, FETCH, MOVE and CLOSE. The query runs when its cursor opens, and the rows are kept (`info::opened`).

use super::{Rows, Run, binder, declared_type};
use crate::exec::access::ExecContext;
use crate::parse::plpgsql::ast::{Direction, Given, Into, Source};
use crate::parse::{FetchDirection, Piece};
use crate::resources::HeldRows;
use crate::types::{Datum, TypeRef};
use crate::{Oid, Result, SqlError, SqlState, bind};

impl Run<'_> {
    /// Without a source the cursor is one that was declared with its query.
    pub(super) async fn open(
        &mut self,
        variable: &str,
        no_scroll: bool,
        source: Option<&Source>,
        args: &[Given],
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let target = [variable.to_owned()];
        if self.variables.type_of(&target)?.map(|ty| ty.oid) != Some(Oid::REFCURSOR) {
            let message = std::format!("variable \"{variable}\" must be of type cursor or refcursor");
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        let (columns, rows) = match source {
            Some(source) => self.source(source, cx).await?,
            None => self.bound_rows(variable, args, cx).await?,
        };
        let columns = columns.ok_or_else(|| {
            SqlError::new(SqlState::INVALID_CURSOR_DEFINITION, "cannot open a query without rows as cursor")
        })?;
        let mut held = HeldRows::default();
        rows.iter().try_for_each(|row| held.add(&cx.node.engine, row))?;
        let name = match self.variables.value(variable)? {
            Datum::Text(name) => name.to_string(),
            _ => {
                let name = cx.info.kept.unnamed_cursor();
                self.variables.set(&target, Datum::text(&name))?;
                name
            }
        };
        let bound = self.bound.iter().rev().find(|(name, _)| source.is_none() && name == variable);
        let only_forward = no_scroll || bound.is_some_and(|(_, cursor)| cursor.no_scroll);
        cx.info.kept.open(&name, only_forward, columns, (rows, held))
    }

    /// The rows of a bound cursor's query, which sees its arguments.
    async fn bound_rows(
        &mut self,
        variable: &str,
        given: &[Given],
        cx: &mut ExecContext<'_>,
    ) -> Result<Rows> {
        let wrong = |message: String| SqlError::new(SqlState::SYNTAX_ERROR, message);
        let bound =
            self.bound.iter().rev().find(|(name, _)| name == variable).map(|(_, cursor)| cursor.clone());
        let cursor =
            bound.ok_or_else(|| wrong("cursor FOR loop must use a bound cursor variable".to_owned()))?;
        if given.is_empty() && !cursor.args.is_empty() {
            return Err(wrong(std::format!("cursor \"{variable}\" has arguments")));
        }
        let mut values = vec![None; cursor.args.len()];
        for (at, (name, text)) in given.iter().enumerate() {
            let place = match name {
                Some(name) => cursor.args.iter().position(|(own, _)| own == name).ok_or_else(|| {
                    wrong(std::format!("cursor \"{variable}\" has no argument named \"{name}\""))
                })?,
                None => at,
            };
            let value = self.any_value(text, cx).await?;
            let slot = values.get_mut(place);
            *slot.ok_or_else(|| wrong(std::format!("too many arguments for cursor \"{variable}\"")))? =
                Some(value);
        }
        let mark = self.variables.mark();
        for ((name, ty), value) in cursor.args.iter().zip(values) {
            let (value, from) =
                value.ok_or_else(|| wrong(std::format!("not enough arguments for cursor \"{variable}\"")))?;
            let ty = binder(cx, |bind_cx| bind::resolve_type(bind_cx, ty))?;
            let declared = declared_type(cx.txn.catalog().snapshot(), ty);
            let value = self.converted(value, from, declared.ty, cx).await?;
            self.variables.add_declared(name, declared, value);
        }
        let rows = self.query(&cursor.query, cx).await;
        self.variables.back_to(mark);
        rows
    }

    /// FETCH, and MOVE without `into`.
    pub(super) async fn fetch(
        &mut self,
        variable: &str,
        direction: &Direction,
        into: Option<&Into>,
        cx: &mut ExecContext<'_>,
    ) -> Result<()> {
        let direction = match direction {
            Direction::Forward(None) => FetchDirection::Forward(None),
            Direction::Backward(None) => FetchDirection::Backward(None),
            Direction::Forward(Some(count)) => FetchDirection::Forward(Some(self.count(count, cx).await?)),
            Direction::Backward(Some(count)) => FetchDirection::Backward(Some(self.count(count, cx).await?)),
            Direction::Absolute(count) => FetchDirection::Absolute(self.count(count, cx).await?),
            Direction::Relative(count) => FetchDirection::Relative(self.count(count, cx).await?),
        };
        let (columns, rows) = self.fetched(variable, direction, cx).await?;
        match into {
            Some(into) => self.put(Some(into), columns.as_deref(), rows, cx).await,
            None => self.variables.set(&["found".to_owned()], Datum::Bool(self.rows > 0)),
        }
    }

    /// Moves the cursor; the rows on its way.
    pub(super) async fn fetched(
        &mut self,
        variable: &str,
        direction: FetchDirection,
        cx: &mut ExecContext<'_>,
    ) -> Result<Rows> {
        let (name, kept) = (self.cursor_name(variable)?, cx.info.kept.clone());
        let mut cursor = kept.take_opened(&name)?;
        let rows = cursor.fetch(direction);
        let columns = cursor.columns.clone();
        kept.put_opened(cursor);
        let rows = rows?;
        self.rows = rows.len() as u64;
        Ok((Some(columns), rows))
    }

    async fn count(&mut self, text: &Piece, cx: &mut ExecContext<'_>) -> Result<i64> {
        if let Ok(count) = text.parse() {
            return Ok(count);
        }
        match self.value(text, TypeRef::of(Oid::INT4), cx).await? {
            Datum::Int4(count) => Ok(i64::from(count)),
            _ => {
                let message = "relative or absolute cursor position is null";
                Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message))
            }
        }
    }

    fn cursor_name(&self, variable: &str) -> Result<String> {
        match self.variables.value(variable)? {
            Datum::Text(name) => Ok(name.to_string()),
            _ => {
                let message = std::format!("cursor variable \"{variable}\" is null");
                Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message))
            }
        }
    }

    pub(super) fn close(&mut self, variable: &str, cx: &ExecContext<'_>) -> Result<()> {
        cx.info.kept.take_opened(&self.cursor_name(variable)?).map(drop)
    }
}
