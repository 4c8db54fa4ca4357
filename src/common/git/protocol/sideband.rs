//! Side-bands, which multiplex the pack, progress messages and errors in one response (`gitprotocol-common(5)`).

use super::pkt::{self, MAX_DATA};

/// The stream to which a packet belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Band {
    /// The pack, or the status report of a push.
    Data = 1,
    /// Messages for the user, which git shows after `remote:`.
    Progress = 2,
    /// A fatal error, which ends the response.
    Fatal = 3,
}

/// The side-band format that the client supports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Sideband {
    /// No side-bands. The response is the raw pack, and an error can only truncate it.
    #[default]
    None,
    /// Packets up to 1000 bytes (`side-band`).
    Small,
    /// Packets up to 65520 bytes (`side-band-64k`).
    Large,
}

impl Sideband {
    /// Maximum length of the content of one packet, in bytes.
    pub const fn capacity(self) -> usize {
        match self {
            // One byte of each packet holds the band number.
            Self::None | Self::Large => MAX_DATA - 1,
            Self::Small => 1000 - 5,
        }
    }

    /// Appends `content` to `out` on `band`. Without side-bands, only data is written.
    pub fn write(self, out: &mut Vec<u8>, band: Band, content: &[u8]) {
        if self == Self::None {
            if band == Band::Data {
                out.extend_from_slice(content);
            }
            return;
        }
        let mut packet = Vec::with_capacity(content.len().min(self.capacity()) + 1);
        for chunk in content.chunks(self.capacity()) {
            packet.clear();
            packet.push(band as u8);
            packet.extend_from_slice(chunk);
            pkt::data(out, &packet);
        }
    }

    /// Appends the final flush-pkt.
    pub fn finish(self, out: &mut Vec<u8>) {
        if self != Self::None {
            pkt::flush(out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packets_use_the_negotiated_maximum_size() {
        for (sideband, longest) in [(Sideband::Small, 1000), (Sideband::Large, 65520)] {
            let mut out = Vec::new();
            sideband.write(&mut out, Band::Data, &[7; 200_000]);
            let first = std::str::from_utf8(&out[..4]).unwrap();
            assert_eq!(usize::from_str_radix(first, 16).unwrap(), longest);
            assert_eq!(out[4], 1);
        }
    }

    #[test]
    fn without_sidebands_only_the_raw_pack_is_sent() {
        let mut out = Vec::new();
        Sideband::None.write(&mut out, Band::Progress, b"counting");
        Sideband::None.write(&mut out, Band::Data, b"PACK");
        Sideband::None.finish(&mut out);
        assert_eq!(out, b"PACK");
    }
}
