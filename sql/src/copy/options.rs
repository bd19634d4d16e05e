//! COPY's options: defaults filled in, combinations checked as PostgreSQL checks them.

use sql_syntax::{Copy, CopyFormat, CopyHeader, CopyOnError, CopyOptions};
use sql_types::types::Encoding;
use sql_types::{Result, SqlError, SqlState};

/// The format with everything that reading and writing it needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Binary,
    Text(TextFormat),
}

/// The text and csv formats: lines of fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TextFormat {
    pub(super) delimiter: u8,
    pub(super) null: Vec<u8>,
    pub(super) header: CopyHeader,
    /// `None`: the text format with its backslash sequences.
    pub(super) csv: Option<Quoting>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Quoting {
    pub(super) quote: u8,
    pub(super) escape: u8,
}

/// Checks the options that do not depend on the columns. The order of the checks is PostgreSQL's: it decides which of several
/// errors is reported.
pub(super) fn format_of(copy: &Copy) -> Result<Format> {
    let options = &copy.options;
    encoding_of(options)?;
    if options.header == CopyHeader::Match && !copy.from {
        return Err(unsupported("cannot use \"match\" with HEADER in COPY TO"));
    }
    let binary = options.format == CopyFormat::Binary;
    if binary && options.delimiter.is_some() {
        return Err(syntax("cannot specify DELIMITER in BINARY mode"));
    }
    if binary && options.null.is_some() {
        return Err(syntax("cannot specify NULL in BINARY mode"));
    }
    let csv = options.format == CopyFormat::Csv;
    let delimiter = single(options.delimiter.as_deref().unwrap_or(if csv { "," } else { "\t" }))
        .ok_or_else(|| unsupported("COPY delimiter must be a single one-byte character"))?;
    if matches!(delimiter, b'\r' | b'\n') {
        return Err(invalid("COPY delimiter cannot be newline or carriage return"));
    }
    let null = options.null.as_deref().unwrap_or(if csv { "" } else { "\\N" }).as_bytes().to_vec();
    if null.iter().any(|b| matches!(b, b'\r' | b'\n')) {
        return Err(invalid("COPY null representation cannot use newline or carriage return"));
    }
    if !csv && matches!(delimiter, b'\\' | b'.' | b'a'..=b'z' | b'0'..=b'9') {
        return Err(invalid(format!("COPY delimiter cannot be \"{}\"", char::from(delimiter))));
    }
    if binary && options.header != CopyHeader::No {
        return Err(unsupported("cannot specify HEADER in BINARY mode"));
    }
    let quoting = quoting(options, csv, delimiter)?;
    check_force(copy, csv)?;
    if null.contains(&delimiter) {
        return Err(unsupported("COPY delimiter must not appear in the NULL specification"));
    }
    if quoting.is_some_and(|q| null.contains(&q.quote)) {
        return Err(unsupported("CSV quote character must not appear in the NULL specification"));
    }
    check_default(copy, delimiter, &null, quoting)?;
    check_on_error(copy)?;
    Ok(match binary {
        true => Format::Binary,
        false => Format::Text(TextFormat { delimiter, null, header: options.header, csv: quoting }),
    })
}

fn quoting(options: &CopyOptions, csv: bool, delimiter: u8) -> Result<Option<Quoting>> {
    if !csv && options.quote.is_some() {
        return Err(unsupported("COPY quote available only in CSV mode"));
    }
    let quote = single(options.quote.as_deref().unwrap_or("\""));
    let quote = quote.ok_or_else(|| unsupported("COPY quote must be a single one-byte character"))?;
    if csv && delimiter == quote {
        return Err(invalid("COPY delimiter and quote must be different"));
    }
    if !csv && options.escape.is_some() {
        return Err(unsupported("COPY escape available only in CSV mode"));
    }
    let escape = match options.escape.as_deref() {
        None => quote,
        Some(text) => {
            single(text).ok_or_else(|| unsupported("COPY escape must be a single one-byte character"))?
        }
    };
    Ok(csv.then_some(Quoting { quote, escape }))
}

fn check_default(copy: &Copy, delimiter: u8, null: &[u8], quoting: Option<Quoting>) -> Result<()> {
    let Some(default) = copy.options.default.as_ref().map(String::as_bytes) else { return Ok(()) };
    Err(match () {
        () if copy.options.format == CopyFormat::Binary => syntax("cannot specify DEFAULT in BINARY mode"),
        () if default.iter().any(|b| matches!(b, b'\r' | b'\n')) => {
            invalid("COPY default representation cannot use newline or carriage return")
        }
        () if !copy.from => unsupported("COPY DEFAULT cannot be used with COPY TO"),
        () if default.contains(&delimiter) => {
            unsupported("COPY delimiter character must not appear in the DEFAULT specification")
        }
        () if quoting.is_some_and(|q| default.contains(&q.quote)) => {
            unsupported("CSV quote character must not appear in the DEFAULT specification")
        }
        () if default == null => {
            unsupported("NULL specification and DEFAULT specification cannot be the same")
        }
        () => return Ok(()),
    })
}

fn check_on_error(Copy { from, options, .. }: &Copy) -> Result<()> {
    let ignores = options.on_error == Some(CopyOnError::Ignore);
    Err(match () {
        () if options.on_error.is_some() && !from => invalid("COPY ON_ERROR cannot be used with COPY TO"),
        () if ignores && options.format == CopyFormat::Binary => {
            syntax("only ON_ERROR STOP is allowed in BINARY mode")
        }
        () if !ignores && options.reject_limit.is_some() => {
            invalid("COPY REJECT_LIMIT requires ON_ERROR to be set to IGNORE")
        }
        () => return Ok(()),
    })
}

fn check_force(copy: &Copy, csv: bool) -> Result<()> {
    let options = &copy.options;
    let lists = [
        ("force quote", options.force_quote.is_some(), false),
        ("force not null", options.force_not_null.is_some(), true),
        ("force null", options.force_null.is_some(), true),
    ];
    for (name, given, for_input) in lists {
        if given && !csv {
            return Err(unsupported(format!("COPY {name} available only in CSV mode")));
        }
        if given && copy.from != for_input {
            let command = if for_input { "COPY FROM" } else { "COPY TO" };
            return Err(unsupported(format!("COPY {name} only available using {command}")));
        }
    }
    Ok(())
}

/// The encoding that the option names, if it is given.
pub(super) fn encoding_of(options: &CopyOptions) -> Result<Option<Encoding>> {
    let unknown = || invalid("argument to option \"encoding\" must be a valid encoding name");
    options.encoding.as_ref().map(|name| Encoding::named(name).ok_or_else(unknown)?.supported()).transpose()
}

/// The byte of a one-byte string.
fn single(text: &str) -> Option<u8> {
    match text.as_bytes() {
        [byte] => Some(*byte),
        _ => None,
    }
}

fn unsupported(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
}

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

fn syntax(message: &str) -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, message)
}

#[cfg(test)]
mod tests {
    use sql_syntax::Body;

    fn checked(options: &str) -> String {
        let sql = format!("copy t {options}");
        let statement = sql_syntax::parse(&sql).unwrap().remove(0);
        let Body::Copy(copy) = statement.body else { panic!("not COPY") };
        match super::format_of(&copy) {
            Ok(_) => "ok".into(),
            Err(e) => format!("{:?}: {e}", e.code()),
        }
    }

    /// The expected results are those of PostgreSQL 15.
    #[test]
    fn combinations_are_rejected_as_postgresql_does() {
        let cases = [
            ("from stdin (format binary, delimiter ',')", "42601: cannot specify DELIMITER in BINARY mode"),
            ("from stdin (format binary, null 'x')", "42601: cannot specify NULL in BINARY mode"),
            ("from stdin (format binary, header)", "0A000: cannot specify HEADER in BINARY mode"),
            ("from stdin (delimiter 'xx')", "0A000: COPY delimiter must be a single one-byte character"),
            ("from stdin (delimiter E'\\n')", "22023: COPY delimiter cannot be newline or carriage return"),
            (
                "from stdin (null E'a\\n')",
                "22023: COPY null representation cannot use newline or carriage return",
            ),
            ("from stdin (delimiter 'a')", "22023: COPY delimiter cannot be \"a\""),
            ("from stdin (quote 'a')", "0A000: COPY quote available only in CSV mode"),
            ("from stdin (format csv, quote 'aa')", "0A000: COPY quote must be a single one-byte character"),
            ("from stdin (format csv, quote ',')", "22023: COPY delimiter and quote must be different"),
            ("from stdin (escape 'a')", "0A000: COPY escape available only in CSV mode"),
            (
                "from stdin (format csv, escape 'aa')",
                "0A000: COPY escape must be a single one-byte character",
            ),
            ("from stdin (force_quote *)", "0A000: COPY force quote available only in CSV mode"),
            (
                "from stdin (format csv, force_quote *)",
                "0A000: COPY force quote only available using COPY TO",
            ),
            ("to stdout (force_not_null (a))", "0A000: COPY force not null available only in CSV mode"),
            (
                "to stdout (format csv, force_null (a))",
                "0A000: COPY force null only available using COPY FROM",
            ),
            (
                "to stdout (format csv, null ',')",
                "0A000: COPY delimiter must not appear in the NULL specification",
            ),
            (
                "to stdout (format csv, null '\"')",
                "0A000: CSV quote character must not appear in the NULL specification",
            ),
            (
                "to stdout (encoding 'nosuch')",
                "22023: argument to option \"encoding\" must be a valid encoding name",
            ),
            ("to stdout (header match)", "0A000: cannot use \"match\" with HEADER in COPY TO"),
            ("to stdout (encoding 'utf-8')", "ok"),
            ("from stdin csv header", "ok"),
        ];
        for (options, expected) in cases {
            assert_eq!(checked(options), expected, "{options}");
        }
    }
}
