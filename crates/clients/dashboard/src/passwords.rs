//! Password hashing and verification.

use argon2::Argon2;
use argon2::password_hash::{PasswordHash, PasswordHasher as _, PasswordVerifier as _, SaltString};
use skep_client::CliError;

const MIN_PASSWORD_LENGTH: usize = 8;

/// Hashes a password. Takes about 50 ms and 19 MiB, by design.
pub fn hash(password: &str) -> Result<String, CliError> {
    if password.chars().count() < MIN_PASSWORD_LENGTH {
        return Err(CliError::new(format!(
            "the password must have at least {MIN_PASSWORD_LENGTH} characters"
        )));
    }
    let failed = |error: argon2::password_hash::Error| CliError::new(error.to_string());
    let salt = SaltString::encode_b64(&rand::random::<[u8; 16]>()).map_err(failed)?;
    let hash = Argon2::default().hash_password(password.as_bytes(), &salt);
    Ok(hash.map_err(failed)?.to_string())
}

/// Whether a password is the one that was hashed.
pub(crate) fn is_right(password: &str, hash: &str) -> bool {
    PasswordHash::new(hash).is_ok_and(|hash| {
        let argon2 = Argon2::default();
        argon2.verify_password(password.as_bytes(), &hash).is_ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_hashed_and_checked() {
        let kept = hash("correct horse").unwrap();
        assert!(kept.starts_with("$argon2id$"));
        assert!(is_right("correct horse", &kept));
        assert!(!is_right("correct horsf", &kept) && !is_right("x", "nonsense"));
        assert!(hash("short").unwrap_err().message.contains("8 characters"));
    }
}
