//! Reads a pattern. The rules and the words of the errors are those of PostgreSQL 15's manual, section 9.7.3.

use super::tree::{Assertion, Greediness, Node, Set};
use super::{Flags, invalid};
use crate::{Result, memory};

/// Maximum number of repetitions in braces.
const MAX_REPEATS: u32 = 255;
/// Deepest nesting of groups.
const MAX_DEPTH: usize = 500;

/// The tree and the number of its groups.
pub(super) fn parse(pattern: &str, flags: Flags) -> Result<(Node, usize)> {
    let (mut pattern, mut flags) = (pattern, flags);
    if flags.literal {
        // A plain string has no directors.
    } else if let Some(rest) = pattern.strip_prefix("***=") {
        (pattern, flags.literal) = (rest, true);
    } else if let Some(rest) = pattern.strip_prefix("***:") {
        (pattern, flags.literal, flags.basic) = (rest, false, false);
    } else if pattern.starts_with("***") {
        return Err(invalid("quantifier operand invalid"));
    }
    if !flags.literal && !flags.basic {
        pattern = embedded_options(pattern, &mut flags)?;
    }
    let mut parser = Parser { rest: pattern, flags, groups: 0, closed: Vec::new(), depth: 0 };
    if flags.literal {
        let nodes = memory::collect(pattern.chars().map(|c| Ok(parser.character(c))))?;
        return Ok((Node::Sequence(nodes), 0));
    }
    let node = parser.choice()?;
    if !parser.rest.is_empty() {
        return Err(invalid("parentheses () not balanced"));
    }
    Ok((node, parser.groups))
}

/// `(?letters)` at the start sets options for the whole pattern.
fn embedded_options<'p>(pattern: &'p str, flags: &mut Flags) -> Result<&'p str> {
    let Some(rest) =
        pattern.strip_prefix("(?").filter(|rest| rest.starts_with(|c: char| c.is_ascii_alphabetic()))
    else {
        return Ok(pattern);
    };
    let Some((letters, after)) = rest.split_once(')') else { return Err(invalid("invalid embedded option")) };
    if letters.chars().all(|letter| flags.set(letter)) {
        Ok(after)
    } else {
        Err(invalid("invalid embedded option"))
    }
}

struct Parser<'p> {
    rest: &'p str,
    flags: Flags,
    groups: usize,
    /// Which groups are closed, by number from 1.
    closed: Vec<bool>,
    depth: usize,
}

impl Parser<'_> {
    fn peek(&self) -> Option<char> {
        self.rest.chars().next()
    }

    fn next(&mut self) -> Option<char> {
        let c = self.peek()?;
        self.rest = &self.rest[c.len_utf8()..];
        Some(c)
    }

    fn eat(&mut self, text: &str) -> bool {
        match self.rest.strip_prefix(text) {
            Some(rest) => {
                self.rest = rest;
                true
            }
            None => false,
        }
    }

    /// Comments, and in the extended form blanks.
    fn skip(&mut self) -> Result<()> {
        loop {
            if self.rest.starts_with("(?#") && !self.flags.basic {
                let (_, after) =
                    self.rest.split_once(')').ok_or_else(|| invalid("parentheses () not balanced"))?;
                self.rest = after;
            } else if self.flags.extended && self.peek().is_some_and(|c| c.is_ascii_whitespace()) {
                self.next();
            } else if self.flags.extended && self.peek() == Some('#') {
                self.rest = self.rest.find('\n').map_or("", |at| &self.rest[at..]);
            } else {
                return Ok(());
            }
        }
    }

    fn choice(&mut self) -> Result<Node> {
        let mut branches = vec![self.branch()?];
        while !self.flags.basic && self.eat("|") {
            branches.push(self.branch()?);
        }
        match branches.len() {
            1 => Ok(branches.swap_remove(0)),
            _ => Ok(Node::Choice(branches)),
        }
    }

    fn ends_branch(&self) -> bool {
        match self.peek() {
            None => true,
            Some('|' | ')') => !self.flags.basic,
            Some('\\') => self.flags.basic && self.rest.starts_with("\\)"),
            _ => false,
        }
    }

    fn branch(&mut self) -> Result<Node> {
        let mut nodes = Vec::new();
        loop {
            self.skip()?;
            // A closing parenthesis that closes nothing is an error of its own.
            if self.ends_branch() {
                break;
            }
            memory::check()?;
            let first = nodes.is_empty();
            let atom = self.atom(first)?;
            nodes.push(self.quantified(atom)?);
        }
        Ok(match nodes.len() {
            0 => Node::Empty,
            1 => nodes.swap_remove(0),
            _ => Node::Sequence(nodes),
        })
    }

    fn atom(&mut self, first: bool) -> Result<Node> {
        let Some(c) = self.next() else { return Ok(Node::Empty) };
        let basic = self.flags.basic;
        match c {
            '\\' if basic => self.basic_escape(),
            '*' if basic && first => Ok(self.character('*')),
            '*' => Err(invalid("quantifier operand invalid")),
            '+' | '?' if !basic => Err(invalid("quantifier operand invalid")),
            '{' if !basic && self.peek().is_some_and(|c| c.is_ascii_digit()) => {
                Err(invalid("quantifier operand invalid"))
            }
            '^' if !basic || first => Ok(Node::Assertion(if self.flags.line_anchors {
                Assertion::LineStart
            } else {
                Assertion::TextStart
            })),
            '$' if !basic || self.rest.is_empty() || self.rest.starts_with("\\)") => {
                Ok(Node::Assertion(if self.flags.line_anchors {
                    Assertion::LineEnd
                } else {
                    Assertion::TextEnd
                }))
            }
            '(' if !basic => self.group(),
            '[' => self.bracket(),
            '.' => Ok(Node::Set(self.any())),
            '\\' => self.escape(),
            c => Ok(self.character(c)),
        }
    }

    fn any(&self) -> Set {
        let newline = if self.flags.dot_excludes_newline { vec![(10, 10)] } else { Vec::new() };
        Set::new(newline).complement()
    }

    fn character(&self, c: char) -> Node {
        let set = Set::one(c);
        Node::Set(if self.flags.ignore_case { self.flags.alphabet.fold_case(&set) } else { set })
    }

    fn go_deeper(&mut self) -> Result<()> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(invalid("regular expression is too complex"));
        }
        Ok(())
    }

    fn group(&mut self) -> Result<Node> {
        self.go_deeper()?;
        let look = |behind, negative| Some((behind, negative));
        let kind = if self.eat("?:") {
            None
        } else if self.eat("?=") {
            look(false, false)
        } else if self.eat("?!") {
            look(false, true)
        } else if self.eat("?<=") {
            look(true, false)
        } else if self.eat("?<!") {
            look(true, true)
        } else if self.rest.starts_with('?') {
            return Err(invalid("quantifier operand invalid"));
        } else {
            return self.capturing(")");
        };
        let groups = (self.groups, self.closed.len());
        let node = self.choice()?;
        if !self.eat(")") {
            return Err(invalid("parentheses () not balanced"));
        }
        self.depth -= 1;
        Ok(match kind {
            // In parentheses it may have a quantifier.
            None if matches!(node, Node::Assertion(_) | Node::Look { .. }) => Node::Sequence(vec![node]),
            None => node,
            Some((behind, negative)) => {
                // Groups inside a lookaround never capture.
                self.groups = groups.0;
                self.closed.truncate(groups.1);
                Node::Look { node: Box::new(without_groups(node)), behind, negative }
            }
        })
    }

    fn capturing(&mut self, closing: &str) -> Result<Node> {
        self.groups += 1;
        self.closed.push(false);
        let number = self.groups;
        let node = self.choice()?;
        if !self.eat(closing) {
            return Err(invalid("parentheses () not balanced"));
        }
        self.closed[number - 1] = true;
        self.depth -= 1;
        Ok(Node::Group(number, Box::new(node)))
    }

    fn quantified(&mut self, atom: Node) -> Result<Node> {
        self.skip()?;
        let basic = self.flags.basic;
        let (min, max, fixed) = match self.peek() {
            Some('*') => (0, None, false),
            Some('+') if !basic => (1, None, false),
            Some('?') if !basic => (0, Some(1), false),
            Some('{') if !basic && self.rest[1..].starts_with(|c: char| c.is_ascii_digit()) => {
                return self.counted(atom);
            }
            Some('\\') if basic && self.rest.starts_with("\\{") => {
                self.next();
                return self.counted(atom);
            }
            _ => return Ok(atom),
        };
        self.next();
        self.repeated(atom, min, max, fixed)
    }

    /// `{m}`, `{m,}`, `{m,n}`; the reader is at the brace.
    fn counted(&mut self, atom: Node) -> Result<Node> {
        self.next();
        let closing = if self.flags.basic { "\\}" } else { "}" };
        let min = self.number()?;
        let (max, fixed) = if !self.eat(",") {
            (Some(min), true)
        } else if self.peek().is_some_and(|c| c.is_ascii_digit()) {
            (Some(self.number()?), false)
        } else {
            (None, false)
        };
        if !self.eat(closing) {
            return Err(invalid(if self.rest.is_empty() {
                "braces {} not balanced"
            } else {
                "invalid repetition count(s)"
            }));
        }
        if max.is_some_and(|max| max < min) {
            return Err(invalid("invalid repetition count(s)"));
        }
        self.repeated(atom, min, max, fixed)
    }

    fn number(&mut self) -> Result<u32> {
        let mut value = 0;
        while let Some(digit) = self.peek().and_then(|c| c.to_digit(10)) {
            self.next();
            value = value * 10 + digit;
            if value > MAX_REPEATS {
                return Err(invalid("invalid repetition count(s)"));
            }
        }
        Ok(value)
    }

    fn repeated(&mut self, atom: Node, min: u32, max: Option<u32>, fixed: bool) -> Result<Node> {
        let lazy = !self.flags.basic && self.eat("?");
        self.skip()?;
        let is_repeated = match self.peek() {
            Some('*') => true,
            Some('+' | '?') => !self.flags.basic,
            Some('{') => !self.flags.basic && self.rest[1..].starts_with(|c: char| c.is_ascii_digit()),
            _ => false,
        };
        if is_repeated || matches!(atom, Node::Assertion(_) | Node::Look { .. }) {
            return Err(invalid("quantifier operand invalid"));
        }
        let greediness = match (fixed, lazy) {
            (true, _) => Greediness::Fixed,
            (_, true) => Greediness::Lazy,
            _ => Greediness::Greedy,
        };
        Ok(Node::Repeat { node: Box::new(atom), min, max, greediness })
    }

    fn basic_escape(&mut self) -> Result<Node> {
        match self.next() {
            None => Err(invalid("invalid escape \\ sequence")),
            Some('(') => {
                self.go_deeper()?;
                self.capturing("\\)")
            }
            Some('{') => Err(invalid("quantifier operand invalid")),
            Some('<') => Ok(Node::Assertion(Assertion::WordStart(self.flags.alphabet))),
            Some('>') => Ok(Node::Assertion(Assertion::WordEnd(self.flags.alphabet))),
            Some(digit @ '1'..='9') => self.back_reference(digit as usize - '0' as usize),
            Some(c) => Ok(self.character(c)),
        }
    }

    fn back_reference(&self, number: usize) -> Result<Node> {
        match self.closed.get(number - 1) {
            Some(true) => Ok(Node::Back { number, ignore_case: self.flags.ignore_case }),
            _ => Err(invalid("invalid backreference number")),
        }
    }

    /// An escape outside brackets.
    fn escape(&mut self) -> Result<Node> {
        let Some(c) = self.next() else { return Err(invalid("invalid escape \\ sequence")) };
        Ok(match c {
            'A' => Node::Assertion(Assertion::TextStart),
            'Z' => Node::Assertion(Assertion::TextEnd),
            'm' => Node::Assertion(Assertion::WordStart(self.flags.alphabet)),
            'M' => Node::Assertion(Assertion::WordEnd(self.flags.alphabet)),
            'y' => Node::Assertion(Assertion::WordEdge(self.flags.alphabet)),
            'Y' => Node::Assertion(Assertion::NoWordEdge(self.flags.alphabet)),
            'd' | 's' | 'w' | 'D' | 'S' | 'W' => Node::Set(self.flags.alphabet.shorthand(c)),
            '1'..='9' => return self.numeric_escape(c),
            c => {
                let c = self.character_escape(c)?;
                self.character(c)
            }
        })
    }

    /// A back reference, or an octal character when there are not so many groups.
    fn numeric_escape(&mut self, first: char) -> Result<Node> {
        let digits: String = self.rest.chars().take_while(char::is_ascii_digit).collect();
        let number: usize = format!("{first}{digits}").parse().unwrap_or(usize::MAX);
        if digits.is_empty() || self.closed.iter().filter(|closed| **closed).count() >= number {
            self.rest = &self.rest[digits.len()..];
            return self.back_reference(number);
        }
        let c = self.octal(first)?;
        Ok(self.character(c))
    }

    fn octal(&mut self, first: char) -> Result<char> {
        let mut value = first.to_digit(8).ok_or_else(|| invalid("invalid backreference number"))?;
        for _ in 0..2 {
            let Some(digit) = self.peek().and_then(|c| c.to_digit(8)) else { break };
            self.next();
            value = value * 8 + digit;
        }
        char::from_u32(value).ok_or_else(|| invalid("invalid escape \\ sequence"))
    }

    /// An escape that means one character.
    fn character_escape(&mut self, c: char) -> Result<char> {
        Ok(match c {
            'a' => '\u{7}',
            'b' => '\u{8}',
            'B' => '\\',
            'c' => char::from(self.next().ok_or_else(|| invalid("invalid escape \\ sequence"))? as u8 & 0x1f),
            'e' => '\u{1b}',
            'f' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\u{b}',
            '0' => self.octal('0')?,
            'x' => self.hex(1, 255)?,
            'u' => self.hex(4, 4)?,
            'U' => self.hex(8, 8)?,
            c if c.is_ascii_alphanumeric() => return Err(invalid("invalid escape \\ sequence")),
            c => c,
        })
    }

    fn hex(&mut self, min: usize, max: usize) -> Result<char> {
        let wrong = || invalid("invalid escape \\ sequence");
        let length = self.rest.bytes().take(max).take_while(u8::is_ascii_hexdigit).count();
        if length < min {
            return Err(wrong());
        }
        let (digits, rest) = self.rest.split_at(length);
        self.rest = rest;
        u32::from_str_radix(digits, 16).ok().and_then(char::from_u32).ok_or_else(wrong)
    }

    /// A bracket expression; the opening bracket is read.
    fn bracket(&mut self) -> Result<Node> {
        for (text, place) in [
            ("[:<:]]", Assertion::WordStart(self.flags.alphabet)),
            ("[:>:]]", Assertion::WordEnd(self.flags.alphabet)),
        ] {
            if self.eat(text) {
                return Ok(Node::Assertion(place));
            }
        }
        let negated = self.eat("^");
        let mut ranges: Vec<(u32, u32)> = Vec::new();
        let mut first = true;
        loop {
            if !first && self.eat("]") {
                break;
            }
            match self.bracket_item(first)? {
                Item::Class(set) => ranges.extend(set.ranges()),
                Item::One(from) => {
                    let is_range = self.rest.starts_with('-') && !self.rest.starts_with("-]");
                    if !is_range {
                        ranges.push((from as u32, from as u32));
                    } else {
                        self.next();
                        let Item::One(to) = self.bracket_item(false)? else {
                            return Err(invalid("invalid character range"));
                        };
                        if to < from {
                            return Err(invalid("invalid character range"));
                        }
                        ranges.push((from as u32, to as u32));
                    }
                }
            }
            first = false;
        }
        let mut set = Set::new(ranges);
        if self.flags.ignore_case {
            set = self.flags.alphabet.fold_case(&set);
        }
        if negated {
            let mut excluded = set.ranges().to_vec();
            if self.flags.dot_excludes_newline {
                excluded.push((10, 10));
            }
            set = Set::new(excluded).complement();
        }
        Ok(Node::Set(set))
    }

    fn bracket_item(&mut self, first: bool) -> Result<Item> {
        let unbalanced = || invalid("brackets [] not balanced");
        let c = self.next().ok_or_else(unbalanced)?;
        match c {
            '[' if self.eat(":") => {
                let (name, rest) = self.rest.split_once(":]").ok_or_else(unbalanced)?;
                let name =
                    if self.flags.ignore_case && matches!(name, "lower" | "upper") { "alpha" } else { name };
                let set =
                    self.flags.alphabet.class(name).ok_or_else(|| invalid("invalid character class"))?;
                self.rest = rest;
                Ok(Item::Class(set))
            }
            '[' if self.rest.starts_with(['.', '=']) => {
                let closing = if self.rest.starts_with('.') { ".]" } else { "=]" };
                let (name, rest) = self.rest[1..].split_once(closing).ok_or_else(unbalanced)?;
                let mut chars = name.chars();
                let (Some(c), None) = (chars.next(), chars.next()) else {
                    return Err(invalid("invalid collating element"));
                };
                self.rest = rest;
                Ok(Item::One(c))
            }
            '\\' if !self.flags.basic => {
                let c = self.next().ok_or_else(|| invalid("invalid escape \\ sequence"))?;
                match c {
                    'd' | 's' | 'w' | 'D' | 'S' | 'W' => Ok(Item::Class(self.flags.alphabet.shorthand(c))),
                    '1'..='7' => self.octal(c).map(Item::One),
                    c => self.character_escape(c).map(Item::One),
                }
            }
            // A hyphen between two items would be the start of a range from nothing.
            '-' if !first && !self.rest.starts_with(']') => Err(invalid("invalid character range")),
            c => Ok(Item::One(c)),
        }
    }
}

enum Item {
    One(char),
    Class(Set),
}

fn without_groups(node: Node) -> Node {
    let all = |nodes: Vec<Node>| nodes.into_iter().map(without_groups).collect();
    match node {
        Node::Group(_, inner) => without_groups(*inner),
        Node::Sequence(nodes) => Node::Sequence(all(nodes)),
        Node::Choice(nodes) => Node::Choice(all(nodes)),
        Node::Repeat { node, min, max, greediness } => {
            Node::Repeat { node: Box::new(without_groups(*node)), min, max, greediness }
        }
        other => other,
    }
}
