//! Property blocks: `K length`, name, `V length`, value; or `D length` and the name of a deleted property.

use std::collections::BTreeMap;

use crate::import::Error;

const END: &[u8] = b"PROPS-END\n";

/// Property values by name.
pub type Properties = BTreeMap<String, Vec<u8>>;

/// Applies a property block.
pub fn apply(mut properties: Properties, mut block: &[u8]) -> Result<Properties, Error> {
    let corrupt = || Error::corrupt("malformed property block");
    while block != END {
        let is_deleted = block.starts_with(b"D ");
        let name = field(&mut block, if is_deleted { "D " } else { "K " }).ok_or_else(corrupt)?;
        let name = String::from_utf8_lossy(name).into_owned();
        if is_deleted {
            properties.remove(&name);
        } else {
            let value = field(&mut block, "V ").ok_or_else(corrupt)?;
            properties.insert(name, value.to_vec());
        }
    }
    Ok(properties)
}

/// Encodes properties as a property block.
pub fn encode(properties: &Properties) -> Vec<u8> {
    let mut block = Vec::new();
    for (name, value) in properties {
        block.extend(format!("K {}\n{name}\nV {}\n", name.len(), value.len()).bytes());
        block.extend(value);
        block.push(b'\n');
    }
    block.extend(END);
    block
}

fn field<'a>(block: &mut &'a [u8], start: &str) -> Option<&'a [u8]> {
    let (line, rest) = block.split_at(block.iter().position(|&byte| byte == b'\n')?);
    let length = str::from_utf8(line).ok()?.strip_prefix(start)?.parse().ok()?;
    let (content, rest) = rest[1..].split_at_checked(length)?;
    *block = rest.strip_prefix(b"\n")?;
    Some(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn blocks_round_trip_and_truncation_is_detected(properties: Properties, cut: usize) {
            let block = encode(&properties);
            assert_eq!(apply(Properties::new(), &block).unwrap(), properties);
            assert!(apply(Properties::new(), &block[..cut % block.len()]).is_err());
        }
    }
}
