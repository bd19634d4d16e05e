//! The file of `--saga-headers-file`: one TOML table of HTTP headers per target. Every value is treated as a secret.

use super::{Config, ConfigError};
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use toml::Spanned;

pub(crate) const IDEMPOTENCY_KEY: &str = "idempotency-key";
/// Headers that route, frame or deduplicate a request.
const RESERVED: [&str; 6] =
    [IDEMPOTENCY_KEY, "host", "content-length", "transfer-encoding", "connection", "upgrade"];

/// Returns the headers by target. An error gives a line number and never quotes the file.
pub(crate) fn load(config: &Config) -> Result<BTreeMap<String, HeaderMap>, ConfigError> {
    let Some(path) = &config.saga_headers_file else { return Ok(BTreeMap::new()) };
    let subject = format!("saga-headers-file: {}", path.display());
    let text = std::fs::read_to_string(path).map_err(|error| ConfigError(format!("{subject}: {error}")))?;
    let error_at = |offset: usize, message: &str| {
        let line = super::file::ConfigFile { path, text: &text }.line_at(offset);
        ConfigError(format!("{subject}, line {line}: {message}"))
    };
    let tables: BTreeMap<Spanned<String>, BTreeMap<Spanned<String>, String>> = toml::from_str(&text)
        .map_err(|error| {
            error_at(error.span().unwrap_or_default().start, "expected [target], then Name = \"value\"")
        })?;
    let mut all = BTreeMap::new();
    for (target, table) in tables {
        if !config.saga_urls.contains_key(target.get_ref()) {
            return Err(error_at(target.span().start, "the target is not in saga-urls"));
        }
        let headers = table.iter().map(|(name, value)| {
            header(name.get_ref(), value).map_err(|message| error_at(name.span().start, message))
        });
        all.insert(target.into_inner(), headers.collect::<Result<_, _>>()?);
    }
    Ok(all)
}

fn header(name: &str, value: &str) -> Result<(HeaderName, HeaderValue), &'static str> {
    let name: HeaderName = name.parse().map_err(|_| "invalid header name")?;
    if RESERVED.contains(&name.as_str()) {
        return Err("this header is reserved");
    }
    let parsed = HeaderValue::from_str(value).ok().filter(|_| value.is_ascii());
    let mut value = parsed.ok_or("a header value must be printable ASCII")?;
    value.set_sensitive(true);
    Ok((name, value))
}

/// Hides header values in an error response, which may quote a rejected token with or without its scheme (`Bearer`).
pub(crate) fn redact(body: String, headers: &HeaderMap) -> String {
    let values = headers.values().filter_map(|value| value.to_str().ok());
    let mut secrets: Vec<_> = values.flat_map(str::split_whitespace).collect();
    // One secret may contain another.
    secrets.sort_by_key(|secret| Reverse(secret.len()));
    secrets.into_iter().fold(body, |body, secret| body.replace(secret, "***"))
}
