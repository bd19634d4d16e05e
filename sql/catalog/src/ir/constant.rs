//! A constant in a serialized expression: its bytes as `types::opaque` has them.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serializer};
use sql_types::types::{Datum, opaque};

pub(super) fn serialize<S: Serializer>(value: &Datum, serializer: S) -> Result<S::Ok, S::Error> {
    let mut bytes = vec![];
    opaque::encode(value, &mut bytes);
    serializer.serialize_bytes(&bytes)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Datum, D::Error> {
    opaque::decode(&Vec::deserialize(deserializer)?).map_err(D::Error::custom)
}
