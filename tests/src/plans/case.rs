//! A generated statement, as it is sent.
//!
//! In the generated text, `$(value)` is a number or a quoted string that becomes a literal or a parameter. After `;;` may
//! follow a query that shows what the statement has changed; its reads are not counted.

use std::fmt;

#[derive(Clone, Copy)]
pub(super) enum Values {
    Literals,
    Parameters,
}

#[derive(Clone)]
pub(super) struct Case {
    pub(super) sql: String,
    /// `None`: the statement has literals and goes by the simple protocol.
    pub(super) parameters: Option<Vec<String>>,
    pub(super) check: Option<String>,
}

impl Case {
    pub(super) fn new(text: &str, values: Values) -> Case {
        let (text, check) = text.split_once(";;").map_or((text, None), |(text, check)| (text, Some(check)));
        let mut parts = text.split("$(");
        let mut sql = parts.next().unwrap_or_default().to_owned();
        let mut parameters = matches!(values, Values::Parameters).then(Vec::new);
        for part in parts {
            let (value, rest) = part.split_once(')').expect("the grammar closes each value");
            match &mut parameters {
                None => sql.push_str(value),
                Some(parameters) => {
                    parameters.push(value.trim_matches('\'').to_owned());
                    sql.push_str(&format!("${}", parameters.len()));
                }
            }
            sql.push_str(rest);
        }
        Case { sql, parameters, check: check.map(str::to_owned) }
    }

    /// Whether the statement has an ORDER BY outside all parentheses.
    pub(super) fn is_ordered(&self) -> bool {
        self.sql.match_indices("ORDER BY").any(|(at, _)| {
            let before = &self.sql[..at];
            before.matches('(').count() == before.matches(')').count()
        })
    }
}

impl fmt::Display for Case {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.parameters {
            Some(parameters) => write!(out, "{} -- {parameters:?}", self.sql),
            None => write!(out, "{}", self.sql),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_become_literals_or_parameters() {
        let text = "SELECT f($(1), $('a')::text);;TABLE t";
        assert_eq!(Case::new(text, Values::Literals).to_string(), "SELECT f(1, 'a'::text)");
        let prepared = Case::new(text, Values::Parameters);
        assert_eq!(prepared.to_string(), r#"SELECT f($1, $2::text) -- ["1", "a"]"#);
        assert_eq!(prepared.check.as_deref(), Some("TABLE t"));
    }

    #[test]
    fn only_the_outermost_order_counts() {
        assert!(Case::new("SELECT f(a) FROM t ORDER BY 1", Values::Literals).is_ordered());
        assert!(!Case::new("SELECT * FROM (TABLE t ORDER BY 1) s", Values::Literals).is_ordered());
    }
}
