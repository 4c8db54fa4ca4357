//! Why a mail server has refused a command.

/// What a refusal is about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RefusalTopic {
    /// The client may not send mail to that domain.
    Relaying,
    /// The name in EHLO. Postfix delays that refusal until RCPT.
    Helo,
    /// The recipient's domain is unknown, or has a null MX record.
    Domain,
    /// Anything else, such as greylisting or a rule about the client's address.
    #[default]
    Other,
}

/// What the probe has understood of a reply. The default stands for a success, or for no reply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Refusal {
    /// The rule that has refused the command.
    pub topic: RefusalTopic,
    /// Whether any client that is not trusted would get it, whatever its address and its name.
    pub is_general: bool,
}

impl Refusal {
    /// Reads a reply to a client that has greeted as `helo`. `text` has all of its lines, without their `code`.
    ///
    /// The codes decide if they can (RFC 5321, 3463 and 7505). But mail servers use the status X.7.1 for any of their
    /// rules, and some send no status, so then the words do.
    pub fn of(code: u16, text: &str, helo: &str) -> Self {
        let status = text.split_whitespace().next().and_then(|word| word.strip_prefix(['4', '5']));
        let (topic, is_general) = match (code, status.unwrap_or_default()) {
            (..400, _) => return Self::default(),
            (551, _) => (RefusalTopic::Relaying, true),
            (556, _) | (_, ".1.2" | ".1.10") => (RefusalTopic::Domain, false),
            // The mailbox does not exist, or the mail system has a fault.
            (_, status) if status == ".1.1" || status.starts_with(".3.") => {
                (RefusalTopic::Other, true)
            }
            // The sender, greylisting, SPF and the reverse DNS name.
            (_, ".1.7" | ".1.8" | ".2.0" | ".7.23" | ".7.25") => (RefusalTopic::Other, false),
            _ => return Self::of_words(text, helo),
        };
        Self { topic, is_general }
    }

    fn of_words(text: &str, helo: &str) -> Self {
        let is_quote = |word: &str| word == helo || word.contains(['<', '[', '@']);
        let words =
            text.split(|letter: char| letter.is_whitespace() || "/:;,()\"'".contains(letter));
        let words = words.map(|word| word.trim_end_matches(['.', '!']));
        let words = Vec::from_iter(words.filter(|word| !is_quote(word)).map(str::to_lowercase));
        // The first such word counts, because a footer follows the reason.
        let topic = words.iter().find_map(|word| match word.as_str() {
            "relay" | "relaying" | "relayed" => Some(RefusalTopic::Relaying),
            "helo" | "ehlo" => Some(RefusalTopic::Helo),
            _ => None,
        });
        // Only these words tell the final `reject` of Postfix from a blocklist.
        let is_final = words.windows(2).any(|pair| pair == ["access", "denied"]);
        let is_general = is_final || topic == Some(RefusalTopic::Relaying);
        Self { topic: topic.unwrap_or_default(), is_general }
    }
}

#[cfg(test)]
mod tests {
    use super::RefusalTopic::{Domain, Helo, Other, Relaying};
    use super::*;

    fn assert_read(cases: &[(&str, RefusalTopic, bool)]) {
        for &(reply, topic, is_general) in cases {
            let refusal = Refusal::of(reply[..3].parse().unwrap(), &reply[4..], "relay1");
            assert_eq!(refusal, Refusal { topic, is_general }, "{reply}");
        }
    }

    #[test]
    fn codes_decide_whatever_the_words_are() {
        assert_read(&[
            ("250 2.1.5 will relay", Other, false),
            ("551 nicht hier", Relaying, true),
            ("556 no relay for a null MX", Domain, false),
            ("450 4.1.2 Domain not found", Domain, false),
            ("451 4.3.5 Server configuration error", Other, true),
            ("550 5.1.1 User unknown", Other, true),
            ("450 4.2.0 Greylisted by this relay", Other, false),
            ("550 5.7.25 Access denied without a host name", Other, false),
        ]);
    }

    #[test]
    fn quotes_of_the_client_and_host_names_are_not_the_reason() {
        assert_read(&[
            (
                "504 5.5.2 <relay1>: Helo command rejected: need fully-qualified hostname",
                Helo,
                false,
            ),
            ("504 5.5.2 <relay>: Helo command rejected", Helo, false),
            (
                "554 5.7.1 <relay[127.0.0.2]>: Client host blocked by relay.example.com",
                Other,
                false,
            ),
            ("550 relay@example.com is blocked", Other, false),
            ("554 5.7.1 <helo@example.net>: Relay access denied", Relaying, true),
            ("550 relay not permitted", Relaying, true),
            ("550 5.7.1 a@b... Relaying denied.", Relaying, true),
        ]);
        assert_eq!(Refusal::of(550, "relay is not a valid HELO/EHLO name", "relay").topic, Helo);
    }

    #[test]
    fn footer_does_not_hide_the_reason() {
        assert_read(&[
            ("554 5.7.1 Client host rejected: Access denied\n5.7.1 Write to us.", Other, true),
            ("454 4.7.1 Relay access denied\n4.7.1 Quote your HELO name.", Relaying, true),
            ("450 4.7.1 Helo command rejected\n4.7.1 Ask the relay team.", Helo, false),
            ("550 Sorry.\nRelaying is not allowed.", Relaying, true),
        ]);
    }
}
