//! libpq's connection strings (PostgreSQL 15, 34.1.1): a URL, or `keyword=value` pairs.
//!
//! The driver's parser rejects `sslmode=verify-full` and the certificate files, and does not tell a default from a given value.
//! No error quotes the string, which may contain a password.

use std::collections::BTreeMap;

pub(super) type Keywords = BTreeMap<String, String>;

pub(super) fn parse(text: &str) -> Result<Keywords, String> {
    match text.strip_prefix("postgresql://").or_else(|| text.strip_prefix("postgres://")) {
        Some(rest) => parse_url(rest),
        None => parse_pairs(text),
    }
}

pub(super) fn write<'p>(pairs: impl Iterator<Item = (&'p str, &'p str)>) -> String {
    let is_plain =
        |value: &str| !value.is_empty() && !value.contains(|c: char| c.is_whitespace() || "'\\".contains(c));
    let written = pairs.map(|(keyword, value)| match is_plain(value) {
        true => format!("{keyword}={value}"),
        false => format!("{keyword}='{}'", value.replace('\\', r"\\").replace('\'', r"\'")),
    });
    Vec::from_iter(written).join(" ")
}

/// Parses `[user[:password]@][host[:port],…][/dbname][?keyword=value&…]`.
fn parse_url(text: &str) -> Result<Keywords, String> {
    // A password may contain a slash or a question mark, and the value of a parameter an at sign.
    let has_query = |part: &str| part.split_once('?').is_some_and(|(_, query)| query.contains('='));
    let credentials = text.split_once('@').filter(|(before, _)| !(before.contains('/') && has_query(before)));
    let (credentials, rest) = credentials.unwrap_or(("", text));
    let (user, password) = cut(credentials, ':');
    let (rest, query) = cut(rest, '?');
    let (addresses, dbname) = cut(rest, '/');
    let addresses = addresses.split(',').map(host_and_port).collect::<Result<Vec<_>, _>>()?;
    let (hosts, ports): (Vec<&str>, Vec<&str>) = addresses.into_iter().unzip();
    let (host, port) = (hosts.join(","), ports.join(","));

    let mut keywords = Keywords::new();
    let parts = [
        ("user", user),
        ("password", password),
        ("host", host.as_str()),
        ("port", port.as_str()),
        ("dbname", dbname),
    ];
    for (keyword, value) in parts.into_iter().filter(|(_, value)| !value.is_empty()) {
        keywords.insert(keyword.to_owned(), percent_decode(value)?);
    }
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        // libpq accepts this spelling of JDBC's.
        let pair = if pair == "ssl=true" { "sslmode=require" } else { pair };
        let (keyword, value) = pair.split_once('=').ok_or("a parameter of the URL has no value")?;
        keywords.insert(percent_decode(keyword)?, percent_decode(value)?);
    }
    Ok(keywords)
}

fn cut(text: &str, separator: char) -> (&str, &str) {
    text.split_once(separator).unwrap_or((text, ""))
}

fn host_and_port(address: &str) -> Result<(&str, &str), &'static str> {
    let Some(rest) = address.strip_prefix('[') else { return Ok(cut(address, ':')) };
    let parts = rest.split_once("]:").or_else(|| Some((rest.strip_suffix(']')?, "")));
    parts.ok_or("an IPv6 address of the URL is malformed")
}

/// A percent sign without two hexadecimal digits stands for itself.
fn percent_decode(text: &str) -> Result<String, &'static str> {
    let decoded = percent_encoding::percent_decode_str(text).decode_utf8();
    decoded.map(Into::into).map_err(|_| "the URL is not UTF-8")
}

fn parse_pairs(mut text: &str) -> Result<Keywords, String> {
    let mut keywords = Keywords::new();
    while !text.trim().is_empty() {
        let pair = text.split_once('=').filter(|(keyword, _)| is_keyword(keyword.trim()));
        let (keyword, rest) = pair.ok_or("expected postgresql://… or keyword=value pairs")?;
        let (value, rest) = take_value(rest.trim_start())?;
        keywords.insert(keyword.trim().to_owned(), value);
        text = rest;
    }
    Ok(keywords)
}

fn is_keyword(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Returns the value at the start of the text, and what follows it.
fn take_value(text: &str) -> Result<(String, &str), &'static str> {
    let quoted = text.strip_prefix('\'');
    let (mut chars, mut value) = (quoted.unwrap_or(text).chars(), String::new());
    loop {
        match chars.next() {
            None if quoted.is_some() => return Err("a quoted value is not terminated"),
            None => break,
            Some('\'') if quoted.is_some() => break,
            Some(space) if quoted.is_none() && space.is_whitespace() => break,
            Some('\\') => value.extend(chars.next()),
            Some(other) => value.push(other),
        }
    }
    Ok((value, chars.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_give_keywords() {
        for (text, expected) in [
            ("postgresql://", ""),
            ("postgres://a%40b:p%3A/?%@h:1/d%20b", "dbname=d b|host=h|password=p:/?%|port=1|user=a@b"),
            ("postgresql://[::1]:1,h,[::2]?ssl=true", "host=::1,h,::2|port=1,,|sslmode=require"),
            ("postgresql://h/d?host=%2Ftmp&user=a@b", "dbname=d|host=/tmp|user=a@b"),
            (r" host = h password='it\'s a' user=a\ b dbname=''", "dbname=|host=h|password=it's a|user=a b"),
        ] {
            let pairs = parse(text).unwrap().into_iter().map(|(keyword, value)| format!("{keyword}={value}"));
            assert_eq!(Vec::from_iter(pairs).join("|"), expected);
        }
    }

    #[test]
    fn errors_show_no_password() {
        for text in
            ["mysql://a:secret@h?b=c", "password='secret", "postgres://a:secret@[::1", "postgres://?secret"]
        {
            assert!(!parse(text).unwrap_err().contains("secret"));
        }
    }
}
