//! Tables as etcd's tools draw them.

/// Draws a table: headings in capitals and centred, cells to the right.
pub fn draw(headings: &[&str], rows: &[Vec<String>]) -> String {
    let width_of = |text: &str| text.chars().count();
    let headings: Vec<String> = headings.iter().map(|heading| heading.to_uppercase()).collect();
    let widths: Vec<usize> = headings
        .iter()
        .enumerate()
        .map(|(at, heading)| rows.iter().map(|row| width_of(&row[at])).max().unwrap_or(0).max(width_of(heading)))
        .collect();
    let rule = |left: &str, between: &str, right: &str| {
        let parts: Vec<String> = widths.iter().map(|width| "─".repeat(width + 2)).collect();
        format!("{left}{}{right}\n", parts.join(between))
    };
    let cells = |row: &[String], align: fn(&str, usize) -> String| {
        let parts: Vec<String> = row.iter().zip(&widths).map(|(cell, width)| format!(" {} ", align(cell, *width))).collect();
        format!("│{}│\n", parts.join("│"))
    };
    let mut out = rule("┌", "┬", "┐");
    out.push_str(&cells(&headings, |cell, width| format!("{cell:^width$}")));
    if !rows.is_empty() {
        out.push_str(&rule("├", "┼", "┤"));
    }
    for row in rows {
        out.push_str(&cells(row, |cell, width| format!("{cell:>width$}")));
    }
    out.push_str(&rule("└", "┴", "┘"));
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The frame that etcdctl 3.7 draws.
    #[test]
    fn drawing() {
        let drawn =
            draw(&["endpoint", "hash", "hash revision"], &[vec!["127.0.0.1:32379".into(), "1266577734".into(), "4".into()]]);
        let expected = "\
┌─────────────────┬────────────┬───────────────┐
│    ENDPOINT     │    HASH    │ HASH REVISION │
├─────────────────┼────────────┼───────────────┤
│ 127.0.0.1:32379 │ 1266577734 │             4 │
└─────────────────┴────────────┴───────────────┘
";
        assert_eq!(drawn, expected);
    }
}
