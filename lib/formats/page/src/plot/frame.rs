//! The parts common to all charts: title, legend, axes, and colours for light and dark mode.

use std::fmt::Write;

use crate::plot::scale::{Scale, Tick, to_f64};

/// The width of a chart, in pixels.
pub(crate) const CHART_WIDTH: f64 = 960.0;
const MARGIN: f64 = 24.0;
const LINE_HEIGHT: f64 = 20.0;

/// The series colours for light and dark backgrounds, based on Okabe and Ito. Any two of the first seven stay
/// distinguishable with red, green or blue colour blindness (CIE 76 distance of at least 12), and all
/// contrast with the background (WCAG 2 ratio of at least 3:1).
const SERIES_COLOURS: [(&str, &str); 8] = [
    ("#0072b2", "#56b4e9"),
    ("#d55e00", "#ff9248"),
    ("#009e73", "#2fd0a0"),
    ("#a3417f", "#d873b0"),
    ("#5c1a00", "#f2f20d"),
    ("#8f5bff", "#896ef7"),
    ("#1b1b66", "#f5f5f5"),
    ("#7a7a7a", "#f53d62"),
];

/// An SVG chart under construction.
#[derive(Debug)]
pub(crate) struct Frame {
    pub(crate) svg: String,
    /// `left`, `right`, `top` and `bottom` are the edges of the plot area, in pixels.
    pub(crate) left: f64,
    pub(crate) right: f64,
    pub(crate) top: f64,
    pub(crate) bottom: f64,
}

impl Frame {
    /// Starts a chart with a title, a legend if there are several series, and a name above the y axis.
    pub(crate) fn new(title: &str, legend: &[&str], y_name: &str) -> Self {
        let mut frame =
            Self { svg: String::new(), left: MARGIN, right: CHART_WIDTH - MARGIN, top: MARGIN, bottom: 0.0 };
        if !title.is_empty() {
            frame.draw_text(
                (MARGIN, MARGIN + 14.0),
                "class=\"title\"",
                &ellipsize(title, CHART_WIDTH - 2.0 * MARGIN, 18.0),
            );
            frame.top += 30.0;
        }

        let mut x = MARGIN;
        if legend.len() > 1 {
            for (series_index, name) in legend.iter().enumerate() {
                let name = ellipsize(name, 260.0, 13.0);
                let item_width = 20.0 + text_width(&name, 13.0) + 18.0;
                if x + item_width > CHART_WIDTH - MARGIN && x > MARGIN {
                    x = MARGIN;
                    frame.top += LINE_HEIGHT;
                }

                let _ = write!(
                    frame.svg,
                    r#"<rect class="f{series_index}" x="{x:.0}" y="{:.0}" width="14" height="10" rx="2"/>"#,
                    frame.top + 3.0
                );
                frame.draw_text((x + 20.0, frame.top + 12.0), "class=\"name\"", &name);
                x += item_width;
            }
        }

        frame.top += if legend.len() > 1 { LINE_HEIGHT + 6.0 } else { 0.0 };
        if !y_name.is_empty() {
            frame.draw_text(
                (MARGIN, frame.top + 10.0),
                "",
                &ellipsize(y_name, CHART_WIDTH - 2.0 * MARGIN, 13.0),
            );
            frame.top += LINE_HEIGHT;
        }
        frame
    }

    /// Draws escaped text with extra SVG attributes.
    pub(crate) fn draw_text(&mut self, (x, y): (f64, f64), attributes: &str, text: &str) {
        let attributes = if attributes.is_empty() { String::new() } else { format!(" {attributes}") };
        let _ = write!(self.svg, r#"<text x="{x:.1}" y="{y:.1}"{attributes}>{}</text>"#, escape_xml(text));
    }

    fn draw_line(&mut self, class: &str, (x1, y1): (f64, f64), (x2, y2): (f64, f64)) {
        let _ = write!(self.svg, r#"<path class="{class}" d="M{x1:.1} {y1:.1}L{x2:.1} {y2:.1}"/>"#);
    }

    /// Draws the y axis with grid lines, and moves the plot area right of its labels. Returns the scale in
    /// pixels.
    pub(crate) fn draw_y_axis(&mut self, scale: Scale, ticks: &[Tick], height: f64) -> Scale {
        self.bottom = self.top + height;
        self.left = MARGIN + max_label_width(ticks) + 10.0;
        let scale = scale.with_pixel_range(self.bottom, self.top + 6.0);
        for tick in ticks {
            let y = scale.position(tick.value);
            let class = if tick.value == 0.0 { "axis" } else { "grid" };
            self.draw_line(class, (self.left, y), (self.right, y));
            self.draw_text((self.left - 8.0, y + 4.5), r#"text-anchor="end""#, &tick.label);
        }
        scale
    }

    /// Draws a horizontal value axis with vertical grid lines.
    pub(crate) fn draw_x_grid(&mut self, scale: Scale, ticks: &[Tick]) {
        for tick in ticks {
            let x = scale.position(tick.value);
            let class = if tick.value == 0.0 { "axis" } else { "grid" };
            self.draw_line(class, (x, self.top), (x, self.bottom));
            self.draw_text((x, self.bottom + 18.0), r#"text-anchor="middle""#, &tick.label);
        }
        self.bottom += LINE_HEIGHT;
    }

    /// Draws the x axis with its name and as many labels as fit without overlapping.
    pub(crate) fn draw_x_axis(&mut self, name: &str, labels: &[(f64, &str, Option<&str>)]) {
        let mut next_free_x = f64::MIN;
        let mut next_free_sublabel_x = f64::MIN;
        let mut sublabel_height = 0.0;
        for (x, label, sublabel) in labels {
            let half_width = text_width(label, 13.0) / 2.0;
            if x - half_width >= next_free_x && x + half_width <= CHART_WIDTH {
                self.draw_line("axis", (*x, self.bottom), (*x, self.bottom + 5.0));
                self.draw_text((*x, self.bottom + 20.0), r#"text-anchor="middle""#, label);
                next_free_x = x + half_width + 10.0;
            }

            if let Some(sublabel) = sublabel {
                let half_width = text_width(sublabel, 13.0) / 2.0;
                let x = x.clamp(half_width + 4.0, CHART_WIDTH - half_width - 4.0);
                if x - half_width >= next_free_sublabel_x {
                    self.draw_text((x, self.bottom + 36.0), r#"class="name" text-anchor="middle""#, sublabel);
                    next_free_sublabel_x = x + half_width + 10.0;
                }
                sublabel_height = 16.0;
            }
        }

        self.bottom += 20.0 + sublabel_height;
        self.draw_x_name(name);
    }

    pub(crate) fn draw_x_name(&mut self, name: &str) {
        if !name.is_empty() {
            self.draw_text(
                (self.right, self.bottom + 20.0),
                r#"text-anchor="end""#,
                &ellipsize(name, 600.0, 13.0),
            );
            self.bottom += LINE_HEIGHT;
        }
    }

    /// Returns the complete SVG document.
    pub(crate) fn finish(self, title: &str, description: &str) -> String {
        let height = self.bottom + MARGIN - 6.0;
        let mut light_css = String::new();
        let mut dark_css = String::new();
        for (series_index, (on_light, on_dark)) in SERIES_COLOURS.iter().enumerate() {
            for (style, colour) in [(&mut light_css, on_light), (&mut dark_css, on_dark)] {
                let _ = write!(style, ".f{series_index}{{fill:{colour}}}.l{series_index}{{stroke:{colour}}}");
            }
        }

        let title = escape_xml(if title.is_empty() { description } else { title });
        format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {CHART_WIDTH} {height:.0}\" width=\"{CHART_WIDTH}\" height=\"{height:.0}\" role=\"img\">\
             <title>{title}</title><desc>{}</desc><style>\
             text{{font:13px system-ui,-apple-system,'Segoe UI',Roboto,'Helvetica Neue','Noto Sans',Arial,sans-serif;fill:#59636e}}\
             .title{{font-size:18px;font-weight:600;fill:#1f2328}}.name{{fill:#1f2328}}.paper{{fill:#fff}}\
             .grid,.axis{{stroke:#e1e4e8;fill:none}}.axis{{stroke:#8c959f}}.line{{fill:none;stroke-width:2;stroke-linejoin:round;stroke-linecap:round}}\
             .l4,.l5,.l6,.l7{{stroke-dasharray:7 4}}.ring{{stroke:#fff;stroke-width:1.5}}{light_css}\
             @media(prefers-color-scheme:dark){{text{{fill:#a5adb7}}.title,.name{{fill:#f0f3f6}}.paper{{fill:#14171c}}\
             .grid{{stroke:#2b3138}}.axis{{stroke:#6e7681}}.ring{{stroke:#14171c}}{dark_css}}}</style>\
             <rect class=\"paper\" width=\"100%\" height=\"100%\"/>{}</svg>\n",
            escape_xml(description),
            self.svg
        )
    }
}

fn max_label_width(ticks: &[Tick]) -> f64 {
    ticks.iter().fold(0.0, |max, tick| text_width(&tick.label, 13.0).max(max))
}

/// Estimates the width of a text in pixels; the reader's font is unknown.
pub(crate) fn text_width(text: &str, font_size: f64) -> f64 {
    let char_width = |c: char| match c {
        'i' | 'j' | 'l' | 't' | 'f' | 'I' | '.' | ',' | ':' | ';' | '\'' | '|' | '!' | ' ' | '\u{202f}' => {
            0.32
        }
        'm' | 'w' | 'M' | 'W' | '@' | '%' => 0.9,
        c if c.is_uppercase() => 0.68,
        c if u32::from(c) >= 0x2e80 => 1.0,
        _ => 0.56,
    };
    text.chars().map(char_width).sum::<f64>() * font_size
}

/// Truncates a text with an ellipsis so that it fits into `max_width` pixels.
pub(crate) fn ellipsize(text: &str, max_width: f64, font_size: f64) -> String {
    if text_width(text, font_size) <= max_width {
        return text.to_owned();
    }

    let mut prefix = String::new();
    for c in text.chars() {
        prefix.push(c);
        if text_width(&prefix, font_size) > max_width - font_size {
            break;
        }
    }

    prefix.pop();
    prefix.trim_end().to_owned() + "…"
}

/// Escapes a text for XML and HTML, and drops characters that XML does not allow.
pub fn escape_xml(text: &str) -> String {
    let mut escaped_text = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => escaped_text.push_str("&amp;"),
            '<' => escaped_text.push_str("&lt;"),
            '>' => escaped_text.push_str("&gt;"),
            '"' => escaped_text.push_str("&quot;"),
            '\'' => escaped_text.push_str("&#39;"),
            '\t' | '\n' | '\r' => escaped_text.push(' '),
            '\u{fffe}' | '\u{ffff}' => {}
            c if c.is_control() => {}
            c => escaped_text.push(c),
        }
    }

    escaped_text
}

/// Returns the length of one of `parts` equal parts.
pub(crate) fn divide_evenly(length: f64, parts: usize) -> f64 {
    length / to_f64(parts.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_markup_and_drops_control_characters() {
        assert_eq!(
            escape_xml("</text><script>alert('1')\u{0}\u{1b}&"),
            "&lt;/text&gt;&lt;script&gt;alert(&#39;1&#39;)&amp;"
        );
    }

    #[test]
    fn ellipsizes_long_text() {
        assert_eq!(ellipsize("short", 100.0, 13.0), "short");
        let truncated_text = ellipsize(&"word ".repeat(50), 100.0, 13.0);
        assert!(
            truncated_text.ends_with('…') && text_width(&truncated_text, 13.0) <= 110.0,
            "{truncated_text}"
        );
    }
}
