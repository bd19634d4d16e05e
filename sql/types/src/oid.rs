//! Object identifiers, with the ones of PostgreSQL 15's `pg_type` that the code names.

pub mod derived;

use serde::{Deserialize, Serialize};

/// An object identifier: a type, function, relation, … as in PostgreSQL's catalogs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Oid(pub u32);

impl std::fmt::Display for Oid {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

impl Oid {
    /// PostgreSQL's InvalidOid.
    pub const NONE: Oid = Oid(0);
    /// The first OID of a user's object.
    pub const FIRST_USER: Oid = Oid(16384);
    /// The server's own functions that run statements: those of sagas and commit marks.
    const RUNNING: std::ops::Range<u32> = 15_020..15_030;
    pub const PG_COMMIT_MARK: Oid = Oid(15_026);

    /// Functions of the extension `tablefunc` that run the queries in their arguments.
    const QUERYING: std::ops::Range<u32> = 15_947..15_957;
    /// `ts_stat`, which does the same.
    const TS_STAT: [u32; 2] = [3689, 3690];
    const PG_GET_SEQUENCE_DATA: Oid = Oid(6427);
    /// In RETURNING, these evaluate their argument over the row before and after its change. The planner replaces their calls.
    pub const RETURNING_OLD: Oid = Oid(15_177);
    pub const RETURNING_NEW: Oid = Oid(15_178);
    /// The planner replaces `merge_action()` too.
    pub const MERGE_ACTION: Oid = Oid(15_179);
    /// The first of `tablefunc`'s. Called by another one, it gives the rows of a query.
    pub const RUN_QUERY: Oid = Oid(Oid::QUERYING.start);

    /// `obj_description(object, 'pg_largeobject')`: these comments lie where no kernel can read them.
    pub const LARGE_OBJECT_DESCRIPTION: Oid = Oid(15_060);

    /// The calls that the forms of SQL/JSON are bound to: immutable, stable, and JSON_TABLE.
    pub const SQL_JSON: Oid = Oid(15_640);
    pub const SQL_JSON_STABLE: Oid = Oid(15_641);
    pub const SQL_JSON_TABLE: Oid = Oid(15_642);

    /// The call that XMLTABLE is bound to.
    pub const XML_TABLE: Oid = Oid(15_069);

    pub const PG_SHOW_REPLICATION_ORIGIN_STATUS: Oid = Oid(6014);

    pub const TABLE_TO_XML: Oid = Oid(2923);
    pub const QUERY_TO_XML: Oid = Oid(2924);
    /// `ts_rewrite(tsquery, text)`.
    pub const TS_REWRITE_BY_QUERY: Oid = Oid(3685);

    /// Whether the function with this OID makes one value of the rows of a query.
    pub fn folds_query(self) -> bool {
        matches!(self, Oid::TABLE_TO_XML | Oid::QUERY_TO_XML | Oid::TS_REWRITE_BY_QUERY)
    }

    /// Whether a function of that OID is `pg_logical_emit_message`.
    pub fn emits_message(self) -> bool {
        matches!(self.0, 3577 | 3578 | 9003 | 9004)
    }

    /// Whether a function of that OID works on large objects.
    pub fn is_of_large_objects(self) -> bool {
        matches!(self.0, 715 | 764 | 765 | 767 | 952..=958 | 964 | 1004 | 3170..=3172 | 3457..=3460 | 6348..=6350)
            || self == Oid::LARGE_OBJECT_DESCRIPTION
    }

    /// Whether the function with this OID returns the changes of a replication slot.
    pub fn reads_slot(self) -> bool {
        matches!(self.0, 3782..=3785 | 15_116)
    }

    /// Whether the function with this OID reads, drops, creates, advances or copies a replication slot, or resets its counters.
    pub fn uses_slots(self) -> bool {
        self.reads_slot() || matches!(self.0, 3780 | 3786 | 3878 | 4222..=4224 | 6170 | 9005)
    }

    /// Whether the function with this OID works on replication origins, or resets the counters of subscriptions.
    pub fn uses_origins(self) -> bool {
        matches!(self.0, 6003..=6014 | 6232)
    }

    /// Whether a function of that OID runs statements, and is no expression.
    pub fn runs_statements(self) -> bool {
        self >= Oid::FIRST_USER
            || Oid::RUNNING.contains(&self.0)
            || Oid::QUERYING.contains(&self.0)
            || Oid::TS_STAT.contains(&self.0)
            || self == Oid::PG_SEQUENCE_LAST_VALUE
            || self == Oid::PG_GET_SEQUENCE_DATA
            || self.emits_message()
            || self.is_of_large_objects()
            || self.folds_query()
            || self.controls_jobs()
            || self.administers_cluster()
            || self.uses_slots()
            || self.uses_origins()
            || self.considers_indexes()
            || self.splits_range()
            || self.restores_statistics()
    }

    /// Whether the function with this OID is `pg_index_advice`, or one for hypothetical indexes.
    pub fn considers_indexes(self) -> bool {
        matches!(self.0, 15_104..=15_108)
    }

    /// Whether the collation with this OID is `unicode`, `pg_c_utf8` or `pg_unicode_fast`, which PostgreSQL 15 lacks.
    pub fn is_newer_collation(self) -> bool {
        matches!(self.0, 14_284..=14_286)
    }

    /// Whether the function with this OID is `pg_restore_relation_stats` or `pg_restore_attribute_stats`.
    pub fn restores_statistics(self) -> bool {
        matches!(self.0, 6362 | 6363)
    }

    /// Whether the function with this OID is `pg_split_range`.
    pub fn splits_range(self) -> bool {
        matches!(self.0, 15_190 | 15_191)
    }

    pub const PG_CANCEL_JOB: Oid = Oid(15_010);
    pub const PG_PAUSE_JOB: Oid = Oid(15_011);
    pub const PG_RESUME_JOB: Oid = Oid(15_012);

    /// Whether the function with this OID controls a job, which may require a write.
    pub fn controls_jobs(self) -> bool {
        matches!(self, Oid::PG_CANCEL_JOB | Oid::PG_PAUSE_JOB | Oid::PG_RESUME_JOB)
    }

    pub const PG_MOVE_LEADER: Oid = Oid(15_200);
    pub const PG_DRAIN_NODE: Oid = Oid(15_102);
    pub const PG_RECOMMISSION_NODE: Oid = Oid(15_103);
    pub const PG_DECOMMISSION_NODE: Oid = Oid(15_195);
    pub const PG_RECOVER_RANGES: Oid = Oid(15_196);
    pub const PG_CLUSTER_STATUS: Oid = Oid(15_197);

    /// Whether the function with this OID sends a request to the cluster's leader.
    pub fn administers_cluster(self) -> bool {
        matches!(
            self,
            Oid::PG_MOVE_LEADER
                | Oid::PG_DRAIN_NODE
                | Oid::PG_RECOMMISSION_NODE
                | Oid::PG_DECOMMISSION_NODE
                | Oid::PG_RECOVER_RANGES
                | Oid::PG_CLUSTER_STATUS
        )
    }

    /// `pg_sequence_last_value(regclass)`, which reads the store.
    pub const PG_SEQUENCE_LAST_VALUE: Oid = Oid(4032);

    pub const BOOL: Oid = Oid(16);
    pub const BYTEA: Oid = Oid(17);
    pub const CHAR: Oid = Oid(18);
    pub const NAME: Oid = Oid(19);
    pub const INT8: Oid = Oid(20);
    pub const INT2: Oid = Oid(21);
    pub const INT2VECTOR: Oid = Oid(22);
    pub const INT4: Oid = Oid(23);
    pub const REGPROC: Oid = Oid(24);
    pub const TEXT: Oid = Oid(25);
    pub const OID: Oid = Oid(26);
    pub const TID: Oid = Oid(27);
    pub const XID: Oid = Oid(28);
    pub const CID: Oid = Oid(29);
    pub const OIDVECTOR: Oid = Oid(30);
    pub const JSON: Oid = Oid(114);
    pub const XML: Oid = Oid(142);
    pub const PG_NODE_TREE: Oid = Oid(194);
    pub const JSON_ARRAY: Oid = Oid(199);
    pub const FLOAT4: Oid = Oid(700);
    pub const FLOAT8: Oid = Oid(701);
    pub const UNKNOWN: Oid = Oid(705);
    pub const MONEY: Oid = Oid(790);
    pub const TXID_SNAPSHOT: Oid = Oid(2970);
    pub const PG_SNAPSHOT: Oid = Oid(5038);
    pub const XID8: Oid = Oid(5069);
    pub const BOOL_ARRAY: Oid = Oid(1000);
    pub const BYTEA_ARRAY: Oid = Oid(1001);
    pub const NAME_ARRAY: Oid = Oid(1003);
    pub const INT2_ARRAY: Oid = Oid(1005);
    pub const INT4_ARRAY: Oid = Oid(1007);
    pub const TEXT_ARRAY: Oid = Oid(1009);
    pub const BPCHAR_ARRAY: Oid = Oid(1014);
    pub const VARCHAR_ARRAY: Oid = Oid(1015);
    pub const INT8_ARRAY: Oid = Oid(1016);
    pub const FLOAT4_ARRAY: Oid = Oid(1021);
    pub const FLOAT8_ARRAY: Oid = Oid(1022);
    pub const OID_ARRAY: Oid = Oid(1028);
    pub const ACLITEM: Oid = Oid(1033);
    pub const BPCHAR: Oid = Oid(1042);
    pub const VARCHAR: Oid = Oid(1043);
    pub const DATE: Oid = Oid(1082);
    pub const TIME: Oid = Oid(1083);
    pub const TIMESTAMP: Oid = Oid(1114);
    pub const TIMESTAMP_ARRAY: Oid = Oid(1115);
    pub const DATE_ARRAY: Oid = Oid(1182);
    pub const TIMESTAMPTZ: Oid = Oid(1184);
    pub const TIMESTAMPTZ_ARRAY: Oid = Oid(1185);
    pub const INTERVAL: Oid = Oid(1186);
    pub const NUMERIC_ARRAY: Oid = Oid(1231);
    pub const TIMETZ: Oid = Oid(1266);
    pub const BIT: Oid = Oid(1560);
    pub const VARBIT: Oid = Oid(1562);
    pub const NUMERIC: Oid = Oid(1700);
    pub const REFCURSOR: Oid = Oid(1790);
    pub const REGPROCEDURE: Oid = Oid(2202);
    pub const REGOPER: Oid = Oid(2203);
    pub const REGOPERATOR: Oid = Oid(2204);
    pub const REGCLASS: Oid = Oid(2205);
    pub const REGTYPE: Oid = Oid(2206);
    pub const RECORD: Oid = Oid(2249);
    pub const CSTRING: Oid = Oid(2275);
    pub const ANY: Oid = Oid(2276);
    pub const ANYARRAY: Oid = Oid(2277);
    pub const VOID: Oid = Oid(2278);
    pub const TRIGGER: Oid = Oid(2279);
    pub const EVENT_TRIGGER: Oid = Oid(3838);
    pub const ANYELEMENT: Oid = Oid(2283);
    pub const RECORD_ARRAY: Oid = Oid(2287);
    pub const ANYNONARRAY: Oid = Oid(2776);
    pub const UUID: Oid = Oid(2950);
    pub const UUID_ARRAY: Oid = Oid(2951);
    pub const ANYENUM: Oid = Oid(3500);
    pub const JSONB: Oid = Oid(3802);
    pub const ANYRANGE: Oid = Oid(3831);
    pub const REGNAMESPACE: Oid = Oid(4089);
    pub const REGROLE: Oid = Oid(4096);
    pub const ANYCOMPATIBLE: Oid = Oid(5077);
    pub const ANYCOMPATIBLEARRAY: Oid = Oid(5078);
    pub const ANYCOMPATIBLENONARRAY: Oid = Oid(5079);

    pub const POINT: Oid = Oid(600);
    pub const LSEG: Oid = Oid(601);
    pub const PATH: Oid = Oid(602);
    pub const BOX: Oid = Oid(603);
    pub const POLYGON: Oid = Oid(604);
    pub const LINE: Oid = Oid(628);
    pub const CIDR: Oid = Oid(650);
    pub const CIRCLE: Oid = Oid(718);
    pub const MACADDR8: Oid = Oid(774);
    pub const MACADDR: Oid = Oid(829);
    pub const INET: Oid = Oid(869);
    pub const PG_LSN: Oid = Oid(3220);
    pub const TSVECTOR: Oid = Oid(3614);
    pub const TSQUERY: Oid = Oid(3615);
    pub const REGCONFIG: Oid = Oid(3734);
    pub const REGDICTIONARY: Oid = Oid(3769);
    pub const REGCOLLATION: Oid = Oid(4191);
    pub const JSONB_ARRAY: Oid = Oid(3807);
    pub const REGCOLLATION_ARRAY: Oid = Oid(4192);
    pub const INT4RANGE: Oid = Oid(3904);
    pub const NUMRANGE: Oid = Oid(3906);
    pub const DATERANGE: Oid = Oid(3912);
    pub const INT8RANGE: Oid = Oid(3926);
    pub const JSONPATH: Oid = Oid(4072);
    pub const ANYMULTIRANGE: Oid = Oid(4537);
    pub const ANYCOMPATIBLEMULTIRANGE: Oid = Oid(4538);
    pub const ANYCOMPATIBLERANGE: Oid = Oid(5080);

    /// The type of the extension `citext`.
    pub const CITEXT: Oid = Oid(15_200);
    /// The type of the extension `hstore`.
    pub const HSTORE: Oid = Oid(15_310);
    /// The types of the extension `ltree`.
    pub const LTREE: Oid = Oid(15_440);
    pub const LQUERY: Oid = Oid(15_442);
    pub const LTXTQUERY: Oid = Oid(15_444);
    /// The type of the extension `intarray`.
    pub const QUERY_INT: Oid = Oid(15_960);
    /// The types of the extensions `cube` and `earthdistance`.
    pub const CUBE: Oid = Oid(15_726);
    pub const EARTH: Oid = Oid(15_780);
    /// The types of the extension `vector`.
    pub const VECTOR: Oid = Oid(16_030);
    pub const HALFVEC: Oid = Oid(16_032);
    pub const SPARSEVEC: Oid = Oid(16_034);
    pub const SPARSEVEC_ARRAY: Oid = Oid(16_035);

    /// `pg_catalog`.
    pub const PG_CATALOG: Oid = Oid(11);
    /// In a search path, represents the session's temporary schema, whether there is one yet or not.
    pub const PG_TEMP: Oid = Oid(u32::MAX);
    /// `public`.
    pub const PUBLIC: Oid = Oid(2200);
    /// The role `postgres`, owner of the built-in objects.
    pub const BOOTSTRAP_ROLE: Oid = Oid(10);
    /// The collation `default`.
    pub const DEFAULT_COLLATION: Oid = Oid(100);
    /// The collation `C`.
    pub const C_COLLATION: Oid = Oid(950);
}
