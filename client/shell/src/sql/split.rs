//! Finds the ends of statements by PostgreSQL's lexical rules, one line at a time.
//!
//! It works on bytes, because a dump can be in any client encoding.

/// This many leading words identify a statement such as CREATE OR REPLACE FUNCTION.
const LEADING_WORDS: usize = 4;

/// These settings of the session change the rules.
#[derive(Clone, Copy, Default)]
pub(crate) struct Dialect<'d> {
    /// `standard_conforming_strings` is off.
    pub(crate) escapes_all_strings: bool,
    pub(crate) encoding: &'d str,
}

impl Dialect<'_> {
    /// In these encodings, the second byte of a character can look like a backslash.
    fn character_length(self, first: u8) -> usize {
        match (first, self.encoding) {
            (..0x80, _) | (0xa1..=0xdf, "SJIS" | "SHIFT_JIS_2004") => 1,
            (_, "SJIS" | "SHIFT_JIS_2004" | "BIG5" | "GBK" | "GB18030" | "UHC" | "JOHAB") => 2,
            _ => 1,
        }
    }
}

#[derive(Default, PartialEq, Eq)]
enum Context {
    #[default]
    Code,
    Quoted {
        quote: u8,
        has_escapes: bool,
    },
    /// The string ends at this tag, which includes both dollar signs.
    Dollar(Vec<u8>),
    Comment {
        depth: usize,
    },
}

pub(crate) enum Piece<'l> {
    /// The splitter holds a whole statement.
    Statement,
    /// This is the rest of the line after a backslash.
    Command(&'l [u8]),
}

#[derive(Default)]
pub(crate) struct Splitter {
    pub(crate) text: Vec<u8>,
    /// The statement is COPY FROM STDIN.
    pub(crate) has_inline_data: bool,
    context: Context,
    parentheses: usize,
    /// This counts the open BEGIN ATOMIC and CASE of a routine's body.
    blocks: usize,
    leading_words: Vec<String>,
    previous_word: String,
}

fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii()
}

impl Splitter {
    /// Returns psql's sign for what is open.
    pub(crate) fn prompt(&self) -> char {
        match self.context {
            Context::Quoted { quote, .. } => quote.into(),
            Context::Dollar(_) => '$',
            Context::Comment { .. } => '*',
            Context::Code if self.parentheses > 0 => '(',
            Context::Code if self.text.is_empty() => '=',
            Context::Code => '-',
        }
    }

    /// Returns the statement's first word in lower case, or nothing if it has none yet.
    pub(crate) fn first_word(&self) -> &str {
        self.leading_words.first().map_or("", String::as_str)
    }

    /// Consumes the line up to the end of its next piece, or else all of it.
    pub(crate) fn feed<'l>(&mut self, line: &mut &'l [u8], dialect: Dialect<'_>) -> Option<Piece<'l>> {
        while let [first, rest @ ..] = *line {
            let is_code = self.context == Context::Code;
            if is_code && *first == b'\\' {
                *line = &[];
                return Some(Piece::Command(rest));
            }
            let length = if is_code { self.code(line, dialect) } else { self.enclosed(line, dialect) };
            let token;
            (token, *line) = line.split_at(length.min(line.len()));
            if !(self.text.is_empty() && (first.is_ascii_whitespace() || token.starts_with(b"--"))) {
                self.text.extend_from_slice(token);
            }
            if is_code && *first == b';' && self.parentheses == 0 && self.blocks == 0 {
                return Some(Piece::Statement);
            }
        }
        None
    }

    fn enter(&mut self, context: Context, length: usize) -> usize {
        self.context = context;
        length
    }

    /// Returns the length of the next token.
    fn code(&mut self, text: &[u8], dialect: Dialect<'_>) -> usize {
        match *text {
            [b'-', b'-', ..] => text.iter().position(|byte| b"\r\n".contains(byte)).unwrap_or(text.len()),
            [b'/', b'*', ..] => self.enter(Context::Comment { depth: 1 }, 2),
            [b'e' | b'E', b'\'', ..] => self.enter(Context::Quoted { quote: b'\'', has_escapes: true }, 2),
            [quote @ (b'\'' | b'"'), ..] => self.enter(
                Context::Quoted { quote, has_escapes: quote == b'\'' && dialect.escapes_all_strings },
                1,
            ),
            [b'$', next, ..] if !next.is_ascii_digit() => {
                let end = 1 + text[1..].iter().take_while(|byte| is_word_byte(**byte)).count();
                if text.get(end) == Some(&b'$') {
                    self.enter(Context::Dollar(text[..=end].to_vec()), end + 1)
                } else {
                    1
                }
            }
            [bracket @ (b'(' | b')'), ..] => {
                self.parentheses =
                    self.parentheses.saturating_add_signed(if bracket == b'(' { 1 } else { -1 });
                1
            }
            [first, ..] if is_word_byte(first) && !first.is_ascii_digit() => {
                let mut length = 0;
                while let Some(byte) = text.get(length).filter(|byte| is_word_byte(**byte) || **byte == b'$')
                {
                    length = text.len().min(length + dialect.character_length(*byte));
                }
                if self.parentheses == 0 {
                    self.word(String::from_utf8_lossy(&text[..length]).to_ascii_lowercase());
                }
                length
            }
            _ => 1,
        }
    }

    fn word(&mut self, word: String) {
        let begins_with = |wanted: &str| self.leading_words.iter().any(|word| word == wanted);
        let is_label = self.text.ends_with(b".") || self.previous_word == "as";
        match (self.previous_word.as_str(), word.as_str()) {
            ("begin", "atomic") if begins_with("function") || begins_with("procedure") => self.blocks += 1,
            (_, "case") if self.blocks > 0 && !is_label => self.blocks += 1,
            (_, "end") if self.blocks > 0 && (!is_label || self.text.trim_ascii_end().ends_with(b";")) => {
                self.blocks -= 1
            }
            ("from", "stdin") => self.has_inline_data = self.leading_words[0] == "copy",
            _ => {}
        }
        if self.leading_words.len() < LEADING_WORDS {
            self.leading_words.push(word.clone());
        }
        self.previous_word = word;
    }

    /// Returns the length of the next character or delimiter in a string, a quoted name or a comment.
    fn enclosed(&mut self, text: &[u8], dialect: Dialect<'_>) -> usize {
        match (&self.context, text) {
            (Context::Quoted { has_escapes: true, .. }, [b'\\', next, ..]) => {
                1 + dialect.character_length(*next)
            }
            (Context::Quoted { quote, .. }, [first, second, ..]) if first == quote && second == quote => 2,
            (Context::Quoted { quote, .. }, [first, ..]) if first == quote => self.enter(Context::Code, 1),
            (Context::Dollar(tag), _) if text.starts_with(tag) => self.enter(Context::Code, tag.len()),
            (Context::Comment { depth }, [b'/', b'*', ..]) => {
                self.enter(Context::Comment { depth: depth + 1 }, 2)
            }
            (Context::Comment { depth: 1 }, [b'*', b'/', ..]) => self.enter(Context::Code, 2),
            (Context::Comment { depth }, [b'*', b'/', ..]) => {
                self.enter(Context::Comment { depth: depth - 1 }, 2)
            }
            _ => dialect.character_length(text[0]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_one_statement(statement: &[u8], dialect: Dialect<'_>) {
        let (script, mut splitter) =
            ([b"-- it's;\n ", statement, b" SELECT 2;"].concat(), Splitter::default());
        let piece = script
            .split_inclusive(|byte| *byte == b'\n')
            .find_map(|mut line| splitter.feed(&mut line, dialect));
        assert!(
            matches!(piece, Some(Piece::Statement)) && splitter.text == statement,
            "{}",
            statement.escape_ascii()
        );
    }

    #[test]
    fn only_a_semicolon_outside_of_everything_ends_a_statement() {
        for statement in [
            r#"SELECT ';''\', ";""\", E'\';''\';', date'\';"#,
            "SELECT $a$ $$;\n\\q $a$, $$;$$, a$b$, $1;",
            "SELECT /* ; /* ' */ ;\n */ 1 -- ;\n;",
            "CREATE RULE r AS ON INSERT TO t DO (SELECT 1; SELECT 2);",
            "CREATE OR REPLACE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT CASE WHEN a THEN t.end END AS \"b\"; END;",
            "CREATE FUNCTION begin() RETURNS int RETURN CASE WHEN true THEN 1 END;",
            "BEGIN;",
        ] {
            assert_one_statement(statement.as_bytes(), Dialect::default());
        }
    }

    #[test]
    fn settings_decide_what_a_backslash_is() {
        assert_one_statement(br"SELECT '\';';", Dialect { escapes_all_strings: true, encoding: "UTF8" });
        assert_one_statement(
            b"SELECT E'\x95\\' AS \x95\\;",
            Dialect { escapes_all_strings: false, encoding: "SJIS" },
        );
    }
}
