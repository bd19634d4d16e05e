//! IS JSON, `JSON()`, JSON_SCALAR, JSON_SERIALIZE, and the constructors of arrays and objects with their aggregates.

use super::{call, error, function_for, input_format, is_json};
use crate::bind::Binder;
use crate::bind::aggregate::{AggregateShape, Callee};
use crate::bind::from::numbered;
use crate::bind::resolve::Candidate;
use crate::bind::select::output_columns;
use sql_catalog::ir::{Expr, ExprKind, FromEntry, FromKind, Offset, Subquery, SubqueryId, SubqueryKind};
use sql_syntax::json::{Format, Options, Returning, Value};
use sql_types::registry::{CastContext, Registry, Volatility};
use sql_types::types::sql_json::{self, ItemType, Keys, Nulls, Operation};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, Function, JsonKeyUniqueness, JsonPredicateType, OrderByExpr};

/// Whether the JSON of all values depends neither on settings nor on the catalog.
fn are_immutable(values: &[Expr]) -> bool {
    let registry = Registry::get();
    values.iter().all(|value| {
        let output = registry.type_by_oid(value.ty.oid).and_then(|row| registry.proc(row.output));
        output.is_some_and(|output| output.volatility == Volatility::Immutable)
    })
}

impl Binder<'_> {
    /// `value IS [NOT] JSON …`.
    pub(in crate::bind) fn is_json(
        &mut self,
        value: &ast::Expr,
        kind: Option<&JsonPredicateType>,
        keys: Option<&JsonKeyUniqueness>,
        negated: bool,
    ) -> Result<Expr> {
        let value = self.json_operand(value)?;
        let (at, from, ty) = (value.at, value.ty.oid, self.ty(Oid::BOOL));
        if !is_json(from) && !self.is_json_text(from) {
            let message = format!("cannot use type {} in IS JSON predicate", self.type_label(from));
            return Err(error(SqlState::DATATYPE_MISMATCH, message, at));
        }
        let item = match kind {
            None | Some(JsonPredicateType::Value) => ItemType::Value,
            Some(JsonPredicateType::Scalar) => ItemType::Scalar,
            Some(JsonPredicateType::Array) => ItemType::Array,
            Some(JsonPredicateType::Object) => ItemType::Object,
        };
        let keys = if keys == Some(&JsonKeyUniqueness::WithUniqueKeys) { Keys::Unique } else { Keys::Any };
        let test =
            call(function_for(from != Oid::BYTEA), &Operation::Predicate(item, keys), vec![value], ty, at)?;
        Ok(if negated { Expr::new(ExprKind::Not(Box::new(test)), ty).with_at(at) } else { test })
    }

    /// `JSON(value)` without clauses: a cast wherever there is one, as in PostgreSQL 15.
    pub(super) fn json_cast(&mut self, value: &ast::Expr, at: Offset) -> Result<Expr> {
        match self.expr(value)? {
            value if value.ty.oid == Oid::BYTEA => {
                self.parsed(value, sql_json::Format::Implicit, Keys::Any, at)
            }
            value => self.cast(value, self.ty(Oid::JSON)),
        }
    }

    pub(super) fn json_parse(&mut self, written: Value<'_>, keys: Keys, at: Offset) -> Result<Expr> {
        let value = self.json_operand(written.expr)?;
        if keys == Keys::Unique && !self.is_json_text(value.ty.oid) {
            let message = "cannot use non-string types with WITH UNIQUE KEYS clause";
            return Err(error(SqlState::DATATYPE_MISMATCH, message, at));
        }
        let format = input_format(&value, written.format)?;
        self.parsed(value, format, keys, at)
    }

    fn parsed(&mut self, value: Expr, format: sql_json::Format, keys: Keys, at: Offset) -> Result<Expr> {
        let document = self.json_document(value, format, Oid::JSON)?;
        call(Oid::SQL_JSON, &Operation::Parse(keys), vec![document], self.ty(Oid::JSON), at)
    }

    pub(super) fn json_scalar(&mut self, value: &ast::Expr, at: Offset) -> Result<Expr> {
        let operands = vec![self.json_operand(value)?];
        call(function_for(are_immutable(&operands)), &Operation::Scalar, operands, self.ty(Oid::JSON), at)
    }

    pub(super) fn json_serialize(
        &mut self,
        written: Value<'_>,
        returning: Option<Returning<'_>>,
        at: Offset,
    ) -> Result<Expr> {
        let value = match self.json_value(written)? {
            value if is_json(value.ty.oid) => value,
            value if self.is_json_text(value.ty.oid) => {
                self.json_input(value, sql_json::Format::Implicit, Oid::JSON)?
            }
            value => {
                let message = "cannot use non-string types with implicit FORMAT JSON clause";
                return Err(error(SqlState::DATATYPE_MISMATCH, message, value.at));
            }
        };
        let ty = returning.map_or(Ok(self.ty(Oid::TEXT)), |returning| self.json_type(returning, at))?;
        if !self.is_json_text(self.base_type(ty).oid) {
            let message = format!(
                "cannot use type {} in RETURNING clause of JSON_SERIALIZE()",
                self.type_label(ty.oid)
            );
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message)
                .with_hint("Try returning a string type or bytea."));
        }
        let own = value.ty;
        self.json_output(call(Oid::SQL_JSON, &Operation::Serialize, vec![value], own, at)?, ty)
    }

    pub(super) fn json_object(
        &mut self,
        members: &[(&ast::Expr, Value<'_>)],
        options: Options<'_>,
        at: Offset,
    ) -> Result<Expr> {
        let mut operands = vec![];
        for (key, value) in members {
            operands.extend([self.json_operand(key)?, self.json_value(*value)?]);
        }
        self.constructor(&Operation::Object(options.nulls, options.keys), operands, options, at)
    }

    pub(super) fn json_array(
        &mut self,
        items: &[Value<'_>],
        options: Options<'_>,
        at: Offset,
    ) -> Result<Expr> {
        let operands = items.iter().map(|item| self.json_value(*item)).collect::<Result<_>>()?;
        self.constructor(&Operation::Array(options.nulls), operands, options, at)
    }

    fn constructor(
        &mut self,
        operation: &Operation,
        operands: Vec<Expr>,
        options: Options<'_>,
        at: Offset,
    ) -> Result<Expr> {
        let (built, returning) = self.constructor_types(&operands, options, at)?;
        let function = function_for(are_immutable(&operands));
        self.json_output(call(function, operation, operands, self.ty(built), at)?, returning)
    }

    /// The type that a constructor builds, and the one that it returns. Without RETURNING one `jsonb` operand decides.
    fn constructor_types(
        &self,
        operands: &[Expr],
        options: Options<'_>,
        at: Offset,
    ) -> Result<(Oid, TypeRef)> {
        let returning = match options.returning {
            Some(returning) => self.json_type(returning, at)?,
            None if operands.iter().any(|operand| operand.ty.oid == Oid::JSONB) => self.ty(Oid::JSONB),
            None => self.ty(Oid::JSON),
        };
        Ok((if returning.oid == Oid::JSONB { Oid::JSONB } else { Oid::JSON }, returning))
    }

    /// Converts a document to the RETURNING type.
    fn json_output(&mut self, document: Expr, returning: TypeRef) -> Result<Expr> {
        let (at, from, base) = (document.at, document.ty.oid, self.base_type(returning));
        let value = if base.oid == Oid::BYTEA {
            let text = self.coerce(document, Oid::TEXT, CastContext::Explicit)?;
            let encoding = Expr::constant(Datum::text("UTF8"), self.ty(Oid::NAME));
            let bytes = self.call_named("convert_to", vec![text, encoding], at)?;
            self.in_domain(bytes, returning)
        } else if self.can_coerce(from, base.oid, CastContext::Assignment) {
            self.assign(document, returning, None)?
        } else {
            self.cast(document, returning)?
        };
        call(Oid::SQL_JSON, &Operation::Output(returning), vec![value], base, at)
    }

    pub(super) fn json_object_aggregate(
        &mut self,
        key: &ast::Expr,
        value: Value<'_>,
        options: Options<'_>,
        call: &Function,
        at: Offset,
    ) -> Result<Expr> {
        let operands = vec![self.json_operand(key)?, self.json_value(value)?];
        self.json_aggregate(operands, &[], options, call, at)
    }

    pub(super) fn json_array_aggregate(
        &mut self,
        value: Value<'_>,
        order: &[OrderByExpr],
        options: Options<'_>,
        call: &Function,
        at: Offset,
    ) -> Result<Expr> {
        if call.over.is_some() && !order.is_empty() {
            let message = "aggregate ORDER BY is not implemented for window functions";
            return Err(error(SqlState::FEATURE_NOT_SUPPORTED, message, at));
        }
        let operands = vec![self.json_value(value)?];
        self.json_aggregate(operands, order, options, call, at)
    }

    /// Calls the variant of `json_agg` or `json_object_agg` that the clauses choose.
    fn json_aggregate(
        &mut self,
        operands: Vec<Expr>,
        order: &[OrderByExpr],
        options: Options<'_>,
        call: &Function,
        at: Offset,
    ) -> Result<Expr> {
        let (built, returning) = self.constructor_types(&operands, options, at)?;
        let name = [
            if built == Oid::JSONB { "jsonb" } else { "json" },
            if operands.len() == 2 { "_object_agg" } else { "_agg" },
            if options.keys == Keys::Unique { "_unique" } else { "" },
            if options.nulls == Nulls::Absent { "_strict" } else { "" },
        ];
        // PostgreSQL 15's aggregate has another SQLSTATE for a null key than the standard form.
        let name = name.concat();
        let name = if name == "json_object_agg" { "sql_json_objectagg" } else { &name };
        let row = Registry::get().procs_named(name).first().copied();
        let row = row.ok_or_else(|| SqlError::internal("an aggregate of SQL/JSON is missing"))?;
        let found = Candidate { row: Callee::own(row), args: row.args.to_vec(), variadic: 0, defaulted: 0 };
        let shape = AggregateShape { star: false, distinct: false, order, direct: operands.len() };
        let document = self.aggregate(found, operands, shape, call, at)?;
        self.json_output(document, returning)
    }

    /// `JSON_ARRAY(query)`, as `(SELECT JSON_ARRAYAGG(a) FROM (query) q(a))`.
    pub(super) fn json_array_query(
        &mut self,
        rows: &ast::Expr,
        format: Option<Format<'_>>,
        returning: Option<Returning<'_>>,
        call: &Function,
        at: Offset,
    ) -> Result<Expr> {
        let ast::Expr::Subquery(rows) = rows else {
            return Err(SqlError::internal("JSON_ARRAY of no query"));
        };
        let options = Options { nulls: Nulls::Absent, keys: Keys::Any, returning };
        let mut ty = self.ty(Oid::JSON);
        let query = self.in_subquery(|binder| {
            binder.in_own_level(|binder| {
                let item = binder.only_column(rows, at)?;
                let operands = vec![binder.formatted(item, format)?];
                let array = binder.json_aggregate(operands, &[], options, call, at)?;
                ty = array.ty;
                binder.push_target(array, "json_arrayagg".to_owned());
                binder.check_grouping()
            })
        })?;
        let subquery = Box::new(Subquery { id: SubqueryId::next(), kind: SubqueryKind::Scalar, query });
        Ok(Expr::new(ExprKind::Subquery(subquery), ty).with_at(at))
    }

    /// Puts a query of one column into FROM, and returns that column.
    fn only_column(&mut self, tree: &ast::Query, at: Offset) -> Result<Expr> {
        let mut query = self.query(tree)?;
        self.finish_unknown_targets(&mut query);
        let [only] = &output_columns(&query)[..] else {
            return Err(error(SqlState::SYNTAX_ERROR, "subquery must return only one column", at));
        };
        let columns = numbered(&[("a".to_owned(), only.ty)]);
        let kind = FromKind::Subquery { query: Box::new(query), lateral: false };
        let item = self.named_range(FromEntry { kind, alias: "q".to_owned(), columns }, None, None)?;
        self.level().query.from.push(item);
        self.qualified_column(&["q", "a"].map(ast::Ident::new))
    }
}
