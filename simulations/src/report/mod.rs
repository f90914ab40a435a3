//! Reports: results as plain data, and the files that show them.
//!
//! ```text
//! Figures -> metrics.csv, plots/*.svg, report.html;  config.toml and meta.json beside them
//! ```
//!
//! Invariant: equal figures give equal bytes, except for `meta.json`. Left out on purpose: the
//! origin of the figures (`scenario`), and rendering that needs a network or a browser.

pub mod dag;
pub mod figures;
pub mod folder;
pub mod meta;
pub(crate) mod page;
pub(crate) mod plot;
pub(crate) mod scale;
pub mod table;

/// Golden tests of a small report, and required contents of its page.
#[cfg(test)]
mod tests {
    use super::{
        dag::{Dag, Kind, Vertex, VertexStatus},
        figures::{
            Axis, Bar, Caption, Curve, ExpectationResult, Figure, Figures, Point, Shape, Style,
            Value,
        },
        page, plot, table,
    };

    fn axis(label: &str, log: bool) -> Axis {
        Axis { label: label.into(), log }
    }

    fn point(x: f64, y: f64) -> Point {
        Point { x, y, interval: Some([y * 0.9, y * 1.1]) }
    }

    fn curves(log: bool) -> Figure {
        let simulated = Curve {
            name: "found".into(),
            label: "seen".into(),
            style: Style::Simulated,
            points: vec![point(1.0, 2.0), point(2.0, 3.0), point(4.0, 1.0 / 3.0)],
        };
        let theory = Curve {
            name: "theory".into(),
            label: "theory".into(),
            style: Style::Theory,
            points: vec![point(1.0, 2.0), point(4.0, 0.25)],
        };
        Figure {
            id: "tiny".into(),
            title: "A <tiny> one".into(),
            x: axis("load, tx/s", false),
            y: axis("share", log),
            shape: Shape::Curves(vec![simulated, theory]),
            caption: Caption { meaning: "It goes & comes.".into(), ..Caption::default() },
        }
    }

    fn figures() -> Figures {
        let bars = Figure {
            id: "bars".into(),
            title: "Bars".into(),
            x: axis("", false),
            y: axis("ms", false),
            shape: Shape::Bars(vec![Bar { name: "a".into(), value: 3.0, interval: None }]),
            caption: Caption::default(),
        };
        let vertex = |at: f64, parents: Vec<usize>| Vertex {
            at,
            lane: 0,
            parents,
            kind: Kind::Tx,
            status: VertexStatus::Tip,
            committed: None,
        };
        Figures {
            title: "tiny".into(),
            purpose: "to be small".into(),
            notes: vec!["nothing costs anything".into()],
            values: vec![Value {
                point: "load.tps=5".into(),
                name: "tips".into(),
                unit: String::new(),
                mean: 1.0 / 3.0,
                interval: Some([0.25, 0.5]),
                runs: 3,
            }],
            figures: vec![curves(false), bars],
            expectations: vec![ExpectationResult {
                text: "tips <1".into(),
                found: "found 0.3".into(),
                is_met: true,
            }],
            dag: Some(Dag {
                unit: "ms".into(),
                lanes: vec!["</script>".into()],
                vertices: vec![vertex(0.0, vec![]), vertex(5.0, vec![0])],
            }),
        }
    }

    /// Frozen: programs of users read this format.
    #[test]
    fn table_format_is_frozen() {
        let expected = "\
    kind,figure,series,x,y,low,high,unit
value,,tips,load.tps=5,0.333333,0.25,0.5,
simulated,tiny,found,1,2,1.8,2.2,
simulated,tiny,found,2,3,2.7,3.3,
simulated,tiny,found,4,0.333333,0.3,0.366667,
theory,tiny,theory,1,2,1.8,2.2,
theory,tiny,theory,4,0.25,0.225,0.275,
bar,bars,a,,3,,,
";
        assert_eq!(String::from_utf8(table::table(&figures()).unwrap()).unwrap(), expected);
    }

    /// Frozen by size and by the elements that carry the data.
    #[test]
    fn plot_is_reproducible_and_contains_its_lines() {
        for log in [false, true] {
            let svg = plot::svg(&curves(log)).unwrap();
            assert_eq!(svg, plot::svg(&curves(log)).unwrap());
            assert!(svg.starts_with("<svg width=\"480\" height=\"350\""), "{svg}");
            assert!(svg.matches("<polyline").count() > 2, "{svg}");
            for text in ["seen", "theory", "load, tx/s"] {
                assert!(svg.contains(text), "{text}");
            }
        }
    }

    #[test]
    fn plot_without_data_is_valid() {
        let mut empty = curves(true);
        empty.shape = Shape::Curves(Vec::new());
        assert!(plot::svg(&empty).unwrap().contains("</svg>"));
        empty.shape = Shape::Bars(Vec::new());
        assert!(plot::svg(&empty).unwrap().contains("</svg>"));
    }

    #[test]
    fn page_has_no_external_resources_and_escapes_its_text() {
        let figures = figures();
        let plots = vec![plot::svg(&figures.figures[0]).unwrap(), "<svg></svg>".to_owned()];
        let page = page::page(&figures, &plots);
        assert!(page.contains("A &lt;tiny&gt; one") && page.contains("It goes &amp; comes."));
        assert!(!page.contains("</script>\"]"), "data must not end its element");
        let without_namespace = page.replace("http://www.w3.org/2000/svg", "svg");
        assert!(!without_namespace.contains("://"), "the page names no external address");
        assert_eq!(page.matches("<script").count(), 2);
        assert!(page.contains("1 passed, 0 failed") && page.contains("<code>tips</code>"));
        for tag in ["h2", "th"] {
            let opened = [">", " "].map(|next| page.matches(&format!("<{tag}{next}")).count());
            assert_eq!(opened[0] + opened[1], page.matches(&format!("</{tag}>")).count(), "{tag}");
        }
    }

    #[test]
    fn dag_svg_contains_all_vertices() {
        let svg = figures().dag.unwrap().svg();
        assert_eq!(svg.matches("<circle").count(), 2);
        assert!(svg.contains("&lt;/script&gt;") && svg.contains("0 to 5 ms"));
    }
}
