//! The existing objects that a statement names. What is missing is left out: the statement itself reports it.

use crate::ddl::names::{self, fold};
use crate::ddl::{cast, drop, operator, operator_family, role, routine, rule, statistics};
use sql_catalog::catalog::Descriptor;
use sql_runtime::access::ExecContext;
use sql_state::info::event::ObjectAddress;
use sql_syntax::access::AccessStatement;
use sql_syntax::ddl::{
    AlterAction, CommentOn, FamilyName, ObjectKind, OperatorSignature, OperatorStatement, RoutineKind,
    RoutineName, RuleName,
};
use sql_syntax::{Body, DdlStatement};
use sql_system::pgcatalog::address::{Part, PartKind, parts};
use sql_types::Oid;
use sqlparser::ast::{DataType, Ident, ObjectName};

pub(super) struct Subjects<'c, 'x>(pub(super) &'c ExecContext<'x>);

impl Subjects<'_, '_> {
    pub(super) fn of(&self, body: &Body) -> Vec<ObjectAddress> {
        match body {
            Body::OwnDdl(definition) => self.of_definition(definition),
            Body::Access(access) => self.owned(access),
            _ => vec![],
        }
    }

    /// The columns, defaults and constraints that an ALTER drops by name.
    pub(super) fn dropped_parts(&self, body: &Body) -> Vec<ObjectAddress> {
        let Body::OwnDdl(definition) = body else { return vec![] };
        let DdlStatement::Alter { kind, name: of, actions, .. } = &**definition else { return vec![] };
        let dropped = |action: &AlterAction| match action {
            AlterAction::DropColumn { name, .. } => self.column(self.object(*kind, of)?, name),
            AlterAction::DropConstraint { name, .. } => self.constraint(self.object(*kind, of)?, name),
            AlterAction::Default { column: Some(name), value: None } => self
                .part(self.object(*kind, of)?, |it| {
                    matches!(it.kind, PartKind::Default(_)) && it.name == fold(name)
                }),
            _ => None,
        };
        actions.iter().filter_map(dropped).collect()
    }

    fn of_definition(&self, definition: &DdlStatement) -> Vec<ObjectAddress> {
        use DdlStatement as S;
        let one = match definition {
            S::Drop { kind, names, .. } => {
                return names.iter().filter_map(|it| self.named(*kind, it)).collect();
            }
            S::DropRoutine { kind, routines, .. } => {
                return routines.iter().filter_map(|it| self.routine(*kind, it)).collect();
            }
            S::DropStatistics { names, .. } => {
                return names.iter().filter_map(|it| self.statistics(it)).collect();
            }
            S::Operator(statement) => match &**statement {
                OperatorStatement::Drop { operators, .. } => {
                    return operators.iter().filter_map(|it| self.operator(it)).collect();
                }
                OperatorStatement::Alter(it, _) | OperatorStatement::Set(it, _) => self.operator(it),
                OperatorStatement::Create(..) => None,
            },
            S::Alter { kind, name: of, actions, .. } => {
                self.object(*kind, of).and_then(|of| match &actions[..] {
                    [AlterAction::RenameColumn { name, .. }] => self.column(of, name),
                    [AlterAction::RenameConstraint { name, .. }] => self.constraint(of, name),
                    _ => self.whole(of),
                })
            }
            S::OperatorFamily(name, _) => self.operator_family(name),
            S::Comment { on, .. } => self.commented(on),
            S::AlterRoutine { kind, name, .. } => self.routine(*kind, name),
            S::CreateTrigger(create) => self.on_relation(PartKind::Trigger, &create.name, &create.table),
            S::RenameTrigger { name, table, .. } | S::DropTrigger { name, table, .. } => {
                self.on_relation(PartKind::Trigger, name, table)
            }
            S::Rule(statement) => self.rule(statement.rule()),
            S::CreatePolicy(create) => self.on_relation(PartKind::Policy, &create.name, &create.table),
            S::AlterPolicy { name, table, .. } | S::DropPolicy { name, table, .. } => {
                self.on_relation(PartKind::Policy, name, table)
            }
            S::AlterStatistics { name, .. } => self.statistics(name),
            S::DropCast { source, target, .. } => self.cast(source, target),
            S::Refresh { name, .. } => self.named(ObjectKind::MaterializedView, name),
            _ => None,
        };
        one.into_iter().collect()
    }

    fn commented(&self, on: &CommentOn) -> Option<ObjectAddress> {
        match on {
            CommentOn::Object { kind, name } => self.named(*kind, name),
            CommentOn::Column { table, column } => {
                self.column(self.object(ObjectKind::Table, table)?, column)
            }
            CommentOn::Constraint { name, on, domain } => self.constraint(
                self.object(if *domain { ObjectKind::Domain } else { ObjectKind::Table }, on)?,
                name,
            ),
            CommentOn::Routine { kind, name } => self.routine(*kind, name),
            CommentOn::Trigger { name, on } => self.on_relation(PartKind::Trigger, name, on),
            CommentOn::Policy { name, on } => self.on_relation(PartKind::Policy, name, on),
            CommentOn::Rule(rule) => self.rule(rule),
            CommentOn::Cast { source, target } => self.cast(source, target),
            CommentOn::Statistics(name) => self.statistics(name),
            CommentOn::OperatorFamily(name) => self.operator_family(name),
            CommentOn::Operator(signature) => self.operator(signature),
        }
    }

    /// What DROP OWNED drops. An index or a rule has no owner of its own.
    fn owned(&self, access: &AccessStatement) -> Vec<ObjectAddress> {
        let AccessStatement::DropOwned { roles, .. } = access else { return vec![] };
        let catalog = self.0.txn.catalog().snapshot();
        let roles: Vec<Oid> = roles.iter().filter_map(|name| role::resolve(name, self.0).ok()).collect();
        let owned = catalog.objects().filter(|it| {
            !matches!(***it, Descriptor::Index(_) | Descriptor::Rule(_))
                && roles.contains(&drop::owner_of(it, catalog))
        });
        owned.filter_map(|it| self.whole(it.oid())).collect()
    }

    /// ALTER TABLE takes any relation.
    fn object(&self, kind: ObjectKind, name: &ObjectName) -> Option<Oid> {
        let found = if kind == ObjectKind::Table {
            names::find(name, self.0)
        } else {
            drop::lookup(kind, name, self.0)
        };
        Some(found.ok()??.oid())
    }

    fn part(&self, holder: Oid, is_meant: impl Fn(&Part<'_>) -> bool) -> Option<ObjectAddress> {
        let catalog = self.0.txn.catalog().snapshot();
        parts(catalog, catalog.get(holder)?).into_iter().find(is_meant).map(|part| part.address)
    }

    fn whole(&self, object: Oid) -> Option<ObjectAddress> {
        self.part(object, |it| it.kind == PartKind::Whole)
    }

    fn named(&self, kind: ObjectKind, name: &ObjectName) -> Option<ObjectAddress> {
        self.whole(self.object(kind, name)?)
    }

    fn column(&self, relation: Oid, name: &Ident) -> Option<ObjectAddress> {
        self.part(relation, |it| matches!(it.kind, PartKind::Column(_)) && it.name == fold(name))
    }

    fn constraint(&self, of: Oid, name: &Ident) -> Option<ObjectAddress> {
        let mut holders = self.0.txn.catalog().snapshot().indexes_of(of).map(|index| index.oid).chain([of]);
        holders.find_map(|holder| {
            self.part(holder, |it| it.kind == PartKind::Constraint && it.name == fold(name))
        })
    }

    fn on_relation(&self, kind: PartKind, name: &Ident, relation: &ObjectName) -> Option<ObjectAddress> {
        self.part(self.object(ObjectKind::Table, relation)?, |it| it.kind == kind && it.name == fold(name))
    }

    fn rule(&self, named: &RuleName) -> Option<ObjectAddress> {
        let relation = names::find(&named.relation, self.0).ok()??;
        self.whole(rule::find(&relation, &fold(&named.name), self.0).ok()?.oid)
    }

    fn routine(&self, kind: RoutineKind, name: &RoutineName) -> Option<ObjectAddress> {
        self.whole(routine::find(kind, name, self.0).ok()??.oid)
    }

    fn operator(&self, signature: &OperatorSignature) -> Option<ObjectAddress> {
        self.whole(operator::existing(signature, self.0).ok()?.oid)
    }

    fn operator_family(&self, name: &FamilyName) -> Option<ObjectAddress> {
        self.whole(operator_family::existing(name, self.0).ok()?.oid)
    }

    fn statistics(&self, name: &ObjectName) -> Option<ObjectAddress> {
        let (table, at) = statistics::find(name, self.0).ok()?;
        self.part(table.oid, |it| it.address.object == table.statistics[at].oid)
    }

    fn cast(&self, source: &DataType, target: &DataType) -> Option<ObjectAddress> {
        let cast = cast::own(source, target, self.0).ok()?;
        self.part(self.0.info.database, |it| it.address.object == cast)
    }
}
