//! The configuration file: its options, and the line and key of whatever is wrong in it.

use super::{ConfigError, Options, defaults};
use std::path::Path;
use toml::de::DeTable;

type IsSet = fn(&Options) -> bool;

/// The keys that the file may use.
const KEYS: [(&str, IsSet); 43] = [
    ("data-dir", |o| o.data_dir.is_some()),
    ("sql-addr", |o| o.sql_addr.is_some()),
    ("socket-dir", |o| o.socket_dir.is_some()),
    ("http-addr", |o| o.http_addr.is_some()),
    ("rpc-addr", |o| o.rpc_addr.is_some()),
    ("advertise-addr", |o| o.advertise_addr.is_some()),
    ("join", |o| o.join.is_some()),
    ("locality", |o| o.locality.is_some()),
    ("join-token", |o| o.join_token.is_some()),
    ("join-token-file", |o| o.join_token_file.is_some()),
    ("replace-after", |o| o.replace_after.is_some()),
    ("election-timeout", |o| o.election_timeout.is_some()),
    ("snapshot-rate", |o| o.snapshot_rate.is_some()),
    ("region-latency", |o| o.region_latency.is_some()),
    ("memory", |o| o.memory.is_some()),
    ("cpus", |o| o.cpus.is_some()),
    ("gc-ttl", |o| o.gc_ttl.is_some()),
    ("btree-gc-ttl", |o| o.btree_gc_ttl.is_some()),
    ("range-size", |o| o.range_size.is_some()),
    ("saga-urls", |o| o.saga_urls.is_some()),
    ("saga-tls-ca", |o| o.saga_tls_ca.is_some()),
    ("saga-headers-file", |o| o.saga_headers_file.is_some()),
    ("max-connections", |o| o.max_connections.is_some()),
    ("superuser-reserved-connections", |o| o.superuser_reserved_connections.is_some()),
    ("locale", |o| o.locale.is_some()),
    ("icu-locale", |o| o.icu_locale.is_some()),
    ("authentication-timeout", |o| o.authentication_timeout.is_some()),
    ("password-file", |o| o.password_file.is_some()),
    ("password", |o| o.password.is_some()),
    ("insecure", |o| o.insecure.is_some()),
    ("insecure-anywhere", |o| o.insecure_anywhere.is_some()),
    ("tls-cert", |o| o.tls_cert.is_some()),
    ("tls-key", |o| o.tls_key.is_some()),
    ("tls-hosts", |o| o.tls_hosts.is_some()),
    ("tls-client-ca", |o| o.tls_client_ca.is_some()),
    ("hba-file", |o| o.hba_file.is_some()),
    ("ident-file", |o| o.ident_file.is_some()),
    ("encryption-key-file", |o| o.encryption_key_file.is_some()),
    ("encryption-key-command", |o| o.encryption_key_command.is_some()),
    ("extension-dir", |o| o.extension_dir.is_some()),
    ("log-format", |o| o.log_format.is_some()),
    ("log", |o| o.log.is_some()),
    ("set", |o| !o.set.is_empty()),
];

/// A file that has been read.
pub(super) struct ConfigFile<'f> {
    pub(super) path: &'f Path,
    pub(super) text: &'f str,
}

impl ConfigFile<'_> {
    /// An unknown key is rejected with the nearest known one.
    pub(super) fn options(&self) -> Result<Options, ConfigError> {
        let table = self.table()?;
        let unknown = table.keys().filter(|key| known(key.get_ref()).is_none());
        if let Some(key) = unknown.min_by_key(|key| key.span().start) {
            let (name, names) = (key.get_ref(), KEYS.into_iter().map(|(name, _)| name));
            let nearest =
                names.min_by_key(|other| strsim::damerau_levenshtein(other, name)).unwrap_or_default();
            return Err(self
                .error_at(key.span().start, &format!("unknown key {name:?}; did you mean \"{nearest}\"?")));
        }
        let options = toml::from_str(self.text).map_err(|error| self.toml_error(&error))?;
        // Here, because each element has its own line, and flags add theirs to the same list.
        let pairs = table.get("set").and_then(|set| set.get_ref().as_array());
        for pair in pairs.into_iter().flatten() {
            let checked = pair.get_ref().as_str().map(defaults::one).transpose();
            checked.map_err(|error| self.error_at(pair.span().start, &error.0))?;
        }
        Ok(options)
    }

    /// Adds the line to an error of the merged options, unless the values in question come from `flags`. Such an error begins
    /// with `key:`, or names the keys that do not go together.
    pub(super) fn locate(&self, error: ConfigError, flags: &Options) -> ConfigError {
        let subject = error.0.split(':').next().unwrap_or_default();
        let keys = subject.split(' ').filter_map(known).filter(|(_, is_set)| !is_set(flags));
        let offset = |key: &str| Some(self.table().ok()?.get(key)?.span().start);
        match keys.map(|(key, _)| key).find_map(offset) {
            Some(offset) => self.error_at(offset, &error.0),
            None => error,
        }
    }

    fn table(&self) -> Result<DeTable<'_>, ConfigError> {
        DeTable::parse(self.text).map(toml::Spanned::into_inner).map_err(|error| self.toml_error(&error))
    }

    /// The parser's own rendering would quote the line, which may hold a password.
    fn toml_error(&self, error: &toml::de::Error) -> ConfigError {
        let Some(span) = error.span() else {
            return ConfigError(format!("{}: {}", self.path.display(), error.message()));
        };
        let key = self.key_at(span.start).map(|key| format!("{key}: ")).unwrap_or_default();
        self.error_at(span.start, &format!("{key}{}", error.message()))
    }

    /// The known key that begins the line of `offset`, or whose value of several lines includes it.
    fn key_at(&self, offset: usize) -> Option<&'static str> {
        let line = self.text.lines().nth(self.line_at(offset) - 1).unwrap_or_default();
        let first_word = line.split([' ', '\t', '=', ':', '.', '[', ']']).find(|word| !word.is_empty());
        let enclosing = || {
            let table = DeTable::parse_recoverable(self.text).0.into_inner();
            let (key, _) = table.iter().find(|(_, value)| value.span().contains(&offset))?;
            known(key.get_ref())
        };
        first_word.and_then(known).or_else(enclosing).map(|(key, _)| key)
    }

    pub(super) fn line_at(&self, offset: usize) -> usize {
        1 + self.text.bytes().take(offset).filter(|byte| *byte == b'\n').count()
    }

    fn error_at(&self, offset: usize, message: &str) -> ConfigError {
        ConfigError(format!("{}, line {}: {message}", self.path.display(), self.line_at(offset)))
    }
}

fn known(word: &str) -> Option<(&'static str, IsSet)> {
    KEYS.into_iter().find(|(key, _)| *key == word)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(flags: Options, text: &str) -> String {
        flags.with_file(Path::new("node.toml"), &format!("# a comment\n{text}\n")).unwrap_err().0
    }

    #[test]
    fn an_error_names_its_line_and_key() {
        for (text, expected) in [
            ("sql-adr = 'x'", "2: unknown key \"sql-adr\"; did you mean \"sql-addr\"?"),
            ("max-connections = '50'", "2: max-connections: invalid type"),
            ("max-connections = 0", "2: max-connections must be"),
            ("memory = 1GiB", "2: memory: "),
            ("memory = '1GiB", "2: memory: "),
            ("memory = '1GiB'\nmemory = '2GiB'", "3: memory: duplicate key"),
            ("log = 'info'\r\nmemory = 'much'", "3: memory: \"much\""),
            ("gc-ttl '5min'", "2: gc-ttl: "),
            ("log-format = 'JSON'", "2: log-format: unknown variant"),
            ("log = 'sql=loud'", "2: log: "),
            ("[log]\nlevel = 'info'", "2: log: invalid type"),
            ("set = [\n'work_mem=8MB',\n7]", "4: set: invalid type"),
            ("set = [\n'work_mem=8MB',\n'work_mem=much']", "4: set: "),
            ("tls-key = 'key.pem'", "2: tls-cert and tls-key go together"),
            ("tls-hosts = 'a, ::1, b:5432'", "2: tls-hosts: \"b:5432\" is not a host name"),
            ("password-file = ''", "2: password-file: cannot read"),
            ("join = 'a'\njoin-token-file = ''", "3: join-token-file: cannot read"),
            ("cpus = 0", "2: cpus: 0 is not a number of processors"),
            ("join-token-file = 'token'", "2: join-token-file is for a node of a cluster"),
        ] {
            let error = error(Options::default(), text);
            assert!(error.starts_with(&format!("node.toml, line {expected}")), "{text}: {error}");
        }
    }

    #[test]
    fn the_file_is_not_blamed_for_a_flag() {
        let flags = Options { memory: Some("much".to_owned()), ..Options::default() };
        assert!(error(flags, "memory = '1GiB'").starts_with("memory: "));
    }

    #[test]
    fn an_error_quotes_no_password() {
        for text in ["password = 4711", "password = x4711", "password '4711'", "password =\n4711"] {
            let error = error(Options::default(), text);
            assert!(error.starts_with("node.toml, line ") && !error.contains("4711"), "{error}");
        }
    }
}
