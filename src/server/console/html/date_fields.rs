//! The fields of a filter by date.

use askama::Template;

use crate::parameters::Parameters;

/// The first and the last day. `time.js` fills in the browser's time zone.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"
{%- for (name, label) in [("since", "First day"), ("until", "Last day")] -%}
<label><span>{{ label }} (<span class="zone">{{ zone_name }}</span>)</span>
<input type="{{ self.input_type(name) }}" name="{{ name }}" value="{{ parameters.get(name) }}"></label>
{%- endfor %}
{%- for name in ["zone", "offset"] %}<input type="hidden" name="{{ name }}" value="{{ parameters.get(name) }}">{% endfor %}"#
)]
pub(crate) struct DateFields<'a> {
    pub(crate) parameters: &'a Parameters,
    pub(crate) zone_name: &'a str,
}

impl DateFields<'_> {
    /// A date picker would hide a value from the URL such as `tuesday`.
    fn input_type(&self, name: &str) -> &'static str {
        let shape = self.parameters.get(name).replace(|c: char| c.is_ascii_digit(), "0");
        if shape.is_empty() || shape == "0000-00-00" { "date" } else { "text" }
    }
}
