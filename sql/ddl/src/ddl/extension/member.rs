//! The objects that belong to an external extension: those that its scripts create, and those of ALTER EXTENSION ADD.

use sql_bind::bind::Names;
use sql_catalog::catalog::{AclItem, CatalogSnapshot, Descriptor, ExtensionDescriptor, ExternalExtension};
use sql_catalog::privilege;
use sql_runtime::access::ExecContext;
use sql_syntax::ddl::CommentOn;
use sql_types::{Oid, Result, SqlError, SqlState};

use crate::ddl::dependency::{Object, describe, kind_word, required_by};
use crate::ddl::{cast, change, comment, drop, operator, operator_family, routine};

/// Makes a new object or cast a member of the extension whose script is running.
pub(in crate::ddl) fn note_created(object: Oid, cx: &ExecContext<'_>) {
    let catalog = cx.txn.catalog().snapshot();
    if let Some((_, script)) = catalog.running_script().filter(|_| can_join(object, catalog)) {
        script.lock().created.insert(object);
    }
}

/// Whether an object exists and is of a kind that can be a member. Parts of a table follow that.
fn can_join(object: Oid, catalog: &CatalogSnapshot) -> bool {
    match catalog.get(object).map(|found| &**found) {
        Some(Descriptor::Index(_)) => false,
        Some(Descriptor::Schema(_) | Descriptor::EventTrigger(_) | Descriptor::Foreign(_)) => {
            !catalog.is_temporary(object)
        }
        Some(other) => other.schema().is_some_and(|schema| !catalog.is_temporary(schema)),
        None => catalog.casts().iter().any(|cast| cast.oid == object),
    }
}

pub(in crate::ddl) fn as_object(member: Oid, catalog: &CatalogSnapshot) -> Object {
    if catalog.get(member).is_some() { Object::Whole(member) } else { Object::Cast(member) }
}

/// Returns the extension without which an object cannot be dropped. Its own scripts may drop the object.
pub(in crate::ddl) fn holder(object: Object, catalog: &CatalogSnapshot) -> Option<&ExtensionDescriptor> {
    let (Object::Whole(oid) | Object::Cast(oid)) = object else { return None };
    catalog.owning_extension(oid).filter(|it| it.external.as_ref().is_some_and(|it| it.running.is_none()))
}

/// Fails with 2BP01 if a member is among the objects to drop, but its extension is not.
pub(in crate::ddl) fn reject_drop(objects: &[Object], cx: &ExecContext<'_>) -> Result<()> {
    objects.iter().try_for_each(|object| match holder(*object, cx.txn.catalog().snapshot()) {
        Some(it) if !objects.contains(&Object::Whole(it.oid)) => Err(required_by(object.home(), it.oid, cx)),
        _ => Ok(()),
    })
}

/// Fails with 55000 if a script's OR REPLACE or IF NOT EXISTS meets an object of somebody else, who would keep control of it.
pub(in crate::ddl) fn reject_foreign(existing: Oid, cx: &ExecContext<'_>) -> Result<()> {
    let Some((extension, _)) = cx.txn.catalog().snapshot().running_script() else { return Ok(()) };
    require_member(existing, extension, cx).map_err(|error| {
        error.with_detail("An extension is not allowed to replace or reuse an object that it does not own.")
    })
}

fn require_member(object: Oid, extension: &ExtensionDescriptor, cx: &ExecContext<'_>) -> Result<()> {
    match cx.txn.catalog().snapshot().owning_extension(object) {
        Some(owner) if owner.oid == extension.oid => Ok(()),
        _ => Err(misplaced(object, "is not a member of", extension, cx)),
    }
}

fn misplaced(object: Oid, relation: &str, extension: &ExtensionDescriptor, cx: &ExecContext<'_>) -> SqlError {
    let catalog = cx.txn.catalog().snapshot();
    let object = describe(&Names { catalog, session: cx.info }, as_object(object, catalog));
    SqlError::new(
        SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
        format!("{object} {relation} extension \"{}\"", extension.name),
    )
}

/// Records what a script has done between two states of the catalog.
pub(super) fn end_script(
    external: &mut ExternalExtension,
    before: &CatalogSnapshot,
    after: &CatalogSnapshot,
) {
    let changes = std::mem::take(&mut *external.running.take().unwrap_or_default().lock());
    external.members.extend(changes.created);
    for (relation, condition) in changes.config {
        external.config.retain(|(known, _)| *known != relation);
        external.config.push((relation, condition));
    }
    for member in external.members.clone() {
        let (old, new) = (privileges(member, before), privileges(member, after));
        if !can_join(member, after) {
            forget(external, member);
        } else if old != new {
            // What users have granted before an update must still be dumped.
            let initial =
                Vec::from_iter(external.initial_privileges.extract_if(.., |(of, ..)| *of == member));
            external.initial_privileges.extend(if initial == old { new } else { initial });
        }
    }
}

/// Returns the privilege lists of an object and its columns, where they are not the default.
fn privileges(member: Oid, catalog: &CatalogSnapshot) -> Vec<(Oid, i16, Vec<AclItem>)> {
    let Some(object) = catalog.get(member) else { return vec![] };
    let own = privilege::Object::of(object).and_then(|it| it.acl).map(|acl| (member, 0, acl.to_vec()));
    let columns = object.grantable_columns().filter_map(|it| Some((member, it.number, it.acl.clone()?)));
    own.into_iter().chain(columns).collect()
}

fn forget(external: &mut ExternalExtension, member: Oid) {
    external.members.remove(&member);
    external.config.retain(|(relation, _)| *relation != member);
    external.initial_privileges.retain(|(object, ..)| *object != member);
    if let Some(script) = &external.running {
        let mut script = script.lock();
        script.created.remove(&member);
        script.config.retain(|(relation, _)| *relation != member);
    }
}

/// ALTER EXTENSION ADD.
pub(super) async fn add(
    mut extension: ExtensionDescriptor,
    name: &CommentOn,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let (object, catalog) = (owned(name, cx)?, cx.txn.catalog().shared().clone());
    let builtin =
        catalog.function(object).and_then(|it| it.extension).or_else(|| catalog.view(object)?.extension);
    if let Some(owner) =
        catalog.owning_extension(object).or_else(|| catalog.extensions().find(|it| Some(it.oid) == builtin))
    {
        return Err(misplaced(object, "is already a member of", owner, cx));
    }
    if object == extension.schema {
        return Err(misplaced(object, "contains", &extension, cx));
    }
    let external = external_of(&mut extension)?;
    external.members.insert(object);
    external.initial_privileges.extend(privileges(object, &catalog));
    // Rewriting the object makes a concurrent DROP of it wait and restart.
    if let Some(descriptor) = catalog.get(object) {
        change::annotate(cx, Descriptor::clone(descriptor)).await?;
    }
    change::replace(cx, Descriptor::Extension(extension)).await
}

/// ALTER EXTENSION DROP.
pub(super) async fn release(
    mut extension: ExtensionDescriptor,
    name: &CommentOn,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    external_of(&mut extension)?;
    let object = owned(name, cx)?;
    require_member(object, &extension, cx)?;
    forget(external_of(&mut extension)?, object);
    change::replace(cx, Descriptor::Extension(extension)).await
}

fn external_of(extension: &mut ExtensionDescriptor) -> Result<&mut ExternalExtension> {
    extension
        .external
        .as_mut()
        .ok_or_else(|| SqlError::not_built("changing the members of a built-in extension"))
}

/// Looks up an object that can be a member. The role must own it.
fn owned(name: &CommentOn, cx: &ExecContext<'_>) -> Result<Oid> {
    let unfit = || {
        SqlError::new(
            SqlState::INVALID_OBJECT_DEFINITION,
            "cannot add an object of this type to an extension",
        )
    };
    let object = match name {
        CommentOn::Cast { source, target } => return cast::own(source, target, cx),
        CommentOn::Object { kind, name } => comment::object(*kind, name, cx)?,
        CommentOn::Routine { kind, name } => Descriptor::Function(routine::existing(*kind, name, cx)?),
        CommentOn::Operator(signature) => Descriptor::Operator(operator::existing(signature, cx)?),
        CommentOn::OperatorFamily(name) => Descriptor::OperatorFamily(operator_family::existing(name, cx)?),
        _ => return Err(unfit()),
    };
    let catalog = cx.txn.catalog().snapshot();
    change::require_owner(cx, kind_word(&object), object.name(), drop::owner_of(&object, catalog))?;
    Some(object.oid()).filter(|oid| *oid >= Oid::FIRST_USER && can_join(*oid, catalog)).ok_or_else(unfit)
}

/// Moves the members and their indexes for SET SCHEMA.
pub(super) async fn relocate(
    extension: &ExtensionDescriptor,
    schema: Oid,
    cx: &mut ExecContext<'_>,
) -> Result<()> {
    let catalog = cx.txn.catalog().shared().clone();
    let fixed = || {
        let message = format!("extension \"{}\" does not support SET SCHEMA", extension.name);
        SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
    };
    if let Some((user, _)) =
        catalog.external_extensions().find(|(_, it)| it.requires.contains(&extension.oid))
    {
        return Err(
            fixed().with_detail(format!("Extension \"{}\" may refer to its schema by name.", user.name))
        );
    }
    let Some(external) = &extension.external else { return Ok(()) };
    let is_elsewhere = |member: &Oid| {
        catalog.get(*member).and_then(|it| it.schema()).is_some_and(|it| it != extension.schema)
    };
    if !external.relocatable
        || external.members.contains(&schema)
        || external.members.iter().any(is_elsewhere)
    {
        return Err(fixed());
    }
    let mut objects = Vec::from_iter(external.members.iter().copied());
    objects.extend(external.members.iter().flat_map(|it| catalog.indexes_of(*it)).map(|index| index.oid));
    for object in objects {
        // The move of one object may rewrite the expressions of another.
        let Some(mut object) = cx.txn.catalog().snapshot().get(object).map(|it| Descriptor::clone(it)) else {
            continue;
        };
        // The members of a trusted extension belong to a superuser.
        change::require_owner(cx, kind_word(&object), object.name(), drop::owner_of(&object, &catalog))?;
        if let Some(place) = object.schema_mut() {
            *place = schema;
            change::replace(cx, object).await?;
        }
    }
    Ok(())
}
