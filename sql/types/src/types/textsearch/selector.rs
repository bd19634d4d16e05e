//! Finds the lexemes that a query asks for in the text of a tsvector, without parsing the others.
//!
//! Each word of that text is quoted, and follows a space or nothing. A quote in that position that opens no word closes one, or is
//! doubled, so a colon, a space or a quote comes next. Hence a search for any word that begins otherwise finds only lexemes.

use super::vector::Words;
use super::{Query, Vector, quote, text_of};
use crate::Result;
use crate::types::Datum;
use memchr::memmem::Finder;

/// Each word takes a pass over the text.
const MAX_WORDS: usize = 32;

/// `None`: the whole vector is parsed.
pub struct Selector(Option<Vec<Finder<'static>>>);

impl Selector {
    pub fn new(query: &Query) -> Selector {
        let finder = |(word, is_prefix): (&str, bool)| {
            word.chars().next().filter(|first| !matches!(first, ':' | ' ' | '\''))?;
            let mut quoted = String::new();
            quote(word, &mut quoted);
            Some(Finder::new(&quoted[..quoted.len() - usize::from(is_prefix)]).into_owned())
        };
        let words = Some(query.words()).filter(|words| words.len() <= MAX_WORDS);
        Selector(words.and_then(|words| words.into_iter().map(finder).collect()))
    }

    /// A datum's vector, perhaps without lexemes that no word of the query matches.
    pub fn select(&self, value: &Datum) -> Result<Vector> {
        let Some(finders) = &self.0 else { return Vector::of(value) };
        let (text, mut lexemes) = (text_of(value), vec![]);
        for finder in finders {
            let mut from = 0;
            // Matches may overlap in a quote.
            while let Some(at) = finder.find(&text.as_bytes()[from..]).map(|at| from + at) {
                if at == 0 || text.as_bytes()[at - 1] == b' ' {
                    lexemes.extend(Words::of_vector(&text[at..]).lexeme()?);
                }
                from = at + 1;
            }
        }
        Ok(Vector::new(lexemes))
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Lexeme, Position};
    use super::*;

    #[test]
    fn it_finds_what_a_parse_finds_among_words_of_quotes_and_spaces() {
        let letters = ["", "a", " ", "'", ":", "\\", "1"];
        let words = letters.map(|a| letters.map(|b| letters.map(|c| [a, b, c].concat())));
        let words = Vec::from_iter(words.into_iter().flatten().flatten().filter(|word| !word.is_empty()));
        let lexeme = |(word, n): (&String, u16)| Lexeme {
            word: word.clone(),
            positions: (1..=n % 3).map(|at| Position { at, weight: 1 }).collect(),
        };
        for step in [1, 2, 5] {
            let whole = Vector::new(words.iter().step_by(step).zip(0..).map(lexeme).collect());
            let datum = whole.datum();
            for (word, prefix) in words.iter().flat_map(|word| [(word, false), (word, true)]) {
                let query = Query::Word { word: word.clone(), prefix, weights: 0 };
                let selected = Selector::new(&query).select(&datum).unwrap().0;
                let matches = |it: &&Lexeme| it.word == *word || prefix && it.word.starts_with(word);
                assert!(selected.iter().all(|it| whole.get(&it.word) == Some(&it.positions)), "{query}");
                assert!(selected.iter().filter(matches).eq(whole.0.iter().filter(matches)), "{query}");
            }
        }
    }
}
