//! The Prometheus text format, version 0.0.4.
//! Spec: §7 "Metrics"
//!
//! Names, help texts, labels and label values are `&'static str`, so peer input cannot reach the
//! page. None contains a character that needs escaping, which a test of the whole page checks.
//!
//! The `prometheus` crate keeps the values in a registry of its own, whereas ours are read from the relay for each page.
//! Copying them into its types would take as much code as this file, and would lengthen every build.

use std::fmt::{Display, Write as _};

/// A builder for a metrics page.
#[derive(Debug, Default)]
pub(crate) struct PrometheusTextBuilder(String);

/// The type of a metric family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MetricType {
    /// A value that only increases, from 0 at process start.
    Counter,
    /// A value that can go up and down.
    Gauge,
    /// Counts of observations per bucket.
    Histogram,
    /// Quantiles of observations.
    Summary,
}

impl MetricType {
    const fn name(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram => "histogram",
            Self::Summary => "summary",
        }
    }
}

impl PrometheusTextBuilder {
    /// The content type of a page.
    pub(crate) const TYPE: &'static str = "text/plain; version=0.0.4; charset=utf-8";

    /// Begins a family. Its samples must be written next.
    pub(crate) fn begin_family(
        &mut self,
        name: &'static str,
        kind: MetricType,
        help: &'static str,
    ) {
        self.write_line(format_args!("# HELP {name} {help}"));
        self.write_line(format_args!("# TYPE {name} {}", kind.name()));
    }

    /// Writes a family with one unlabelled sample.
    pub(crate) fn write_single(
        &mut self,
        name: &'static str,
        kind: MetricType,
        help: &'static str,
        value: impl Display,
    ) {
        self.begin_family(name, kind, help);
        self.write_sample(name, &[], value);
    }

    /// Writes a family with one sample for each value of a label.
    pub(crate) fn write_labelled<V: Display>(
        &mut self,
        name: &'static str,
        kind: MetricType,
        help: &'static str,
        label: &'static str,
        samples: impl IntoIterator<Item = (&'static str, V)>,
    ) {
        self.begin_family(name, kind, help);
        for (word, value) in samples {
            self.write_sample(name, &[(label, word)], value);
        }
    }

    /// Writes one sample of the current family.
    pub(crate) fn write_sample(
        &mut self,
        name: impl Display,
        labels: &[(&'static str, &'static str)],
        value: impl Display,
    ) {
        let mut label_text = String::new();
        for (label, word) in labels {
            let separator = if label_text.is_empty() { '{' } else { ',' };
            // Writing to a String cannot fail.
            let _ = write!(label_text, r#"{separator}{label}="{word}""#);
        }
        let closing_brace = if label_text.is_empty() { "" } else { "}" };
        self.write_line(format_args!("{name}{label_text}{closing_brace} {value}"));
    }

    /// Returns the finished page.
    pub(crate) fn finish(self) -> String {
        self.0
    }

    fn write_line(&mut self, line: std::fmt::Arguments<'_>) {
        let _ = writeln!(self.0, "{line}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn families_are_written_as_the_format_says() {
        let mut text = PrometheusTextBuilder::default();
        text.write_single("a_seconds", MetricType::Gauge, "An age.", 0.25);
        text.write_labelled("b_total", MetricType::Counter, "Things.", "t", [("x", 1), ("y", 0)]);
        text.begin_family("c", MetricType::Gauge, "Two labels.");
        text.write_sample("c", &[("p", "1"), ("q", "2")], 3);
        assert_eq!(
            text.finish(),
            "# HELP a_seconds An age.\n# TYPE a_seconds gauge\na_seconds 0.25\n\
             # HELP b_total Things.\n# TYPE b_total counter\nb_total{t=\"x\"} 1\nb_total{t=\"y\"} 0\n\
             # HELP c Two labels.\n# TYPE c gauge\nc{p=\"1\",q=\"2\"} 3\n"
        );
    }
}
