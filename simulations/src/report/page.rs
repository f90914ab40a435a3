//! `report.html`: the report in one file without external resources.
//!
//! Invariant: text from scenarios is escaped everywhere, and the page's content security policy
//! blocks all requests. Equal figures give equal bytes.

use std::fmt::Write as _;

use crate::report::{
    dag::Dag,
    figures::{Figure, Figures, USE_OF},
    scale::shown,
};

const STYLE: &str = include_str!("page.css");
const PLAYER: &str = include_str!("player.js");
const HOW_TO_READ: &str = include_str!("how-to-read.html");

/// Content security policy: inline content only.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; \
                      img-src data:";

/// The page. `plots` holds the SVG of each figure, in the same order.
pub(crate) fn page(figures: &Figures, plots: &[String]) -> String {
    let mut page = String::new();
    let title = escaped(&figures.title);
    let _ = write!(
        page,
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"{POLICY}\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta name=\"color-scheme\" content=\"light dark\">\n<link rel=\"icon\" href=\"data:,\">\n\
         <title>{title} - Weft simulation</title>\n<style>\n{STYLE}</style>\n</head>\n<body>\n"
    );
    head(&mut page, figures);
    resources(&mut page, figures);
    for (figure, svg) in figures.figures.iter().zip(plots) {
        plot(&mut page, figure, svg, figures.notes.first());
    }
    if let Some(dag) = &figures.dag {
        player(&mut page, dag);
    }
    values(&mut page, figures);
    expectations(&mut page, figures);
    page.push_str(HOW_TO_READ);
    page.push_str("</main>\n");
    if figures.dag.is_some() {
        let _ = write!(page, "<script>\n{PLAYER}</script>\n");
    }
    page.push_str("</body>\n</html>\n");
    page
}

fn head(page: &mut String, figures: &Figures) {
    let failed = figures.expectations.iter().filter(|expectation| !expectation.is_met).count();
    let passed = figures.expectations.len() - failed;
    let class = if failed > 0 { "bad" } else { "good" };
    let is_carried = figures.is_saturated() || figures.overloaded_points().is_empty();
    let overload =
        if is_carried { "" } else { "<span class=\"chip bad\">load not carried</span> " };
    let _ = write!(
        page,
        "<header>\n<h1>{}</h1>\n<p>{}</p>\n<p class=\"chips\">\
         <span class=\"chip {class}\">{passed} passed, {failed} failed</span> {overload}\
         <a href=\"points.csv\">points.csv</a> \
         <a href=\"metrics.csv\">metrics.csv</a> <a href=\"config.toml\">config.toml</a> \
         <a href=\"meta.json\">meta.json</a> <a href=\"#read\">how to read this page</a></p>\n",
        escaped(&figures.title),
        escaped(&figures.purpose),
    );
    for note in figures.notes.iter().skip(1) {
        let _ = writeln!(page, "<p><strong>{}</strong></p>", escaped(note));
    }
    page.push_str("</header>\n<main>\n");
}

/// The evidence for each named limit: a row per resource, and a column per overloaded point.
fn resources(page: &mut String, figures: &Figures) {
    let mut points = Vec::new();
    let mut names = Vec::new();
    for value in figures.values.iter().filter(|value| value.name.starts_with(USE_OF)) {
        if !points.contains(&&value.point) {
            points.push(&value.point);
        }
        if !names.contains(&&value.name) {
            names.push(&value.name);
        }
    }
    if points.is_empty() {
        return;
    }
    page.push_str(
        "<section class=\"wide\" id=\"resources\">\n<h2>Use of each resource</h2>\n\
         <p>The share of the measured time in which a resource was busy or full, at the node or \
         link where that share is highest. A window fills behind any other limit, so it counts as \
         the limit only if nothing else is exhausted.</p>\n\
         <div class=\"scroll\"><table>\n<tr><th>resource</th>",
    );
    for point in &points {
        let _ = write!(page, "<th class=\"number\">{}</th>", escaped(point).replace(' ', "<br>"));
    }
    page.push_str("</tr>\n");
    for name in names {
        let _ = write!(page, "<tr><td>{}</td>", escaped(name.trim_start_matches(USE_OF)));
        for point in &points {
            let value = figures.values.iter().find(|it| it.name == *name && it.point == **point);
            let percent = value.map_or_else(String::new, |it| format!("{:.0} %", it.mean));
            let _ = write!(page, "<td class=\"number\">{percent}</td>");
        }
        page.push_str("</tr>\n");
    }
    page.push_str("</table></div>\n</section>\n");
}

fn plot(page: &mut String, figure: &Figure, svg: &str, model: Option<&String>) {
    let id = escaped(&figure.id);
    let title = escaped(&figure.title);
    let caption = &figure.caption;
    let _ = write!(
        page,
        "<figure id=\"fig-{id}\">\n<h2>{title}</h2>\n\
         <div class=\"plot\" role=\"img\" aria-label=\"{title}\">{svg}</div>\n<figcaption>\n"
    );
    if !caption.meaning.is_empty() {
        let _ = writeln!(page, "<p>{}</p>", escaped(&caption.meaning));
    }
    page.push_str("<dl>\n");
    term(page, "parameters", &escaped(&caption.parameters));
    if let Some(note) = model {
        term(page, "model", &escaped(note));
    }
    term(page, "seeds", &escaped(&caption.seeds));
    term(page, "reproduce", &format!("<code>{}</code>", escaped(&caption.reproduce)));
    let files = format!(
        "<a href=\"plots/{id}.svg\">plots/{id}.svg</a>, rows <code>{id}</code> of \
         <a href=\"metrics.csv\">metrics.csv</a>"
    );
    term(page, "data", &files);
    page.push_str("</dl>\n</figcaption>\n</figure>\n");
}

/// One line of a caption; `html` must be escaped.
fn term(page: &mut String, name: &str, html: &str) {
    let _ = writeln!(page, "<dt>{name}</dt><dd>{html}</dd>");
}

fn player(page: &mut String, dag: &Dag) {
    // Escapes `<`, so that the data cannot close its `script` element.
    let json = serde_json::to_string(dag).unwrap_or_default().replace('<', "\\u003c");
    let _ = write!(
        page,
        "<figure id=\"fig-dag\" class=\"wide\">\n<h2>Growth of the DAG</h2>\n\
         <canvas id=\"dag\" tabindex=\"0\" aria-label=\"player of the DAG\"></canvas>\n\
         <div class=\"controls\"><button id=\"dag-play\" type=\"button\">play</button>\
         <button id=\"dag-back\" type=\"button\" aria-label=\"one step back\">&#x2190;</button>\
         <button id=\"dag-step\" type=\"button\" aria-label=\"one step on\">&#x2192;</button>\
         <label>time <input id=\"dag-time\" type=\"range\" min=\"0\" max=\"1000\" value=\"1000\">\
         </label><label>speed <select id=\"dag-speed\"><option>0.25</option>\
         <option>0.5</option><option selected>1</option><option>2</option><option>4</option>\
         </select></label></div>\n<p id=\"dag-line\" aria-live=\"polite\"></p>\n\
         <figcaption><p>Time runs to the right, each issuer or node has a row, and lines lead to \
         approved transactions. Frequent commits share a vertex. \
         <span class=\"key tx\"></span> transaction \
         <span class=\"key final\"></span> \
         committed <span class=\"key validator\"></span> committee \
         <span class=\"key attacker\"></span> attacker <span class=\"key orphan\"></span> \
         orphan <span class=\"key tip\"></span> tip. Space plays and pauses, the arrow \
         keys step, Home and End jump; a tap on a vertex shows its ancestors. First run only; \
         <a href=\"plots/dag.svg\">plots/dag.svg</a> is its final state.</p></figcaption>\n\
         <script type=\"application/json\" id=\"dag-data\">{json}</script>\n</figure>\n"
    );
}

fn values(page: &mut String, figures: &Figures) {
    let _ = write!(
        page,
        "<section class=\"wide\">\n<h2>All values</h2>\n<div class=\"scroll\"><table>\n<tr>\
         <th>point</th><th>value</th><th class=\"number\">mean</th><th>unit</th>\
         <th class=\"number\">95 % interval</th><th class=\"number\">runs</th></tr>\n"
    );
    let overloaded = figures.overloaded_points();
    for value in figures.values.iter().filter(|value| !value.name.starts_with(USE_OF)) {
        let interval = value
            .interval
            .map_or_else(String::new, |[low, high]| format!("{} .. {}", shown(low), shown(high)));
        let _ = writeln!(
            page,
            "<tr><td>{}</td><td><code>{}</code></td><td class=\"number\">{}</td><td>{}</td>\
             <td class=\"number\">{interval}</td><td class=\"number\">{}</td></tr>",
            escaped(&value.point),
            escaped(&value.name),
            shown(value.mean),
            escaped(value.marked_unit(&overloaded)),
            value.runs,
        );
    }
    page.push_str("</table></div>\n</section>\n");
}

fn expectations(page: &mut String, figures: &Figures) {
    if figures.expectations.is_empty() {
        return;
    }
    page.push_str("<section class=\"wide\">\n<h2>Expectations</h2>\n<ul>\n");
    for expectation in &figures.expectations {
        let (class, word) = if expectation.is_met { ("good", "met") } else { ("bad", "missed") };
        let _ = writeln!(
            page,
            "<li><span class=\"chip {class}\">{word}</span> <code>{}</code>: {}</li>",
            escaped(&expectation.text),
            escaped(&expectation.found),
        );
    }
    page.push_str("</ul>\n</section>\n");
}

/// `text` escaped for HTML and SVG, including attribute values.
pub(crate) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
        .replace('\'', "&#39;")
}
