//! Forms. The `do` parameter identifies the button that was pressed.

use std::fmt::Display;

use askama::Template;

use crate::parameters::url;

/// Browsers drop a newline right after `<textarea>`, so the template adds one to preserve a file's leading newline.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<form method="{{ method }}" action="{{ action }}">
{% for field in fields %}{% if field.kind == "hidden" %}<input type="hidden" name="{{ field.name }}" value="{{ field.value }}">
{% else %}<label class="{{ field.name }}">{{ field.label }}
{% if field.kind == "area" %}<textarea name="{{ field.name }}" rows="20" spellcheck="false">
{{ field.value }}</textarea>
{% else if field.kind == "select" %}<select name="{{ field.name }}">
{%- for choice in field.choices %}<option{% if field.is_chosen(choice) %} selected{% endif %}>{{ choice }}</option>{% endfor %}</select>
{% else %}<input type="{{ field.kind }}" name="{{ field.name }}" value="{{ field.value }}"
{%- if field.name == "account" %} autocomplete="username" autocapitalize="none" autofocus{% endif %}
{%- if field.kind == "password" %} autocomplete="current-password"{% endif %}>
{% endif %}</label>{% endif %}{% endfor %}
{% for (value, label) in buttons %}<button name="do" value="{{ value }}">{{ label }}</button> {% endfor %}</form>"#
)]
pub(crate) struct HtmlForm {
    method: &'static str,
    action: String,
    fields: Vec<Field>,
    buttons: Vec<(&'static str, &'static str)>,
}

struct Field {
    kind: &'static str,
    name: &'static str,
    label: &'static str,
    value: String,
    choices: Vec<String>,
}

impl Field {
    fn is_chosen(&self, choice: &str) -> bool {
        self.value == choice
    }
}

impl HtmlForm {
    /// A form that navigates to a page.
    pub(crate) fn get(page: &str) -> Self {
        Self { method: "get", action: url(page, &[]), fields: Vec::new(), buttons: Vec::new() }
    }

    /// A form that changes something.
    pub(crate) fn post(page: &str, token: &str) -> Self {
        Self { method: "post", ..Self::get(page) }.hidden("token", token)
    }

    /// Adds a field. `kind` is the `type` of an `input` element, or `area` for a `textarea`.
    pub(crate) fn field(
        mut self,
        kind: &'static str,
        name: &'static str,
        label: &'static str,
        value: impl Display,
    ) -> Self {
        self.fields.push(Field {
            kind,
            name,
            label,
            value: value.to_string(),
            choices: Vec::new(),
        });
        self
    }

    pub(crate) fn hidden(self, name: &'static str, value: impl Display) -> Self {
        self.field("hidden", name, "", value)
    }

    pub(crate) fn select(
        mut self,
        name: &'static str,
        label: &'static str,
        value: &str,
        choices: impl IntoIterator<Item = impl Display>,
    ) -> Self {
        let choices = choices.into_iter().map(|choice| choice.to_string()).collect();
        self.fields.push(Field { kind: "select", name, label, value: value.to_owned(), choices });
        self
    }

    pub(crate) fn button(mut self, value: &'static str, label: &'static str) -> Self {
        self.buttons.push((value, label));
        self
    }
}
