//! Reading a table under row security: a subquery of the rows that the policies allow replaces the table in FROM. System
//! columns, the row type and samples come from the table inside that subquery.

use sql_catalog::catalog::{Descriptor, TableDescriptor};
use sql_catalog::ir::{
    ColumnRef, Expr, ExprKind, FromColumn, FromEntry, FromIndex, FromItem, FromKind, Query, Sample, Target,
    rewrite,
};
use sql_catalog::privilege::is_subject;
use sql_syntax::words::PolicyCommand;
use sql_types::Result;

use super::Binder;
use super::security::{all_of, both, reject_silence};

impl Binder<'_> {
    /// A table's row security subquery; `None`: all rows are visible. Its columns are those given.
    pub(super) fn row_security_query(
        &self,
        rows: &FromKind,
        columns: &[FromColumn],
    ) -> Result<Option<Query>> {
        let Some(Descriptor::Table(table)) = rows.table().map(|table| &**table) else { return Ok(None) };
        if self.as_written || self.is_unread || !is_subject(self.catalog, self.role, table) {
            return Ok(None);
        }
        reject_silence(self.catalog, self.session, self.role, table)?;
        let filter = all_of(self.visible(table, PolicyCommand::Select)?);
        Ok(Some(Query { secured: true, ..some_rows(rows.clone(), table, columns, filter) }))
    }

    /// Where a system column or the whole row is named under row security, makes it one more column of the subquery.
    pub(super) fn handed_out(&mut self, named: Expr) -> Expr {
        let ExprKind::Column(column @ ColumnRef { column: ..=0, .. }) = named.kind else { return named };
        let named = self.with_current_fields(named, column);
        let level = self.levels.iter_mut().rev().nth(usize::from(column.levels_up));
        let entry = level.and_then(|level| level.query.ranges.get_mut(column.range.0 as usize));
        let Some(FromEntry { kind: FromKind::Subquery { query, .. }, columns, .. }) = entry else {
            return named;
        };
        if query.secured_table().is_none() {
            return named;
        }
        let own = ColumnRef { levels_up: 0, range: FromIndex(0), column: column.column };
        let is_it = |target: &Target| matches!(target.expr.kind, ExprKind::Column(c) if c == own);
        let at = query.targets.iter().position(is_it).unwrap_or(query.targets.len());
        let number = at as i16 + 1;
        if at == query.targets.len() {
            query.targets.push(Target::of(Expr::new(ExprKind::Column(own), named.ty)));
            columns.push(FromColumn { name: String::new(), ty: named.ty, number });
        }
        Expr { kind: ExprKind::Column(ColumnRef { column: number, ..column }), ..named }
    }

    /// Locked rows must also satisfy the UPDATE policies.
    pub(super) fn keep_to_updatable(&mut self, query: &mut Query) -> Result<()> {
        if let Some(Descriptor::Table(table)) = query.secured_table().map(|table| &**table) {
            let updatable = all_of(self.visible(table, PolicyCommand::Update)?);
            let all = both(updatable, query.filter.take());
            query.filter = Some(all_of(super::distinct_conjuncts(&all, self.catalog)));
            return Ok(());
        }
        for lock in &query.locking {
            let FromKind::Subquery { query: inner, .. } = &mut query.ranges[lock.range.0 as usize].kind
            else {
                continue;
            };
            let around = self.role;
            if let Some(Descriptor::View(view)) = inner.view.as_deref() {
                self.role = view.acts_as(self.session.role);
            }
            let restricted = self.keep_to_updatable(inner);
            self.role = around;
            restricted?;
        }
        Ok(())
    }
}

/// Adds TABLESAMPLE to a table of a query. Policies see the rows that it has chosen.
pub(super) fn add_sample(query: &mut Query, mut sample: Sample) -> Result<()> {
    match &mut query.ranges[sample.range.0 as usize].kind {
        FromKind::Subquery { query: secured, .. } => {
            std::iter::once(&mut sample.size)
                .chain(&mut sample.seed)
                .try_for_each(|e| rewrite::sink(e, 1))?;
            secured.samples.push(Sample { range: FromIndex(0), ..sample });
        }
        _ => query.samples.push(sample),
    }
    Ok(())
}

/// The query of some rows of a table.
fn some_rows(kind: FromKind, table: &TableDescriptor, columns: &[FromColumn], filter: Expr) -> Query {
    let range = FromIndex(0);
    let target = |column: &FromColumn| {
        let own = ColumnRef { levels_up: 0, range, column: column.number };
        let expr = Expr::new(ExprKind::Column(own), column.ty);
        Target { expr, name: column.name.clone(), origin: Some((table.oid, column.number)), junk: false }
    };
    Query {
        ranges: vec![FromEntry { kind, alias: table.name.clone(), columns: columns.to_vec() }],
        from: vec![FromItem::Range(range)],
        filter: Some(filter),
        targets: columns.iter().map(target).collect(),
        ..Query::default()
    }
}
