//! What `lower` knows of a plan and DataFusion's operators do not carry. It goes by the names of columns, which are unique in a
//! statement.

use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_plan::joins::HashJoinExec;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sql_catalog::ir::ExprKind;
use sql_types::registry::Registry;

/// The label of a subquery's value.
pub(crate) const SUBPLAN: &str = "(SubPlan)";

#[derive(Default)]
pub(crate) struct PlanNotes {
    /// The name of each column that is of no table, after its item of FROM, which may be empty.
    labels: Mutex<FxHashMap<String, (String, String)>>,
    /// The estimates that chose the order of the joins, by two columns that a join compares, in ascending order.
    join_rows: Mutex<FxHashMap<[String; 2], f64>>,
}

fn pair(a: &str, b: &str) -> [String; 2] {
    [a.min(b), a.max(b)].map(str::to_owned)
}

impl PlanNotes {
    pub(crate) fn note_label(&self, column: &str, item: &str, name: &str) {
        self.labels.lock().insert(column.to_owned(), (item.to_owned(), name.to_owned()));
    }

    /// Labels a column that holds the value of an expression: a subquery, or a call that has an operator of its own.
    pub(crate) fn note_value(&self, column: &str, value: &ExprKind) {
        let label = match value {
            ExprKind::Subquery(_) => SUBPLAN.to_owned(),
            ExprKind::Call { function, .. } | ExprKind::SetCall { function, .. }
                if let Some(row) = Registry::get().proc(*function) =>
            {
                format!("{}(...)", row.name)
            }
            _ => "?column?".to_owned(),
        };
        self.note_label(column, "", &label);
    }

    pub(super) fn label(&self, column: &str) -> Option<(String, String)> {
        self.labels.lock().get(column).cloned()
    }

    pub(crate) fn note_join(&self, a: &str, b: &str, rows: f64) {
        self.join_rows.lock().insert(pair(a, b), rows);
    }

    pub(crate) fn rows_of(&self, join: &HashJoinExec) -> Option<f64> {
        join.on().iter().find_map(|(a, b)| {
            let [a, b] = [a, b].map(|key| collect_columns(key).into_iter().next());
            self.join_rows.lock().get(&pair(a?.name(), b?.name())).copied()
        })
    }
}
