//! CREATE, ALTER and DROP OPERATOR.

use super::binding::{require_usage, resolve_type, usable_type};
use super::dependency::Object;
use super::names::{self, display, fold};
use super::{builtin, change, drop, function, owner};
use sql_bind::bind::Names;
use sql_catalog::catalog::{Descriptor, OperatorDescriptor};
use sql_catalog::privilege::need::require_execute;
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{
    AlterAction, OperatorName, OperatorSignature, OperatorStatement, Parameters, RoutineName,
};
use sql_types::registry::{ProcKind, Registry};
use sql_types::types::TypeLookup;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{DataType, Ident, ObjectName};

/// These imply MERGES.
const OBSOLETE: [&str; 4] = ["sort1", "sort2", "ltcmp", "gtcmp"];
const ATTRIBUTES: [&str; 10] = [
    "leftarg",
    "rightarg",
    "function",
    "procedure",
    "commutator",
    "negator",
    "restrict",
    "join",
    "hashes",
    "merges",
];

pub(super) async fn run(statement: &OperatorStatement, cx: &mut ExecContext<'_>) -> Result<&'static str> {
    match statement {
        OperatorStatement::Create(name, given) => create(name, given, cx).await.map(|()| "CREATE OPERATOR"),
        OperatorStatement::Alter(operator, action) => {
            alter(operator, action, cx).await.map(|()| "ALTER OPERATOR")
        }
        OperatorStatement::Set(operator, given) => set(operator, given, cx).await.map(|()| "ALTER OPERATOR"),
        OperatorStatement::Drop { operators, if_exists, cascade } => {
            drop(operators, *if_exists, *cascade, cx).await.map(|()| "DROP OPERATOR")
        }
    }
}

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::INVALID_FUNCTION_DEFINITION, message)
}

fn names<'c>(cx: &'c ExecContext<'_>) -> Names<'c> {
    Names { catalog: cx.txn.catalog().snapshot(), session: cx.info }
}

/// An operator without a function, in the schema that a new one of that name goes to.
fn shell(name: &OperatorName, [left, right]: [Oid; 2], cx: &ExecContext<'_>) -> Result<OperatorDescriptor> {
    let parts = name.schema.iter().cloned().chain([Ident::with_quote('"', &name.symbol)]);
    let (schema, name) = names::target(&ObjectName::from(parts.collect::<Vec<_>>()), cx)?;
    let (database, owner) = (cx.info.database, cx.info.role);
    Ok(OperatorDescriptor { database, name, schema, owner, left, right, ..Default::default() })
}

async fn create(name: &OperatorName, given: &Parameters, cx: &mut ExecContext<'_>) -> Result<()> {
    for other in given.beside(&[&ATTRIBUTES[..], &OBSOLETE].concat()) {
        cx.warning(other.unknown("operator"));
    }
    let mut new = described(name, given, cx)?;
    new.oid = match find_in(&[new.schema], &new.name, [new.left, new.right], cx) {
        None => cx.node.next_oid().await?,
        Some(taken) => {
            match cx.txn.catalog().snapshot().operator(taken).filter(|it| it.function == Oid::NONE) {
                Some(shell) => {
                    super::extension::member::reject_foreign(taken, cx)?;
                    change::require_owner(cx, "operator", &shell.name, shell.owner).map(|()| taken)?
                }
                None => return Err(change::taken(&Descriptor::Operator(new))),
            }
        }
    };
    if let Some(commutator) = given.operator("commutator") {
        new.commutator = linked(commutator, [new.right, new.left], &new, cx).await?;
    }
    if let Some(negator) = given.operator("negator") {
        new.negator = linked(negator, [new.left, new.right], &new, cx).await?;
        if new.negator == new.oid {
            return Err(invalid("operator cannot be its own negator or sort operator"));
        }
    }
    let (oid, commutator, negator) = (new.oid, new.commutator, new.negator);
    match cx.txn.catalog().snapshot().get(oid) {
        Some(_) => change::replace(cx, Descriptor::Operator(new)).await?,
        None => change::create(cx, Descriptor::Operator(new)).await?,
    }
    relink(commutator, |other| &mut other.commutator, (Oid::NONE, oid), cx).await?;
    relink(negator, |other| &mut other.negator, (Oid::NONE, oid), cx).await
}

/// The operator without its OID and its links to others.
fn described(name: &OperatorName, given: &Parameters, cx: &ExecContext<'_>) -> Result<OperatorDescriptor> {
    let function = given.object("function").or(given.object("procedure"));
    let function = function.ok_or_else(|| invalid("operator function must be specified"))?;
    let operand = |side| given.ty(side).map_or(Ok(Oid::NONE), |ty| usable_type(cx, ty).map(|ty| ty.oid));
    let mut new = match [operand("leftarg")?, operand("rightarg")?] {
        [Oid::NONE, Oid::NONE] => return Err(invalid("operator argument types must be specified")),
        [_, Oid::NONE] => {
            return Err(invalid("operator right argument type must be specified")
                .with_detail("Postfix operators are not supported."));
        }
        operands => shell(name, operands, cx)?,
    };
    let types = ["leftarg", "rightarg"].into_iter().filter_map(|side| given.ty(side).cloned()).collect();
    (new.function, new.result) = implementation(function, types, &new, cx)?;
    require_execute(cx.txn.catalog().snapshot(), cx.info.role, new.function)?;
    require_usage(cx, new.result)?;
    set_estimators(&mut new, given, cx)?;
    new.hashes = given.flag("hashes")?.unwrap_or(false);
    new.merges = given.flag("merges")?.unwrap_or(false) || OBSOLETE.iter().any(|name| given.has(name));
    check(&new, given.has("commutator"), given.has("negator"))?;
    Ok(new)
}

/// The function that takes exactly the operands, and its result type.
fn implementation(
    name: &ObjectName,
    types: Vec<DataType>,
    operator: &OperatorDescriptor,
    cx: &ExecContext<'_>,
) -> Result<(Oid, Oid)> {
    let own = function::find(name, Some(&types), cx)?.filter(|function| function.kind() == 'f');
    let builtin = builtin::function(&RoutineName { name: name.clone(), args: Some(types) }, cx)?;
    let builtin = builtin.filter(|row| row.kind == ProcKind::Function).map(|row| (row.oid, row.ret));
    builtin.or(own.map(|function| (function.oid, function.returns.oid))).ok_or_else(|| {
        let types: Vec<String> = operator.operands().iter().map(|ty| names(cx).type_shown(*ty)).collect();
        let message = format!("function {}({}) does not exist", display(name), types.join(", "));
        SqlError::new(SqlState::UNDEFINED_FUNCTION, message)
    })
}

/// RESTRICT and JOIN. Only built-in functions take the planner's `internal` arguments.
fn set_estimators(operator: &mut OperatorDescriptor, given: &Parameters, cx: &ExecContext<'_>) -> Result<()> {
    const INTERNAL: Oid = Oid(2281);
    let restrict = [INTERNAL, Oid::OID, INTERNAL, Oid::INT4];
    let join = [INTERNAL, Oid::OID, INTERNAL, Oid::INT2, INTERNAL];
    for (attribute, args, field) in
        [("restrict", &restrict[..], &mut operator.restrict), ("join", &join, &mut operator.join)]
    {
        let Some(name) = given.object(attribute) else { continue };
        let last = names::parts(name)?.pop().unwrap_or_default();
        *field = match Registry::get().procs_named(&last).iter().find(|row| *row.args == *args) {
            Some(row) => row.oid,
            None if last == "none" => Oid::NONE,
            None => {
                let args: Vec<String> = args.iter().map(|ty| names(cx).type_shown(*ty)).collect();
                let message = format!("function {}({}) does not exist", display(name), args.join(", "));
                return Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, message));
            }
        };
    }
    Ok(())
}

/// Reports 42P13 for an attribute that only binary or Boolean operators have.
fn check(operator: &OperatorDescriptor, has_commutator: bool, has_negator: bool) -> Result<()> {
    let joins = [
        (operator.join != Oid::NONE, "have join selectivity"),
        (operator.merges, "merge join"),
        (operator.hashes, "hash"),
    ];
    let binary = [(has_commutator, "have commutators")].into_iter().chain(joins);
    let boolean =
        [(has_negator, "have negators"), (operator.restrict != Oid::NONE, "have restriction selectivity")];
    let binary = binary.filter(|_| operator.left == Oid::NONE).map(|it| ("binary", it));
    let boolean =
        boolean.into_iter().chain(joins).filter(|_| operator.result != Oid::BOOL).map(|it| ("boolean", it));
    match binary.chain(boolean).find(|(_, (is_given, _))| *is_given) {
        Some((kind, (_, what))) => Err(invalid(format!("only {kind} operators can {what}"))),
        None => Ok(()),
    }
}

/// The commutator or negator of a new operator: an existing one, itself, or a new shell.
async fn linked(
    name: &OperatorName,
    operands: [Oid; 2],
    new: &OperatorDescriptor,
    cx: &mut ExecContext<'_>,
) -> Result<Oid> {
    if let Some(found) = find(name, operands, cx)? {
        let owner =
            cx.txn.catalog().snapshot().operator(found).map_or(Oid::BOOTSTRAP_ROLE, |other| other.owner);
        return change::require_owner(cx, "operator", &name.symbol, owner).map(|()| found);
    }
    let shell = shell(name, operands, cx)?;
    if (shell.schema, &shell.name, operands) == (new.schema, &new.name, [new.left, new.right]) {
        return Ok(new.oid);
    }
    let oid = cx.node.next_oid().await?;
    change::create(cx, Descriptor::Operator(OperatorDescriptor { oid, ..shell })).await.map(|()| oid)
}

/// Changes a link of a user-defined operator from one operator to another.
async fn relink(
    operator: Oid,
    link: fn(&mut OperatorDescriptor) -> &mut Oid,
    (from, to): (Oid, Oid),
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let Some(mut operator) = cx.txn.catalog().snapshot().operator(operator).cloned() else { return Ok(()) };
    if std::mem::replace(link(&mut operator), to) != from {
        return Ok(());
    }
    change::replace(cx, Descriptor::Operator(operator)).await
}

/// Clears the links to an operator that has been dropped.
pub(super) async fn unlink(dropped: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    let others = cx
        .txn
        .catalog()
        .snapshot()
        .operators()
        .filter(|it| it.commutator == dropped || it.negator == dropped);
    for other in others.map(|it| it.oid).collect::<Vec<_>>() {
        relink(other, |other| &mut other.commutator, (dropped, Oid::NONE), cx).await?;
        relink(other, |other| &mut other.negator, (dropped, Oid::NONE), cx).await?;
    }
    Ok(())
}

fn find_in(schemas: &[Oid], symbol: &str, operands: [Oid; 2], cx: &ExecContext<'_>) -> Option<Oid> {
    names(cx).operators_in(schemas, symbol).into_iter().find(|(_, own)| *own == operands).map(|(oid, _)| oid)
}

fn find(name: &OperatorName, operands: [Oid; 2], cx: &ExecContext<'_>) -> Result<Option<Oid>> {
    let schemas = match &name.schema {
        Some(schema) => vec![names::usable_schema(&fold(schema), cx)?],
        None => names(cx).path(),
    };
    Ok(find_in(&schemas, &name.symbol, operands, cx))
}

/// A built-in or user-defined operator.
pub(super) fn resolve(name: &OperatorName, [left, right]: [Oid; 2], cx: &ExecContext<'_>) -> Result<Oid> {
    find(name, [left, right], cx)?.ok_or_else(|| {
        let shown = |ty| if ty == Oid::NONE { String::new() } else { names(cx).type_shown(ty) };
        let message = format!("{} {} {}", shown(left), written(name), shown(right));
        SqlError::new(SqlState::UNDEFINED_FUNCTION, format!("operator does not exist: {}", message.trim()))
    })
}

/// The user-defined operator that a statement names.
pub(super) fn existing(signature: &OperatorSignature, cx: &ExecContext<'_>) -> Result<OperatorDescriptor> {
    let left = signature.left.as_ref().map_or(Ok(Oid::NONE), |ty| resolve_type(cx, ty).map(|ty| ty.oid))?;
    let right = resolve_type(cx, &signature.right)?.oid;
    let found = resolve(&signature.name, [left, right], cx)?;
    cx.txn.catalog().snapshot().operator(found).cloned().ok_or_else(|| {
        let shown = names(cx).reg_output(Oid::REGOPERATOR, found).unwrap_or_default();
        SqlError::not_built(format!("changing the built-in operator {shown}"))
    })
}

fn written(name: &OperatorName) -> String {
    name.schema.iter().map(|schema| fold(schema) + ".").chain([name.symbol.clone()]).collect()
}

fn own(signature: &OperatorSignature, cx: &ExecContext<'_>) -> Result<OperatorDescriptor> {
    let operator = existing(signature, cx)?;
    change::require_owner(cx, "operator", &operator.name, operator.owner).map(|()| operator)
}

async fn alter(signature: &OperatorSignature, action: &AlterAction, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut operator = own(signature, cx)?;
    match action {
        AlterAction::OwnerTo(role) => {
            return owner::hand_over(Descriptor::Operator(operator), role, cx).await;
        }
        AlterAction::SetSchema(schema) => operator.schema = names::new_schema(schema, cx)?,
        _ => return Err(SqlError::internal("an action of tables on an operator")),
    }
    let same = find_in(&[operator.schema], &operator.name, [operator.left, operator.right], cx);
    if same.is_some_and(|same| same != operator.oid) {
        return Err(change::taken(&Descriptor::Operator(operator)));
    }
    change::replace(cx, Descriptor::Operator(operator)).await
}

async fn set(signature: &OperatorSignature, given: &Parameters, cx: &mut ExecContext<'_>) -> Result<()> {
    let mut operator = own(signature, cx)?;
    if let Some(other) = given.beside(&["restrict", "join"]).next() {
        let fixed = format!("operator attribute \"{}\" cannot be changed", other.name);
        let is_known = ATTRIBUTES.contains(&&*other.name);
        return Err(if is_known {
            SqlError::new(SqlState::SYNTAX_ERROR, fixed)
        } else {
            other.unknown("operator")
        });
    }
    set_estimators(&mut operator, given, cx)?;
    check(&operator, false, false)?;
    change::replace(cx, Descriptor::Operator(operator)).await
}

async fn drop(
    operators: &[OperatorSignature],
    if_exists: bool,
    cascade: bool,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let mut found = vec![];
    for signature in operators {
        let operator = existing(signature, cx).map_err(|error| match error.code() {
            SqlState::UNDEFINED_FUNCTION if if_exists => {
                SqlError::new(error.code(), format!("operator {} does not exist", written(&signature.name)))
            }
            _ => error,
        });
        let Some(operator) = names::unless_missing(operator, if_exists, cx)? else { continue };
        found.push(Object::Whole(operator.oid));
        drop::require_privileges(&Descriptor::Operator(operator), &written(&signature.name), cx)?;
    }
    drop::with_dependents(&found, cascade, cx).await
}
