//! Verifies a password against a hash in the formats that `htpasswd` writes: bcrypt, MD5 and SHA-1.

use base64::Engine as _;
use base64::alphabet::BCRYPT;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest as _, Md5};
use sha1::Sha1;

/// A hash that takes longer to check is refused: 2^16 rounds are some seconds.
const MAX_BCRYPT_COST: u32 = 16;

pub(super) fn verify(password: &str, hash: &str) -> bool {
    let made = if let Some(rest) = hash.strip_prefix("$apr1$") {
        apr1(password, rest.split('$').next().unwrap_or_default())
    } else if hash.starts_with("{SHA}") {
        let digest = Sha1::digest(password.as_bytes());
        format!("{{SHA}}{}", STANDARD.encode(digest))
    } else {
        return verify_bcrypt(password, hash).unwrap_or(false);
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

/// None if the hash is malformed or its cost is too high.
fn verify_bcrypt(password: &str, hash: &str) -> Option<bool> {
    let (prefix, rest) = hash.rsplit_once('$')?;
    let cost: u32 = prefix.rsplit_once('$')?.1.parse().ok()?;
    if cost > MAX_BCRYPT_COST {
        return None;
    }
    // Only two bits of the salt's last letter count. Some generators set the other four, which the crate refuses.
    let (salt, digest) = (rest.get(..21)?, rest.get(22..)?);
    let letters = BCRYPT.as_str();
    let last = letters.find(rest.get(21..22)?)? & 0b11_0000;
    let hash = format!("{prefix}${salt}{}{digest}", &letters[last..=last]);
    bcrypt::verify(password, &hash).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Written by Apache's `htpasswd -nb`, with `-B`, `-m` and `-s`, and by `openssl passwd -apr1`.
    #[test]
    fn hashes_that_htpasswd_writes_are_verified() {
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
            assert!(verify(password, hash), "{hash}");
            assert!(!verify("other", hash), "{hash}");
        }
        for hash in ["", "plain", "$2y$99$abc", "$apr1$", "$2y$05$ä"] {
            assert!(!verify("plain", hash), "{hash}");
        }
    }

    #[test]
    fn bcrypt_versions_and_salts_with_unused_bits_are_accepted() {
        let hash = "$2y$05$HfGp7nG96Ju5tJJeMqQItuImcAdyxzf5qMXF6QopzD.hv5WPppxVe";
        for (from, to) in [("$2y$", "$2a$"), ("$2y$", "$2b$"), ("QItu", "QItv")] {
            let hash = hash.replace(from, to);
            assert!(verify("test", &hash) && !verify("other", &hash), "{hash}");
        }
        let too_costly = hash.replace("$05$", "$17$");
        assert_eq!(verify_bcrypt("test", &too_costly), None);
    }

    #[test]
    fn bcrypt_ignores_a_password_after_72_bytes() {
        let hash = "$2b$04$abcdefghijklmnopqrstuuBzzIgyKkz7xMWYSzkIjUSnxEQFQ0WNe";
        assert!(verify(&"a".repeat(72), hash) && verify(&"a".repeat(100), hash));
        assert!(!verify(&"a".repeat(71), hash));
    }
}
