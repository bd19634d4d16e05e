//! PostgreSQL 15's keywords by class (`pg_get_keywords()`), and the words of ours that the `sqlparser` crate must still see as
//! keywords.

use rustc_hash::{FxHashMap, FxHashSet};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::Token;

/// How far a keyword is reserved (SQL keywords, PostgreSQL 15, appendix C).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeywordClass {
    Unreserved,
    /// May name a column or table, not a function or type.
    ColumnName,
    /// May name a function or type.
    FunctionOrType,
    Reserved,
}

const COLUMN_NAME: &str = "between bigint bit boolean char character coalesce dec decimal exists extract float \
greatest grouping inout int integer interval least national nchar none normalize nullif numeric out overlay \
position precision real row setof smallint substring time timestamp treat trim values varchar xmlattributes \
xmlconcat xmlelement xmlexists xmlforest xmlnamespaces xmlparse xmlpi xmlroot xmlserialize xmltable";

const RESERVED: &str = "all analyse analyze and any array as asc asymmetric both case cast check collate column \
constraint create current_catalog current_date current_role current_time current_timestamp current_user default \
deferrable desc distinct do else end except false fetch for foreign from grant group having in initially \
intersect into lateral leading limit localtime localtimestamp not null offset on only or order placing primary \
references returning select session_user some symmetric table then to trailing true union unique user using \
variadic when where window with";

const FUNCTION_OR_TYPE: &str = "authorization binary collation concurrently cross current_schema freeze full ilike \
inner is isnull join left like natural notnull outer overlaps right similar tablesample verbose";

const UNRESERVED: &str = "abort absolute access action add admin after aggregate also alter always asensitive \
assertion assignment at atomic attach attribute backward before begin breadth by cache call called cascade \
cascaded catalog chain characteristics checkpoint class close cluster columns comment comments commit committed \
compression configuration conflict connection constraints content continue conversion copy cost csv cube current \
cursor cycle data database day deallocate declare defaults deferred definer delete delimiter delimiters depends \
depth detach dictionary disable discard document domain double drop each enable encoding encrypted enum escape \
event exclude excluding exclusive execute explain expression extension external family filter finalize first \
following force forward function functions generated global granted groups handler header hold hour identity if \
immediate immutable implicit import include including increment index indexes inherit inherits inline input \
insensitive insert instead invoker isolation key label language large last leakproof level listen load local \
location lock locked logged mapping match matched materialized maxvalue merge method minute minvalue mode month \
move name names new next nfc nfd nfkc nfkd no normalized nothing notify nowait nulls object of off oids old \
operator option options ordinality others over overriding owned owner parallel parameter parser partial partition \
passing password plans policy preceding prepare prepared preserve prior privileges procedural procedure procedures \
program publication quote range read reassign recheck recursive ref referencing refresh reindex relative release \
rename repeatable replace replica reset restart restrict return returns revoke role rollback rollup routine \
routines rows rule savepoint schema schemas scroll search second security sequence sequences serializable server \
session set sets share show simple skip snapshot sql stable standalone start statement statistics stdin stdout \
storage stored strict strip subscription support sysid system tables tablespace temp template temporary text ties \
transaction transform trigger truncate trusted type types uescape unbounded uncommitted unencrypted unknown \
unlisten unlogged until update vacuum valid validate validator value varying version view views volatile \
whitespace within without work wrapper write xml year yes zone";

/// Keywords that are no column label without AS.
const AS_LABEL: &str = "char character precision array as create except fetch for from grant group having \
intersect into limit offset on order returning to union where window with isnull notnull overlaps day filter hour \
minute month over second varying within without year";

/// Not keywords of PostgreSQL, but words that the `sqlparser` crate reads types, options of roles and functions with.
const SQLPARSER_ONLY: &str = "bytea uuid json jsonb date datetime timestamptz timetz int2 int4 int8 bool float4 \
float8 regclass varbit signed unsigned login nologin superuser nosuperuser createdb nocreatedb createrole \
nocreaterole noinherit replication noreplication bypassrls nobypassrls usage execute public btree hash gin gist \
spgist brin owner fillfactor called invoker definer safe unsafe restricted separator plain main permissive \
restrictive rls disable enable always never days inherit log microseconds buffers wal settings format analyze \
enforced";

struct Tables {
    classes: FxHashMap<&'static str, KeywordClass>,
    as_label: FxHashSet<&'static str>,
    of_parser: FxHashMap<&'static str, Keyword>,
}

fn tables() -> &'static Tables {
    static TABLES: std::sync::OnceLock<Tables> = std::sync::OnceLock::new();
    TABLES.get_or_init(|| {
        let lists = [
            (UNRESERVED, KeywordClass::Unreserved),
            (COLUMN_NAME, KeywordClass::ColumnName),
            (FUNCTION_OR_TYPE, KeywordClass::FunctionOrType),
            (RESERVED, KeywordClass::Reserved),
        ];
        let words = lists.iter().map(|(words, _)| *words).chain([SQLPARSER_ONLY]);
        let of_parser = |word| match Token::make_keyword(word) {
            Token::Word(found) => Some((word, found.keyword)),
            _ => None,
        };
        Tables {
            classes: lists
                .iter()
                .flat_map(|(words, class)| words.split_whitespace().map(|w| (w, *class)))
                .collect(),
            as_label: AS_LABEL.split_whitespace().collect(),
            of_parser: words.flat_map(str::split_whitespace).filter_map(of_parser).collect(),
        }
    })
}

/// The class of a (lower-case) word; `None`: an ordinary identifier.
pub fn class(word: &str) -> Option<KeywordClass> {
    tables().classes.get(word).copied()
}

/// Every keyword, in order.
pub fn all() -> Vec<(&'static str, KeywordClass)> {
    let mut all: Vec<_> = tables().classes.iter().map(|(word, class)| (*word, *class)).collect();
    all.sort_unstable_by_key(|(word, _)| *word);
    all
}

/// Whether an unquoted word may appear as a column label without AS.
pub fn is_bare_label(word: &str) -> bool {
    !tables().as_label.contains(word)
}

/// The keyword that the `sqlparser` crate is to see behind an unquoted word.
pub(super) fn of_parser(word: &str) -> Keyword {
    tables().of_parser.get(word).copied().unwrap_or(Keyword::NoKeyword)
}

/// Whether a word would be taken for the start of a clause or a special form, even as the last part of a qualified name.
pub(super) fn begins_syntax(word: &str) -> bool {
    match class(word) {
        Some(KeywordClass::Reserved | KeywordClass::FunctionOrType) => true,
        Some(KeywordClass::ColumnName) => word == "exists" || word.starts_with("xml"),
        Some(KeywordClass::Unreserved) => matches!(word, "rows" | "set" | "insert" | "merge"),
        None => false,
    }
}
