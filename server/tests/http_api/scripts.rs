//! `POST sql`.

use super::{Node, outcome, outline, send};
use serde_json::{Value, json};

const FAILS_LATE: &str = "SELECT repeat('x', 1000) FROM generate_series(1, 300); SELECT 1 / 0";

#[tokio::test(flavor = "multi_thread")]
async fn the_last_line_is_done_or_the_error() {
    let node = Node::insecure().await;
    for (request, status, end) in [
        (json!({ "sql": "SELECT $1::int", "params": ["1"] }), 200, "columns row complete idle"),
        (json!({ "sql": "SELECT 1 / 0" }), 400, "22012"),
        (json!({ "sql": FAILS_LATE }), 200, "row complete 22012"),
    ] {
        let response = send(node.script(&request)).await;
        assert_eq!(response.status(), status);
        let text = response.text().await.unwrap();
        let events: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert!(outline(&events).ends_with(end), "{request}");
    }
    assert_eq!(outcome(node.script(&json!({ "sql": "", "database": "none" }))).await, "403 3D000");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn csv_has_no_formulas_and_is_never_cut_silently() {
    let node = Node::insecure().await;
    let csv = |sql: &str| node.script(&json!({ "sql": sql, "format": "csv" }));
    let sql = r#"SELECT '=cmd()' AS "@a", -1 AS b, NULL AS c, '' AS d, E'"x",\n' AS e"#;
    assert_eq!(
        send(csv(sql)).await.text().await.unwrap(),
        "'@a,b,c,d,e\r\n'=cmd(),-1,,\"\",\"\"\"x\"\",\n\"\r\n"
    );
    assert_eq!(send(csv("COPY (SELECT '=1') TO STDOUT (FORMAT csv)")).await.text().await.unwrap(), "=1\n");
    assert_eq!(outcome(csv("SELECT 1 / 0")).await, "400 22012");
    assert!(async { csv(FAILS_LATE).send().await?.text().await }.await.is_err());
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hanging_up_cancels_the_statement() {
    let node = Node::insecure().await;
    let running = "SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'SELECT pg_sleep%'";
    tokio::select! {
        _ = send(node.script(&json!({ "sql": "SELECT pg_sleep(3600)" }))) => panic!("the statement has ended"),
        () = node.until(running, "1") => {}
    }
    node.until(running, "0").await;
    node.stop().await;
}
