//! Polynomials over GF(2), stored as the bits of a number. They parameterise the chunker.

/// The degree of a chunker polynomial.
const DEGREE: u32 = 53;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Polynomial(pub u64);

impl Polynomial {
    /// An irreducible polynomial. Each repository has its own, so that the sizes of chunks do not reveal which files
    /// are in it.
    pub fn random() -> Self {
        loop {
            let bits = u64::from_le_bytes(crate::crypto::random());
            let candidate = Self((bits & ((1 << DEGREE) - 1)) | (1 << DEGREE) | 1);
            if candidate.is_irreducible() {
                return candidate;
            }
        }
    }

    /// The chunker polynomial that a repository specifies.
    pub fn parse(text: &str) -> Option<Self> {
        let found = Self(u64::from_str_radix(text, 16).ok()?);
        (found.degree() == Some(DEGREE)).then_some(found)
    }

    pub fn degree(self) -> Option<u32> {
        self.0.checked_ilog2()
    }

    /// The remainder of `bits` after division.
    pub fn rest_of(self, mut bits: u128) -> u64 {
        let degree = self.degree().unwrap_or(0);
        while let Some(high) = bits.checked_ilog2().filter(|high| *high >= degree) {
            bits ^= u128::from(self.0) << (high - degree);
        }
        // Below the degree, which is less than 64.
        u64::try_from(bits).unwrap_or_default()
    }

    fn product(self, a: u64, b: u64) -> u64 {
        let terms = (0..64).filter(|at| b >> at & 1 == 1);
        self.rest_of(terms.fold(0, |sum, at| sum ^ (u128::from(a) << at)))
    }

    /// By Ben-Or's test: no polynomial of half its degree or less divides it.
    fn is_irreducible(self) -> bool {
        let mut power = 2;
        for _ in 0..self.degree().unwrap_or(0) / 2 {
            // x to the power of 2, 4, 8 and so on.
            power = self.product(power, power);
            if greatest_common_divisor(self.0, power ^ 2) != 1 {
                return false;
            }
        }
        true
    }
}

fn greatest_common_divisor(mut a: u64, mut b: u64) -> u64 {
    while b != 0 {
        (a, b) = (b, Polynomial(b).rest_of(u128::from(a)));
    }
    a
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_those_without_a_divisor_cut_files() {
        let check = |bits: u64, expect: bool| {
            assert_eq!(Polynomial(bits).is_irreducible(), expect, "{bits:b}");
        };
        check(0b111, true);
        check(0b101, false);
        check(0b1011, true);
        check(0b1001, false);
        check(0b1_0001_1011, true);
        check(0b1_0000_0001, false);
        // One that a repository of restic has.
        check(0x003D_A335_8B4D_C173, true);
        let random = Polynomial::random();
        assert_eq!(Polynomial::parse(&format!("{:x}", random.0)), Some(random));
    }
}
