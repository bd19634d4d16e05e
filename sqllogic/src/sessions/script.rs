//! The text format of a script.

use std::fmt::Write;

/// One part of a file, in its order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Line {
    /// A comment or an empty line.
    Text(String),
    /// `## title`
    Scene(String),
    Step(Step),
}

/// A statement of one session, and everything that happened then.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Step {
    /// Line number in the file, from 1.
    pub line: usize,
    pub session: String,
    pub until_finished: bool,
    pub sql: String,
    /// What PostgreSQL returns.
    pub result: Vec<String>,
    /// What PhantomDB returns in its place; empty: the same.
    pub ours: Vec<String>,
}

impl Step {
    /// The result that a server has to give.
    pub fn expected(&self, ours: bool) -> Vec<String> {
        if ours && !self.ours.is_empty() { self.ours.clone() } else { self.result.clone() }
    }

    /// Records a server's result. PostgreSQL is the reference; a differing result of PhantomDB is stored separately.
    pub fn learn(&mut self, got: Vec<String>, ours: bool) {
        match ours {
            false => self.result = got,
            true if got == self.result => self.ours.clear(),
            true => self.ours = got,
        }
    }
}

/// Reads a file.
pub fn parse(text: &str) -> Result<Vec<Line>, String> {
    let mut lines: Vec<Line> = Vec::new();
    for (at, line) in text.lines().enumerate() {
        if let Some(title) = line.strip_prefix("## ") {
            lines.push(Line::Scene(title.to_owned()));
        } else if line.is_empty() || line.starts_with('#') {
            lines.push(Line::Text(line.to_owned()));
        } else if let Some(step) = step(line, at + 1) {
            lines.push(Line::Step(step));
        } else if let Some(Line::Step(step)) = lines.last_mut() {
            match line.strip_prefix('~') {
                Some(ours) => step.ours.push(ours.strip_prefix(' ').unwrap_or(ours).to_owned()),
                None => step.result.push(line.to_owned()),
            }
        } else {
            return Err(format!("line {}: neither a step nor a result", at + 1));
        }
    }
    Ok(lines)
}

/// `name> SQL` or `name+> SQL`.
fn step(line: &str, number: usize) -> Option<Step> {
    let (head, sql) = line.split_once("> ")?;
    let (session, until_finished) = match head.strip_suffix('+') {
        Some(session) => (session, true),
        None => (head, false),
    };
    let is_name =
        !session.is_empty() && session.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit());
    is_name.then(|| Step {
        line: number,
        session: session.to_owned(),
        until_finished,
        sql: sql.to_owned(),
        ..Step::default()
    })
}

/// Writes a file.
pub fn print(lines: &[Line]) -> String {
    let mut out = String::new();
    for line in lines {
        // Writing to a string cannot fail.
        let _ = match line {
            Line::Text(text) => writeln!(out, "{text}"),
            Line::Scene(title) => writeln!(out, "## {title}"),
            Line::Step(step) => {
                let wait = if step.until_finished { "+" } else { "" };
                let _ = writeln!(out, "{}{wait}> {}", step.session, step.sql);
                step.result.iter().for_each(|line| out.push_str(&format!("{line}\n")));
                step.ours.iter().for_each(|line| out.push_str(&format!("~ {line}\n")));
                Ok(())
            }
        };
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "# about\n\n## one\na> SELECT 1 > 0\nt\nSELECT 1\n~ f\nb+> COMMIT\nCOMMIT\na: x > y\n";

    #[test]
    fn a_file_comes_out_as_it_went_in() {
        let lines = parse(TEXT).unwrap();
        assert_eq!(print(&lines), TEXT);
        let Line::Step(step) = &lines[3] else { panic!("a step") };
        assert_eq!((step.expected(false).len(), step.expected(true)), (2, vec!["f".to_owned()]));
        let Line::Step(step) = &lines[4] else { panic!("a step") };
        assert!(step.until_finished && step.result[1] == "a: x > y");
    }

    #[test]
    fn the_reference_writes_results_and_we_write_differences() {
        let mut step = Step::default();
        step.learn(vec!["x".to_owned()], false);
        step.learn(vec!["y".to_owned()], true);
        assert_eq!((step.expected(false), step.expected(true)), (vec!["x".to_owned()], vec!["y".to_owned()]));
        step.learn(vec!["x".to_owned()], true);
        assert!(step.ours.is_empty());
    }
}
