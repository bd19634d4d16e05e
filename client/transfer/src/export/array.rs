//! Takes apart the server's output of an array, whose delimiter is the comma.

use std::borrow::Cow;

/// Returns the number of dimensions, which is 0 for an empty array, or `None` if the array has other lower bounds than 1.
pub(super) fn dimensions(text: &str) -> Option<usize> {
    let depth = text.bytes().take_while(|byte| *byte == b'{').count();
    (depth > 0).then_some(if text == "{}" { 0 } else { depth })
}

/// Returns the items of the first dimension. With further dimensions, each is the text of an array.
pub(super) fn items(text: &str) -> Vec<Option<Cow<'_, str>>> {
    let inner = text.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or_default();
    let (mut depth, mut is_quoted, mut is_escaped) = (0_usize, false, false);
    let ends_item = |c: char| {
        match c {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '"' => is_quoted = !is_quoted,
            '{' if !is_quoted => depth += 1,
            '}' if !is_quoted => depth = depth.saturating_sub(1),
            _ => {}
        }
        c == ',' && !is_quoted && depth == 0
    };
    inner.split_terminator(ends_item).map(unquote).collect()
}

fn unquote(item: &str) -> Option<Cow<'_, str>> {
    let Some(quoted) = item.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) else {
        return (item != "NULL").then_some(item.into());
    };
    let mut is_escaped = false;
    let is_kept = |c: &char| {
        is_escaped = *c == '\\' && !is_escaped;
        !is_escaped
    };
    Some(quoted.chars().filter(is_kept).collect())
}
