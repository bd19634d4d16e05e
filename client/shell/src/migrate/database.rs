//! Creates the target's database with the source's locale, and the trial databases in which a schema is tried.

use super::command::Migrate;
use super::compare::Difference;
use super::dump;
use super::server::Server;
use super::state::NAME_PREFIX;
use crate::Client;
use crate::print::say;
use postgres_protocol::escape::{escape_identifier, escape_literal};
use transfer::{Error, Result};

/// A database is created and dropped from a session in this one.
const MAINTENANCE_DATABASE: &str = "postgres";
const LOCALE_DIFFERENCE: &str = "locale";

const LOCALE: &str = "SELECT datcollate, datctype, j ->> 'datlocprovider', coalesce(j ->> 'datlocale', j ->> 'daticulocale'),
      j ->> 'daticurules'
    FROM (SELECT datcollate, datctype, to_jsonb(d) AS j FROM pg_database d WHERE datname = current_database()) AS db";
/// This has a row if the database has nothing that a dump of its schema leaves out, apart from its owner.
const UNTOUCHED: &str = "pg_database d WHERE datname = current_database() AND NOT datistemplate AND datacl IS NULL
    AND datconnlimit = -1 AND dattablespace = (SELECT oid FROM pg_tablespace WHERE spcname = 'pg_default')
    AND shobj_description(d.oid, 'pg_database') IS NULL AND NOT EXISTS (SELECT FROM pg_db_role_setting WHERE setdatabase = d.oid)
    AND NOT EXISTS (SELECT FROM pg_largeobject_metadata) AND NOT EXISTS (SELECT FROM pg_saga_definitions)";

/// Returns the clauses of CREATE DATABASE for the locale of the session's database. Equal locales get equal texts.
pub(super) fn locale(server: &mut Server) -> Result<String> {
    let [collate, ctype, provider, name, rules] = server.row(LOCALE)?;
    let [collate, ctype] = [collate, ctype].map(|name| escape_literal(&in_utf8(&name)));
    let name = escape_literal(&name);
    let provider = match provider.as_str() {
        "i" if rules.is_empty() => format!("icu ICU_LOCALE {name}"),
        "i" => format!("icu ICU_LOCALE {name} ICU_RULES {}", escape_literal(&rules)),
        "b" => format!("builtin BUILTIN_LOCALE {name}"),
        _ => "libc".to_owned(),
    };
    Ok(format!("LC_COLLATE {collate} LC_CTYPE {ctype} LOCALE_PROVIDER {provider}"))
}

/// Returns the C library's locale for the same language in UTF-8, which is the target's only encoding.
fn in_utf8(locale: &str) -> String {
    match locale {
        "C" | "POSIX" => "C".to_owned(),
        _ => format!("{}.UTF-8", locale.split(['.', '@']).next().unwrap_or(locale)),
    }
}

/// Returns a session in the target's database. If that does not exist, the session is in another, and the name is returned too.
pub(super) fn connect(client: &mut Client<'_>) -> Result<(Server, Option<String>)> {
    let error = match Server::target(client) {
        Ok(target) => return Ok((target, None)),
        Err(error) => error,
    };
    let name = error
        .message
        .split_once("FATAL: database \"")
        .and_then(|(_, rest)| rest.split_once("\" does not exist"));
    match name {
        Some((name, _)) => Ok((Server::target_in(client, MAINTENANCE_DATABASE)?, Some(name.to_owned()))),
        None => Err(error),
    }
}

/// The import has to create this database before it begins.
pub(super) struct NewDatabase {
    name: String,
    pub(super) locale: String,
    /// An untouched database with another locale has this name.
    replaces_one: bool,
}

impl NewDatabase {
    /// `target` and `missing` are what [`connect`] has returned.
    pub(super) fn plan(
        options: &Migrate,
        source: &mut Server,
        target: &mut Server,
        missing: Option<String>,
    ) -> Result<Option<NewDatabase>> {
        let wanted = locale(source)?;
        if let Some(name) = missing {
            return Ok(Some(NewDatabase { name, locale: wanted, replaces_one: false }));
        }
        let name = target.value("SELECT current_database()")?;
        let stays =
            name == MAINTENANCE_DATABASE || options.allows(LOCALE_DIFFERENCE) || locale(target)? == wanted;
        let replaces_one = !stays && is_untouched(options, target)?;
        Ok(replaces_one.then_some(NewDatabase { name, locale: wanted, replaces_one }))
    }

    /// Ends the session `target`, and returns one in the new database.
    pub(super) fn create(
        &self,
        options: &Migrate,
        client: &mut Client<'_>,
        mut target: Server,
    ) -> Result<Server> {
        let name = escape_identifier(&self.name);
        let mut administrator = Server::target_in(client, MAINTENANCE_DATABASE)?;
        if self.replaces_one {
            if !is_untouched(options, &mut target)? {
                return Err(Error::input(format!("database {} was changed during the check", self.name)));
            }
            drop(target);
            administrator.execute(&format!("DROP DATABASE {name}"))?;
        }
        create(&mut administrator, &name, &self.locale)?;
        let verb = if self.replaces_one { "replaced the empty" } else { "created the" };
        say(&format!("{verb} database {}; it has {}", self.name, self.locale))?;
        Server::target(client)
    }
}

fn is_untouched(options: &Migrate, target: &mut Server) -> Result<bool> {
    Ok(target.exists(UNTOUCHED)? && dump::schema(options, target)?.iter().all(|it| it.object.is_empty()))
}

fn create(server: &mut Server, name: &str, locale: &str) -> Result<()> {
    server.execute(&format!("CREATE DATABASE {name} TEMPLATE template0 {locale}")).map_err(|mut error| {
        // These are the classes of unsupported features, invalid values and invalid names.
        if ["0A", "22", "42"].iter().any(|class| error.code.starts_with(class)) {
            error.hint = Some(format!(
                "Create the database with the closest locale, and add --allow-difference {LOCALE_DIFFERENCE}."
            ));
        }
        error
    })
}

pub(super) fn different_locale(source: &mut Server, target: &mut Server) -> Result<Option<Difference>> {
    let (theirs, ours) = (locale(source)?, locale(target)?);
    Ok((theirs != ours).then(|| Difference::between(LOCALE_DIFFERENCE, &theirs, &ours)))
}

/// Gives `work` a session in a new database, which is dropped afterwards. The session has the version of `target`.
pub(super) fn with_trial<T>(
    client: &mut Client<'_>,
    target: &mut Server,
    locale: &str,
    work: impl FnOnce(&mut Client<'_>, &mut Server) -> Result<T>,
) -> Result<T> {
    drop_trials(target)?;
    let name = format!("{NAME_PREFIX}trial_{}", target.value("SELECT pg_backend_pid()")?);
    create(target, &name, locale)?;
    let result = Server::target_in(client, &name).and_then(|mut trial| {
        trial.adopt_version(target)?;
        work(client, &mut trial)
    });
    let dropped = target.recover().and_then(|()| drop_trials(target));
    result.and_then(|value| dropped.map(|()| value))
}

/// Drops the trial database of this session, and those that killed commands have left.
pub(super) fn drop_trials(target: &mut Server) -> Result<()> {
    let names = target.column(&format!(
        "SELECT datname FROM pg_database JOIN pg_roles r ON r.oid = datdba
         WHERE rolsuper AND datname ~ '^{NAME_PREFIX}trial_[0-9]+$'
           AND datname NOT IN (SELECT '{NAME_PREFIX}trial_' || pid FROM pg_stat_activity WHERE pid <> pg_backend_pid())"
    ))?;
    names.iter().try_for_each(|name| target.execute(&format!("DROP DATABASE IF EXISTS {name} WITH (FORCE)")))
}
