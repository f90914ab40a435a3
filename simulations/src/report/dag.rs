//! DAG excerpt of a run: data for the player of the report page, and a static SVG.
//!
//! Time runs to the right, and each issuer has a row. Checkpoints and committed transactions are
//! coloured, orphans are red, and tips have an outline.

use std::fmt::Write as _;

use serde::{Deserialize, Serialize};

/// Type of a vertex.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// An ordinary transaction.
    Tx,
    /// A transaction, checkpoint or commit of a validator.
    Validator,
    /// A transaction of an attacker.
    Attacker,
}

/// Status of a vertex at the end of the excerpt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum VertexStatus {
    /// Approved, but not committed. Final status in a model without commits.
    Approved,
    /// Committed.
    Committed,
    /// Not approved yet.
    Tip,
    /// Expired without approval.
    Orphan,
}

/// One vertex.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Vertex {
    /// Time of the issue, in the unit of the excerpt.
    pub at: f64,
    /// Row of the vertex, from 0.
    pub lane: usize,
    /// Approved vertices, as indices in the list. Each is below the vertex's own index.
    pub parents: Vec<usize>,
    /// Type of the vertex.
    pub kind: Kind,
    /// Status of the vertex.
    #[serde(rename = "fate")]
    pub status: VertexStatus,
    /// Time of the commit, if committed.
    pub committed: Option<f64>,
}

/// An excerpt of a DAG, oldest vertex first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Dag {
    /// Unit of time: `ms`, or `h` for the delay of the abstract model.
    pub unit: String,
    /// Names of the rows, from the top.
    pub lanes: Vec<String>,
    /// The vertices.
    pub vertices: Vec<Vertex>,
}

/// Maximum number of vertices; a phone plays this many smoothly.
pub const VERTICES_MAX: usize = 400;

const WIDTH: f64 = 1_120.0;
const LEFT: f64 = 90.0;
const ROW: f64 = 26.0;

impl Dag {
    /// Times of the first and the last vertex.
    fn span(&self) -> [f64; 2] {
        let times = || self.vertices.iter().map(|vertex| vertex.at);
        let first = times().fold(f64::INFINITY, f64::min);
        let last = times().fold(f64::NEG_INFINITY, f64::max);
        if first < last { [first, last] } else { [0.0, 1.0] }
    }

    /// The excerpt as SVG text.
    pub(crate) fn svg(&self) -> String {
        let [first, last] = self.span();
        let height = ROW * self.lanes.len().max(1) as f64 + 40.0;
        let x = |at: f64| LEFT + (WIDTH - LEFT - 20.0) * (at - first) / (last - first);
        let y = |lane: usize| 20.0 + ROW * (lane as f64 + 0.5);
        let mut svg = format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{WIDTH}\" height=\"{height}\" \
             viewBox=\"0 0 {WIDTH} {height}\" font-family=\"sans-serif\" font-size=\"13\">\n\
             <rect width=\"{WIDTH}\" height=\"{height}\" fill=\"#FFFFFF\"/>\n"
        );
        for (lane, name) in self.lanes.iter().enumerate() {
            let y = y(lane);
            let name = crate::report::page::escaped(name);
            line(&mut svg, [LEFT, y, WIDTH - 10.0, y], "#D9DDE3", 1.0);
            let _ =
                writeln!(svg, "<text x=\"8\" y=\"{:.1}\" fill=\"#1C222B\">{name}</text>", y + 4.0);
        }
        for vertex in &self.vertices {
            for parent in vertex.parents.iter().filter_map(|parent| self.vertices.get(*parent)) {
                let ends = [x(vertex.at), y(vertex.lane), x(parent.at), y(parent.lane)];
                line(&mut svg, ends, "#9AA3AF", 0.7);
            }
        }
        for vertex in &self.vertices {
            let (fill, stroke) = vertex.colours();
            let _ = writeln!(
                svg,
                "<circle cx=\"{:.1}\" cy=\"{:.1}\" r=\"5\" fill=\"{fill}\" stroke=\"{stroke}\" \
                 stroke-width=\"2\"/>",
                x(vertex.at),
                y(vertex.lane),
            );
        }
        let _ = writeln!(
            svg,
            "<text x=\"{LEFT}\" y=\"{:.1}\" fill=\"#1C222B\">{} to {} {}</text>\n</svg>",
            height - 8.0,
            crate::report::scale::shown(first),
            crate::report::scale::shown(last),
            self.unit,
        );
        svg
    }
}

impl Vertex {
    /// Fill and outline colours.
    const fn colours(&self) -> (&'static str, &'static str) {
        let fill = match (self.status, self.kind) {
            (VertexStatus::Orphan, _) => "#C9252D",
            (_, Kind::Attacker) => "#CC79A7",
            (_, Kind::Validator) => "#D55E00",
            (VertexStatus::Committed, _) => "#0072B2",
            (VertexStatus::Approved, _) => "#56B4E9",
            (VertexStatus::Tip, _) => "#FFFFFF",
        };
        let outline = if matches!(self.status, VertexStatus::Tip) { "#1C222B" } else { fill };
        (fill, outline)
    }
}

fn line(svg: &mut String, [x1, y1, x2, y2]: [f64; 4], colour: &str, width: f64) {
    let _ = writeln!(
        svg,
        "<line x1=\"{x1:.1}\" y1=\"{y1:.1}\" x2=\"{x2:.1}\" y2=\"{y2:.1}\" stroke=\"{colour}\" \
         stroke-width=\"{width}\"/>"
    );
}
