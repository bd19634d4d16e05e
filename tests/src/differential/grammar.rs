//! Random text from a grammar.
//!
//! A line `name:` begins a rule, and each indented line below it is one alternative. `<name>` stands for a new choice from
//! that rule, `<name=x>` for a choice that is the same wherever the case repeats it. `name: a | b` is a rule on one line.
//! `#` begins a comment line, and a backslash at the end of a line continues it.
//!
//! | Reference | Meaning |
//! |---|---|
//! | `<value_<type=x>>` | a rule whose name depends on another choice |
//! | `<sum=x, a, <number>>` | the choice with `a` in place of `@1` and a number in place of `@2` |
//! | `<row*3>` | three choices; a named choice that is first made in one of them holds only there |

use std::collections::HashMap;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

pub(crate) struct Grammar(HashMap<String, Vec<String>>);

impl Grammar {
    pub(crate) fn parse(text: &str) -> Grammar {
        let mut rules: Vec<(String, Vec<String>)> = vec![];
        let text = text.split("\\\n").map(str::trim_start).collect::<String>();
        for line in text.lines().filter(|line| !line.is_empty() && !line.trim_start().starts_with('#')) {
            if line.starts_with(' ') {
                rules.last_mut().expect("an alternative follows its rule").1.push(line.trim().to_owned());
                continue;
            }
            let (name, rest) = line.split_once(':').expect("a rule has a colon");
            let alternatives = rest.split(" |").filter(|_| !rest.is_empty());
            rules.push((name.to_owned(), alternatives.map(|it| it.trim().to_owned()).collect()));
        }
        Grammar(rules.into_iter().collect())
    }

    /// Expands the rule `case`.
    pub(crate) fn generate(&self, random: &mut StdRng) -> String {
        self.generate_from("<case>", random)
    }

    /// Expands the references in `text`.
    pub(crate) fn generate_from(&self, text: &str, random: &mut StdRng) -> String {
        self.expand(text, random, &mut HashMap::new())
    }

    /// Adds a rule.
    pub(crate) fn define(&mut self, name: &str, alternatives: Vec<String>) {
        self.0.insert(name.to_owned(), alternatives);
    }

    fn expand(&self, mut text: &str, random: &mut StdRng, repeated: &mut HashMap<String, String>) -> String {
        let mut out = String::new();
        while let Some((before, after)) = text.split_once('<') {
            out.push_str(before);
            text = match split_reference(after) {
                Some((parts, rest)) => {
                    let parts: Vec<_> = parts.iter().map(|it| self.expand(it, random, repeated)).collect();
                    out.push_str(&substitute(&self.choose(&parts[0], random, repeated), &parts[1..]));
                    rest
                }
                None => {
                    out.push('<');
                    after
                }
            };
        }
        out + text
    }

    fn choose(&self, reference: &str, random: &mut StdRng, repeated: &mut HashMap<String, String>) -> String {
        if let Some((name, times)) = reference.split_once('*') {
            let times: usize = times.parse().expect("a number follows the asterisk");
            return (0..times).map(|_| self.choose(name, random, &mut repeated.clone())).collect();
        }
        if let Some(chosen) = repeated.get(reference) {
            return chosen.clone();
        }
        let name = reference.split_once('=').map_or(reference, |(name, _)| name);
        let alternative = self.0.get(name).and_then(|alternatives| alternatives.choose(random));
        let chosen = self.expand(alternative.unwrap_or_else(|| panic!("no rule {name}")), random, repeated);
        if name != reference {
            repeated.insert(reference.to_owned(), chosen.clone());
        }
        chosen
    }
}

/// If a reference follows a `<`: its name and arguments, and the text after it.
fn split_reference(text: &str) -> Option<(Vec<&str>, &str)> {
    if !text.starts_with(char::is_alphabetic) {
        return None;
    }
    let (mut parts, mut start, mut depth) = (vec![], 0, 0);
    for (at, character) in text.char_indices() {
        match character {
            ',' | '>' if depth == 0 => {
                parts.push(text[start..at].trim());
                start = at + 1;
                if character == '>' {
                    return Some((parts, &text[start..]));
                }
            }
            '<' | '(' => depth += 1,
            '>' | ')' => depth -= 1,
            _ => {}
        }
    }
    None
}

/// Replaces `@1` to `@9`. One that has no argument stays, for an outer reference.
fn substitute(text: &str, arguments: &[String]) -> String {
    let mut parts = text.split('@');
    let mut out = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let number = part.get(..1).and_then(|digit| digit.parse::<usize>().ok());
        match number.and_then(|number| arguments.get(number.checked_sub(1)?)) {
            Some(argument) => out.extend([argument.as_str(), &part[1..]]),
            None => out.extend(["@", part]),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;
    use std::collections::BTreeSet;

    #[test]
    fn references_nest_and_take_arguments() {
        let grammar = Grammar::parse("type: int\nof_int: @2 < @1 @> @3\ncase: <of_<type>, f(@2, 1), <type>>");
        assert_eq!(grammar.generate(&mut StdRng::seed_from_u64(1)), "int < f(@2, 1) @> @3");
    }

    #[test]
    fn a_repetition_keeps_only_earlier_choices() {
        let grammar = Grammar::parse("bit: 0 | 1\npair: -<bit=x><bit=y>\ncase: <bit=x><pair*2>");
        let mut random = StdRng::seed_from_u64(1);
        let texts: BTreeSet<_> = (0..200).map(|_| grammar.generate(&mut random)).collect();
        assert_eq!(texts.len(), 8);
        assert!(texts.contains("1-10-11"), "{texts:?}");
    }

    #[test]
    fn only_named_choices_repeat() {
        let grammar = Grammar::parse("# A comment\nbit: 0 | 1\ncase:\n  <bit=x><bit=x> <> \\\n    <bit>\n");
        let mut random = StdRng::seed_from_u64(1);
        let texts: BTreeSet<_> = (0..100).map(|_| grammar.generate(&mut random)).collect();
        assert!(texts.iter().eq(["00 <> 0", "00 <> 1", "11 <> 0", "11 <> 1"]), "{texts:?}");
    }
}
