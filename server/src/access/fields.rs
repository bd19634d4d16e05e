//! The text of a rules file as lines of fields, cut as PostgreSQL 15 cuts it.

use std::iter::Peekable;
use std::str::Chars;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Word {
    pub(super) text: String,
    /// It begins with a quote, and is no keyword.
    pub(super) is_quoted: bool,
}

impl Word {
    pub(super) fn names_file(&self) -> bool {
        !self.is_quoted && self.text.starts_with('@')
    }
}

/// Words with commas between them; never empty.
pub(super) type Field = Vec<Word>;

/// The lines that hold more than a comment, each with the number at which it begins. A backslash at the end continues a
/// line, also in a comment and in quotes.
pub(super) fn lines(text: &str) -> Vec<(i32, Result<Vec<Field>, String>)> {
    let mut joined: Vec<(i32, String)> = Vec::new();
    let mut goes_on = false;
    for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').split('\n')) {
        let line = line.trim_end_matches('\r');
        let cut = line.strip_suffix('\\');
        match joined.last_mut().filter(|_| goes_on) {
            Some((_, whole)) => whole.push_str(cut.unwrap_or(line)),
            None => joined.push((number, cut.unwrap_or(line).to_owned())),
        }
        goes_on = cut.is_some();
    }
    let all = joined.into_iter().map(|(number, line)| (number, fields(&line)));
    all.filter(|(_, fields)| !fields.as_ref().is_ok_and(Vec::is_empty)).collect()
}

fn fields(line: &str) -> Result<Vec<Field>, String> {
    // An editor shows what follows it as a line of its own, which a comment would swallow.
    if line.contains('\r') {
        return Err("carriage return without a line feed".to_owned());
    }
    let (mut chars, mut fields, mut in_list) = (line.chars().peekable(), Vec::<Field>::new(), false);
    while let Some(word) = word(&mut chars)? {
        match fields.last_mut().filter(|_| in_list) {
            Some(list) => list.push(word),
            None => fields.push(vec![word]),
        }
        in_list = chars.peek() == Some(&',');
    }
    Ok(fields)
}

/// `None` at the end of the line and at a comment.
fn word(chars: &mut Peekable<Chars<'_>>) -> Result<Option<Word>, String> {
    let parts = |c: &char| matches!(c, ' ' | '\t' | ',');
    while chars.next_if(parts).is_some() {}
    let Some(first) = chars.peek().filter(|c| **c != '#') else { return Ok(None) };
    let (mut word, mut in_quotes) = (Word { text: String::new(), is_quoted: *first == '"' }, false);
    while let Some(c) = chars.next_if(|c| in_quotes || !(parts(c) || *c == '#')) {
        match c {
            '"' if in_quotes && chars.next_if_eq(&'"').is_some() => word.text.push('"'),
            '"' => in_quotes = !in_quotes,
            '\0' | char::REPLACEMENT_CHARACTER => return Err("the line is not text in UTF-8".to_owned()),
            c => word.text.push(c),
        }
    }
    if in_quotes { Err("unterminated quoted string".to_owned()) } else { Ok(Some(word)) }
}
