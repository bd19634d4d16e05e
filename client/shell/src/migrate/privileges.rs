//! The privileges that a dump of the schema lacks: those of the database itself, and the roles that use it.

use super::compare::{Definitions, Difference};
use super::server::Server;
use postgres_protocol::escape::escape_literal;
use std::collections::BTreeSet;
use transfer::Result;

const THIS_DATABASE: &str = "pg_database WHERE datname = current_database()";
const DATABASE_ACL: &str = "coalesce(datacl, acldefault('d', datdba))";
const GRANTEE: &str = "CASE grantee WHEN 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(grantee)) END";
/// Lists the roles that own something in the database or have a privilege or policy there, and their members.
const USED_ROLES: &str = "WITH RECURSIVE used (id) AS (
      SELECT refobjid FROM pg_shdepend, pg_database d WHERE datname = current_database()
        AND refclassid = 'pg_authid'::regclass AND (dbid = d.oid OR classid = 'pg_database'::regclass AND objid = d.oid)
      UNION SELECT member FROM used JOIN pg_auth_members ON roleid = id)
    SELECT rolname FROM pg_roles JOIN used ON id = oid";
const ROLES: &str = "SELECT rolname, concat_ws(' ', 'CREATE ROLE', quote_ident(rolname), CASE WHEN rolsuper THEN 'SUPERUSER' END,
        CASE WHEN rolbypassrls THEN 'BYPASSRLS' END, CASE WHEN rolcanlogin THEN 'LOGIN' END,
        CASE WHEN NOT rolinherit THEN 'NOINHERIT' END) || ';' FROM pg_roles
    UNION ALL SELECT pg_get_userbyid(member), format('GRANT %I TO %I%s%s;', pg_get_userbyid(roleid), pg_get_userbyid(member),
        CASE WHEN admin_option THEN ' WITH ADMIN OPTION' END,
        CASE WHEN to_jsonb(m) ->> 'inherit_option' = 'false' THEN ' WITH INHERIT FALSE' END) FROM pg_auth_members m";

/// Returns an expression for the statements that give an object its owner and privileges, after all privileges were revoked.
/// The arguments are expressions too, and `object` gives a text such as `DATABASE shop`.
pub(super) fn statements(object: &str, owner: &str, acl: &str) -> String {
    format!(
        "format('ALTER %s OWNER TO %I;', {object}, pg_get_userbyid({owner})) || coalesce((
           SELECT string_agg(line, '' ORDER BY line COLLATE \"C\") FROM (
             SELECT DISTINCT format(E'\\nGRANT %s ON %s TO %s%s;', privilege_type, {object}, {GRANTEE},
               CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END) FROM aclexplode({acl})) AS grants (line)), '')"
    )
}

/// Returns `DATABASE name` for the target, and the statements of the source and of the target under that name.
fn of_databases(source: &mut Server, target: &mut Server) -> Result<[String; 3]> {
    let object = target.value("SELECT format('DATABASE %I', current_database())")?;
    let statements = statements(&format!("{}::text", escape_literal(&object)), "datdba", DATABASE_ACL);
    let sql = format!("SELECT {statements} FROM {THIS_DATABASE}");
    Ok([object, source.value(&sql)?, target.value(&sql)?])
}

/// Returns the statements that give the target's database the owner and the privileges of the source's.
pub(super) fn plan(source: &mut Server, target: &mut Server) -> Result<String> {
    let [object, theirs, ours] = of_databases(source, target)?;
    if theirs == ours {
        return Ok(String::new());
    }
    let grantees = target.column(&format!(
        "SELECT DISTINCT {GRANTEE} FROM aclexplode((SELECT {DATABASE_ACL} FROM {THIS_DATABASE}))"
    ))?;
    let revokes =
        Vec::from_iter(grantees.iter().map(|role| format!("REVOKE ALL ON {object} FROM {role} CASCADE;")));
    Ok(revokes.concat() + &theirs)
}

pub(super) fn differences(source: &mut Server, target: &mut Server) -> Result<Vec<Difference>> {
    let mut used = BTreeSet::from_iter([source.column(USED_ROLES)?, target.column(USED_ROLES)?].concat());
    // The import's own roles need other attributes on each side.
    used.remove(&source.value("SELECT session_user")?);
    used.remove(&target.value("SELECT session_user")?);
    let mut differences = Difference::all_between(&roles(source, &used)?, &roles(target, &used)?);
    let [_, theirs, ours] = of_databases(source, target)?;
    differences.extend((theirs != ours).then(|| Difference::between("ACL DATABASE", &theirs, &ours)));
    Ok(differences)
}

fn roles(server: &mut Server, used: &BTreeSet<String>) -> Result<Definitions> {
    let rows = server.query(ROLES)?;
    let mut roles = Definitions::new();
    for [name, statement] in BTreeSet::from_iter(rows.texts::<2>().filter(|[name, _]| used.contains(*name))) {
        roles.entry(format!("ROLE {name}")).or_default().extend([statement, "\n"]);
    }
    Ok(roles)
}
