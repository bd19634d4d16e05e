//! The token pass before every run of `sqlparser`: rewrites syntax that it cannot parse or represent.
//!
//! Some clauses leave a marker in a place that `sqlparser` does read: an identifier quoted by `MARK`, which no text can write.
//! The binder calls `mark_of`.
//!
//! | written | read as |
//! |---|---|
//! | `(… rows between … exclude ties)` | `(partition by ⟨exclude ties⟩, …)` |
//! | `rows from (f(1), g(2))` | `⟨rows from⟩(f(1), g(2))` |
//! | `rows from (f() as (a int))` | `⟨rows from⟩(f(), ⟨function⟩(cast(a as int)))` |
//! | `from f() as (a int)` | `from f() as ⟨function⟩(a int)` |
//! | `insert into t (a) overriding system value` | `insert into t (a, ⟨system value⟩)` |
//! | `join b using (id) as j` | `join b using (id, ⟨as j⟩)` |
//! | `(row).*` | `(row).⟨all fields⟩` |
//! | `a.* is null` | `(a.*) is null` |
//! | `table t` as a query | `select * from t` |
//! | `select` without a list | `select ⟨no columns⟩` |
//! | `group by distinct a` | `group by ⟨distinct sets⟩, a` |
//! | `trim(both a, b)` | `btrim(a, b)` |
//! | `normalize(a, nfd)` | `normalize(a, 'nfd')` |
//! | `a like all (b)`, and likewise `any` and `some` | `a ~~ all (b)` |
//! | `'1 day'::interval preceding` | `('1 day'::interval) preceding` |
//! | `collation for (a)` | `pg_collation_for(a)` |
//! | `set a[1] = b` | `set a.⟨[1]⟩ = b`; so too in the columns of INSERT |
//! | `grouping sets (a, grouping sets (b, c))` | `grouping sets (a, b, c)` |
//! | `rollup ((a) + 1)` | `rollup (((a) + 1))` |
//! | `where current of c` | `where ⟨current of c⟩` |
//! | `fetch first (a + b) rows with ties` | `limit (a + b) fetch first ⟨limit⟩ rows with ties` |
//! | `merge into t using a join b on x on y` | `merge into t using (a join b on x) on y` |
//! | `then insert default values` | `then insert values (⟨default values⟩)` |

mod grouping;

use super::{conflict, element, locking, newer, only, traversal, xml};
use sqlparser::ast::{Expr, Ident, Value, ValueWithSpan};
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Span, Token, TokenWithSpan, Word};

/// The quote of identifiers that are markers: no name of PostgreSQL has it, and `sqlparser` can show it in a message.
pub(super) const MARK: char = '[';

/// What is in `AS (column type, …)` without a name.
pub const FUNCTION: &str = "function";
/// `ROWS FROM (…)` as a function of its calls.
pub const ROWS_FROM: &str = "rows from";

/// These mark an OVERRIDING clause, as the last column of an INSERT. They can go when `sqlparser` also parses the clause in MERGE.
pub const SYSTEM_VALUE: &str = "system value";
pub const USER_VALUE: &str = "user value";
/// `(row).*` as the name of a field.
pub const ALL_FIELDS: &str = "all fields";
/// The prefix of the marker for `USING (…) AS name`.
const JOIN_ALIAS: &str = "as ";
/// The only item of an empty select list.
pub const NO_COLUMNS: &str = "no columns";
/// GROUP BY DISTINCT, as its first key.
pub const DISTINCT_SETS: &str = "distinct sets";
/// The start of the marker for a prefix operator that `sqlparser` has no keyword for.
const OPERATOR: &str = "OPERATOR(";
/// The prefix of the marker for `CURRENT OF cursor`.
const CURRENT_OF: &str = "current of ";
/// DEFAULT VALUES as the only value of an INSERT in MERGE.
pub const DEFAULT_VALUES: &str = "default values";

/// The modifier of a type that is written as `table.column%TYPE`.
pub const OF_COLUMN: &str = "%type";

/// The count of a FETCH whose count is in a LIMIT.
const COUNTED: &str = "[limit]";

/// The text of an identifier, if it is a marker.
pub fn mark_of(name: &Ident) -> Option<&str> {
    (name.quote_style == Some(MARK)).then_some(&name.value)
}

/// The alias of `USING (…) AS name`, when the last column is its marker.
pub fn join_alias(column: &Ident) -> Option<&str> {
    mark_of(column)?.strip_prefix(JOIN_ALIAS)
}

/// The cursor of `WHERE CURRENT OF cursor`, when the condition is its marker.
pub fn cursor_of(condition: &Ident) -> Option<&str> {
    mark_of(condition)?.strip_prefix(CURRENT_OF)
}

/// A prefix operator as what its operand is prefixed with. It prints as SQL, for stored expressions; no word has a parenthesis.
pub(super) fn operator_mark(name: &str, span: Span) -> Ident {
    Ident { value: format!("{OPERATOR}{name})"), quote_style: None, span }
}

/// The prefix operator that a prefix stands for.
pub fn prefix_operator(prefix: &Ident) -> Option<&str> {
    prefix.value.strip_prefix(OPERATOR).filter(|_| prefix.quote_style.is_none())?.strip_suffix(')')
}

/// The window's EXCLUDE clause that an item of PARTITION BY is.
pub fn exclusion_of(item: &Expr) -> Option<&str> {
    match item {
        Expr::Identifier(name) => mark_of(name),
        _ => None,
    }
}

/// The tokens as `sqlparser` reads them.
pub(super) fn rewritten(text: &str, mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let is_query = matches!(
        word_at(&tokens, 0),
        "select" | "insert" | "update" | "delete" | "merge" | "with" | "values" | "table" | ""
    );
    only::rewrite(&mut tokens);
    let mut open: Vec<usize> = vec![];
    let mut i = 0;
    while i < tokens.len() {
        super::cancel::pass_step(tokens.len());
        match tokens[i].token {
            Token::LParen => {
                grouping::enclose_key(&mut tokens, &open, i);
                open.push(i);
            }
            Token::RParen => drop(open.pop()),
            Token::Period if i > 0 && is_all_fields(&tokens, i) => {
                tokens[i + 1] = mark(ALL_FIELDS, tokens[i + 1].span);
            }
            Token::Mul if is_compared_row(&tokens, i) => {
                enclose_row(&mut tokens, i);
                i += 3;
                continue;
            }
            _ => {}
        }
        // Any expression may have a subquery.
        let in_query = is_query || !open.is_empty();
        let word = |n: usize| word_at(&tokens, i + n);
        match (word(0), word(1), word(2)) {
            ("where", "current", "of") if is_query => {
                if let Some(Token::Word(cursor)) = tokens.get(i + 3).map(|t| &t.token) {
                    let condition = mark(&format!("{CURRENT_OF}{}", cursor.value), tokens[i + 1].span);
                    tokens.splice(i + 1..i + 4, [condition]);
                }
            }
            ("overriding", kind @ ("system" | "user"), "value") => {
                let span = tokens[i].span;
                let column = mark(if kind == "system" { SYSTEM_VALUE } else { USER_VALUE }, span);
                let token = |token| TokenWithSpan::new(token, span);
                if i > 0 && tokens[i - 1].token == Token::RParen {
                    tokens.splice(i - 1..i + 3, [token(Token::Comma), column, token(Token::RParen)]);
                    i += 2;
                } else {
                    tokens.splice(i..i + 3, [token(Token::LParen), column, token(Token::RParen)]);
                    i += 3;
                }
                continue;
            }
            ("insert", "default", "values") if word_at(&tokens, i.saturating_sub(1)) == "then" => {
                let span = tokens[i + 1].span;
                let token = |token| TokenWithSpan::new(token, span);
                let row = [token(Token::LParen), mark(DEFAULT_VALUES, span), token(Token::RParen)];
                tokens.splice(i + 3..i + 3, row);
                tokens.remove(i + 1);
            }
            // These words are names everywhere else.
            ("matched", "by", "source") => {
                tokens[i + 2] = keyword("source", Keyword::SOURCE, tokens[i + 2].span)
            }
            ("matched", "by", "target") => {
                tokens[i + 2] = keyword("target", Keyword::TARGET, tokens[i + 2].span)
            }
            ("virtual", ..) if i > 0 && tokens[i - 1].token == Token::RParen => {
                tokens[i] = keyword("virtual", Keyword::VIRTUAL, tokens[i].span)
            }
            ("at", "local", _) if newer::is_at_local(&tokens, i) => newer::rewrite_at_local(&mut tokens, i),
            ("returning", "with", _) if is_paren(&tokens, i + 2) => {
                newer::rewrite_row_aliases(&mut tokens, i + 1)
            }
            ("merge", "into", _) if is_query => enclose_source(&mut tokens, i),
            ("search" | "cycle", _, _) if i > 0 && tokens[i - 1].token == Token::RParen => {
                traversal::rewrite(&mut tokens, i);
            }
            ("grouping", "sets", _)
                if is_paren(&tokens, i + 2) && grouping::is_among_sets(&tokens, &open) =>
            {
                if let Some(close) = conflict::closing(&tokens, i + 2) {
                    tokens.remove(close);
                    tokens.drain(i..i + 3);
                    continue;
                }
            }
            ("set", _, _)
                if is_query
                    && tokens
                        .get(i + 1)
                        .is_some_and(|next| !matches!(next.token, Token::Period | Token::Comma)) =>
            {
                element::rewrite(text, &mut tokens, i + 1)
            }
            ("insert", "into", _) if is_query => element::rewrite_columns(text, &mut tokens, i + 2),
            ("on", "conflict", _) if is_paren(&tokens, i + 2) => conflict::rewrite(text, &mut tokens, i + 2),
            ("for", "no" | "key" | "update" | "share", _) => locking::rewrite(&mut tokens, i),
            // After AS or a period it is the name of a column.
            ("tablesample", _, _)
                if i > 0 && word_at(&tokens, i - 1) != "as" && tokens[i - 1].token != Token::Period =>
            {
                super::sample::rewrite(&mut tokens, i + 1)
            }
            ("fetch", "first" | "next", _) if in_query => move_count(&mut tokens, i),
            ("using", _, _) if is_paren(&tokens, i + 1) => name_join(&mut tokens, i + 1),
            ("table", _, _) if in_query && begins_query(&tokens, i) => {
                let span = tokens[i].span;
                let select = [
                    keyword("select", Keyword::SELECT, span),
                    TokenWithSpan::new(Token::Mul, span),
                    keyword("from", Keyword::FROM, span),
                ];
                tokens.splice(i..=i, select);
            }
            ("select", _, _) if in_query && ends_list(&tokens, i + 1) => {
                tokens.insert(i + 1, mark(NO_COLUMNS, tokens[i].span));
            }
            // ALL is the default; without keys it stays, to cause a syntax error.
            ("by", "all", next)
                if word_at(&tokens, i.saturating_sub(1)) == "group"
                    && (!next.is_empty() || is_paren(&tokens, i + 2)) =>
            {
                tokens.remove(i + 1);
            }
            ("by", "distinct", _) if word_at(&tokens, i.saturating_sub(1)) == "group" => {
                let span = tokens[i + 1].span;
                let keys = [mark(DISTINCT_SETS, span), TokenWithSpan::new(Token::Comma, span)];
                tokens.splice(i + 1..i + 2, keys);
            }
            // A column definition may begin with these words.
            ("national", "character" | "char", _) if i > 0 => {
                tokens.remove(i);
                continue;
            }
            ("for", "read", "only") => {
                tokens.drain(i..i + 3);
                continue;
            }
            ("not", "like" | "ilike", "all" | "any" | "some") if is_paren(&tokens, i + 3) => {
                tokens.remove(i);
                tokens[i].token = match word_at(&tokens, i) {
                    "like" => Token::ExclamationMarkDoubleTilde,
                    _ => Token::ExclamationMarkDoubleTildeAsterisk,
                };
            }
            ("like", "all" | "any" | "some", _) if is_paren(&tokens, i + 2) => {
                tokens[i].token = Token::DoubleTilde
            }
            ("ilike", "all" | "any" | "some", _) if is_paren(&tokens, i + 2) => {
                tokens[i].token = Token::DoubleTildeAsterisk
            }
            ("preceding" | "following", _, _) => {
                if let Some(start) = text_offset(&tokens, i) {
                    let span = tokens[i].span;
                    tokens.insert(i, TokenWithSpan::new(Token::RParen, span));
                    tokens.insert(start, TokenWithSpan::new(Token::LParen, span));
                    i += 2;
                }
            }
            ("collation", "for", _) if is_paren(&tokens, i + 2) => {
                tokens.remove(i + 1);
                rename(&mut tokens[i], "pg_collation_for");
            }
            ("nfc" | "nfd" | "nfkc" | "nfkd", _, _) if is_normal_form(&tokens, i) => {
                tokens[i].token = Token::SingleQuotedString(word(0).to_owned());
            }
            (name, _, _) if xml::is_function(name) => xml::rewrite(&mut tokens, i),
            ("is", "document", _) | ("is", "not", "document") => xml::rewrite_test(&mut tokens, i),
            ("trim", _, _) if is_paren(&tokens, i + 1) && word_at(&tokens, i + 2) == "from" => {
                tokens.remove(i + 2);
            }
            ("trim", _, _) if is_paren(&tokens, i + 1) => {
                if is_trim_from(&tokens, i) {
                    tokens.remove(i + 3);
                }
                let function = match word_at(&tokens, i + 2) {
                    "both" => "btrim",
                    "leading" => "ltrim",
                    "trailing" => "rtrim",
                    _ => "",
                };
                if !function.is_empty() && is_list(&tokens, i + 1) {
                    tokens.remove(i + 2);
                    rename(&mut tokens[i], function);
                }
            }
            ("rows", "from", _) if is_paren(&tokens, i + 2) => {
                tokens[i] = mark(ROWS_FROM, tokens[i].span);
                tokens.remove(i + 1);
            }
            ("as", _, _)
                if open.last().is_some_and(|open| is_rows_from(&tokens, *open))
                    && is_definition(&tokens, i) =>
            {
                cast_columns(&mut tokens, i);
            }
            ("as", _, _) if i > 0 && is_definition(&tokens, i) => {
                let span = tokens[i].span;
                tokens.insert(i + 1, mark(FUNCTION, span));
            }
            ("exclude", first, second) => {
                if let (Some(start), Some(length)) = (open.last(), exclusion(first, second)) {
                    let start = *start;
                    let text = if length == 2 { first.to_owned() } else { format!("{first} {second}") };
                    if matches!(tokens.get(i + length).map(|t| &t.token), Some(Token::RParen)) {
                        let span = tokens[i].span;
                        tokens.drain(i..i + length);
                        i += mark_partition(&mut tokens, start + 1, mark(&text, span));
                        continue;
                    }
                }
            }
            _ => {}
        }
        i += 1;
    }
    tokens
}

/// The unquoted word at a position; empty for anything else.
pub(super) fn word_at(tokens: &[TokenWithSpan], at: usize) -> &str {
    match tokens.get(at).map(|t| &t.token) {
        Some(Token::Word(w)) if w.quote_style.is_none() => w.value.as_str(),
        _ => "",
    }
}

/// Puts the source of a MERGE in parentheses if it is a join: `sqlparser` reads a single item there.
fn enclose_source(tokens: &mut Vec<TokenWithSpan>, merge: usize) {
    let (mut depth, mut using, mut on, mut joins) = (0, None, None, false);
    for at in merge..tokens.len() {
        match (&tokens[at].token, word_at(tokens, at), word_at(tokens, at + 1)) {
            (Token::LParen, ..) => depth += 1,
            (Token::RParen, ..) => depth -= 1,
            _ if depth != 0 => {}
            (_, "using", _) => using = using.or(Some(at)),
            (_, "join", _) => joins = true,
            (_, "on", _) => on = Some(at),
            (_, "when", "matched") => break,
            (_, "when", "not") if word_at(tokens, at + 2) == "matched" => break,
            _ => {}
        }
    }
    if let (Some(using), Some(on)) = (using, on)
        && joins
        && using < on
    {
        tokens.insert(on, TokenWithSpan::new(Token::RParen, tokens[on].span));
        tokens.insert(using + 1, TokenWithSpan::new(Token::LParen, tokens[using].span));
    }
}

/// `).*`, `].*`: all fields of a row.
fn is_all_fields(tokens: &[TokenWithSpan], period: usize) -> bool {
    matches!(tokens[period - 1].token, Token::RParen | Token::RBracket)
        && matches!(tokens.get(period + 1).map(|t| &t.token), Some(Token::Mul))
}

/// `name.*` as an operand: among the items of a list `sqlparser` takes it for all columns, and stops after it.
fn is_compared_row(tokens: &[TokenWithSpan], star: usize) -> bool {
    let named = star > 1
        && tokens[star - 1].token == Token::Period
        && matches!(tokens[star - 2].token, Token::Word(_));
    let compared = || {
        let next = tokens.get(star + 1).map(|t| &t.token);
        word_at(tokens, star + 1) == "is"
            || next == Some(&Token::DoubleColon)
            || matches!(
                next,
                Some(
                    Token::Eq
                        | Token::Neq
                        | Token::Lt
                        | Token::Gt
                        | Token::LtEq
                        | Token::GtEq
                        | Token::DoubleColon
                )
            )
    };
    named && compared()
}

/// Parentheses around a name that ends at `star`.
fn enclose_row(tokens: &mut Vec<TokenWithSpan>, star: usize) {
    let mut start = star - 2;
    while start > 1
        && tokens[start - 1].token == Token::Period
        && matches!(tokens[start - 2].token, Token::Word(_))
    {
        start -= 2;
    }
    let (first, last) = (tokens[start].span, tokens[star].span);
    tokens.insert(star + 1, TokenWithSpan::new(Token::RParen, last));
    tokens.insert(start, TokenWithSpan::new(Token::LParen, first));
}

/// Whether a query may begin at this position.
fn begins_query(tokens: &[TokenWithSpan], at: usize) -> bool {
    let Some(before) = at.checked_sub(1) else { return true };
    matches!(tokens[before].token, Token::LParen | Token::RParen)
        || matches!(word_at(tokens, before), "union" | "except" | "intersect" | "all" | "distinct")
        || follows_insert_target(tokens, at)
}

/// Whether only a table's name and options lie between `INSERT INTO` and this position.
fn follows_insert_target(tokens: &[TokenWithSpan], at: usize) -> bool {
    // `OVERRIDING SYSTEM VALUE` can follow a column list.
    if at > 2 && word_at(tokens, at - 3) == "overriding" {
        return true;
    }
    // The longest is `INSERT INTO database.schema.table AS alias`.
    let is_head = |&i: &usize| matches!(tokens[i].token, Token::Word(_) | Token::Period);
    let mut head = (0..at).rev().take(9).take_while(is_head);
    matches!(tokens[at - 1].token, Token::Word(_))
        && word_at(tokens, at - 1) != "as"
        && head.any(|i| i + 2 < at && word_at(tokens, i) == "insert" && word_at(tokens, i + 1) == "into")
}

/// `sqlparser` takes a plain number in FETCH only: another count goes before it, as that of LIMIT.
fn move_count(tokens: &mut Vec<TokenWithSpan>, fetch: usize) {
    let start = fetch + 2;
    let Some(end) = end_of_count(tokens, start) else { return };
    if end == start || (end == start + 1 && !matches!(tokens[start].token, Token::Word(_))) {
        return;
    }
    let span = tokens[start].span;
    let count: Vec<TokenWithSpan> =
        tokens.splice(start..end, [TokenWithSpan::new(counted(), span)]).collect();
    let behind = start + if word_at(tokens, start + 2) == "with" { 4 } else { 3 };
    let mut limit = vec![keyword("limit", Keyword::LIMIT, span)];
    limit.extend(count);
    // `sqlparser` reads an OFFSET next to the LIMIT only.
    if word_at(tokens, behind) == "offset" {
        let end = end_of_offset(tokens, behind);
        limit.extend(tokens.drain(behind..end));
    }
    tokens.splice(fetch..fetch, limit);
}

/// Where the OFFSET ends that comes after a FETCH.
fn end_of_offset(tokens: &[TokenWithSpan], offset: usize) -> usize {
    let mut depth = 0_usize;
    let ends = |at: &usize| {
        match tokens[*at].token {
            Token::LParen => depth += 1,
            Token::RParen if depth == 0 => return true,
            Token::RParen => depth -= 1,
            _ => {}
        }
        depth == 0 && matches!(word_at(tokens, *at), "for" | "on" | "returning")
    };
    (offset..tokens.len()).find(ends).unwrap_or(tokens.len())
}

/// Where ROW or ROWS comes after the count of FETCH.
pub(super) fn end_of_count(tokens: &[TokenWithSpan], start: usize) -> Option<usize> {
    let mut depth = 0_usize;
    (start..tokens.len()).find(|at| {
        match tokens[*at].token {
            Token::LParen => depth += 1,
            Token::RParen => depth = depth.saturating_sub(1),
            _ => {}
        }
        depth == 0 && matches!(word_at(tokens, *at), "row" | "rows")
    })
}

fn counted() -> Token {
    Token::Placeholder(COUNTED.to_owned())
}

/// Whether the count of a FETCH is that of the LIMIT before it.
pub fn is_counted(quantity: &Expr) -> bool {
    matches!(quantity, Expr::Value(ValueWithSpan { value: Value::Placeholder(name), .. }) if name == COUNTED)
}

/// Puts the alias of `USING (…) AS name` after the columns.
fn name_join(tokens: &mut Vec<TokenWithSpan>, open: usize) {
    let closes = tokens[open..].iter().position(|t| t.token == Token::RParen);
    let Some(close) = closes.map(|at| open + at) else { return };
    // Names with commas between, not the subquery of DELETE … USING.
    let is_name = |(at, t): (usize, &TokenWithSpan)| match t.token {
        Token::Word(_) => at % 2 == 0,
        Token::Comma => at % 2 == 1,
        _ => false,
    };
    let names = &tokens[open + 1..close];
    if word_at(tokens, close + 1) != "as" || names.is_empty() || !names.iter().enumerate().all(is_name) {
        return;
    }
    let Some(Token::Word(name)) = tokens.get(close + 2).map(|t| &t.token) else { return };
    let alias = mark(&format!("{JOIN_ALIAS}{}", name.value), tokens[close + 2].span);
    tokens.drain(close + 1..close + 3);
    let comma = TokenWithSpan::new(Token::Comma, alias.span);
    tokens.splice(close..close, [comma, alias]);
}

pub(super) fn is_paren(tokens: &[TokenWithSpan], at: usize) -> bool {
    matches!(tokens.get(at).map(|t| &t.token), Some(Token::LParen))
}

pub(super) fn mark(text: &str, span: Span) -> TokenWithSpan {
    let word = Word { value: text.to_owned(), quote_style: Some(MARK), keyword: Keyword::NoKeyword };
    TokenWithSpan::new(Token::Word(word), span)
}

pub(super) fn keyword(value: &str, keyword: Keyword, span: Span) -> TokenWithSpan {
    TokenWithSpan::new(Token::Word(Word { value: value.into(), quote_style: None, keyword }), span)
}

/// Tokens of `EXCLUDE …`.
fn exclusion(first: &str, second: &str) -> Option<usize> {
    match (first, second) {
        ("current", "row") | ("no", "others") => Some(3),
        ("group" | "ties", _) => Some(2),
        _ => None,
    }
}

/// Puts a marker first in the PARTITION BY of the window that begins at `at`; returns the number of inserted tokens.
fn mark_partition(tokens: &mut Vec<TokenWithSpan>, at: usize, mark: TokenWithSpan) -> usize {
    let span = mark.span;
    let named = !matches!(word_at(tokens, at), "partition" | "order" | "rows" | "range" | "groups")
        && matches!(tokens[at].token, Token::Word(_));
    let at = at + usize::from(named);
    if word_at(tokens, at) == "partition" {
        tokens.splice(at + 2..at + 2, [mark, TokenWithSpan::new(Token::Comma, span)]);
        return 2;
    }
    let clause = [keyword("partition", Keyword::PARTITION, span), keyword("by", Keyword::BY, span), mark];
    tokens.splice(at..at, clause);
    3
}

/// Whether a select list could only go on with what appears here: it is empty.
fn ends_list(tokens: &[TokenWithSpan], at: usize) -> bool {
    let ends = [
        "union",
        "intersect",
        "except",
        "where",
        "group",
        "having",
        "order",
        "limit",
        "offset",
        "fetch",
        "for",
        "window",
    ];
    match tokens.get(at).map(|t| &t.token) {
        None | Some(Token::RParen) => true,
        _ => ends.contains(&word_at(tokens, at)),
    }
}

/// Where the offset of a frame begins, if it is `'text'` or `'text'::type`: `sqlparser` would take it for an interval.
fn text_offset(tokens: &[TokenWithSpan], end: usize) -> Option<usize> {
    let before = tokens.get(end.checked_sub(3)?..end)?;
    let is_first = matches!(word_at(before, 1), "between" | "and" | "range" | "rows" | "groups");
    match [&before[0].token, &before[1].token, &before[2].token] {
        [Token::SingleQuotedString(_), Token::DoubleColon, Token::Word(_)] => Some(end - 3),
        [_, _, Token::SingleQuotedString(_)] if is_first => Some(end - 1),
        _ => None,
    }
}

/// Makes a word the name of a function.
fn rename(token: &mut TokenWithSpan, name: &str) {
    let word = Word { value: name.to_owned(), quote_style: None, keyword: Keyword::NoKeyword };
    token.token = Token::Word(word);
}

/// `normalize(x, nfd)`, with the form's place given.
fn is_normal_form(tokens: &[TokenWithSpan], at: usize) -> bool {
    let last = matches!(tokens.get(at + 1).map(|t| &t.token), Some(Token::RParen));
    let behind_comma = at > 0 && tokens[at - 1].token == Token::Comma;
    let mut depth = 0_usize;
    let open = (0..at).rev().find(|before| match tokens[*before].token {
        Token::RParen => {
            depth += 1;
            false
        }
        Token::LParen if depth > 0 => {
            depth -= 1;
            false
        }
        Token::LParen => true,
        _ => false,
    });
    last && behind_comma && open.is_some_and(|open| open > 0 && word_at(tokens, open - 1) == "normalize")
}

/// Whether the arguments of a call have commas and no FROM between.
fn is_list(tokens: &[TokenWithSpan], open: usize) -> bool {
    let (mut depth, mut commas) = (0_usize, false);
    for at in open..tokens.len() {
        match tokens[at].token {
            Token::LParen => depth += 1,
            Token::RParen if depth == 1 => return commas,
            Token::RParen => depth -= 1,
            Token::Comma if depth == 1 => commas = true,
            _ if depth == 1 && word_at(tokens, at) == "from" => return false,
            _ => {}
        }
    }
    false
}

/// `trim(leading from x)`: `sqlparser` wants characters before FROM.
fn is_trim_from(tokens: &[TokenWithSpan], at: usize) -> bool {
    is_paren(tokens, at + 1)
        && matches!(word_at(tokens, at + 2), "leading" | "trailing" | "both")
        && word_at(tokens, at + 3) == "from"
}

/// `f(…) AS (column type, …)`: what follows the parenthesis is not a query.
fn is_definition(tokens: &[TokenWithSpan], at: usize) -> bool {
    matches!(tokens[at - 1].token, Token::RParen)
        && is_paren(tokens, at + 1)
        && matches!(tokens.get(at + 2).map(|t| &t.token), Some(Token::Word(_)))
        && matches!(tokens.get(at + 3).map(|t| &t.token), Some(Token::Word(_)))
        && !matches!(
            word_at(tokens, at + 2),
            "select" | "values" | "with" | "table" | "insert" | "update" | "delete" | "merge"
        )
}

fn is_rows_from(tokens: &[TokenWithSpan], open: usize) -> bool {
    let before = open.checked_sub(1).map(|at| &tokens[at].token);
    matches!(before, Some(Token::Word(word)) if word.quote_style == Some(MARK) && word.value == ROWS_FROM)
}

/// `AS (name type, …)` at `at` becomes one more call, of a cast for each column.
fn cast_columns(tokens: &mut Vec<TokenWithSpan>, at: usize) {
    let span = tokens[at].span;
    let token = |token| TokenWithSpan::new(token, span);
    let word =
        |value: &str, keyword| token(Token::Word(Word { value: value.into(), quote_style: None, keyword }));
    let mut call = vec![token(Token::Comma), mark(FUNCTION, span), token(Token::LParen)];
    let (mut end, mut depth, mut is_name) = (at + 2, 1, true);
    while let Some(next) = tokens.get(end).cloned().filter(|_| depth > 0) {
        depth += i32::from(next.token == Token::LParen) - i32::from(next.token == Token::RParen);
        let ends_column = depth == 0 || (depth == 1 && next.token == Token::Comma);
        match (is_name, ends_column) {
            (true, _) => call.extend([
                word("cast", Keyword::CAST),
                token(Token::LParen),
                next,
                word("as", Keyword::AS),
            ]),
            (false, true) => call.extend([token(Token::RParen), next]),
            (false, false) => call.push(next),
        }
        (end, is_name) = (end + 1, ends_column);
    }
    tokens.splice(at..end, call);
}
