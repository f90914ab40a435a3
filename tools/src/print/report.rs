//! Lines of a report and of the figures of a range proof, for `weft proof` and `weft verify`.

use weft_api::content::foreign;
use weft_report::{
    Figures, Report, Settings,
    text::{Clock, duration},
};
use weft_text::labels::labelled;

/// The statements of a report, in the words of its document.
pub(crate) fn summary(report: &Report) -> String {
    let Report { evidence, figures, .. } = report;
    let Settings { clock, choices, .. } = &report.settings;
    let mut text =
        line("stream", &format!("{} by {}", report.stream_name(), labelled(&evidence.issuer)));
    text += &line("owner", &report.ownership());
    text.extend(report.value().map(|value| line("value", &value)));
    text.extend(choices.selection().map(|selection| line("selection", &foreign::name(&selection))));
    text.extend(choices.title.as_ref().map(|title| line("description", &foreign::name(title))));
    text += &line("period", &report.settings.period_text());
    text += &line("limits", &report.limits());
    text += &line("cut-off", &report.cut_off());
    text += &line("result", &report.verdict);
    for finding in report.findings() {
        text += &line(&finding.topic.to_lowercase(), &finding.text);
    }
    text += &figure_lines(figures, clock);
    for (when, sentences) in report.journal_entries() {
        text += &line("entry", &format!("{when}: {}", sentences.join(" ")));
    }
    text
}

pub(crate) fn figure_lines(figures: &Figures, clock: &Clock) -> String {
    let mut text = line("readings", &figures.readings.to_string());
    for series in &figures.series {
        for (name, point) in [("minimum", series.minimum), ("maximum", series.maximum)] {
            let time = clock.time(point.time);
            text += &line(name, &format!("{} at {time}, {}", point.value, series.name()));
        }
    }
    let gap = figures.continuity.longest_gap;
    let gap = format!("{}, from {}", duration(gap.length_ms()), clock.period(gap));
    let delay = duration(figures.largest_delay_ms);
    text += &line("longest gap", &gap);
    if figures.readings + figures.unopened == 0 {
        return text;
    }
    text + &line("delay", &format!("at most {delay} from a reading to its commit"))
}

pub(crate) fn line(name: &str, value: &str) -> String {
    format!("{name:<12} {}\n", foreign::line(value))
}
