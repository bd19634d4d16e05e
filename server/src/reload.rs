//! Reloads the configuration on SIGHUP and `pg_reload_conf()`.
//!
//! `log`, `set`, `authentication-timeout`, `hba-file`, `ident-file`, `extension-dir`, the options of TLS and sagas and the files that they name take effect
//! for what comes after; everything else needs a new start. A configuration with a fault changes nothing. What ALTER SYSTEM has
//! stored is in no file, and takes effect nevertheless. So do new master keys of encryption at rest.

use crate::config::{Authentication, Config, ConfigError, Options};
use crate::http_client::SagaTargets;
use crate::node::Node;
use crate::pgwire::{LoginConfig, Shared};
use crate::start::Server;
use crate::{access, telemetry, tls};
use cluster::net::SqlTrust;
use parking_lot::RwLockUpgradableReadGuard;
use sql::shared::{Configured, MappingsReader, RulesReader};
use std::path::{Path, PathBuf};
use std::sync::Arc;

impl Server {
    /// `pg_reload_conf()` has done this when it returns.
    pub(crate) fn reload_stored(&self) {
        self.shared.role.services().inspect(|services| services.sql.system.reload());
    }

    /// Passes `pg_reload_conf()` on, because each node applies its own access rules.
    pub(crate) fn reload_followers(&self) {
        let role = &self.shared.role;
        role.node.net.iter().filter(|_| role.leading().is_some()).for_each(|net| net.request_reloads());
    }

    /// Errors go to the log: nobody waits for a response.
    pub(crate) fn reload(&mut self, options: Options) {
        tracing::info!("reloading the configuration");
        self.shared.role.node.key_rotation.iter().for_each(|rotation| rotation.reload());
        if let Err(error) = self.try_reload(options) {
            tracing::error!(%error, "the configuration has a fault: nothing was changed");
        }
    }

    fn try_reload(&mut self, options: Options) -> Result<(), ConfigError> {
        let read = options.load()?;
        if read.hba_file.is_some() && self.config.authentication == Authentication::Trust {
            return Err(ConfigError("hba-file needs a new start, without insecure".to_owned()));
        }
        let next = Config {
            log: read.log.clone(),
            defaults: read.defaults.clone(),
            authentication_timeout: read.authentication_timeout,
            tls_files: read.tls_files.clone(),
            tls_hosts: read.tls_hosts.clone(),
            tls_client_ca: read.tls_client_ca.clone(),
            hba_file: read.hba_file.clone(),
            ident_file: read.ident_file.clone(),
            extension_dir: read.extension_dir.clone(),
            saga_urls: read.saga_urls.clone(),
            saga_tls_ca: read.saga_tls_ca.clone(),
            saga_headers_file: read.saga_headers_file.clone(),
            ..self.config.clone()
        };
        // The lock keeps out `follow_sql_trust`, but no login.
        let current = self.shared.login_config.upgradable_read();
        let login_config = login_config(&next, &self.shared.role.node)?;
        let saga_targets = SagaTargets::load(&next)?;
        telemetry::refilter(&next.log)?;
        self.shared.role.saga_client.set_targets(saga_targets);
        *RwLockUpgradableReadGuard::upgrade(current) = Arc::new(login_config);
        self.shared.role.configure(shown(&next));
        for name in needs_start(&self.read, &read) {
            tracing::warn!("{name} has changed, which takes effect with the next start");
        }
        (self.config, self.read) = (next, read);
        Ok(())
    }
}

/// Builds the configuration for logins.
pub(crate) fn login_config(config: &Config, node: &Node) -> Result<LoginConfig, ConfigError> {
    let tls = match config.authentication {
        Authentication::Trust => None,
        Authentication::Password => {
            Some(tls::of(config, sql_trust(node)).map_err(|error| ConfigError(error.to_string()))?)
        }
    };
    Ok(LoginConfig { tls, rules: rules(config)?, authentication_timeout: config.authentication_timeout })
}

fn sql_trust(node: &Node) -> SqlTrust {
    node.net.as_ref().map(|net| net.identity().sql_trust()).unwrap_or_default()
}

/// Renews the node's own certificate after a step of a rotation. The rest of the configuration stays as it is.
pub(crate) fn follow_sql_trust(shared: &Shared) -> Result<(), tls::TlsError> {
    let current = shared.login_config.upgradable_read();
    if let Some(old) = &current.tls
        && let Some(new) = old.following(sql_trust(&shared.role.node))?
    {
        let (rules, authentication_timeout) = (current.rules.clone(), current.authentication_timeout);
        *RwLockUpgradableReadGuard::upgrade(current) =
            Arc::new(LoginConfig { tls: Some(new), rules, authentication_timeout });
    }
    Ok(())
}

pub(crate) fn rules(config: &Config) -> Result<Option<Vec<access::Rule>>, ConfigError> {
    let load = |file: &Path| {
        access::load(file, config.tls_client_ca.as_deref(), config.ident_file.as_deref()).map_err(ConfigError)
    };
    config.hba_file.as_deref().map(load).transpose()
}

/// The part of the configuration that sessions show.
pub(crate) fn shown(config: &Config) -> Configured {
    let settings = vec![
        ("max_connections", config.max_connections.to_string()),
        ("superuser_reserved_connections", config.reserved_connections.to_string()),
        ("authentication_timeout", format!("{}s", config.authentication_timeout.as_secs())),
        ("data_directory", shown_path(Some(&config.data_dir))),
        ("ssl_ca_file", shown_path(config.tls_client_ca.as_deref())),
        ("unix_socket_directories", shown_path(config.socket_dir.as_deref())),
        ("hba_file", shown_path(config.hba_file.as_deref())),
        ("ident_file", shown_path(config.ident_file.as_deref())),
    ];
    let reader = |file: PathBuf| -> RulesReader {
        let client_ca = config.tls_client_ca.clone();
        Arc::new(move || access::rows(&file, client_ca.as_deref()))
    };
    let mappings = |file: PathBuf| -> MappingsReader { Arc::new(move || access::mapping_rows(&file)) };
    Configured {
        settings,
        defaults: config.defaults.clone(),
        read_rules: config.hba_file.clone().map(reader),
        read_mappings: config.ident_file.clone().map(mappings),
        extension_dir: config.extension_dir.clone(),
    }
}

fn shown_path(path: Option<&Path>) -> String {
    let whole = |path| std::path::absolute(path).unwrap_or_else(|_| PathBuf::from(path));
    path.map(|path| whole(path).display().to_string()).unwrap_or_default()
}

/// Keys whose values differ and cannot change while the server runs.
fn needs_start(old: &Config, new: &Config) -> Vec<&'static str> {
    let same = [
        ("data-dir", old.data_dir == new.data_dir),
        ("the source of encryption keys", old.key_source == new.key_source),
        ("sql-addr", old.sql_addr == new.sql_addr),
        ("socket-dir", old.socket_dir == new.socket_dir),
        ("http-addr", old.http_addr == new.http_addr),
        ("an option of the console", old.console == new.console),
        ("an option of the cluster", old.cluster == new.cluster),
        ("memory", old.memory == new.memory),
        ("cpus", old.millicpus == new.millicpus),
        ("gc-ttl", old.gc_ttl == new.gc_ttl),
        ("btree-gc-ttl", old.btree_gc_ttl == new.btree_gc_ttl),
        ("range-size", old.range_size == new.range_size),
        ("max-connections", old.max_connections == new.max_connections),
        ("superuser-reserved-connections", old.reserved_connections == new.reserved_connections),
        ("insecure", old.authentication == new.authentication),
        ("log-format", old.log_format == new.log_format),
    ];
    same.into_iter().filter(|(_, same)| !same).map(|(name, _)| name).collect()
}
