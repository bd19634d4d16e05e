//! New rows under exclusion constraints, between a gateway and the meta leader (`shared::pending_rows`).

use super::proto;
use bytes::Bytes;
use parking_lot::Mutex;
use sql_runtime::node::SqlNode;
use sql_state::shared::pending_rows::{PendingAnswer, PendingQuery, PendingRow, Published};
use sql_types::types::{Datum, opaque};
use sql_types::{Oid, Result};
use std::collections::BTreeMap;
use std::sync::Arc;
use txn::Key;

/// What the transactions of one gateway have published. It goes with the gateway.
#[derive(Default)]
pub(super) struct GatewayRows(Mutex<BTreeMap<u32, Published>>);

impl GatewayRows {
    pub(super) fn answer(&self, node: &SqlNode, sent: proto::PendingQuery) -> Result<proto::PendingRows> {
        let proto::PendingQuery { index, owner, after, add } = sent;
        let query = PendingQuery { index: Oid(index), owner, after, add: add.map(row).transpose()? };
        if query.add.is_some() {
            self.0.lock().entry(owner).or_insert_with(|| node.pending_rows.publish(&node.peers, owner));
        }
        let (rows, last_serial) = node.pending_rows.answer(&query);
        Ok(proto::PendingRows { rows: rows.iter().map(|row| put_row(row)).collect(), last_serial })
    }

    pub(super) fn withdraw(&self, owner: u32) {
        self.0.lock().remove(&owner);
    }
}

pub(super) fn put_query(query: &PendingQuery) -> proto::PendingQuery {
    let PendingQuery { index, owner, after, .. } = *query;
    proto::PendingQuery { index: index.0, owner, after, add: query.add.as_deref().map(put_row) }
}

pub(super) fn answer(sent: proto::PendingRows) -> Result<PendingAnswer> {
    Ok((sent.rows.into_iter().map(row).collect::<Result<_>>()?, sent.last_serial))
}

fn put_row(row: &PendingRow) -> proto::PendingRow {
    let put = |value: &Datum| {
        let mut bytes = vec![];
        opaque::encode(value, &mut bytes);
        Bytes::from(bytes)
    };
    proto::PendingRow {
        entry: Bytes::copy_from_slice(&row.entry),
        values: row.values.iter().map(put).collect(),
    }
}

fn row(sent: proto::PendingRow) -> Result<Arc<PendingRow>> {
    let values = sent.values.iter().map(|value| opaque::decode(value)).collect::<Result<_>>()?;
    Ok(Arc::new(PendingRow { entry: Key::copy_from_slice(&sent.entry), values }))
}
