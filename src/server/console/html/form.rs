//! Forms. The `do` parameter identifies the button that was pressed.

use std::fmt::{self, Display};

use askama::Template;

use super::Phrase;
use crate::parameters::url;

/// How prominent a button is, and whether it warns.
#[derive(Clone, Copy)]
pub(crate) enum ButtonStyle {
    Plain,
    /// The expected next step. A page or card has at most one.
    Primary,
    /// Leads to the confirmation of a destructive action.
    Risky,
    /// Carries out a destructive action.
    Destructive,
}

/// Writes the CSS class.
impl Display for ButtonStyle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Plain => "plain",
            Self::Primary => "primary",
            Self::Risky => "risky",
            Self::Destructive => "destructive",
        })
    }
}

/// How a field is shown.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum FieldKind {
    Text,
    Search,
    Number,
    Password,
    Hidden,
    /// Tells password managers whose password is asked for. It is neither shown nor sent.
    Username,
    /// A drop-down list.
    Select,
    /// A component that has its own fields.
    Block,
}

impl FieldKind {
    /// The `type` of the field's `input` element, if it has one.
    fn input_type(self) -> &'static str {
        match self {
            Self::Text | Self::Username => "text",
            Self::Search => "search",
            Self::Number => "number",
            Self::Password => "password",
            Self::Hidden => "hidden",
            Self::Select | Self::Block => "",
        }
    }
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<form method="{{ method }}" action="{{ action }}">
{%- for field in fields %}{% if field.kind == FieldKind::Hidden %}<input type="hidden" name="{{ field.name }}" value="{{ field.value }}">
{%- else if let Some(block) = field.block %}{{ block|safe }}
{%- else if field.kind == FieldKind::Username %}<input hidden autocomplete="username" value="{{ field.value }}">
{%- else %}<label{% if field.is_full_width %} class="full"{% else if field.is_growing %} class="growing"{% endif %}>{{ field.label }}
{% if field.kind == FieldKind::Select %}<select name="{{ field.name }}">
{%- for (value, label) in field.choices %}<option value="{{ value }}"{% if field.is_chosen(value) %} selected{% endif %}>{{ label }}</option>{% endfor %}</select>
{% else %}<input type="{{ field.kind.input_type() }}" name="{{ field.name }}" value="{{ field.value }}"
{%- if !field.choices.is_empty() %} list="{{ field.name }}-choices"{% endif %}
{%- if field.name == "account" && method == "post" %} autocomplete="username" autocapitalize="none" autofocus{% endif %}
{%- if field.kind == FieldKind::Password %} autocomplete="current-password"{% endif %}>
{%- if !field.choices.is_empty() %}<datalist id="{{ field.name }}-choices">
{%- for (value, _) in field.choices %}<option value="{{ value }}"></option>{% endfor %}</datalist>{% endif %}
{% endif %}</label>{% endif %}{% endfor %}
{%- for (style, value, label) in buttons %}<button class="{{ style }}"{% if !value.is_empty() %} name="do" value="{{ value }}"{% endif %}>{{ label }}</button>{% endfor %}</form>"#
)]
pub(crate) struct HtmlForm {
    method: &'static str,
    action: String,
    fields: Vec<Field>,
    buttons: Vec<(ButtonStyle, &'static str, String)>,
}

/// Forms and links that look like buttons, side by side.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"{% if !buttons.is_empty() %}<div class="actions">{% for button in buttons %}{{ button|safe }}{% endfor %}</div>{% endif %}"#
)]
pub(crate) struct ButtonRow {
    pub(crate) buttons: Vec<Phrase>,
}

impl ButtonRow {
    /// A confirmation form, and a link to `back` that cancels it.
    pub(crate) fn confirm(form: HtmlForm, back: String) -> Self {
        let cancel = Phrase::button(ButtonStyle::Plain, "Cancel", back);
        Self { buttons: vec![Phrase::of(form), cancel] }
    }
}

struct Field {
    kind: FieldKind,
    name: &'static str,
    label: &'static str,
    value: String,
    /// The value and label of each option or suggestion.
    choices: Vec<(String, String)>,
    is_full_width: bool,
    is_growing: bool,
    /// Replaces the input element.
    block: Option<Phrase>,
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

    pub(crate) fn field(
        mut self,
        kind: FieldKind,
        name: &'static str,
        label: &'static str,
        value: impl Display,
    ) -> Self {
        let value = value.to_string();
        let choices = Vec::new();
        self.fields.push(Field {
            kind,
            name,
            label,
            value,
            choices,
            is_full_width: false,
            is_growing: false,
            block: None,
        });
        self
    }

    pub(crate) fn hidden(self, name: &'static str, value: impl Display) -> Self {
        self.field(FieldKind::Hidden, name, "", value)
    }

    /// Asks for the password of `account`. Password managers would otherwise fill the account into another field.
    pub(crate) fn password_of(self, account: &str) -> Self {
        self.field(FieldKind::Username, "", "", account).field(
            FieldKind::Password,
            "password",
            "Your password",
            "",
        )
    }

    /// Adds a drop-down list of values and their labels.
    pub(crate) fn select(
        self,
        name: &'static str,
        label: &'static str,
        value: &str,
        choices: impl IntoIterator<Item = (impl Display, impl Display)>,
    ) -> Self {
        let choices =
            choices.into_iter().map(|(choice, label)| (choice.to_string(), label.to_string()));
        self.field(FieldKind::Select, name, label, value)
            .with_last(|field| field.choices = choices.collect())
    }

    /// Suggests values for the last field.
    pub(crate) fn suggesting(self, values: impl IntoIterator<Item = impl Display>) -> Self {
        let choices = values.into_iter().map(|value| (value.to_string(), String::new()));
        self.with_last(|field| field.choices = choices.collect())
    }

    /// Gives the last field a row of its own.
    pub(crate) fn full_width(self) -> Self {
        self.with_last(|field| field.is_full_width = true)
    }

    /// Lets the last field fill the rest of its row.
    pub(crate) fn growing(self) -> Self {
        self.with_last(|field| field.is_growing = true)
    }

    /// Adds a component that has its own fields.
    pub(crate) fn block(self, block: impl Template) -> Self {
        self.field(FieldKind::Block, "", "", "")
            .with_last(|field| field.block = Some(Phrase::of(block)))
    }

    fn with_last(mut self, change: impl FnOnce(&mut Field)) -> Self {
        if let Some(field) = self.fields.last_mut() {
            change(field);
        }
        self
    }

    /// Adds a button. The Enter key in a field activates the first one.
    pub(crate) fn button(
        mut self,
        style: ButtonStyle,
        value: &'static str,
        label: impl Display,
    ) -> Self {
        self.buttons.push((style, value, label.to_string()));
        self
    }
}
