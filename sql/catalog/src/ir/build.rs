//! Constructors for the nodes and queries that planning derives.

use super::{
    ColumnRef, Cte, Expr, ExprKind, FromColumn, FromEntry, FromIndex, FromItem, FromKind, Query, Target,
};
use crate::types::TypeRef;

impl Expr {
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

impl Query {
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
        let range = FromIndex(0);
        let visible = self.targets.iter().filter(|t| !t.junk).enumerate();
        let columns: Vec<FromColumn> = visible
            .map(|(i, t)| FromColumn { name: t.name.clone(), ty: t.expr.ty, number: i as i16 + 1 })
            .collect();
        let target = |c: &FromColumn| {
            let column = ColumnRef { levels_up: 0, range, column: c.number };
            Target::of(Expr::new(ExprKind::Column(column), c.ty))
        };
        let targets = columns.iter().map(target).collect();
        let kind = FromKind::Subquery { query: Box::new(self), lateral: false };
        Query {
            ctes,
            ranges: vec![FromEntry { kind, alias: String::new(), columns }],
            from: vec![FromItem::Range(range)],
            targets,
            ..Query::default()
        }
    }
}
