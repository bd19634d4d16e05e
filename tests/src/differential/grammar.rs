//! Random text from a grammar.
//!
//! A line `name:` begins a rule, and each indented line below it is one alternative. `<name>` stands for a new choice from
//! that rule, `<name=x>` for a choice that is the same wherever the case repeats it. `name: a | b` is a rule on one line.
//! `#` begins a comment line, and a backslash at the end of a line continues it.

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
    pub(super) fn generate(&self, random: &mut StdRng) -> String {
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

    fn expand(&self, text: &str, random: &mut StdRng, repeated: &mut HashMap<String, String>) -> String {
        let mut parts = text.split('<');
        let mut out = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            match part.split_once('>').filter(|_| part.starts_with(char::is_alphabetic)) {
                Some((reference, rest)) => out.extend([&self.choose(reference, random, repeated), rest]),
                None => out.extend(["<", part]),
            }
        }
        out
    }

    fn choose(&self, reference: &str, random: &mut StdRng, repeated: &mut HashMap<String, String>) -> String {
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

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng;
    use std::collections::BTreeSet;

    #[test]
    fn only_named_choices_repeat() {
        let grammar = Grammar::parse("# A comment\nbit: 0 | 1\ncase:\n  <bit=x><bit=x> <> \\\n    <bit>\n");
        let mut random = StdRng::seed_from_u64(1);
        let texts: BTreeSet<_> = (0..100).map(|_| grammar.generate(&mut random)).collect();
        assert!(texts.iter().eq(["00 <> 0", "00 <> 1", "11 <> 0", "11 <> 1"]), "{texts:?}");
    }
}
