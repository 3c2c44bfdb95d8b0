//! Multiples of a point of the curve, worked out ahead: a product with it then takes 16 doublings instead of 256.
//! Spec: §3
//!
//! A scalar is written in windowed non-adjacent form and cut into rows of 16 digits. Row `r` has the odd multiples of
//! `2^(16r) · P`, so all rows, of any number of points, share one run of doublings. The time depends on the scalar: it is for
//! public ones only.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::iter::successors;

use curve25519_dalek::traits::Identity as _;
use curve25519_dalek::{EdwardsPoint, Scalar};

/// Digits of a scalar. It is below 2^253, so the last carry has its place.
const DIGITS: usize = 256;
/// Digits of a row.
const SPAN: usize = 16;

/// The multiples of one point for windows of `WIDTH` bits, 2 to 8: `640 · 2^WIDTH` bytes.
#[derive(Clone)]
pub(super) struct Multiples<const WIDTH: usize>(Box<[EdwardsPoint]>);

/// A scalar times a point, not worked out yet.
pub(super) struct Product<'a> {
    digits: [i8; DIGITS],
    multiples: &'a [EdwardsPoint],
}

impl<const WIDTH: usize> Multiples<WIDTH> {
    pub(super) fn of(point: EdwardsPoint) -> Self {
        const { assert!(2 <= WIDTH && WIDTH <= 8, "a digit is an i8") };
        let rows = DIGITS / SPAN;
        let each = 1 << (WIDTH - 2);
        let mut all = Vec::with_capacity(rows * each);
        let mut first = point;
        for _ in 0..rows {
            let twice = first + first;
            all.extend(successors(Some(first), |odd| Some(odd + twice)).take(each));
            // The cofactor is 8: three doublings at a time, which the library does cheaper than one by one.
            first = (0..(SPAN - 1) / 3).fold(twice, |point, _| point.mul_by_cofactor());
        }
        Self(all.into())
    }

    /// The scalar counts as the whole number that it is, so the product is right for a point outside the prime-order subgroup too.
    pub(super) fn times(&self, scalar: &Scalar) -> Product<'_> {
        Product { digits: non_adjacent_form(scalar, WIDTH), multiples: &self.0 }
    }
}

/// The sum of products. Cost: 16 doublings, and for each about `256 / (WIDTH + 1)` additions.
pub(super) fn sum(products: &[Product<'_>]) -> EdwardsPoint {
    let mut sum = EdwardsPoint::identity();
    for column in (0..SPAN).rev() {
        sum = sum + sum;
        for Product { digits, multiples } in products {
            let rows = multiples.chunks(multiples.len() / (DIGITS / SPAN));
            for (digit, row) in digits.iter().skip(column).step_by(SPAN).zip(rows) {
                match (digit.signum(), row.get(usize::from(digit.unsigned_abs() / 2))) {
                    (1, Some(multiple)) => sum += multiple,
                    (-1, Some(multiple)) => sum -= multiple,
                    _ => {}
                }
            }
        }
    }
    sum
}

/// Digits `d` with `Σ d[i] · 2^i = scalar`: each is zero or odd, below `2^(width − 1)` in size, and of `width` in a row at most
/// one is not zero.
fn non_adjacent_form(scalar: &Scalar, width: usize) -> [i8; DIGITS] {
    let byte = |at: usize| i32::from(scalar.as_bytes().get(at).copied().unwrap_or(0));
    let mut digits = [0; DIGITS];
    let mut at = 0;
    let mut carry = 0;
    while let Some(digit) = digits.get_mut(at) {
        let bits = (byte(at / 8) | byte(at / 8 + 1) << 8) >> (at % 8);
        let window = (bits & ((1 << width) - 1)) + carry;
        if window % 2 == 0 {
            at += 1;
            continue;
        }
        carry = window >> (width - 1);
        *digit = i8::try_from(window - (carry << width)).unwrap_or_default();
        at += width;
    }
    digits
}

#[cfg(test)]
mod tests {
    use curve25519_dalek::constants::EIGHT_TORSION;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn every_run_of_ones_carries_to_its_end() {
        let point = EdwardsPoint::mul_base(&Scalar::from(7_u8)) + EIGHT_TORSION[1];
        let narrow = Multiples::<5>::of(point);
        let wide = Multiples::<8>::of(point);
        for power in successors(Some(Scalar::ONE), |power| Some(power + power)).take(253) {
            for scalar in [power, power - Scalar::ONE, -power] {
                assert_eq!(sum(&[narrow.times(&scalar)]), point * scalar);
                assert_eq!(sum(&[wide.times(&scalar)]), point * scalar);
            }
        }
    }

    proptest! {
        #[test]
        fn a_sum_is_what_the_library_makes_of_it(bytes: [[u8; 32]; 4], torsion in 0_usize..8) {
            let [a, b, p, q] = bytes.map(Scalar::from_bytes_mod_order);
            let p = EdwardsPoint::mul_base(&p) + EIGHT_TORSION[torsion];
            let q = EdwardsPoint::mul_base(&q);
            let of_p = Multiples::<5>::of(p);
            let of_q = Multiples::<8>::of(q);
            prop_assert_eq!(sum(&[of_p.times(&a), of_q.times(&b)]), p * a + q * b);
        }
    }
}
