//! Subqueries in expressions.

use super::Binder;
use super::coerce::{place, vector_element};
use super::collation::output_type;
use super::group::split::over_subquery;
use super::row::{row_compare_op, row_fields};
use super::select::output_columns;
use super::stored::Naming;
use sql_catalog::ir::{
    ColumnRef, Expr, ExprKind, FromEntry, FromIndex, FromItem, FromKind, Offset, Query, Rewrite,
    RowCompareOp, Subquery, SubqueryId, SubqueryKind, Target, rewrite,
};
use sql_syntax::lexer::{end_of, offset_of};
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{self, Spanned};

impl Binder<'_> {
    /// The position of IN: the next word after the operand.
    fn word_after(&self, end: usize) -> Offset {
        let rest = self.text.get(end..)?;
        rest.find(|c: char| c != ')' && !c.is_whitespace()).map(|skipped| end + skipped)
    }

    fn expression_query(&mut self, tree: &ast::Query) -> Result<Query> {
        self.in_subquery(|binder| binder.query(tree))
    }

    pub(super) fn in_subquery(&mut self, bind: impl FnOnce(&mut Self) -> Result<Query>) -> Result<Query> {
        self.level().subquery_clause = Some(self.clause);
        let query = self.not_working_in("a subquery", bind);
        self.level().subquery_clause = None;
        query
    }

    /// Moves a user-defined operator into the subquery: `a op ANY (SELECT b)` is `true = ANY (SELECT a op b)`.
    fn compared_inside(&mut self, name: &str, left: &[Expr], query: &mut Query, at: Offset) -> Result<bool> {
        let ([left], Some(output), Naming::Current) = (left, query.targets.first(), &self.names) else {
            return Ok(false);
        };
        let ty = output.expr.ty;
        let Some(operator) = self.user_operator(name, &[left, &Expr::constant(Datum::Null, ty)], at)? else {
            return Ok(false);
        };
        let belongs_here = |e: &Expr| {
            matches!(
                e.kind,
                ExprKind::Aggregate(_)
                    | ExprKind::Window(_)
                    | ExprKind::Grouping(_)
                    | ExprKind::SetCall { .. }
            )
        };
        if rewrite::any(left, &belongs_here) || !left.properties(Some(self.catalog)).allows(Rewrite::Move) {
            return Ok(false);
        }
        let (mut left, inner) = (left.clone(), std::mem::take(query));
        rewrite::sink(&mut left, 1)?;
        self.push_level();
        over_subquery(&mut self.level().query, inner, "*SELECT*")?;
        let test = self.user_operator_call(name, operator, vec![left, Expr::column(FromIndex(0), 1, ty)], at);
        *query = self.pop_level();
        query.targets = vec![Target::of(test?)];
        Ok(true)
    }

    /// `left op ANY/ALL (query)`, IN and NOT IN.
    pub(super) fn quantified(
        &mut self,
        left: &ast::Expr,
        name: &str,
        query: &ast::Query,
        all: bool,
        negated: bool,
    ) -> Result<Expr> {
        let at = self.operator_place(left, name).or_else(|| self.word_after(end_of(left.span())?));
        let left: Vec<Expr> = match row_fields(left) {
            Some(fields) => fields.iter().map(|f| self.expr(f)).collect::<Result<_>>()?,
            None => vec![self.expr(left)?],
        };
        let mut query = self.expression_query(query)?;
        let outputs: Vec<usize> = (0..query.targets.len()).filter(|i| !query.targets[*i].junk).collect();
        if outputs.len() != left.len() {
            let message = if outputs.len() > left.len() {
                "subquery has too many columns"
            } else {
                "subquery has too few columns"
            };
            return Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), at));
        }
        self.finish_unknown_targets(&mut query);
        let (left, outputs, name) = match self.compared_inside(name, &left, &mut query, at)? {
            true => (vec![Expr::constant(Datum::Bool(true), TypeRef::of(Oid::BOOL))], vec![0], "="),
            false => (left, outputs, name),
        };
        let (mut operands, mut functions) = (Vec::new(), Vec::new());
        for (left, output) in left.into_iter().zip(outputs) {
            let target = query.targets[output].expr.clone();
            let (function, left, right) = self.comparison(name, left, target, at)?;
            self.retype_target(&mut query, output, right);
            operands.push(left);
            functions.push(function);
        }
        let start = operands.first().and_then(|l| l.at);
        let op = match row_compare_op(name) {
            Some(op) => op,
            None if operands.len() == 1 => RowCompareOp::Eq,
            None => return Err(not_for_rows(name, at)),
        };
        let kind = SubqueryKind::Quantified { all, left: operands, op, functions, negated };
        let subquery = Box::new(Subquery { id: SubqueryId::next(), kind, query });
        Ok(Expr::new(ExprKind::Subquery(subquery), TypeRef::of(Oid::BOOL)).with_at(start))
    }

    pub(super) fn exists(&mut self, query: &ast::Query, negated: bool) -> Result<Expr> {
        let at = offset_of(query.span());
        let mut query = self.expression_query(query)?;
        self.finish_unknown_targets(&mut query);
        let subquery = Box::new(Subquery { id: SubqueryId::next(), kind: SubqueryKind::Exists, query });
        let exists = Expr::new(ExprKind::Subquery(subquery), TypeRef::of(Oid::BOOL)).with_at(at);
        if !negated {
            return Ok(exists);
        }
        Ok(Expr::new(ExprKind::Not(Box::new(exists)), TypeRef::of(Oid::BOOL)).with_at(at))
    }

    pub(super) fn scalar_subquery(&mut self, tree: &ast::Query) -> Result<Expr> {
        let at = offset_of(tree.span()).map(|at| self.opening(at));
        let mut query = self.expression_query(tree)?;
        self.finish_unknown_targets(&mut query);
        let mut outputs = query.targets.iter().filter(|t| !t.junk);
        let (Some(only), None) = (outputs.next(), outputs.next()) else {
            let message = "subquery must return only one column";
            return Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), at));
        };
        let ty = output_type(&only.expr);
        let subquery = Box::new(Subquery { id: SubqueryId::next(), kind: SubqueryKind::Scalar, query });
        Ok(Expr::new(ExprKind::Subquery(subquery), ty).with_at(at))
    }

    pub(super) fn array_subquery(&mut self, tree: &ast::Query, at: Offset) -> Result<Expr> {
        let mut query = self.expression_query(tree)?;
        self.finish_unknown_targets(&mut query);
        let mut outputs = query.targets.iter().filter(|t| !t.junk);
        let (Some(only), None) = (outputs.next(), outputs.next()) else {
            let message = "subquery must return only one column";
            return Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), at));
        };
        let TypeRef { oid, collation, .. } = output_type(&only.expr);
        let is_array = self.element_of(oid).is_some() && vector_element(oid).is_none();
        // Arrays become a further dimension, unless they have a domain. Then each is one element.
        let domain =
            is_array.then(|| self.domain_of_output(&query)).flatten().filter(|_| self.has_domain_arrays());
        let array =
            if is_array && domain.is_none() { Some(oid) } else { self.array_of(domain.unwrap_or(oid)) };
        let Some(array) = array else {
            let message = format!("could not find array type for data type {}", self.type_label(oid));
            return Err(place(SqlError::new(SqlState::UNDEFINED_OBJECT, message), at));
        };
        let subquery = Box::new(Subquery { id: SubqueryId::next(), kind: SubqueryKind::Array, query });
        let ty =
            if domain.is_some() { self.ty(array) } else { self.under_collation(self.ty(array), collation) };
        Ok(Expr::new(ExprKind::Subquery(subquery), ty).with_at(at))
    }

    /// The right side of `(a, b) op (SELECT …)`.
    pub(super) fn compared_row(&mut self, width: usize, tree: &ast::Query) -> Result<Vec<Expr>> {
        let fields = self.row_of_query(tree)?;
        if fields.len() == width {
            return Ok(fields);
        }
        let message = match fields.len() > width {
            true => "subquery has too many columns",
            false => "subquery has too few columns",
        };
        Err(place(SqlError::new(SqlState::SYNTAX_ERROR, message), fields.first().and_then(|f| f.at)))
    }

    /// The columns of a query that gives at most one row, as fields of that row: they are computed
    /// together, and are null without a row.
    pub(super) fn row_of_query(&mut self, tree: &ast::Query) -> Result<Vec<Expr>> {
        let at = offset_of(tree.span()).map(|at| self.opening(at));
        // The query is in FROM of one that makes a row of its columns.
        let mut inner = self.in_subquery(|binder| {
            binder.push_level();
            let inner = binder.query(tree);
            binder.pop_level();
            inner
        })?;
        self.finish_unknown_targets(&mut inner);
        let columns = output_columns(&inner);
        let range = FromIndex(0);
        let field = |c: &sql_catalog::ir::FromColumn| {
            Expr::new(ExprKind::Column(ColumnRef { levels_up: 0, range, column: c.number }), c.ty)
        };
        let record = TypeRef::of(Oid::RECORD);
        let row = Expr::new(ExprKind::Row(columns.iter().map(field).collect()), record);
        let types: Vec<TypeRef> = columns.iter().map(|c| c.ty).collect();
        let kind = FromKind::Subquery { query: Box::new(inner), lateral: false };
        let query = Query {
            targets: vec![Target { expr: row, name: "row".into(), origin: None, junk: false }],
            ranges: vec![FromEntry { kind, alias: String::new(), columns }],
            from: vec![FromItem::Range(range)],
            ..Query::default()
        };
        let subquery = Subquery { id: SubqueryId::next(), kind: SubqueryKind::Scalar, query };
        let row = Expr::new(ExprKind::Subquery(Box::new(subquery)), record).with_at(at);
        // `SET (…) = (SELECT …)` may have hundreds of columns. No query around it copies them again, so they count less.
        let copies = if self.levels.len() > 1 { types.len() } else { types.len() / 16 };
        self.budget.add_copies(&row, copies)?;
        let fields = (1..).zip(types).map(|(field, ty)| {
            Expr::new(ExprKind::Field { arg: Box::new(row.clone()), field }, ty).with_at(at)
        });
        Ok(fields.collect())
    }
}

fn not_for_rows(operator: &str, at: Offset) -> SqlError {
    let message = format!("could not determine interpretation of row comparison operator {operator}");
    place(
        SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
            .with_hint("Row comparison operators must be associated with btree operator families."),
        at,
    )
}
