//! lquery: items with points between, each for some labels of a path: `*`, `*{2,3}`, `a`, `!a|b`, `a*{2}`.

use super::{MAX_LABELS, Wanted, is_letter, reject_long, too_many, unexpected, unfinished};
use crate::{Result, SqlError, SqlState, interrupt};
use std::fmt::{Display, Formatter};

/// A pattern over whole paths.
pub struct Pattern(Vec<Item>);

struct Item {
    is_negated: bool,
    /// None: any label does.
    variants: Vec<Wanted>,
    /// How many labels it stands for, where that is written.
    count: Option<(usize, usize)>,
}

impl Item {
    fn takes(&self, label: &str) -> bool {
        self.variants.is_empty() || self.variants.iter().any(|wanted| wanted.finds(label)) != self.is_negated
    }

    fn count(&self) -> (usize, usize) {
        self.count.unwrap_or(if self.variants.is_empty() { (0, MAX_LABELS) } else { (1, 1) })
    }
}

impl Pattern {
    /// Whether the items can share out the labels among them.
    pub fn matches(&self, labels: &[&str]) -> Result<bool> {
        // Whether the items so far can end before a label.
        let mut ends = vec![false; labels.len() + 1];
        ends[0] = true;
        for item in &self.0 {
            let (min, max) = item.count();
            // How many ends there are before each place.
            let mut sums = vec![0; ends.len() + 1];
            for (at, end) in ends.iter().enumerate() {
                sums[at + 1] = sums[at] + usize::from(*end);
            }
            // Where the labels that the item takes begin.
            let mut run = 0;
            for (at, end) in ends.iter_mut().enumerate() {
                interrupt::check(1 + item.variants.len())?;
                if at > 0 && !item.takes(labels[at - 1]) {
                    run = at;
                }
                let first = run.max(at.saturating_sub(max));
                *end = at >= min && first <= at - min && sums[at - min + 1] > sums[first];
            }
        }
        Ok(ends[labels.len()])
    }
}

impl Display for Pattern {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        for (at, item) in self.0.iter().enumerate() {
            f.write_str(if at > 0 { "." } else { "" })?;
            f.write_str(if item.is_negated { "!" } else { "" })?;
            for (at, wanted) in item.variants.iter().enumerate() {
                write!(f, "{}{wanted}", if at > 0 { "|" } else { "" })?;
            }
            let is_star = item.variants.is_empty();
            f.write_str(if is_star { "*" } else { "" })?;
            match item.count {
                None | Some((0, MAX_LABELS)) if is_star => {}
                None => {}
                Some((min, max)) if min == max => write!(f, "{{{min}}}")?,
                Some((min, max)) => {
                    let bound =
                        |number: usize, open| if number == open { String::new() } else { number.to_string() };
                    write!(f, "{{{},{}}}", bound(min, 0), bound(max, MAX_LABELS))?;
                }
            }
        }
        Ok(())
    }
}

pub fn parse(text: &str) -> Result<Pattern> {
    let items = text.matches('.').count() + 1;
    if items > MAX_LABELS {
        return Err(too_many("lquery items", items));
    }
    let mut parser = Parser { chars: text.chars().collect(), at: 0 };
    let mut items = vec![parser.item()?];
    while parser.at < parser.chars.len() {
        parser.expect('.')?;
        items.push(parser.item()?);
    }
    Ok(Pattern(items))
}

struct Parser {
    chars: Vec<char>,
    at: usize,
}

impl Parser {
    fn peek(&self) -> Option<char> {
        self.chars.get(self.at).copied()
    }

    fn takes(&mut self, wanted: char) -> bool {
        let found = self.peek() == Some(wanted);
        self.at += usize::from(found);
        found
    }

    fn expect(&mut self, wanted: char) -> Result<()> {
        if self.takes(wanted) { Ok(()) } else { Err(self.rejected()) }
    }

    /// For the next character, or the end.
    fn rejected(&self) -> SqlError {
        match self.peek() {
            Some(_) => unexpected("lquery", self.at + 1),
            None => unfinished("lquery"),
        }
    }

    fn item(&mut self) -> Result<Item> {
        let mut item = Item { is_negated: false, variants: vec![], count: None };
        if !self.takes('*') {
            item.is_negated = self.takes('!');
            if !item.is_negated && !self.peek().is_some_and(is_letter) {
                return Err(self.rejected());
            }
            item.variants.push(self.variant()?);
            while self.takes('|') {
                if !self.peek().is_some_and(is_letter) {
                    return Err(self.rejected());
                }
                item.variants.push(self.variant()?);
            }
        }
        if self.takes('{') {
            item.count = Some(self.count()?);
        }
        match self.peek() {
            None | Some('.') => Ok(item),
            Some(_) => Err(self.rejected()),
        }
    }

    fn variant(&mut self) -> Result<Wanted> {
        let mut wanted = Wanted::default();
        while let Some(letter) = self.peek().filter(|c| is_letter(*c)) {
            wanted.label.push(letter);
            self.at += 1;
        }
        let end = self.at + 1;
        while self.peek().is_some_and(|letter| wanted.modify(letter)) {
            self.at += 1;
        }
        let is_over = self.peek().is_none_or(|next| matches!(next, '|' | '{' | '.'));
        if wanted.label.is_empty() && is_over {
            return Err(SqlError::new(
                SqlState::SYNTAX_ERROR,
                format!("lquery syntax error at character {end}"),
            )
            .with_detail("Empty labels are not allowed."));
        }
        if !is_over {
            return Err(self.rejected());
        }
        reject_long(wanted.label.len(), end)?;
        Ok(wanted)
    }

    /// `2}`, `2,}`, `,3}`, `2,3}`.
    fn count(&mut self) -> Result<(usize, usize)> {
        let begins = self.at + 1;
        let min = self.number("Low", begins)?;
        if min.is_some() && self.takes('}') {
            return Ok((min.unwrap_or(0), min.unwrap_or(0)));
        }
        self.expect(',')?;
        let (min, begins) = (min.unwrap_or(0), self.at + 1);
        let max = self.number("High", begins)?.unwrap_or(MAX_LABELS);
        if min > max {
            let detail =
                format!("Low limit ({min}) is greater than high limit ({max}), at character {begins}.");
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "lquery syntax error").with_detail(detail));
        }
        self.expect('}')?;
        Ok((min, max))
    }

    fn number(&mut self, which: &str, begins: usize) -> Result<Option<usize>> {
        let mut number = None;
        while let Some(digit) = self.peek().and_then(|c| c.to_digit(10)) {
            number = Some(number.unwrap_or(0usize).saturating_mul(10).saturating_add(digit as usize));
            self.at += 1;
        }
        match number {
            Some(number) if number > MAX_LABELS => {
                let detail = format!(
                    "{which} limit ({number}) exceeds the maximum allowed ({MAX_LABELS}), at character {begins}."
                );
                Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "lquery syntax error")
                    .with_detail(detail))
            }
            number => Ok(number),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::parse;
    use crate::types::ltree::labels;

    #[test]
    fn items_share_out_the_labels() {
        for (path, pattern, expected) in [
            ("a.b.c", "a.*{1}.c", true),
            ("a.b.c", "*{,2}.c", true),
            ("a.b.c", "*{,1}.c", false),
            ("a.a.a", "a{2}", false),
            ("a.a.a", "a{2,}", true),
            ("a.b", "!a.*", false),
            ("", "*", true),
            ("", "*{1}", false),
            ("foo_bar_baz", "foo_ba*%", true),
            ("A_B.c", "b%@.c", true),
        ] {
            assert_eq!(
                parse(pattern).unwrap().matches(&labels(path)).unwrap(),
                expected,
                "{path} ~ {pattern}"
            );
        }
    }
}
