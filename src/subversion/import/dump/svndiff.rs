//! File deltas, as described in `notes/svndiff` in Subversion's sources. Dumps use version 0, which is uncompressed.

use super::MAX_TEXT;
use crate::import::Error;

/// Maximum output of one window, in bytes. Subversion's own limit is 100 KiB.
const MAX_WINDOW: usize = 1 << 20;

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

fn window(base: &[u8], input: &mut &[u8]) -> Option<Vec<u8>> {
    let source = match (number(input)?, number(input)?) {
        (_, 0) => &[],
        (offset, length) => base.get(offset..)?.get(..length)?,
    };
    let length = number(input).filter(|length| *length <= MAX_WINDOW)?;
    let instruction_bytes = number(input)?;
    let new_bytes = number(input)?;
    let mut instructions = input.split_off(..instruction_bytes)?;
    let mut new = input.split_off(..new_bytes)?;
    let mut target = Vec::with_capacity(length);
    while let Some(&first) = instructions.split_off_first() {
        let count = match first & 0x3f {
            0 => number(&mut instructions)?,
            count => count.into(),
        };
        match first >> 6 {
            _ if count > length - target.len() => return None,
            0 => target.extend_from_slice(source.get(number(&mut instructions)?..)?.get(..count)?),
            1 => repeat(&mut target, number(&mut instructions)?, count)?,
            2 => target.extend_from_slice(new.split_off(..count)?),
            _ => return None,
        }
    }
    (target.len() == length).then_some(target)
}

/// Appends a range of the target to itself. The range may overlap the appended bytes.
fn repeat(target: &mut Vec<u8>, from: usize, count: usize) -> Option<()> {
    target.get(from)?;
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
