//! Finds the columns that an UPDATE or DELETE can leave unfetched where they are stored out of line.

use sql_catalog::catalog::{CatalogSnapshot, ColumnMap};
use sql_catalog::ir::{CheckedRow, Expr, ModifyKind};

use super::by_query::{TARGET, columns_of};
use super::{ModifyPlan, RowCompiler};

/// Takes the columns that an expression reads of the target out of `unread`.
pub(super) fn remove_read(unread: &mut Vec<usize>, expr: &Expr) {
    if unread.is_empty() {
        return;
    }
    for (read, _) in columns_of(expr).into_iter().filter(|(read, _)| read.range == TARGET) {
        // The whole row has the number 0.
        unread.retain(|at| read.column > 0 && *at + 1 != read.column as usize);
    }
}

impl RowCompiler<'_> {
    /// Returns those of `columns` that no expression of the statement reads. `filter` is the part of WHERE with side effects.
    pub(super) fn unread_by_statement(&self, columns: &[usize], filter: Option<&Expr>) -> Vec<usize> {
        let modify = self.modify;
        let set = match &modify.kind {
            ModifyKind::Update { set } => &set[..],
            ModifyKind::Delete => &[],
            ModifyKind::Insert { .. } | ModifyKind::Merge(_) => return vec![],
        };
        // The error of a view's check option shows the whole row. A subquery of RETURNING is given all of it.
        if modify.row_checks.iter().any(|check| check.row == CheckedRow::Written)
            || !modify.returning.iter().all(|target| super::is_scalar(&target.expr))
        {
            return vec![];
        }
        let mut unread = columns.to_vec();
        let exprs = set.iter().map(|(_, value)| value).chain(&modify.query.filter).chain(filter);
        let exprs = exprs.chain(modify.returning.iter().map(|target| &target.expr));
        let exprs = exprs.chain(modify.row_checks.iter().map(|check| &check.condition));
        exprs.for_each(|expr| remove_read(&mut unread, expr));
        unread
    }
}

impl ModifyPlan {
    /// Takes out of `unread` what the table's triggers, generated columns, keys and indexes need.
    pub(super) fn with_reads_of_table(mut self, catalog: &CatalogSnapshot) -> ModifyPlan {
        if !self.unread.is_empty() {
            let read = self.read_by_table(catalog);
            self.unread.retain(|column| read.as_ref().is_some_and(|read| !read.contains(column)));
        }
        self
    }

    /// `None`: any column may be read.
    fn read_by_table(&self, catalog: &CatalogSnapshot) -> Option<Vec<usize>> {
        if !self.triggers.is_empty() || !self.calling_checks.is_empty() {
            return None;
        }
        let (table, mut read) = (&self.codec.table, self.generated_from.concat());
        read.extend(self.references.iter().flat_map(|key| &key.child_columns));
        read.extend(self.referenced_by.iter().flat_map(|key| &key.parent_columns));
        for index in &self.codec.indexes {
            match &index.inverted {
                _ if index.exclusion.is_some() => return None,
                Some(inverted) => read.extend(&inverted.reads),
                None => read.extend(index.columns_read()?),
            }
        }
        for above in catalog.partitioned_above(table) {
            let columns = ColumnMap::between(above, table).ok()?;
            for part in &above.partitioned.as_ref()?.columns {
                // An expression has the number 0.
                read.push(columns.position(usize::try_from(part.column - 1).ok()?)?);
            }
        }
        Some(read)
    }
}
