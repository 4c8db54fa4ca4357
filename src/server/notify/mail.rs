//! Sends an event over SMTP to a mail server that relays for this host.

use ecconfigd_base::print::printable_char;
use ecconfigd_settings::Mail;
use lettre::address::Envelope;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::message::{Mailbox, MessageBuilder};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, CertificateStore, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{Message, SmtpTransport, Transport};

use super::event::full_text;
use super::{DeliveryFailure, Event, TIME_LIMIT, printable_line, read};

const SMTP_PORT: u16 = 25;
/// How many characters of the event's text go into the subject. It also limits the names of mailboxes.
const MAX_SUBJECT: usize = 120;
/// Maximum length of a line without its CRLF, in bytes (RFC 5321, 4.5.3.1.6).
const MAX_LINE: usize = 998;
/// A longer list of recipients is written without their names. Encoding makes a name longer.
const MAX_UNFOLDED: usize = MAX_LINE / 3;
/// Maximum size of a password file, in bytes.
const MAX_PASSWORD_FILE: usize = 8 << 10;
/// The responses to a missing or failed login (RFC 4954).
const LOGIN_FAILURES: [u16; 4] = [530, 534, 535, 538];

/// Sends the event as a mail message. Blocks.
pub(super) fn send(mail: &Mail, event: &Event, details: &str) -> Result<(), DeliveryFailure> {
    let (host, port) = match &mail.server {
        Some(relay) => (relay.host.as_str(), relay.port.unwrap_or(SMTP_PORT)),
        None => ("localhost", SMTP_PORT),
    };
    let mut transport = SmtpTransport::builder_dangerous(host).port(port).timeout(Some(TIME_LIMIT));
    if mail.requires_tls() {
        transport = transport.tls(Tls::Required(tls(mail, host)?));
        if let Some(path) = &mail.password_file {
            let login = login(&read(path)?, host, port);
            let missing = || format!("{path} has no line of the form `{host} USER:PASSWORD`");
            transport = transport.credentials(login.ok_or_else(missing)?);
        }
    }
    let transport = transport.hello_name(ClientId::Domain(event.server.clone())).build();

    let message = message(mail, event, details)
        .map_err(|error| format!("cannot compose the mail: {error}"))?;
    let Err(error) = transport.send(&message) else { return Ok(()) };
    // Repeating a failed login for each recipient could lock the account.
    let is_login = error.status().is_some_and(|code| LOGIN_FAILURES.contains(&code.into()));
    if error.status().is_some() && !is_login && mail.to.len() > 1 {
        let (served, deferral) = send_to_each(&transport, &message);
        if let Some(deferral) = deferral {
            return Err(DeliveryFailure { served, ..format!("{host}:{port}: {deferral}").into() });
        } else if !served.is_empty() {
            return Ok(());
        }
    }
    let is_default_tls =
        mail.starttls.is_none() && mail.requires_tls() && (error.is_tls() || error.is_client());
    let hint = if is_default_tls {
        "; set ca_file, or `starttls = off` to send diffs in clear text"
    } else {
        ""
    };
    Err(format!("{host}:{port}: {error}{hint}").into())
}

fn tls(mail: &Mail, host: &str) -> Result<TlsParameters, String> {
    let mut builder = TlsParameters::builder(host.to_owned());
    if let Some(path) = &mail.ca_file {
        let authorities = Certificate::from_pem(&read(path)?);
        let authorities = authorities.map_err(|_| format!("{path} is not a PEM file"))?;
        builder =
            builder.certificate_store(CertificateStore::None).add_root_certificate(authorities);
    }
    builder.build().map_err(|error| format!("cannot set up TLS for {host}: {error}"))
}

/// Finds the login for a relay in a file like Postfix's `sasl_passwd`. Whoever edits the settings chooses both the file
/// and the relay, so a file that held just a password would let them send any file of this server anywhere.
fn login(file: &[u8], host: &str, port: u16) -> Option<Credentials> {
    let text = str::from_utf8(file).ok().filter(|text| text.len() <= MAX_PASSWORD_FILE)?;
    let names = [host.to_owned(), format!("{host}:{port}")];
    text.lines().find_map(|line| {
        let (relay, login) = line.trim().split_once([' ', '\t'])?;
        let relay = relay.replace(['[', ']'], "");
        let (user, password) = login.trim().split_once(':')?;
        let is_wanted = names.iter().any(|name| name.eq_ignore_ascii_case(&relay));
        is_wanted.then(|| Credentials::new(user.to_owned(), password.to_owned()))
    })
}

fn message(
    mail: &Mail,
    event: &Event,
    details: &str,
) -> Result<Message, Box<dyn std::error::Error>> {
    let Event { id, server, text, .. } = event;
    let from = match &mail.from {
        Some(from) => printable_mailbox(from),
        None => format!("ecconfigd@{server}").parse()?,
    };
    let addresses = mail.to.iter().map(|to| to.email.clone()).collect();
    let envelope = Envelope::new(Some(from.email.clone()), addresses)?;

    let message = with_recipients(Message::builder().envelope(envelope), &mail.to)
        .from(from)
        .subject(format!("[ecconfigd] {}", printable_line(text, MAX_SUBJECT)))
        .message_id(Some(format!("<{id}@{server}>")))
        // RFC 3834: suppresses out-of-office replies.
        .raw_header(header("Auto-Submitted", "auto-generated".into()))
        .header(ContentType::TEXT_PLAIN)
        .body(body(event, details))?;
    if has_valid_lines(&message.formatted()) {
        Ok(message)
    } else {
        Err("a line is too long or has a bare CR or LF".into())
    }
}

fn with_recipients(mut message: MessageBuilder, recipients: &[Mailbox]) -> MessageBuilder {
    let length: usize = recipients.iter().map(|to| to.to_string().len()).sum();
    // lettre folds a plain header, but not a list of mailboxes.
    if length > MAX_UNFOLDED {
        let addresses: Vec<String> = recipients.iter().map(|to| to.email.to_string()).collect();
        return message.raw_header(header("To", addresses.join(", ")));
    }
    for recipient in recipients {
        message = message.to(printable_mailbox(recipient));
    }
    message
}

fn printable_mailbox(mailbox: &Mailbox) -> Mailbox {
    let name = mailbox.name.as_deref().map(|name| printable_line(name, MAX_SUBJECT));
    Mailbox::new(name, mailbox.email.clone())
}

fn header(name: &'static str, value: String) -> HeaderValue {
    HeaderValue::new(HeaderName::new_from_ascii_str(name), value)
}

fn body(event: &Event, details: &str) -> String {
    let text = format!("{}\n\n{details}", full_text(event)).replace("\r\n", "\n");
    // Some relays take a bare CR for a line break, and then a following dot for the end of the mail.
    let printable = text.chars().map(|character| match character {
        '\n' | '\t' => character,
        _ => printable_char(character),
    });
    // With CRLF in place, lettre need not insert each CR, which takes quadratic time.
    printable.collect::<String>().replace('\n', "\r\n")
}

fn has_valid_lines(message: &[u8]) -> bool {
    let text = String::from_utf8_lossy(message);
    text.split("\r\n").all(|line| line.len() <= MAX_LINE && !line.contains(['\r', '\n']))
}

/// Sends to each recipient separately, because lettre gives up at the first rejection. Returns those who have got the
/// message, and why another is worth a retry.
fn send_to_each(transport: &SmtpTransport, message: &Message) -> (Vec<String>, Option<String>) {
    let all = message.envelope();
    let mut served = Vec::new();
    let mut deferral = None;
    for to in all.to() {
        let envelope = Envelope::new(all.from().cloned(), vec![to.clone()])
            .expect("the envelope has a recipient");
        match transport.send_raw(&envelope, &message.formatted()) {
            Ok(_) => served.push(to.to_string()),
            Err(error) if error.is_permanent() => {
                tracing::warn!("cannot deliver a notification to {to}: {error}")
            }
            Err(error) => deferral = Some(format!("{to}: {error}")),
        }
    }
    (served, deferral)
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn hostile_text_gives_valid_lines() {
        let to = (0..100).map(|number| format!("list{number}@example.com").parse().unwrap());
        let from = Mailbox::new(Some("x\r\n".repeat(999)), "a@example.com".parse().unwrap());
        let mail = Mail { to: to.collect(), from: Some(from), ..Mail::default() };
        for text in ["a\r.\r\nb\n\r", "\r\r\n\0", &"x".repeat(2_000), &"\u{8a9e}".repeat(2_000)] {
            let event = Event { text: text.into(), server: "cm1".into(), ..Event::default() };
            assert!(has_valid_lines(&message(&mail, &event, text).unwrap().formatted()));
        }
        assert!(!has_valid_lines(b"a\r.\r\n") && !has_valid_lines(b"a\n"));
    }

    /// Serves SMTP without STARTTLS, defers `busy@`, and returns its port and the recipients of each message.
    fn relay() -> (u16, mpsc::Receiver<Vec<String>>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let (sender, receiver) = mpsc::channel();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let _ = stream.write_all(b"220 test\r\n");
                let mut recipients = Vec::new();
                let mut is_in_data = false;
                for line in
                    BufReader::new(stream.try_clone().unwrap()).lines().map_while(Result::ok)
                {
                    let reply = match line.as_str() {
                        "." => {
                            sender.send(std::mem::take(&mut recipients)).map_or("554", |()| "250")
                        }
                        _ if is_in_data => continue,
                        "DATA" => "354",
                        _ if line.contains("<busy@") => "450",
                        _ => "250",
                    };
                    recipients.extend(
                        line.strip_prefix("RCPT TO:").filter(|_| reply == "250").map(str::to_owned),
                    );
                    is_in_data = reply == "354";
                    let _ = write!(stream, "{reply} test\r\n");
                }
            }
        });
        (port, receiver)
    }

    #[test]
    fn deferred_recipient_does_not_keep_the_mail_from_the_others() {
        let (port, received) = relay();
        let to = ["busy@example.com", "free@example.com"].map(|to| to.parse().unwrap());
        let server = Some(format!("127.0.0.1:{port}").parse().unwrap());
        let mail = Mail { to: to.into(), server, ..Mail::default() };
        let failure =
            send(&mail, &Event { server: "cm1".into(), ..Event::default() }, "").unwrap_err();
        assert!(failure.reason.contains("busy@example.com"), "{failure:?}");
        assert_eq!(failure.served, ["free@example.com"]);
        assert_eq!(Vec::from_iter(received.try_iter()), [["<free@example.com>"]]);
    }

    #[test]
    fn only_a_relay_on_loopback_gets_mail_without_starttls_by_default() {
        let requires_tls = |relay: Option<&str>, starttls| {
            Mail { server: relay.map(|relay| relay.parse().unwrap()), starttls, ..Mail::default() }
                .requires_tls()
        };
        assert!(requires_tls(Some("relay.example.com:25"), None) && requires_tls(None, Some(true)));
        assert!(!requires_tls(Some("relay.example.com"), Some(false)));
        assert!(
            [None, Some("localhost"), Some("[::1]:25")]
                .into_iter()
                .all(|relay| !requires_tls(relay, None))
        );
    }

    #[test]
    fn effective_changes_precede_the_diff() {
        let mail = Mail { to: vec!["list@example.com".parse().unwrap()].into(), ..Mail::default() };
        let effective_changes = vec!["max_retries: 4 -> 5".to_owned()];
        let event = Event { server: "cm1".into(), effective_changes, ..Event::default() };
        let text = String::from_utf8(message(&mail, &event, "diff").unwrap().formatted()).unwrap();
        assert!(text.contains("include:\r\n  max_retries: 4 -> 5\r\n\r\ndiff"), "{text}");
    }

    #[test]
    fn password_is_only_for_the_relay_that_the_file_names() {
        let file = b"other a:b\r\n[Relay.example]:587\t postmaster:a: b\r\n";
        let expected = Credentials::new("postmaster".into(), "a: b".into());
        assert_eq!(login(file, "relay.example", 587), Some(expected));
        assert_eq!(login(file, "relay.example", 25), None);
        assert_eq!(login(b"postmaster:word", "relay.example", 587), None);
    }
}
