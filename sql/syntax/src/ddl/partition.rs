//! PARTITION BY, FOR VALUES, and ATTACH and DETACH PARTITION.

use super::AlterAction;
use crate::cursor::Cursor;
use sql_types::{Result, SqlError, SqlState};
use sqlparser::ast::{Expr, ObjectName};
use sqlparser::tokenizer::Token;

#[derive(Clone, Debug)]
pub struct PartitionBy {
    pub strategy: String,
    pub key: Vec<KeyElement>,
}

/// A column or expression of a partition key.
#[derive(Clone, Debug)]
pub struct KeyElement {
    pub value: Placed,
    pub collation: Option<ObjectName>,
    pub class: Option<ObjectName>,
}

/// An expression with the byte offset of its beginning.
#[derive(Clone, Debug)]
pub struct Placed {
    pub expr: Expr,
    pub at: usize,
}

/// The bounds of a partition as they are written.
#[derive(Clone, Debug)]
pub struct ForValues {
    pub values: BoundValues,
    /// The byte offset that errors point at.
    pub at: usize,
}

#[derive(Clone, Debug)]
pub enum BoundValues {
    Default,
    List(Vec<Placed>),
    /// MINVALUE and MAXVALUE look like columns.
    Range {
        from: Vec<Placed>,
        to: Vec<Placed>,
    },
    Hash {
        modulus: u32,
        remainder: u32,
    },
}

/// The mode of DETACH PARTITION.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detaching {
    AtOnce,
    Concurrently,
    Finalize,
}

/// `[PARTITION BY strategy (…)]`.
pub(super) fn partition_by(c: &mut Cursor<'_>) -> Result<Option<PartitionBy>> {
    if !c.take(&["partition", "by"]) {
        return Ok(None);
    }
    let strategy = c.name()?;
    Ok(Some(PartitionBy { strategy, key: c.list_in_parentheses(key_element)? }))
}

/// `{ column | call(…) | (expression) } [COLLATE name] [operator class]`.
fn key_element(c: &mut Cursor<'_>) -> Result<KeyElement> {
    let at = c.offset();
    let next = c.tokens.get(c.at + 1).map(|t| &t.token);
    let expr = if c.peek() == Some(&Token::LParen) {
        super::create::condition(c)?
    } else if matches!(next, Some(Token::LParen | Token::Period)) {
        c.part(|p| p.parse_prefix())?
    } else {
        Expr::Identifier(c.ident()?)
    };
    let collation = if c.take(&["collate"]) { Some(c.object_name()?) } else { None };
    let class = if matches!(c.peek(), Some(Token::Word(_))) { Some(c.object_name()?) } else { None };
    Ok(KeyElement { value: Placed { expr, at }, collation, class })
}

/// `DEFAULT | FOR VALUES …`.
pub(super) fn for_values(c: &mut Cursor<'_>) -> Result<ForValues> {
    let at = c.offset();
    if c.take(&["default"]) {
        return Ok(ForValues { values: BoundValues::Default, at });
    }
    c.expect(&["for", "values"])?;
    let at = c.offset();
    let values = if c.take(&["in"]) {
        BoundValues::List(expressions(c)?)
    } else if c.take(&["with"]) {
        hash_bound(c)?
    } else {
        c.expect(&["from"])?;
        let from = expressions(c)?;
        c.expect(&["to"])?;
        BoundValues::Range { from, to: expressions(c)? }
    };
    Ok(ForValues { values, at })
}

fn expressions(c: &mut Cursor<'_>) -> Result<Vec<Placed>> {
    c.list_in_parentheses(|c| c.item(|c| Ok(Placed { at: c.offset(), expr: c.part(|p| p.parse_expr())? })))
}

/// `(MODULUS m, REMAINDER r)`, in any order.
fn hash_bound(c: &mut Cursor<'_>) -> Result<BoundValues> {
    let given = c.list_in_parentheses(|c| Ok((c.offset(), c.label()?, whole_number(c)?)))?;
    let (mut modulus, mut remainder) = (None, None);
    for (at, name, number) in given {
        let slot = match &*name {
            "modulus" => &mut modulus,
            "remainder" => &mut remainder,
            _ => {
                let message = format!("unrecognized hash partition bound specification \"{name}\"");
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message).at(at));
            }
        };
        if slot.replace(number).is_some() {
            let message = format!("{name} for hash partition provided more than once");
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message).at(at));
        }
    }
    let missing = |name: &str| {
        SqlError::new(SqlState::SYNTAX_ERROR, format!("{name} for hash partition must be specified"))
    };
    let modulus = modulus.ok_or_else(|| missing("modulus"))?;
    Ok(BoundValues::Hash { modulus, remainder: remainder.ok_or_else(|| missing("remainder"))? })
}

/// An `integer` without a sign.
fn whole_number(c: &mut Cursor<'_>) -> Result<u32> {
    let Some(Token::Number(digits, _)) = c.peek() else { return Err(c.error()) };
    let number: i32 = digits.parse().map_err(|_| c.error())?;
    c.at += 1;
    Ok(number.unsigned_abs())
}

/// ATTACH or DETACH PARTITION of a table; `None`: another action.
pub(super) fn action(c: &mut Cursor<'_>) -> Result<Option<AlterAction>> {
    if c.take(&["attach", "partition"]) {
        return Ok(Some(AlterAction::Attach { table: c.object_name()?, bound: for_values(c)? }));
    }
    if !c.take(&["detach", "partition"]) {
        return Ok(None);
    }
    let table = c.object_name()?;
    let how = match () {
        () if c.take(&["concurrently"]) => Detaching::Concurrently,
        () if c.take(&["finalize"]) => Detaching::Finalize,
        () => Detaching::AtOnce,
    };
    Ok(Some(AlterAction::Detach { table, how }))
}
