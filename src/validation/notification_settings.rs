//! Who is told of what: the stanzas `webhook` and `mail` of the [settings](super::settings).

use ecconfigd_momentum::Address;
use ecconfigd_momentum::config::{Diagnostic, Scope, Stanza, Value};
use ecconfigd_notify::{EventChannel, EventKind, EventReceiver, Mail, Webhook};
use lettre::message::Mailbox;
use strum::VariantArray;

use super::access_settings::network;
use super::settings::{self, NETWORKS, SettingForm, invalid, texts};

/// Maximum number of receivers: each has a copy of an event in the log.
const MAX_RECEIVERS: usize = 16;

const FILE: SettingForm =
    SettingForm::Text(|path| path.starts_with('/'), "the full path of a file on each server");
const EVENTS: SettingForm = SettingForm::ListOf(
    |word| word.parse::<EventKind>().is_ok(),
    "commit, rollout_stopped, node_failed, certificate and no_leader",
);

pub(super) const WEBHOOK: &[(&str, SettingForm)] = &[
    (
        "url",
        SettingForm::Text(
            |url| Webhook::parse_url(url).is_some(),
            "\"https://HOST/PATH\", without a password",
        ),
    ),
    ("url_file", FILE),
    ("secret_file", FILE),
    ("ca_file", FILE),
    ("format", SettingForm::OneOf(&["json", "text"])),
    ("allow", NETWORKS),
    ("events", EVENTS),
];

pub(super) const MAIL: &[(&str, SettingForm)] = &[
    ("to", SettingForm::ListOf(|to| to.parse::<Mailbox>().is_ok(), "mail addresses")),
    ("from", SettingForm::Text(|from| from.parse::<Mailbox>().is_ok(), "a mail address")),
    (
        "server",
        SettingForm::Text(|server| server.parse::<Address>().is_ok(), "\"HOST\" or \"HOST:PORT\""),
    ),
    ("events", EVENTS),
];

/// Reads the receivers from the content of [`SETTINGS_FILE`](super::SETTINGS_FILE). A mistake elsewhere in the file
/// silences none.
pub fn read_receivers(content: &[u8]) -> Vec<EventReceiver> {
    settings::read_despite_mistakes(content, "", |settings| {
        stanzas(settings.scope).take(MAX_RECEIVERS).map(receiver).collect()
    })
}

fn stanzas<'a, 't>(file: &'a Scope<'t>) -> impl Iterator<Item = &'a Stanza<'t>> {
    file.stanzas("webhook").chain(file.stanzas("mail"))
}

fn receiver(stanza: &Stanza<'_>) -> EventReceiver {
    let value = |name: &'static str| stanza.body.options(name).next().map(|option| &option.value);
    let text = |name| match value(name)? {
        Value::Text(word) => Some(word.text.to_owned()),
        _ => None,
    };
    let channel = match stanza.name.is("mail") {
        true => EventChannel::Mail(Mail {
            to: texts(value("to")).iter().filter_map(|to| to.parse().ok()).collect(),
            from: text("from").and_then(|from| from.parse().ok()),
            server: text("server").and_then(|server| server.parse().ok()),
        }),
        false => EventChannel::Webhook(Webhook {
            url: text("url"),
            url_file: text("url_file"),
            secret_file: text("secret_file"),
            ca_file: text("ca_file"),
            is_text: text("format").as_deref() == Some("text"),
            allow: texts(value("allow")).iter().filter_map(|it| network(it)).collect(),
        }),
    };
    let events = match value("events") {
        None => EventKind::VARIANTS.to_vec(),
        listed => texts(listed).iter().filter_map(|word| word.parse().ok()).collect(),
    };
    EventReceiver { name: stanza.argument.unwrap_or(stanza.name).text.to_owned(), events, channel }
}

/// Receivers that would never be told anything.
pub(super) fn check_receivers(file: &Scope<'_>) -> Vec<Diagnostic> {
    let mut names = Vec::new();
    let found = stanzas(file).take(MAX_RECEIVERS + 1).filter_map(|stanza| {
        let EventReceiver { name, channel, .. } = receiver(stanza);
        let is_taken = names.contains(&name);
        names.push(name);
        let mistake = match channel {
            _ if names.len() > MAX_RECEIVERS => {
                &*format!("there can be {MAX_RECEIVERS} receivers at most")
            }
            _ if is_taken => "another receiver has this name",
            EventChannel::Mail(mail) if mail.to.is_empty() => "a mail needs to = ( \"ADDRESS\" )",
            EventChannel::Webhook(it) if it.url.is_some() == it.url_file.is_some() => {
                "a webhook needs either url or url_file"
            }
            _ => return None,
        };
        Some(invalid(stanza.name.span, mistake))
    });
    found.collect()
}
