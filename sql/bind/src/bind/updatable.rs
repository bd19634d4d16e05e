//! Which views are automatically updatable: those that are no more than some rows of one table or view, with its columns
//! and what is computed from them.

use sql_catalog::catalog::Descriptor;
use sql_catalog::ir::{
    ColumnRef, Distinct, Expr, ExprKind, FromIndex, FromItem, FromKind, Query, SubqueryId, rewrite,
};
use sql_types::{Result, SqlError, SqlState};
use std::collections::BTreeSet;
use std::sync::Arc;

pub(super) const TARGET: FromIndex = FromIndex(0);

const NOT_ONE_RELATION: &str = "Views that do not select from a single table or view";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Command {
    Insert,
    Update,
    Delete,
    Merge,
}

/// Why a view is not automatically updatable.
#[derive(Clone, Copy, Debug)]
pub struct NotUpdatable(pub(super) &'static str);

impl NotUpdatable {
    pub fn sentence(self) -> String {
        format!("{} are not automatically updatable.", self.0)
    }

    pub(super) fn error(self, view: &str, command: Command) -> SqlError {
        let (message, doing, event) = match command {
            Command::Insert => ("cannot insert into view", "inserting into the view", "INSERT"),
            Command::Update => ("cannot update view", "updating the view", "UPDATE"),
            Command::Delete => ("cannot delete from view", "deleting from the view", "DELETE"),
            Command::Merge => ("cannot merge into view", "merging into the view", "MERGE"),
        };
        let hint = match command {
            Command::Merge => format!("To enable {doing}, provide an INSTEAD OF trigger for each action."),
            _ => format!(
                "To enable {doing}, provide an INSTEAD OF {event} trigger or an unconditional ON {event} DO INSTEAD rule."
            ),
        };
        SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("{message} \"{view}\""))
            .with_detail(self.sentence())
            .with_hint(hint)
    }
}

/// How an updatable view maps to its base relation, which is range 0 of its expressions.
pub struct Layer {
    pub base: Arc<Descriptor>,
    /// The partitions or children of the base are included.
    pub(super) is_partition_tree: bool,
    pub(super) columns: Vec<Expr>,
    pub(super) filter: Option<Expr>,
    /// The columns of the base that the definition reads.
    pub(super) read: BTreeSet<i16>,
}

impl Layer {
    /// Takes the query of a view apart.
    pub fn of(mut query: Query) -> Result<std::result::Result<Layer, NotUpdatable>> {
        if let Some(why) = unfit(&query) {
            return Ok(Err(why));
        }
        let mut rows = query.ranges[0].kind.clone();
        // The policies of the modifying command apply, not those of SELECT.
        if let FromKind::Subquery { query: secured, .. } = &rows
            && secured.secured_table().is_some()
        {
            let columns: Vec<Expr> = secured.targets.iter().map(|target| target.expr.clone()).collect();
            if let Some(why) = unfit(secured) {
                return Ok(Err(why));
            }
            query.ranges[0].kind = secured.ranges[0].kind.clone();
            rewrite::query(&mut query, 0, &mut |e, depth| substitute(e, depth, TARGET, &columns))?;
            rows = query.ranges[0].kind.clone();
        }
        let base = match &rows {
            FromKind::Subquery { query, .. } => query.view.clone(),
            other => other.table().cloned(),
        };
        let is_read_only =
            |base: &Arc<Descriptor>| matches!(&**base, Descriptor::Table(t) if !t.is_base_table());
        let Some(base) = base.filter(|base| !is_read_only(base)) else {
            return Ok(Err(NotUpdatable(NOT_ONE_RELATION)));
        };
        let mut read = BTreeSet::new();
        rewrite::query(&mut query, 0, &mut |e, depth| {
            read.extend(target_column(e, depth));
            Ok(())
        })?;
        let columns = query.targets.into_iter().filter(|target| !target.junk).map(|target| target.expr);
        let is_partition_tree = matches!(rows, FromKind::PartitionTree(_));
        Ok(Ok(Layer { base, is_partition_tree, columns: columns.collect(), filter: query.filter, read }))
    }

    /// The base column of a view column, or the reason why it has none.
    pub fn beneath(&self, column: i16) -> std::result::Result<i16, &'static str> {
        let expr = usize::try_from(column - 1).ok().and_then(|at| self.columns.get(at));
        match expr.and_then(|expr| target_column(expr, 0)) {
            None => Err("View columns that are not columns of their base relation are not updatable."),
            Some(..0) => Err("View columns that refer to system columns are not updatable."),
            Some(0) => Err("View columns that return whole-row references are not updatable."),
            Some(number) => Ok(number),
        }
    }

    /// The view's columns that are columns of the base, each with its number there.
    pub fn updatable_columns(&self) -> impl Iterator<Item = (i16, i16)> {
        let numbers = (1..).zip(&self.columns);
        numbers.filter_map(|(number, _)| Some((number, self.beneath(number).ok()?)))
    }

    /// Why nothing can be inserted or updated, though rows can be deleted.
    pub fn unwritable(&self) -> Option<NotUpdatable> {
        self.updatable_columns()
            .next()
            .is_none()
            .then_some(NotUpdatable("Views that have no updatable columns"))
    }
}

/// The column of range 0 that an expression is, seen from `depth` queries further in.
pub(super) fn target_column(e: &Expr, depth: u16) -> Option<i16> {
    match &e.kind {
        ExprKind::Column(c) if c.levels_up == depth && c.range == TARGET => Some(c.column),
        _ => None,
    }
}

/// Where `e` is a column or the whole row of `range`, puts what that stands for in its place. `columns` are over range 0,
/// and come to be over `range`.
pub(super) fn substitute(e: &mut Expr, depth: u16, range: FromIndex, columns: &[Expr]) -> Result<()> {
    let ExprKind::Column(ColumnRef { levels_up, range: of, column }) = e.kind else { return Ok(()) };
    if (levels_up, of) != (depth, range) {
        return Ok(());
    }
    let mut new = match usize::try_from(column - 1) {
        Ok(at) => columns.get(at).cloned().ok_or_else(|| SqlError::internal("column of a view"))?,
        Err(_) if column == 0 => Expr::new(ExprKind::Row(columns.to_vec()), e.ty),
        Err(_) => return Ok(()),
    };
    rewrite::expr(&mut new, 0, &mut |part, at| {
        match &mut part.kind {
            ExprKind::Column(own) if own.levels_up == at => own.range = range,
            // Copies may be over different rows: they are not one value.
            ExprKind::Subquery(subquery) => subquery.id = SubqueryId::next(),
            _ => {}
        }
        Ok(())
    })?;
    rewrite::sink(&mut new, depth)?;
    *e = new.with_at(e.at);
    Ok(())
}

fn unfit(query: &Query) -> Option<NotUpdatable> {
    let gives_set = |e: &Expr| matches!(e.kind, ExprKind::SetCall { .. });
    let reasons = [
        (!matches!(query.distinct, Distinct::No), "Views containing DISTINCT"),
        (!query.group_by.is_empty() || query.grouping_sets.is_some(), "Views containing GROUP BY"),
        (query.having.is_some(), "Views containing HAVING"),
        (query.set_op.is_some(), "Views containing UNION, INTERSECT, or EXCEPT"),
        (!query.ctes.is_empty(), "Views containing WITH"),
        (query.limit.is_some() || query.offset.is_some(), "Views containing LIMIT or OFFSET"),
        (query.aggregated, "Views that return aggregate functions"),
        (!query.windows.is_empty(), "Views that return window functions"),
        (
            query.targets.iter().any(|target| rewrite::any(&target.expr, &gives_set)),
            "Views that return set-returning functions",
        ),
        (!matches!(query.from[..], [FromItem::Range(TARGET)]), NOT_ONE_RELATION),
        (!query.samples.is_empty(), "Views containing TABLESAMPLE"),
    ];
    reasons.into_iter().find(|(applies, _)| *applies).map(|(_, why)| NotUpdatable(why))
}
