//! Constructors for the nodes and queries that planning derives.

use sql_types::Oid;
use sql_types::types::{Datum, TypeRef};

use super::{
    ColumnRef, Cte, Expr, ExprKind, FromColumn, FromEntry, FromIndex, FromItem, FromKind, Query, Target,
};

const RECORD_EQ: Oid = Oid(2981);

impl Expr {
    /// A column of the expression's own query.
    pub fn column(range: FromIndex, column: i16, ty: TypeRef) -> Expr {
        Expr::new(ExprKind::Column(ColumnRef { levels_up: 0, range, column }), ty)
    }

    /// `IS [NOT] NULL` of a row as a whole, whatever its fields are.
    pub fn null_row_test(self, negated: bool) -> ExprKind {
        let right = Box::new(Expr::constant(Datum::Null, self.ty));
        ExprKind::Distinct { function: RECORD_EQ, left: Box::new(self), right, negated: !negated }
    }

    /// `CASE WHEN guard THEN self END`.
    pub fn only_if(self, guard: &Expr) -> Expr {
        let ty = self.ty;
        Expr::new(ExprKind::Case { operand: None, arms: vec![(guard.clone(), self)], otherwise: None }, ty)
    }
}

impl Target {
    /// An output column without a name.
    pub fn of(expr: Expr) -> Target {
        Target { expr, name: String::new(), origin: None, junk: false }
    }
}

impl FromEntry {
    /// A query as an item of FROM, with its visible columns.
    pub fn of_query(query: Query, lateral: bool) -> FromEntry {
        let visible = query.targets.iter().filter(|target| !target.junk);
        let column = |(target, number): (&Target, i16)| FromColumn {
            name: target.name.clone(),
            ty: target.expr.ty,
            number,
        };
        let columns = visible.zip(1..).map(column).collect();
        FromEntry {
            kind: FromKind::Subquery { query: Box::new(query), lateral },
            alias: String::new(),
            columns,
        }
    }

    /// Stands in for an item that has moved to another query, so that the others keep their numbers.
    pub fn vacant() -> FromEntry {
        FromEntry { kind: FromKind::Values(vec![]), alias: String::new(), columns: vec![] }
    }
}

impl FromItem {
    /// Appends the tables, subqueries and the like that it joins.
    pub fn add_ranges(&self, out: &mut Vec<FromIndex>) {
        match self {
            FromItem::Range(range) => out.push(*range),
            FromItem::Join { left, right, .. } => {
                left.add_ranges(out);
                right.add_ranges(out);
            }
        }
    }
}

impl Query {
    /// `SELECT * FROM entry`.
    pub fn all_of(entry: FromEntry) -> Query {
        let range = FromIndex(0);
        let targets = entry.columns.iter().map(|c| Target::of(Expr::column(range, c.number, c.ty))).collect();
        Query { ranges: vec![entry], from: vec![FromItem::Range(range)], targets, ..Query::default() }
    }

    /// Adds an item to FROM.
    pub fn join(&mut self, entry: FromEntry) -> FromIndex {
        let range = FromIndex(self.ranges.len() as u32);
        self.ranges.push(entry);
        self.from.push(FromItem::Range(range));
        range
    }

    /// A system column of a table in FROM. Under row security its subquery gets it as one more output.
    pub fn system_column(&mut self, range: FromIndex, mut column: i16, ty: TypeRef) -> Expr {
        let entry = &mut self.ranges[range.0 as usize];
        if let FromKind::Subquery { query: secured, .. } = &mut entry.kind {
            let inner = secured.system_column(FromIndex(0), column, ty);
            secured.targets.push(Target::of(inner));
            column = secured.targets.len() as i16;
            entry.columns.push(FromColumn { name: String::new(), ty, number: column });
        }
        Expr::new(ExprKind::Column(ColumnRef { levels_up: 0, range, column }), ty)
    }

    /// This query as the only item of FROM under `ctes`: what it reads one level up is theirs.
    pub fn under(self, ctes: Vec<Cte>) -> Query {
        Query { ctes, ..Query::all_of(FromEntry::of_query(self, false)) }
    }
}
