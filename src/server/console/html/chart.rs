//! A line chart that compares the updated nodes with the others.

use askama::Template;

use super::time::FormattedTime;

/// The width and height of the plot's coordinate system.
const SCALE: f64 = 1000.0;
/// The minimum distance between the labels of two markers, in percent of the width.
const LABEL_DISTANCE: f64 = 4.0;

/// The percentages of both groups at one time. `None` leaves a gap in the line.
#[derive(Clone, Copy)]
pub(crate) struct ChartPoint {
    /// Unix seconds.
    pub(crate) time: u64,
    pub(crate) updated: Option<f64>,
    pub(crate) others: Option<f64>,
}

/// The legend's text for each line.
#[derive(Default)]
pub(crate) struct ChartLabels {
    pub(crate) updated: String,
    pub(crate) others: String,
}

/// Only the inner `svg` is stretched, so that the text has the same size on every screen. The other nodes' line is
/// dashed, so that the two differ without color.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<div class="chart"><svg role="img" aria-label="{{ description }}">
{%- for (y, label) in self.ticks() %}<line class="rule" x2="100%" y1="{{ y }}%" y2="{{ y }}%"/><text x="-6" y="{{ y }}%" dy="4" text-anchor="end">{{ label }}</text>{% endfor %}
{%- for (x, label) in self.markers() %}<line class="marker" x1="{{ x }}%" x2="{{ x }}%" y1="-7" y2="100%"/><text x="{{ x }}%" y="-11" dx="3" text-anchor="end">{{ label }}</text>{% endfor -%}
{% for clock in self.clocks() %}<text y="100%" dy="16"{% if loop.last %} x="100%" text-anchor="end"{% endif %} data-time="{{ clock.seconds }}" data-format="{{ clock.format }}">{{ clock.in_utc() }}</text>{% endfor %}
<svg viewBox="0 0 1000 1000" preserveAspectRatio="none"><path class="others" d="{{ self.others_path() }}"/><path class="updated" d="{{ self.updated_path() }}"/></svg></svg></div>
<ul class="legend">{% for (class, label) in legend %}<li><svg class="sample" aria-hidden="true"><path class="{{ class }}" d="M1 5h22"/></svg>{{ label }}</li>{% endfor %}</ul>"#
)]
pub(crate) struct ComparisonChart<'a> {
    points: Vec<ChartPoint>,
    wave_starts: &'a [u64],
    legend: [(&'static str, String); 2],
    description: String,
}

impl<'a> ComparisonChart<'a> {
    /// `points` are sorted by time. `description` replaces the picture for those who cannot see it.
    pub(crate) fn new(
        points: Vec<ChartPoint>,
        wave_starts: &'a [u64],
        labels: ChartLabels,
        description: String,
    ) -> Self {
        Self {
            points,
            wave_starts,
            legend: [("updated", labels.updated), ("others", labels.others)],
            description,
        }
    }

    fn period(&self) -> (u64, u64) {
        let times =
            self.points.iter().map(|point| point.time).chain(self.wave_starts.iter().copied());
        (times.clone().min().unwrap_or(0), times.max().unwrap_or(0))
    }

    /// The position of a time, from 0 to 1.
    fn x(&self, time: u64) -> f64 {
        let (start, end) = self.period();
        (time - start) as f64 / (end - start).max(1) as f64
    }

    /// The round percentage at the top of the chart.
    fn top(&self) -> f64 {
        let values = self.points.iter().flat_map(|point| [point.updated, point.others]).flatten();
        let highest = values.fold(0.0, f64::max);
        let round = [1.0, 2.0, 4.0, 6.0, 10.0, 20.0, 40.0, 60.0];
        round.into_iter().find(|top| *top >= highest).unwrap_or(100.0)
    }

    /// The position, in percent from the top, and the label of each horizontal line.
    fn ticks(&self) -> [(u8, String); 3] {
        [0, 50, 100].map(|y| (y, format!("{} %", self.top() * f64::from(100 - y) / 100.0)))
    }

    /// The position, in percent, and the label of each wave. Of labels that would overlap, the first remains.
    fn markers(&self) -> Vec<(String, String)> {
        let mut free_from = 0.0;
        let mut markers = Vec::new();
        for (index, &time) in self.wave_starts.iter().enumerate() {
            let x = 100.0 * self.x(time);
            let mut label = String::new();
            if x >= free_from {
                free_from = x + LABEL_DISTANCE;
                label = if index == 0 { "wave 1".to_owned() } else { (index + 1).to_string() };
            }
            markers.push((format!("{x:.1}"), label));
        }
        markers
    }

    /// The labels at both ends of the time axis.
    fn clocks(&self) -> [FormattedTime; 2] {
        let (start, end) = self.period();
        let pattern = match end - start {
            0..600 => "%T",
            600..43_200 => "%R",
            _ => "%a %R",
        };
        [
            FormattedTime { seconds: start.cast_signed(), format: pattern.to_owned() },
            FormattedTime { seconds: end.cast_signed(), format: format!("{pattern} %Z") },
        ]
    }

    fn updated_path(&self) -> String {
        self.path(|point| point.updated)
    }

    fn others_path(&self) -> String {
        self.path(|point| point.others)
    }

    fn path(&self, value_of: fn(&ChartPoint) -> Option<f64>) -> String {
        let top = self.top();
        let mut path = String::new();
        let mut is_drawing = false;
        for point in &self.points {
            let value = value_of(point);
            if let Some(value) = value {
                let x = SCALE * self.x(point.time);
                let y = SCALE * (1.0 - value / top);
                // A line of length zero makes a lone point visible.
                path += &if is_drawing {
                    format!("L{x:.0} {y:.0}")
                } else {
                    format!("M{x:.0} {y:.0}h0")
                };
            }
            is_drawing = value.is_some();
        }
        path
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chart<'a>(updated: &[Option<f64>], wave_starts: &'a [u64]) -> ComparisonChart<'a> {
        let point =
            |(time, updated): (u64, &_)| ChartPoint { time, updated: *updated, others: None };
        let points = (0..).step_by(10).zip(updated).map(point).collect();
        ComparisonChart::new(points, wave_starts, Default::default(), String::new())
    }

    #[test]
    fn line_is_scaled_to_a_round_maximum_and_has_gaps_without_mail() {
        let chart = chart(&[Some(0.0), Some(15.0), None, None, Some(5.0)], &[]);
        assert_eq!(chart.ticks().map(|(_, label)| label), ["20 %", "10 %", "0 %"]);
        assert_eq!(chart.updated_path(), "M0 1000h0L250 250M1000 750h0");
        assert_eq!(chart.others_path(), "");
    }

    #[test]
    fn markers_stay_inside_the_chart_and_their_labels_do_not_overlap() {
        let markers = chart(&[Some(1.0); 3], &[10, 11, 40]).markers();
        let markers = Vec::from_iter(markers.iter().map(|(x, label)| (&**x, &**label)));
        assert_eq!(markers, [("25.0", "wave 1"), ("27.5", ""), ("100.0", "3")]);
    }
}
