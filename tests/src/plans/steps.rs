//! Compares what `EXPLAIN ANALYZE` counts for each step, where both servers have chosen the same plan.

use serde_json::Value;

/// What makes two steps the same.
const IDENTITY: [&str; 5] = ["Node Type", "Relation Name", "Index Name", "Join Type", "Scan Direction"];
const CONDITIONS: [&str; 4] = ["Index Cond", "Filter", "Hash Cond", "Join Filter"];

pub(super) enum Comparison {
    OtherPlans,
    /// With the number of steps.
    Equal(usize),
    /// Below a LIMIT our executors read blocks of rows, and so may do more than PostgreSQL does.
    ReadsAhead,
    Differs(String),
}

/// Both are the output of `EXPLAIN (ANALYZE, FORMAT JSON)`.
pub(super) fn compare(ours: &Value, reference: &Value) -> Comparison {
    let mut pairs = vec![];
    if !pair(&ours[0]["Plan"], &reference[0]["Plan"], &mut pairs) {
        return Comparison::OtherPlans;
    }
    let counts = |step: &Value| (step["Actual Rows"].as_u64(), step["Actual Loops"].as_u64());
    let Some(at) = pairs.iter().position(|(ours, reference)| counts(ours) != counts(reference)) else {
        return Comparison::Equal(pairs.len());
    };
    let (step, own, expected) = (&pairs[at].0["Node Type"], counts(pairs[at].0), counts(pairs[at].1));
    let is_above = |kind: &str| pairs[..at].iter().any(|(above, _)| above["Node Type"] == kind);
    // For a null key we prune all partitions, and PostgreSQL searches each.
    if is_above("Append") && own.1 == Some(0) && expected.0 == Some(0) {
        return Comparison::OtherPlans;
    }
    if is_above("Limit") && !is_above("Sort") && step != "Sort" && (own.0 > expected.0 || own.1 > expected.1)
    {
        return Comparison::ReadsAhead;
    }
    Comparison::Differs(format!("{step} has rows and loops {own:?}, in PostgreSQL {expected:?}"))
}

/// Whether the trees are the same, with as many conditions in each step.
fn pair<'p>(ours: &'p Value, reference: &'p Value, pairs: &mut Vec<(&'p Value, &'p Value)>) -> bool {
    let inputs = |step: &'p Value| step["Plans"].as_array().map_or(&[][..], Vec::as_slice);
    let conjuncts = |step: &Value, name| step[name].as_str().map(|text| text.matches(" AND ").count());
    // Equal entries of our indexes lie in primary key order, so an incremental sort may need fewer rows.
    let presorted = |step: &Value| step["Presorted Key"].as_array().map(Vec::len);
    pairs.push((ours, reference));
    IDENTITY.iter().all(|name| ours[name] == reference[name])
        && CONDITIONS.iter().all(|name| conjuncts(ours, *name) == conjuncts(reference, *name))
        && presorted(ours) == presorted(reference)
        && inputs(ours).len() == inputs(reference).len()
        && inputs(ours).iter().zip(inputs(reference)).all(|(ours, reference)| pair(ours, reference, pairs))
}
