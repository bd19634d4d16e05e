//! What a table of the backup needs and does not bring along: the object of the same name here, if it can represent it.

use sql_bind::bind::Names;
use sql_catalog::catalog::{
    CatalogSnapshot, Descriptor, FunctionDescriptor, OperatorDescriptor, TextSearchKind, TypeDefinition,
    UserCast, schema_name,
};
use sql_catalog::privilege::Object;
use sql_catalog::privilege::member::is_superuser;
use sql_state::info::SessionInfo;
use sql_types::oid::derived;
use sql_types::registry::{RangeRow, extension};
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::oids::Renumbering;

pub(super) struct Counterparts<'c> {
    pub(super) then: &'c CatalogSnapshot,
    pub(super) here: &'c CatalogSnapshot,
    /// Of the table, in the backup.
    pub(super) owner: Oid,
    /// Gets each one that is found, and the types inside types.
    pub(super) oids: &'c mut Renumbering,
}

impl Counterparts<'_> {
    /// Whether the OID is that of an object of the backup, not of a part of one such as a constraint.
    pub(super) fn is_object(&self, oid: Oid) -> bool {
        self.then.get(oid).is_some()
            || self.then.is_row_type(oid)
            || self.then.user_array_element(oid).is_some()
    }

    pub(super) fn find(&mut self, oid: Oid) -> Result<Oid> {
        if oid < Oid::FIRST_USER {
            return match extension::bringing(oid).filter(|_| !self.here.has(oid)) {
                Some(known) => Err(no_extension(known.name)),
                None => Ok(oid),
            };
        }
        let found = match (self.then.user_array_element(oid), derived::relation_of_row_type(oid)) {
            (Some(element), _) => {
                let element = self.find(element)?;
                self.here.user_array_of(element).ok_or_else(|| SqlError::internal("a type without arrays"))?
            }
            (None, Some(relation)) => self.row_type(relation)?,
            (None, None) => self.object(oid)?,
        };
        self.oids.add(oid, found);
        Ok(found)
    }

    /// Finds the cast between the counterparts of a cast's types.
    pub(super) fn cast(&mut self, cast: &UserCast) -> Result<()> {
        let types = [self.find(cast.source)?, self.find(cast.target)?];
        let Some(found) = self.here.cast(types[0], types[1]) else {
            let names = Names { catalog: self.here, session: &SessionInfo::neutral() };
            let [from, to] = types.map(|ty| names.type_shown(ty));
            let message = format!("the table needs the cast from {from} to {to}, which does not exist");
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message).with_hint(WHOLE_DATABASE));
        };
        self.oids.add(cast.oid, found.oid);
        Ok(())
    }

    fn object(&mut self, oid: Oid) -> Result<Oid> {
        let (then, here) = (self.then, self.here);
        let object =
            then.get(oid).ok_or_else(|| SqlError::internal("the backup lacks an object that it names"))?;
        let schema = object.schema().and_then(|schema| here.schema(&schema_name(then, schema)));
        let name = object.name();
        let found = match &**object {
            Descriptor::Type(_) => schema.and_then(|schema| here.type_named(schema, name)),
            Descriptor::Collation(_) => schema.and_then(|schema| here.collation_in(schema, name)),
            Descriptor::Function(function) => self.overload(function, schema)?,
            Descriptor::TextSearchConfiguration(_) => {
                schema.and_then(|schema| here.text_search_in(TextSearchKind::Configuration, schema, name))
            }
            Descriptor::TextSearchDictionary(_) => {
                schema.and_then(|schema| here.text_search_in(TextSearchKind::Dictionary, schema, name))
            }
            Descriptor::OperatorFamily(old) => {
                here.operator_family_in(schema.as_slice(), old.kind(), old.method, name).map(|it| it.oid)
            }
            Descriptor::Operator(old) => {
                let wanted = (schema, self.find(old.left)?, self.find(old.right)?, self.find(old.function)?);
                let is_same =
                    |it: &&OperatorDescriptor| (Some(it.schema), it.left, it.right, it.function) == wanted;
                here.operators_named(name).find(is_same).map(|found| found.oid)
            }
            _ => schema.and_then(|schema| here.relation(schema, name)).map(|relation| relation.oid()),
        };
        let found = found.ok_or_else(|| self.missing(object))?;
        let difference = match (&**object, here.get(found).map(|found| &**found)) {
            (Descriptor::Type(old), Some(Descriptor::Type(new))) => {
                self.difference((oid, &old.definition), (found, &new.definition))?
            }
            // The rows go back to the partitions that they were in.
            (Descriptor::OperatorFamily(_), _) => (hash_source(then, oid) != hash_source(here, found))
                .then(|| "It has another hash function.".to_owned()),
            (Descriptor::Function(old), Some(Descriptor::Function(new))) => {
                let returns = (self.find(old.returns.oid)?, old.returns_set, old.kind());
                (returns != (new.returns.oid, new.returns_set, new.kind()))
                    .then(|| "It returns another type.".to_owned())
            }
            (
                Descriptor::Table(_) | Descriptor::View(_),
                Some(Descriptor::Table(_) | Descriptor::View(_)),
            ) => None,
            (old, Some(new)) if std::mem::discriminant(old) == std::mem::discriminant(new) => None,
            _ => Some(OTHER_KIND.to_owned()),
        };
        difference
            .or_else(|| self.stranger(object, found))
            .map_or(Ok(found), |detail| Err(self.changed(object, detail)))
    }

    /// Anybody may have made an object of that name, and its code would run for whoever uses the table.
    fn stranger(&self, old: &Descriptor, found: Oid) -> Option<String> {
        let (then, here) = (self.then, self.here);
        let (before, now) = (Object::of(old)?.owner, here.role_by_oid(Object::of(here.get(found)?)?.owner)?);
        let was = |role: Oid| then.role_by_oid(role).is_some_and(|role| role.name == now.name);
        let is_trusted = was(before) || was(self.owner) || is_superuser(here, now.oid);
        (!is_trusted).then(|| format!("It belongs to another role, \"{}\".", now.name))
    }

    fn overload(&mut self, function: &FunctionDescriptor, schema: Option<Oid>) -> Result<Option<Oid>> {
        let args = function.arg_types().into_iter().map(|ty| self.find(ty)).collect::<Result<Vec<_>>>()?;
        let mut all = schema.into_iter().flat_map(|schema| self.here.functions_named(schema, &function.name));
        Ok(all.find(|other| other.arg_types() == args).map(|found| found.oid))
    }

    /// Why a type cannot hold the values of the backup's. An enum may have more labels; partitions and checks need their order.
    fn difference(
        &mut self,
        old: (Oid, &TypeDefinition),
        new: (Oid, &TypeDefinition),
    ) -> Result<Option<String>> {
        let element = |range: Oid| RangeRow::of_user(range).map(|row| row.element);
        Ok(match (old.1, new.1) {
            (TypeDefinition::Enum { labels: then, .. }, TypeDefinition::Enum { labels, .. }) => then
                .iter()
                .find(|label| !labels.contains(label))
                .map(|label| format!("It lacks the label \"{label}\"."))
                .or_else(|| {
                    let is_in_order = labels.iter().filter(|label| then.contains(label)).eq(then);
                    (!is_in_order).then(|| "Its labels are in another order.".to_owned())
                }),
            (TypeDefinition::Domain(then), TypeDefinition::Domain(here)) => {
                (!self.is_same(then.base, here.base)?).then(|| "It is a domain over another type.".to_owned())
            }
            (TypeDefinition::Range { .. }, TypeDefinition::Range { .. })
            | (TypeDefinition::Multirange, TypeDefinition::Multirange) => {
                // The elements of a multirange are ranges.
                let ranges = RangeRow::of_user(old.0).zip(RangeRow::of_user(new.0));
                ranges.into_iter().for_each(|(then, here)| self.oids.add(then.range, here.range));
                (element(old.0) != element(new.0)).then(|| "It is a range over another type.".to_owned())
            }
            _ => Some(OTHER_KIND.to_owned()),
        })
    }

    fn is_same(&mut self, then: TypeRef, here: TypeRef) -> Result<bool> {
        Ok(self.find(then.oid)? == here.oid && then.typmod == here.typmod)
    }

    /// The type with the same attributes in the same order.
    fn row_type(&mut self, relation: Oid) -> Result<Oid> {
        let found = derived::row_type(self.object(relation)?);
        let (then, here) = (self.then, self.here);
        let shapes = then.row_shape(derived::row_type(relation)).zip(here.row_shape(found));
        let (Some((old, new)), Some(object)) = (shapes, then.get(relation)) else {
            return Err(SqlError::internal("a row type without attributes"));
        };
        let mut fits = old.names == new.names;
        for (old, new) in old.fields.iter().zip(&new.fields) {
            fits = fits && self.is_same(old.ty, new.ty)?;
            self.oids.add_field((derived::row_type(relation), old.number), new.number);
        }
        if fits { Ok(found) } else { Err(self.changed(object, "It has other attributes.".to_owned())) }
    }

    fn missing(&self, object: &Descriptor) -> SqlError {
        let code = match object {
            Descriptor::Function(_) => SqlState::UNDEFINED_FUNCTION,
            Descriptor::Table(_) | Descriptor::View(_) | Descriptor::Sequence(_) => SqlState::UNDEFINED_TABLE,
            _ => SqlState::UNDEFINED_OBJECT,
        };
        let message = format!("the table needs {}, which does not exist", self.shown(object));
        SqlError::new(code, message).with_hint(format!("Create it first. {WHOLE_DATABASE}"))
    }

    fn changed(&self, object: &Descriptor, detail: String) -> SqlError {
        let message = format!("the table needs {}, which is not as in the backup", self.shown(object));
        SqlError::new(SqlState::DATATYPE_MISMATCH, message).with_detail(detail).with_hint(WHOLE_DATABASE)
    }

    fn shown(&self, object: &Descriptor) -> String {
        let kind = match object {
            Descriptor::Type(_) | Descriptor::Composite(_) => "type",
            Descriptor::Function(_) => "function",
            Descriptor::Collation(_) => "collation",
            Descriptor::Operator(_) => "operator",
            Descriptor::OperatorFamily(it) => it.kind().word(),
            Descriptor::TextSearchConfiguration(_) => "text search configuration",
            Descriptor::TextSearchDictionary(_) => "text search dictionary",
            Descriptor::Sequence(_) => "sequence",
            _ => "relation",
        };
        format!(
            "{kind} \"{}.{}\"",
            schema_name(self.then, object.schema().unwrap_or_default()),
            object.name()
        )
    }
}

const OTHER_KIND: &str = "It is of another kind.";
pub(super) const WHOLE_DATABASE: &str = "RESTORE DATABASE … AS brings the table back with all that it needs.";

fn no_extension(name: &str) -> SqlError {
    let message = format!("the table needs extension \"{name}\", which does not exist");
    SqlError::new(SqlState::UNDEFINED_OBJECT, message).with_hint(format!("Create it first. {WHOLE_DATABASE}"))
}

/// The body of an operator class's hash function, or the OID of a built-in one.
fn hash_source(catalog: &CatalogSnapshot, class: Oid) -> Option<String> {
    let function = catalog.partition_hash_function(class)?;
    Some(catalog.function(function).map_or_else(|| function.to_string(), |own| own.source().into_owned()))
}
