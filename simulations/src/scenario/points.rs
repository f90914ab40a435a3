//! `points.csv`: a row per point of a sweep, with a column per parameter and per value.

use super::{
    chart::PlanSamples,
    plan::{Plan, plain},
    sample::Sample,
};
use crate::report::scale::shown;

/// The table as CSV text. Values are means over the seeds; the last column names the limit of an
/// overloaded point.
pub(crate) fn table(plan: &Plan, samples: &[Sample]) -> Result<Vec<u8>, csv::Error> {
    let found = PlanSamples::new(plan, samples);
    let mut names = Vec::from_iter(found.metrics().map(|metric| metric.name));
    names.retain(|name| samples.iter().any(|sample| sample.values.contains_key(*name)));
    let mut writer = csv::Writer::from_writer(Vec::new());
    let paths = plan.scenario.sweep.keys().map(String::as_str);
    writer.write_record(paths.chain(names.iter().copied()).chain(["limit"]))?;
    for (index, point) in plan.points.iter().enumerate() {
        let mut row = Vec::from_iter(point.set.iter().map(|(_, value)| plain(value)));
        let means = names.iter().map(|name| found.mean(index, name));
        row.extend(means.map(|mean| mean.map_or_else(String::new, |it| shown(it.mean))));
        row.push(found.limit(index).map_or_else(String::new, |(limit, _)| limit.clone()));
        writer.write_record(row)?;
    }
    writer.into_inner().map_err(|error| error.into_error().into())
}
