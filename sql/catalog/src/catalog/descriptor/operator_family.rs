//! User-defined operator families and classes.

use super::AccessMethod;
use serde::{Deserialize, Serialize};
use sql_syntax::words::{FamilyKind, MemberKind};
use sql_types::Oid;

/// An operator family, or an operator class: the members of a family that one type cannot be without.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct OperatorFamilyDescriptor {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    pub schema: Oid,
    pub owner: Oid,
    pub method: AccessMethod,
    pub class: Option<OperatorClass>,
    /// A family has those that belong to none of its classes.
    pub members: Vec<FamilyMember>,
    pub comment: Option<String>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct OperatorClass {
    pub family: Oid,
    pub input: Oid,
    pub is_default: bool,
    /// `Oid::NONE`: the input type.
    pub storage: Oid,
}

/// A row of `pg_amop` or `pg_amproc`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct FamilyMember {
    pub kind: MemberKind,
    /// The strategy or support number.
    pub number: i16,
    pub types: [Oid; 2],
    /// The operator or function.
    pub object: Oid,
}

impl FamilyMember {
    /// What is unique in a family.
    pub fn key(&self) -> (MemberKind, i16, [Oid; 2]) {
        (self.kind, self.number, self.types)
    }

    pub fn references(&self) -> [Oid; 3] {
        [self.object, self.types[0], self.types[1]]
    }
}

impl OperatorFamilyDescriptor {
    pub fn kind(&self) -> FamilyKind {
        if self.class.is_some() { FamilyKind::Class } else { FamilyKind::Family }
    }

    pub fn family(&self) -> Oid {
        self.class.map_or(self.oid, |class| class.family)
    }

    /// The types, operators and functions that it names.
    pub fn references(&self) -> impl Iterator<Item = Oid> {
        let types = self.class.iter().flat_map(|class| [class.input, class.storage]);
        types.chain(self.members.iter().flat_map(FamilyMember::references))
    }
}
