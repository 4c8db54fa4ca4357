//! A picture of a group of nodes: a square for each node, or a bar if there are many.

use askama::Template;

use super::Tone;
use crate::parameters::url;

/// Maximum number of squares in a map.
const MAX_SQUARES: usize = 48;
/// The smallest share of the bar, in percent, so that one failure among thousands stays visible.
const MIN_SHARE: usize = 3;

/// The nodes that are in one state.
pub(crate) struct MappedNodes<'a> {
    pub(crate) tone: Tone,
    /// The state, as in `3 failed`.
    pub(crate) label: &'a str,
    pub(crate) count: usize,
    /// The names of some or all of the nodes.
    pub(crate) names: Vec<&'a str>,
    /// A page that lists them.
    pub(crate) href: Option<String>,
}

/// The picture is for the eye and the pointer. The legend has the same information for keyboards and screen readers.
/// The bar's widths are attributes, because the content security policy forbids inline styles.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"
{%- if is_bar %}<svg class="bar" aria-hidden="true" viewBox="0 0 {{ self.width() }} 1" preserveAspectRatio="none">
{%- for (tone, start, width) in self.segments() %}<rect class="{{ tone }}" x="{{ start }}" y="-1" width="{{ width }}" height="3"/>{% endfor %}</svg>
{%- else %}<div class="map" aria-hidden="true">{% for group in groups %}{% for index in 0..group.count %}
{%- if let Some(name) = group.names.get(*index) %}<a class="{{ group.tone }}" tabindex="-1" title="{{ name }}: {{ group.label }}" href="{{ Self::href(name) }}"></a>
{%- else %}<i class="{{ group.tone }}"></i>{% endif %}{% endfor %}{% endfor %}</div>{% endif -%}
<ul class="legend">{% for group in groups %}<li><i class="key {{ group.tone }}"></i>
{%- if let Some(href) = group.href %}<a href="{{ href }}">{{ group.count }} {{ group.label }}</a>
{%- else %}{{ group.count }} {{ group.label }}{% endif %}</li>{% endfor %}</ul>"#
)]
pub(crate) struct NodeMap<'a> {
    groups: Vec<MappedNodes<'a>>,
    is_bar: bool,
}

impl<'a> NodeMap<'a> {
    /// Shows the groups in the given order, without the empty ones.
    pub(crate) fn new(groups: impl IntoIterator<Item = MappedNodes<'a>>) -> Self {
        let groups = Vec::from_iter(groups.into_iter().filter(|group| group.count > 0));
        Self { is_bar: groups.iter().map(|group| group.count).sum::<usize>() > MAX_SQUARES, groups }
    }

    fn href(name: &str) -> String {
        url("node", &[("name", &name)])
    }

    /// The tone, start and width of each part of the bar.
    fn segments(&self) -> Vec<(Tone, usize, usize)> {
        let all: usize = self.groups.iter().map(|group| group.count).sum();
        let mut segments = Vec::new();
        let mut start = 0;
        for group in &self.groups {
            let width = (100 * group.count / all).max(MIN_SHARE);
            segments.push((group.tone, start, width));
            start += width;
        }
        segments
    }

    fn width(&self) -> usize {
        self.segments().last().map_or(0, |(_, start, width)| start + width)
    }
}
