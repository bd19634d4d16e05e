//! Whether a text is well formed, in one pass and without recursion. Errors are reported in the words of libxml2, which
//! PostgreSQL's clients know, with the line and a mark under the position.

use super::XmlOption;
use rustc_hash::FxHashSet;

/// Maximum nesting depth of elements.
const MAX_OPEN: usize = 256;
/// Maximum number of reported errors.
const MAX_FAULTS: usize = 20;
/// Bytes of a line that are shown.
const SHOWN: usize = 80;

pub(super) fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\n' | '\r')
}

fn is_name_start(c: char) -> bool {
    c.is_alphabetic() || matches!(c, '_' | ':')
}

pub(super) fn is_name_char(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '_' | ':' | '-' | '.' | '\u{b7}')
}

fn is_char(c: char) -> bool {
    c >= ' ' && !matches!(c, '\u{fffe}' | '\u{ffff}') || is_space(c)
}

/// The errors in a text after its declaration, in order; empty if it is well formed.
pub(super) fn faults(text: &str, start: usize, option: XmlOption) -> String {
    let mut scanner = Scanner {
        text,
        at: start,
        open: vec![],
        entities: FxHashSet::default(),
        faults: vec![],
        max: MAX_OPEN,
        counted: (0, 1),
    };
    let has_type = scanner.rest().trim_start_matches(is_space).starts_with("<!DOCTYPE");
    if option == XmlOption::Document || has_type {
        scanner.document();
    } else {
        scanner.content();
    }
    scanner.faults.join("\n")
}

struct Scanner<'t> {
    text: &'t str,
    at: usize,
    /// Elements whose end has not come, with their lines.
    open: Vec<(&'t str, usize)>,
    /// General entities that the document declares.
    entities: FxHashSet<&'t str>,
    faults: Vec<String>,
    max: usize,
    /// A position and its line, from which the next ones are counted.
    counted: (usize, usize),
}

impl<'t> Scanner<'t> {
    fn rest(&self) -> &'t str {
        &self.text[self.at..]
    }

    fn peek(&self) -> Option<char> {
        self.rest().chars().next()
    }

    fn take(&mut self, text: &str) -> bool {
        let found = self.rest().starts_with(text);
        if found {
            self.at += text.len();
        }
        found
    }

    /// Skips past a terminator. Returns `false`, at the end of the input, if there is none.
    fn take_to(&mut self, end: &str) -> bool {
        let found = self.rest().find(end);
        self.at = found.map_or(self.text.len(), |at| self.at + at + end.len());
        found.is_some()
    }

    fn space(&mut self) -> bool {
        let rest = self.rest();
        let width = rest.len() - rest.trim_start_matches(is_space).len();
        self.at += width;
        width > 0
    }

    fn name(&mut self) -> Option<&'t str> {
        let rest = self.rest();
        rest.chars().next().filter(|c| is_name_start(*c))?;
        let name = &rest[..rest.find(|c| !is_name_char(c)).unwrap_or(rest.len())];
        self.at += name.len();
        Some(name)
    }

    /// The line of the current position. Positions only move forward.
    fn line(&mut self) -> usize {
        let (from, line) = self.counted;
        self.counted = (self.at, line + self.text[from..self.at].matches('\n').count());
        self.counted.1
    }

    fn fault(&mut self, message: impl std::fmt::Display) {
        self.fault_at(self.at, message);
    }

    fn fault_at(&mut self, at: usize, message: impl std::fmt::Display) {
        if self.faults.len() == MAX_FAULTS {
            self.at = self.text.len();
            return;
        }
        let line = 1 + self.text[..at].matches('\n').count();
        let before = &self.text[..at];
        let mut start = before.rfind(['\n', '\r']).map_or(0, |end| end + 1).max(at.saturating_sub(SHOWN - 1));
        while !self.text.is_char_boundary(start) {
            start += 1;
        }
        let mut shown = self.text[start..].split(['\n', '\r']).next().unwrap_or_default();
        if shown.len() > SHOWN {
            let cut = (0..=SHOWN).rev().find(|cut| shown.is_char_boundary(*cut)).unwrap_or(0);
            shown = &shown[..cut];
        }
        let under: String =
            self.text[start..at].bytes().map(|b| if b == b'\t' { '\t' } else { ' ' }).collect();
        self.faults.push(format!("line {line}: {message}\n{shown}\n{under}^"));
    }

    fn document(&mut self) {
        self.max = MAX_OPEN + 1;
        if self.text.is_empty() {
            self.fault("switching encoding : no input");
            return self.fault("Document is empty");
        }
        self.around();
        if self.take("<!DOCTYPE") {
            self.document_type();
            self.around();
        }
        if self.peek() != Some('<') {
            return self.fault("Start tag expected, '<' not found");
        }
        self.at += 1;
        self.start_tag();
        while !self.open.is_empty() && self.at < self.text.len() {
            crate::interrupt::checkpoint(1);
            self.item();
        }
        self.end();
        if self.faults.is_empty() {
            self.around();
            if self.at < self.text.len() {
                self.fault("Extra content at the end of the document");
            }
        }
    }

    /// Comments and instructions outside the element.
    fn around(&mut self) {
        loop {
            self.space();
            match self.rest() {
                rest if rest.starts_with("<!--") => self.comment(),
                rest if rest.starts_with("<?") => self.instruction(),
                _ => return,
            }
        }
    }

    /// The rest of DOCTYPE: what it declares is noted, not followed.
    fn document_type(&mut self) {
        let mut inside = false;
        while let Some(c) = self.peek() {
            match c {
                '"' | '\'' => {
                    self.at += 1;
                    self.take_to(if c == '"' { "\"" } else { "'" });
                    continue;
                }
                '[' => inside = true,
                ']' => inside = false,
                '>' if !inside => {
                    self.at += 1;
                    return;
                }
                '<' if self.rest().starts_with("<!--") => {
                    self.comment();
                    continue;
                }
                '<' if self.take("<!ENTITY") => {
                    self.space();
                    let name = self.name();
                    self.entities.extend(name);
                    continue;
                }
                _ => {}
            }
            self.at += c.len_utf8();
        }
        self.fault("DOCTYPE improperly terminated");
    }

    fn content(&mut self) {
        while self.at < self.text.len() {
            if self.open.is_empty() && self.rest().starts_with("</") {
                return self.fault("chunk is not well balanced");
            }
            self.item();
        }
        self.end();
    }

    /// Every element that is still open lacks its end.
    fn end(&mut self) {
        if let Some((name, line)) = self.open.pop() {
            self.fault(format!("Premature end of data in tag {name} line {line}"));
        }
    }

    /// One tag, reference or run of text.
    fn item(&mut self) {
        match self.rest() {
            rest if rest.starts_with("<!--") => self.comment(),
            rest if rest.starts_with("<?") => self.instruction(),
            rest if rest.starts_with("<![CDATA[") => {
                if !self.take_to("]]>") {
                    self.fault("Unregistered error message");
                }
            }
            rest if rest.starts_with("</") => self.end_tag(),
            rest if rest.starts_with('<') => {
                self.at += 1;
                self.start_tag();
            }
            rest if rest.starts_with('&') => self.reference(),
            rest => {
                let run = &rest[..rest.find(['<', '&']).unwrap_or(rest.len())];
                let bad = run.find(|c| !is_char(c));
                if let Some(at) = run.find("]]>") {
                    self.fault_at(self.at + at, "Sequence ']]>' not allowed in content");
                } else if let Some(at) = bad {
                    let code = run[at..].chars().next().map_or(0, u32::from);
                    self.fault_at(self.at + at, format!("PCDATA invalid Char value {code}"));
                }
                self.at += run.len();
            }
        }
    }

    fn comment(&mut self) {
        self.at += 4;
        let text = self.rest();
        match text.find("--") {
            None => {
                self.at = self.text.len();
                self.fault("Comment not terminated");
            }
            Some(end) if text[end..].starts_with("-->") => self.at += end + 3,
            Some(end) => {
                let shown: String = text[..end].chars().take(50).collect();
                self.fault_at(self.at + end, format!("Double hyphen within comment: <!--{shown}"));
                self.take_to("-->");
            }
        }
    }

    fn instruction(&mut self) {
        self.at += 2;
        let Some(target) = self.name() else {
            self.fault("xmlParsePI : no target name");
            return;
        };
        if target == "xml" {
            self.fault("XML declaration allowed only at the start of the document");
        } else if !self.rest().starts_with("?>") && !self.rest().starts_with(is_space) {
            self.fault(format!("ParsePI: PI {target} space expected"));
        }
        if !self.take_to("?>") {
            self.fault(format!("ParsePI: PI {target} never end ..."));
        }
    }

    fn start_tag(&mut self) {
        let Some(name) = self.name() else { return self.fault("StartTag: invalid element name") };
        let line = self.line();
        let mut attributes = FxHashSet::default();
        loop {
            let spaced = self.space();
            if self.take("/>") {
                return;
            }
            if self.take(">") {
                if self.open.len() >= self.max {
                    let max = MAX_OPEN;
                    self.fault(format!("Excessive depth in document: {max} use XML_PARSE_HUGE option"));
                    self.at = self.text.len();
                    self.open.clear();
                    return;
                }
                self.open.push((name, line));
                return;
            }
            let is_whole = if self.at == self.text.len() {
                false
            } else if !spaced {
                self.fault("attributes construct error");
                false
            } else {
                self.attribute(&mut attributes)
            };
            if !is_whole {
                return self.fault(format!("Couldn't find end of Start Tag {name} line {line}"));
            }
        }
    }

    /// `false`: the tag cannot go on.
    fn attribute(&mut self, seen: &mut FxHashSet<&'t str>) -> bool {
        crate::interrupt::checkpoint(1);
        let Some(name) = self.name() else {
            self.fault("error parsing attribute name");
            self.fault("attributes construct error");
            return false;
        };
        self.space();
        if !self.take("=") {
            self.fault(format!("Specification mandates value for attribute {name}"));
            return true;
        }
        self.space();
        let quote = match self.peek() {
            Some(quote @ ('"' | '\'')) => quote,
            _ => {
                self.fault("AttValue: \" or ' expected");
                self.fault("attributes construct error");
                return false;
            }
        };
        self.at += 1;
        loop {
            let rest = self.rest();
            let Some(at) = rest.find([quote, '<', '&']) else {
                self.at = self.text.len();
                self.fault("AttValue: ' expected");
                self.fault("attributes construct error");
                return false;
            };
            self.at += at;
            match self.peek() {
                Some('&') => self.reference(),
                Some('<') => {
                    self.fault("Unescaped '<' not allowed in attributes values");
                    self.fault("attributes construct error");
                    return false;
                }
                _ => break,
            }
        }
        self.at += 1;
        if !seen.insert(name) {
            self.fault(format!("Attribute {name} redefined"));
        }
        true
    }

    fn end_tag(&mut self) {
        self.at += 2;
        let name = self.name();
        self.space();
        if !self.take(">") {
            self.fault("expected '>'");
            self.take_to(">");
        }
        let Some((opened, line)) = self.open.pop() else { return };
        if name != Some(opened) {
            let name = name.unwrap_or("unparsable");
            self.fault(format!("Opening and ending tag mismatch: {opened} line {line} and {name}"));
        }
    }

    fn reference(&mut self) {
        self.at += 1;
        if self.take("#") {
            return self.character();
        }
        let Some(name) = self.name() else { return self.fault("xmlParseEntityRef: no name") };
        if !self.take(";") {
            return self.fault("EntityRef: expecting ';'");
        }
        let is_known = matches!(name, "lt" | "gt" | "amp" | "quot" | "apos") || self.entities.contains(&name);
        if !is_known {
            self.fault(format!("Entity '{name}' not defined"));
        }
    }

    /// `&#65;`, `&#x41;`.
    fn character(&mut self) {
        let (radix, what) = if self.take("x") { (16, "hexadecimal") } else { (10, "decimal") };
        let rest = self.rest();
        let digits = &rest[..rest.find(|c: char| !c.is_digit(radix)).unwrap_or(rest.len())];
        self.at += digits.len();
        let found = u32::from_str_radix(digits, radix).ok();
        if !self.take(";") {
            self.fault(format!("CharRef: invalid {what} value"));
        }
        if found.and_then(char::from_u32).is_none_or(|c| !is_char(c)) {
            let value = found.unwrap_or(0);
            self.fault(format!("xmlParseCharRef: invalid xmlChar value {value}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn well_formed_texts_have_no_faults() {
        for text in [
            "",
            "x",
            "<a/>x<b>y</b>",
            "<a b='1' c=\"&lt;&#65;\">&amp;<!-- - --><![CDATA[<]]></a >",
            "<é-1.x/>",
            "<?p q?><a:b/>",
            "<!DOCTYPE a [<!ENTITY x \"]>\">]><a>&x;</a>",
        ] {
            assert_eq!(faults(text, 0, XmlOption::Content), "", "{text}");
        }
        let deep = |n| "<a>".repeat(n) + &"</a>".repeat(n);
        assert_eq!(faults(&deep(MAX_OPEN), 0, XmlOption::Content), "");
        assert!(faults(&deep(MAX_OPEN + 1), 0, XmlOption::Content).contains("Excessive depth"));
    }

    #[test]
    fn faults_have_their_place() {
        for (text, wanted) in [
            ("<a>", "line 1: Premature end of data in tag a line 1\n<a>\n   ^"),
            ("a & b", "line 1: xmlParseEntityRef: no name\na & b\n   ^"),
            ("x\n</a>", "line 2: chunk is not well balanced\n</a>\n^"),
        ] {
            assert_eq!(faults(text, 0, XmlOption::Content), wanted);
        }
        assert!(faults("<a/><b/>", 0, XmlOption::Document).contains("Extra content"));
        assert!(faults("x", 0, XmlOption::Document).contains("Start tag expected"));
    }
}
