//! A statement for a follower, with its origin.

use super::wire;
use bytes::Bytes;
use cluster::proto::follower::Query;
use sql_runtime::remote::{Origin, broken};
use sql_types::types::Datum;
use sql_types::{Oid, Result};

pub(super) struct Request {
    pub(super) origin: Origin,
    pub(super) text: String,
    /// Types.
    pub(super) params: Vec<Oid>,
    pub(super) columns: Vec<Oid>,
}

fn numbers(oids: &[Oid]) -> Vec<u32> {
    oids.iter().map(|oid| oid.0).collect()
}

fn oids(numbers: &[u32]) -> Vec<Oid> {
    numbers.iter().copied().map(Oid).collect()
}

impl Request {
    pub(super) fn into_message(self, values: &[Datum]) -> Result<Vec<u8>> {
        let (mut bytes, mut out) = (vec![], vec![]);
        values.iter().for_each(|value| wire::put_value(&mut bytes, value));
        let query = Query {
            version: cluster::version::full().to_owned(),
            context: Some(self.origin.context),
            text: self.text,
            params: numbers(&self.params),
            columns: numbers(&self.columns),
            transaction: Some(self.origin.transaction),
            snapshot: Some(self.origin.snapshot),
            values: bytes.into(),
        };
        wire::put(&mut out, &query).map(|()| out)
    }

    /// With the values of its parameters.
    pub(super) fn read(body: Bytes) -> Result<(Request, Vec<Datum>)> {
        let mut query: Query = wire::decode(body)?;
        // Another build may return other results, or not understand the whole catalog.
        let own = cluster::version::full();
        if query.version != own {
            return Err(broken(format!("the leader has version {}, this node {own}", query.version)));
        }
        let origin = Origin::of(query.context, query.transaction, query.snapshot)?;
        let values = wire::take_values(&mut query.values, query.params.len())?;
        let (params, columns) = (oids(&query.params), oids(&query.columns));
        Ok((Request { origin, text: query.text, params, columns }, values))
    }
}
