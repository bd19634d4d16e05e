//! Makes TPC-H's data and loads it into servers.

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use launcher::wire::Target;

use crate::analytics::stage::statement;

/// In an order in which each table's references are there before it.
const TABLES: [&str; 8] =
    ["region", "nation", "part", "supplier", "partsupp", "customer", "orders", "lineitem"];

/// Programs that the benchmark gets from PyPI: the generator, and the libraries that it compares with.
const GENERATOR: &str = "tpchgen-cli==4.0.0";
const PACKAGES: [&str; 3] = [GENERATOR, "duckdb", "datafusion"];

/// A Python environment of the benchmark's own.
pub struct Tools(PathBuf);

impl Tools {
    /// Installs what is missing into `directory`.
    pub fn install(directory: &Path) -> Result<Tools, String> {
        Tools::with(directory, &PACKAGES)
    }

    /// The same for a harness that compares with no library.
    pub fn install_generator(directory: &Path) -> Result<Tools, String> {
        Tools::with(directory, &[GENERATOR])
    }

    /// The same for a harness that makes its own data.
    pub fn install_duckdb(directory: &Path) -> Result<Tools, String> {
        Tools::with(directory, &["duckdb"])
    }

    fn with(directory: &Path, packages: &[&str]) -> Result<Tools, String> {
        let tools = Tools(directory.to_owned());
        if !tools.program("python").exists() {
            run(Command::new("python3").args(["-m", "venv"]).arg(directory))?;
        }
        if !packages.iter().all(|package| tools.has(package)) {
            run(Command::new(tools.program("python"))
                .args(["-m", "pip", "install", "--quiet"])
                .args(packages))?;
        }
        Ok(tools)
    }

    fn has(&self, package: &str) -> bool {
        let name = package.split("==").next().unwrap_or(package);
        let mut show = Command::new(self.program("python"));
        show.args(["-m", "pip", "show", "--quiet", name]).output().is_ok_and(|out| out.status.success())
    }

    /// A program of the environment.
    pub fn program(&self, name: &str) -> PathBuf {
        self.0.join("bin").join(name)
    }

    /// The tables in one format (`csv`, `parquet`), made unless they are there.
    pub fn generate(&self, format: &str, scale: f64, dir: &Path) -> Result<PathBuf, String> {
        let directory = dir.join(format!("tpch-{scale}-{format}"));
        if !directory.join(format!("lineitem.{format}")).exists() {
            let mut command = Command::new(self.program("tpchgen-cli"));
            run(command.arg(format).args(["-s", &scale.to_string()]).arg("--output-dir").arg(&directory))?;
        }
        Ok(directory)
    }
}

/// Runs a command to its end and returns what it printed.
pub fn run(command: &mut Command) -> Result<String, String> {
    let program = command.get_program().to_string_lossy().into_owned();
    match command.output() {
        Ok(output) if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        Ok(output) => Err(format!("{program}: {}", String::from_utf8_lossy(&output.stderr).trim())),
        Err(error) => Err(format!("{program}: {error}")),
    }
}

/// When the foreign keys are defined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keys {
    /// Before the rows come: each is checked on its way.
    First,
    /// Over the loaded rows: one pass per key.
    Last,
    /// Not at all.
    Never,
}

/// How long the steps of a load took.
#[derive(Debug, Default)]
pub struct Loading {
    tables: Duration,
    /// Rows of `lineitem`, the largest table, and the time that its `\copy` took.
    largest: (u64, Duration),
    keys: Duration,
    analyze: Duration,
}

impl Loading {
    /// Rows of `lineitem` a second.
    pub fn rate(&self) -> f64 {
        self.largest.0 as f64 / self.largest.1.as_secs_f64()
    }
}

impl fmt::Display for Loading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rate = self.rate();
        let seconds = |time: Duration| time.as_secs_f64();
        write!(f, "{:.1} s, lineitem {rate:.0} rows/s; ", seconds(self.tables))?;
        write!(f, "foreign keys {:.1} s, ANALYZE {:.1} s", seconds(self.keys), seconds(self.analyze))
    }
}

/// Creates the tables, loads the CSV files and analyzes.
pub fn load(target: &Target, csv: &Path, keys: Keys) -> Result<Loading, String> {
    let mut loading = Loading::default();
    let add_keys = || timed(|| statement(target, include_str!("../../tpch/keys.sql")));
    statement(target, include_str!("../../tpch/schema.sql"))?;
    if keys == Keys::First {
        loading.keys = add_keys()?.1;
    }
    for table in TABLES {
        loading.largest = timed(|| copy(target, table, &csv.join(format!("{table}.csv")), "csv header"))?;
        loading.tables += loading.largest.1;
    }
    if keys == Keys::Last {
        loading.keys = add_keys()?.1;
    }
    loading.analyze = timed(|| statement(target, "ANALYZE"))?.1;
    Ok(loading)
}

/// Loads a file with psql's `\copy` and its options; returns the number of rows.
pub fn copy(target: &Target, table: &str, file: &Path, options: &str) -> Result<u64, String> {
    let copy = format!("\\copy {table} from '{}' {options}", file.display());
    let mut psql = Command::new("psql");
    psql.args(["-X", "-v", "ON_ERROR_STOP=1", "-h", &target.host, "-p", &target.port.to_string()]);
    let tag = run(psql.args(["-U", &target.user, "-d", &target.database, "-c", &copy]))?;
    let rows = tag.trim().strip_prefix("COPY ").and_then(|rows| rows.parse().ok());
    rows.ok_or_else(|| format!("{table}: {tag}"))
}

/// What a step returns, and how long it took.
pub fn timed<T>(step: impl FnOnce() -> Result<T, String>) -> Result<(T, Duration), String> {
    let began = Instant::now();
    let done = step()?;
    Ok((done, began.elapsed()))
}

/// Loads into a database of its own, which is dropped again.
pub fn load_into_scratch(target: &Target, csv: &Path, keys: Keys) -> Result<Loading, String> {
    const DATABASE: &str = "tpch_aside";
    statement(target, &format!("CREATE DATABASE {DATABASE}"))?;
    let scratch = Target { database: DATABASE.into(), ..target.clone() };
    let loading = load(&scratch, csv, keys)?;
    statement(target, &format!("DROP DATABASE {DATABASE}"))?;
    Ok(loading)
}
