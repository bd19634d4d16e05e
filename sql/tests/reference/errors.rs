//! `docs/reference/errors.md`.

use sql::SqlState;

#[test]
fn the_page_of_errors_is_up_to_date() {
    let mut all = SqlState::ALL.to_vec();
    all.sort_by_key(|(_, state)| state.code());
    let rows =
        all.iter().map(|(name, state)| format!("| `{}` | `{}` |\n", state.code(), name.to_lowercase()));
    let head = "# SQLSTATEs

Made from `sql/types/src/sqlstate.rs` by a test. The codes are PostgreSQL 15's. After `40001` and `40P01` run the transaction again
([isolation](../using/isolation.md)); `0A000` points to [limits](../limits.md).

| Code | Condition |
|---|---|
";
    super::check("errors.md", &(head.to_owned() + &rows.collect::<String>()));
}
