//! `doc ->> 'kind'` and `(doc -> 'a' ->> 'total')::numeric` become reads of path columns (`table::path_column`), so that a scan
//! need not touch the documents.

use super::Scope;
use crate::path_column::NUMBER_TYPES;
use rustc_hash::FxHashMap;
use sql_catalog::ir::{CastKind, ColumnRef, Expr, ExprKind, FromIndex, Query, rewrite};
use sql_functions::args::text;
use sql_plan::table::{PathColumn, PathForm};
use sql_types::registry::Registry;
use sql_types::types::{Datum, TypeRef};
use sql_types::{Oid, Result};

/// The path columns of one scan. Further paths are read from the documents.
const MAX_PATHS: usize = 64;
/// Their numbers in a scope lie above those of any table's columns.
const FIRST_NUMBER: i16 = 4000;
/// `jsonb #>> text[]`.
const EXTRACT_PATH_TEXT: Oid = Oid(3940);

/// The path columns that a query could use, by range.
pub(super) fn wanted_paths(query: &mut Query) -> Result<FxHashMap<FromIndex, Vec<PathColumn>>> {
    let mut wanted: FxHashMap<FromIndex, Vec<PathColumn>> = FxHashMap::default();
    rewrite::query(query, 0, &mut |e, depth| {
        if let Some((range, paths)) = paths_of(e).filter(|_| depth == 0) {
            let known = wanted.entry(range).or_default();
            if known.len() < MAX_PATHS && !known.contains(&paths[0]) {
                known.extend(paths);
            }
        }
        Ok(())
    })?;
    Ok(wanted)
}

impl Scope {
    pub(super) fn add_path(&mut self, range: FromIndex, path: &PathColumn, name: &str) {
        let number = FIRST_NUMBER + self.paths.len() as i16;
        self.add(range, number, name, path.ty());
        self.paths.push((range, number, path.clone()));
    }

    /// The expression over the scope's path columns; `None`: it reads none of them.
    pub(super) fn over_paths(&self, e: &Expr) -> Result<Option<Expr>> {
        if self.paths.is_empty() || !rewrite::any(e, &|part| self.path_read(part).is_some()) {
            return Ok(None);
        }
        let mut changed = e.clone();
        rewrite::replace(&mut changed, &mut |part| Ok(self.path_read(part)))?;
        Ok(Some(changed))
    }

    fn path_read(&self, e: &Expr) -> Option<Expr> {
        let (range, paths) = paths_of(e)?;
        let column = |path: &PathColumn| {
            let (_, number, _) = self.paths.iter().find(|(own, _, known)| *own == range && known == path)?;
            self.columns.contains_key(&(range, *number)).then(|| Expr::column(range, *number, path.ty()))
        };
        let (ExprKind::Cast { kind, arg, explicit }, [numbers, others]) = (&e.kind, &paths[..]) else {
            return column(&paths[0]);
        };
        // The other values meet the cast as they would have, and only in the rows that reach it.
        let mut others = column(others)?;
        if arg.ty.oid == Oid::TEXT {
            let no_steps = Expr::constant(Datum::array(Oid::TEXT, vec![]), TypeRef::of(Oid::TEXT_ARRAY));
            let call = ExprKind::Call {
                function: EXTRACT_PATH_TEXT,
                operator: Oid::NONE,
                args: vec![others, no_steps],
            };
            others = Expr::new(call, arg.ty);
        }
        let cast =
            Expr::new(ExprKind::Cast { kind: *kind, arg: Box::new(others), explicit: *explicit }, e.ty);
        Some(Expr::new(ExprKind::Coalesce(vec![column(numbers)?, cast]), e.ty))
    }
}

/// The path columns that together give the value of an expression.
fn paths_of(e: &Expr) -> Option<(FromIndex, Vec<PathColumn>)> {
    let (access, forms) = match &e.kind {
        ExprKind::Call { .. } if e.ty.oid == Oid::TEXT => (e, &[PathForm::Text][..]),
        ExprKind::Cast { kind: CastKind::InOut | CastKind::Function(_), arg, .. }
            if NUMBER_TYPES.contains(&e.ty.oid) && e.ty.typmod < 0 && is_built_in(e) =>
        {
            (&**arg, &[PathForm::Numbers(e.ty.oid), PathForm::Others(e.ty.oid)][..])
        }
        _ => return None,
    };
    let (column, keys) = members(access).filter(|(_, keys)| !keys.is_empty())?;
    let position = usize::try_from(column.column - 1).ok().filter(|_| column.column < FIRST_NUMBER)?;
    let path = |form: &PathForm| PathColumn { column: position, keys: keys.clone(), form: *form };
    Some((column.range, forms.iter().map(path).collect()))
}

fn is_built_in(cast: &Expr) -> bool {
    !matches!(cast.kind, ExprKind::Cast { kind: CastKind::Function(function), .. } if function >= Oid::FIRST_USER)
}

/// The jsonb column and the keys that an expression reads. A step of `#>` that may be a position is no key.
fn members(e: &Expr) -> Option<(ColumnRef, Vec<String>)> {
    let (function, inner, operand) = match &e.kind {
        ExprKind::Column(column) if column.levels_up == 0 && e.ty.oid == Oid::JSONB => {
            return Some((*column, vec![]));
        }
        ExprKind::Call { function, args, .. } => match &args[..] {
            [inner, Expr { kind: ExprKind::Const(operand), .. }] if inner.ty.oid == Oid::JSONB => {
                (function, inner, operand)
            }
            _ => return None,
        },
        _ => return None,
    };
    let key =
        |step: &Datum| text(step).ok().filter(|key| key.trim().parse::<i32>().is_err()).map(str::to_owned);
    let own = match (Registry::get().proc(*function)?.src, operand) {
        ("jsonb_object_field" | "jsonb_object_field_text", Datum::Text(key)) => vec![key.to_string()],
        ("jsonb_extract_path" | "jsonb_extract_path_text", Datum::Array(steps)) => {
            steps.items.iter().map(key).collect::<Option<_>>()?
        }
        _ => return None,
    };
    let (column, mut keys) = members(inner)?;
    keys.extend(own);
    Some((column, keys))
}
