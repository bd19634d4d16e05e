//! Runs the steps of FOLLOW (`plan::explain::follow`) up to the first that leaves no followed row.

use sql_plan::plan::explain::{FollowStep, MAX_FOLLOWED};
use sql_runtime::access::{ExecContext, RowSink};
use sql_types::Result;
use sql_types::types::Datum;

use super::document::{Section, Value};

#[derive(Default)]
struct Followed(u64);

impl RowSink for Followed {
    fn row(&mut self, row: &[Datum]) -> Result<()> {
        self.0 += u64::from(matches!(row.first(), Some(Datum::Bool(true))));
        Ok(())
    }

    fn is_full(&self) -> bool {
        false
    }
}

pub(super) async fn section(
    steps: &[FollowStep],
    params: &[Datum],
    cx: &mut ExecContext<'_>,
) -> Result<Section> {
    let mut section = Section::new("Follow");
    for step in steps {
        let mut rows = None;
        if let Some(probe) = &step.probe {
            cx.runner.run_plan(probe, params.to_vec(), cx, rows.insert(Followed::default())).await?;
        }
        let rows = rows.map(|Followed(rows)| rows.min(MAX_FOLLOWED));
        add(&mut section, step, rows);
        if rows == Some(0) {
            break;
        }
    }
    Ok(section)
}

fn add(section: &mut Section, FollowStep { kind, aliases, condition, .. }: &FollowStep, rows: Option<u64>) {
    let mut line = format!("Follow: {kind}");
    if !aliases.is_empty() {
        line += &format!(" {} {}", if *kind == "Scan" { "on" } else { "with" }, aliases.join(", "));
    }
    line.extend(condition.iter().flat_map(|condition| [" ", condition]));
    line += &match rows {
        None => ": not followed".to_owned(),
        Some(0) if *kind == "Scan" => ": no such row".to_owned(),
        Some(0) => ": dropped here".to_owned(),
        Some(MAX_FOLLOWED) => format!(": rows={MAX_FOLLOWED} or more"),
        Some(rows) => format!(": rows={rows}"),
    };
    section.lines.push(line);
    section.push(vec![
        ("Step", Value::text(kind)),
        ("Aliases", Value::texts(aliases)),
        ("Condition", Value::optional(condition.as_deref())),
        ("Rows", rows.map_or(Value::Null, Value::count)),
    ]);
}
