//! `saga_export`: definitions as an SQL script. `pg_dump` knows no sagas.

use sql_bind::bind::Names;
use sql_catalog::catalog::{AclItem, SagaDescriptor};
use sql_catalog::privilege::member::{READ_ALL_DATA, has_privileges_of};
use sql_runtime::access::ExecContext;
use sql_state::info::SessionInfo;
use sql_types::quote::{quote_identifier, quote_literal};
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::definition::Definition;
use super::functions::current;

/// The script for one saga, or for all if `name` is null. Steps may hold secrets: 42501 unless the caller owns every one
/// of them or may read all data.
pub(super) async fn script(name: Datum, caller: &SessionInfo, cx: &mut ExecContext<'_>) -> Result<String> {
    let catalog = cx.txn.catalog().shared().clone();
    let names = Names { catalog: &catalog, session: caller };
    let mut sagas = match &name {
        Datum::Text(name) => vec![names.find_saga(name)?],
        _ => catalog.sagas().collect(),
    };
    sagas.sort_by_cached_key(|saga| names.saga_qualified(saga));
    // One transaction, so that no saga is ever visible without its privileges.
    let mut statements = vec!["BEGIN".to_owned()];
    for saga in sagas {
        if ![saga.owner, READ_ALL_DATA].iter().any(|role| has_privileges_of(&catalog, caller.role, *role)) {
            let message = format!("must be owner of saga {}", saga.name);
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
        }
        let (_, definition) = current(saga, cx).await?;
        statements.extend(statements_of(&names, saga, &definition)?);
    }
    Ok(statements.join(";\n") + ";\nCOMMIT;")
}

fn statements_of(names: &Names<'_>, saga: &SagaDescriptor, definition: &Definition) -> Result<Vec<String>> {
    let (name, owner) = (names.saga_qualified(saga), role(names, saga.owner)?);
    let path: Vec<_> = definition.types.schemas.iter().map(|schema| quote_identifier(schema)).collect();
    let path = if path.is_empty() { "''".to_owned() } else { path.join(", ") };
    let mut statements = vec![
        format!("SET LOCAL search_path = {path}"),
        format!("CREATE SAGA {name} {}", definition.body),
        format!("ALTER SAGA {name} OWNER TO {owner}"),
    ];
    statements
        .extend(saga.comment.iter().map(|text| format!("COMMENT ON SAGA {name} IS {}", quote_literal(text))));
    let Some(acl) = &saga.acl else { return Ok(statements) };
    statements.push(format!("REVOKE ALL ON SAGA {name} FROM PUBLIC, {owner}"));
    for item in in_grant_order(acl, saga.owner) {
        let option = if item.grant_options.is_empty() { "" } else { " WITH GRANT OPTION" };
        let grant = format!("GRANT EXECUTE ON SAGA {name} TO {}{option}", role(names, item.grantee)?);
        if item.grantor == saga.owner {
            statements.push(grant);
        } else {
            statements.extend([
                format!("SET LOCAL ROLE {}", role(names, item.grantor)?),
                grant,
                "SET LOCAL ROLE NONE".to_owned(),
            ]);
        }
    }
    Ok(statements)
}

/// Each item comes after one that gives its grantor the grant option.
fn in_grant_order(acl: &[AclItem], owner: Oid) -> Vec<&AclItem> {
    let (mut ordered, mut rest): (Vec<_>, Vec<_>) = acl.iter().partition(|item| item.grantor == owner);
    let mut at = 0;
    while let Some(given) = ordered.get(at).copied() {
        ordered.extend(
            rest.extract_if(.., |item| item.grantor == given.grantee && !given.grant_options.is_empty()),
        );
        at += 1;
    }
    // These grantors have the option through a role.
    ordered.extend(rest);
    ordered
}

fn role(names: &Names<'_>, role: Oid) -> Result<String> {
    if role == Oid::NONE {
        return Ok("PUBLIC".to_owned());
    }
    names
        .role(role)
        .map(quote_identifier)
        .ok_or_else(|| SqlError::internal(format!("role {role} of a saga does not exist")))
}
