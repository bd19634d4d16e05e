//! The option `ldapurl` (RFC 4516): `ldap[s]://host[:port]/basedn?attribute?scope?filter`.

use super::ProviderOptions;
use ldap3::Scope;
use percent_encoding::percent_decode_str;

/// Replaces each URL by the options that it stands for, and returns the scope of the search.
pub(super) fn expand(options: &mut ProviderOptions) -> Result<Scope, String> {
    let mut scope = Scope::Subtree;
    for option in std::mem::take(&mut options.0) {
        match option.strip_prefix("ldapurl=") {
            // The message leaves the URL out, since a malformed one may hold a password.
            Some(url) => {
                scope = add(url, &mut options.0).map_err(|why| format!("could not parse LDAP URL: {why}"))?
            }
            None => options.0.push(option),
        }
    }
    Ok(scope)
}

fn add(url: &str, options: &mut Vec<String>) -> Result<Scope, &'static str> {
    let (scheme, rest) = url.split_once("://").ok_or("it has no scheme")?;
    let (server, search) = rest.split_once('/').unwrap_or((rest, ""));
    let mut parts = search.split('?');
    let [base, attributes, scope, filter] = std::array::from_fn(|_| parts.next().unwrap_or_default());
    if server.contains(['@', '?']) || parts.any(|extensions| !extensions.is_empty()) {
        return Err("only a server, a base, an attribute, a scope and a filter are supported");
    }
    let (host, port) = server.rsplit_once(':').filter(|_| !server.ends_with(']')).unwrap_or((server, ""));
    let scheme = scheme.to_ascii_lowercase();
    let values = [
        ("ldapscheme", scheme.as_str()),
        ("ldapserver", host),
        ("ldapport", port),
        ("ldapbasedn", base),
        ("ldapsearchattribute", attributes.split(',').next().unwrap_or_default()),
        ("ldapsearchfilter", filter),
    ];
    for (name, value) in values.into_iter().filter(|(_, value)| !value.is_empty()) {
        let value = percent_decode_str(value).decode_utf8().map_err(|_| "it is not text in UTF-8")?;
        options.push(format!("{name}={value}"));
    }
    match scope.to_ascii_lowercase().as_str() {
        "" | "base" => Ok(Scope::Base),
        "one" | "onelevel" => Ok(Scope::OneLevel),
        "sub" | "subtree" => Ok(Scope::Subtree),
        _ => Err("the scope must be base, one or sub"),
    }
}
