//! PostgreSQL 15's encodings.

use super::form::Form;
use encoding_rs as standard;

pub(super) struct Row {
    pub(super) name: &'static str,
    /// Letters and digits only.
    pub(super) aliases: &'static [&'static str],
    /// Bytes of the longest character, as `pg_encoding_max_length` reports them.
    pub(super) max_length: u8,
    pub(super) form: Form,
    /// The closest encoding of the Encoding Standard; `table` corrects the differences.
    pub(super) source: Option<&'static standard::Encoding>,
}

type Names = &'static [&'static str];

const fn single(name: &'static str, aliases: Names, source: &'static standard::Encoding) -> Row {
    multi(name, aliases, 1, Form::SingleByte, source)
}

const fn multi(
    name: &'static str,
    aliases: Names,
    max_length: u8,
    form: Form,
    source: &'static standard::Encoding,
) -> Row {
    Row { name, aliases, max_length, form, source: Some(source) }
}

const fn without_table(name: &'static str, aliases: Names, max_length: u8) -> Row {
    Row { name, aliases, max_length, form: Form::SingleByte, source: None }
}

/// By number.
pub(super) static ENCODINGS: [Row; 42] = [
    without_table("SQL_ASCII", &[], 1),
    multi("EUC_JP", &[], 3, Form::EucJp, &standard::EUC_JP_INIT),
    multi("EUC_CN", &[], 3, Form::Euc, &standard::GBK_INIT),
    multi("EUC_KR", &[], 3, Form::Euc, &standard::EUC_KR_INIT),
    without_table("EUC_TW", &[], 4),
    without_table("EUC_JIS_2004", &[], 3),
    without_table("UTF8", &["unicode"], 4),
    without_table("MULE_INTERNAL", &[], 4),
    single("LATIN1", &["iso88591"], &standard::WINDOWS_1252_INIT),
    single("LATIN2", &["iso88592"], &standard::ISO_8859_2_INIT),
    single("LATIN3", &["iso88593"], &standard::ISO_8859_3_INIT),
    single("LATIN4", &["iso88594"], &standard::ISO_8859_4_INIT),
    single("LATIN5", &["iso88599"], &standard::WINDOWS_1254_INIT),
    single("LATIN6", &["iso885910"], &standard::ISO_8859_10_INIT),
    single("LATIN7", &["iso885913"], &standard::ISO_8859_13_INIT),
    single("LATIN8", &["iso885914"], &standard::ISO_8859_14_INIT),
    single("LATIN9", &["iso885915"], &standard::ISO_8859_15_INIT),
    single("LATIN10", &["iso885916"], &standard::ISO_8859_16_INIT),
    single("WIN1256", &["windows1256"], &standard::WINDOWS_1256_INIT),
    single("WIN1258", &["windows1258", "abc", "tcvn", "tcvn5712", "vscii"], &standard::WINDOWS_1258_INIT),
    single("WIN866", &["windows866", "alt"], &standard::IBM866_INIT),
    single("WIN874", &["windows874"], &standard::WINDOWS_874_INIT),
    single("KOI8R", &["koi8"], &standard::KOI8_R_INIT),
    single("WIN1251", &["windows1251", "win"], &standard::WINDOWS_1251_INIT),
    single("WIN1252", &["windows1252"], &standard::WINDOWS_1252_INIT),
    single("ISO_8859_5", &[], &standard::ISO_8859_5_INIT),
    single("ISO_8859_6", &[], &standard::ISO_8859_6_INIT),
    single("ISO_8859_7", &[], &standard::ISO_8859_7_INIT),
    single("ISO_8859_8", &[], &standard::ISO_8859_8_INIT),
    single("WIN1250", &["windows1250"], &standard::WINDOWS_1250_INIT),
    single("WIN1253", &["windows1253"], &standard::WINDOWS_1253_INIT),
    single("WIN1254", &["windows1254"], &standard::WINDOWS_1254_INIT),
    single("WIN1255", &["windows1255"], &standard::WINDOWS_1255_INIT),
    single("WIN1257", &["windows1257"], &standard::WINDOWS_1257_INIT),
    single("KOI8U", &[], &standard::KOI8_U_INIT),
    multi(
        "SJIS",
        &["mskanji", "shiftjis", "win932", "windows932"],
        2,
        Form::ShiftJis,
        &standard::SHIFT_JIS_INIT,
    ),
    multi("BIG5", &["win950", "windows950"], 2, Form::DoubleByte, &standard::BIG5_INIT),
    multi("GBK", &["win936", "windows936"], 2, Form::DoubleByte, &standard::GBK_INIT),
    multi("UHC", &["win949", "windows949"], 2, Form::DoubleByte, &standard::EUC_KR_INIT),
    multi("GB18030", &[], 4, Form::Gb18030, &standard::GB18030_INIT),
    without_table("JOHAB", &[], 3),
    without_table("SHIFT_JIS_2004", &[], 2),
];
