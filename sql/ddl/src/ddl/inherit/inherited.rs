//! The columns and checks that a new table gets from its parents, and how those of one name are merged.

use sql_catalog::catalog::{CheckConstraint, Column, TableDescriptor};
use sql_runtime::access::ExecContext;
use sql_system::pgcatalog::type_storage;
use sql_types::{Result, SqlError, SqlState};

use super::fit::{is_same_type, mismatch, require_same_collation, type_shown};
use crate::ddl::column::{Definition, handed_down, push, require_same_generation};
use crate::ddl::stored::{for_children, spelling};

/// The inherited columns as they were before the table said anything about them.
pub(in crate::ddl) struct InheritedColumns {
    columns: Vec<Column>,
    /// The numbers of those to which the parents give different defaults or generation expressions.
    disputed: Vec<i16>,
}

impl InheritedColumns {
    /// Gives a table without columns those of its parents, and their checks.
    pub(in crate::ddl) async fn give(
        cx: &mut ExecContext<'_>,
        table: &mut TableDescriptor,
        parents: &[TableDescriptor],
    ) -> Result<InheritedColumns> {
        let mut disputed = vec![];
        for parent in parents {
            for column in parent.live_columns() {
                let new = handed_down(cx, parent, column)?;
                let Some(known) = table.column_named(&new.name).cloned() else {
                    push(table, new)?;
                    continue;
                };
                let message = format!("merging multiple inherited definitions of column \"{}\"", new.name);
                cx.notice(SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message));
                let spelled = |column: &Column| computed_by(column).map(|text| spelling(cx, table, text));
                if spelled(&known).zip(spelled(&new)).is_some_and(|(a, b)| a != b) {
                    disputed.push(known.number);
                }
                let at = known.number as usize - 1;
                table.columns[at] = of_two_parents(cx, known, new)?;
            }
            give_checks(cx, table, parent).await?;
        }
        Ok(InheritedColumns { columns: table.columns.clone(), disputed })
    }

    /// Adds what is inherited to the columns that the table has declared again.
    pub(in crate::ddl) fn merge(self, cx: &mut ExecContext<'_>, definition: &mut Definition) -> Result<()> {
        for (place, number) in (1..).zip(&definition.declared) {
            let at = *number as usize - 1;
            let Some(inherited) = self.columns.get(at) else { continue };
            let name = &inherited.name;
            let note = |message: String| SqlError::new(SqlState::SUCCESSFUL_COMPLETION, message);
            cx.notice(match place == *number {
                true => note(format!("merging column \"{name}\" with inherited definition")),
                false => note(format!("moving and merging column \"{name}\" with inherited definition"))
                    .with_detail("User-specified column moved to the position of the inherited column."),
            });
            let has_default = definition.with_default.contains(number);
            merge_own(cx, inherited, &mut definition.table.columns[at], has_default)?;
        }
        let is_settled = |number: &i16| definition.with_default.contains(number);
        let open = self.disputed.iter().find(|number| !is_settled(number));
        let Some(column) = open.and_then(|number| definition.table.column(*number)) else { return Ok(()) };
        let conflict = |what| invalid(format!("column \"{}\" inherits conflicting {what}", column.name));
        Err(match column.generated {
            Some(_) => conflict("generation expressions"),
            None => {
                conflict("default values").with_hint("To resolve the conflict, specify a default explicitly.")
            }
        })
    }
}

fn invalid(message: String) -> SqlError {
    SqlError::new(SqlState::INVALID_COLUMN_DEFINITION, message)
}

fn computed_by(column: &Column) -> Option<&String> {
    column.default.as_ref().or(column.generated.as_ref())
}

fn of_two_parents(cx: &ExecContext<'_>, first: Column, second: Column) -> Result<Column> {
    let subject = format!("inherited column \"{}\"", first.name);
    require_alike(cx, &first, &second, &subject)?;
    require_same_storage(cx, &first, &second, &subject)?;
    if first.generated.is_some() != second.generated.is_some() || first.is_virtual != second.is_virtual {
        return Err(mismatch(format!("{subject} has a generation conflict")));
    }
    let mut both = Column { not_null: first.not_null || second.not_null, ..first };
    both.default = both.default.or(second.default);
    both.hints.compression = both.hints.compression.or(second.hints.compression);
    Ok(both)
}

/// `has_default`: the table says what the default is, be it NULL.
fn merge_own(cx: &ExecContext<'_>, inherited: &Column, own: &mut Column, has_default: bool) -> Result<()> {
    let name = &inherited.name;
    let subject = format!("column \"{name}\"");
    require_alike(cx, inherited, own, &subject)?;
    if own.hints.storage.is_some() {
        require_same_storage(cx, inherited, own, &subject)?;
    }
    own.not_null |= inherited.not_null;
    own.hints.storage = inherited.hints.storage;
    own.hints.compression = own.hints.compression.or(inherited.hints.compression);
    if own.generated.is_some() && cx.info.behavior().children_override_generation {
        return require_same_generation(inherited, own, SqlState::INVALID_COLUMN_DEFINITION);
    }
    if inherited.generated.is_none() {
        if !has_default && own.identity.is_none() {
            own.default.clone_from(&inherited.default);
        }
        return Ok(());
    }
    if own.generated.is_some() {
        return Err(invalid(format!("child column \"{name}\" specifies generation expression")).with_hint(
            "Omit the generation expression in the definition of the child table column to inherit the generation expression from the parent table.",
        ));
    }
    if has_default || own.identity.is_some() {
        let what = if has_default { "default" } else { "identity" };
        return Err(invalid(format!("{subject} inherits from generated column but specifies {what}")));
    }
    own.generated.clone_from(&inherited.generated);
    (own.is_virtual, own.is_computed_on_read) = (inherited.is_virtual, inherited.is_computed_on_read);
    Ok(())
}

fn require_alike(cx: &ExecContext<'_>, a: &Column, b: &Column, subject: &str) -> Result<()> {
    if !is_same_type(a.ty, b.ty) {
        let detail = format!("{} versus {}", type_shown(cx, a.ty), type_shown(cx, b.ty));
        return Err(mismatch(format!("{subject} has a type conflict")).with_detail(detail));
    }
    require_same_collation(cx, [a.ty, b.ty], format!("{subject} has a collation conflict"))?;
    let method = |letter| if letter == 'l' { "lz4" } else { "pglz" };
    match a.hints.compression.zip(b.hints.compression).filter(|(a, b)| a != b) {
        Some((first, second)) => {
            Err(mismatch(format!("column \"{}\" has a compression method conflict", a.name))
                .with_detail(format!("{} versus {}", method(first), method(second))))
        }
        None => Ok(()),
    }
}

fn require_same_storage(cx: &ExecContext<'_>, a: &Column, b: &Column, subject: &str) -> Result<()> {
    let names = sql_bind::bind::Names { catalog: cx.txn.catalog().snapshot(), session: cx.info };
    let word =
        |column: &Column| match column.hints.storage.unwrap_or_else(|| type_storage(&names, column.ty.oid)) {
            'p' => "PLAIN",
            'e' => "EXTERNAL",
            'm' => "MAIN",
            _ => "EXTENDED",
        };
    if word(a) == word(b) {
        return Ok(());
    }
    let detail = format!("{} versus {}", word(a), word(b));
    Err(mismatch(format!("{subject} has a storage parameter conflict")).with_detail(detail))
}

/// A new table has no rows, so its checks are valid.
async fn give_checks(
    cx: &ExecContext<'_>,
    table: &mut TableDescriptor,
    parent: &TableDescriptor,
) -> Result<()> {
    for check in parent.checks.iter().filter(|check| !check.no_inherit) {
        let (name, expr) = (check.name.clone(), for_children(cx, parent, &check.expr)?);
        let not_enforced = check.not_enforced;
        match table.checks.iter().position(|known| known.name == name) {
            Some(at) if spelling(cx, table, &table.checks[at].expr) == spelling(cx, table, &expr) => {
                table.checks[at].not_enforced &= not_enforced;
                table.checks[at].not_valid &= not_enforced;
            }
            Some(_) => {
                let message = format!(
                    "check constraint name \"{name}\" appears multiple times but with different expressions"
                );
                return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
            }
            None => {
                let oid = cx.node.next_oid().await?;
                table.checks.push(CheckConstraint {
                    oid,
                    name,
                    expr,
                    inherited: true,
                    not_enforced,
                    not_valid: not_enforced,
                    ..Default::default()
                });
            }
        }
    }
    table.checks.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(())
}
