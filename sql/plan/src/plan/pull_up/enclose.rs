//! The reverse of a pull-up: items of FROM become a subquery.

use sql_catalog::ir::expand::expand_ranges;
use sql_catalog::ir::{ColumnRef, Expr, ExprKind, FromEntry, FromIndex, FromKind, Query, Target, rewrite};
use sql_types::Result;

/// Leaves only columns of tables and subqueries in a query's expressions, as `enclose` requires.
pub fn expand_joins(query: &mut Query) -> Result<()> {
    expand_ranges(query)?;
    let joins = query.ranges.iter_mut().filter(|entry| matches!(entry.kind, FromKind::Join { .. }));
    joins.for_each(|entry| *entry = FromEntry::vacant());
    Ok(())
}

/// `inner` has clauses that were taken out of `query`. It gets the ranges of its FROM, and gives the columns that `query` still
/// reads of them. The caller puts the returned range into FROM.
pub fn enclose(query: &mut Query, mut inner: Query) -> Result<FromIndex> {
    let mut moved = vec![];
    inner.from.iter().for_each(|item| item.add_ranges(&mut moved));
    let take = |(entry, range): (&mut FromEntry, u32)| match moved.contains(&FromIndex(range)) {
        true => std::mem::replace(entry, FromEntry::vacant()),
        false => FromEntry::vacant(),
    };
    inner.ranges = query.ranges.iter_mut().zip(0..).map(take).collect();
    rewrite::shift_ctes(&mut inner, 0)?;
    let mut lateral = false;
    rewrite::query(&mut inner, 0, &mut |e, depth| {
        if let ExprKind::Column(c) = &mut e.kind
            && (c.levels_up > depth || (c.levels_up == depth && !moved.contains(&c.range)))
        {
            lateral |= c.levels_up == depth;
            c.levels_up += 1;
        }
        Ok(())
    })?;
    let (range, mut outputs) = (FromIndex(query.ranges.len() as u32), vec![]);
    rewrite::query(query, 0, &mut |e, depth| {
        if let ExprKind::Column(c) = &mut e.kind
            && c.levels_up == depth
            && moved.contains(&c.range)
        {
            let own = (c.range, c.column, e.ty);
            let at = outputs.iter().position(|known| *known == own).unwrap_or(outputs.len());
            if at == outputs.len() {
                outputs.push(own);
            }
            *c = ColumnRef { levels_up: depth, range, column: at as i16 + 1 };
        }
        Ok(())
    })?;
    let target = |(range, column, ty): (FromIndex, i16, _)| {
        let named = inner.ranges[range.0 as usize].columns.iter().find(|own| own.number == column);
        let name = named.map_or_else(String::new, |named| named.name.clone());
        Target { name, ..Target::of(Expr::column(range, column, ty)) }
    };
    inner.targets = outputs.into_iter().map(target).collect();
    query.ranges.push(FromEntry::of_query(inner, lateral));
    Ok(range)
}
