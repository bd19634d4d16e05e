//! CREATE FUNCTION and PROCEDURE, DO. `unquoted`: bodies of the SQL standard.

mod alias;
mod unquoted;

use super::binding::{resolve_type, usable_type, with_binder};
use super::names::{self, display, fold, parts};
use super::{change, routine, stored, temporary};
use sql_bind::bind::body::{as_read, program_of};
use sql_bind::bind::is_polymorphic;
use sql_bind::bind::{Names, SupportFunction, support_function};
use sql_catalog::catalog::{Descriptor, FunctionArg, FunctionColumn, FunctionDescriptor};
use sql_catalog::privilege::need::require_execute;
use sql_plan::expr::routine::extra_check;
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::{Argument, ArgumentMode, CreateFunction, FunctionBody, Returned};
use sql_syntax::plpgsql::program::Reading;
use sql_syntax::words::FunctionLanguage;
use sql_types::registry::Registry;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};
use sqlparser::ast::{DataType, ObjectName};

pub(super) async fn create(create: &CreateFunction, cx: &mut ExecContext<'_>) -> Result<()> {
    let (schema, name) = temporary::target(&create.name, false, cx).await?;
    let function = described(create, schema, name, cx)?;
    add(function, create.or_replace, cx).await
}

/// Gives a new function its OID, or puts it in place of the one with its name and arguments.
pub(super) async fn add(
    mut function: FunctionDescriptor,
    or_replace: bool,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let types = function.arg_types();
    let catalog = cx.txn.catalog().snapshot();
    let existing =
        catalog.functions_named(function.schema, &function.name).find(|f| f.arg_types() == types).cloned();
    let Some(existing) = existing else {
        function.oid = cx.node.next_oid().await?;
        return change::create(cx, Descriptor::Function(function)).await;
    };
    if !or_replace {
        let message = format!("function \"{}\" already exists with same argument types", function.name);
        return Err(SqlError::new(SqlState::DUPLICATE_FUNCTION, message));
    }
    change::require_owner(cx, "function", &existing.name, existing.owner)?;
    super::extension::member::reject_foreign(existing.oid, cx)?;
    if existing.kind() != function.kind() {
        let kind = match existing.kind() {
            'p' => "a procedure",
            'a' => "an aggregate function",
            _ => "a function",
        };
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, "cannot change routine kind")
            .with_detail(format!("\"{}\" is {kind}.", existing.name)));
    }
    reject_other_face(&existing, &function, cx)?;
    function.oid = existing.oid;
    (function.owner, function.acl, function.comment) = (existing.owner, existing.acl, existing.comment);
    function.extension = existing.extension;
    change::replace(cx, Descriptor::Function(function)).await
}

/// Reports 42P13 for what callers of a function would notice, and OR REPLACE does not change.
fn reject_other_face(old: &FunctionDescriptor, new: &FunctionDescriptor, cx: &ExecContext<'_>) -> Result<()> {
    let defaults =
        |function: &FunctionDescriptor| function.args.iter().filter(|a| a.default.is_some()).count();
    // The name of a function's only column is not a part of its type.
    let row = |function: &FunctionDescriptor| -> Vec<(String, Oid)> {
        let columns = function.columns.iter().filter(|_| function.returns.oid == Oid::RECORD);
        columns.map(|column| (column.name.clone(), column.ty.oid)).collect()
    };
    let renamed =
        old.args.iter().zip(&new.args).find(|(old, new)| !old.name.is_empty() && old.name != new.name);
    let message = match renamed {
        _ if (old.returns.oid, old.returns_set, row(old)) != (new.returns.oid, new.returns_set, row(new)) => {
            "cannot change return type of existing function".to_owned()
        }
        Some((old, _)) => format!("cannot change name of input parameter \"{}\"", old.name),
        None if defaults(new) < defaults(old) => {
            "cannot remove parameter defaults from existing function".to_owned()
        }
        None => return Ok(()),
    };
    let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
    let types: Vec<String> = new.arg_types().iter().map(|ty| names.format_type(*ty, -1)).collect();
    let word = match new.kind() {
        'p' => "PROCEDURE",
        'a' => "AGGREGATE",
        _ => "FUNCTION",
    };
    let hint = format!("Use DROP {word} {}({}) first.", new.name, types.join(","));
    Err(SqlError::new(SqlState::INVALID_FUNCTION_DEFINITION, message).with_hint(hint))
}

/// What a statement makes, without its OID.
pub(super) fn described(
    create: &CreateFunction,
    schema: Oid,
    name: String,
    cx: &mut ExecContext<'_>,
) -> Result<FunctionDescriptor> {
    let given = create.args.iter().filter(|arg| arg.mode != ArgumentMode::Out);
    let args = given.map(|arg| argument(arg, cx)).collect::<Result<Vec<_>>>()?;
    let variadic = is_variadic(&create.args, create.is_procedure, cx)?;
    reject_same_names(&create.args)?;
    if args.windows(2).any(|pair| pair[0].default.is_some() && pair[1].default.is_none()) {
        let message = "input parameters after one with a default value must also have defaults";
        return Err(SqlError::new(SqlState::INVALID_FUNCTION_DEFINITION, message));
    }
    let mut from_default = create.args.iter().skip_while(|arg| arg.default.is_none());
    if create.is_procedure && from_default.any(|arg| arg.mode == ArgumentMode::Out) {
        let message = "procedure OUT parameters cannot appear after one with a default value";
        return Err(SqlError::new(SqlState::INVALID_FUNCTION_DEFINITION, message));
    }
    let columns = columns(create, cx)?;
    let returns = match (create.is_procedure, &columns[..]) {
        (false, _) => returned(create, &columns, cx)?,
        (true, []) => TypeRef::of(Oid::VOID),
        (true, _) => TypeRef::of(Oid::RECORD),
    };
    if create.language == FunctionLanguage::Sql && matches!(returns.oid, Oid::TRIGGER | Oid::EVENT_TRIGGER) {
        let message =
            format!("SQL functions cannot return type {}", sql_types::types::format_type(returns.oid, -1));
        return Err(SqlError::new(SqlState::INVALID_FUNCTION_DEFINITION, message));
    }
    let body = if let FunctionBody::Quoted(text) = &create.body { &text[..] } else { "" };
    let mut function = FunctionDescriptor {
        is_procedure: create.is_procedure,
        variadic,
        returns_set: matches!(create.returns, Some(Returned::SetOf(_) | Returned::Table(_))),
        columns,
        language: create.language,
        volatility: 'v',
        cost: None,
        ..internal((schema, name), args, returns, body, cx)
    };
    routine::take_over(&create.options, &mut function, cx)?;
    if function.language == FunctionLanguage::Internal {
        alias::resolve(&mut function)?;
    }
    check_polymorphic(&function, cx)?;
    function.unquoted = unquoted::bound(&create.body, &function, cx)?;
    // If this fails, the body could not run either.
    let own = cx.info.under_settings(&function.settings, cx.txn.catalog().snapshot())?;
    if cx.info.settings.get("check_function_bodies").is_none_or(|value| value == "on") {
        check_body(&*as_read(&function, &own)?, cx)?;
    }
    Ok(function)
}

/// Rejects a body that cannot run, judging by its text.
fn check_body(function: &FunctionDescriptor, cx: &mut ExecContext<'_>) -> Result<()> {
    let program = sql_types::interrupt::abortable(|| program_of(function, Reading::ToCheck))?;
    let Some(setting) = extra_check(cx.info, "shadowed_variables") else { return Ok(()) };
    for name in &program.shadowing {
        let message = format!("variable \"{name}\" shadows a previously defined variable");
        let error = SqlError::new(SqlState::DUPLICATE_ALIAS, message);
        if setting == "extra_errors" {
            return Err(error);
        }
        cx.warning(error);
    }
    Ok(())
}

/// Reports 42P13 for a polymorphic result whose type no argument determines.
fn check_polymorphic(function: &FunctionDescriptor, cx: &ExecContext<'_>) -> Result<()> {
    const FAMILIES: [&[Oid]; 4] = [
        &[Oid::ANYRANGE, Oid::ANYMULTIRANGE],
        &[Oid::ANYCOMPATIBLERANGE, Oid::ANYCOMPATIBLEMULTIRANGE],
        &[Oid::ANYELEMENT, Oid::ANYARRAY, Oid::ANYNONARRAY, Oid::ANYENUM, Oid::ANYRANGE, Oid::ANYMULTIRANGE],
        &[
            Oid::ANYCOMPATIBLE,
            Oid::ANYCOMPATIBLEARRAY,
            Oid::ANYCOMPATIBLENONARRAY,
            Oid::ANYCOMPATIBLERANGE,
            Oid::ANYCOMPATIBLEMULTIRANGE,
        ],
    ];
    let results = [function.returns].into_iter().chain(function.columns.iter().map(|column| column.ty));
    for result in results.map(|ty| ty.oid).filter(|ty| is_polymorphic(*ty)) {
        let Some(family @ [rest @ .., last]) = FAMILIES.into_iter().find(|family| family.contains(&result))
        else {
            continue;
        };
        if function.args.iter().any(|arg| family.contains(&arg.ty.oid)) {
            continue;
        }
        let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
        let name = |ty: &Oid| names.format_type(*ty, -1);
        let (first, comma) =
            (rest.iter().map(name).collect::<Vec<_>>().join(", "), if rest.len() > 1 { "," } else { "" });
        let detail = format!(
            "A result of type {} requires at least one input of type {first}{comma} or {}.",
            name(&result),
            name(last)
        );
        return Err(SqlError::new(
            SqlState::INVALID_FUNCTION_DEFINITION,
            "cannot determine result data type",
        )
        .with_detail(detail));
    }
    Ok(())
}

/// An immutable function whose work the server does, without its OID.
pub(super) fn internal(
    (schema, name): (Oid, String),
    args: Vec<FunctionArg>,
    returns: TypeRef,
    body: &str,
    cx: &ExecContext<'_>,
) -> FunctionDescriptor {
    FunctionDescriptor {
        oid: Oid::NONE,
        database: cx.info.database,
        name,
        is_procedure: false,
        schema,
        owner: cx.info.role,
        args,
        variadic: false,
        returns,
        returns_set: false,
        columns: vec![],
        language: FunctionLanguage::Internal,
        body: body.to_owned(),
        unquoted: None,
        symbol: None,
        strict: false,
        volatility: 'i',
        for_owner: false,
        settings: vec![],
        leakproof: false,
        parallel: None,
        cost: Some(1.0),
        rows: None,
        depends_on: vec![],
        extension: None,
        constructor_of: None,
        aggregate: None,
        acl: None,
        comment: None,
    }
}

/// The function, PostgreSQL's or a user-defined one, that a definition names for arguments of those types.
pub(super) fn support(name: &ObjectName, args: &[Oid], cx: &ExecContext<'_>) -> Result<SupportFunction> {
    let (schema, own) = names::qualified(parts(name)?, cx)?;
    let schema = schema.map(|schema| names::schema_named(&schema, cx)).transpose()?;
    let found = with_binder(cx, |bind_cx| support_function(bind_cx, schema, &own, args))?;
    require_execute(cx.txn.catalog().snapshot(), cx.info.role, found.oid)?;
    Ok(found)
}

/// Whether the last argument takes the elements of an array. 42P13 for one that is not an array, or not the last.
pub(super) fn is_variadic(args: &[Argument], is_procedure: bool, cx: &ExecContext<'_>) -> Result<bool> {
    let Some(at) = args.iter().position(|arg| arg.mode == ArgumentMode::Variadic) else {
        return Ok(false);
    };
    let rejected = |message| Err(SqlError::new(SqlState::INVALID_FUNCTION_DEFINITION, message));
    let mut behind = args[at + 1..].iter();
    if behind.clone().any(|arg| arg.mode != ArgumentMode::Out) {
        return rejected("VARIADIC parameter must be the last input parameter");
    }
    if is_procedure && behind.next().is_some() {
        return rejected("VARIADIC parameter must be the last parameter");
    }
    let ty = resolve_type(cx, &args[at].ty)?.oid;
    let is_array = matches!(ty, Oid::ANYARRAY | Oid::ANYCOMPATIBLEARRAY)
        || Registry::get().array_element(ty).is_some()
        || cx.txn.catalog().snapshot().user_array_element(ty).is_some();
    if is_array { Ok(true) } else { rejected("VARIADIC parameter must be an array") }
}

/// Reports 42P13 for a name that two arguments of one direction have.
fn reject_same_names(args: &[Argument]) -> Result<()> {
    let names = |wanted: fn(ArgumentMode) -> bool| {
        args.iter().filter(move |arg| wanted(arg.mode)).filter_map(|arg| arg.name.as_ref()).map(fold)
    };
    let given = names(|mode| mode != ArgumentMode::Out);
    let output_names = names(|mode| matches!(mode, ArgumentMode::Out | ArgumentMode::InOut));
    let twice = |mut names: Vec<String>| {
        names.sort_unstable();
        names.windows(2).find(|pair| pair[0] == pair[1]).map(|pair| pair[0].clone())
    };
    let Some(name) = twice(given.collect()).or_else(|| twice(output_names.collect())) else { return Ok(()) };
    let message = format!("parameter name \"{name}\" used more than once");
    Err(SqlError::new(SqlState::INVALID_FUNCTION_DEFINITION, message))
}

/// The type of an argument or a result. As in PostgreSQL, its length or scale is discarded.
fn signature_type(cx: &ExecContext<'_>, ty: &DataType) -> Result<TypeRef> {
    Ok(usable_type(cx, ty)?.with_typmod(-1))
}

/// The named columns of the result.
fn columns(create: &CreateFunction, cx: &ExecContext<'_>) -> Result<Vec<FunctionColumn>> {
    let mut columns: Vec<FunctionColumn> = vec![];
    let mut behind = 0;
    let mut add = |arg: &Argument, mode, behind| {
        let ty = signature_type(cx, &arg.ty)?;
        let name = arg.name.as_ref().map_or_else(|| format!("column{}", columns.len() + 1), fold);
        columns.push(FunctionColumn { name, ty, mode, behind });
        Ok::<_, SqlError>(())
    };
    for arg in &create.args {
        match arg.mode {
            ArgumentMode::In | ArgumentMode::Variadic => {}
            ArgumentMode::Out => add(arg, 'o', behind)?,
            ArgumentMode::InOut => add(arg, 'b', behind)?,
        }
        behind += usize::from(arg.mode != ArgumentMode::Out);
    }
    if let Some(Returned::Table(table)) = &create.returns {
        if create.args.iter().any(|arg| matches!(arg.mode, ArgumentMode::Out | ArgumentMode::InOut)) {
            let message = "OUT and INOUT arguments aren't allowed in TABLE functions";
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        table.iter().try_for_each(|arg| add(arg, 't', behind))?;
    }
    Ok(columns)
}

/// The type of one result.
fn returned(create: &CreateFunction, columns: &[FunctionColumn], cx: &ExecContext<'_>) -> Result<TypeRef> {
    let wrong = |message: String| SqlError::new(SqlState::INVALID_FUNCTION_DEFINITION, message);
    let declared = match &create.returns {
        Some(Returned::Void) => Some(TypeRef::of(Oid::VOID)),
        Some(Returned::Value(ty) | Returned::SetOf(ty)) => Some(signature_type(cx, ty)?),
        Some(Returned::Table(_)) | None => None,
    };
    let of_columns = match columns {
        [] => return declared.ok_or_else(|| wrong("function result type must be specified".into())),
        [only] => only.ty,
        _ => TypeRef::of(Oid::RECORD),
    };
    if declared.is_some_and(|declared| declared.oid != of_columns.oid) {
        let names = Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
        let shown = names.format_type(of_columns.oid, -1);
        return Err(wrong(format!("function result type must be {shown} because of OUT parameters")));
    }
    Ok(of_columns)
}

pub(super) fn argument(arg: &Argument, cx: &ExecContext<'_>) -> Result<FunctionArg> {
    let (name, ty) = (arg.name.as_ref().map(fold).unwrap_or_default(), signature_type(cx, &arg.ty)?);
    let default = arg
        .default
        .as_ref()
        .map(|default| stored::stored_value_text(cx, default.to_string(), None, ty))
        .transpose()?;
    if let Some(text) = &default {
        with_binder(cx, |bind_cx| sql_bind::bind::body::bind_calling_text(bind_cx, text, None, ty))?;
    }
    Ok(FunctionArg { name, ty, default })
}

/// The function of a name and argument types; without types the only one of that name.
pub(super) fn find(
    name: &ObjectName,
    args: Option<&[DataType]>,
    cx: &ExecContext<'_>,
) -> Result<Option<FunctionDescriptor>> {
    let parts = parts(name)?;
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    let all = names::functions(&parts, cx)?;
    let Some(args) = args else {
        if all.len() > 1 {
            let message = format!("function name \"{}\" is not unique", display(name));
            return Err(SqlError::new(SqlState::AMBIGUOUS_FUNCTION, message)
                .with_hint("Specify the argument list to select the function unambiguously."));
        }
        return Ok(all.first().map(|f| (*f).clone()));
    };
    let types = args.iter().map(|ty| Ok(resolve_type(cx, ty)?.oid)).collect::<Result<Vec<_>>>()?;
    Ok(all.into_iter().find(|f| f.arg_types() == types).cloned())
}
