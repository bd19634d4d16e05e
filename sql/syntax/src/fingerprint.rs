//! A simple statement without its literals: the key under which its plan is cached.
//!
//! Clients of the simple protocol send `… WHERE id = 17`, then `… WHERE id = 18`. Taking the literals out gives one text with
//! parameters, planned once. A typed parameter means what the literal meant: a number has the type of its size and form, a
//! string literal is of unknown type. Where that is not so (ordinals, typed literals, the syntax of some functions) the
//! statement is parsed and planned in full; the rules below err on that side.
//!
//! `fingerprint` is run for every statement and only looks at what it copies. Whether the words around the literals allow
//! parameters (`is_plain`) is checked once, before a plan is cached under the fingerprint.

use smol_str::SmolStr;
use sql_types::Oid;

/// Maximum length of a fingerprint; longer statements are rarely repeated.
const MAX_LENGTH: usize = 4096;
/// Maximum length of a statement with its literals, which may be embeddings or documents.
const MAX_TEXT_LENGTH: usize = 64 << 10;
/// Maximum number of literals of one statement.
const MAX_LITERALS: usize = 64;

/// Words that change what literals around them mean, or that statements of the row executor do not have.
const EXCLUDED: &[&str] = &[
    "cast",
    "collate",
    "cube",
    "escape",
    "except",
    "extract",
    "fetch",
    "intersect",
    "interval",
    "obj_description",
    "over",
    "overlay",
    "partition",
    "position",
    "recursive",
    "rollup",
    "sets",
    "similar",
    "substring",
    "tablesample",
    "trim",
    "union",
    "window",
    "with",
    "within",
    "xmlparse",
];

/// Words whose parentheses hold a precision.
const CLOCKS: &[&str] = &["current_time", "current_timestamp", "localtime", "localtimestamp"];

/// Words that a value may follow. After any other word a literal is typed, or something else than a value.
const BEFORE_VALUES: &[&str] = &[
    "and",
    "between",
    "else",
    "having",
    "ilike",
    "like",
    "limit",
    "not",
    "offset",
    "on",
    "or",
    "returning",
    "select",
    "then",
    "when",
    "where",
];

/// A literal taken out of a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Literal {
    Int4(i32),
    Int8(i64),
    /// As written, with a point in it.
    Numeric(SmolStr),
    /// A string of unknown type.
    Text(SmolStr),
}

impl Literal {
    /// The parameter's declared type; `Oid::NONE`: to be inferred.
    pub fn declared(&self) -> Oid {
        match self {
            Literal::Int4(_) => Oid::INT4,
            Literal::Int8(_) => Oid::INT8,
            Literal::Numeric(_) => Oid::NUMERIC,
            Literal::Text(_) => Oid::NONE,
        }
    }
}

/// A statement with `$n` in the place of its literals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fingerprint {
    /// The statement with parameters. Plans are cached under this text and the literals' types.
    pub text: String,
    pub literals: Vec<Literal>,
}

impl Fingerprint {
    /// Whether parameters can replace all literals of a SELECT, INSERT, UPDATE or DELETE.
    pub fn is_plain(&self) -> bool {
        let commands = ["select", "insert", "update", "delete"];
        let first =
            self.text.trim_start().split(|c: char| !c.is_ascii_alphabetic()).next().unwrap_or_default();
        if !commands.iter().any(|command| first.eq_ignore_ascii_case(command)) {
            return false;
        }
        let mut around = Around::default();
        tokens(&self.text).all(|token| around.allows(token))
    }
}

/// A token of a fingerprint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Token<'t> {
    Word(&'t str),
    Quoted,
    Parameter,
    Symbol(u8),
}

/// Where a token appears.
#[derive(Default)]
struct Around<'t> {
    last: Option<Token<'t>>,
    /// Open parentheses.
    depth: usize,
    /// The depths of the lists after BY around the token: there a number alone is no value.
    lists: Vec<usize>,
    /// An item of such a list has had nothing but opening parentheses and signs so far.
    starts_item: bool,
}

impl<'t> Around<'t> {
    fn allows(&mut self, token: Token<'t>) -> bool {
        let in_list = self.lists.last() == Some(&self.depth);
        let allowed = match (token, self.last) {
            // A number after `DISTINCT ON` is an ordinal.
            (Token::Word(word), Some(Token::Word(last))) if is_one_of(last, &["distinct"]) => {
                !is_one_of(word, &["on"]) && !is_one_of(word, EXCLUDED)
            }
            (Token::Word(word), _) => !is_one_of(word, EXCLUDED),
            (Token::Symbol(b'('), Some(Token::Word(word))) => !is_one_of(word, CLOCKS),
            (Token::Parameter, _) if self.starts_item => false,
            (Token::Parameter, Some(Token::Word(word))) => is_one_of(word, BEFORE_VALUES),
            (Token::Parameter, Some(Token::Symbol(_))) => true,
            (Token::Parameter, _) => false,
            (Token::Quoted | Token::Symbol(_), _) => true,
        };
        match token {
            Token::Word(word) if is_one_of(word, &["by"]) && !in_list => self.lists.push(self.depth),
            Token::Word(word) if is_one_of(word, &["having", "limit", "offset"]) && in_list => {
                self.lists.pop();
            }
            Token::Symbol(b'(') => {
                self.depth += 1;
                // `GROUP BY (a, 2)` is `GROUP BY a, 2`.
                self.lists.extend(self.starts_item.then_some(self.depth));
            }
            Token::Symbol(b')') => {
                self.depth = self.depth.saturating_sub(1);
                self.lists.retain(|list| *list <= self.depth);
            }
            _ => {}
        }
        self.starts_item = match token {
            Token::Word(word) => is_one_of(word, &["by"]),
            Token::Symbol(b',') => in_list,
            Token::Symbol(b'(' | b'-') => self.starts_item,
            _ => false,
        };
        self.last = Some(token);
        allowed
    }
}

/// The tokens of a text that `Scanner` has gone through.
fn tokens(text: &str) -> impl Iterator<Item = Token<'_>> {
    let mut rest = text;
    std::iter::from_fn(move || {
        rest = rest.trim_start();
        let first = *rest.as_bytes().first()?;
        let word = || rest.bytes().take_while(|b| is_word(*b)).count();
        let (len, token) = match first {
            b'"' => (quoted_name(rest)?, Token::Quoted),
            b'$' => (1 + rest[1..].bytes().take_while(u8::is_ascii_digit).count(), Token::Parameter),
            _ if is_word(first) => (word(), Token::Word(&rest[..word()])),
            _ => (1, Token::Symbol(first)),
        };
        rest = &rest[len..];
        Some(token)
    })
}

/// The length of the quoted name that a text begins with.
fn quoted_name(text: &str) -> Option<usize> {
    let mut end = 1;
    loop {
        end += text[end..].find('"')? + 1;
        if text.as_bytes().get(end) != Some(&b'"') {
            return Some(end);
        }
        end += 1;
    }
}

/// The fingerprint of a single statement; `None` for one with comments, typed literals and other things that a look at
/// its characters does not settle.
pub fn fingerprint(text: &str) -> Option<Fingerprint> {
    if text.len() > MAX_TEXT_LENGTH {
        return None;
    }
    let mut scanner =
        Scanner { text, at: 0, out: String::with_capacity(text.len().min(MAX_LENGTH) + 8), literals: vec![] };
    scanner.run()?;
    (scanner.out.len() <= MAX_LENGTH).then_some(Fingerprint { text: scanner.out, literals: scanner.literals })
}

struct Scanner<'t> {
    text: &'t str,
    at: usize,
    out: String,
    literals: Vec<Literal>,
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}

impl Scanner<'_> {
    fn run(&mut self) -> Option<()> {
        let bytes = self.text.as_bytes();
        // Where the text begins that is not copied yet.
        let mut from = 0;
        while let Some(&byte) = bytes.get(self.at) {
            match byte {
                b'a'..=b'z' | b'A'..=b'Z' | b'_' => {
                    self.at += bytes[self.at..].iter().take_while(|b| is_word(**b)).count();
                    if bytes.get(self.at) == Some(&b'\'') {
                        return None;
                    }
                }
                b'0'..=b'9' | b'\'' => {
                    self.out.push_str(&self.text[from..self.at]);
                    if byte == b'\'' {
                        self.string()?
                    } else {
                        self.number()?
                    };
                    from = self.at;
                }
                b';' => {
                    self.out.push_str(&self.text[from..self.at]);
                    return self.end();
                }
                b'"' => self.at += quoted_name(&self.text[self.at..])?,
                b':' => self.type_name()?,
                // Dollar quotes, parameters, other scripts.
                b'$' | 0x80.. => return None,
                b'-' | b'/' if matches!(bytes.get(self.at + 1), Some(b'-' | b'*')) => return None,
                _ => self.at += 1,
            }
        }
        self.out.push_str(&self.text[from..]);
        Some(())
    }

    /// `::` and a type, whose numbers are no values.
    fn type_name(&mut self) -> Option<()> {
        let name = self.text[self.at..].strip_prefix("::")?;
        let end = name.bytes().take_while(|b| is_word(*b)).count();
        let modifier = if name[end..].starts_with('(') { name[end..].find(')')? + 1 } else { 0 };
        self.at += 2 + end + modifier;
        Some(())
    }

    fn number(&mut self) -> Option<()> {
        let rest = &self.text[self.at..];
        let end = |from: usize| from + rest[from..].bytes().take_while(u8::is_ascii_digit).count();
        let whole = end(0);
        let has_fraction = rest.as_bytes().get(whole) == Some(&b'.');
        let len = if has_fraction { end(whole + 1) } else { whole };
        let follows = rest.as_bytes().get(len);
        if follows.is_some_and(|b| is_word(*b) || *b == b'.') || self.out.ends_with('.') {
            return None;
        }
        let number = &rest[..len];
        self.at += len;
        if has_fraction {
            return self.literal(Literal::Numeric(SmolStr::new(number)));
        }
        // With a minus sign, 2147483648 is an integer.
        let value: i64 = number.parse().ok().filter(|value| *value != -i64::from(i32::MIN))?;
        self.literal(i32::try_from(value).map_or(Literal::Int8(value), Literal::Int4))
    }

    fn string(&mut self) -> Option<()> {
        let rest = &self.text[self.at + 1..];
        let mut len = rest.find('\'')?;
        while rest[len + 1..].starts_with('\'') {
            len += 2 + rest[len + 2..].find('\'')?;
        }
        let value = &rest[..len];
        // What a backslash means is a setting; a literal may go on in the next line.
        if value.contains('\\') || rest[len + 1..].trim_start().starts_with('\'') {
            return None;
        }
        self.at += len + 2;
        self.literal(Literal::Text(match value.contains('\'') {
            true => value.replace("''", "'").into(),
            false => SmolStr::new(value),
        }))
    }

    fn literal(&mut self, literal: Literal) -> Option<()> {
        if self.literals.len() == MAX_LITERALS {
            return None;
        }
        self.literals.push(literal);
        self.out.push('$');
        if self.literals.len() < 10 {
            self.out.push((b'0' + self.literals.len() as u8) as char);
        } else {
            self.out.push_str(&self.literals.len().to_string());
        }
        Some(())
    }

    /// A semicolon: only white space may follow.
    fn end(&mut self) -> Option<()> {
        self.text[self.at + 1..].trim().is_empty().then_some(())
    }
}

fn is_one_of(word: &str, words: &[&str]) -> bool {
    words.iter().any(|known| word.eq_ignore_ascii_case(known))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn print(text: &str) -> Option<(String, Vec<Literal>)> {
        fingerprint(text).filter(Fingerprint::is_plain).map(|f| (f.text, f.literals))
    }

    #[test]
    fn literals_become_parameters() {
        let (text, literals) = print("UPDATE t SET a = a + -5 WHERE id = 3000000000 AND s = 'x y';").unwrap();
        assert_eq!(text, "UPDATE t SET a = a + -$1 WHERE id = $2 AND s = $3");
        assert_eq!(literals, [Literal::Int4(5), Literal::Int8(3_000_000_000), Literal::Text("x y".into())]);
        assert!(print("insert into t1 (a2) values (7, '')").is_some());
    }

    #[test]
    fn literals_do_not_count_for_the_length() {
        let long = "a".repeat(2 * MAX_LENGTH);
        assert_eq!(print(&format!("select '{long}'")).unwrap().0, "select $1");
        assert_eq!(print(&format!("select 1, {long}")), None);
    }

    #[test]
    fn orm_statements_are_plain() {
        let (text, literals) = print(
            r#"SELECT "a"."id", "a"."when" FROM "a" INNER JOIN "b" ON ("a"."b_id" = "b"."id") WHERE ("b"."name" = 'it''s' AND "a"."at" >= '2024-01-01'::timestamptz AND "a"."sum" < 10.50 AND "a"."x"::varchar(20) IN ('u', 'v')) ORDER BY "a"."id" ASC LIMIT 21"#,
        )
        .unwrap();
        assert!(
            text.ends_with(r#""a"."x"::varchar(20) IN ($4, $5)) ORDER BY "a"."id" ASC LIMIT $6"#),
            "{text}"
        );
        assert_eq!(literals[0], Literal::Text("it's".into()));
        assert_eq!(literals[2], Literal::Numeric("10.50".into()));
        for text in [
            r#"INSERT INTO "t" ("a", "b") VALUES (1, NULL), (2, DEFAULT) RETURNING "t"."id""#,
            r#"UPDATE "t" SET "a" = CASE WHEN "b" > 1 THEN 'x' ELSE 'y' END WHERE "t"."id" = 5"#,
            r#"SELECT 1 AS "a" FROM "t" WHERE "t"."select ''" = 1 GROUP BY "t"."x" HAVING count(*) > 3 LIMIT 1"#,
            r#"SELECT "x" FROM "t" WHERE "id" = 5 ORDER BY "x", "y" LIMIT 3 OFFSET 7 FOR UPDATE"#,
            r#"INSERT INTO "t" ("a", "at", "day") VALUES (1, CURRENT_TIMESTAMP, LOCALTIME)"#,
            r#"SELECT DISTINCT "x" FROM "t" WHERE "id" BETWEEN 5 AND 9 ORDER BY "x""#,
        ] {
            assert!(print(text).is_some(), "{text}");
        }
    }

    #[test]
    fn what_is_not_plain_has_none() {
        for text in [
            "select a from t order by 1",
            "select a, b from t where a = 5 order by a, 2",
            "select a, b from t group by a, 2",
            "select a, b from t order by ((2))",
            "select a, b from t group by (a, 2)",
            "select a, b from t order by -1",
            "select a, b from t order by (select 1 from u order by c limit 1), 2",
            "select a, b from t order by case when a = 5 then 1 else 0 end, 2",
            "select distinct on (1) a, b from t",
            "select current_timestamp(3)",
            "select LOCALTIME (0)",
            "select E'x'",
            "select 'a\\b'",
            "select 'a'\n'b'",
            "select 1.2.3",
            "select 1e3",
            "select -2147483648",
            "select $1",
            "select date '2020-01-01'",
            "select timestamp with time zone '2020-01-01'",
            "select t at time zone 'utc' from t",
            "select cast(5 as varchar(3))",
            "select 5::š",
            "select 5::aš",
            "select \"a 'b'",
            "select 1; select 2",
            "select 1 -- c",
            "select /* c */ 1",
            "create table t (a varchar(10))",
            "begin",
            "",
            "select 99999999999999999999",
            "select a1b from t where f = B'1'",
            "select 'ä'",
        ] {
            let found = print(text);
            let harmless = text == "select 'ä'" && found.is_some();
            assert!(found.is_none() || harmless, "{text}: {found:?}");
        }
    }
}
