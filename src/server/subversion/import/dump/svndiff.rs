//! File deltas, as described in `notes/svndiff` in Subversion's sources. Dumps use version 0, which is uncompressed.

use super::MAX_TEXT;
use crate::import::Error;

/// Maximum output of one window, in bytes. Subversion's own limit is 100 KiB.
const MAX_WINDOW: usize = 1 << 20;

// The operations, in the two high bits of an instruction's first byte.
const COPY_FROM_SOURCE: u8 = 0;
const COPY_FROM_TARGET: u8 = 1;
const COPY_FROM_NEW_DATA: u8 = 2;

/// Applies a delta to `base`. Returns `None` if the result exceeds [`MAX_TEXT`].
pub fn apply(base: &[u8], delta: &[u8]) -> Result<Option<Vec<u8>>, Error> {
    let corrupt = || Error::corrupt("malformed delta");
    let mut windows = delta.strip_prefix(b"SVN\0").ok_or_else(corrupt)?;
    let mut text = Vec::new();
    while !windows.is_empty() {
        text.append(&mut window(base, &mut windows).ok_or_else(corrupt)?);
        if text.len() > MAX_TEXT {
            return Ok(None);
        }
    }
    Ok(Some(text))
}

/// Consumes one window of a delta, and returns the text that it produces. `None` if it is malformed.
fn window(base: &[u8], input: &mut &[u8]) -> Option<Vec<u8>> {
    let source_offset = number(input)?;
    let source_length = number(input)?;
    let source =
        if source_length == 0 { &[] } else { base.get(source_offset..)?.get(..source_length)? };
    let length = number(input).filter(|length| *length <= MAX_WINDOW)?;
    let instruction_bytes = number(input)?;
    let new_bytes = number(input)?;
    let mut instructions = input.split_off(..instruction_bytes)?;
    let mut new = input.split_off(..new_bytes)?;

    let mut target = Vec::with_capacity(length);
    while let Some(&first) = instructions.split_off_first() {
        // The six low bits are the length, or zero if it follows as a number.
        let count = match first & 0x3f {
            0 => number(&mut instructions)?,
            count => count.into(),
        };
        // Checked before the copy, because a few bytes could otherwise demand any amount of memory.
        if count > length - target.len() {
            return None;
        }
        match first >> 6 {
            COPY_FROM_SOURCE => {
                let offset = number(&mut instructions)?;
                target.extend_from_slice(source.get(offset..)?.get(..count)?);
            }
            COPY_FROM_TARGET => repeat(&mut target, number(&mut instructions)?, count)?,
            COPY_FROM_NEW_DATA => target.extend_from_slice(new.split_off(..count)?),
            _ => return None,
        }
    }
    (target.len() == length).then_some(target)
}

/// Appends a range of the target to itself. The range may overlap the appended bytes.
fn repeat(target: &mut Vec<u8>, from: usize, count: usize) -> Option<()> {
    if from >= target.len() {
        return None;
    }
    let end = target.len() + count;
    while target.len() < end {
        let step = (target.len() - from).min(end - target.len());
        target.extend_from_within(from..from + step);
    }
    Some(())
}

/// Reads a big-endian base-128 integer.
fn number(input: &mut &[u8]) -> Option<usize> {
    let mut number: usize = 0;
    loop {
        let byte = *input.split_off_first()?;
        number = number.checked_mul(0x80)? | usize::from(byte & 0x7f);
        if byte < 0x80 {
            return Some(number);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn window_copies_from_source_target_and_new_data() {
        let delta = b"SVN\0\x01\x03\x0b\x05\x02\x02\x01\x82\x47\x02xy";
        assert_eq!(apply(b"abcd", delta).unwrap().unwrap(), b"cdxyxyxyxyx");
        assert!(apply(b"abc", delta).is_err());
        assert!((5..delta.len()).all(|end| apply(b"abcd", &delta[..end]).is_err()));
    }
}
