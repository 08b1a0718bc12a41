//! The turns as text: a table, and below it their reasons and notes.

use cluster_records::DrillHost;

const LEGEND: &str =
    "Failed requests: during the fault + after it. Times: from its start; `healthy` from its end.";

pub(super) fn render(turns: &[DrillHost]) -> String {
    let clients =
        turns.iter().map(|turn| &turn.clients[..]).max_by_key(|clients| clients.len()).unwrap_or_default();
    let mut header = vec!["host", "fault"];
    header.extend(clients.iter().map(|client| client.client.as_str()));
    header.extend(["out of Services", "rescheduled", "healthy", "result"]);

    let mut rows = vec![header.into_iter().map(str::to_owned).collect()];
    rows.extend(turns.iter().map(|turn| row(turn, clients.len())));
    let width = |column: usize| {
        rows.iter().map(|row: &Vec<String>| row[column].chars().count()).max().unwrap_or_default()
    };
    let widths: Vec<_> = (0..rows[0].len()).map(width).collect();
    let line = |row: &Vec<String>| {
        let cells: Vec<_> = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        cells.join("  ").trim_end().to_owned()
    };
    let mut lines: Vec<_> = rows.iter().map(line).collect();
    if !clients.is_empty() {
        lines.push(LEGEND.to_owned());
    }

    for turn in turns {
        lines.extend(turn.why.iter().map(|why| format!("{}: {why}", turn.host)));
        lines.extend(turn.notes.iter().map(|note| format!("{}: note: {note}", turn.host)));
        lines.extend(
            turn.evicted
                .iter()
                .map(|pod| format!("{}: evicted {pod} to spread its workload again", turn.host)),
        );
    }
    lines.join("\n") + "\n"
}

fn row(turn: &DrillHost, client_count: usize) -> Vec<String> {
    let mut cells = vec![turn.host.clone(), format!("{}, {} s", turn.fault, turn.duration_ms / 1000)];
    for client in &turn.clients {
        let during = client.failed - client.failed_on_return;
        cells.push(format!("{during} + {} of {}", client.failed_on_return, client.requests));
    }

    cells.resize(2 + client_count, "-".to_owned());
    let seconds = |ms: Option<f64>| ms.map_or("-".to_owned(), |ms| format!("{:.0} s", ms / 1000.0));
    cells.extend([turn.endpoints_removed_ms, turn.rescheduled_ms, turn.recovered_ms].map(seconds));

    let success = if turn.clients.is_empty() { "planned" } else { "ok" };
    cells.push(turn.error.as_deref().unwrap_or(success).to_owned());
    cells
}
