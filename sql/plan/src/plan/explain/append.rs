//! The reads of child tables as one step.

use super::{Detail, Estimate, Node};

/// What PostgreSQL calls the child table at a position, of `all` that it has planned.
pub fn child_table_alias(alias: &str, at: usize, all: usize) -> String {
    if all == 1 { alias.to_owned() } else { format!("{alias}_{}", at + 1) }
}

/// `removed`: child tables that only values of the run have ruled out.
pub fn append(mut child_tables: Vec<Node>, removed: usize) -> Node {
    if removed == 0 && child_tables.len() < 2 {
        return child_tables.pop().unwrap_or_else(|| Node::new("Result").detail("One-Time Filter", "false"));
    }
    let mut node = Node::new("Append");
    if removed > 0 {
        node.details.push(("Subplans Removed".into(), Detail::Count(removed as u64)));
    }
    for child_table in child_tables {
        let (all, Estimate { total, rows, width, .. }) = (node.estimate, child_table.estimate);
        node.estimate = Estimate { startup: 0.0, total: all.total + total, rows: all.rows + rows, width };
        node = node.over(Node { role: "Member", ..child_table });
    }
    node
}
