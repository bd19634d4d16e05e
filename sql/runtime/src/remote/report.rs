//! Errors and notices on their way between nodes.

use cluster::proto::follower::{Report, report::Inner};
use sql_types::error::{Fields, Notice};
use sql_types::{Result, SqlError, SqlState};

const SEVERITIES: [&str; 6] = ["ERROR", "WARNING", "NOTICE", "INFO", "LOG", "DEBUG"];

const OF_NODE: [SqlState; 6] = [
    SqlState::CONNECTION_FAILURE,
    SqlState::SERIALIZATION_FAILURE,
    SqlState::INSUFFICIENT_RESOURCES,
    SqlState::ADMIN_SHUTDOWN,
    SqlState::SYSTEM_ERROR,
    SqlState::SNAPSHOT_TOO_OLD,
];

/// A failure of the other node or of the connection to it.
pub fn broken(why: impl ToString) -> SqlError {
    SqlError::new(SqlState::CONNECTION_FAILURE, why.to_string())
}

/// Whether an error is specific to the node that has met it: the query may still succeed on another.
pub fn is_of_node(error: &SqlError) -> bool {
    OF_NODE.iter().any(|state| state.class() == error.code().class())
}

/// An error or a notice.
pub fn encode_report(severity: &str, error: &SqlError) -> Report {
    let fields = error.fields().clone();
    Report {
        severity: severity.to_owned(),
        sqlstate: fields.code.code().to_owned(),
        message: fields.message,
        detail: fields.detail,
        hint: fields.hint,
        at: fields.at.map(|at| at as u64),
        inner: fields.inner.map(|(at, text)| Inner { at: at as u64, text }),
        context: fields.context,
        schema: fields.schema,
        table: fields.table,
        column: fields.column,
        data_type: fields.data_type,
        constraint: fields.constraint,
    }
}

pub fn decode_report(report: Report) -> Result<Notice> {
    let severity = SEVERITIES.into_iter().find(|known| *known == report.severity);
    let fields = Fields {
        code: SqlState::of_user(&report.sqlstate).ok_or_else(|| broken("not an SQLSTATE"))?,
        message: report.message,
        detail: report.detail,
        hint: report.hint,
        contended: None,
        at: report.at.map(|at| at as usize),
        inner: report.inner.map(|inner| (inner.at as usize, inner.text)),
        context: report.context,
        schema: report.schema,
        table: report.table,
        column: report.column,
        data_type: report.data_type,
        constraint: report.constraint,
    };
    Ok(Notice { severity: severity.ok_or_else(|| broken("an unknown severity"))?, error: fields.into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_keeps_its_fields() {
        let text = |text: &str| Some(text.to_owned());
        let error = SqlError::from(Fields {
            code: SqlState::CHECK_VIOLATION,
            message: "no".to_owned(),
            detail: text("detail"),
            hint: text(""),
            at: Some(0),
            inner: Some((3, "inner".to_owned())),
            context: text("context"),
            schema: text("schema"),
            table: text("table"),
            column: text("column"),
            data_type: text("type"),
            constraint: text("constraint"),
            contended: None,
        });
        let notice = decode_report(encode_report("WARNING", &error)).unwrap();
        assert_eq!((notice.severity, notice.error), ("WARNING", error));
    }
}
