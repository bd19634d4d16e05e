//! What a command has done, found by comparing the catalog before and after it.

use super::subject::Subjects;
use crate::ddl::dependency::{self, Object};
use rustc_hash::FxHashSet;
use sql_catalog::catalog::{CatalogSnapshot, Descriptor, TypeDefinition};
use sql_runtime::access::ExecContext;
use sql_state::info::event::{DdlCommand, DroppedObject, ObjectAddress};
use sql_syntax::access::{AccessStatement, Targets};
use sql_syntax::ddl::AlterAction;
use sql_syntax::{Body, DdlStatement};
use sql_system::pgcatalog::address::{Part, PartKind, parts};
use sql_types::Oid;
use std::collections::BTreeSet;
use std::sync::Arc;

pub struct Report<'s> {
    body: &'s Body,
    tag: &'s str,
    pub before: Arc<CatalogSnapshot>,
    /// How many changes the transaction had made.
    earlier: usize,
    subjects: Vec<ObjectAddress>,
    dropped_parts: Vec<ObjectAddress>,
}

impl<'s> Report<'s> {
    /// To be called before the command runs.
    pub fn begin(body: &'s Body, tag: &'s str, cx: &ExecContext<'_>) -> Report<'s> {
        let (before, earlier) = (cx.txn.catalog().shared().clone(), cx.txn.catalog().changes().len());
        let (subjects, dropped_parts) = (Subjects(cx).of(body), Subjects(cx).dropped_parts(body));
        Report { body, tag, before, earlier, subjects, dropped_parts }
    }

    /// The parts that one catalog has of the descriptors that the command has written, oldest descriptor first.
    fn touched<'c>(&self, catalog: &'c CatalogSnapshot, cx: &ExecContext<'_>) -> Vec<Part<'c>> {
        let written: BTreeSet<Oid> =
            cx.txn.catalog().changes().iter().skip(self.earlier).map(|it| it.oid()).collect();
        let descriptors =
            written.into_iter().filter(|oid| !catalog.is_temporary(*oid)).filter_map(|oid| catalog.get(oid));
        let reported = descriptors.filter(|it| !matches!(***it, Descriptor::EventTrigger(_)));
        reported.flat_map(|descriptor| parts(catalog, descriptor)).collect()
    }

    /// Those of them that the other catalog lacks.
    fn only_in<'c>(
        &self,
        one: &'c CatalogSnapshot,
        other: &CatalogSnapshot,
        cx: &ExecContext<'_>,
    ) -> Vec<Part<'c>> {
        let others: FxHashSet<ObjectAddress> =
            self.touched(other, cx).iter().map(|part| part.address).collect();
        let mut parts = self.touched(one, cx);
        parts.retain(|part| !others.contains(&part.address));
        parts
    }

    /// What the command names comes first.
    pub fn dropped(&self, cx: &ExecContext<'_>) -> Vec<DroppedObject> {
        let after = cx.txn.catalog().snapshot();
        let mut gone = self.only_in(&self.before, after, cx);
        gone.retain(|part| !matches!(part.kind, PartKind::Column(_)) || after.get(part.holder).is_some());
        let is_original = |part: &Part<'_>| {
            self.subjects.contains(&part.address)
                || self.dropped_parts.contains(&part.address)
                || self.changes_members()
        };
        let requested: Vec<Object> =
            gone.iter().filter(|part| is_original(part)).map(|it| self.object(it)).collect();
        let users = dependency::all_of(&self.before, &requested).into_iter().filter(|it| it.needs_cascade());
        let users: FxHashSet<Object> = users.map(|user| user.object).collect();
        // The default of a serial column is a part of its table, and a user of its sequence.
        let loses_sequence = |part: &Part<'_>| {
            let PartKind::Default(column) = part.kind else { return false };
            self.before.sequence_of_column(part.holder, column).is_some_and(|it| after.get(it.oid).is_none())
        };
        let row = |part: &Part<'_>| DroppedObject {
            address: part.address,
            original: is_original(part),
            normal: part.kind != PartKind::Internal && users.contains(&self.object(part))
                || loses_sequence(part),
        };
        let mut dropped: Vec<DroppedObject> = gone.iter().map(row).collect();
        dropped.sort_by_key(|object| !object.original);
        dropped
    }

    fn object(&self, part: &Part<'_>) -> Object {
        let (holder, own) = (part.holder, part.address.object);
        match part.kind {
            PartKind::Constraint if self.before.index(holder).is_none() => Object::Constraint(holder, own),
            PartKind::Whole | PartKind::Internal | PartKind::Constraint => Object::Whole(holder),
            PartKind::Column(number) => Object::Column(holder, number),
            PartKind::Default(number) => Object::Default(holder, number),
            PartKind::Trigger => Object::Trigger(holder, own),
            PartKind::Policy => Object::Policy(holder, own),
            PartKind::Statistics => Object::Statistics(holder, own),
            PartKind::PublicationMember => Object::Published(holder, own),
            PartKind::Cast => Object::Cast(own),
        }
    }

    /// The command, and those that PostgreSQL runs as its steps.
    pub fn commands(&self, cx: &ExecContext<'_>) -> Vec<DdlCommand> {
        if self.tag.starts_with("DROP ") {
            return vec![];
        }
        if let Body::Access(access) = self.body {
            let on_kind = |kind| DdlCommand::OnKind { tag: self.tag.to_owned(), kind };
            return granted_kind(access).map(on_kind).into_iter().collect();
        }
        let after = cx.txn.catalog().snapshot();
        let mut new = self.only_in(after, &self.before, cx);
        if self.changes_members() {
            // Memberships get their OIDs in the order in which they are added.
            new.sort_by_key(|member| member.address.object);
            let command =
                |it: &Part<'_>| DdlCommand::OnObject { tag: self.tag.to_owned(), address: it.address };
            return new.iter().map(command).collect();
        }
        new.retain(|part| matches!(part.kind, PartKind::Whole | PartKind::Statistics | PartKind::Cast));
        let is_serial = |part: &Part<'_>| after.sequence(part.holder).is_some_and(|it| it.owned_by.is_some());
        let (serials, new): (Vec<_>, Vec<_>) =
            new.into_iter().partition(|it| is_serial(it) && self.tag != "CREATE SEQUENCE");
        let subject = self.subject(&new, cx);
        let mut steps: Vec<_> = serials.iter().map(|it| ("CREATE SEQUENCE", it.address)).collect();
        steps.extend(subject.map(|subject| (self.tag, subject)));
        if matches!(self.tag, "CREATE TABLE" | "CREATE SCHEMA") {
            let others = new.iter().filter(|it| it.kind == PartKind::Whole && Some(it.address) != subject);
            steps.extend(others.filter_map(|it| Some((step_tag(after.get(it.holder)?)?, it.address))));
            let with_keys =
                new.iter().filter(|it| after.table(it.holder).is_some_and(|it| !it.foreign_keys.is_empty()));
            steps.extend(
                with_keys.filter(|it| it.kind == PartKind::Whole).map(|it| ("ALTER TABLE", it.address)),
            );
        }
        steps.extend(serials.iter().map(|it| ("ALTER SEQUENCE", it.address)));
        steps
            .into_iter()
            .map(|(tag, address)| DdlCommand::OnObject { tag: tag.to_owned(), address })
            .collect()
    }

    /// Whether it adds, sets or drops the tables and schemas of a publication. Then each of those is a subject.
    fn changes_members(&self) -> bool {
        let Body::OwnDdl(definition) = self.body else { return false };
        matches!(&**definition, DdlStatement::Alter { actions, .. } if matches!(actions[..], [AlterAction::Publish(..)]))
    }

    /// What the command names, else the first object that it has made, else the one that OR REPLACE has written.
    fn subject(&self, new: &[Part<'_>], cx: &ExecContext<'_>) -> Option<ObjectAddress> {
        let after = cx.txn.catalog().snapshot();
        let named = self.subjects.first().copied().or_else(|| Subjects(cx).of(self.body).pop());
        // The shell of a commutator, and what a range type brings along, are no subjects.
        let is_made = |part: &&Part<'_>| match after.get(part.holder).map(|it| &**it) {
            Some(Descriptor::Operator(operator)) => operator.function != Oid::NONE,
            Some(Descriptor::Function(function)) => function.constructor_of.is_none(),
            Some(Descriptor::Type(ty)) => !matches!(ty.definition, TypeDefinition::Multirange),
            _ => true,
        };
        let made = || new.iter().find(is_made).copied().or_else(|| self.touched(after, cx).first().copied());
        named.or_else(|| {
            made().filter(|_| !self.tag.starts_with("ALTER ") && self.tag != "COMMENT").map(|it| it.address)
        })
    }
}

fn step_tag(made: &Descriptor) -> Option<&'static str> {
    match made {
        Descriptor::Table(_) => Some("CREATE TABLE"),
        Descriptor::Index(_) => Some("CREATE INDEX"),
        Descriptor::Sequence(_) => Some("CREATE SEQUENCE"),
        Descriptor::View(_) => Some("CREATE VIEW"),
        _ => None,
    }
}

fn granted_kind(access: &AccessStatement) -> Option<String> {
    let (AccessStatement::Grant(grant) | AccessStatement::DefaultPrivileges { change: grant, .. }) = access
    else {
        return None;
    };
    let kind = match &grant.targets {
        Targets::AllInSchemas { kind: sql_syntax::words::ObjectKind::Function, routines, .. } => {
            routines.word().to_owned()
        }
        Targets::Named { kind, .. } | Targets::AllInSchemas { kind, .. } => kind.word().to_owned(),
        Targets::Routines { kind, .. } => kind.word().to_owned(),
        Targets::Future(kind) => format!("{}s", kind.word()),
    };
    Some(kind.to_uppercase())
}
