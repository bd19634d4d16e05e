//! xml: a text that is stored as it was written, once it is known to be well formed. `scan` looks at it. No entity is ever
//! expanded and nothing outside the text is read.

mod scan;

use super::Datum;
use crate::{Result, SqlError, SqlState};
use scan::is_space;
use std::borrow::Cow;

/// What a text has to be: `xmloption`, DOCUMENT and CONTENT.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum XmlOption {
    /// One element, with a declaration, comments and instructions around it.
    Document,
    /// Any number of elements with text between them.
    Content,
}

/// A value from its text: 2200M or 2200N for one that is not well formed.
pub fn input(text: &str, option: XmlOption) -> Result<Datum> {
    check(text, option)?;
    Ok(Datum::text(text))
}

pub fn check(text: &str, option: XmlOption) -> Result<()> {
    let (code, what) = match option {
        XmlOption::Document => (SqlState::INVALID_XML_DOCUMENT, "document"),
        XmlOption::Content => (SqlState::INVALID_XML_CONTENT, "content"),
    };
    let (faults, message) = match (option, declaration(text)) {
        (XmlOption::Content, Err(fault)) => {
            (fault.to_owned(), format!("invalid XML {what}: invalid XML declaration"))
        }
        (_, declared) => {
            let start = declared.map_or(0, |declared| declared.end);
            (scan::faults(text, start, option), format!("invalid XML {what}"))
        }
    };
    if faults.is_empty() { Ok(()) } else { Err(SqlError::new(code, message).with_detail(faults)) }
}

/// `<?xml … ?>` at the start of a text, without its encoding: texts are UTF-8 here.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Declaration {
    pub version: Option<String>,
    pub standalone: Option<bool>,
    /// Where the rest of the text begins; 0 without a declaration.
    pub end: usize,
}

impl Declaration {
    /// As it is printed: nothing for one that says no more than the default.
    pub fn printed(&self) -> String {
        let version = self.version.as_deref().unwrap_or("1.0");
        if version == "1.0" && self.standalone.is_none() {
            return String::new();
        }
        let standalone = match self.standalone {
            Some(true) => " standalone=\"yes\"",
            Some(false) => " standalone=\"no\"",
            None => "",
        };
        format!("<?xml version=\"{version}\"{standalone}?>")
    }
}

/// The declaration that a text begins with, or what is wrong with it.
pub fn declaration(text: &str) -> std::result::Result<Declaration, &'static str> {
    const SPACE: &str = "Space required.";
    let Some(rest) = text.strip_prefix("<?xml") else { return Ok(Declaration::default()) };
    if rest.starts_with(scan::is_name_char) {
        // An instruction with a longer name.
        return Ok(Declaration::default());
    }
    let spaced = |rest: &str| rest.starts_with(is_space);
    if !spaced(rest) {
        return Err(SPACE);
    }
    let (version, mut rest) = attribute(rest, "version").ok_or("Malformed declaration: missing version.")?;
    if let Some(after) = rest.trim_start_matches(is_space).strip_prefix("encoding") {
        if !spaced(rest) {
            return Err(SPACE);
        }
        let (_, after) = value(after).ok_or("Missing encoding in text declaration.")?;
        rest = after;
    }
    let mut standalone = None;
    if rest.trim_start_matches(is_space).starts_with("standalone") {
        if !spaced(rest) {
            return Err(SPACE);
        }
        let (word, after) = attribute(rest, "standalone").unwrap_or(("", rest));
        standalone = Some(match word {
            "yes" => true,
            "no" => false,
            _ => return Err("standalone accepts only 'yes' or 'no'."),
        });
        rest = after;
    }
    let rest = rest.trim_start_matches(is_space).strip_prefix("?>");
    let rest = rest.ok_or("Parsing XML declaration: '?>' expected.")?;
    Ok(Declaration { version: Some(version.to_owned()), standalone, end: text.len() - rest.len() })
}

/// The value of ` name = "value"`, and what follows.
fn attribute<'t>(text: &'t str, name: &str) -> Option<(&'t str, &'t str)> {
    value(text.trim_start_matches(is_space).strip_prefix(name)?)
}

fn value(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_start_matches(is_space).strip_prefix('=')?.trim_start_matches(is_space);
    let quote = text.chars().next().filter(|c| matches!(c, '"' | '\''))?;
    text[1..].split_once(quote)
}

/// A value as it is printed: its declaration only where that says something.
pub fn printed(text: &str) -> Cow<'_, str> {
    match declaration(text) {
        Ok(declared) if declared.end > 0 => {
            let (shown, rest) = (declared.printed(), &text[declared.end..]);
            match shown.is_empty() {
                true => Cow::Borrowed(rest.strip_prefix('\n').unwrap_or(rest)),
                false => Cow::Owned(shown + rest),
            }
        }
        _ => Cow::Borrowed(text),
    }
}

/// Maps an SQL name to an XML name, escaping invalid characters by code point. Column names are fully escaped.
pub fn xml_name(name: &str, wholly: bool) -> String {
    let mut out = String::new();
    let mut rest = name.char_indices().peekable();
    while let Some((at, c)) = rest.next() {
        let is_first = at == 0;
        let begins_xml = || name.get(..3).is_some_and(|start| start.eq_ignore_ascii_case("xml"));
        let fits = match c {
            ':' => !is_first && !wholly,
            '_' => rest.peek().is_none_or(|(_, next)| *next != 'x'),
            _ if is_first && wholly && begins_xml() => false,
            _ if is_first => c.is_alphabetic(),
            _ => c.is_alphanumeric() || matches!(c, '-' | '.'),
        };
        if fits {
            out.push(c);
        } else {
            out.push_str(&format!("_x{:04X}_", u32::from(c)));
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_escaped() {
        for (name, wholly, wanted) in [
            ("a b", false, "a_x0020_b"),
            ("_xfoo", false, "_x005F_xfoo"),
            (":b", false, "_x003A_b"),
            ("a:b", false, "a:b"),
            ("a:b", true, "a_x003A_b"),
            ("1b", false, "_x0031_b"),
            ("xmlfoo", true, "_x0078_mlfoo"),
            ("xmlfoo", false, "xmlfoo"),
        ] {
            assert_eq!(xml_name(name, wholly), wanted);
        }
    }

    #[test]
    fn declarations_are_printed_where_they_say_something() {
        for (text, shown) in [
            ("<?xml version=\"1.0\"?>\n<a/>", "<a/>"),
            ("<?xml version='1.0' encoding=\"latin1\" ?><a/>", "<a/>"),
            ("<?xml version=\"1.1\"?>x", "<?xml version=\"1.1\"?>x"),
            ("<?xml version=\"1.0\" standalone='no'?><a/>", "<?xml version=\"1.0\" standalone=\"no\"?><a/>"),
            ("<?xml-stylesheet x?><a/>", "<?xml-stylesheet x?><a/>"),
        ] {
            assert_eq!(printed(text), shown);
        }
        assert!(declaration("<?xml?>").is_err());
    }
}
