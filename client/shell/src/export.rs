//! `phantomdb export`.

use crate::import::about;
use crate::print::{Output, count, report};
use crate::{Client, Command, Exit};
use clap::ValueEnum;
use std::fs::{File, Permissions};
use std::io::{self, BufWriter, IsTerminal, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use transfer::export::{ExportFormat, Exported, Formulas};
use transfer::import::TableName;
use transfer::{Error, Result};

#[derive(clap::Args)]
pub struct Export {
    /// The file, which is replaced when the export is complete; - is standard output
    file: PathBuf,
    /// The query
    #[arg(long, short = 'c', value_name = "SQL", required_unless_present = "table", conflicts_with_all = ["table", "schema"], allow_hyphen_values = true)]
    query: Option<String>,
    /// A table or view, named as for an import, in place of a query
    #[arg(long, value_name = "NAME")]
    table: Option<String>,
    /// The table's schema [default: by the search path]
    #[arg(long, value_name = "NAME")]
    schema: Option<String>,
    /// The format: csv, jsonl or parquet [default: the file's extension, or else csv]
    #[arg(long, value_name = "NAME")]
    format: Option<ExportFormat>,
    /// In CSV, put no apostrophe before text that a spreadsheet would run as a formula
    #[arg(long)]
    no_formula_guard: bool,
}

impl Command for Export {
    fn run(&self, client: &mut Client<'_>) -> Result<Exit> {
        let (format, is_stdout) = (self.format()?, self.file == Path::new("-"));
        if is_stdout && format == ExportFormat::Parquet && io::stdout().is_terminal() {
            return Err(Error::input("a terminal cannot show Parquet: name a file"));
        }
        let mut connection = client.connect()?;
        let sql = match &self.table {
            Some(name) => {
                let table = TableName::resolve(&mut connection, self.schema.as_deref(), name)?;
                format!("SELECT * FROM {}", table.quoted())
            }
            None => self.query.clone().unwrap_or_default(),
        };
        let formulas = Formulas::guard_if(!self.no_formula_guard);
        let export = transfer::export::Export { sql, params: vec![], format, formulas };
        let write = |out: &mut (dyn Write + Send)| export.run(connection, out);
        let Exported { rows, guarded, notes } =
            if is_stdout { write(&mut Output::new())? } else { replace(&self.file, write)? };
        notes.iter().for_each(|note| report(&format!("NOTE: {note}")));
        if guarded > 0 {
            let values = count(guarded, "value");
            report(&format!(
                "NOTE: {values} got a leading apostrophe as a guard against formulas. --no-formula-guard turns that off."
            ));
        }
        if !is_stdout {
            report(&format!("wrote {} to {}", count(rows, "row"), self.file.display()));
        }
        Ok(Exit::Success)
    }
}

impl Export {
    fn format(&self) -> Result<ExportFormat> {
        let extension = self.file.extension().map_or("csv".into(), |name| name.to_string_lossy());
        let format = self.format.or_else(|| ExportFormat::from_str(&extension, true).ok());
        format.ok_or_else(|| about(&self.file, "the extension is not csv, jsonl or parquet: give --format"))
    }
}

/// Writes a temporary file and renames it, unless the path leads to a pipe or a device.
fn replace(path: &Path, write: impl FnOnce(&mut (dyn Write + Send)) -> Result<Exported>) -> Result<Exported> {
    // A link such as /dev/stdout stands for an open file, which a rename would not reach.
    let is_descriptor = path.starts_with("/dev") || path.starts_with("/proc");
    let target = path.canonicalize().ok().filter(|_| !is_descriptor).unwrap_or_else(|| path.to_owned());
    let (failed, existing) = (|error: io::Error| about(path, error), target.symlink_metadata().ok());
    if existing.as_ref().is_some_and(|file| !file.is_file()) {
        return write(&mut BufWriter::new(File::create(path).map_err(failed)?));
    }
    let permissions = existing.map_or(Permissions::from_mode(0o666), |file| file.permissions());
    let new = tempfile::Builder::new()
        .permissions(permissions)
        .tempfile_in(target.parent().unwrap_or(&target))
        .map_err(failed)?;
    let exported = write(&mut BufWriter::new(new.as_file()))?;
    new.as_file().sync_all().map_err(failed)?;
    new.persist(&target).map(|_| exported).map_err(|error| about(path, error))
}
