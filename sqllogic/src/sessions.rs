//! Scripts of several sessions: who waits for whom, and what each receives.
//!
//! ```text
//! ## a lost update is rejected
//! setup> CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 10)
//! a> BEGIN ISOLATION LEVEL REPEATABLE READ
//! BEGIN
//! …
//! b> UPDATE t SET v = 12 WHERE id = 1
//! waits
//! a> COMMIT
//! COMMIT
//! b: ERROR 40001: could not serialize access due to concurrent update
//! ```
//!
//! - `##` begins a scene, with a schema and sessions of its own. `#` comments.
//! - `name> SQL` sends a statement on the session of that name. The lines below are everything that
//!   happens until nobody moves any more: rows, command tag or error; `waits` for a statement that is
//!   blocked; `name:` in front of what a session returns that was blocked before.
//! - `name+> SQL` continues only when the statement has finished: for waits that end by themselves.
//! - Lines with `~` are what PhantomDB returns in place of the others: each such place has its reason in
//!   a comment and in `docs/using/isolation.md`.
//!
//! Nothing here is timed: the server is polled for blocked sessions (`pg_blocking_pids`). [`script`] reads and writes the
//! files, [`client`] holds the sessions, [`result`] formats responses as lines.

pub mod client;
pub mod result;
pub mod script;

use std::fs;
use std::path::Path;

use launcher::wire::Target;

use crate::runner::{Protocol, is_phantomdb};
use crate::suite::{Mode, fresh_schema, schema_name};
use client::Scene;
use script::{Line, Step};

/// The file extension of such scripts.
pub const EXTENSION: &str = "sessions";

/// Runs one file; the text says what differed and where.
pub fn run(target: &Target, protocol: Protocol, mode: Mode, path: &Path) -> Result<(), String> {
    let text = fs::read_to_string(path).map_err(|error| error.to_string())?;
    let ours = is_phantomdb(target).map_err(|error| error.to_string())?;
    let schema = schema_name(path);
    let mut lines = script::parse(&text)?;
    let mut scene: Option<Scene> = None;
    let mut wrong = Vec::new();
    for line in &mut lines {
        match line {
            Line::Text(_) => {}
            Line::Scene(title) => {
                end(scene.take(), &mut wrong);
                fresh_schema(target, &schema).map_err(|error| format!("making schema {schema}: {error}"))?;
                scene = Some(Scene::new(target, protocol, &schema, title));
            }
            Line::Step(step) => {
                let scene = scene.as_mut().ok_or("a step before the first scene (##)")?;
                let got = scene.step(&step.session, &step.sql, step.until_finished);
                // An earlier difference is often the cause.
                let got = got.map_err(|error| [&wrong[..], &[error]].concat().join("\n"))?;
                if mode == Mode::Override {
                    step.learn(got, ours);
                } else if step.expected(ours) != got {
                    wrong.push(difference(scene.title(), step, ours, &got));
                }
            }
        }
    }
    end(scene, &mut wrong);
    if mode == Mode::Override {
        fs::write(path, script::print(&lines)).map_err(|error| error.to_string())?;
    }
    if wrong.is_empty() { Ok(()) } else { Err(wrong.join("\n")) }
}

fn end(scene: Option<Scene>, wrong: &mut Vec<String>) {
    if let Some(scene) = scene
        && let Err(waiting) = scene.end()
    {
        wrong.push(waiting);
    }
}

fn difference(title: &str, step: &Step, ours: bool, got: &[String]) -> String {
    let indented = |lines: &[String]| lines.iter().map(|line| format!("      {line}\n")).collect::<String>();
    format!(
        "  {title}, line {}: {}> {}\n    expected\n{}    got\n{}",
        step.line,
        step.session,
        step.sql,
        indented(&step.expected(ours)),
        indented(got)
    )
}
