//! Document of a report: result, figures and chart first, then lists, evidence and method.
//!
//! A report without a review has the page of format 1, in which no byte may change.

use weft_formats::foreign;

use crate::{
    Evidence, Figures, Period, Report, Settings, Tone, chart,
    element::{Element, element},
    figures::{Excursion, Point, Series},
    order::ascending,
    settings::Method,
    text::{counted, duration, grouped, number},
};

/// The style sheet of the document.
pub const STYLE: &str = include_str!("report.css");

/// Maximum rows of a list of periods. A longer list shows its longest periods.
const ROWS_MAX: usize = 12;

/// The same for tolerated excursions: a month with six defrosts a day.
const TOLERATED_ROWS_MAX: usize = 200;

/// Maximum incidents and notes in the document. The proof has the later ones too.
const JOURNAL_ROWS_MAX: usize = 500;

impl Report {
    pub fn document(&self) -> Element {
        let series = self.figures.series.iter().map(|series| series_section(self, series));
        let heading = if self.review.is_some() { heading(self) } else { heading_of_format_1(self) };
        element("article")
            .class("report")
            .children([heading, result(self), key_figures(self)])
            .children(series)
            .children(excursions(self))
            .children(gaps(self))
            .children(journal(self))
            .children([evidence(self), method(self)])
            .children(self.id.as_deref().map(|id| instructions(id, self.stamps.count > 0)))
    }
}

fn heading(report: &Report) -> Element {
    let choices = &report.settings.choices;
    let stream = report.stream_name();
    let title = choices.title.as_deref().map_or_else(|| stream.clone(), foreign::name);
    let mut facts = vec![fact("Sensor", &stream), fact("Owner", &report.ownership())];
    match (report.value(), choices.selection()) {
        (Some(value), _) => facts.push(fact("Value", &value)),
        (None, Some(selection)) => facts.push(fact("Selection", &foreign::name(&selection))),
        (None, None) => {}
    }
    facts.extend([
        fact("Period", &report.settings.period_text()),
        fact("Limits", &report.limits()),
        fact("Cut-off", &report.cut_off()),
    ]);
    element("header")
        .child(element("p").class("kind").child(element("span").text("Measurement report")))
        .child(element("h1").text(&title))
        .child(element("dl").class("facts").children(facts))
}

fn heading_of_format_1(report: &Report) -> Element {
    let choices = &report.settings.choices;
    let mut facts = vec![
        fact("Period", &report.settings.period_text()),
        fact("Limits", &report.limits()),
        fact("Cut-off", &report.cut_off()),
    ];
    facts.extend(choices.selection().map(|selection| fact("Selection", &selection)));
    facts.extend(choices.title.as_ref().map(|title| fact("Description", title)));
    let kind = element("p")
        .class("kind")
        .child(element("span").text("Measurement report"))
        .child(element("span").text(&report.evidence.network));
    element("header")
        .child(kind)
        .child(element("h1").text(&report.evidence.stream))
        .child(element("dl").class("facts").children(facts))
}

fn result(report: &Report) -> Element {
    let class = match report.tone {
        Tone::Bad => "result bad",
        Tone::Warning => "result warning",
        Tone::Good => "result good",
        Tone::Plain => "result",
    };
    let findings = report.findings().iter().map(|finding| {
        let topic = element("b").text(finding.topic).text(": ");
        finding.text.split_inclusive(' ').fold(element("p").child(topic), add_word)
    });
    element("section").class(class).child(element("h2").text(&report.verdict)).children(findings)
}

/// Keeps a browser from breaking a date at its hyphens.
fn add_word(paragraph: Element, word: &str) -> Element {
    match word.as_bytes() {
        [b'0'..=b'9', _, _, _, b'-', _, _, b'-', _, _, b' '] => {
            paragraph.child(element("span").class("date").text(word.trim_end())).text(" ")
        }
        _ => paragraph.text(word),
    }
}

fn key_figures(report: &Report) -> Element {
    let Figures { readings, continuity, series, .. } = &report.figures;
    let Settings { clock, choices, .. } = &report.settings;
    let mut tiles = Vec::new();
    if let [series] = series.as_slice() {
        tiles.extend(value_tiles(report, series));
        if choices.has_limits() {
            let count = counted(series.excursions.len(), "excursion", "excursions");
            tiles.push(tile("Outside limits", &duration(series.outside_ms), &count));
        }
    }
    let gap = continuity.longest_gap;
    tiles.push(tile("Longest gap", &duration(gap.length_ms()), &clock.time(gap.from)));
    let interval = continuity.interval_ms.map(|ms| format!("every {}", duration(ms)));
    tiles.push(tile("Readings", &grouped(*readings), &interval.unwrap_or_default()));
    element("dl").class("figures").children(tiles)
}

fn value_tiles(report: &Report, series: &Series) -> [Element; 3] {
    let shown = |value| report.quantity(Some(series), value);
    let extreme = |name, point: Point| {
        tile(name, &shown(point.value), &report.settings.clock.time(point.time))
    };
    // The mean gets one decimal more than the extremes have.
    let decimals = |point: Point| number(point.value).split('.').nth(1).map_or(0, str::len);
    let decimals = decimals(series.minimum).max(decimals(series.maximum)).min(3) + 1;
    let mean = match series.mean {
        mean if mean.abs() < 1.0 => format!("{mean:.2e}"),
        mean => format!("{mean:.decimals$}"),
    };
    let values = format!("of {}", counted(series.points.len(), "value", "values"));
    [
        extreme("Minimum", series.minimum),
        extreme("Maximum", series.maximum),
        tile("Mean", &shown(mean.parse().unwrap_or(series.mean)), &values),
    ]
}

fn series_section(report: &Report, series: &Series) -> Element {
    let name = report.series_name(series);
    let mut part = element("section");
    if report.figures.series.len() > 1 {
        let missing = duration(series.continuity.gaps.iter().map(|gap| gap.length_ms()).sum());
        let gaps =
            tile("Without values", &missing, &counted(series.continuity.gaps.len(), "gap", "gaps"));
        let tiles = element("dl").class("figures").children(value_tiles(report, series));
        part = section(&name).child(tiles.child(gaps));
    }
    let key = |class, text: &str| element("span").class(class).text(text);
    let legend = element("p")
        .class("legend")
        .child(key("curve", &name))
        .children(report.settings.choices.has_limits().then(|| key("limit", "limit")))
        .children(series.excursions.first().map(|_| key("excursion", "excursion")))
        .children(series.continuity.gaps.first().map(|_| key("gap", "gap")));
    part.child(chart::draw(series, &name, report)).child(legend)
}

fn excursions(report: &Report) -> impl Iterator<Item = Element> {
    let all = report.figures.series.iter().flat_map(|series| &series.excursions);
    let (tolerated, others): (Vec<_>, Vec<_>) = all.partition(|one| one.is_tolerated);
    let list = |title, excursions: Vec<&Excursion>, rows_max| {
        let rows = excursions.iter().map(|one| (one.period, Some(one.peak)));
        period_list(report, title, &Vec::from_iter(rows), rows_max)
    };
    let tolerated = list("Tolerated excursions", tolerated, TOLERATED_ROWS_MAX);
    list("Excursions", others, ROWS_MAX).into_iter().chain(tolerated)
}

fn gaps(report: &Report) -> Option<Element> {
    let rows = report.figures.continuity.gaps.iter().map(|gap| (*gap, None));
    period_list(report, "Gaps", &Vec::from_iter(rows), ROWS_MAX)
}

fn journal(report: &Report) -> Option<Element> {
    let entries = report.journal_entries();
    let title = match entries.len() {
        0 => return None,
        1..=JOURNAL_ROWS_MAX => "Incidents and notes".to_owned(),
        count => format!("Incidents and notes: the first {JOURNAL_ROWS_MAX} of {}", grouped(count)),
    };
    let rows = entries.iter().take(JOURNAL_ROWS_MAX).map(|(when, sentences)| {
        element("p").child(element("b").text(when).text(": ")).text(&sentences.join(" "))
    });
    Some(section(&title).children(rows))
}

/// A table of periods, which can have peaks. `None` without rows.
fn period_list(
    report: &Report,
    title: &str,
    rows: &[(Period, Option<f64>)],
    rows_max: usize,
) -> Option<Element> {
    let (_, first_peak) = rows.first()?;
    let names = ["From", "To", "Duration"].into_iter().chain(first_peak.map(|_| "Peak"));
    let head = element("tr").children(names.map(|name| element("th").text(name)));

    let lengths = Vec::from_iter(rows.iter().map(|(period, _)| period.length_ms()));
    let mut lengths = ascending(lengths);
    let mut longest = lengths.split_off(rows.len().saturating_sub(rows_max));
    let clock = &report.settings.clock;
    let mut body = element("tbody");
    for (period, peak) in rows {
        let Ok(place) = longest.binary_search(&period.length_ms()) else { continue };
        let cells =
            [clock.time(period.from), clock.time(period.to), duration(longest.remove(place))];
        let peak = peak.map(|peak| report.quantity(report.figures.series.first(), peak));
        let cells = cells.iter().chain(&peak).map(|text| element("td").text(text));
        body = body.child(element("tr").children(cells));
    }
    let title = match rows.len() {
        count if count <= rows_max => title.to_owned(),
        count => format!("{title}: the {rows_max} longest of {}", grouped(count)),
    };
    Some(section(&title).child(element("table").child(element("thead").child(head)).child(body)))
}

fn evidence(report: &Report) -> Element {
    let Evidence { issuer, genesis, validators, span, halts, halts_since, commit, .. } =
        &report.evidence;
    let clock = &report.settings.clock;
    let delay = format!(
        "From measurement to ledger: median {}, at most {}.",
        duration(report.figures.median_delay_ms),
        duration(report.figures.largest_delay_ms)
    );
    let mut halts = Vec::from_iter(halts.iter().map(|halt| clock.period(*halt)));
    if *halts_since > span.from {
        halts.insert(0, format!("Unknown before {}", clock.time(*halts_since)));
    }
    let halts = if halts.is_empty() { "None".to_owned() } else { halts.join("; ") };
    let certified = format!("{}, in commit {commit}.", clock.time(report.evidence.commit_time));
    let facts = element("dl").class("facts").children([
        fact("Proof covers", &report.coverage()),
        fact("Delay", &delay),
        fact("Ledger halts", &format!("{halts}.")),
        fact("Certified by", &report.certifiers()),
        fact("Certified at", &certified),
        fact("Validators", &validators.join(" ")).class("id"),
        fact("Genesis", genesis).class("id"),
        fact("Recorded by", issuer).class("id"),
    ]);
    let journal = match &report.journal {
        Some(journal) => format!(
            "Proved like the readings, up to {}. The author can leave out notes that were written \
             after the period.",
            clock.time(journal.until)
        ),
        None => "Not included, so this report says nothing about incidents and notes.".to_owned(),
    };
    let journal = report.review.is_some().then(|| fact("Journal", &journal));
    section("Evidence").child(facts.children(journal))
}

fn method(report: &Report) -> Element {
    let choices = &report.settings.choices;
    let mut rules = format!(
        "Readings are selected by the time that the device or its gateway stated; the end of the \
         period is excluded. A gap is more than {} without a reading, {}.",
        duration(report.figures.continuity.max_gap_ms),
        match choices.max_gap_ms {
            Some(_) => "as the author has chosen",
            None if report.method == Method::Early => {
                "which is 2.5 times the median interval, and at least 1 min"
            }
            None => "which is 2.5 times the median interval, but between 1 min and 25 h",
        }
    );
    if choices.has_limits() {
        rules += " An excursion lasts from a reading outside the limits to the next one within \
                  them, also across a gap. A value on a limit is within the limits.";
        rules += match report.review {
            Some(_) => " The last reading before the period holds until the first one in it.",
            None => " The time before the first reading is not assessed.",
        };
    }
    if choices.tolerance_ms.is_some() {
        rules += " The tolerance excuses an excursion that is no longer than it, and whose start \
                  and end the proof shows. Excursions that follow each other within the tolerance \
                  count as one.";
    }
    let mut scope = "The proof shows that no covered entry was removed, added or changed. It does \
                     not show where the sensor was, that it measured correctly, or that each of \
                     its readings was sent."
        .to_owned();
    if report.review.is_some() {
        scope += " Period, limits, tolerance and selection are the choice of the author. So are \
                  the title, the names of company and value, and the unit of readings without one.";
    } else if report.id.is_some() {
        scope += " Period, limits, selection, description, and the unit of readings without one, \
                  are the choice of the author.";
    }
    section("Method and scope").children([rules, scope].map(|text| element("p").text(&text)))
}

fn instructions(id: &str, has_stamps: bool) -> Element {
    let why = "The HTML file contains its proof, but a forged file or a printout can claim \
               anything. Get the genesis file of the network, or its committee file of that time, \
               from a source that you trust, and run:";
    let how = "Or open report and committee file on the page \"Range proof\" of a Weft explorer \
               that you trust. Both ways compute each figure again, and show this report id.";
    let mut command = "weft verify REPORT.html --committee FILE.toml".to_owned();
    let mut how = how.to_owned();
    if has_stamps {
        command += " --stamp-authority ROOT.pem --stamped-within 2h";
        how += " Only the command checks the time stamps. Get ROOT.pem, the root certificate, from \
                the time-stamp authority.";
    }
    let signature = ["Reviewed by", "Date", "Signature"].map(|name| element("span").text(name));
    section("Independent verification").children([
        element("p").text(why),
        element("pre").text(&command),
        element("p").text(&how),
        element("dl").class("facts").child(fact("Report id", id).class("id")),
        element("p").class("signature").children(signature),
    ])
}

fn section(title: &str) -> Element {
    element("section").child(element("h2").text(title))
}

fn fact(name: &str, value: &str) -> Element {
    element("div").child(element("dt").text(name)).child(element("dd").text(value))
}

fn tile(name: &str, value: &str, detail: &str) -> Element {
    fact(name, value).child(element("dd").class("detail").text(detail))
}
