//! What `lower` knows of a plan and DataFusion's operators do not carry. It goes by the names of columns, which are unique in a
//! statement.

use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_plan::joins::HashJoinExec;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;

#[derive(Default)]
pub(crate) struct PlanNotes {
    /// The item of FROM and the name of each column that is of no table.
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

    pub(super) fn label(&self, column: &str) -> Option<(String, String)> {
        self.labels.lock().get(column).cloned()
    }

    pub(crate) fn note_join(&self, a: &str, b: &str, rows: f64) {
        self.join_rows.lock().insert(pair(a, b), rows);
    }

    pub(super) fn rows_of(&self, join: &HashJoinExec) -> Option<f64> {
        join.on().iter().find_map(|(a, b)| {
            let [a, b] = [a, b].map(|key| collect_columns(key).into_iter().next());
            self.join_rows.lock().get(&pair(a?.name(), b?.name())).copied()
        })
    }
}
