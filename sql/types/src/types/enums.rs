//! Enums: a value is a label that knows its position among the others, so that it compares and prints without its type at hand.

use super::Datum;
use crate::Oid;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// A value of an enum.
#[derive(Clone, Debug)]
pub struct EnumLabel {
    /// The label's identity, which renaming does not change.
    pub oid: Oid,
    pub order: f32,
    pub text: SmolStr,
}

/// The identity of an enum's label: renaming it changes neither.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct EnumValue {
    /// OID of the label's row in `pg_enum`.
    pub oid: Oid,
    /// Its position among the labels (`enumsortorder`).
    pub order: f32,
}

/// The labels of an enum in order.
#[derive(Clone, Copy, Debug)]
pub struct EnumLabels<'a> {
    pub labels: &'a [String],
    pub values: &'a [EnumValue],
}

impl EnumLabels<'_> {
    fn at(&self, at: usize) -> Datum {
        let EnumValue { oid, order } = self.values[at];
        Datum::Enum(EnumLabel { oid, order, text: SmolStr::new(&self.labels[at]) })
    }

    /// Every value, in order.
    pub fn all(&self) -> impl DoubleEndedIterator<Item = Datum> {
        (0..self.values.len()).map(|at| self.at(at))
    }

    /// The value of a label.
    pub fn named(&self, label: &str) -> Option<Datum> {
        self.labels.iter().position(|l| l == label).map(|at| self.at(at))
    }

    /// The value that a stored row keeps by its OID.
    pub fn with_oid(&self, oid: Oid) -> Option<Datum> {
        self.values.iter().position(|v| v.oid == oid).map(|at| self.at(at))
    }

    /// The value at a position, as index keys hold it.
    pub fn with_order(&self, order: f32) -> Option<Datum> {
        self.values.iter().position(|v| v.order == order).map(|at| self.at(at))
    }
}
