//! The file of rules: whom it lets in, its errors, its reload and its view.

use super::{Site, logs, psql, until, who};
use crate::process::harness::{code, connect, value};

const ADMIN: &str = "host all postgres 127.0.0.1/32 trust\n";

fn no_entry(user: &str, database: &str, encryption: &str) -> String {
    format!(
        "no pg_hba.conf entry for host \"127.0.0.1\", user \"{user}\", database \"{database}\", {encryption}"
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_rule_that_fits_says_what_a_client_has_to_show() {
    let site = Site::with_rules(
        "host all +banned all reject
         host all postgres 127.0.0.1 255.255.255.255 trust
         host all far 10.0.0.0/8 trust
         hostssl all secret all trust
         hostnossl all open all trust
         host samerole,sameuser all all trust
         host postgres +staff all md5
         host all ghost all scram-sha-256",
    );
    let server = site.start(&[]);
    let admin = server.client().await;
    let roles = "CREATE ROLE banned; CREATE ROLE staff; CREATE ROLE team NOINHERIT IN ROLE staff; CREATE USER far;
        CREATE USER ann PASSWORD 'a' IN ROLE team; CREATE USER bob IN ROLE staff, banned; CREATE USER secret; CREATE USER open";
    for statement in [roles, "CREATE DATABASE staff", "CREATE DATABASE far"] {
        value(&admin, statement).await;
    }
    let rejected = "pg_hba.conf rejects connection for host \"127.0.0.1\", user \"bob\", database \"staff\", no encryption";
    for (words, expected) in [
        ("user=bob dbname=staff", rejected),
        ("user=far", &no_entry("far", "postgres", "no encryption")),
        ("user=far dbname=far", "far"),
        ("user=far dbname=staff", &no_entry("far", "staff", "no encryption")),
        ("user=secret sslmode=require", "secret"),
        ("user=secret", &no_entry("secret", "postgres", "no encryption")),
        ("user=open", "open"),
        ("user=open sslmode=require", &no_entry("open", "postgres", "SSL encryption")),
        ("user=ann dbname=staff", "ann"),
        ("user=ann password=a", "ann"),
        ("user=ann password=b", "password authentication failed for user \"ann\""),
        ("user=ghost password=b", "password authentication failed for user \"ghost\""),
        ("user=staff dbname=staff", "role \"staff\" is not permitted to log in"),
        ("user=nobody dbname=nobody", "role \"nobody\" does not exist"),
    ] {
        assert_eq!(who(&server, words), expected, "{words}");
    }
    for user in ["bob", "far"] {
        assert_eq!(code(&connect(server.login().user(user)).await.unwrap_err()), "28000");
    }
    logs(&server, "reason=\"wrong password\" rule=7");
    assert!(psql(&server, "user=open", "TABLE pg_hba_file_rules").contains("permission denied"));
    assert!(psql(&server, "user=open", "SHOW hba_file").contains("must be superuser"));
    assert_eq!(value(&admin, "SHOW hba_file").await, site.path("hba"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_md5_hash_serves_only_under_the_method_md5() {
    let site = Site::with_rules(format!("{ADMIN}host template1 all all scram-sha-256\nhost all all all md5"));
    let server = site.start(&[]);
    let admin = server.client().await;
    let set_password = async |password: &str| {
        let hash = value(&admin, &format!("SELECT 'md5' || md5('{password}old')")).await;
        value(&admin, &format!("ALTER USER old PASSWORD '{hash}'")).await;
        hash
    };
    let stored = "SELECT coalesce(rolpassword, 'none') FROM pg_authid WHERE rolname IN ('old', 'renamed')";
    let failed = "password authentication failed for user \"old\"";
    value(&admin, "CREATE USER old").await;
    set_password("").await;
    assert_eq!(value(&admin, stored).await, "none");
    let hash = set_password("secret").await;
    assert_eq!(value(&admin, stored).await, hash);
    assert_eq!(who(&server, "user=old password=secret"), "old");
    assert_eq!(who(&server, &format!("user=old password={hash}")), failed);
    assert_eq!(who(&server, "user=old password=secret dbname=template1"), failed);
    logs(&server, "needs a rule with the method md5");
    value(&admin, "ALTER USER old VALID UNTIL '2001-01-01'").await;
    assert_eq!(who(&server, "user=old password=secret"), failed);
    value(&admin, "ALTER USER old RENAME TO renamed").await;
    assert_eq!(value(&admin, stored).await, "none");
}

#[test]
fn a_file_is_read_as_editors_save_it() {
    let site = Site::with_rules(
        b"\xef\xbb\xbf# f\xfcr alle\r\n\r\nhost\tall\tpostgres \\\r\n  127.0.0.1/8\ttrust# the admin\r\n\
          local \"a b\", c +d ident\r\n#host all all \\\r\n all trust\r\nhostssl all all ::1/64 md5\r\nhost all all all reject",
    );
    assert_eq!(
        psql(&site.start(&[]), "", "TABLE pg_hba_file_rules"),
        "3|host|{all}|{postgres}|127.0.0.1|255.0.0.0|trust||\n\
         5|local|{\"a b\",c}|{+d}|||peer||\n\
         8|hostssl|{all}|{all}|::1|ffff:ffff:ffff:ffff::|md5||\n\
         9|host|{all}|{all}|all||reject||"
    );
}

#[test]
fn a_file_with_an_error_stops_the_start() {
    let site = Site::with_rules(format!("{ADMIN}\nhost all all all pam"));
    let rejected = |options: &[&str], why: &str| {
        let rejection = site.rejection(options);
        assert!(rejection.contains(why), "{rejection}");
    };
    rejected(&[], "hba, line 3: invalid authentication method \"pam\"");
    site.write("hba", "# nothing");
    rejected(&[], "contains no entries");
    site.write("hba", format!("{ADMIN}{}", "#\n".repeat(1 << 19)));
    rejected(&[], "is longer than");
    site.write("hba", ADMIN);
    rejected(&["--insecure"], "insecure and hba-file exclude each other");
    std::fs::remove_file(site.path("hba")).unwrap();
    rejected(&[], "could not open configuration file");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reload_takes_all_of_a_file_or_nothing_and_leaves_sessions_alone() {
    let site = Site::with_rules(ADMIN);
    let server = site.start(&[]);
    let admin = server.client().await;
    value(&admin, "CREATE USER ann").await;
    site.write("hba", "host all ann all trust\nhost all all example.com reject");
    let wrong = "SELECT line_number FROM pg_hba_file_rules WHERE error LIKE '%host names%' AND type IS NULL";
    assert_eq!(value(&admin, wrong).await, "2");
    server.signal(libc::SIGHUP);
    logs(&server, "hba, line 2: invalid IP address");
    std::fs::remove_file(site.path("hba")).unwrap();
    server.signal(libc::SIGHUP);
    logs(&server, "could not open configuration file");
    assert_eq!(who(&server, ""), "postgres");
    assert_eq!(who(&server, "user=ann"), no_entry("ann", "postgres", "no encryption"));

    site.write("hba", "host all ann all trust");
    value(&admin, "SELECT pg_reload_conf()").await;
    until("the new rule", || who(&server, "user=ann") == "ann");
    assert_eq!(who(&server, ""), no_entry("postgres", "postgres", "no encryption"));
    assert_eq!(value(&admin, "SELECT 1").await, "1");
}
