//! The text that all matches of a pattern begin with.

use sql_types::Oid;

use super::operand::End;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PatternSyntax {
    Like,
    Regex,
    /// The pattern is the prefix, as for `starts_with`.
    Literal,
}

impl PatternSyntax {
    /// By the source name of a function that takes a text and a pattern.
    pub(super) fn of_function(name: &str) -> Option<PatternSyntax> {
        match name {
            "textlike" => Some(PatternSyntax::Like),
            "textregexeq" => Some(PatternSyntax::Regex),
            "text_starts_with" => Some(PatternSyntax::Literal),
            _ => None,
        }
    }

    /// The first text of type `ty` that a pattern may match, or one behind the last.
    pub(super) fn prefix_end(self, pattern: &str, ty: Oid, end: End) -> Option<String> {
        let mut prefix = match self {
            PatternSyntax::Like => like_prefix(pattern)?,
            PatternSyntax::Regex => regex_prefix(pattern)?,
            PatternSyntax::Literal => pattern.to_owned(),
        };
        // A pattern sees the padding of a `char(n)`, and its key has none. So neither end may end in a blank.
        if ty == Oid::BPCHAR {
            prefix.truncate(prefix.trim_end_matches(|last: char| last <= ' ').len());
        }
        let last = prefix.pop()?;
        prefix.push(if end == End::Lower { last } else { (last..=char::MAX).nth(1)? });
        Some(prefix)
    }
}

fn like_prefix(pattern: &str) -> Option<String> {
    let (mut prefix, mut chars) = (String::new(), pattern.chars());
    while let Some(next) = chars.next().filter(|next| !matches!(next, '%' | '_')) {
        // A pattern that ends in its escape character fails, on a row that it reaches.
        prefix.push(if next == '\\' { chars.next()? } else { next });
    }
    Some(prefix)
}

fn regex_prefix(pattern: &str) -> Option<String> {
    // A quantifier behind a comment applies to what is before that.
    let is_simple = !pattern.contains('|') && !pattern.contains("(?#");
    let pattern = pattern.strip_prefix('^').filter(|_| is_simple)?;
    // SIMILAR TO and psql put the whole pattern in a group.
    let group =
        pattern.strip_prefix("(?:").or(pattern.strip_prefix('(')).and_then(|it| it.strip_suffix(")$"));
    let pattern = group.filter(|inner| !inner.contains(['(', ')'])).unwrap_or(pattern);
    let (mut prefix, mut chars) = (String::new(), pattern.chars());
    while let Some(next) = chars.next() {
        let literal = match next {
            '\\' => chars.next().filter(char::is_ascii_punctuation),
            '*' | '?' | '{' => prefix.pop().and(None),
            '+' | '.' | '[' | '(' | ')' | '^' | '$' => None,
            plain => Some(plain),
        };
        let Some(literal) = literal else { break };
        prefix.push(literal);
    }
    Some(prefix)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ends(pattern: &str) -> [Option<String>; 2] {
        [End::Lower, End::Upper].map(|end| PatternSyntax::Like.prefix_end(pattern, Oid::TEXT, end))
    }

    #[test]
    fn a_prefix_ends_at_the_first_wildcard() {
        assert_eq!(ends("abc%d"), [Some("abc".into()), Some("abd".into())]);
        assert_eq!(ends("a\\%_"), [Some("a%".into()), Some("a&".into())]);
        assert_eq!(ends("\u{d7ff}%"), [Some("\u{d7ff}".into()), Some("\u{e000}".into())]);
        assert_eq!(ends("a\u{10ffff}"), [Some("a\u{10ffff}".into()), None]);
        for open in ["%a", "_", "", "a\\"] {
            assert_eq!(ends(open), [None, None], "{open}");
        }
    }

    #[test]
    fn a_regular_expression_has_a_prefix_only_of_what_every_match_has() {
        let prefix = |pattern| PatternSyntax::Regex.prefix_end(pattern, Oid::TEXT, End::Lower);
        for pattern in [
            "^ab",
            "^ab$",
            "^(ab)$",
            "^(?:ab.*)$",
            "^abc*",
            "^abc?d",
            "^abc{0}",
            "^ab+",
            "^ab.",
            "^ab[c]",
            "^ab(c)*",
            "^ab\\d",
        ] {
            assert_eq!(prefix(pattern).as_deref(), Some("ab"), "{pattern}");
        }
        assert_eq!(prefix("^a\\.b\\.?").as_deref(), Some("a.b"));
        for open in ["ab", "^", "^a*", "^ab|c", "^(ab)?(c)$", "^(?=a)$", "(?i)^ab", "^ab(?#c)*", "^\\w"] {
            assert_eq!(prefix(open), None, "{open}");
        }
    }
}
