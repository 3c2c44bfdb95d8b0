//! Parses a relay's Prometheus metrics.
//! Spec: §7

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// One sample of a metric family.
#[derive(Clone, Debug, PartialEq)]
struct MetricSample {
    name: String,
    labels: BTreeMap<String, String>,
    value: f64,
}

/// A snapshot of a relay's metrics.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct MetricSamples(Vec<MetricSample>);

impl MetricSamples {
    /// Parses the subset of text format 0.0.4 that a relay writes. Returns `None` for anything
    /// else.
    ///
    /// Label values come from fixed lists, so they need no escaping, even when printed to a
    /// terminal.
    pub(super) fn read(text: &str) -> Option<Self> {
        let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        let samples = lines.map(parse_sample).collect::<Option<Vec<_>>>()?;
        (!samples.is_empty()).then_some(Self(samples))
    }

    /// Returns the sum over all labels of a family, or 0 if the family is absent.
    pub(super) fn total(&self, name: &str) -> f64 {
        self.samples_named(name).map(|sample| sample.value).sum()
    }

    /// Returns the sum of a family as an integer.
    pub(super) fn count(&self, name: &str) -> u64 {
        round_to_u64(self.total(name))
    }

    /// Returns the count for one label value.
    pub(super) fn count_of(&self, name: &str, label: &str, word: &str) -> u64 {
        round_to_u64(
            self.values_by_label(name, label)
                .find(|(found, _)| *found == word)
                .map_or(0.0, |(_, value)| value),
        )
    }

    /// Returns each value of a label with its sample, in the order reported.
    pub(super) fn values_by_label<'a>(
        &'a self,
        name: &'a str,
        label: &'a str,
    ) -> impl Iterator<Item = (&'a str, f64)> {
        self.samples_named(name)
            .filter_map(move |sample| Some((sample.labels.get(label)?.as_str(), sample.value)))
    }

    /// Returns the upper bound of the first bucket that covers `share` of a histogram's
    /// observations, or `None` if there are none.
    pub(super) fn quantile(&self, histogram: &str, share: f64) -> Option<f64> {
        let total_count = self.total(&format!("{histogram}_count"));
        let bucket_metric = format!("{histogram}_bucket");
        let covering_bucket = self
            .values_by_label(&bucket_metric, "le")
            .find(|(_, count)| total_count > 0.0 && *count >= share * total_count);
        covering_bucket.and_then(|(bound, _)| bound.parse().ok())
    }

    /// Returns all samples as JSON.
    pub(super) fn to_json(&self) -> Value {
        let list = self.0.iter().map(
            |sample| json!({"name": sample.name, "labels": sample.labels, "value": sample.value}),
        );
        list.collect()
    }

    fn samples_named<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a MetricSample> {
        self.0.iter().filter(move |sample| sample.name == name)
    }
}

fn parse_sample(line: &str) -> Option<MetricSample> {
    let (name, rest) = match line.split_once('{') {
        Some((name, rest)) => (name, rest),
        None => line.split_once(' ')?,
    };
    let (labels, value) = if line.contains('{') { rest.split_once("} ")? } else { ("", rest) };
    let pairs = labels.split(',').filter(|pair| !pair.is_empty()).map(|pair| {
        let (label, word) = pair.split_once('=')?;
        let label_value = word.strip_prefix('"')?.strip_suffix('"')?;
        (is_word(label) && is_word(label_value)).then(|| (label.to_owned(), label_value.to_owned()))
    });
    let labels = pairs.collect::<Option<_>>()?;
    is_word(name).then_some(())?;
    Some(MetricSample { name: name.to_owned(), labels, value: value.trim().parse().ok()? })
}

fn is_word(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"_.+-".contains(&b))
}

/// Rounds a floating-point count or size to an integer.
#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the cast saturates, and what is below 0 is 0"
)]
pub(super) fn round_to_u64(value: f64) -> u64 {
    value.round() as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const TEXT: &str = "\
# HELP relay_nacks_total Refusals.
# TYPE relay_nacks_total counter
relay_nacks_total{code=\"rate_limited\"} 12
relay_nacks_total{code=\"not_found\"} 3
relay_ready 1
t_bucket{le=\"0.001\"} 5
t_bucket{le=\"0.01\"} 9
t_bucket{le=\"+Inf\"} 10
t_count 10
";

    #[test]
    fn samples_are_read() {
        let samples = MetricSamples::read(TEXT).unwrap();
        assert_eq!(samples.count("relay_nacks_total"), 15);
        assert_eq!(samples.count_of("relay_nacks_total", "code", "not_found"), 3);
        assert_eq!(samples.count_of("relay_nacks_total", "code", "missing"), 0);
        assert_eq!((samples.count("relay_ready"), samples.count("missing")), (1, 0));
        assert_eq!(samples.quantile("t", 0.5), Some(0.001));
        assert_eq!(samples.quantile("t", 0.9), Some(0.01));
        assert_eq!(samples.quantile("t", 0.99), Some(f64::INFINITY));
        assert_eq!(samples.quantile("missing", 0.5), None);
        assert_eq!(samples.to_json()[1]["labels"]["code"], "not_found");
    }

    #[test]
    fn malformed_metrics_text_is_refused() {
        for text in [
            "",
            "# nothing\n",
            "<html>",
            "a",
            "a x",
            "a{b} 1",
            "a{b=\"c\" 1",
            "a{b=\"\u{1b}[2J\"} 1",
            "a\u{1b} 1",
        ] {
            assert_eq!(MetricSamples::read(text), None, "{text:?}");
        }
    }

    proptest! {
        #[test]
        fn parsed_metrics_contain_no_terminal_control_characters(text in "(\\PC|[\\x00-\\x1f{}=\", ]){0,60}") {
            if let Some(samples) = MetricSamples::read(&text) {
                prop_assert!(!samples.to_json().to_string().chars().any(char::is_control));
            }
        }
    }
}
