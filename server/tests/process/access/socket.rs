//! The Unix socket.

use super::{PASSWORD, Site, psql, system_user, who};
use crate::process::harness::Server;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

#[test]
fn peer_lets_in_the_role_that_is_named_as_the_system_s_user() {
    let site = Site::with_rules("host all all all trust\nlocal postgres all peer");
    let server = site.start(&["--socket-dir", &site.path("")]);
    let (me, at) = (system_user(), format!("host={}", site.path("")));
    psql(&server, "", &format!("CREATE USER \"{me}\""));
    psql(&server, "", "CREATE USER another");
    let seen = "SET tcp_keepalives_idle = 7; SET client_connection_check_interval = 1;
        SELECT current_user, inet_client_addr(), inet_server_port(), client_addr, client_port
        FROM pg_stat_activity WHERE pid = pg_backend_pid()";
    assert_eq!(psql(&server, &format!("{at} user={me}"), seen), format!("{me}||||-1"));
    assert_eq!(
        who(&server, &format!("{at} user=another")),
        "Peer authentication failed for user \"another\""
    );
    assert_eq!(
        who(&server, &format!("{at} dbname=shop")),
        "no pg_hba.conf entry for host \"[local]\", user \"postgres\", database \"shop\", no encryption"
    );
    super::logs(&server, "client=[local]");
}

#[test]
fn without_rules_a_password_is_required_and_only_stale_files_are_replaced() {
    let site = Site::with_rules("local all all trust");
    let dir = site.path("");
    let options = ["--password", PASSWORD, "--socket-dir", &dir];
    let server = Server::start(Path::new(&site.path("data")), &options);
    assert!(who(&server, &format!("host={dir} password=x")).starts_with("password authentication failed"));
    let port = server.sql.port();
    let (socket, lock) =
        (site.path(&format!(".s.PGSQL.{port}")), site.path(&format!(".s.PGSQL.{port}.lock")));
    assert_eq!(std::fs::metadata(&socket).unwrap().permissions().mode() & 0o777, 0o777);
    let same_port = ["--socket-dir", &dir, "--sql-addr", &format!("127.0.0.2:{port}")];
    assert!(site.rejection(&same_port).contains("another server listens there"));
    assert_eq!(who(&server, &format!("host={dir} password='{PASSWORD}'")), "postgres");

    server.kill();
    assert!(Path::new(&socket).exists() && Path::new(&lock).exists());
    let server = site.start(&same_port);
    assert_eq!(who(&server, &format!("host={dir}")), "postgres");
    let living = Server::insecure();
    server.stop();
    assert!(!Path::new(&socket).exists() && !Path::new(&lock).exists());
    std::fs::write(&lock, format!("{}\n", living.0.pid())).unwrap();
    assert!(site.rejection(&same_port).contains("has its lock file"));
    std::fs::remove_file(&lock).unwrap();
    std::fs::write(&socket, "no socket").unwrap();
    assert!(site.rejection(&same_port).contains("cannot listen on"));
    assert_eq!(std::fs::read_to_string(&socket).unwrap(), "no socket");
    assert!(site.rejection(&["--socket-dir", &site.path("missing")]).contains("cannot listen on"));
}
