//! Whether a password belongs to a hash, in the forms that `htpasswd` writes: bcrypt, MD5 and SHA-1.

use base64::Engine as _;
use base64::alphabet::BCRYPT;
use base64::engine::GeneralPurpose;
use base64::engine::general_purpose::{NO_PAD, STANDARD};
use blowfish::Blowfish;
use md5::{Digest as _, Md5};
use sha1::Sha1;

/// A hash that takes longer to check is refused: 2^16 rounds are some seconds.
const MAX_BCRYPT_COST: u32 = 16;

pub(super) fn fits(password: &str, hash: &str) -> bool {
    let made = if let Some(rest) = hash.strip_prefix("$apr1$") {
        apr1(password, rest.split('$').next().unwrap_or_default())
    } else if hash.starts_with("{SHA}") {
        let digest = Sha1::digest(password.as_bytes());
        format!("{{SHA}}{}", STANDARD.encode(digest))
    } else {
        let Some(made) = bcrypt(password, hash) else {
            return false;
        };
        made
    };
    // How long this takes says something about a hash only, and a client cannot choose its own.
    made == hash
}

/// Apache's variant of MD5-crypt.
fn apr1(password: &str, salt: &str) -> String {
    let password = password.as_bytes();
    let salt = &salt.as_bytes()[..salt.len().min(8)];
    let mut sum = Md5::new();
    sum.update(password);
    sum.update(salt);
    sum.update(password);
    let alternate = sum.finalize();
    let mut sum = Md5::new();
    sum.update(password);
    sum.update(b"$apr1$");
    sum.update(salt);
    for chunk in password.chunks(alternate.len()) {
        sum.update(&alternate[..chunk.len()]);
    }
    let mut length = password.len();
    while length > 0 {
        match length & 1 {
            1 => sum.update([0]),
            _ => sum.update(&password[..1]),
        }
        length >>= 1;
    }
    let mut last = sum.finalize();
    for round in 0..1000 {
        let mut sum = Md5::new();
        let (first, second) = match round % 2 {
            1 => (password, &last[..]),
            _ => (&last[..], password),
        };
        sum.update(first);
        if round % 3 != 0 {
            sum.update(salt);
        }
        if round % 7 != 0 {
            sum.update(password);
        }
        sum.update(second);
        last = sum.finalize();
    }
    format!(
        "$apr1${}${}",
        String::from_utf8_lossy(salt),
        crypt_text(&last)
    )
}

/// The digest's bytes in MD5-crypt's own order and letters.
fn crypt_text(digest: &[u8]) -> String {
    const LETTERS: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    const GROUPS: [[usize; 3]; 5] = [[0, 6, 12], [1, 7, 13], [2, 8, 14], [3, 9, 15], [4, 10, 5]];
    let mut text = String::new();
    let mut put = |mut bits: u32, letters: usize| {
        for _ in 0..letters {
            text.push(char::from(LETTERS[(bits & 63) as usize]));
            bits >>= 6;
        }
    };
    for group in GROUPS {
        let [high, middle, low] = group.map(|index| u32::from(digest[index]));
        put(high << 16 | middle << 8 | low, 4);
    }
    put(u32::from(digest[11]), 2);
    text
}

/// The hash that this password has with the salt and cost of a given one.
fn bcrypt(password: &str, hash: &str) -> Option<String> {
    const TEXT: &[u8; 24] = b"OrpheanBeholderScryDoubt";
    let letters = GeneralPurpose::new(&BCRYPT, NO_PAD);
    let mut parts = hash.strip_prefix("$2")?.split('$');
    let (kind, cost, rest) = (parts.next()?, parts.next()?, parts.next()?);
    let rounds: u32 = cost.parse().ok().filter(|cost| *cost <= MAX_BCRYPT_COST)?;
    let salt_text = rest.get(..22)?;
    // The last letter has bits that count for nothing.
    let lenient = base64::engine::GeneralPurposeConfig::new()
        .with_encode_padding(false)
        .with_decode_padding_mode(base64::engine::DecodePaddingMode::RequireNone)
        .with_decode_allow_trailing_bits(true);
    let salt = GeneralPurpose::new(&BCRYPT, lenient)
        .decode(salt_text)
        .ok()?;
    let mut key = password.as_bytes().to_vec();
    key.push(0);
    key.truncate(72);
    let mut state = Blowfish::bc_init_state();
    state.salted_expand_key(&salt, &key);
    for _ in 0..1_u32 << rounds {
        state.bc_expand_key(&key);
        state.bc_expand_key(&salt);
    }
    let mut out = Vec::with_capacity(TEXT.len());
    for pair in TEXT.chunks(8) {
        let word = |from: usize| {
            let bytes = pair[from..from + 4].iter();
            bytes.fold(0_u32, |word, byte| word << 8 | u32::from(*byte))
        };
        let mut words = [word(0), word(4)];
        for _ in 0..64 {
            words = state.bc_encrypt(words);
        }
        out.extend(words.iter().flat_map(|word| word.to_be_bytes()));
    }
    let text = letters.encode(&out[..23]);
    Some(format!("$2{kind}${cost}${salt_text}{text}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Written by Apache's `htpasswd -nb`, with `-B`, `-m` and `-s`, and by `openssl passwd -apr1`.
    #[test]
    fn passwords_fit_the_hashes_that_htpasswd_writes() {
        for (password, hash) in [
            (
                "test",
                "$2y$05$HfGp7nG96Ju5tJJeMqQItuImcAdyxzf5qMXF6QopzD.hv5WPppxVe",
            ),
            ("test", "$apr1$xNSWneLr$aHt4zgRKmPrGuKfgXMqSQ1"),
            ("test", "{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M="),
            (
                "correct horse battery staple",
                "$apr1$abcdefgh$5MT.bUwCwhCf2blpqTwiG/",
            ),
        ] {
            assert!(fits(password, hash), "{hash}");
            assert!(!fits("other", hash), "{hash}");
        }
        for hash in ["", "plain", "$2y$99$abc", "$apr1$", "$2y$05$ä"] {
            assert!(!fits("plain", hash), "{hash}");
        }
    }
}
