//! `pg_settings`: what the session's settings are, with PostgreSQL's descriptions; and the other views of the configuration.

use sql_catalog::catalog::VirtualTable;
use sql_catalog::catalog::builtin::Row;
use sql_catalog::catalog::builtin::definition::File;
use sql_catalog::catalog::builtin::value::{flag, name, named, optional, texts};
use sql_catalog::privilege::disclosure::Source;
use sql_catalog::settings::{Defaults, find};
use sql_state::shared::{MappingRow, RuleRow};
use sql_types::types::datetime::MICROS_PER_SECOND;
use sql_types::types::datetime::abbreviation::{self, Meaning};
use sql_types::types::{Datum, Interval};
use sql_types::{Result, SqlError, SqlState};

use super::CatalogCx;

/// Suffixes of values, in the smallest unit of their kind (bytes, microseconds).
const UNITS: &[(&str, f64)] = &[
    ("kB", 1024.0),
    ("MB", 1_048_576.0),
    ("GB", 1_073_741_824.0),
    ("TB", 1_099_511_627_776.0),
    ("8kB", 8192.0),
    ("B", 1.0),
    ("us", 1.0),
    ("ms", 1e3),
    ("s", 1e6),
    ("min", 6e7),
    ("h", 3.6e9),
    ("d", 8.64e10),
];

fn size(unit: &str) -> Option<f64> {
    UNITS.iter().find(|(name, _)| *name == unit).map(|(_, size)| *size)
}

/// A value that is shown with a unit (`128MB`) as a number of the setting's own unit.
fn in_base_unit(shown: &str, unit: &str) -> String {
    let end = shown.find(|c: char| c.is_ascii_alphabetic()).unwrap_or(shown.len());
    let (number, suffix) = shown.split_at(end);
    match (number.trim().parse::<f64>(), size(suffix), size(unit)) {
        (Ok(number), Some(shown), Some(base)) => (number * shown / base).to_string(),
        _ => shown.to_owned(),
    }
}

/// The settings that the session knows. Where the operator has chosen no value, its source is `default` while it equals the
/// built-in one, `session` otherwise.
pub(super) fn rows(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let file = File::open("pg_settings");
    let mut rows = Vec::new();
    let version = cx.session.postgres_version();
    for row in file.rows().chain(file.added_rows(version)) {
        let field = |column| file.column(column).and_then(|at| row.get(at));
        let text = |column| optional(field(column));
        let setting = file.text(&row, "name");
        let Some(shown) = cx.session.settings.get(&setting.to_lowercase()) else { continue };
        let of_transaction = cx.session.locks.identity.setting(setting).map(str::to_owned);
        let shown = of_transaction.as_ref().unwrap_or(shown);
        let is_listed = find(setting).is_some_and(|id| id.definition().is_listed_in(version));
        if !is_listed || !cx.session.viewer(cx.catalog).may_see(Source::Setting(setting)) {
            continue;
        }
        let value = match field("unit") {
            Some(unit) => in_base_unit(shown, &unit),
            None => shown.clone(),
        };
        let boot = find(setting).map_or("", |id| id.definition().default_in(version));
        let reset = find(setting).map_or("", |id| cx.session.origins.reset_value(id, version));
        let source = cx.session.origins.chosen_by(setting).unwrap_or(if boot == value {
            "default"
        } else {
            "session"
        });
        let enums = field("enumvals").map(|list| {
            let inner = list.trim_start_matches('{').trim_end_matches('}').to_owned();
            texts(inner.split(',').map(|item| item.trim_matches('"')))
        });
        rows.push(vec![
            name(setting),
            name(&value),
            text("unit"),
            text("category"),
            text("short_desc"),
            text("extra_desc"),
            text("context"),
            text("vartype"),
            name(source),
            text("min_val"),
            text("max_val"),
            enums.unwrap_or(Datum::Null),
            name(boot),
            name(reset),
            Datum::Null,
            Datum::Null,
            flag(false),
        ]);
    }
    let mut custom: Vec<_> = cx.session.settings.iter().filter(|(name, _)| find(name).is_none()).collect();
    custom.sort();
    for (setting, value) in custom {
        let null = || Datum::Null;
        rows.push(vec![
            name(setting),
            name(value),
            null(),
            name("Customized Options"),
            null(),
            null(),
            name("user"),
            name("string"),
            name(cx.session.origins.chosen_by(setting).unwrap_or("session")),
            null(),
            null(),
            null(),
            null(),
            null(),
            null(),
            null(),
            flag(false),
        ]);
    }
    Ok(rows)
}

/// PostgreSQL's view calls a function that `pg_read_all_data` may not.
fn require_superuser(function: &str, cx: &CatalogCx<'_>) -> Result<()> {
    if cx.session.superuser {
        return Ok(());
    }
    Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, format!("permission denied for function {function}")))
}

/// `pg_file_settings`: what ALTER SYSTEM has stored, and whether a reload can use it. It is in no file.
pub(super) fn stored(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    require_superuser("pg_show_all_file_settings", cx)?;
    let stored = cx.session.node.as_ref().map(|node| node.system.stored()).unwrap_or_default();
    let row = |(number, (setting, value)): (i32, (String, String))| {
        let error = Defaults::check(&setting, &value).err().map(|error| error.message().to_owned());
        let known = [
            ("seqno", Datum::Int4(number)),
            ("name", name(find(&setting).map_or(setting.as_str(), |id| id.definition().name))),
            ("setting", name(value)),
            ("applied", flag(error.is_none())),
            ("error", optional(error)),
        ];
        named(view, &known)
    };
    Ok((1..).zip(stored).map(row).collect())
}

/// `pg_hba_file_rules`: the file as it is now, so that a change can be looked at before a reload.
pub(super) fn access_rules(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    require_superuser("pg_hba_file_rules", cx)?;
    let Some(read) = cx.session.sessions.configured().read_rules else { return Ok(vec![]) };
    let row = |RuleRow { line, rule }| {
        let mut known = vec![("line_number", Datum::Int4(line))];
        match rule {
            Ok(rule) => known.extend([
                ("type", name(rule.kind)),
                ("database", texts(rule.databases)),
                ("user_name", texts(rule.roles)),
                ("address", optional(rule.address)),
                ("netmask", optional(rule.netmask)),
                ("auth_method", name(rule.method)),
                ("options", if rule.options.is_empty() { Datum::Null } else { texts(rule.options) }),
            ]),
            Err(error) => known.push(("error", name(error))),
        }
        named(view, &known)
    };
    Ok(read()?.into_iter().map(row).collect())
}

/// `pg_ident_file_mappings`: the file as it is now.
pub(super) fn user_mappings(view: &VirtualTable, cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    require_superuser("pg_ident_file_mappings", cx)?;
    let Some(read) = cx.session.sessions.configured().read_mappings else { return Ok(vec![]) };
    let row = |MappingRow { line, mapping }| {
        let mut known = vec![("line_number", Datum::Int4(line))];
        match mapping {
            Ok(it) => known.extend([
                ("map_name", name(it.map)),
                ("sys_name", name(it.system_name)),
                ("pg_username", name(it.role)),
            ]),
            Err(error) => known.push(("error", name(error))),
        }
        named(view, &known)
    };
    Ok(read()?.into_iter().map(row).collect())
}

/// `pg_timezone_names`: the zones of the time zone database, as they are now.
pub(super) fn time_zones(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    const EPOCH_2000_MICROS: i64 = 946_684_800_000_000;
    let now = cx.session.transaction_start + EPOCH_2000_MICROS;
    let Ok(now) = jiff::Timestamp::from_microsecond(now) else { return Ok(vec![]) };
    let row = |zone: &str| {
        let info = jiff::tz::TimeZone::get(zone).ok()?;
        let info = info.to_offset_info(now);
        let offset = Interval {
            micros: i64::from(info.offset().seconds()) * MICROS_PER_SECOND,
            ..Interval::default()
        };
        let abbreviation = name(info.abbreviation());
        Some(vec![name(zone), abbreviation, Datum::Interval(offset), flag(info.dst().is_dst())])
    };
    Ok(jiff::tz::db().available().filter_map(|zone| row(zone.as_str())).collect())
}

/// `pg_timezone_abbrevs`: what abbreviations mean now.
pub(super) fn time_zone_abbreviations(cx: &CatalogCx<'_>) -> Result<Vec<Row>> {
    let row = |(word, meaning): (&str, Meaning)| {
        let (east, summer) = match meaning {
            Meaning::Fixed { east, summer } => (east, summer),
            Meaning::Changing(zone) => {
                let zone = jiff::tz::TimeZone::get(zone).ok()?;
                abbreviation::meant_at(&zone, word, cx.session.transaction_start)
            }
        };
        let offset = Interval { micros: i64::from(east) * MICROS_PER_SECOND, ..Interval::default() };
        Some(vec![name(word.to_uppercase()), Datum::Interval(offset), flag(summer)])
    };
    Ok(abbreviation::all().filter_map(row).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_numbers_of_the_setting_s_unit() {
        assert_eq!(in_base_unit("128MB", "8kB"), "16384");
        assert_eq!(in_base_unit("5min", "s"), "300");
        assert_eq!(in_base_unit("1s", "ms"), "1000");
        assert_eq!(in_base_unit("0", "ms"), "0");
        assert_eq!(in_base_unit("-1", "kB"), "-1");
    }
}
