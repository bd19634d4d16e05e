//! CREATE, ALTER and DROP of operator classes and families.

use super::alter::shared;
use super::{AlterAction, DdlStatement, OperatorName, RoutineName, operator, routine_name};
use crate::cursor::Cursor;
use crate::words::{FamilyKind, MemberKind};
use sql_types::{Result, SqlError};
use sqlparser::ast::{DataType, Ident, ObjectName};
use sqlparser::tokenizer::Token;

#[derive(Clone, Debug)]
pub struct FamilyName {
    pub kind: FamilyKind,
    pub name: ObjectName,
    pub method: Ident,
}

#[derive(Clone, Debug)]
pub enum FamilyAction {
    Create,
    CreateClass(Box<CreateClass>),
    /// RENAME TO, OWNER TO and SET SCHEMA.
    Alter(Box<AlterAction>),
    AddMembers(Vec<ClassItem>),
    DropMembers(Vec<MemberSlot>),
    Drop {
        if_exists: bool,
        cascade: bool,
    },
}

#[derive(Clone, Debug)]
pub struct CreateClass {
    pub is_default: bool,
    pub input: DataType,
    pub family: Option<ObjectName>,
    pub items: Vec<ClassItem>,
}

/// A member's place in its family.
#[derive(Clone, Debug)]
pub struct MemberSlot {
    pub kind: MemberKind,
    pub number: i64,
    /// Empty where they are implied.
    pub types: Vec<DataType>,
}

#[derive(Clone, Debug)]
pub enum ClassItem {
    Operator(MemberSlot, OperatorName),
    Function(MemberSlot, RoutineName),
    Storage(DataType),
}

impl FamilyAction {
    pub fn tag(&self, kind: FamilyKind) -> &'static str {
        match (self, kind) {
            (FamilyAction::Create, _) => "CREATE OPERATOR FAMILY",
            (FamilyAction::CreateClass(_), _) => "CREATE OPERATOR CLASS",
            (FamilyAction::Drop { .. }, FamilyKind::Class) => "DROP OPERATOR CLASS",
            (FamilyAction::Drop { .. }, FamilyKind::Family) => "DROP OPERATOR FAMILY",
            (_, FamilyKind::Class) => "ALTER OPERATOR CLASS",
            (_, FamilyKind::Family) => "ALTER OPERATOR FAMILY",
        }
    }
}

pub(super) fn kind(c: &mut Cursor<'_>) -> Option<FamilyKind> {
    let kinds = [("class", FamilyKind::Class), ("family", FamilyKind::Family)];
    kinds.into_iter().find(|(word, _)| c.take(&["operator", word])).map(|(_, kind)| kind)
}

fn method(c: &mut Cursor<'_>) -> Result<Ident> {
    c.expect(&["using"]).and_then(|()| c.ident())
}

pub(super) fn name(c: &mut Cursor<'_>, kind: FamilyKind) -> Result<FamilyName> {
    Ok(FamilyName { kind, name: c.object_name()?, method: method(c)? })
}

fn data_type(c: &mut Cursor<'_>) -> Result<DataType> {
    c.part(|p| p.parse_data_type())
}

fn types(c: &mut Cursor<'_>) -> Result<Vec<DataType>> {
    if !c.take_token(&Token::LParen) {
        return Ok(vec![]);
    }
    let types = c.list(data_type)?;
    c.expect_token(&Token::RParen).map(|()| types)
}

fn slot(c: &mut Cursor<'_>) -> Result<MemberSlot> {
    let kind = [MemberKind::Operator, MemberKind::Function].into_iter().find(|kind| c.take(&[kind.word()]));
    let kind = kind.ok_or_else(|| c.error())?;
    Ok(MemberSlot { kind, number: c.integer()?.ok_or_else(|| c.error())?, types: types(c)? })
}

fn item(c: &mut Cursor<'_>) -> Result<ClassItem> {
    if c.take(&["storage"]) {
        return data_type(c).map(ClassItem::Storage);
    }
    let mut slot = slot(c)?;
    if slot.kind == MemberKind::Function {
        return Ok(ClassItem::Function(slot, routine_name(c)?));
    }
    let name = operator::name(c)?;
    slot.types = types(c)?;
    if c.take(&["for", "order", "by"]) {
        return Err(SqlError::not_built("an ordering operator in an operator family"));
    }
    c.take(&["for", "search"]);
    c.take(&["recheck"]);
    Ok(ClassItem::Operator(slot, name))
}

pub(super) fn create(c: &mut Cursor<'_>, kind: FamilyKind) -> Result<DdlStatement> {
    if kind == FamilyKind::Family {
        return Ok(DdlStatement::OperatorFamily(name(c, kind)?, FamilyAction::Create));
    }
    let (name, is_default) = (c.object_name()?, c.take(&["default"]));
    c.expect(&["for", "type"])?;
    let (input, method) = (data_type(c)?, method(c)?);
    let family = c.take(&["family"]).then(|| c.object_name()).transpose()?;
    c.expect(&["as"])?;
    let class = Box::new(CreateClass { is_default, input, family, items: c.list(item)? });
    Ok(DdlStatement::OperatorFamily(FamilyName { kind, name, method }, FamilyAction::CreateClass(class)))
}

pub(super) fn alter(c: &mut Cursor<'_>, kind: FamilyKind) -> Result<DdlStatement> {
    let name = name(c, kind)?;
    let action = match kind {
        FamilyKind::Family if c.take(&["add"]) => FamilyAction::AddMembers(c.list(item)?),
        FamilyKind::Family if c.take(&["drop"]) => FamilyAction::DropMembers(c.list(slot)?),
        _ if c.word() == Some("rename") && c.word_at(1) != Some("to") => return Err(c.error()),
        _ => FamilyAction::Alter(Box::new(shared(c)?.ok_or_else(|| c.error())?)),
    };
    Ok(DdlStatement::OperatorFamily(name, action))
}

pub(super) fn drop(c: &mut Cursor<'_>, kind: FamilyKind) -> Result<DdlStatement> {
    let if_exists = c.take(&["if", "exists"]);
    Ok(DdlStatement::OperatorFamily(name(c, kind)?, FamilyAction::Drop { if_exists, cascade: c.cascade() }))
}
