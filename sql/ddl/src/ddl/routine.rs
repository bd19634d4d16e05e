//! ALTER and DROP of functions and procedures.

use sql_bind::bind::Names;
use sql_catalog::catalog::{Descriptor, FunctionDescriptor};
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{AlterAction, RoutineAction, RoutineKind, RoutineName, RoutineOptions};
use sql_types::registry::Registry;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::binding::resolve_type;
use super::dependency::{Object, required_by};
use super::names::{display, fold, new_schema, parts, unless_missing};
use super::{builtin, change, drop, extension, function, owner, setting};

pub(super) async fn alter(
    kind: RoutineKind,
    name: &RoutineName,
    action: &RoutineAction,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let mut routine = existing(kind, name, cx)?;
    let word = if routine.is_procedure { "procedure" } else { "function" };
    change::require_owner(cx, word, &routine.name, routine.owner)?;
    match action {
        RoutineAction::Shared(AlterAction::Rename(to)) => routine.name = fold(to),
        RoutineAction::Shared(AlterAction::SetSchema(schema)) => routine.schema = new_schema(schema, cx)?,
        RoutineAction::Shared(AlterAction::OwnerTo(role)) => {
            return owner::hand_over(Descriptor::Function(routine), role, cx).await;
        }
        RoutineAction::Shared(_) => return Err(SqlError::internal("an action of tables on a routine")),
        RoutineAction::Options(_) if routine.aggregate.is_some() => return Err(is_aggregate(name)),
        RoutineAction::Options(options) => {
            take_over(options, &mut routine, cx)?;
            return change::replace(cx, Descriptor::Function(routine)).await;
        }
        RoutineAction::DependsOn { extension, depends } => {
            let extension = extension::named(&fold(extension), cx)?.oid;
            routine.depends_on.retain(|known| *known != extension);
            routine.depends_on.extend((*depends).then_some(extension));
            return change::replace(cx, Descriptor::Function(routine)).await;
        }
    }
    let catalog = cx.txn.catalog().snapshot();
    let same =
        |other: &FunctionDescriptor| other.oid != routine.oid && other.arg_types() == routine.arg_types();
    if catalog.functions_named(routine.schema, &routine.name).any(same) {
        let schema = catalog.get(routine.schema).map_or("", |schema| schema.name());
        let message = format!("{word} {} already exists in schema \"{schema}\"", signature(&routine, cx));
        return Err(SqlError::new(SqlState::DUPLICATE_FUNCTION, message));
    }
    change::replace(cx, Descriptor::Function(routine)).await
}

/// What CREATE or ALTER says of a routine besides its arguments and its body.
pub(super) fn take_over(
    options: &RoutineOptions,
    routine: &mut FunctionDescriptor,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    if routine.is_procedure {
        options.require_of_procedure()?;
    }
    if options.leakproof == Some(true) && !cx.info.superuser {
        let message = "only superuser can define a leakproof function";
        return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
    }
    if options.rows.is_some() && !routine.returns_set {
        let message = "ROWS is not applicable when function does not return a set";
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    }
    routine.strict = options.strict.unwrap_or(routine.strict);
    routine.volatility = options.volatility.unwrap_or(routine.volatility);
    routine.for_owner = options.for_owner.unwrap_or(routine.for_owner);
    routine.leakproof = options.leakproof.unwrap_or(routine.leakproof);
    routine.parallel = options.parallel.or(routine.parallel);
    (routine.cost, routine.rows) = (options.cost.or(routine.cost), options.rows.or(routine.rows));
    let mut clauses = options.settings.iter();
    clauses.try_for_each(|clause| setting::change_clause(&mut routine.settings, clause, cx))
}

pub(super) async fn drop(
    kind: RoutineKind,
    routines: &[RoutineName],
    if_exists: bool,
    cascade: bool,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let mut found = vec![];
    for name in routines {
        match unless_missing(to_drop(kind, name, if_exists, cx), if_exists, cx)? {
            Some(routine) if routine.aggregate.is_some() && kind == RoutineKind::Function => {
                return Err(is_aggregate(name).with_hint("Use DROP AGGREGATE to drop aggregate functions."));
            }
            Some(routine) => {
                reject_member(&routine, cx)?;
                found.push(Object::Whole(routine.oid));
                drop::require_privileges(&Descriptor::Function(routine), &display(&name.name), cx)?;
            }
            None => {}
        }
    }
    drop::with_dependents(&found, cascade, cx).await
}

fn is_aggregate(name: &RoutineName) -> SqlError {
    SqlError::new(
        SqlState::WRONG_OBJECT_TYPE,
        format!("\"{}\" is an aggregate function", display(&name.name)),
    )
}

/// Reports 2BP01 for a function that a range type or an extension has made.
fn reject_member(routine: &FunctionDescriptor, cx: &ExecContext<'_>) -> Result<()> {
    let whole = routine.constructor_of.or(routine.extension);
    whole.map_or(Ok(()), |whole| Err(required_by(routine.oid, whole, cx)))
}

/// The same for one of PostgreSQL's own, or among an extension's rows.
fn reject_builtin(name: &RoutineName, cx: &ExecContext<'_>) -> Result<()> {
    let Some(row) = builtin::function(name, cx)? else { return Ok(()) };
    let cannot = format!("cannot drop function {}({}) because", row.name, shown(&row.args, cx));
    let code = SqlState::DEPENDENT_OBJECTS_STILL_EXIST;
    Err(match sql_types::registry::extension::bringing(row.oid).map(|known| known.name) {
        Some(extension) => SqlError::new(code, format!("{cannot} extension {extension} requires it"))
            .with_hint(format!("You can drop extension {extension} instead.")),
        None => SqlError::new(code, format!("{cannot} it is required by the database system")),
    })
}

/// The routine that DROP names, or why there is none.
fn to_drop(
    kind: RoutineKind,
    name: &RoutineName,
    if_exists: bool,
    cx: &ExecContext<'_>,
) -> Result<FunctionDescriptor> {
    if let Some(routine) = find(kind, name, cx)? {
        return Ok(routine);
    }
    reject_builtin(name, cx)?;
    Err(match if_exists {
        true => {
            SqlError::new(SqlState::UNDEFINED_FUNCTION, format!("{} does not exist", named(kind, name, cx)?))
        }
        false => missing(kind, name, cx),
    })
}

/// The routine that a statement names. One of another kind is an error when its arguments were given, and else as good
/// as none.
pub(super) fn find(
    kind: RoutineKind,
    name: &RoutineName,
    cx: &ExecContext<'_>,
) -> Result<Option<FunctionDescriptor>> {
    let Some(found) = function::find(&name.name, name.args.as_deref(), cx)? else { return Ok(None) };
    let fits = match kind {
        RoutineKind::Function => !found.is_procedure,
        RoutineKind::Procedure => found.is_procedure,
        RoutineKind::Aggregate => found.aggregate.is_some(),
        RoutineKind::Any => true,
    };
    if !fits && name.args.is_some() {
        let message = match kind {
            RoutineKind::Aggregate => format!("function {} is not an aggregate", signature(&found, cx)),
            _ => format!("{} is not a {}", signature(&found, cx), kind.word()),
        };
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
    }
    Ok(fits.then_some(found))
}

/// The routine that a statement names, or an error: 0A000 for one of PostgreSQL's own.
pub(super) fn existing(
    kind: RoutineKind,
    name: &RoutineName,
    cx: &ExecContext<'_>,
) -> Result<FunctionDescriptor> {
    if let Some(found) = find(kind, name, cx)? {
        return Ok(found);
    }
    let last = parts(&name.name)?.pop().unwrap_or_default();
    if Registry::get().procs_named(&last).is_empty() {
        return Err(missing(kind, name, cx));
    }
    Err(SqlError::not_built("changing a built-in function"))
}

pub(super) fn missing(kind: RoutineKind, name: &RoutineName, cx: &ExecContext<'_>) -> SqlError {
    let message = match &name.args {
        None => format!("could not find a {} named \"{}\"", kind.word(), display(&name.name)),
        Some(_) => match named(kind, name, cx) {
            Ok(named) => format!("{named} does not exist"),
            Err(error) => return error,
        },
    };
    SqlError::new(SqlState::UNDEFINED_FUNCTION, message)
}

/// `function name(types)`, as the statement has it.
fn named(kind: RoutineKind, name: &RoutineName, cx: &ExecContext<'_>) -> Result<String> {
    let given = name.args.iter().flatten();
    let types = given.map(|ty| Ok(resolve_type(cx, ty)?.oid)).collect::<Result<Vec<_>>>()?;
    Ok(format!("{} {}({})", kind.word(), display(&name.name), shown(&types, cx)))
}

fn signature(routine: &FunctionDescriptor, cx: &ExecContext<'_>) -> String {
    format!("{}({})", routine.name, shown(&routine.arg_types(), cx))
}

fn shown(types: &[Oid], cx: &ExecContext<'_>) -> String {
    let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
    types.iter().map(|ty| names.format_type(*ty, -1)).collect::<Vec<_>>().join(", ")
}
