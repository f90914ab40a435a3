//! Arguments of `weft read` and `weft export` that summarise series per interval.

use weft_api::series::Interval;

/// Arguments that replace readings by statistics of their series.
#[derive(Debug, clap::Args)]
#[group(id = "summary", conflicts_with_all = ["last", "sealed"])]
pub(crate) struct SummaryArgs {
    /// Summarise each series per interval, such as 15m, 1h, 1d, 1w or 1mo; with --local, days begin
    /// at local midnight [default statistics: --min --mean --max]
    #[arg(long, value_name = "SPAN")]
    pub(crate) every: Option<String>,
    /// The lowest value of each interval; without --every, a statistic covers the whole range
    #[arg(long)]
    min: bool,
    /// The mean of each interval
    #[arg(long)]
    mean: bool,
    /// The highest value of each interval
    #[arg(long)]
    max: bool,
    /// The sum of each interval
    #[arg(long)]
    sum: bool,
    /// The number of values of each interval
    #[arg(long)]
    count: bool,
    /// The oldest value of each interval
    #[arg(long)]
    first_value: bool,
    /// The newest value of each interval
    #[arg(long)]
    last_value: bool,
}

/// One figure of an interval.
#[derive(Clone, Copy)]
pub(crate) struct Statistic {
    pub(crate) name: &'static str,
    /// `None` after an overflow.
    pub(crate) value: fn(&Interval) -> Option<f64>,
}

impl SummaryArgs {
    /// The selected statistics; none if the user wants readings.
    pub(crate) fn statistics(&self) -> Vec<Statistic> {
        let statistic = |name, value| Statistic { name, value };
        let all = [
            (self.min, statistic("min", |it| Some(it.min))),
            (self.mean, statistic("mean", |it| it.mean)),
            (self.max, statistic("max", |it| Some(it.max))),
            (self.sum, statistic("sum", |it| it.sum)),
            (self.count, statistic("count", |it| Some(it.count as f64))),
            (self.first_value, statistic("first", |it| Some(it.first))),
            (self.last_value, statistic("last", |it| Some(it.last))),
        ];
        let selected = Vec::from_iter(all.iter().filter(|(is_set, _)| *is_set).map(|(_, it)| *it));
        if selected.is_empty() && self.every.is_some() {
            return all.iter().take(3).map(|(_, it)| *it).collect();
        }
        selected
    }
}
