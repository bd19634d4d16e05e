//! The values of the storage parameters of tables, indexes and tablespaces. Most have no effect here, but PostgreSQL would not
//! restore a dump with a value that it rejects.

use sql_catalog::catalog::placement::{self, REPLICAS};
use sql_catalog::settings;
use sql_types::{Result, SqlError, SqlState};

pub(super) fn check_values(options: &[(String, String)]) -> Result<()> {
    for (at, (name, value)) in options.iter().enumerate() {
        if options[..at].iter().any(|(earlier, _)| earlier == name) {
            return Err(invalid(format!("parameter \"{name}\" specified more than once")));
        }
        check_value(name, value)?;
    }
    Ok(())
}

/// Reports 22023 for a value that a parameter does not take.
fn check_value(name: &str, value: &str) -> Result<()> {
    let name = name.strip_prefix("toast.").unwrap_or(name);
    let malformed = |kind: &str| invalid(format!("invalid value for {kind} option \"{name}\": {value}"));
    let number = |kind: &str, digits: usize, min: f64, max: f64| {
        if (min..=max).contains(&value.trim().parse::<f64>().map_err(|_| malformed(kind))?) {
            return Ok(());
        }
        Err(invalid(format!("value {value} out of bounds for option \"{name}\""))
            .with_detail(format!("Valid values are between \"{min:.digits$}\" and \"{max:.digits$}\".")))
    };
    let integer = |min: i32, max: i32| number("integer", 0, min.into(), max.into());
    match name {
        "fillfactor" => integer(10, 100),
        "toast_tuple_target" => integer(128, 8160),
        "parallel_workers" => integer(0, 1024),
        "pages_per_range" => integer(1, 131_072),
        "gin_pending_list_limit" => integer(64, i32::MAX),
        "m" => integer(2, 100),
        "ef_construction" => integer(4, 1000),
        "lists" => integer(1, 32768),
        "autovacuum_vacuum_threshold" | "autovacuum_analyze_threshold" => integer(0, i32::MAX),
        _ if name.ends_with("_scale_factor") => number("floating point", 6, 0.0, 100.0),
        "autovacuum_enabled" | "vacuum_truncate" | "deduplicate_items" | "fastupdate" | "autosummarize" => {
            settings::boolean(value).map(drop).ok_or_else(|| malformed("boolean"))
        }
        "effective_io_concurrency" | "maintenance_io_concurrency" => integer(0, 1000),
        "seq_page_cost" | "random_page_cost" => number("floating point", 6, 0.0, f64::MAX),
        REPLICAS if placement::replicas(value).is_none() => {
            Err(malformed("enum")
                .with_detail("Valid values are \"1\", \"3\", \"5\", \"7\", \"9\", and \"all\"."))
        }
        "buffering" if !["on", "off", "auto"].iter().any(|word| word.eq_ignore_ascii_case(value)) => {
            Err(malformed("enum").with_detail("Valid values are \"on\", \"off\", and \"auto\"."))
        }
        _ => Ok(()),
    }
}

pub(super) fn invalid(message: String) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
}
