//! Lets the editor change a file without showing its keys and passwords: each is replaced by a numbered placeholder,
//! which is restored on submission.

use std::ops::Range;

use ecconfigd_base::message::Message;
use ecconfigd_control::Error;
use ecconfigd_momentum::masking::{CHANGED, MASK, masked_ranges};

/// A placeholder is this prefix, a number and `>`.
pub(crate) const PREFIX: &str = "<masked-";

/// The text for the editor.
pub(crate) fn insert(original: &str) -> String {
    let mut text = String::new();
    let mut done = 0;
    for (number, range) in (1..).zip(masked_ranges(original.as_bytes())) {
        text.extend([&original[done..range.start], &format!("{PREFIX}{number}>")]);
        done = range.end;
    }
    text + &original[done..]
}

/// Replaces the placeholders in the edited text with the values from `original`. The result has at most `max_size`
/// bytes of such values.
///
/// # Errors
/// If a placeholder is damaged, if its value would no longer be masked, or if masked text was pasted from another page.
pub(crate) fn restore(original: &str, edited: &str, max_size: usize) -> Result<String, Error> {
    let rejected = |summary: &str| {
        Error::BadRequest(Message::new(summary).hint("type the real value, or use git or eccfg"))
    };
    let count_masks = |text: &str| text.lines().filter(|line| has_masked_value(line)).count();
    if count_masks(edited) > count_masks(original) {
        return Err(rejected(&format!("{MASK} stands for a masked value and cannot be saved")));
    }
    let values = masked_ranges(original.as_bytes());
    let mut parts = edited.split(PREFIX);
    let mut text = parts.next().unwrap_or_default().to_owned();
    let mut restored = Vec::new();
    let mut size = 0;
    for part in parts {
        let (value, rest) = split_placeholder(part, &values)
            .ok_or_else(|| rejected("a placeholder has been changed"))?;
        // Many copies of one short placeholder could otherwise expand to a huge text.
        size += value.len();
        if size > max_size {
            return Err(rejected("there are too many placeholders"));
        }
        restored.push(text.len()..text.len() + value.len());
        text.extend([&original[value], rest]);
    }

    // Otherwise, an editor could read a password by moving its placeholder to another option.
    let masked = masked_ranges(text.as_bytes());
    if !restored.iter().all(|value| is_covered(value, &masked)) {
        return Err(rejected("a placeholder has been moved to where its value would be visible"));
    }
    Ok(text)
}

/// Parses the text after a [`PREFIX`] into the value that its number selects, and the text after the placeholder.
fn split_placeholder<'t>(
    text: &'t str,
    values: &[Range<usize>],
) -> Option<(Range<usize>, &'t str)> {
    let (number, rest) = text.split_once('>')?;
    let index = number.parse::<usize>().ok()?.checked_sub(1)?;
    Some((values.get(index)?.clone(), rest))
}

/// Whether one of the sorted `ranges` contains all of `value`.
fn is_covered(value: &Range<usize>, ranges: &[Range<usize>]) -> bool {
    let index = ranges.partition_point(|range| range.end < value.end);
    ranges.get(index).is_some_and(|range| range.start <= value.start)
}

/// Whether the line has the mask as a value or as a line of a key, rather than as decoration in a comment.
fn has_masked_value(line: &str) -> bool {
    let is_value = |range: Range<usize>| [MASK, CHANGED].contains(&&line[range]);
    [MASK, CHANGED].contains(&line.trim())
        || masked_ranges(line.as_bytes()).into_iter().any(is_value)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "a { secret = \"one\" }\nb { secret = two }\n";

    #[test]
    fn values_follow_their_placeholders() {
        assert_eq!(insert(FILE), "a { secret = \"<masked-1>\" }\nb { secret = <masked-2> }\n");
        assert_eq!(restore(FILE, &insert(FILE), 99).unwrap(), FILE);
        let edited = "# ********\nb { secret = <masked-2> }\na { secret = new }";
        assert_eq!(restore(FILE, edited, 99).unwrap(), edited.replace("<masked-2>", "two"));
    }

    #[test]
    fn masked_text_is_neither_saved_nor_revealed() {
        let many = "secret = <masked-1>\n".repeat(50);
        for edited in
            ["name = <masked-1>", "secret = <masked-3>", "<masked-", "secret = \"********\"", &many]
        {
            assert!(restore(FILE, edited, 99).is_err(), "{edited}");
        }
    }
}
