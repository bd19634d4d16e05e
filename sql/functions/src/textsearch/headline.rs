//! `ts_headline`: the part of a text that fits a query best, with the query's words marked.
//!
//! The text is cut into tokens; `options` says how much is shown. Without fragments the best extent around one cover of the
//! query is taken, with them several short ones (`fragments`).

mod fragments;
mod options;

use super::Config;
use super::document::{Class, all_tokens};
use super::matching::matches;
use crate::KernelContext;
use crate::args::text;
use options::Options;
use sql_types::types::Datum;
use sql_types::types::textsearch::query::of;
use sql_types::types::textsearch::vector::LAST_POSITION;
use sql_types::types::textsearch::{Lexeme, Position, Query, Vector};
use sql_types::{Oid, Result, interrupt, memory};

/// A token of the text. A token that matches several query words appears several times, all but the first as `repeated`.
struct HeadlineToken<'t> {
    text: &'t str,
    class: Class,
    /// What it was searched for as, when the query has it.
    found: Option<Lexeme>,
    repeated: bool,
    shown: bool,
}

impl HeadlineToken<'_> {
    /// Blanks, markup, and what is shown by its parts.
    fn is_no_word(&self) -> bool {
        matches!(self.class, Class::Space | Class::Markup | Class::Whole { .. })
    }

    fn is_wanted(&self) -> bool {
        self.found.is_some() && !self.repeated
    }

    /// Whether a headline should not end here.
    fn is_bad_end(&self, short: usize) -> bool {
        let no_end = self.is_no_word() || matches!(self.class, Class::Number | Class::Ignored);
        (no_end || self.text.len() <= short) && !self.is_wanted()
    }
}

struct Headline<'t> {
    all_tokens: Vec<HeadlineToken<'t>>,
    query: Option<Query>,
    options: Options,
}

/// The words of a query without their weights, which do not count here.
fn plain(query: &Query) -> Query {
    let both = |a: &Query, b: &Query| (Box::new(plain(a)), Box::new(plain(b)));
    match query {
        Query::Word { word, prefix, .. } => Query::Word { word: word.clone(), prefix: *prefix, weights: 0 },
        Query::Not(inner) => Query::Not(Box::new(plain(inner))),
        Query::And(a, b) => {
            let (a, b) = both(a, b);
            Query::And(a, b)
        }
        Query::Or(a, b) => {
            let (a, b) = both(a, b);
            Query::Or(a, b)
        }
        Query::Phrase(a, b, distance) => {
            let (a, b) = both(a, b);
            Query::Phrase(a, b, *distance)
        }
    }
}

/// How many words of a query a lexeme is.
fn uses(query: &Query, lexeme: &str) -> usize {
    match query {
        Query::Word { word, prefix: true, .. } => usize::from(lexeme.starts_with(word.as_str())),
        Query::Word { word, .. } => usize::from(lexeme == word),
        Query::Not(inner) => uses(inner, lexeme),
        Query::And(a, b) | Query::Or(a, b) | Query::Phrase(a, b, _) => uses(a, lexeme) + uses(b, lexeme),
    }
}

fn cut<'t>(config: &Config, text: &'t str, query: Option<&Query>) -> Result<Vec<HeadlineToken<'t>>> {
    let (mut cut, mut place) = (Vec::new(), 0_usize);
    let steps = query.map_or(1, Query::nodes);
    for token in all_tokens(text, config.ctype)? {
        interrupt::check(steps)?;
        let size = size_of::<HeadlineToken<'_>>();
        let _memory = memory::reserve_growth((cut.len() + steps) * size, cut.capacity() * size)?;
        let item = |found, repeated| HeadlineToken {
            text: token.text,
            class: token.class,
            found,
            repeated,
            shown: false,
        };
        if matches!(token.class, Class::Space | Class::Markup | Class::Ignored) {
            cut.push(item(None, false));
            continue;
        }
        place += 1;
        let word = config.lexeme(&token);
        let count = query.zip(word.as_deref()).map_or(0, |(query, word)| uses(query, word));
        let at = place.min(LAST_POSITION.into()) as u16;
        let found = word
            .filter(|_| count > 0)
            .map(|word| Lexeme { word, positions: vec![Position { at, weight: 0 }] });
        cut.push(item(found.clone(), false));
        (1..count).for_each(|_| cut.push(item(found.clone(), true)));
    }
    Ok(cut)
}

impl Headline<'_> {
    /// The first shortest extent from `from` on that satisfies the query.
    fn cover(&self, from: usize, max_len: usize) -> Result<Option<(usize, usize)>> {
        let Some(query) = &self.query else { return Ok(None) };
        let wanted =
            |from: usize| (from..self.all_tokens.len()).find(|at| self.all_tokens[*at].found.is_some());
        let mut first = wanted(from);
        while let Some(start) = first {
            let mut last = Some(start);
            while let Some(end) = last.filter(|end| *end == start || end - start < max_len) {
                let found = self.all_tokens[start..=end].iter().filter_map(|item| item.found.clone());
                // Looking for the next wanted token, and stretching a cover, may pass all tokens.
                interrupt::check(self.all_tokens.len())?;
                if matches(&Vector::new(found.collect()), query)? {
                    return Ok(Some((start, end)));
                }
                last = wanted(end + 1);
            }
            first = wanted(start + 1);
        }
        Ok(None)
    }

    fn show(&mut self, first: usize, last: usize) {
        self.all_tokens[first..=last].iter_mut().for_each(|item| item.shown = true);
    }

    /// The first words, where nothing fits the query.
    fn show_beginning(&mut self) {
        let (mut count, mut end) = (0, 0);
        while end < self.all_tokens.len() && count < self.options.min {
            count += usize::from(!self.all_tokens[end].is_no_word());
            end += 1;
        }
        if end > 0 {
            self.show(0, end - 1);
        }
    }

    /// The best extent around one cover.
    fn show_best(&mut self) -> Result<()> {
        let mut best: Option<(bool, usize, bool, usize, usize)> = None;
        let mut from = 0;
        while let Some((first, last)) = self.cover(from, self.options.max_cover())? {
            let (start, end, wanted) = self.stretched(first, last);
            let whole = start <= first && end >= last;
            let good = !self.all_tokens[end].is_bad_end(self.options.short);
            let better = best.is_none_or(|(known, count, ends_well, ..)| {
                (whole, wanted) > (known, count) || (whole, wanted) == (known, count) && good && !ends_well
            });
            if better {
                best = Some((whole, wanted, good, start, end));
            }
            from = first + 1;
        }
        match best {
            Some((.., start, end)) => self.show(start, end),
            None => self.show_beginning(),
        }
        Ok(())
    }

    /// A cover made longer or shorter until it has as many words as are requested: start, end, words of the query.
    fn stretched(&self, first: usize, last: usize) -> (usize, usize, usize) {
        let Options { min, max, short, .. } = self.options;
        let count = |at: usize| usize::from(!self.all_tokens[at].is_no_word());
        let wanted = |at: usize| usize::from(self.all_tokens[at].is_wanted());
        let (mut length, mut found, mut start, mut end) = (0, 0, first, first);
        let mut at = first;
        while at <= last && length < max {
            length += count(at);
            found += wanted(at);
            end = at;
            at += 1;
        }
        if length >= max {
            // Back to a good end.
            let mut at = at.min(last);
            while length > min && at > first && self.all_tokens[at].is_bad_end(short) {
                length -= count(at);
                found -= wanted(at);
                end = at - 1;
                at -= 1;
            }
            return (start, end, found);
        }
        at -= 1;
        while at < self.all_tokens.len() && length < max {
            if at > last {
                length += count(at);
                found += wanted(at);
            }
            end = at;
            if !self.all_tokens[at].is_bad_end(short) && length >= min {
                break;
            }
            at += 1;
        }
        if length < min {
            // The text has ended: more from before the cover.
            start = 0;
            for at in (0..first).rev() {
                length += count(at);
                found += wanted(at);
                if length >= max || !self.all_tokens[at].is_bad_end(short) && length >= min {
                    start = at;
                    break;
                }
            }
        }
        (start, end, found)
    }

    fn chosen(mut self) -> Result<String> {
        if self.options.fragments > 0 {
            self.show_fragments()?;
        } else if !self.options.all {
            self.show_best()?;
        } else if let Some(last) = self.all_tokens.len().checked_sub(1) {
            self.show(0, last);
        }
        self.print()
    }

    fn print(&self) -> Result<String> {
        let Options { open, close, delimiter, all, .. } = &self.options;
        let (mut out, mut inside, mut fragments) = (String::new(), false, 0);
        for item in self.all_tokens.iter().filter(|item| !item.repeated) {
            if !item.shown {
                inside = false;
                continue;
            }
            if !inside {
                inside = true;
                fragments += 1;
                if fragments > 1 {
                    memory::append(&mut out, delimiter)?;
                }
            }
            match item.class {
                Class::Markup if !all => out.push(' '),
                Class::Whole { .. } => {}
                _ if item.found.is_some() => [open.as_str(), item.text, close]
                    .iter()
                    .try_for_each(|part| memory::append(&mut out, part))?,
                _ => out.push_str(item.text),
            }
        }
        Ok(out)
    }
}

/// `ts_headline([config,] document, query [, options])`. Of a json value each string is a document.
pub(super) fn headline(cx: &KernelContext<'_>, args: &[Datum], has_options: bool) -> Result<Datum> {
    let (args, options) = match args.split_last() {
        Some((options, rest)) if has_options => (rest, text(options)?),
        _ => (args, ""),
    };
    let [given @ .., document, query] = args else { return Ok(Datum::Null) };
    let config = Config::of(cx, given.first())?;
    let query = of(query)?.map(|query| plain(&query));
    let options = Options::read(options)?;
    let marked = |value: &str| {
        let all_tokens = cut(&config, value, query.as_ref())?;
        Headline { all_tokens, query: query.clone(), options: options.clone() }.chosen()
    };
    match cx.result {
        Oid::JSON | Oid::JSONB => super::json::with_strings(document, &marked),
        _ => memory::copy_text(&marked(text(document)?)?),
    }
}
