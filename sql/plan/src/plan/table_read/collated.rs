//! Matches a query with the collation keys of an index (`table::collated`).

use sql_bind::bind::{is_text, same_over};
use sql_catalog::ir::{CastKind, Expr, ExprKind};
use sql_types::Oid;

use super::{Choice, Chooser, Part, PartSource};

impl Chooser<'_> {
    /// Whether an expression of the query is the collation key that a column holds.
    pub(super) fn is_collation_key(&self, expr: &Expr, part: &Part<'_>) -> bool {
        expr.as_collation_key()
            .is_some_and(|(text, collation)| self.collation_of(text, part) == Some(collation))
    }

    /// The collation under which a column holds the keys of a text. Texts of the same bytes have equal keys.
    pub(super) fn collation_of(&self, text: &Expr, part: &Part<'_>) -> Option<Oid> {
        let PartSource::Expression(stored) = part.source else { return None };
        stored.forms().find_map(|form| self.collation_in(text, form))
    }

    fn collation_in(&self, text: &Expr, stored: &Expr) -> Option<Oid> {
        let (stored, collation) = stored.as_collation_key()?;
        // The key of a `char(n)` leaves out trailing blanks.
        let is_alike = is_text(text.ty.oid)
            && is_text(stored.ty.oid)
            && (text.ty.oid == Oid::BPCHAR) == (stored.ty.oid == Oid::BPCHAR);
        let (text, stored) = (unlabelled(text), unlabelled(stored));
        let is_same = match &stored.kind {
            ExprKind::Column(own) => self.column(text).is_some_and(|at| at as i16 + 1 == own.column),
            _ => same_over(text, stored, self.range),
        };
        (is_alike && is_same).then_some(collation)
    }

    /// The access path by the second entries of the same index as `best`, if it is as narrow, and only it gives the order or has
    /// the INCLUDE columns.
    pub(super) fn second_entries_for(&self, all: &[Choice], best: usize) -> Option<usize> {
        let oid = |choice: &Choice| choice.access.index().map(|at| self.codec.indexes[at].oid);
        let best = Some(&all[best]).filter(|best| oid(best).is_some())?;
        let merits = |Choice { access, .. }: &Choice| (self.is_ordered(access), access.is_covering());
        all.iter().position(|other| {
            oid(other) == oid(best) && other.score == best.score && merits(other) > merits(best)
        })
    }
}

/// A text without the casts and COLLATE clauses that leave its bytes as they are.
fn unlabelled(text: &Expr) -> &Expr {
    match &text.kind {
        ExprKind::Collate { arg } | ExprKind::Cast { kind: CastKind::Relabel, arg, .. } => unlabelled(arg),
        _ => text,
    }
}
