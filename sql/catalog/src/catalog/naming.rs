//! Names that PostgreSQL generates for indexes, constraints and sequences.

/// Bytes of an identifier that count (NAMEDATALEN - 1).
pub const MAX_NAME_LENGTH: usize = 63;

/// `table_columns_suffix`, then the same with 1, 2, … appended.
pub fn made_up_names(table: &str, columns: &[&str], suffix: &str) -> impl Iterator<Item = String> + use<> {
    let (table, middle, suffix) = (table.to_owned(), columns.join("_"), suffix.to_owned());
    (0_u64..).map(move |n| match n {
        0 => fit(&table, &middle, &suffix),
        _ => fit(&table, &middle, &format!("{suffix}{n}")),
    })
}

/// Cuts the longer of the first two parts until the whole name fits.
fn fit(first: &str, second: &str, suffix: &str) -> String {
    let (mut first, mut second) = (first.to_owned(), second.to_owned());
    let overhead = suffix.len() + 1 + usize::from(!second.is_empty());
    while first.len() + second.len() + overhead > MAX_NAME_LENGTH {
        let longer = if first.len() > second.len() { &mut first } else { &mut second };
        longer.pop();
    }
    let parts = [&*first, &*second, suffix];
    parts.into_iter().filter(|p| !p.is_empty()).collect::<Vec<_>>().join("_")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn made_up_names_fit_in_63_bytes() {
        assert_eq!(fit("t", "a_b", "key"), "t_a_b_key");
        assert_eq!(fit("t", "", "pkey"), "t_pkey");
        let long = fit(&"x".repeat(60), &"y".repeat(20), "fkey");
        assert_eq!(long.len(), MAX_NAME_LENGTH);
        assert!(long.ends_with("_fkey"));
    }
}
