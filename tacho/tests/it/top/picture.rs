//! Renders a screen as SVG. Borders and bars are drawn as shapes, so that they join up in every
//! font.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use vt100::{Cell, Color, Screen};

/// The size of a cell and of its font, in pixels.
const CELL_WIDTH: f64 = 8.4;
const CELL_HEIGHT: f64 = 17.0;
const FONT_SIZE: f64 = 14.0;
/// The margin around the screen, in pixels.
const MARGIN: f64 = 10.0;

/// The characters that are drawn as shapes.
const SHAPES: [char; 14] = ['─', '│', '╭', '╮', '╰', '╯', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// The foreground, the background and the sixteen ANSI colours. Each entry is a CSS class, its
/// colour in the dark theme, and its colour in the light theme.
const COLOURS: [(&str, &str, &str); 18] = [
    ("text", "#d8dee9", "#24292f"),
    ("ground", "#14181f", "#ffffff"),
    ("c0", "#20252d", "#24292f"),
    ("c1", "#f0566a", "#cf222e"),
    ("c2", "#5fc37c", "#2da44e"),
    ("c3", "#e5b95c", "#bf8700"),
    ("c4", "#5b8def", "#0969da"),
    ("c5", "#c083e8", "#8250df"),
    ("c6", "#4cb8c4", "#1b7c83"),
    ("c7", "#aab2bf", "#6e7781"),
    ("c8", "#6b7382", "#8c959f"),
    ("c9", "#ff7b8b", "#ff5c67"),
    ("c10", "#86dca0", "#4ac26b"),
    ("c11", "#f2d28b", "#eac54f"),
    ("c12", "#86b0ff", "#54aeff"),
    ("c13", "#d8aaf5", "#c297ff"),
    ("c14", "#7fd6de", "#76e3ea"),
    ("c15", "#ffffff", "#ffffff"),
];

/// The style of a cell. `text` and `background` are CSS classes from [`COLOURS`].
#[derive(Clone, Debug, PartialEq)]
struct Style {
    text: String,
    background: String,
    bold: bool,
    dim: bool,
}

impl Style {
    fn of(cell: &Cell) -> Style {
        let colour_class = |colour: Color, default: &str| match colour {
            Color::Idx(number @ 0..16) => format!("c{number}"),
            _ => default.to_owned(),
        };
        let mut style = Style {
            text: colour_class(cell.fgcolor(), "text"),
            background: colour_class(cell.bgcolor(), "ground"),
            bold: cell.bold(),
            dim: cell.dim(),
        };
        if cell.inverse() {
            std::mem::swap(&mut style.text, &mut style.background);
        }
        style
    }
}

/// Renders the screen in colours that follow the reader's dark or light theme.
pub fn svg(screen: &Screen) -> String {
    let (rows, columns) = screen.size();
    let (width, height) = (
        f64::from(columns.get()) * CELL_WIDTH + 2.0 * MARGIN,
        f64::from(rows.get()) * CELL_HEIGHT + 2.0 * MARGIN,
    );
    let variables = |pick: fn(&(&str, &str, &str)) -> String| {
        COLOURS.iter().map(pick).collect::<Vec<_>>().join(";")
    };
    let mut out = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width:.0}\" height=\"{height:.0}\" viewBox=\"0 0 {width:.1} {height:.1}\">\n\
         <style>:root{{{}}}@media(prefers-color-scheme:light){{:root{{{}}}}}\
         text{{font:{FONT_SIZE}px ui-monospace,Menlo,Consolas,'DejaVu Sans Mono',monospace;white-space:pre}}.b{{font-weight:700}}.d{{opacity:.62}}\n",
        variables(|(name, dark, _)| format!("--{name}:{dark}")),
        variables(|(name, _, light)| format!("--{name}:{light}")),
    );
    for (name, ..) in COLOURS {
        write!(out, ".{name}{{fill:var(--{name});stroke:var(--{name})}}").expect("memory");
    }
    out += "text,rect,.s{stroke:none}.l{fill:none}</style>\n";
    writeln!(out, "<rect class=\"ground\" width=\"{width:.1}\" height=\"{height:.1}\" rx=\"6\"/>")
        .expect("memory");
    let mut shapes = Shapes::default();
    for row in 0..rows.get() {
        draw_row(&mut out, &mut shapes, screen, row, columns.get());
    }
    for (class, path) in shapes.0 {
        writeln!(out, "<path class=\"{class}\" d=\"{path}\"/>").expect("memory");
    }
    out + "</svg>\n"
}

/// The SVG path data of all shapes, keyed by their CSS classes.
#[derive(Debug, Default)]
struct Shapes(BTreeMap<String, String>);

impl Shapes {
    /// Draws a cell as a shape. Returns `false` if it holds text instead.
    fn draw(&mut self, cell: &Cell, x: f64, y: f64) -> bool {
        // Half the cell's width, half its height, and the radius of a corner.
        let (w, h, r) = (CELL_WIDTH / 2.0, CELL_HEIGHT / 2.0, 4.0);
        let (mid_x, mid_y, right, bottom) = (x + w, y + h, x + CELL_WIDTH, y + CELL_HEIGHT);
        let path = match cell.contents() {
            "─" => format!("M{x:.1} {mid_y:.1}H{right:.1}"),
            "│" => format!("M{mid_x:.1} {y:.1}V{bottom:.1}"),
            "╭" => {
                format!("M{mid_x:.1} {bottom:.1}v{:.1}q0 {:.1} {r} {:.1}H{right:.1}", r - h, -r, -r)
            }
            "╮" => format!("M{x:.1} {mid_y:.1}h{:.1}q{r} 0 {r} {r}V{bottom:.1}", w - r),
            "╰" => format!("M{mid_x:.1} {y:.1}v{:.1}q0 {r} {r} {r}H{right:.1}", h - r),
            "╯" => format!("M{x:.1} {mid_y:.1}h{:.1}q{r} 0 {r} {:.1}V{y:.1}", w - r, -r),
            text => {
                // The bars `▁` to `█` are U+2581 to U+2588, and are one to eight eighths high.
                let nth = text.chars().next().map_or(0, u32::from).checked_sub(0x2580);
                let Some(eighths) = nth.filter(|nth| (1..=8).contains(nth)) else { return false };
                let bar_height = CELL_HEIGHT * f64::from(eighths) / 8.0;
                // Leave a small gap, so that adjacent bars stay distinct.
                let path = format!(
                    "M{x:.1} {bottom:.1}v{:.1}h{:.1}v{bar_height:.1}z",
                    -bar_height,
                    CELL_WIDTH - 0.6
                );
                self.add(&Style::of(cell), "s", &path);
                return true;
            }
        };
        self.add(&Style::of(cell), "l", &path);
        true
    }

    /// Adds `path` to the shapes. `kind` is a CSS class: `s` for a solid shape, or `l` for a line.
    fn add(&mut self, style: &Style, kind: &str, path: &str) {
        *self.0.entry(format!("{} {kind}", class(style))).or_default() += path;
    }
}

fn draw_row(out: &mut String, shapes: &mut Shapes, screen: &Screen, row: u16, columns: u16) {
    let y = MARGIN + f64::from(row) * CELL_HEIGHT;
    let cell = |column: u16| screen.cell(row, column).expect("within the screen");
    let mut column = 0;
    // Draw backgrounds first, so that they do not cover any text.
    while column < columns {
        let style = Style::of(cell(column));
        let end =
            (column..columns).find(|next| Style::of(cell(*next)).background != style.background);
        let end = end.unwrap_or(columns);
        if style.background != "ground" {
            rect(
                out,
                &style.background,
                x_of(column),
                y,
                f64::from(end - column) * CELL_WIDTH,
                CELL_HEIGHT,
            );
        }
        column = end;
    }
    column = 0;
    while column < columns {
        let style = Style::of(cell(column));
        if shapes.draw(cell(column), x_of(column), y) {
            column += 1;
            continue;
        }
        let is_letter = |at: u16| {
            let text = cell(at).contents();
            !text.trim().is_empty() && !text.contains(SHAPES) && Style::of(cell(at)) == style
        };
        let end = (column..columns).find(|next| !is_letter(*next)).unwrap_or(columns);
        if end == column {
            column += 1;
            continue;
        }
        let text: String = (column..end).map(|at| cell(at).contents()).collect();
        let text = text.replace('&', "&amp;").replace('<', "&lt;");
        let class = class(&style);
        let x = x_of(column);
        let baseline = y + CELL_HEIGHT * 0.74;
        let length = f64::from(end - column) * CELL_WIDTH;
        writeln!(out, "<text class=\"{class}\" x=\"{x:.1}\" y=\"{baseline:.1}\" textLength=\"{length:.1}\">{text}</text>")
            .expect("memory");
        column = end;
    }
}

fn rect(out: &mut String, class: &str, x: f64, y: f64, width: f64, height: f64) {
    writeln!(
        out,
        "<rect class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" height=\"{height:.1}\"/>"
    )
    .expect("memory");
}

/// Returns the CSS classes for `style`: its text colour, `b` if it is bold, and `d` if it is dim.
fn class(style: &Style) -> String {
    let mut class = style.text.clone();
    class += if style.bold { " b" } else { "" };
    class + if style.dim { " d" } else { "" }
}

fn x_of(column: u16) -> f64 {
    MARGIN + f64::from(column) * CELL_WIDTH
}
