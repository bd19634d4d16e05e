//! The plugin `pgoutput` (PostgreSQL 15, section 55.9). It sends whole transactions, whose messages are the same in all versions
//! of the protocol.

use super::output::{Message, OutputPlugin, PluginOption, boolean, invalid, reject_repeated, type_name};
use super::slot::no_two_phase;
use super::stream::{Event, EventKind};
use bytes::BufMut;
use rustc_hash::FxHashMap;
use sql_bind::bind::Names;
use sql_catalog::settings::split_identifiers;
use sql_plan::expr::CallContext;
use sql_runtime::capture::{Decoded, Relation, RowEvent, Selection};
use sql_state::info::SessionInfo;
use sql_state::shared::backup_values::micros_of;
use sql_syntax::words::ReplicaIdentity;
use sql_types::registry::Registry;
use sql_types::types::Datum;
use sql_types::{Oid, Result, SqlError, SqlState};
use std::sync::Arc;
use txn::Lsn;

const MAX_VERSION: u32 = 4;
/// Consumers know the types with lower OIDs, so those get no Type message.
const FIRST_DESCRIBED_TYPE: Oid = Oid(10_000);
/// Most messages fit into this capacity.
const MESSAGE_BYTES: usize = 256;

#[derive(Default)]
pub(super) struct Pgoutput {
    publications: Vec<String>,
    is_binary: bool,
    sends_messages: bool,
    /// `origin = none` leaves out the transactions that a subscription has applied.
    is_local_only: bool,
    has_begun: bool,
    /// The definitions that the consumer has.
    described: FxHashMap<Oid, Arc<Relation>>,
}

impl Pgoutput {
    pub(super) fn new(options: &[PluginOption]) -> Result<Pgoutput> {
        reject_repeated(options)?;
        let (mut plugin, mut version) = (Pgoutput::default(), 0);
        for option in options {
            match (option.0.as_str(), option.1.as_deref().unwrap_or_default()) {
                ("proto_version", text) => {
                    version = text.parse().map_err(|_| invalid("invalid proto_version"))?
                }
                ("publication_names", names) => {
                    let malformed =
                        || SqlError::new(SqlState::INVALID_NAME, "invalid publication_names syntax");
                    plugin.publications = split_identifiers(names).ok_or_else(malformed)?;
                }
                ("binary", _) => plugin.is_binary = boolean(option)?,
                ("messages", _) => plugin.sends_messages = boolean(option)?,
                ("two_phase", _) if boolean(option)? => return Err(no_two_phase()),
                ("streaming", "parallel") | ("two_phase", _) | ("origin", "any") => {}
                ("streaming", _) => boolean(option).map(drop)?,
                ("origin", "none") => plugin.is_local_only = true,
                ("origin", other) => return Err(invalid(format!("unrecognized origin value: \"{other}\""))),
                (other, _) => return Err(invalid(format!("unrecognized pgoutput option: {other}"))),
            }
        }
        if !(1..=MAX_VERSION).contains(&version) {
            let message = format!(
                "client sent proto_version={version} but we only support protocols 1 to {MAX_VERSION}"
            );
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        if plugin.publications.is_empty() {
            return Err(invalid("publication_names parameter missing"));
        }
        Ok(plugin)
    }

    fn change(&mut self, change: &Decoded, writer: &mut Writer<'_>) -> Result<()> {
        if writer.event.is_transactional() && !std::mem::replace(&mut self.has_begun, true) {
            writer.begin()?;
        }
        match change {
            Decoded::Row { relation, partition, change } => {
                if partition.as_ref().is_some_and(|leaf| !self.is_described(leaf)) {
                    // PostgreSQL describes the root again before each new partition.
                    self.described.remove(&relation.oid);
                }
                std::iter::once(relation).chain(partition).try_for_each(|it| self.describe(it, writer))?;
                writer.row(relation, change)
            }
            Decoded::Truncate { relations, cascade, restart_identity } => {
                relations.iter().try_for_each(|relation| self.describe(relation, writer))?;
                writer.truncate(relations, u8::from(*cascade) | (u8::from(*restart_identity) << 1));
                Ok(())
            }
            Decoded::Message { prefix, content, .. } => writer.message(prefix, content),
            Decoded::Origin(_) => Ok(()),
        }
    }

    fn is_described(&self, relation: &Arc<Relation>) -> bool {
        self.described
            .get(&relation.oid)
            .is_some_and(|known| Arc::ptr_eq(known, relation) || known == relation)
    }

    fn describe(&mut self, relation: &Arc<Relation>, writer: &mut Writer<'_>) -> Result<()> {
        if !self.is_described(relation) {
            for column in relation.columns.iter().filter(|column| column.ty.oid >= FIRST_DESCRIBED_TYPE) {
                writer.column_type(column.ty.oid, column.base.oid)?;
            }
            writer.relation(relation)?;
            self.described.insert(relation.oid, relation.clone());
        }
        Ok(())
    }
}

impl OutputPlugin for Pgoutput {
    fn selection(&self) -> Selection {
        Selection::Publications(self.publications.clone())
    }

    fn is_binary(&self) -> bool {
        true
    }

    fn write(&mut self, event: &Event<'_>, info: &SessionInfo, out: &mut Vec<Message>) -> Result<()> {
        let mut writer = Writer { event, info, is_binary: self.is_binary, data: vec![], out };
        match &event.kind {
            _ if self.is_local_only && event.origin.is_some() => {}
            EventKind::Change(Decoded::Message { .. }) if !self.sends_messages => {}
            EventKind::Change(change) => self.change(change, &mut writer)?,
            EventKind::Commit if std::mem::take(&mut self.has_begun) => writer.commit(),
            EventKind::Commit | EventKind::Skipped => {}
        }
        Ok(())
    }
}

/// Encodes the messages of one event.
struct Writer<'w> {
    event: &'w Event<'w>,
    info: &'w SessionInfo,
    is_binary: bool,
    /// The unfinished message.
    data: Vec<u8>,
    out: &'w mut Vec<Message>,
}

impl Writer<'_> {
    fn begin(&mut self) -> Result<()> {
        let commit = self.event.commit;
        self.start(b'B');
        self.data.put_u64(commit.commit_lsn().0);
        self.data.put_i64(micros_of(self.event.time));
        self.data.put_u32(self.event.xid());
        if let Some(origin) = self.event.origin {
            self.finish(None);
            self.start(b'O');
            self.data.put_u64(origin.lsn);
            self.string(&origin.name)?;
        }
        self.finish(Some(self.event.lsn));
        Ok(())
    }

    fn commit(&mut self) {
        let commit = self.event.commit;
        self.start(b'C');
        self.data.put_u8(0);
        self.data.put_u64(commit.commit_lsn().0);
        self.data.put_u64(commit.end_lsn().0);
        self.data.put_i64(micros_of(self.event.time));
        self.finish(Some(self.event.lsn));
    }

    /// A domain has its own OID, but the name of its base type.
    fn column_type(&mut self, declared: Oid, base: Oid) -> Result<()> {
        let names = Names { catalog: self.event.catalog, session: self.info };
        let (schema, name) = type_name(&names, base)?;
        self.start(b'Y');
        self.data.put_u32(declared.0);
        self.string(names.schema(schema).filter(|_| schema != Oid::PG_CATALOG).unwrap_or_default())?;
        self.string(&name)?;
        self.finish(None);
        Ok(())
    }

    fn relation(&mut self, relation: &Relation) -> Result<()> {
        self.start(b'R');
        self.data.put_u32(relation.oid.0);
        self.string(&relation.schema)?;
        self.string(&relation.name)?;
        self.data.put_u8(match relation.identity {
            ReplicaIdentity::PrimaryKey => b'd',
            ReplicaIdentity::Index => b'i',
            ReplicaIdentity::Full => b'f',
            ReplicaIdentity::Nothing => b'n',
        });
        self.data.put_u16(relation.columns.len() as u16);
        for column in &relation.columns {
            self.data.put_u8(column.is_identity.into());
            self.string(&column.name)?;
            self.data.put_u32(column.ty.oid.0);
            self.data.put_i32(column.ty.typmod);
        }
        self.finish(None);
        Ok(())
    }

    fn row(&mut self, relation: &Relation, change: &RowEvent) -> Result<()> {
        let (kind, old, new) = match change {
            RowEvent::Insert { new } => (b'I', &None, Some(new)),
            RowEvent::Update { old, new } => (b'U', old, Some(new)),
            RowEvent::Delete { old } => (b'D', old, None),
        };
        self.start(kind);
        self.data.put_u32(relation.oid.0);
        if let Some(old) = old {
            self.tuple(if relation.identity == ReplicaIdentity::Full { b'O' } else { b'K' }, relation, old)?;
        }
        if let Some(new) = new {
            self.tuple(b'N', relation, new)?;
        }
        self.finish(Some(self.event.lsn));
        Ok(())
    }

    fn tuple(&mut self, kind: u8, relation: &Relation, values: &[Datum]) -> Result<()> {
        let call = CallContext::new(self.info, self.event.catalog);
        let (io, data) = (call.io(), &mut self.data);
        data.put_u8(kind);
        data.put_u16(values.len() as u16);
        for (column, value) in relation.columns.iter().zip(values) {
            if value.is_null() {
                data.put_u8(b'n');
                continue;
            }
            let is_binary = self.is_binary
                && Registry::get().type_by_oid(column.base.oid).is_none_or(|ty| ty.send != Oid::NONE);
            data.put_u8(if is_binary { b'b' } else { b't' });
            data.put_u32(0);
            let start = data.len();
            if is_binary {
                io.send_checked(column.base.oid, value, data)?;
            } else {
                let _memory = sql_types::memory::reserve_nested_output(value)?;
                io.output(column.base.oid, value, data);
                self.info.format.client_encoding.encode_tail(data, start)?;
            }
            let length = (data.len() - start) as u32;
            data[start - 4..start].copy_from_slice(&length.to_be_bytes());
        }
        Ok(())
    }

    fn truncate(&mut self, relations: &[Arc<Relation>], flags: u8) {
        self.start(b'T');
        self.data.put_u32(relations.len() as u32);
        self.data.put_u8(flags);
        relations.iter().for_each(|relation| self.data.put_u32(relation.oid.0));
        self.finish(Some(self.event.lsn));
    }

    fn message(&mut self, prefix: &str, content: &[u8]) -> Result<()> {
        self.start(b'M');
        self.data.put_u8(self.event.is_transactional().into());
        self.data.put_u64(self.event.lsn.0);
        self.string(prefix)?;
        self.data.put_u32(content.len() as u32);
        self.data.put_slice(content);
        self.finish(Some(self.event.lsn));
        Ok(())
    }

    fn string(&mut self, text: &str) -> Result<()> {
        let start = self.data.len();
        self.data.put_slice(text.as_bytes());
        self.info.format.client_encoding.encode_tail(&mut self.data, start)?;
        self.data.put_u8(0);
        Ok(())
    }

    fn start(&mut self, kind: u8) {
        self.data.reserve(MESSAGE_BYTES);
        self.data.put_u8(kind);
    }

    fn finish(&mut self, lsn: Option<Lsn>) {
        self.out.push(Message { lsn, data: std::mem::take(&mut self.data) });
    }
}
