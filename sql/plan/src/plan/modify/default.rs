//! The values of columns that a statement omits: defaults, the next values of sequences, generated columns.

use sql_bind::bind::body::{bind_calling_text, needs_session};
use sql_bind::bind::{ParamTypes, bind_assignment};
use sql_catalog::catalog::{Column, NEXTVAL, TableDescriptor};
use sql_catalog::ir::{CastKind, Expr, ExprKind, rewrite};
use sql_catalog::privilege::need::require_sequence;
use sql_syntax::words::Privileges;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError};

use super::{ColumnSource, RowCompiler, nothing};
use crate::expr::{Compiled, compile};
use crate::plan::PlanContext;
use crate::plan::waiting::{is_deferring, needs_steps, sequence_calls};
use crate::table::TableCodec;

/// Where the value of a column comes from that no statement gives: its default, or its expression over
/// the row. By position.
pub fn source_of_column(cx: &PlanContext, table: Oid, column: usize) -> Result<ColumnSource> {
    let codec = TableCodec::of(&cx.catalog, table)?;
    let modify = nothing(cx, table)?;
    let compiler = RowCompiler::without_statement(cx, &codec, &modify);
    let column = &codec.table.columns[column];
    match &column.generated {
        Some(text) => compiler.stored_expr(text, column.ty).map(ColumnSource::Expr),
        None => compiler.default_source(column),
    }
}

/// The default of a column by its position.
pub fn default_of(cx: &PlanContext, table: Oid, column: usize) -> Result<Compiled> {
    let codec = TableCodec::of(&cx.catalog, table)?;
    let modify = nothing(cx, table)?;
    let compiler = RowCompiler::without_statement(cx, &codec, &modify);
    compiler.default_expr(&codec.table.columns[column])
}

impl RowCompiler<'_> {
    pub(super) fn default_source(&self, column: &Column) -> Result<ColumnSource> {
        if column.identity.is_some() {
            let sequence = self.owned_sequence(column)?;
            return Ok(ColumnSource::Sequence { sequence, ty: column.ty });
        }
        let expr = self.bound_default(column)?;
        if let Some(sequence) = nextval_of(&expr) {
            if let Some(descriptor) = self.cx.catalog.sequence(sequence) {
                let any = Privileges::USAGE.with(Privileges::UPDATE);
                require_sequence(&self.cx.catalog, self.cx.info.role, descriptor, any)?;
            }
            return Ok(ColumnSource::Sequence { sequence, ty: column.ty });
        }
        if needs_session(&self.cx.catalog, &expr) {
            self.source_in_steps(expr)
        } else {
            self.source_of(&expr)
        }
    }

    /// An expression that reads no row and runs no statement.
    pub(super) fn source_of(&self, expr: &Expr) -> Result<ColumnSource> {
        if needs_steps(expr) || rewrite::any(expr, &is_deferring) {
            return self.source_in_steps(expr.clone());
        }
        let (sequences, expr) = (sequence_calls(expr, &|_| None)?, compile(expr, &|_| None)?);
        Ok(if sequences.is_empty() {
            ColumnSource::Expr(expr)
        } else {
            ColumnSource::WithSequences { expr, sequences }
        })
    }

    /// What a column's default says, else its domain's; null without one.
    fn bound_default(&self, column: &Column) -> Result<Expr> {
        let domain = self.cx.catalog.domain(column.ty.oid);
        let text = match (&column.default, domain) {
            (Some(text), _) => text,
            (None, Some(domain)) => domain.default.as_deref().unwrap_or("NULL"),
            (None, None) => return Ok(Expr::constant(Datum::Null, column.ty)),
        };
        self.calling_tree(text, None, column.ty)
    }

    /// A default, or a check of `table`.
    pub(super) fn calling_tree(
        &self,
        text: &str,
        table: Option<&TableDescriptor>,
        ty: TypeRef,
    ) -> Result<Expr> {
        let mut params = ParamTypes::declared(&[]).with_home(self.table.schema);
        let mut bind_cx = self.cx.bind_context(&mut params);
        let expr = bind_calling_text(&mut bind_cx, text, table, ty)?;
        self.require_calls(&expr)?;
        if needs_session(&self.cx.catalog, &expr) {
            self.default_calls.set(true);
        }
        Ok(expr)
    }

    /// The default of a column as an expression.
    pub(super) fn default_tree(&self, column: &Column) -> Result<Expr> {
        if column.identity.is_none() {
            return self.bound_default(column);
        }
        self.default_calls.set(true);
        let next = next_identity(self.owned_sequence(column)?);
        let cast = bind_assignment(&self.cx.catalog, &self.cx.info, Oid::INT8, column.ty)?;
        let mut value = cast.ok_or_else(|| SqlError::internal("an identity column that is no integer"))?;
        rewrite::replace(
            &mut value,
            &mut |e| Ok(matches!(e.kind, ExprKind::Param(_)).then(|| next.clone())),
        )?;
        Ok(value)
    }

    fn default_expr(&self, column: &Column) -> Result<Compiled> {
        match self.default_source(column)? {
            ColumnSource::Expr(expr) => Ok(expr),
            ColumnSource::Steps(_) => {
                Err(SqlError::not_built("the action SET DEFAULT with a default that runs statements"))
            }
            _ => Err(SqlError::not_built("the action SET DEFAULT with a sequence")),
        }
    }

    fn owned_sequence(&self, column: &Column) -> Result<Oid> {
        let found = self.cx.catalog.identity_sequence(self.table, column);
        found
            .map(|sequence| sequence.oid)
            .ok_or_else(|| SqlError::internal("identity column without sequence"))
    }
}

/// The next value of an identity column, which takes no privilege on the sequence. Its argument is an `oid`, and that of a
/// written call a `regclass`.
fn next_identity(sequence: Oid) -> Expr {
    let args = vec![Expr::constant(Datum::Oid(sequence), TypeRef::of(Oid::OID))];
    Expr::new(ExprKind::Call { function: NEXTVAL, operator: Oid::NONE, args }, TypeRef::of(Oid::INT8))
}

/// The inverse of `next_identity`.
pub(super) fn identity_sequence(expr: &Expr) -> Option<Oid> {
    let ExprKind::Call { function: NEXTVAL, args, .. } = &expr.kind else { return None };
    args.first().filter(|arg| arg.ty.oid == Oid::OID).and_then(regclass_of)
}

pub(super) fn constant_null(ty: TypeRef) -> Result<Compiled> {
    compile(&Expr::constant(Datum::Null, ty), &|_| None)
}

/// `nextval('sequence'::regclass)` with a known sequence, possibly cast to a smaller integer.
fn nextval_of(expr: &Expr) -> Option<Oid> {
    match &expr.kind {
        ExprKind::Cast { kind: CastKind::Function(_), arg, .. }
            if matches!(expr.ty.oid, Oid::INT2 | Oid::INT4) =>
        {
            nextval_of(arg)
        }
        ExprKind::Call { function, args, .. } if *function == NEXTVAL => match &args[..] {
            [argument] => regclass_of(argument),
            _ => None,
        },
        _ => None,
    }
}

/// A constant regclass, also one that is still the text of its OID.
fn regclass_of(expr: &Expr) -> Option<Oid> {
    match &expr.kind {
        ExprKind::Const(Datum::Oid(oid)) => Some(*oid),
        ExprKind::Const(Datum::Text(text)) => text.parse().ok().map(Oid),
        ExprKind::Cast { arg, .. } => regclass_of(arg),
        _ => None,
    }
}
