//! Sends an event over SMTP to a mail server that relays for this host.

use ecconfigd_base::message::shorten;
use ecconfigd_settings::Mail;
use lettre::address::Envelope;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::transport::smtp::extension::ClientId;
use lettre::{Message, SmtpTransport, Transport};

use super::{Event, TIME_LIMIT};

/// How many characters of the event's text go into the subject.
const MAX_SUBJECT: usize = 120;

/// Sends the event as a mail message. Blocks.
pub(super) fn send(mail: &Mail, event: &Event, details: &str) -> Result<(), String> {
    let (host, port) = mail
        .server
        .as_ref()
        .map_or(("localhost", 25), |relay| (&relay.host, relay.port.unwrap_or(25)));
    let transport = SmtpTransport::builder_dangerous(host).port(port).timeout(Some(TIME_LIMIT));
    let transport = transport.hello_name(ClientId::Domain(event.server.clone())).build();
    let message = message(mail, event, details)
        .map_err(|error| format!("cannot compose the mail: {error}"))?;
    match transport.send(&message) {
        Err(error)
            if error.is_permanent() && mail.to.len() > 1 && send_to_each(&transport, &message) =>
        {
            Ok(())
        }
        sent => sent.map(drop).map_err(|error| format!("{host}:{port}: {error}")),
    }
}

fn message(
    mail: &Mail,
    event: &Event,
    details: &str,
) -> Result<Message, Box<dyn std::error::Error>> {
    let Event { id, server, text, .. } = event;
    let from = mail.from.clone().map_or_else(|| format!("ecconfigd@{server}").parse(), Ok)?;
    // RFC 3834: suppresses out-of-office replies.
    let automatic =
        HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".into());
    let message = mail.to.iter().cloned().fold(Message::builder(), |message, to| message.to(to));
    Ok(message
        .from(from)
        .subject(format!("[ecconfigd] {}", shorten(text, MAX_SUBJECT)))
        .message_id(Some(format!("<{id}@{server}>")))
        .raw_header(automatic)
        .header(ContentType::TEXT_PLAIN)
        .body(format!("{text}\n\n{details}"))?)
}

/// Sends to each recipient separately, because lettre gives up at the first rejection. Returns whether any succeeded.
fn send_to_each(transport: &SmtpTransport, message: &Message) -> bool {
    let (all, mut is_sent) = (message.envelope(), false);
    for to in all.to() {
        let envelope = Envelope::new(all.from().cloned(), vec![to.clone()])
            .expect("the envelope has a recipient");
        match transport.send_raw(&envelope, &message.formatted()) {
            Ok(_) => is_sent = true,
            Err(error) => tracing::warn!("cannot deliver a notification to {to}: {error}"),
        }
    }
    is_sent
}
