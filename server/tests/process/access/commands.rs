//! The commands that connect to the SQL port take what libpq takes.

use super::certificates::{authority, issue, named};
use super::{PASSWORD, Site, psql, who};
use crate::process::harness::binary;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

const STATUS: &str = "leader   node 1\nnodes    1\nvoters   1: 1 live\n";

/// Returns all that a command prints, with the site as its home and no `PG…` variables but these.
fn run(site: &Site, words: &[&str], variables: &[(&str, &str)]) -> String {
    let mut command = Command::new(binary());
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("PG")) {
        command.env_remove(name);
    }
    command.args(words).current_dir(site.path("")).env("HOME", site.path(""));
    let output = command.envs(variables.iter().copied()).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn commands_take_the_printed_url_variables_and_the_password_file() {
    let site = Site::with_rules("hostssl all all all scram-sha-256");
    let server = site.start(&[]);
    let url = server.status_block.split_whitespace().find(|word| word.starts_with("postgresql:")).unwrap();
    assert!(
        url.ends_with(&format!("?sslmode=verify-full&sslrootcert={}", site.path("data/certs/server.crt")))
    );
    let backups = site.path("backups");
    for (words, expected) in [
        (vec!["backup", "create", backups.as_str()], ": full, "),
        (vec!["debug", "bundle"], "wrote phantomdb-debug.tar"),
        (vec!["cluster", "status"], STATUS),
        (vec!["node", "can-stop", "1"], "this node is not in a cluster"),
        (vec!["node", "drain", "1"], "this node is not in a cluster"),
        (vec!["node", "drain", "1", "--host=127.0.0.1:0"], "cannot be used with"),
        (vec!["node", "status"], "active  leader  yes"),
        (vec!["node", "status", "--json"], r#""role": "leader""#),
    ] {
        let variables = [("PGPASSWORD", PASSWORD), ("PGCHANNELBINDING", "require")];
        let printed = run(&site, &[words, vec!["--url", url]].concat(), &variables);
        assert!(printed.contains(expected), "{printed}");
    }

    let port = server.sql.port().to_string();
    site.write(".pgpass", format!("*:*:*:ann:wrong\nlocalhost:{port}:*:postgres:{PASSWORD}\n"));
    for (mode, expected) in [(0o644, "password missing"), (0o600, STATUS)] {
        std::fs::set_permissions(site.path(".pgpass"), PermissionsExt::from_mode(mode)).unwrap();
        let printed = run(&site, &["cluster", "status"], &[("PGPORT", port.as_str())]);
        assert!(printed.contains(expected), "{printed}");
    }
}

#[test]
fn commands_check_what_sslmode_asks_for() {
    let site = Site::with_rules(
        "hostssl all postgres all trust
         hostnossl all plain all trust
         hostssl all ann all cert
         local all all trust",
    );
    let (clients, dir) = (authority(), site.path(""));
    site.write("ca", clients.pem());
    let server = site.start(&["--tls-client-ca", &site.path("ca"), "--socket-dir", &dir]);
    psql(&server, "sslmode=require", "CREATE USER plain; CREATE USER ann");
    let ann = issue(&site, "ann", &named("ann"), &clients) + " user=ann";
    let sockets = format!("host={dir}missing,{dir} sslmode=require");
    for (words, expected) in [
        ("sslmode=disable", "no pg_hba.conf entry"),
        ("sslmode=allow", STATUS),
        ("sslmode=prefer user=plain", STATUS),
        ("sslmode=require user=plain", "no pg_hba.conf entry"),
        ("sslmode=require sslrootcert=ca", "invalid peer certificate"),
        ("sslmode=verify-ca", "needs sslrootcert or --server-cert"),
        ("sslmode=verify-ca sslrootcert=data/certs/server.crt host=other hostaddr=127.0.0.1", STATUS),
        ("sslmode=verify-full sslrootcert=data/certs/server.crt host=other hostaddr=127.0.0.1", "for name"),
        ("sslmode=verify-full sslrootcert=data/certs/server.crt", STATUS),
        ("sslmode=require sslrootcert=system", "needs sslmode=verify-full"),
        ("sslrootcert=system", "invalid peer certificate"),
        ("channel_binding=require", "did not use channel binding"),
        ("target_session_attrs=read-write keepalives_idle=5 tcp_user_timeout=5000", STATUS),
        ("target_session_attrs=read-only", "does not meet target_session_attrs"),
        ("sslmode=strict", "unknown sslmode"),
        ("sslcrl=revoked", "unknown option `sslcrl`"),
        (ann.as_str(), STATUS),
        (sockets.as_str(), STATUS),
    ] {
        let url = format!("port={} user=postgres dbname=postgres {words}", server.sql.port());
        let printed = run(&site, &["cluster", "status", "--url", &url], &[]);
        assert!(printed.contains(expected), "{words}: {printed}");
    }
}

/// The commands are those of PostgreSQL's manual, "Creating Certificates", with faster keys.
/// What `x509` signs there has version 1 and only a common name.
#[test]
fn certificates_from_the_manual_of_postgres_work_at_both_ends() {
    const OPENSSL: &str = "set -e; umask 077
        key='-newkey ec -pkeyopt ec_paramgen_curve:P-256'
        openssl req -new -x509 $key -nodes -subj /CN=root -keyout root.key -out root.crt
        for name in localhost postgres; do
            openssl req -new $key -nodes -subj /CN=$name -keyout $name.key |
                openssl x509 -req -CA root.crt -CAkey root.key -CAcreateserial -out $name.crt
        done
        cat root.crt >> localhost.crt";
    let site = Site::with_rules("hostssl all all all cert");
    assert!(
        Command::new("sh")
            .args(["-c", OPENSSL])
            .current_dir(site.path(""))
            .output()
            .unwrap()
            .status
            .success()
    );
    let [root, chain, key, own, own_key] =
        ["root.crt", "localhost.crt", "localhost.key", "postgres.crt", "postgres.key"]
            .map(|file| site.path(file));
    let why = site.rejection(&["--tls-cert", &chain, "--tls-key", &own_key, "--tls-client-ca", &root]);
    assert!(why.contains("KeyMismatch"), "{why}");
    let server = site.start(&["--tls-cert", &chain, "--tls-key", &key, "--tls-client-ca", &root]);
    let shown = format!("sslcert={own} sslkey={own_key}");
    for version in ["TLSv1.2", "TLSv1.3"] {
        let words =
            format!("{shown} sslmode=verify-ca sslrootcert={root} ssl_max_protocol_version={version}");
        assert_eq!(who(&server, &words), "postgres");
    }

    let url = server.status_block.split_whitespace().find(|word| word.starts_with("postgresql:")).unwrap();
    assert!(url.contains("@localhost:") && url.contains("sslmode=verify-full"), "{url}");
    let variables = [("PGSSLCERT", own.as_str()), ("PGSSLKEY", own_key.as_str())];
    let status = |url: &str| run(&site, &["cluster", "status", "--url", url], &variables);
    assert!(status(url).starts_with(STATUS), "{}", status(url));
    assert!(status(&url.replace("@localhost:", "@127.0.0.1:")).contains("is only valid for localhost"));
}
