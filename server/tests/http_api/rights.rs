//! Who may use the API.

use super::{Node, body, outcome, outline, send};
use reqwest::{Certificate, Method};
use serde_json::json;
use server::config::ConsoleMode;

/// Method, path and whether a login is needed, for every route of the OpenAPI description.
async fn routes(node: &Node, session: &str) -> Vec<(Method, String, bool)> {
    let description = body(send(node.get("/api/v1/openapi.json")).await).await;
    let mut routes = vec![];
    for (path, operations) in description["paths"].as_object().unwrap() {
        for (method, operation) in operations.as_object().unwrap() {
            let needs_login = operation["security"] != json!([]);
            let path = path[1..].replace("sessions/{id}", session);
            routes.push((method.to_uppercase().parse().unwrap(), path, needs_login));
        }
    }
    assert_eq!(routes.len(), 17);
    routes
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_checks_host_origin_content_type_and_both_secrets() {
    let node = Node::insecure().await;
    let (login, other) = (node.log_in("postgres", "").await, node.log_in("postgres", "").await);
    let (session, query) = (login.session().await, json!({ "sql": "SELECT 1" }));
    for (method, path, needs_login) in routes(&node, &session).await {
        let (own, anonymous) =
            (|| login.api(method.clone(), &path, &query), || node.api(method.clone(), &path, &query));
        let mut cases = vec![
            (own().header("host", "other.test"), "421 42501"),
            (own().header("origin", "http://other.test"), "403 42501"),
            (own().header("origin", "http://127.0.0.1:1"), "403 42501"),
            (own().header("origin", "null"), "403 42501"),
            (own().header("x-forwarded-for", "192.0.2.1"), "403 42501"),
        ];
        if method == Method::POST {
            let form =
                node.request(Method::POST, &format!("/api/v1/{path}")).header("content-type", "text/plain");
            cases.push((form.body(query.to_string()), "415 08P01"));
        }
        if needs_login {
            let with_cookie = || anonymous().header("cookie", login.cookie());
            cases.extend([
                (anonymous(), "401 28000"),
                (with_cookie(), "401 28000"),
                (with_cookie().header("x-phantomdb-token", &other.token), "401 28000"),
                (anonymous().header("x-phantomdb-token", &login.token), "401 28000"),
            ]);
        }
        if path.starts_with(&session) {
            cases.push((other.api(method.clone(), &path, &query), "404 42704"));
        }
        for (number, (request, expected)) in cases.into_iter().enumerate() {
            assert_eq!(outcome(request).await, expected, "{method} {path}, case {number}");
        }
    }
    assert_eq!(outline(&login.run(&session, &query).await), "columns row complete idle");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_has_the_rights_of_its_role_for_as_long_as_they_last() {
    let node = Node::secure().await;
    // SASLprep maps the soft hyphen to nothing.
    let password = "sé\u{ad}cret";
    node.execute(&format!("CREATE TABLE t (id int); CREATE ROLE ann LOGIN PASSWORD '{password}'")).await;
    for user in ["postgres", "nobody"] {
        let request = json!({ "user": user, "password": "wrong" });
        assert_eq!(outcome(node.api(Method::POST, "login", &request)).await, "401 28P01");
    }
    let script = node.api(Method::POST, "sql", &json!({ "sql": "" })).basic_auth("ann", Some("wrong"));
    assert_eq!(outcome(script).await, "401 28P01");

    for (change, expected) in [("NOLOGIN", "401 28000"), ("PASSWORD 'new'", "401 28P01")] {
        let login = node.log_in("ann", password).await;
        let session = login.session().await;
        assert_eq!(outline(&login.run(&session, &json!({ "sql": "TRUNCATE t" })).await), "42501 idle");
        node.execute(&format!("ALTER ROLE ann {change}")).await;
        assert_eq!(outcome(login.api(Method::POST, "sessions", &json!({}))).await, expected);
        assert_eq!(
            outcome(login.api(Method::POST, &format!("{session}/next"), &json!({}))).await,
            "401 28000"
        );
        node.execute("ALTER ROLE ann LOGIN").await;
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn access_rules_see_the_http_client_and_its_tls() {
    let rules = tempfile::NamedTempFile::new().unwrap();
    let text = "local all all trust\nhost other all all reject\nhostssl all all 127.0.0.1/32 scram-sha-256\n";
    std::fs::write(&rules, text).unwrap();
    let mut node = Node::start(|it| (it.insecure, it.hba_file) = (None, Some(rules.path().to_owned()))).await;
    assert_eq!(outcome(node.script(&json!({ "sql": "" }))).await, "401 28000");

    let certificate = std::fs::read(node.dir.path().join("data/certs/server.crt")).unwrap();
    let client =
        reqwest::Client::builder().add_root_certificate(Certificate::from_pem(&certificate).unwrap());
    (node.http, node.scheme) = (client.no_proxy().build().unwrap(), "https");
    node.execute("CREATE DATABASE other").await;
    let login = node.log_in("postgres", node.server.password.as_deref().unwrap()).await;
    assert!(login.set_cookie.ends_with("; HttpOnly; SameSite=Strict; Secure"), "{}", login.set_cookie);
    assert_eq!(
        outcome(login.api(Method::POST, "sessions", &json!({ "database": "other" }))).await,
        "403 28000"
    );
    let query = json!({ "sql": "SELECT host(inet_client_addr()), inet_server_port()" });
    let events = login.run(&login.session().await, &query).await;
    assert_eq!(events[1]["values"], json!(["127.0.0.1", node.server.http_addr.port().to_string()]));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_role_with_an_md5_hash_opens_sessions_which_stay_in_utf8() {
    let rules = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&rules, "local all all trust\nhost all all all md5\n").unwrap();
    let node = Node::start(|it| (it.insecure, it.hba_file) = (None, Some(rules.path().to_owned()))).await;
    node.execute(
        "DO $$ BEGIN EXECUTE format('CREATE USER old PASSWORD %L', 'md5' || md5('secretold')); END $$",
    )
    .await;
    let login = node.log_in("old", "secret").await;
    let session = login.session().await;
    assert_eq!(login.run(&session, &json!({ "sql": "SELECT user" })).await[1]["values"], json!(["old"]));
    let events = login.run(&session, &json!({ "sql": "SET client_encoding = LATIN1" })).await;
    assert_eq!(events[1]["code"], "0A000");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_options_open_and_close_the_console_but_not_the_probes() {
    let node =
        Node::start(|it| (it.console, it.http_hosts) = (Some(ConsoleMode::On), Some("db.test".into()))).await;
    let proxied = node.script(&json!({ "sql": "" })).header("x-forwarded-for", "192.0.2.1");
    assert_eq!(outcome(proxied.header("host", "db.test").header("origin", "https://db.test")).await, "200");
    assert_eq!(outcome(node.get("/metrics").header("host", "other.test")).await, "200");
    node.stop().await;

    let node = Node::start(|options| options.console = Some(ConsoleMode::Off)).await;
    assert_eq!(outcome(node.script(&json!({ "sql": "" }))).await, "404");
    assert_eq!(outcome(node.get("/api/v1/status")).await, "404");
    assert_eq!(outcome(node.get("/health")).await, "200");
    node.stop().await;
}
