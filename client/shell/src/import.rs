//! `phantomdb import`.

use crate::migrate::Migrate;
use crate::print::{Style, count, report, say};
use crate::{Client, Command, Exit};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use serde_json::{Value, json};
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use transfer::export::{CsvWriter, Formulas};
use transfer::import::{Observer, Phase, Preview, Progress};
use transfer::{Error, Input, Mode, Options, Result, ResultColumn, Rows, Skipped};

const SHOWN_ROWS: usize = 5;
pub(crate) const PROGRESS_STEPS: u16 = 1000;
/// These options are detected unless they are given.
const DETECTED: [&str; 9] =
    ["format", "encoding", "delimiter", "quote", "sheet", "skip", "header", "decimal", "date_order"];

#[derive(clap::Args)]
pub struct Import {
    /// Files or patterns, which go into one table; - is standard input. Or a database: postgres://…
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Show the table and its first rows, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Add the rows to the table if it exists
    #[arg(long, group = "mode")]
    append: bool,
    /// Replace the table's rows if it exists
    #[arg(long, group = "mode")]
    replace: bool,
    /// Update the rows that have the same key, and add the others
    #[arg(long, group = "mode")]
    upsert: bool,
    /// Write bad rows to this new CSV file, and load the others
    #[arg(long, value_name = "FILE")]
    rejects: Option<PathBuf>,
    #[command(flatten)]
    options: Options,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    migrate: Migrate,
}

impl Command for Import {
    fn run(&self, client: &mut Client<'_>) -> Result<Exit> {
        if let Some(url) = self.database()? {
            return self.migrate.run(client, url);
        }
        let modes = [(self.append, Mode::Append), (self.replace, Mode::Replace), (self.upsert, Mode::Upsert)];
        let mode =
            modes.into_iter().find_map(|(is_chosen, mode)| is_chosen.then_some(mode)).unwrap_or_default();
        let options = Options { mode, skip_errors: self.rejects.is_some(), ..self.options.clone() };
        if let Some(path) = self.rejects.as_ref().filter(|path| path.is_file()) {
            return Err(about(path, "the file for --rejects exists"));
        }
        let inputs = self.open()?;
        let mut reporter = Reporter::new(self);
        let import = transfer::import::Import::new(client.connect()?, &inputs, &options, &mut reporter)?;
        let summary = if self.dry_run {
            let preview = import.preview()?;
            reporter.planned(&preview);
            if self.json {
                json!(preview).to_string()
            } else {
                format!("would load {}", count(preview.rows.unwrap_or(0), "row"))
            }
        } else {
            let done = import.run()?;
            let rejected = if done.rejected_count > 0 {
                format!(", and rejected {}", done.rejected_count)
            } else {
                String::new()
            };
            if self.json {
                json!(done).to_string()
            } else {
                format!("loaded {} into {}.{}{rejected}", count(done.rows, "row"), done.schema, done.table)
            }
        };
        drop(reporter);
        // A closed output must not make a committed import look like a failed one.
        let _ = say(&summary);
        Ok(Exit::Success)
    }
}

pub(crate) fn about(path: &Path, error: impl ToString) -> Error {
    Error::input(error).in_file(&path.to_string_lossy())
}

pub(crate) fn progress_bar() -> ProgressBar {
    let style =
        ProgressStyle::with_template("{prefix} {wide_bar} {percent}% {msg}").expect("the template is valid");
    ProgressBar::new(PROGRESS_STEPS.into()).with_style(style).with_finish(ProgressFinish::AndClear)
}

impl Import {
    /// Returns the URL if the argument is one. Fails if the options are those of the other kind of import.
    fn database(&self) -> Result<Option<&str>> {
        let is_url = |text: &&str| text.starts_with("postgres://") || text.starts_with("postgresql://");
        let has_file_options = [self.dry_run, self.append, self.replace, self.upsert, self.json]
            .contains(&true)
            || self.rejects.is_some()
            || json!(self.options) != json!(Options::default());
        match self.files.iter().filter_map(|path| path.to_str()).find(is_url) {
            Some(_) if self.files.len() > 1 || has_file_options => {
                Err(Error::input("the import of a database takes no files, and no options for files"))
            }
            None if self.migrate != Migrate::default() => {
                Err(Error::input("the options for a database need its URL, postgres://…"))
            }
            url => Ok(url),
        }
    }

    fn open(&self) -> Result<Vec<Input>> {
        let mut inputs = vec![];
        for given in &self.files {
            if given == Path::new("-") {
                self.options.table.as_ref().ok_or_else(|| Error::input("standard input needs --table"))?;
                inputs.push(Input::spool("standard input".to_owned(), &mut io::stdin())?);
                continue;
            }
            let pattern =
                given.to_str().filter(|_| !given.exists()).and_then(|pattern| glob::glob(pattern).ok());
            let mut paths = pattern
                .into_iter()
                .flatten()
                .map(|path| path.map_err(Error::input))
                .collect::<Result<Vec<_>>>()?;
            paths.extend(paths.is_empty().then(|| given.clone()));
            for path in paths {
                if let Some(format) = table_format(&path) {
                    let mut error = about(
                        &path,
                        format!("the file belongs to a table of {format}, whose log is not read"),
                    );
                    error.hint = Some("Its files can hold deleted rows. Write the table's current rows to plain Parquet files in another folder.".to_owned());
                    return Err(error);
                }
                inputs.push(open_file(&path).map_err(|error| about(&path, error))?);
            }
        }
        Ok(inputs)
    }
}

/// Returns the format of the table whose folder holds a file. Only the log of such a table says which files and rows still count.
fn table_format(path: &Path) -> Option<&'static str> {
    let has_snapshots = |folder: &Path| {
        let mut files = std::fs::read_dir(folder.with_file_name("metadata")).into_iter().flatten().flatten();
        files.any(|file| file.file_name().to_string_lossy().contains(".metadata.json"))
    };
    path.canonicalize().ok()?.ancestors().skip(1).find_map(|folder| {
        if folder.join("_delta_log").is_dir() {
            Some("Delta Lake")
        } else if folder.join(".hoodie").is_dir() {
            Some("Hudi")
        } else {
            (folder.ends_with("data") && has_snapshots(folder)).then_some("Iceberg")
        }
    })
}

fn open_file(path: &Path) -> io::Result<Input> {
    let (mut file, name) = (File::open(path)?, path.display().to_string());
    if file.metadata()?.is_file() { Input::new(name, file) } else { Input::spool(name, &mut file) }
}

struct Reporter<'r> {
    command: &'r Import,
    bar: ProgressBar,
    /// This line and those after it, up to this number, are alike and not yet reported.
    skipped: Option<(Skipped, u64)>,
    shown_sql: Option<String>,
    shown_notes: Vec<String>,
    rejects: Option<File>,
}

impl Reporter<'_> {
    fn new(command: &Import) -> Reporter<'_> {
        let bar = progress_bar();
        Reporter { command, bar, skipped: None, shown_sql: None, shown_notes: vec![], rejects: None }
    }

    fn flush_skipped(&mut self) {
        let Some((Skipped { file, line, reason, text }, last)) = self.skipped.take() else { return };
        let lines = if last == line { format!("line {line}") } else { format!("lines {line} to {last}") };
        self.bar.suspend(|| report(format!("{file}: skipped {lines} ({reason}) {text}").trim_end()));
    }
}

impl Drop for Reporter<'_> {
    fn drop(&mut self) {
        self.flush_skipped();
    }
}

impl Observer for Reporter<'_> {
    fn progress(&mut self, Progress { phase, fraction, rows }: Progress) {
        self.bar.set_prefix(if phase == Phase::Scan { "reading" } else { "loading" });
        self.bar.set_message(count(rows, "row"));
        self.bar.set_position((fraction * f64::from(PROGRESS_STEPS)) as u64);
    }

    fn skipped(&mut self, next: Skipped) {
        let line = next.line;
        match &mut self.skipped {
            Some((first, last))
                if (&first.file, &first.text, *last + 1) == (&next.file, &next.text, line) =>
            {
                *last = line
            }
            _ => {
                self.flush_skipped();
                self.skipped = Some((next, line));
            }
        }
    }

    fn planned(&mut self, preview: &Preview) {
        self.flush_skipped();
        let earlier = self.shown_sql.replace(preview.sql.clone());
        self.bar.suspend(|| {
            if !self.command.json && earlier != self.shown_sql {
                let columns = preview.columns.iter().map(|column| ResultColumn::text(&column.name)).collect();
                let sample = Style::default()
                    .render(&Rows::new(columns, preview.sample.iter().take(SHOWN_ROWS).cloned().collect()));
                let again = if earlier.is_some() {
                    "later rows need other types, so the load begins again\n"
                } else {
                    ""
                };
                let _ = say(&format!(
                    "{again}read with {}\n\n{}\n\n{sample}\n",
                    flags(&preview.options),
                    preview.sql
                ));
            }
            preview
                .notes
                .iter()
                .filter(|note| !self.shown_notes.contains(note))
                .for_each(|note| report(&format!("NOTE: {note}")));
        });
        self.shown_notes.clone_from(&preview.notes);
    }

    fn rejected(&mut self, Skipped { file, line, reason, text }: Skipped) -> Result<()> {
        let path = self.command.rejects.as_ref().expect("only --rejects lets an import reject rows");
        let mut csv = String::from(if self.rejects.is_none() { "file,line,reason,row\n" } else { "" });
        CsvWriter::new(Formulas::Guard)
            .row([&file, &line.to_string(), &reason, &text].map(|text| Some(text.as_str())), &mut csv);
        let file = self.rejects.take().map_or_else(|| File::create(path), Ok);
        file.and_then(|file| self.rejects.insert(file).write_all((csv + "\n").as_bytes()))
            .map_err(|error| about(path, error))
    }
}

/// Returns the detected options as words for a POSIX shell.
fn flags(options: &Options) -> String {
    let options = json!(options);
    let flags = DETECTED.iter().filter_map(|name| {
        let word = match &options[name] {
            Value::Null => return None,
            Value::String(text) if text.chars().all(|c| c.is_alphanumeric() || "-_".contains(c)) => {
                text.clone()
            }
            Value::String(text) => format!("'{}'", text.replace('\'', r"'\''")),
            other => other.to_string(),
        };
        Some(format!("--{} {word}", name.replace('_', "-")))
    });
    Vec::from_iter(flags).join(" ")
}
