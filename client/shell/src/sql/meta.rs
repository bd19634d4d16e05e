//! Backslash commands.

use super::edit::{edit_file, edit_text};
use super::execute::CopyFile;
use super::session::{Flow, Session, Stop};
use super::source::Source;
use super::split::Splitter;
use super::watch::Watch;
use crate::Exit;
use crate::import::about;
use crate::print::say;
use postgres_protocol::escape::escape_literal;
use std::fs::File;
use std::io::{self, BufWriter};
use std::mem::take;
use std::path::{Path, PathBuf};
use transfer::{Cause, Error, Result};

const MAX_INCLUDE_DEPTH: usize = 32;

pub(super) const HELP: &str = r"\d [PATTERN]                   list relations, or describe those that match; \d+ shows more
\dt \dv \dm \di \ds [PATTERN]  list tables, views, materialized views, indexes, sequences
\df \dn \du \dx \l [PATTERN]   list functions, schemas, roles, extensions, databases
\dp \dT [PATTERN]              list privileges and policies, types
\sf FUNCTION                   show a function's definition; \sf+ numbers its lines
\c [DATABASE [ROLE]]           connect again; \conninfo shows the connection
\i FILE                        run a script; \ir looks beside the current one
\copy ...                      COPY from or to a file on this machine
\x [on|off]                    show each value on a line of its own
\timing [on|off]               show the time of each statement
\set ON_ERROR_STOP [on|off]    end a script at its first error
\g \p \r                       run, print or discard the unfinished statement
\e [FILE]                      edit the unfinished or last statement, or a file, and run it
\watch [SECONDS] [c=TIMES]     repeat the unfinished or last statement
\pset pager [on|off]           show long results in a pager
\echo TEXT                     print a line
\encoding NAME                 set the client encoding
\q                             quit";

/// Some commands go on to read statements or data.
enum Next {
    Nothing,
    Quit,
    Send,
    Include(Source),
    Copy(String, CopyFile),
    Edited(Vec<u8>),
    Watch(Watch),
}

impl Session<'_, '_> {
    pub(super) fn meta(&mut self, command: &[u8], splitter: &mut Splitter, source: &mut Source) -> Flow {
        match self.dispatch(String::from_utf8_lossy(command).trim(), splitter, source) {
            Ok(Next::Quit) => Err(Stop::Quit),
            Ok(Next::Send) => self.run_statement(take(splitter), source),
            Ok(Next::Copy(sql, file)) => self.run_with(sql.as_bytes(), file, source),
            Ok(Next::Watch(watch)) => self.watch(&watch, source),
            Ok(Next::Edited(text)) => {
                *splitter = Splitter::default();
                source.insert(&text);
                Ok(())
            }
            Ok(Next::Include(mut script)) => {
                self.include_depth += 1;
                let flow = self.run_script(&mut script);
                self.include_depth -= 1;
                if matches!(flow, Err(Stop::Failed(Exit::Failure))) {
                    Err(Stop::Failed(Exit::ScriptStopped))
                } else {
                    flow
                }
            }
            result => self.settle(result.map(drop), source),
        }
    }

    fn dispatch(&mut self, command: &str, splitter: &mut Splitter, source: &Source) -> Result<Next> {
        let (name, rest) =
            command.split_once(char::is_whitespace).unwrap_or((command.trim_end_matches(';'), ""));
        if let Some(key) = &self.restrict_key {
            if name != "unrestrict" || rest.trim() != key {
                return Err(Error::input(
                    "backslash commands are restricted: only \\unrestrict with its key is allowed",
                ));
            }
            self.restrict_key = None;
            return Ok(Next::Nothing);
        }
        let rest = if name == "echo" { rest } else { rest.trim_end_matches(';').trim() };
        let arguments = Vec::from_iter(words(rest).into_iter().map(unquote));
        match (name, &Vec::from_iter(arguments.iter().map(String::as_str))[..]) {
            ("q" | "quit", []) => return Ok(Next::Quit),
            ("copy", _) => return copy(rest),
            ("i" | "include", [file]) => return self.include(&expand(file)),
            ("ir" | "include_relative", [file]) => {
                return self.include(&source.path.clone().unwrap_or_default().with_file_name(expand(file)));
            }
            ("g", []) => {
                if splitter.text.is_empty() {
                    splitter.text.clone_from(&self.last_statement);
                }
                return Ok(Next::Send);
            }
            ("e" | "edit", file @ ([] | [_])) => return self.edit(file.first().copied(), splitter, source),
            ("watch", arguments) => {
                let watch = Watch::parse(arguments)?;
                if !splitter.text.is_empty() {
                    self.last_statement = take(splitter).text;
                }
                if self.last_statement.is_empty() {
                    return Err(Error::input("\\watch needs a statement"));
                }
                return Ok(Next::Watch(watch));
            }
            ("sf" | "sf+", [_, ..]) => {
                let definition = self.function_definition(rest)?;
                self.page(&if name == "sf" { definition } else { numbered(&definition) }, source)?
            }
            ("pset", ["pager", value @ ..]) if value.len() <= 1 => {
                self.has_pager = self.toggle("Pager usage", self.has_pager, value)?
            }
            ("p" | "print", []) => say(String::from_utf8_lossy(&splitter.text).trim_end())?,
            ("r" | "reset", []) => *splitter = Splitter::default(),
            ("?", []) => say(HELP)?,
            ("echo", words) => say(&words.join(" "))?,
            ("c" | "connect", ["-reuse-previous=on", names @ ..] | names) if names.len() <= 2 => {
                self.connect(names, source)?
            }
            ("conninfo", []) => say(&self.connection_info())?,
            ("encoding", [name]) => {
                _ = self.connection.query(&format!("SET client_encoding = {}", escape_literal(name)))?
            }
            ("restrict", [key]) => self.restrict_key = Some((*key).to_owned()),
            ("set", [name]) => self.set(name, "on")?,
            ("set", [name, value]) => self.set(name, value)?,
            ("unset", [name]) => self.set(name, "off")?,
            ("x", value @ ([] | [_])) => {
                self.style.is_expanded = self.toggle("Expanded display", self.style.is_expanded, value)?
            }
            ("timing", value @ ([] | [_])) => {
                self.shows_timing = self.toggle("Timing", self.shows_timing, value)?
            }
            (_, [] | [_]) if let Some(text) = self.describe(name, rest)? => self.page(&text, source)?,
            _ => {
                return Err(Error::input(format!(
                    "\\{name} is not supported, or not with these arguments: \\? lists the commands"
                )));
            }
        }
        Ok(Next::Nothing)
    }

    fn edit(&self, file: Option<&str>, splitter: &Splitter, source: &Source) -> Result<Next> {
        if !source.is_terminal() {
            return Err(Error::input("\\e works only at a terminal"));
        }
        let saved = match file {
            Some(file) => edit_file(&expand(file)),
            None if splitter.text.is_empty() => edit_text(&self.last_statement),
            None => edit_text(&splitter.text),
        };
        // A Ctrl-C was meant for the editor.
        self.connection.interrupt.store(false, std::sync::atomic::Ordering::Relaxed);
        Ok(saved?.map_or(Next::Nothing, Next::Edited))
    }

    fn include(&self, path: &Path) -> Result<Next> {
        if self.include_depth >= MAX_INCLUDE_DEPTH {
            return Err(about(path, format!("scripts are nested more than {MAX_INCLUDE_DEPTH} deep")));
        }
        Source::open(path).map(Next::Include)
    }

    /// After a failure, a terminal keeps its old session, and a script ends.
    fn connect(&mut self, names: &[&str], source: &Source) -> Result<()> {
        let given = |at: usize| names.get(at).filter(|name| **name != "-").map(|name| (*name).to_owned());
        let (previous, login) = (self.client.login.clone(), &mut self.client.login);
        let current = format!("dbname='{}'", self.database.replace('\\', r"\\").replace('\'', r"\'"));
        login.database = given(0).or(Some(current));
        if given(1).is_some() {
            (login.user, login.password) = (given(1), None);
        }
        self.reconnect().map_err(|mut error| {
            self.client.login = previous;
            error.cause = if source.is_terminal() { Cause::Input } else { Cause::Connection };
            error
        })
    }

    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<()> {
        match name {
            "ON_ERROR_STOP" => self.stops_on_error = boolean(value)?,
            "QUIET" => self.is_quiet = boolean(value)?,
            _ => return Err(Error::input("the only variables are ON_ERROR_STOP and QUIET")),
        }
        Ok(())
    }

    fn toggle(&self, label: &str, was_on: bool, value: &[&str]) -> Result<bool> {
        let is_on = value.first().map_or(Ok(!was_on), |value| boolean(value))?;
        self.inform(&format!("{label} is {}.", if is_on { "on" } else { "off" })).map(|()| is_on)
    }
}

/// As in psql, the numbers begin with the body, so that they match those in error messages.
fn numbered(definition: &str) -> String {
    let mut number = 0;
    let lines = definition.lines().map(|line| {
        if number == 0 && !["AS ", "BEGIN ", "RETURN "].iter().any(|word| line.starts_with(word)) {
            return format!("        {line}\n");
        }
        number += 1;
        format!("{number:<7} {line}\n")
    });
    lines.collect()
}

fn boolean(value: &str) -> Result<bool> {
    match value.to_lowercase().as_str() {
        "on" | "true" | "yes" | "1" => Ok(true),
        "off" | "false" | "no" | "0" => Ok(false),
        _ => Err(Error::input(format!("\"{value}\" is neither on nor off"))),
    }
}

/// Splits at white space outside of quotes and parentheses.
fn words(text: &str) -> Vec<&str> {
    let (mut quote, mut depth) = (None, 0_usize);
    let ends_word = |c: char| {
        match (quote, c) {
            (Some(open), _) if open == c => quote = None,
            (None, '\'' | '"') => quote = Some(c),
            (None, '(') => depth += 1,
            (None, ')') => depth = depth.saturating_sub(1),
            _ => {}
        }
        quote.is_none() && depth == 0 && (c.is_whitespace() || c == ')')
    };
    text.split_inclusive(ends_word).map(str::trim).filter(|word| !word.is_empty()).collect()
}

fn unquote(word: &str) -> String {
    let inside =
        |quote: &str| Some(word.strip_prefix(quote)?.strip_suffix(quote)?.replace(&quote.repeat(2), quote));
    inside("'").or_else(|| inside("\"")).unwrap_or_else(|| word.to_owned())
}

fn expand(path: &str) -> PathBuf {
    path.strip_prefix("~/")
        .and_then(|rest| Some(std::env::home_dir()?.join(rest)))
        .unwrap_or_else(|| path.into())
}

fn copy(arguments: &str) -> Result<Next> {
    let mut words = words(arguments);
    let at =
        words.iter().position(|word| word.eq_ignore_ascii_case("from") || word.eq_ignore_ascii_case("to"));
    let at = at
        .filter(|at| at + 1 < words.len())
        .ok_or_else(|| Error::input("\\copy needs FROM or TO and a file"))?;
    let (is_from, path) = (words[at].eq_ignore_ascii_case("from"), expand(&unquote(words[at + 1])));
    let file = match words[at + 1].to_lowercase().as_str() {
        "program" => return Err(Error::input("\\copy runs no programs: use a pipe and pstdin or pstdout")),
        "pstdin" if is_from => Ok(CopyFile::From(Box::new(io::stdin()))),
        "stdin" | "stdout" | "pstdin" | "pstdout" => Ok(CopyFile::Inline { is_unread: is_from }),
        _ if is_from => File::open(&path).map(|file| CopyFile::From(Box::new(file))),
        _ => File::create(&path).map(|file| CopyFile::To(BufWriter::new(file))),
    };
    words[at + 1] = if is_from { "STDIN" } else { "STDOUT" };
    Ok(Next::Copy(format!("COPY {}", words.join(" ")), file.map_err(|error| about(&path, error))?))
}
